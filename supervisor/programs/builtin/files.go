package builtin

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"supd/supervisor/spec"
)

// configName matches the names of configuration files of any software.
var configName = regexp.MustCompile(`\.(conf|cnf|cfg|config|ya?ml|properties|env|xml|ini|toml|sql)$`)

// endsPath reports whether a character separates a path from the text around it.
func endsPath(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_./*@+-", r)
}

// maxListed is the maximum number of files that one warning lists.
const maxListed = 5

// fileWarning names the mounted configuration files that the server does not read by default and that nothing in the
// definition refers to. It is silent if a command or file that the definition does not show could refer to them.
func (p *process) fileWarning() string {
	if !p.serves || p.hidden || len(p.files) == 0 {
		return ""
	}

	settings, opens := regexp.MustCompile("^("+p.program.settings+")$"), p.program.listed(func(r Row) string { return r.Files })
	refs := p.references()
	used, candidates := map[*spec.File]bool{}, []string{}
	for _, name := range slices.Sorted(maps.Keys(p.files)) {
		f := p.files[name]
		used[f] = used[f] || p.opened[f] || opens.MatchString(name) || refs.include(name, f)
		if !strings.HasPrefix(name, volumeRoot) && f.FromDir == "" && (configName.MatchString(name) || settings.MatchString(name)) {
			candidates = append(candidates, name)
		}
	}

	unread := slices.DeleteFunc(candidates, func(name string) bool { return used[p.files[name]] })
	if len(unread) == 0 {
		return ""
	}

	others := ""
	if len(unread) > 1 {
		others = " The same applies to " + strings.Join(unread[1:min(len(unread), maxListed)], ", ") + "."
	}
	return fmt.Sprintf("%s is mounted, but nothing reads it.%s Refer to the file in the server's arguments or configuration, "+
		"or mount it at a path that the Program reads. To see those paths, run: supctl images %s", printed(unread[0]), printed(others), p.program.Name())
}

// references maps the file names and directories that a definition refers to, to the file that does so. The value is
// nil if a command, a variable or several files do.
type references map[string]*spec.File

func (p *process) references() references {
	refs := references{}
	for _, step := range p.set.Init {
		refs.addExec(step.Exec)
	}
	refs.add(p.env["PGDATA"], nil) // PostgreSQL looks for its files there

	for _, proc := range p.set.Processes {
		refs.addExec(proc.Exec)
		for _, k := range proc.Probes() {
			if *k.At != nil {
				refs.add(strings.Join((*k.At).Exec, " "), nil)
			}
		}
		for _, hook := range proc.Hooks {
			refs.add(strings.Join(hook.Command, " "), nil)
		}
		for _, backup := range proc.Backups {
			refs.add(strings.Join(backup.Command, " "), nil)
		}
		for i, f := range proc.Files {
			refs.add(f.Content, &proc.Files[i])
		}
	}
	return refs
}

func (r references) addExec(e spec.Exec) {
	r.add(strings.Join(slices.Concat(e.Command, e.Args), " "), nil)
	for _, v := range e.Env {
		r.add(v.Value, nil)
	}
}

// add records the last element of each path in a text. For a glob pattern it records the directory.
func (r references) add(text string, from *spec.File) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		for word := range strings.FieldsFuncSeq(line, endsPath) {
			if before, _, pattern := strings.Cut(word, "*"); pattern {
				word = path.Dir(before)
			}
			if !strings.ContainsAny(word, "./") {
				continue // a plain word, such as the name of the software
			}

			key := path.Base(word)
			if path.IsAbs(word) && path.Ext(word) == "" { // /var/lib/redis does not refer to /etc/redis
				key = path.Clean(word)
			}
			if other, seen := r[key]; seen && other != from {
				r[key] = nil
			} else {
				r[key] = from
			}
		}
	}
}

// include reports whether anything but the file itself refers to its name or its directory.
func (r references) include(name string, f *spec.File) bool {
	return slices.ContainsFunc([]string{name, path.Base(name), path.Dir(name), path.Base(path.Dir(name))}, func(key string) bool {
		from, ok := r[key]
		return ok && from != f
	})
}
