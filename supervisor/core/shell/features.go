package shell

import (
	"regexp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// This file recognizes the differences between dash and bash that are not syntax errors in either.

var (
	bashBuiltins = strings.Fields(`[[ builtin caller compgen declare dirs disown let mapfile popd pushd readarray shopt source typeset`)
	// bashVariables have a value only in bash.
	bashVariables = regexp.MustCompile(`^(BASH_(SOURCE|REMATCH|COMMAND|LINENO|SUBSHELL)|BASHPID|EPOCH(SECONDS|REALTIME)|E?UID|FUNCNAME|GROUPS|` +
		`HOSTNAME|(HOST|MACH|OS)TYPE|PIPESTATUS|S?RANDOM|REPLY|SECONDS)$`)
	// reservedVariables cannot be assigned in bash.
	reservedVariables = strings.Fields(`UID EUID GROUPS PPID SHELLOPTS BASHOPTS BASHPID FUNCNAME`)

	testArguments = regexp.MustCompile(`(^| )(==|-v|-N) `)
	// bashArguments matches the arguments that only the builtin of bash accepts, joined by spaces.
	bashArguments = map[string]*regexp.Regexp{
		"[":      testArguments,
		"test":   testArguments,
		"echo":   regexp.MustCompile(`^(-n )?-n?[eE]n?( |$)`),
		"exec":   regexp.MustCompile(`^-`),
		"kill":   regexp.MustCompile(`^(-SIG|-s SIG|-n )`),
		"printf": regexp.MustCompile(`^-v |%q|%\(|\\[xu][[:xdigit:]]`),
		"read":   regexp.MustCompile(`^(-r)?$|(^| )-r?[adeinNstu]`),
		"trap":   regexp.MustCompile(` (SIG\w+|ERR|DEBUG|RETURN)( \w+)*$`),
		"type":   regexp.MustCompile(`^-`),
		"ulimit": regexp.MustCompile(`-[HS]?[eiqux]|\w -[a-z] \w`),
		"wait":   regexp.MustCompile(`^-[fnp]`),
	}
	bashOption = regexp.MustCompile(`^(pipefail|errtrace|functrace|posix|braceexpand|history|hashall|--\w+|[-+][a-zA-Z]*[BEHOPTh][a-zA-Z]*)$`)

	braceSequence = regexp.MustCompile(`\{-?\w+\.\.-?\w+(\.\.\d+)?\}`)
	braceList     = regexp.MustCompile(`\{[^{}]*,[^{}]*\}`)
	numberBase    = regexp.MustCompile(`^\d+#`)
)

func hasBashOption(args []string) bool {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	return slices.ContainsFunc(args, bashOption.MatchString)
}

// checkFeature records what one node of an sh script needs.
func (s *scanner) checkFeature(node syntax.Node) {
	if s.isBashOnly(node) {
		s.needs.Bash = true
	}

	switch node := node.(type) {
	case *syntax.Assign:
		if node.Name != nil && !node.Naked {
			s.assigned[node.Name.Value] = true
		}
	case *syntax.WordIter:
		s.assigned[node.Name.Value] = true
		s.checkBraces(node.Items)
	case *syntax.ParamExp:
		s.expanded[node.Param.Value] = true
	case *syntax.ArithmExp:
		s.checkArithmetic(node.X)
	case *syntax.CallExpr:
		s.checkCall(node)
	}
}

func (s *scanner) isBashOnly(node syntax.Node) bool {
	switch node := node.(type) {
	case *syntax.TestClause, *syntax.ArithmCmd, *syntax.LetClause, *syntax.TimeClause, *syntax.CoprocClause:
		return true
	case *syntax.SglQuoted:
		return node.Dollar
	case *syntax.DblQuoted:
		return node.Dollar
	case *syntax.Lit:
		return strings.HasPrefix(node.Value, "/dev/tcp/") || strings.HasPrefix(node.Value, "/dev/udp/")
	case *syntax.Assign:
		return node.Append || node.Index != nil
	case *syntax.ArithmExp:
		return node.Bracket
	case *syntax.UnaryArithm:
		return node.Op == syntax.Inc || node.Op == syntax.Dec
	case *syntax.BinaryArithm:
		return node.Op == syntax.Pow || node.Op == syntax.Comma
	case *syntax.FuncDecl:
		return node.RsrvWord || !syntax.ValidName(node.Name.Value)
	case *syntax.DeclClause:
		return slices.Contains(bashBuiltins, node.Variant.Value) || slices.ContainsFunc(node.Args, isBashAttribute)
	case *syntax.Redirect:
		return isBashRedirect(node)
	case *syntax.CallExpr:
		return isBashCommand(s.words(node.Args))
	default:
		return false
	}
}

// isBashAttribute recognizes options such as the one in "local -r".
func isBashAttribute(arg *syntax.Assign) bool {
	if arg.Name != nil || arg.Value == nil {
		return false
	}
	return strings.HasPrefix(arg.Value.Lit(), "-") && arg.Value.Lit() != "-p"
}

func isBashRedirect(redirect *syntax.Redirect) bool {
	longDescriptor := redirect.N != nil && len(redirect.N.Value) > 1
	duplicatesFile := redirect.Op == syntax.DplOut && len(redirect.Word.Lit()) > 1
	bashOperator := redirect.Op == syntax.RdrAll || redirect.Op == syntax.AppAll || redirect.Op == syntax.WordHdoc
	return longDescriptor || duplicatesFile || bashOperator
}

func isBashCommand(words []string) bool {
	if len(words) == 0 {
		return false
	}
	name, args := words[0], words[1:]

	if pattern := bashArguments[name]; pattern != nil {
		return pattern.MatchString(strings.Join(args, " "))
	}
	if name == "set" {
		return hasBashOption(args)
	}
	return slices.Contains(bashBuiltins, name)
}

func (s *scanner) checkCall(call *syntax.CallExpr) {
	if len(call.Args) == 0 {
		return
	}
	switch call.Args[0].Lit() {
	case "read":
		for _, arg := range call.Args[1:] {
			s.assigned[arg.Lit()] = true
		}
	case "echo", "printf": // a list in braces is more likely to be text here
		if slices.ContainsFunc(call.Args, func(word *syntax.Word) bool { return braceSequence.MatchString(unquoted(word)) }) {
			s.needs.MaybeBash = true
		}
	default:
		s.checkBraces(call.Args)
	}
}

// checkBraces looks for brace expansions, which dash passes on unchanged.
func (s *scanner) checkBraces(words []*syntax.Word) {
	for _, word := range words {
		text := unquoted(word)
		looksLikeJSON := strings.HasPrefix(text, "{") && strings.Contains(text, ":")
		if braceSequence.MatchString(text) || (braceList.MatchString(text) && !looksLikeJSON) {
			s.needs.MaybeBash = true
		}
	}
}

// unquoted returns the literal parts of a word that are outside quotes.
func unquoted(word *syntax.Word) string {
	var out strings.Builder
	for _, part := range word.Parts {
		if literal, ok := part.(*syntax.Lit); ok {
			out.WriteString(literal.Value)
		}
	}
	return out.String()
}

// checkArithmetic inspects the operands of an expression, in which variables need no dollar sign.
func (s *scanner) checkArithmetic(expression syntax.ArithmExpr) {
	if expression == nil {
		return
	}
	syntax.Walk(expression, func(node syntax.Node) bool {
		if literal, ok := node.(*syntax.Lit); ok {
			s.expanded[literal.Value] = true
			s.needs.Bash = s.needs.Bash || numberBase.MatchString(literal.Value)
		}
		_, nested := node.(*syntax.ArithmExp) // scan visits it separately
		return !nested
	})
}

// checkVariables runs after all of a container's scripts are scanned, because one can set a variable for another.
func (s *scanner) checkVariables() {
	for name := range s.expanded {
		_, inherited := s.Env[name]
		if inherited || !bashVariables.MatchString(name) {
			continue
		}
		if !s.assigned[name] {
			s.needs.Bash = true
		} else if name == "SECONDS" || name == "RANDOM" { // assigning resets the timer or seeds the generator
			s.needs.MaybeBash = true
		}
	}

	if slices.ContainsFunc(reservedVariables, func(name string) bool { return s.assigned[name] }) {
		s.needs.Dash = true
	}
}
