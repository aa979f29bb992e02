package preview

import (
	"maps"
	"path"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// NeededFile is a file that a member needs on its node in order to start.
type NeededFile struct {
	Program bool // false for a secret
	// Name is what messages call a program instead of its first path, or "".
	Name string
	// Packages are the Debian packages of a built-in Program's server, or "".
	Packages string
	// Paths holds the path from the definition, followed by acceptable alternatives.
	Paths []string
	// Secret names the keys in the cluster that could take the file's place, or is zero.
	Secret spec.SecretRef
}

// Noun is "program" or "secret".
func (f NeededFile) Noun() string {
	if f.Program {
		return "program"
	}
	return "secret"
}

// missingAmong reports whether all of the file's paths are among those that a node lacks.
func (f NeededFile) missingAmong(missing []string) bool {
	return !slices.ContainsFunc(f.Paths, func(p string) bool { return !slices.Contains(missing, p) })
}

// NeededFiles lists the required secrets of a set's newest revision that the cluster does not hold, and the programs that
// it names by an absolute path on the host.
func NeededFiles(v *state.View, s *state.Set) (out []NeededFile) {
	r := v.Revision(s.Meta.Namespace, s.Meta.Name, s.Revision)
	if r == nil {
		return nil
	}

	add := func(f NeededFile) {
		named := f.Paths[0]
		if path.IsAbs(named) && !strings.Contains(named, "${") && !slices.ContainsFunc(out, func(o NeededFile) bool { return o.Paths[0] == named }) {
			out = append(out, f)
		}
	}

	ns := s.Meta.Namespace
	for _, src := range r.Template.SecretSources() {
		f := NeededFile{Paths: []string{src.NodePath(ns)}}
		if src.Container {
			f.Paths = secretPaths(ns, f.Paths[0])
		}
		if ref, ok := src.Ref(ns); ok {
			f.Secret = ref
		}
		if !src.Optional && len(v.SecretValues(ns, f.Secret)) == 0 {
			add(f)
		}
	}

	for _, p := range hostPrograms(r.Template).Processes {
		if len(p.Command) > 0 && len(r.Template.Init) == 0 && !policy.Below(p.Command[0], ownPaths(r.Template, p)...) { // an init step may install it
			add(NeededFile{Program: true, Paths: p.Command[:1]})
		}
	}
	return out
}

// secretPaths returns a secret's path, and its path in the other layout of Kubernetes Secrets.
func secretPaths(ns, named string) []string {
	if moved := spec.NamespacedSecret(ns, named); moved != "" {
		return []string{named, moved}
	}
	if key, ok := strings.CutPrefix(named, spec.SecretDir(ns, "")+"/"); ok {
		return []string{named, path.Join(spec.SecretsRoot, key)}
	}
	return []string{named}
}

// ownPaths lists the paths at which a process sees different files than supd does.
func ownPaths(t spec.Template, p spec.Process) []string {
	paths := slices.AppendSeq([]string{"/tmp", "/var/tmp"}, maps.Values(t.VolumeMounts)) // supd.service has PrivateTmp
	for _, s := range t.Scratch {
		paths = append(paths, s.MountPath)
	}
	for _, m := range p.Mounts {
		paths = append(paths, m.MountPath)
	}
	for _, f := range p.Files {
		paths = append(paths, f.Path)
	}
	return slices.DeleteFunc(paths, func(p string) bool { return p == "" })
}
