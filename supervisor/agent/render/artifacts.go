package render

import (
	"path/filepath"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// ArtifactsDir returns the directory that holds the artifacts of all namespaces.
func ArtifactsDir(dataDir string) string { return filepath.Join(dataDir, "artifacts") }

// artifactDir returns the directory of one of the member's artifacts, with the data directory at dataDir.
func (rd Renderer) artifactDir(dataDir string, a spec.Artifact) string {
	return filepath.Join(ArtifactsDir(dataDir), a.Key(rd.Part.Key.Namespace))
}

// artifactMounts returns read-only mounts of the member's artifacts, for a view that has the data directory at dataDir.
// All members on a node share these directories, and file modes do not stop a member that runs as root.
func (rd Renderer) artifactMounts(dataDir string) (out []keeper.Mount) {
	if !rd.Privileged {
		return nil
	}
	for _, a := range rd.Part.Template.Artifacts {
		out = append(out, keeper.Mount{Source: rd.artifactDir(rd.DataDir, a), Target: rd.artifactDir(dataDir, a), ReadOnly: true, IfPossible: !rd.isolated()})
	}
	return out
}
