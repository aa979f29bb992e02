package spec

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	commandWord  = regexp.MustCompile(`[^\s;&|()"']+`)
	runsNextWord = regexp.MustCompile(`^((a|ba|da|k|z|tcl|pw)?sh|python|pypy|perl|ruby|node(js)?|php|lua(jit)?|Rscript|exec)[\d.]*$`)
	sourceSuffix = regexp.MustCompile(`\.((ba)?sh|py|pl|rb|[cm]?[jt]s|php|lua|tcl|R|jl|exs|java|go)$`)
)

// ChangesScriptOf reports whether a script that a process runs has another content than in old, from which t can otherwise be
// reloaded. That needs a restart. ReloadFrom ignores this, because it names revisions, and all releases must agree on those names.
func (t Template) ChangesScriptOf(old Template) bool {
	for i, p := range t.Processes {
		for _, f := range p.Files {
			isSame := func(was File) bool { return was.Path == f.Path && was.Content == f.Content }
			if !slices.ContainsFunc(old.Processes[i].Files, isSame) && p.runsScript(f) {
				return true
			}
		}
	}
	return false
}

// runsScript reports whether the process's command line names the file as code. It may use a relative path, or a shell.
func (p Process) runsScript(f File) bool {
	words := commandWord.FindAllString(strings.Join(slices.Concat(p.Command, p.Args), " "), -1)
	expectsProgram, followsOption := len(p.Command) > 0 && strings.Contains(p.Command[0], "/"), false

	for _, word := range words {
		name := path.Base(word)
		looksLikeCode := strings.HasPrefix(f.Content, "#!") || (sourceSuffix.MatchString(name) && !followsOption)
		isOption := strings.HasPrefix(word, "-")
		namesFile := word == f.Path || (!path.IsAbs(word) && !isOption && name == path.Base(f.Path))
		if namesFile && (expectsProgram || looksLikeCode) {
			return true
		}

		followsOption = isOption
		if !isOption {
			expectsProgram = runsNextWord.MatchString(name)
		}
	}
	return false
}
