package builtin

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

const (
	// unknown stands for text that is only available on the node, such as a secret or the output of a command.
	unknown = "\x00"
	// volumeRoot stands for the directory of the node that holds the member's volumes and scratch directories.
	volumeRoot = "/\x01"

	// These bound the work for variables that refer to variables, and files that include files.
	maxValue = 256
	maxReads = 100
	maxBytes = 128 << 10
	// maxViews is how many mounts of one directory are followed.
	maxViews = 4
)

// process is what can be learned from a definition about one process that uses a built-in Program.
type process struct {
	program *BuiltIn
	set     *spec.StatefulSetSpec
	index   int
	// texts is the result of textsOf.
	texts string
	exec  spec.Exec
	env   map[string]string
	dir   string
	// mounts are the definition's own, by mount path.
	mounts map[string]spec.Mount
	// files holds the definition's files, keyed by the paths at which the process sees them.
	files map[string]*spec.File
	// serves is true if the process visibly starts the server, and args are then the server's arguments.
	serves bool
	args   []string
	// grown is how many bytes references have added to texts.
	grown int
	// places are where the server keeps data.
	places []location
	// reads and bytes count what was read, and opened marks the files that were read. hidden is true if the content of
	// one of them is not in the definition.
	reads, bytes int
	opened       map[*spec.File]bool
	hidden       bool
}

// processOf examines one process of a set. defaults are the variables that override the Program's own.
func (b *BuiltIn) processOf(set *spec.StatefulSetSpec, index int, texts string, defaults spec.Env) *process {
	e := set.Processes[index].Exec
	p := &process{
		program: b, set: set, index: index, texts: texts, exec: e, env: map[string]string{}, mounts: map[string]spec.Mount{},
		files: map[string]*spec.File{}, opened: map[*spec.File]bool{},
	}
	for _, v := range slices.Concat(b.base.Env, defaults, e.Env) {
		if p.env[v.Name] = p.expand(v.Value); v.FromFile != "" || v.FromSecret != "" {
			p.env[v.Name] = unknown
		}
	}
	p.dir = p.expand(cmp.Or(e.WorkingDir, b.base.WorkingDir, "/"))
	p.addMounts()
	p.addFiles()
	p.findServer()
	if b.places != nil {
		p.places = b.places(p)
	}
	return p
}

// sets reports whether the definition sets one of the variables for the process.
func (p *process) sets(names ...string) bool {
	return slices.ContainsFunc(p.exec.Env, func(v spec.EnvVar) bool { return slices.Contains(names, v.Name) })
}

// replicated reports whether the set has several members.
func (p *process) replicated() bool { return p.set.Replicas != nil && *p.set.Replicas > 1 }

func (p *process) addMounts() {
	var all []spec.Mount
	shared := func(name, mountPath string) {
		all = append(all, spec.Mount{Volume: name, MountPath: volumeRoot + "/" + name})
		if mountPath != "" {
			all = append(all, spec.Mount{Volume: name, MountPath: mountPath})
		}
	}
	for _, v := range p.set.Volumes {
		shared(v.Name, v.MountPath)
	}
	for _, s := range p.set.Scratch {
		shared(s.Name, s.MountPath)
	}
	for _, m := range append(all, p.exec.Mounts...) {
		p.mounts[absolute("/", m.MountPath)] = m
	}
}

// addFiles adds the process's own files, and those that any process writes into a directory that this one mounts.
func (p *process) addFiles() {
	shownAt := map[string][]string{}
	for _, at := range slices.Sorted(maps.Keys(p.mounts)) {
		m := p.mounts[at]
		source := path.Join(volumeRoot, m.Volume, m.SubPath)
		if m.HostPath == "" && !strings.HasPrefix(at, volumeRoot) && len(at) <= maxValue && len(shownAt[source]) < maxViews {
			shownAt[source] = append(shownAt[source], at)
		}
	}

	for i, proc := range p.set.Processes {
		for j, f := range proc.Files {
			name := absolute("/", p.expand(f.Path))
			if i == p.index || strings.HasPrefix(name, volumeRoot) {
				p.files[name] = &proc.Files[j]
			}
			for _, dir := range ancestors(name) {
				for _, at := range shownAt[dir] {
					p.files[at+name[len(dir):]] = &proc.Files[j]
				}
			}
		}
	}
}

// ancestors lists a clean absolute path and the directories above it, without the root.
func ancestors(name string) (all []string) {
	for end := len(name); end > 1; end = strings.LastIndexByte(name[:end], '/') {
		if end <= maxValue {
			all = append(all, name[:end])
		}
	}
	return all
}

// absolute resolves name against dir. The result begins with unknown if its beginning is not known.
func absolute(dir, name string) string {
	if !path.IsAbs(name) && !strings.HasPrefix(name, unknown) {
		name = dir + "/" + name
	}
	if strings.HasPrefix(name, unknown) {
		return unknown
	}
	if name = path.Clean(name); spec.Covers("/run", name) {
		return strings.TrimPrefix(name, "/var")
	}
	return name
}

// mountOf returns the innermost mount of the definition that holds a path, and where it is mounted.
func (p *process) mountOf(name string) (m spec.Mount, at string) {
	for _, dir := range ancestors(name) {
		if m, ok := p.mounts[dir]; ok {
			return m, dir
		}
	}
	return m, ""
}

var (
	templatePart = regexp.MustCompile(`\$\$\{|%%\{|[$%]\{[^}]*\}`)
	reference    = regexp.MustCompile(`^\$\{\s*(env|volume)(?:\.|\[")([\w.-]+)(?:"\])?\s*\}$`)
)

// expand renders a template as far as the definition allows.
func (p *process) expand(template string) string {
	conditional := false
	text := templatePart.ReplaceAllStringFunc(template, func(part string) string {
		ref := reference.FindStringSubmatch(part)
		switch {
		case part == "$${" || part == "%%{":
			return part[1:]
		case ref == nil:
			conditional = conditional || part[0] == '%'
			return unknown
		case ref[1] == "volume":
			return volumeRoot + "/" + ref[2]
		}
		return p.variable(ref[2])
	})
	p.grown += max(0, len(text)-len(template))
	if conditional || (p.grown > maxBytes && len(text) > len(template)) {
		return unknown
	}
	return text
}

func (p *process) variable(name string) string {
	if value, ok := p.env[name]; ok && len(value) <= maxValue {
		return value
	}
	return unknown
}

// read returns the content of a file that the server needs. ok is false if the definition does not show it.
func (p *process) read(name string) (text string, ok bool) {
	p.reads++
	if f := p.files[name]; f != nil && !f.IsSecret() && p.reads <= maxReads && p.bytes+len(f.Content) <= maxBytes {
		p.bytes += len(f.Content)
		text, p.opened[f] = p.expand(f.Content), true
		ok = text != unknown
	}
	p.hidden = p.hidden || !ok
	return text, ok
}

// glob lists the files that may match a pattern. If files can come from outside the definition, it also lists the
// pattern, which cannot be read.
func (p *process) glob(pattern string) (names []string) {
	p.reads++
	if p.reads > maxReads || len(pattern) > maxValue {
		return []string{pattern}
	}
	for name := range p.files {
		if ok, err := path.Match(pattern, name); ok && err == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)

	m, at := p.mountOf(pattern)
	inChangeableMount := at != "" && (m.HostPath != "" || !m.ReadOnly)
	inSecretDir := p.files[path.Dir(pattern)] != nil
	if !slices.Contains(names, pattern) && (inChangeableMount || inSecretDir) {
		names = append(names, pattern)
	}
	return names
}

// findServer looks for the server in the process's command, and then in the shell script that the command runs.
func (p *process) findServer() {
	argv := slices.Concat(p.exec.Command, p.exec.Args)
	if len(p.exec.Command) == 0 {
		if len(argv) == 0 {
			argv = p.program.base.Args
		}
		argv = append([]string{entrypoint}, argv...)
	}
	for i := range argv {
		argv[i] = p.expand(argv[i])
	}

	p.args, p.serves = p.program.serverArgs(argv)
	if p.serves {
		return
	}

	var script []string
	for _, word := range argv {
		script = append(script, word)
		if name := absolute(p.dir, strings.TrimPrefix(word, "exec ")); len(p.glob(name)) > 0 {
			text, _ := p.read(name)
			script = append(script, text)
		}
	}
	p.findInScript(strings.Join(script, "\n"))
}

var (
	shellAssignment = regexp.MustCompile(`(?:^|[\s;&(])(\w+)=`)
	shellChdir      = regexp.MustCompile(`\b(cd|pushd)\s`)
	shellValue      = regexp.MustCompile("\\$\\{?(\\w+)\\}?|\\$\\([^)]*\\)|\\$[@*]|`[^`]*`")
	shellCommand    = regexp.MustCompile(`(?:"[^"\n]*"|'[^'\n]*'|[^;&|\n])+`)
	shellWord       = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)
	shellPrefix     = regexp.MustCompile(`^(exec|then|else|do|env|\w+=.*)$`)
)

// findInScript finds the last command in a shell script that starts the server. Anything the script may change becomes unknown.
func (p *process) findInScript(script string) {
	if len(script) > maxBytes {
		return
	}

	for _, m := range shellAssignment.FindAllStringSubmatch(script, -1) {
		p.env[m[1]] = unknown
	}
	if shellChdir.MatchString(script) {
		p.dir = unknown
	}

	script = shellValue.ReplaceAllStringFunc(strings.ReplaceAll(script, "\\\n", " "), func(value string) string {
		value = p.variable(strings.Trim(value, "${}"))
		p.grown += len(value)
		if p.grown > maxBytes {
			return unknown
		}
		return value
	})

	for _, command := range shellCommand.FindAllString(script, -1) {
		argv := shellWords(command)
		for len(argv) > 0 && shellPrefix.MatchString(argv[0]) {
			argv = argv[1:]
		}
		if args, ok := p.program.serverArgs(argv); ok {
			p.args, p.serves = args, true
		}
	}
}

var unquoter = strings.NewReplacer(`"`, "", "'", "")

func shellWords(text string) []string {
	words := shellWord.FindAllString(text, -1)
	for i := range words {
		words[i] = unquoter.Replace(words[i])
	}
	return words
}

// serverArgs returns the server's arguments, if a command starts the server.
func (b *BuiltIn) serverArgs(argv []string) (args []string, ok bool) {
	if len(argv) == 0 || slices.Contains(argv, "--version") {
		return nil, false
	}
	if name := path.Base(argv[0]); name == entrypoint || name == "entrypoint.sh" {
		if argv = argv[1:]; len(argv) == 0 || strings.HasPrefix(argv[0], "-") || strings.HasSuffix(argv[0], ".conf") {
			return argv, true
		}
	}
	switch b.commands[path.Base(argv[0])] {
	case "server", "control", "ensemble":
		return argv[1:], true
	case "sentinel":
		return slices.Concat(argv[1:], []string{"--sentinel"}), true
	}
	return nil, false
}

// option returns the last value of an option that is written as NAME=VALUE or NAME VALUE, with one dash or two.
func option(args []string, names ...string) (value string) {
	for i, word := range args {
		name, inline, joined := strings.Cut(word, "=")
		switch {
		case !strings.HasPrefix(name, "-") || !slices.Contains(names, strings.TrimLeft(name, "-")):
		case joined:
			value = inline
		case i+1 < len(args):
			value = args[i+1]
		}
	}
	return value
}
