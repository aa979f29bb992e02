package preview

import (
	"path"
	"slices"
	"strings"

	"supd/supervisor/core/policy"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// otherPrograms lists the programs that a node must have in addition to those of NeededFiles: commands on the PATH, the
// servers of built-in Programs, and the command of the first init step. That step may install any later program.
func otherPrograms(t spec.Template) (out []NeededFile) {
	processes := t.Processes
	steps := xslices.Filter(t.Init, func(s spec.InitStep) bool { return t.Restore == nil || s.Name != spec.RestoreStep }) // it installs nothing
	if len(steps) > 0 {
		if steps[0].Once { // members whose volumes are initialized skip it
			return nil
		}
		step := spec.Process{Exec: steps[0].Exec}
		for _, p := range t.Processes {
			step.Files = append(step.Files, p.Files...)
		}
		processes = []spec.Process{step}
	}

	for _, p := range processes {
		name, paths := programPaths(p)
		own := ownPaths(t, p)
		mounted := func(at string) bool {
			return policy.Below(at, own...) || slices.ContainsFunc(own, func(o string) bool { return policy.Below(o, at) })
		}
		if len(paths) > 0 && !slices.ContainsFunc(paths, mounted) {
			needed := NeededFile{Program: true, Name: name, Paths: paths}
			if _, builtIn := builtin.ServerOf(p); builtIn {
				needed.Packages = builtin.Of(p.Exec).PackagesFor(&t)
			}
			out = append(out, needed)
		}
	}
	return out
}

// archiveTools lists the programs that a built-in Program calls for the archive or the restore of a set.
func archiveTools(t spec.Template) []NeededFile {
	if len(t.Processes) == 0 {
		return nil
	}

	main := t.Processes[0]
	b, dirs := builtin.Of(main.Exec), searchPath(main.Env)
	if b == nil || dirs == nil {
		return nil
	}
	return xslices.Map(b.ToolsFor(&t), func(name string) NeededFile {
		return NeededFile{Program: true, Name: name, Paths: pathsIn(withoutScriptDir(dirs), name), Packages: name}
	})
}

// programPaths returns the name of a process's program and all paths at which it could be installed. It returns no paths
// if they are not known until the member starts.
func programPaths(p spec.Process) (name string, paths []string) {
	dirs := searchPath(p.Env)
	if server, ok := builtin.ServerOf(p); ok {
		if server.OnPath && dirs == nil {
			return "", nil
		}
		if server.OnPath {
			dirs = append(withoutScriptDir(dirs), "/usr/sbin", "/usr/bin")
			paths = pathsIn(dirs, server.Name)
		}
		if server.Substitute != "" {
			paths = append(paths, pathsIn(dirs, server.Substitute)...)
		}
		if server.Path != "" {
			paths = append(paths, server.Path)
		}
		return server.Name, append(paths, server.OtherPaths...)
	}

	if len(p.Command) == 0 {
		return "", nil
	}
	switch name = p.Command[0]; {
	case strings.Contains(name, "$"):
	case path.IsAbs(name):
		paths = []string{name}
	case !strings.Contains(name, "/"):
		paths = pathsIn(dirs, name)
	}
	return name, paths
}

func pathsIn(dirs []string, name string) []string {
	return xslices.Map(dirs, func(dir string) string { return path.Join(dir, name) })
}

// searchPath is spec.Env.SearchPath for a program on the host.
func searchPath(env spec.Env) []string { return env.SearchPath(spec.DefaultPath) }

// hostPrograms returns a template without the processes and init steps that run inside images.
func hostPrograms(t spec.Template) spec.Template {
	t.Processes = xslices.Filter(t.Processes, func(p spec.Process) bool { return p.Runtime() != spec.PulledImage })
	t.Init = xslices.Filter(t.Init, func(s spec.InitStep) bool { return s.Runtime() != spec.PulledImage })
	return t
}
