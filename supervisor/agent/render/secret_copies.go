package render

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// The values that the cluster holds reach a member as files in its run directory, which package storage writes at each
// start. From there on they are handled like the node's own secret files.

// SecretsDir holds the member's copies of the cluster's secrets, as NAME/KEY. Only root may enter it.
func (rd Renderer) SecretsDir() string { return filepath.Join(rd.Dir(), "secrets") }

// SecretCopy returns the file of a key in SecretsDir, or the directory of a whole secret.
func (rd Renderer) SecretCopy(ref spec.SecretRef) string {
	return filepath.Join(rd.SecretsDir(), ref.Name, ref.Key)
}

// EnvFilesDir holds the member's copies of environment files. Only root may enter it.
func (rd Renderer) EnvFilesDir() string { return filepath.Join(rd.Dir(), "env-files") }

// EnvFileCopy returns the directory that has a file for each variable of an environment file.
func (rd Renderer) EnvFileCopy(path string) string {
	return filepath.Join(rd.EnvFilesDir(), filepath.Clean(path))
}

// HasSecretFile reports whether a path is a file, or a directory with at least one file.
func HasSecretFile(path string) bool {
	st, err := os.Stat(path)
	if err != nil || !st.IsDir() {
		return err == nil
	}
	keys, err := secretKeys(path, true)
	return err == nil && len(keys) > 0
}

// NodeSecret returns the node's own file or directory for a source, and whether it exists. It then takes precedence over
// the cluster's values.
func (rd Renderer) NodeSecret(s spec.SecretSource) (path string, exists bool) {
	path = s.NodePath(rd.Part.Key.Namespace)
	if s.Container && s.Dir == "" {
		path = secretPath(rd.Part, path, func(p string) bool { return isFile(rd.SecretsPrefix + p) })
	}
	path = rd.SecretsPrefix + path
	return path, HasSecretFile(path)
}

// locate returns the file or the directory from which a source is read.
func (rd Renderer) locate(s spec.SecretSource) (file, dir string) {
	ref, ok := s.Ref(rd.Part.Key.Namespace)
	if !ok {
		return s.File, s.Dir
	}
	path, onNode := rd.NodeSecret(s)
	if !onNode && HasSecretFile(rd.SecretCopy(ref)) {
		path = rd.SecretCopy(ref)
	}
	if s.Dir != "" {
		return "", path
	}
	return path, ""
}

// originOf returns the keeper.SecretEnv.Origin for a located variable of e, because systemd reads an optional environment file again
// after a crash. A variable that overrides another value has none, because the keeper could not restore that value.
func (rd Renderer) originOf(v spec.EnvVar, e spec.Exec, base []template.Var) string {
	i := slices.IndexFunc(e.Env, func(file spec.EnvVar) bool {
		return file.FromEnvFile != "" && file.Optional && rd.EnvFileCopy(file.FromEnvFile) == filepath.Dir(v.FromFile)
	})
	if i < 0 || !rd.Part.Template.SystemdDefaults {
		return ""
	}
	origin := rd.SecretFile(e.SourceOf(e.Env[i]))

	e.Env = e.Env[:i]
	earlier, err := secretVars(rd.Part, rd.locateVars(e))
	mayOverride := err != nil || slices.ContainsFunc(earlier, func(o spec.EnvVar) bool { return o.Name == v.Name })
	if mayOverride || slices.ContainsFunc(base, func(o template.Var) bool { return o.Name == v.Name }) {
		return ""
	}
	return origin
}

// locateVars returns a program whose secret variables all name the file or directory to read.
func (rd Renderer) locateVars(e spec.Exec) spec.Exec {
	e.Env = slices.Clone(e.Env)
	for i, v := range e.Env {
		if v.FromEnvFile != "" { // the file may have no variables
			v = spec.EnvVar{FromDir: rd.EnvFileCopy(v.FromEnvFile), Optional: true}
		}
		v.FromFile, v.FromDir = rd.locate(e.SourceOf(v))
		v.FromSecret = ""
		e.Env[i] = v
	}
	return e
}

// locateFiles is locateVars for files.
func (rd Renderer) locateFiles(files []spec.File) []spec.File {
	files = slices.Clone(files)
	for i, f := range files {
		f.FromFile, f.FromDir = rd.locate(f.Source())
		f.FromSecret = ""
		files[i] = f
	}
	return files
}

// SecretFile returns the file from which a source with one value is read.
func (rd Renderer) SecretFile(s spec.SecretSource) string {
	file, _ := rd.locate(s)
	return file
}

// CopiedSecret returns the "NAME/KEY" of the cluster's value that a file holds, if the file is in SecretsDir.
func (rd Renderer) CopiedSecret(path string) (ref string, isCopy bool) {
	return strings.CutPrefix(path, rd.SecretsDir()+"/")
}

// ReadRegularFile reads one of the node's secret files. It refuses a pipe, which would block.
func ReadRegularFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return readSecretFile(path)
}

// ReadSecretFile reads a secret for a running member, and keeps the value out of the member's messages.
func (rd Renderer) ReadSecretFile(path string) ([]byte, error) {
	content, err := ReadRegularFile(path)
	if err == nil {
		rd.hideSecretFile(path, content)
	}
	return content, err
}

// ReloadedSecretFiles returns the files on the node whose new contents a reload delivers to the member.
func (rd Renderer) ReloadedSecretFiles(given SecretSources) (paths []string) {
	for _, proc := range rd.Part.Template.Processes {
		for _, f := range given.Files[proc.Name] {
			if proc.Reloads(f.File) {
				paths = append(paths, f.FromFile)
			}
		}
	}
	return paths
}
