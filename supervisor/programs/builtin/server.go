package builtin

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// Server describes where the scripts of a built-in Program look for their server on a node.
type Server struct {
	Name string
	// Substitute is the server that the scripts run if Name is not installed, or "".
	Substitute string
	// OnPath is true if the scripts search the PATH for Name, followed by /usr/sbin and /usr/bin.
	OnPath bool
	// Path is a file or directory that the server's package installs outside the PATH, or "".
	Path string
	// OtherPaths replace Path in the packages of other distributions.
	OtherPaths []string
}

// postgresRPMs returns the directories of PostgreSQL's own rpms. A node checks only exact paths, so the list includes future versions.
func postgresRPMs() (dirs []string) {
	const oldest, newest = 10, 30
	for version := oldest; version <= newest; version++ {
		dirs = append(dirs, "/usr/pgsql-"+strconv.Itoa(version))
	}
	return dirs
}

// ServerOf returns the server that a process of a revision starts. It reports false unless the process starts one
// through the unmodified scripts of a built-in Program, which may be those of a release.
func ServerOf(p spec.Process) (Server, bool) {
	b := Of(p.Exec)
	if b == nil || len(p.Command) == 0 || path.Dir(p.Command[0]) != spec.ScriptDir {
		return Server{}, false
	}

	replacements := Replacements(p.Files)
	program := b.Spec()
	variants := program.Scripts
	if program.Replication != nil { // failover replaces the commands that start the server
		variants = slices.Concat(variants, program.Replication.Scripts)
	}
	for _, script := range program.Scripts {
		isScript := func(f spec.File) bool {
			found := spec.Script{Name: path.Base(f.Path), Content: cmp.Or(replacements[f.Path], f.Content)}
			return found.Name == script.Name && slices.Contains(variants, found)
		}
		if !slices.ContainsFunc(p.Files, isScript) {
			return Server{}, false
		}
	}

	words := slices.Concat(p.Command, p.Args)
	if path.Base(words[0]) == entrypoint {
		words = words[1:]
	}
	return b.server, len(words) == 0 || strings.HasPrefix(words[0], "-") ||
		slices.Contains([]string{"server", "control", "ensemble"}, b.commands[path.Base(words[0])])
}
