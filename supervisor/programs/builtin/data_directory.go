package builtin

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// The functions in this file lead to refusals, so they answer only if the definition leaves no doubt. They also cover the
// official images with their own entry points, which keep their data where the Programs do.

// serverIn examines a process of a definition. It returns nil unless the process visibly starts a server that stores data.
func serverIn(set *spec.StatefulSetSpec, index int) *process {
	b, texts := For(set.Processes[index].Image), textsOf(set)
	if b == nil || tooLarge(set, texts) {
		return nil
	}
	if p := b.processOf(set, index, texts, nil); p.serves && len(p.places) > 0 {
		return p
	}
	return nil
}

// versionedData matches the data directory of the postgres image from version 18 on, also at the start of a longer path.
var versionedData = regexp.MustCompile(`^/var/lib/postgresql/\d+/docker\b`)

// DataDirectory returns the directory in which the server of a process keeps its database, as a mount of its own. Its Volume is
// "" if no mount holds it. isKnown is false if the definition does not show the directory.
func DataDirectory(set *spec.StatefulSetSpec, index int) (dir spec.Mount, isKnown bool) {
	p := serverIn(set, index)
	if p == nil || strings.Contains(p.places[0].path, unknown) {
		return spec.Mount{}, false
	}

	name := p.places[0].path
	m, at := p.mountOf(name)
	if at == "/var/lib/postgresql" { // the Program finds a database in either layout
		name = versionedData.ReplaceAllString(name, postgresData)
	}
	if at == "" && p.program.Data == postgresData && !p.sets("PGDATA") { // the tag or the image decides the default
		return spec.Mount{}, false
	}

	below := strings.TrimPrefix(name, at)
	return spec.Mount{Volume: m.Volume, HostPath: m.HostPath, MountPath: printed(name), SubPath: path.Join(m.SubPath+m.SubPathExpr, below)}, true
}

// PathInData returns a path relative to a result of DataDirectory, or "" unless it lies below that directory.
func PathInData(dir spec.Mount, name string) string {
	if dir.MountPath == postgresData {
		name = versionedData.ReplaceAllString(name, postgresData)
	}
	if below, isInside := strings.CutPrefix(path.Clean(name), dir.MountPath+"/"); isInside {
		return below
	}
	return ""
}

// IsDisposable reports whether a process declares its data disposable.
func IsDisposable(e spec.Exec) bool {
	return slices.ContainsFunc(e.Env, func(v spec.EnvVar) bool { return v.Name == EphemeralVariable && v.Value == "true" })
}

// LacksVolume reports whether a process runs a database that every restart empties, and does not say that it may.
func LacksVolume(set *spec.StatefulSetSpec, index int) bool {
	if len(set.Volumes) > 0 {
		return false
	}
	p := serverIn(set, index)
	return p != nil && p.lacksVolume()
}

// lacksVolume is false for a scratch directory of the definition, such as an emptyDir, because that declares the data disposable.
func (p *process) lacksVolume() bool {
	if len(p.set.Volumes) > 0 || !p.serves || len(p.places) == 0 || IsDisposable(p.exec) {
		return false
	}
	main := p.places[0]
	kind := p.storageOf(path.Join(main.path, main.sub))
	isInImage := kind == onNode && p.set.PullsImages()
	return !main.cache && (kind == inProgram || isInImage)
}

// VolumeProblems refuses a process for which LacksVolume is true. Check includes them.
func (b *BuiltIn) VolumeProblems(set *spec.StatefulSetSpec, use spec.ImageUse) []spec.Problem {
	if index := indexOfProcess(set, use); index < 0 || !LacksVolume(set, index) {
		return nil
	}
	return []spec.Problem{{Path: use.Path, Message: fmt.Sprintf(
		"%s has no volume, so each restart of a member deletes its data. Add a volume, and mount it at %s. If the data is disposable, set %s=true",
		b.Name(), b.Data, EphemeralVariable)}}
}
