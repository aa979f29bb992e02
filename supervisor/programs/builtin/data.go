package builtin

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// The scripts refuse to start a server whose data would not survive a restart (guard in common.sh). This file predicts
// their decision from the definition, and provides what the node needs to support them.

// EphemeralVariable declares a process's data disposable.
const EphemeralVariable = "PROGRAM_EPHEMERAL_DATA"

// SidecarVariable passes the result of Sidecar to the scripts.
const SidecarVariable = "PROGRAM_SIDECAR"

// Sidecar reports whether a process uses none of the set's volumes while another process does. Such a process may keep
// its data in a scratch directory.
func Sidecar(t spec.Template, index int, volumes []string) bool {
	if len(t.VolumesNamed(t.Processes[index].Exec, volumes)) > 0 {
		return false
	}
	return (index > 0 && len(t.VolumeMounts) > 0) ||
		slices.ContainsFunc(t.Processes, func(p spec.Process) bool { return len(t.VolumesNamed(p.Exec, volumes)) > 0 })
}

// RefusalFile returns the file in which a process's scripts record why they did not start the server, as a path under the
// scratch directory spec.ProgramScratch. It returns "" for a process without such scripts.
func RefusalFile(e spec.Exec) string {
	for _, m := range e.Mounts {
		if m.Volume == spec.ProgramScratch && m.MountPath == runDir {
			return m.SubPath + "/refusal"
		}
	}
	return ""
}

var pathVariable = regexp.MustCompile(
	`^(PGDATA|POSTGRES_INITDB_WALDIR|ETCD_(DATA|WAL)_DIR|ZOO_DATA(_LOG)?_DIR|RABBITMQ_(MNESIA_BASE|(MNESIA|QUORUM|STREAM)_DIR))$`)

// DataPaths returns the values of the variables that set the data directories of a built-in Program's server. Unlike
// other values, these may appear in a member's status.
func DataPaths(e spec.Exec) (paths []string) {
	if RefusalFile(e) == "" {
		return nil
	}
	for _, v := range e.Env {
		if pathVariable.MatchString(v.Name) {
			paths = append(paths, v.Value)
		}
	}
	return paths
}

// location is a directory or file in which a server keeps data.
type location struct {
	// what names the data, and setting the option that moves it.
	what, setting string
	// path is absolute, or unknown. The server writes only below its subdirectory sub, if it has one.
	path, sub string
	// cache is true if the definition neither enables this data nor specifies its location.
	cache bool
	// dispensable is true if the tables or keys survive the loss of these files.
	dispensable bool
}

// storage is the kind of directory that holds a path.
type storage int

const (
	inVolume  storage = iota // a volume, a hostPath, or a path that can only be determined on the node
	onNode                   // a directory of the node that the definition does not mount
	inScratch                // a scratch directory of the definition
	inProgram                // one of the Program's own directories, the private /tmp, or memory
)

func (p *process) storageOf(name string) storage {
	known, _, partial := strings.Cut(name, unknown)
	for at := range p.mounts {
		if partial && strings.HasPrefix(at, known) {
			return inVolume
		}
	}
	m, at := p.mountOf(name)
	emptied := slices.Concat(p.program.base.Directories, []string{runDir, "/tmp", "/var/tmp", "/run", "/dev"})
	switch {
	case known == "", at != "" && (m.HostPath != "" || p.isVolume(m.Volume)):
		return inVolume
	case at != "":
		return inScratch
	case slices.ContainsFunc(emptied, func(dir string) bool { return spec.Covers(dir, name) }):
		return inProgram
	}
	return onNode
}

func (p *process) isVolume(name string) bool {
	return slices.ContainsFunc(p.set.Volumes, func(v spec.VolumeSpec) bool { return v.Name == name })
}

// volumePaths lists where the process has a volume mounted for writing.
func (p *process) volumePaths() (paths []string) {
	for _, at := range slices.Sorted(maps.Keys(p.mounts)) {
		if m := p.mounts[at]; m.HostPath == "" && !m.ReadOnly && !strings.HasPrefix(at, volumeRoot) && p.isVolume(m.Volume) {
			paths = append(paths, at)
		}
	}
	return paths
}

func (p *process) sidecar() bool {
	t := spec.Template{Processes: p.set.Processes, VolumeMounts: map[string]string{}}
	var names []string
	for _, v := range p.set.Volumes {
		if names = append(names, v.Name); v.MountPath != "" {
			t.VolumeMounts[v.Name] = v.MountPath
		}
	}
	return Sidecar(t, p.index, names)
}

// dataWarning describes the first location of the server's data that is outside all volumes, or returns "". refused is
// true if the node will not start the server.
func (p *process) dataWarning() (warning string, refused bool) {
	b := p.program
	if len(p.places) == 0 || p.env[EphemeralVariable] == "true" || (!p.serves && p.index > 0) {
		return "", false
	}
	if p.lacksVolume() { // VolumeProblems refuses it
		return "", false
	}
	if !p.serves || p.places[0].path == unknown {
		if b.Data == "" || p.mayUseVolume() {
			return "", false
		}
		return fmt.Sprintf(
			"%s stores its data in %s by default, but no volume is mounted there. That data is lost when the member restarts",
			b.Name(), b.Data), false
	}

	var minor string // a location that loses tables takes precedence
	for _, pl := range p.places {
		kind := p.storageOf(path.Join(pl.path, pl.sub))
		if kind == inVolume {
			continue
		}

		warning = fmt.Sprintf("%s stores its %s in %s, but no volume is mounted there. ", b.Name(), pl.what, printed(pl.path))
		switch {
		case kind == onNode:
			return warning + "Unless that path is a symlink into a volume, the data stays on the node and is shared by all members on that node. " +
				"The server does not start if its user cannot write there. Mount a volume at that path, or an emptyDir if the data is disposable", false
		case len(p.set.Volumes) == 0, (kind == inScratch || pl.cache) && p.sidecar():
			return warning + "That data is lost when the member restarts", false
		case pl.dispensable:
			minor = warning + "A restart discards those files. An existing database starts with a warning, but a new set will not start. " +
				"Set " + pl.setting + " to a path inside the volume"
			continue
		}

		where := "Volume " + p.set.Volumes[0].Name + " is not mounted in this process."
		if paths := p.volumePaths(); len(paths) > 0 {
			where = "The volume is mounted at " + strings.Join(paths, ", ") + "."
		}
		return fmt.Sprintf("%sA restart would lose that data, so the server will not start. "+
			"%s Set %s to a path inside the volume, or mount a volume at the current data path. "+
			"If a member is already running this way, dump its data before you restart or change the set. If the data is disposable, set %s=true",
			warning, where, pl.setting, EphemeralVariable), true
	}
	return minor, false
}

// mayUseVolume guesses whether a server's data is in a volume or hostPath when its settings are only visible on the node.
func (p *process) mayUseVolume() bool {
	for at, m := range p.mounts {
		if m.ReadOnly || (m.HostPath == "" && !p.isVolume(m.Volume)) {
			continue
		}
		if strings.Contains(p.texts, printed(at)) || spec.Covers(at, p.program.Data) {
			return true
		}
	}
	return false
}

// printed returns a path as the definition would write it.
func printed(name string) string {
	name = strings.ReplaceAll(name, unknown, "*")
	rest, ok := strings.CutPrefix(name, volumeRoot+"/")
	if !ok {
		return name
	}
	volume, below, _ := strings.Cut(rest, "/")
	return path.Join("${volume."+volume+"}", below)
}
