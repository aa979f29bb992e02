package builtin

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// Some defaults depend on the image's tag or on the set, and affect how its data is written. A set that already has data
// keeps its earlier defaults.

const (
	// ownerVariable names the server's user for the scripts that run as root, if it is not the package's.
	ownerVariable = "PROGRAM_OWNER"

	// initAsImage makes the SQL servers run their init files in one shell, and MariaDB write them to the binary log.
	initAsImage = "PROGRAM_INIT=as-image"

	// buffersVariable has the default size of the server's buffers, in MiB.
	buffersVariable = "PROGRAM_BUFFERS"

	postgresData = "/var/lib/postgresql/data"
	// versionedLayout is the first version of the postgres image that keeps its data in a directory named after the version.
	versionedLayout = 18
)

// lasting matches the variables, written as NAME=VALUE, that the functions in BuiltIn.newSet can return.
var lasting = regexp.MustCompile(`^(LANG=en_US\.utf8|PERL_BADLANG=0|PGDATA=/var/lib/postgresql/\d+/docker|PROGRAM_(GUEST|INIT)=as-image)$`)

// SpecFor returns the Program's definition for an image in a set. earlier is the template that wrote the set's data. It
// is nil if the set has no data, and empty if that template is no longer known.
func (b *BuiltIn) SpecFor(image string, set *spec.StatefulSetSpec, earlier *spec.Template) *spec.ProgramSpec {
	p := b.specFor(image, set, earlier)
	p.Env = append(p.Env, b.bufferEnv(set, earlier)...)
	return p
}

// bufferEnv returns buffersVariable for a server with a memory limit, unless the set has run without that variable.
func (b *BuiltIn) bufferEnv(set *spec.StatefulSetSpec, earlier *spec.Template) spec.Env {
	if !b.isDatabase() || !b.database.hasBuffers || len(set.Processes) == 0 {
		return nil
	}
	main := set.Processes[0]
	if program := For(main.Image); program == nil || program.Name() != b.Name() || main.Limits == nil {
		return nil
	}

	isVariable := func(v spec.EnvVar) bool { return v.Name == buffersVariable }
	if earlier != nil && (len(earlier.Processes) == 0 || !slices.ContainsFunc(earlier.Processes[0].Env, isVariable)) {
		return nil
	}

	limit, err := main.Limits.Memory.Bytes()
	if err != nil || limit == 0 { // validation reports the error
		return nil
	}
	const leastMiB = 8
	return env(fmt.Sprintf("%s=%d", buffersVariable, max(limit/4>>20, leastMiB)))
}

// specFor is SpecFor without the size of the buffers.
func (b *BuiltIn) specFor(image string, set *spec.StatefulSetSpec, earlier *spec.Template) *spec.ProgramSpec {
	p := b.Spec()
	if isAlpine(image) {
		p.Scripts = append(p.Scripts, spec.Script{Name: "grep", Content: text("grep.sh")})
	}

	defaults, user := b.newSetEnv(image, set), b.chownedTo(set)
	if earlier != nil {
		if i := slices.IndexFunc(earlier.Processes, func(proc spec.Process) bool { return b.emulates(proc.Exec) }); i >= 0 {
			defaults, user = b.keptFrom(earlier.Processes[i].Exec)
		} else if len(earlier.Processes) == 0 {
			defaults = nil
		}
	}

	if owner := cmp.Or(b.ownerInSet(set), user); owner != "" {
		p.User = cmp.Or(user, p.User)
		defaults = append(defaults, spec.EnvVar{Name: ownerVariable, Value: spec.EscapeTemplate(owner)})
	}
	for _, v := range defaults {
		p.Env = append(slices.DeleteFunc(p.Env, func(o spec.EnvVar) bool { return o.Name == v.Name }), v)
	}
	return p
}

// ForgottenWarning describes the defaults that SpecFor chooses if the earlier template is no longer known, or returns "".
func (b *BuiltIn) ForgottenWarning() string {
	if b.released == "" {
		return ""
	}
	return "the set has retained volumes, but its earlier definition is no longer stored, so it gets the defaults of earlier versions of supd. " + b.released
}

// emulates reports whether b is the built-in Program for the image of e.
func (b *BuiltIn) emulates(e spec.Exec) bool {
	other := Of(e)
	return other != nil && other.Name() == b.Name()
}

func (b *BuiltIn) newSetEnv(image string, set *spec.StatefulSetSpec) spec.Env {
	if b.newSet == nil {
		return nil
	}
	return b.newSet(image, set)
}

// keptFrom returns the lasting variables of a stored process, and its user if SpecFor chose one of the image's IDs.
func (b *BuiltIn) keptFrom(e spec.Exec) (kept spec.Env, user string) {
	for _, v := range e.Env {
		if b.newSet != nil && lasting.MatchString(v.Name+"="+v.Value) {
			kept = append(kept, spec.EnvVar{Name: v.Name, Value: v.Value})
		}
		if v.Name == ownerVariable && v.Value == e.User && slices.Contains(b.ids, e.User) {
			user = e.User
		}
	}
	return kept, user
}

func newPostgres(image string, set *spec.StatefulSetSpec) spec.Env {
	out := env(initAsImage)
	if !isAlpine(image) {
		out = env(initAsImage, "LANG=en_US.utf8", "PERL_BADLANG=0") // Debian starts the clients through Perl, which warns if the node lacks the locale
	}
	if major := majorVersion(image); major >= versionedLayout && !mountsAt(set, postgresData) {
		out = append(out, env(fmt.Sprintf("PGDATA=/var/lib/postgresql/%d/docker", major))...)
	}
	return out
}

// mountsAt reports whether the set mounts anything at or below a directory.
func mountsAt(set *spec.StatefulSetSpec, dir string) bool {
	return slices.ContainsFunc(set.Volumes, func(v spec.VolumeSpec) bool { return spec.Covers(dir, v.MountPath) }) ||
		slices.ContainsFunc(set.Processes, func(p spec.Process) bool {
			return slices.ContainsFunc(p.Mounts, func(m spec.Mount) bool { return spec.Covers(dir, m.MountPath) })
		})
}

func isAlpine(image string) bool { return strings.Contains(path.Base(image), "alpine") }

func isRoot(user string) bool { return user == "root" || user == "0" }

// ownerInSet returns the user that the Program's first process specifies, if one of its init steps runs as root. Later
// processes are sidecars, which may run as any user.
func (b *BuiltIn) ownerInSet(set *spec.StatefulSetSpec) string {
	if !slices.ContainsFunc(set.Init, func(s spec.InitStep) bool { return isRoot(s.User) && b.emulates(s.Exec) }) {
		return ""
	}
	i := slices.IndexFunc(set.Processes, func(p spec.Process) bool { return b.emulates(p.Exec) })
	if i < 0 || isRoot(set.Processes[i].User) {
		return ""
	}
	return set.Processes[i].User
}

var chownCommand = regexp.MustCompile(`chown\s+(?:-\S+\s+)*["']?(\d+)(?:[:.]\S*|["'])?[ \t]+([^;&|\n]*)`)

// chownedTo returns the image's user ID if an init step without a built-in Program gives one of the set's volumes to it.
// Such a step runs the node's own chown, so the server must have that ID to use the volume.
func (b *BuiltIn) chownedTo(set *spec.StatefulSetSpec) string {
	if len(b.ids) == 0 || len(set.Init) > maxProcesses {
		return ""
	}
	for _, step := range set.Init {
		if step.Runtime() != spec.EmulatedImage || (step.User != "" && !isRoot(step.User)) || Of(step.Exec) != nil {
			continue
		}
		for _, m := range chownCommand.FindAllStringSubmatch(strings.Join(slices.Concat(step.Command, step.Args), " "), maxReads) {
			if slices.Contains(b.ids, m[1]) && namesVolume(set, step.Mounts, m[2]) {
				return m[1]
			}
		}
	}
	return ""
}

// namesVolume reports whether a command's operands contain the path at which a volume is mounted.
func namesVolume(set *spec.StatefulSetSpec, mounts []spec.Mount, operands string) bool {
	names := func(at string) bool { return at != "" && strings.Contains(operands, path.Clean(at)) }
	return slices.ContainsFunc(set.Volumes, func(v spec.VolumeSpec) bool {
		return names(v.MountPath) || slices.ContainsFunc(mounts, func(m spec.Mount) bool { return m.Volume == v.Name && names(m.MountPath) })
	})
}
