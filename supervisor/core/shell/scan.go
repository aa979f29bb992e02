package shell

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Limits on the work for one container. Scripts beyond them count as not inspected.
const (
	MaxText     = 256 << 10
	maxBrackets = 10_000 // bounds the parser's recursion
	maxReads    = 256
	maxSearched = 16 // directories of PATH
)

// unknown stands for the part of a word that is known only when the script runs.
const unknown = "__unknown__"

// Container holds everything from which a container can run a script.
type Container struct {
	// Commands are the arguments of its command, probes, hooks and backups.
	Commands [][]string
	Env      map[string]string
	// Files are the contents of the member's files, by path.
	Files map[string]string
	// Read returns another file that the container sees, and reports whether it could be read.
	Read func(path string) (string, bool)
}

// interpreter is the program that runs a script.
type interpreter int

const (
	byOther interpreter = iota
	bySh
	byBash
)

type script struct {
	text string
	by   interpreter
}

type scanner struct {
	Container
	needs               *Needs
	seen                map[script]bool
	assigned, expanded  map[string]bool // names of variables
	textLeft, readsLeft int
	searched            []string // the directories that PATH has had so far
}

// Add includes the needs of a container's scripts, and of the scripts that those run.
func (n *Needs) Add(c Container) {
	s := scanner{
		Container: c, needs: n, textLeft: MaxText, readsLeft: maxReads,
		seen: map[script]bool{}, assigned: map[string]bool{}, expanded: map[string]bool{},
	}
	s.addToPath(c.Env["PATH"])

	for _, command := range c.Commands {
		s.follow(command, byOther)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Files)) {
		if interpreterOf(c.Files[name], byOther) == bySh {
			s.scan(c.Files[name], bySh)
		}
	}
	s.checkVariables()
}

var shebang = regexp.MustCompile(`^#!\s*(?:\S*/env\s+(?:-\S+\s+)*)?(\S+)`)

// interpreterOf returns the interpreter that the first line of a file names, or fallback if it names none.
func interpreterOf(text string, fallback interpreter) interpreter {
	if match := shebang.FindStringSubmatch(text); match != nil {
		return interpreterNamed(match[1])
	}
	return fallback
}

func interpreterNamed(command string) interpreter {
	switch path.Base(command) {
	case "sh", "dash":
		return bySh
	case "bash":
		return byBash
	default:
		return byOther
	}
}

// scan inspects a script. A bash script matters only because it can run sh.
func (s *scanner) scan(text string, by interpreter) {
	if by == byOther || s.seen[script{text, by}] {
		return
	}
	s.seen[script{text, by}] = true

	tree := s.parse(text, by)
	if tree == nil {
		return
	}
	syntax.Walk(tree, func(node syntax.Node) bool {
		if by == bySh {
			s.checkFeature(node)
		}
		switch node := node.(type) {
		case *syntax.Stmt:
			s.followStatement(node, by)
		case *syntax.Assign:
			s.followAssignment(node)
		}
		return true
	})
}

// parse returns the syntax tree of a script, or nil. It also records whether only one of the shells accepts the syntax.
func (s *scanner) parse(text string, by interpreter) *syntax.File {
	if len(text) > s.textLeft || strings.Count(text, "(")+strings.Count(text, "{") > maxBrackets {
		s.needs.MaybeBash = true
		return nil
	}
	s.textLeft -= len(text)

	tree, bashErr := syntax.NewParser(syntax.Variant(syntax.LangBash)).Parse(strings.NewReader(text), "")
	if by == bySh {
		posixTree, posixErr := syntax.NewParser(syntax.Variant(syntax.LangPOSIX)).Parse(strings.NewReader(text), "")
		if posixErr == nil && bashErr != nil {
			return posixTree
		}
		if posixErr != nil && bashErr == nil {
			s.needs.Bash = true
		}
	}
	if bashErr != nil {
		s.needs.MaybeBash = true
		return nil
	}
	return tree
}

// followStatement scans the scripts that a statement runs, or that it writes with a here-document.
func (s *scanner) followStatement(statement *syntax.Stmt, by interpreter) {
	call, ok := statement.Cmd.(*syntax.CallExpr)
	if !ok || len(call.Args) == 0 {
		return
	}
	for _, assignment := range call.Assigns {
		s.followAssignment(assignment)
	}
	words := s.words(call.Args)
	s.follow(words, by)

	for _, redirect := range statement.Redirs {
		if redirect.Hdoc != nil {
			text := s.value(redirect.Hdoc.Parts)
			s.scan(text, interpreterOf(text, interpreterNamed(words[0])))
		}
	}
}

func (s *scanner) followAssignment(assignment *syntax.Assign) {
	if assignment.Name != nil && assignment.Name.Value == "PATH" && assignment.Value != nil {
		s.addToPath(s.value(assignment.Value.Parts))
	}
}

// wrappers run a command that is among their arguments.
var wrappers = []string{
	"chrt", "command", "dumb-init", "env", "find", "flock", "gosu", "ionice", "nice", "nohup", "runuser", "setpriv", "setsid",
	"stdbuf", "su-exec", "sudo", "taskset", "time", "timeout", "tini", "watch", "xargs",
}

// follow scans the scripts that a command runs. Any word can name one, because of wrappers such as exec and timeout.
func (s *scanner) follow(words []string, caller interpreter) {
	if len(words) > 1 {
		switch words[0] {
		case ".", "source":
			s.scanFile(words[1], caller)
			return
		case "eval":
			s.scan(strings.Join(words[1:], " "), caller)
			return
		case "trap":
			s.scan(words[1], caller)
			return
		}
	}

	wrapped := false
	for i, word := range words {
		if by := interpreterNamed(word); by != byOther {
			s.followShell(words[i+1:], by)
			return
		}
		if dirs, setsPath := strings.CutPrefix(word, "PATH="); setsPath && wrapped {
			s.addToPath(dirs)
			continue
		}

		isCommand := i == 0 || words[i-1] == "exec"
		isScript := strings.HasSuffix(word, ".sh")
		fallback := caller
		switch {
		case isCommand:
			wrapped = wrapped || slices.Contains(wrappers, path.Base(word))
		case isScript:
		case wrapped && !strings.HasPrefix(word, "-"): // it may also be a data file, so only its first line decides
			fallback = byOther
		default:
			continue
		}

		texts := s.contents(word)
		isElsewhere := strings.Contains(word, unknown) || (strings.Contains(word, "/") && !path.IsAbs(word))
		if len(texts) == 0 && (isScript || isElsewhere) {
			s.needs.Unread = true
		}
		for _, text := range texts {
			s.scan(text, interpreterOf(text, fallback))
		}
	}
}

// followShell scans the script that a shell runs when it has the given arguments.
func (s *scanner) followShell(args []string, by interpreter) {
	options := 0
	inline := false
	for options < len(args) && strings.IndexAny(args[options], "-+") == 0 {
		option := args[options]
		options++
		if strings.HasPrefix(option, "--") {
			continue
		}
		inline = inline || strings.Contains(option, "c")
		if strings.ContainsAny(option, "oO") && options < len(args) {
			options++
		}
	}
	if by == bySh && hasBashOption(args[:options]) {
		s.needs.Bash = true
	}

	switch {
	case options == len(args) || args[options] == unknown:
		s.uninspected(by)
	case inline:
		s.scan(args[options], by)
	default:
		s.scanFile(args[options], by)
	}
}

func (s *scanner) scanFile(name string, by interpreter) {
	texts := s.contents(name)
	if len(texts) == 0 {
		s.uninspected(by)
	}
	for _, text := range texts {
		s.scan(text, by)
	}
}

// uninspected records that a shell runs an unidentified script, which could be any of the member's script files.
func (s *scanner) uninspected(by interpreter) {
	s.needs.Unread = true
	if by != bySh {
		return
	}
	s.needs.MaybeBash = true
	for _, name := range slices.Sorted(maps.Keys(s.Files)) {
		if strings.HasSuffix(name, ".sh") {
			s.scan(s.Files[name], interpreterOf(s.Files[name], bySh))
		}
	}
}

// contents returns the text files that a word may name. The member's files match by base name, because scripts copy
// them and containers mount them at different paths.
func (s *scanner) contents(word string) (texts []string) {
	for name, text := range s.Files {
		if path.Base(name) == path.Base(word) {
			texts = append(texts, text)
		}
	}
	slices.Sort(texts)

	if len(texts) == 0 && s.Read != nil && s.readsLeft > 0 {
		s.readsLeft--
		for _, name := range s.locations(word) {
			if text, ok := s.Read(name); ok {
				texts = append(texts, text)
			}
		}
	}
	return slices.DeleteFunc(texts, func(text string) bool { return strings.ContainsRune(text, 0) })
}

// packageDirs hold the distribution's scripts, which work with the node's own sh.
var packageDirs = []string{"/bin", "/sbin", "/usr/bin", "/usr/sbin"}

// locations returns the paths at which a word may name a script: the word itself, and the directories of PATH.
func (s *scanner) locations(word string) []string {
	names := []string{word}
	if strings.Contains(word, "/") {
		return names
	}

	for _, dir := range s.searched {
		names = append(names, path.Join(dir, word))
	}
	return names
}

// addToPath adds the directories of a value of PATH to those in which commands are looked up.
func (s *scanner) addToPath(value string) {
	for dir := range strings.SplitSeq(value, ":") {
		switch {
		case dir == "" || slices.Contains(packageDirs, path.Clean(dir)) || slices.Contains(s.searched, dir):
		case !path.IsAbs(dir) || strings.Contains(dir, unknown) || len(s.searched) == maxSearched:
			s.needs.Unread = true
		default:
			s.searched = append(s.searched, dir)
		}
	}
}

func (s *scanner) words(words []*syntax.Word) []string {
	values := make([]string, len(words))
	for i, word := range words {
		values[i] = s.value(word.Parts)
	}
	return values
}

var unescape = strings.NewReplacer(`\$`, `$`, `\"`, `"`, `\\`, `\`, "\\`", "`")

// value expands a word as far as that is possible without running the script.
func (s *scanner) value(parts []syntax.WordPart) string {
	var out strings.Builder
	for _, part := range parts {
		text := unknown
		switch part := part.(type) {
		case *syntax.Lit:
			text = unescape.Replace(part.Value)
		case *syntax.SglQuoted:
			text = part.Value
		case *syntax.DblQuoted:
			text = s.value(part.Parts)
		case *syntax.ParamExp:
			if value, ok := s.Env[part.Param.Value]; ok && len(value) <= s.textLeft {
				text = value
				s.textLeft -= len(value)
			}
		}
		out.WriteString(text)
	}
	return out.String()
}
