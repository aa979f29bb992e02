package spec

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// PathUse says what a member does with a path in an artifact.
type PathUse string

// The uses of a path, as messages name them.
const (
	UseProgram    PathUse = "program"
	UseScript     PathUse = "script"
	UseWorkingDir PathUse = "working directory"
)

// ArtifactPath is a path without which a member cannot run. It is relative to the artifact's directory.
type ArtifactPath struct {
	Path string
	Use  PathUse
}

// ArtifactPaths returns the paths in an artifact that the template's processes, init steps and probes certainly need.
// It omits computed paths, ordinary arguments, which may name optional files, and init steps that may never run again.
func (t Template) ArtifactPaths(a Artifact) []ArtifactPath {
	finder := pathFinder{artifact: a}
	t.Init = slices.DeleteFunc(slices.Clone(t.Init), func(step InitStep) bool { return step.Once })
	for _, e := range t.Execs() {
		finder.add(e.WorkingDir, UseWorkingDir)
		finder.command(slices.Concat(e.Command, e.Args), e.WorkingDir)
	}

	for _, p := range t.Processes {
		for _, probe := range []*Probe{p.Startup, p.Readiness, p.Liveness} {
			if probe != nil {
				finder.command(probe.Exec, p.WorkingDir)
			}
		}
	}
	return finder.found
}

// References returns the ways in which a template, or a shell script in a template, names the artifact's directory.
func (a Artifact) References() []string {
	variable := "SUP_ARTIFACT_" + strings.ToUpper(strings.ReplaceAll(a.Name, "-", "_"))
	return []string{"${artifact." + a.Name + "}", `${artifact["` + a.Name + `"]}`, "$${" + variable + "}", "$" + variable}
}

// pathFinder collects the paths that commands need in one artifact.
type pathFinder struct {
	artifact Artifact
	found    []ArtifactPath
}

var (
	shellName = regexp.MustCompile(`^(ba|da)?sh$`)
	// interpreterName omits node, which tries several extensions for a script.
	interpreterName = regexp.MustCompile(`^((ba|da)?sh|python|perl|ruby|php)[\d.]*$`)
	scriptOption    = regexp.MustCompile(`^-[eux]*c[eux]*$`)
	// simpleCommand matches a script that consists of one command.
	simpleCommand = regexp.MustCompile(`^(?:exec +)?([^\n;&|]+)$`)
	// finalExec matches a script that ends with exec, and captures the earlier text and that command.
	finalExec = regexp.MustCompile(`(?s)^(.*)[\n;]\s*exec +([^\n;&|]+)$`)
	// endsScript matches the commands after which a shell may not reach the next one.
	endsScript = regexp.MustCompile(`\b(exec|exit)\b|#[^\n]*$`)
)

// command notes the program of a command, and the script that the command passes to a well-known interpreter.
func (f *pathFinder) command(words []string, workingDir string) {
	if len(words) == 0 {
		return
	}
	program, args := words[0], words[1:]
	if strings.Contains(program, "/") {
		f.add(inDirectory(workingDir, program), UseProgram)
	}
	if len(args) == 0 {
		return
	}

	name, jar := path.Base(program), slices.Index(args, "-jar")
	switch {
	case shellName.MatchString(name) && scriptOption.MatchString(args[0]) && len(args) > 1:
		f.command(certainCommand(args[1]), "") // the script may change its directory
	case interpreterName.MatchString(name) && !strings.HasPrefix(args[0], "-"):
		if strings.Contains(args[0], "/") || !shellName.MatchString(name) { // bash also searches PATH
			f.add(inDirectory(workingDir, args[0]), UseScript)
		}
	case name == "java" && jar >= 0 && jar+1 < len(args) && strings.HasSuffix(args[jar+1], ".jar"):
		f.add(inDirectory(workingDir, args[jar+1]), UseScript)
	}
}

// certainCommand returns the leading words of the command that a shell script always ends with, or nil.
func certainCommand(script string) (words []string) {
	script = strings.TrimSpace(strings.ReplaceAll(script, "\\\n", ""))
	var command string
	if m := simpleCommand.FindStringSubmatch(script); m != nil {
		command = m[1]
	} else if m := finalExec.FindStringSubmatch(script); m != nil && !endsScript.MatchString(m[1]) {
		command = m[2]
	}

	for word := range strings.FieldsSeq(command) {
		if strings.Count(word, `"`)%2 == 1 || strings.ContainsAny(word, `'\`) { // a quoted word may continue after the space
			break
		}
		words = append(words, strings.ReplaceAll(word, `"`, ""))
	}
	return words
}

// inDirectory resolves a path that is certainly relative.
func inDirectory(dir, name string) string {
	if path.IsAbs(name) || strings.HasPrefix(name, "$") {
		return name
	}
	return dir + "/" + name
}

var literalPath = regexp.MustCompile(`^(/[\pL\pN_./+@=,:~ -]*)$`)

// add notes a path if it is literal and inside the artifact.
func (f *pathFinder) add(text string, use PathUse) {
	for _, reference := range f.artifact.References() {
		rest, inside := strings.CutPrefix(text, reference)
		if !inside || !literalPath.MatchString(rest) || strings.Contains(rest, "..") {
			continue
		}
		f.found = append(f.found, ArtifactPath{Path: path.Clean("." + rest), Use: use})
	}
}
