package spec

import (
	"maps"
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
	// UseCommand is a program that is found through PATH.
	UseCommand PathUse = "command"
)

// ArtifactPath is a path without which a member cannot run. It is relative to the artifact's directory.
type ArtifactPath struct {
	Path string
	Use  PathUse
	// Alternatives are the other places in which PATH may find a command. Absolute paths are on the host.
	Alternatives []string
}

// ArtifactPaths returns the paths in an artifact that the template's processes, init steps and probes certainly need.
// It omits computed paths, ordinary arguments, which may name optional files, and init steps that may never run again.
func (t Template) ArtifactPaths(a Artifact) []ArtifactPath {
	finder := pathFinder{artifact: a, changesHost: t.mayChangeHostPrograms()}
	t.Init = slices.DeleteFunc(slices.Clone(t.Init), func(step InitStep) bool { return step.Once })
	for _, e := range t.Execs() {
		finder.add(e.WorkingDir, UseWorkingDir)
		finder.command(slices.Concat(e.Command, e.Args), e.WorkingDir)
		finder.search(slices.Concat(e.Command, e.Args), e)
	}

	for _, p := range t.Processes {
		for _, probe := range []*Probe{p.Startup, p.Readiness, p.Liveness} {
			if probe != nil {
				finder.command(probe.Exec, p.WorkingDir)
				finder.search(probe.Exec, p.Exec)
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
	// changesHost means that a member may see other programs in the host's directories than supd does.
	changesHost bool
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
	case slices.Contains(wrappers, name):
		f.command(wrappedCommand(name, args), workingDir)
	case name == "java" && jar >= 0 && jar+1 < len(args) && strings.HasSuffix(args[jar+1], ".jar"):
		f.add(inDirectory(workingDir, args[jar+1]), UseScript)
	}
}

// wrappers run the command that follows their own arguments.
var wrappers = []string{"dumb-init", "env", "gosu", "nice", "nohup", "setsid", "su-exec", "timeout", "tini"}

var variableAssignment = regexp.MustCompile(`^\w+=`)

// wrappedCommand returns the command among the arguments of one of the wrappers, or nil if an unknown option precedes it.
func wrappedCommand(wrapper string, args []string) []string {
	switch wrapper {
	case "gosu", "su-exec", "timeout": // the user or the duration comes first
		if strings.HasPrefix(args[0], "-") {
			return nil
		}
		args = args[1:]
	case "nice":
		if args[0] == "-n" && len(args) > 1 {
			args = args[2:]
		}
	}

	for len(args) > 0 && (args[0] == "--" || variableAssignment.MatchString(args[0])) {
		args = args[1:]
	}
	if len(args) > 0 && strings.HasPrefix(args[0], "-") {
		return nil
	}
	return args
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
	if inside, ok := f.relative(text); ok {
		f.found = append(f.found, ArtifactPath{Path: inside, Use: use})
	}
}

// relative returns a path relative to the artifact's directory, and reports whether it is literal and inside the artifact.
func (f *pathFinder) relative(text string) (string, bool) {
	for _, reference := range f.artifact.References() {
		rest, inside := strings.CutPrefix(text, reference)
		if inside && literalPath.MatchString(rest) && !strings.Contains(rest, "..") {
			return path.Clean("." + rest), true
		}
	}
	return "", false
}

// hostProgramDirs are the directories of the default PATH.
var hostProgramDirs = strings.Split(DefaultPath, ":")

// search notes a program that e finds through a PATH that includes the artifact. It skips a PATH with directories that
// the node cannot inspect, and a container, whose Program may provide the command.
func (f *pathFinder) search(words []string, e Exec) {
	if len(words) == 0 || strings.Contains(words[0], "/") || !literalPath.MatchString("/"+words[0]) || e.IsContainer() {
		return
	}

	var inArtifact, onHost []string
	for dir := range strings.SplitSeq(definedPath(e.Env), ":") {
		program := dir + "/" + words[0]
		if inside, ok := f.relative(program); ok {
			inArtifact = append(inArtifact, inside)
			continue
		}
		if f.changesHost || !slices.Contains(hostProgramDirs, dir) {
			return
		}
		onHost = append(onHost, program)
	}

	if len(inArtifact) > 0 {
		f.found = append(f.found, ArtifactPath{Path: inArtifact[0], Use: UseCommand, Alternatives: slices.Concat(inArtifact[1:], onHost)})
	}
}

// definedPath returns the template of the PATH that env defines, or "" if a secret may define it.
func definedPath(env Env) string {
	value := DefaultPath
	for _, v := range env {
		switch {
		case v.FromDir+v.FromEnvFile != "" && strings.HasPrefix("PATH", v.Prefix):
			return ""
		case v.Name == "PATH":
			value = strings.Replace(v.Value, "${env.PATH}", value, 1)
		}
	}
	return value
}

// mayChangeHostPrograms reports whether an init step could install a program, or a mount or file could provide one.
func (t Template) mayChangeHostPrograms() bool {
	targets := slices.Collect(maps.Values(t.VolumeMounts))
	for _, scratch := range t.Scratch {
		targets = append(targets, scratch.MountPath)
	}
	for _, p := range t.Processes {
		for _, mount := range p.Mounts {
			targets = append(targets, mount.MountPath)
		}
		for _, file := range p.Files {
			targets = append(targets, file.Path)
		}
	}

	holdsPrograms := func(target string) bool {
		return Covers("/usr", target) || Covers("/bin", target) || Covers("/sbin", target)
	}
	return len(t.Init) > 0 || slices.ContainsFunc(targets, holdsPrograms)
}
