package unit

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// maxCommands limits the commands of one directive, because a revision repeats the environment for each init step.
const maxCommands = 32

// shellMark encloses the parts of a word that a shell must expand when the command runs. No real argument contains it.
const shellMark = "\x00"

// command is one command line. Only the variables that isKnownLater selects are left to expand.
type command struct {
	at    directive
	words []string
	text  string // as written in the unit

	mayFail      bool // the prefix -
	keepsRoot    bool // the prefixes + and !
	isUnconfined bool // the prefix +
}

// commands takes the command lines of a directive such as ExecStart.
func (c *conversion) commands(key string) (commands []command) {
	for _, d := range c.list(key) {
		words, err := splitWords(d.value, commandEscapes)
		if err != nil {
			c.refuse(d, "%v. Close it, or escape it with a backslash", err)
			continue
		}

		for len(words) > 0 {
			end := slices.IndexFunc(words, func(w token) bool { return w.raw == ";" })
			if end < 0 {
				end = len(words)
			}
			if len(commands) == maxCommands || end > maxItems {
				c.refuse(d, "the limits are %d commands of %d words. Move them into a script", maxCommands, maxItems)
				return nil
			}
			if end > 0 {
				commands = append(commands, c.command(d, words[:end]))
			}
			words = words[min(end+1, len(words)):]
		}
	}
	return commands
}

func (c *conversion) command(d directive, words []token) command {
	program := strings.TrimLeft(words[0].text, "-@:+!")
	prefixes := strings.TrimSuffix(words[0].text, program)
	has := func(prefix string) bool { return strings.Count(prefixes, prefix) == 1 } // !! has no effect on current kernels

	cmd := command{at: d, mayFail: has("-")}
	cmd.text = strings.Join(xslices.Map(words, func(w token) string { return w.raw }), " ")
	cmd.isUnconfined = has("+") || (c.enabled("PermissionsStartOnly") && d.key != "ExecStart")
	cmd.keepsRoot = cmd.isUnconfined || has("!")

	program = c.specifiers(d, program)
	if !path.IsAbs(program) && (program == "" || strings.ContainsAny(program, "/$|")) {
		c.refuse(d, "the program must be an absolute path or a plain name. Write its full path")
	}
	if !c.variables["PATH"].isImplicit {
		program = c.Host.program(program)
	}

	var args []string
	for _, word := range words[1:] {
		switch text := c.specifiers(d, word.text); {
		case word.raw == `\;`:
			args = append(args, ";")
		case has(":"):
			args = append(args, text)
		default:
			args = append(args, c.expand(d, text)...)
		}
	}

	switch {
	case !has("@"):
		cmd.words = append([]string{program}, args...)
	case len(args) == 0:
		c.refuse(d, "the prefix @ needs a name after the program. Add one, or remove the prefix")
		cmd.words = []string{program}
	default:
		cmd.words = append([]string{"/bin/bash", "-c", `exec -a "$0" "$@"`, args[0], program}, args[1:]...)
	}
	return cmd
}

// reference matches $$, ${NAME}, and what systemd leaves alone: an unclosed ${, and the start of ${NAME:-default}.
var reference = regexp.MustCompile(`\$\$|\$\{[^}:]*[}:]?`)

// expand replaces the variables in one word. A word of the form $NAME becomes any number of words.
func (c *conversion) expand(d directive, word string) []string {
	if name, ok := strings.CutPrefix(word, "$"); ok && !strings.HasPrefix(name, "$") && !strings.HasPrefix(name, "{") {
		return c.expandToWords(d, name)
	}

	return []string{reference.ReplaceAllStringFunc(word, func(found string) string {
		name, isVariable := strings.CutSuffix(found[2:], "}")
		switch {
		case found == "$$":
			return "$"
		case !isVariable:
			return found
		case c.isKnownLater(d, name):
			return shellMark + `"$` + name + `"` + shellMark
		}
		return c.spend(d, c.variables[name].value)
	})}
}

func (c *conversion) expandToWords(d directive, name string) []string {
	v := c.variables[name]
	if c.isKnownLater(d, name) {
		switch splitsAlike := !strings.ContainsAny(v.value, "\"'\\\r"); { // in a shell and in systemd
		case splitsAlike:
			return []string{shellMark + "$" + name + shellMark}
		case v.isSecret:
			c.refuse(d, "cannot split the secret $%s into arguments, because it contains quotes or backslashes. Use one ${VARIABLE} for each argument", name)
			return nil
		case v.isFromFile:
			c.warn(d, "$%s contains quotes or backslashes, so the command has its current value, and does not follow changes to the file", name)
		}
	}

	words, _ := splitWords(c.spend(d, v.value), valueEscapes) // this mode accepts all text
	return xslices.Map(words, func(w token) string { return w.text })
}

// isKnownLater reports whether a variable must be read when the command runs.
func (c *conversion) isKnownLater(d directive, name string) bool {
	switch v, isSet := c.variables[name]; {
	case name == "MAINPID" && !isSet:
		return d.key != "ExecStart" && d.key != "ExecStartPre"
	case len(c.envFiles) > 0: // each host's file can set any variable
		return variableName.MatchString(name)
	case isSet:
		return v.isImplicit && v.value == ""
	}
	return name == "NOTIFY_SOCKET" || name == "WATCHDOG_USEC"
}

// argv returns the templates that run commands in order. It uses a shell only where one is needed.
func (c *conversion) argv(commands ...command) []string {
	first := commands[0]
	hasLateVariables := len(c.unsetLater) > 0 || strings.Contains(strings.Join(first.words, ""), shellMark)
	if len(commands) == 1 && !first.mayFail && !hasLateVariables {
		return xslices.Map(first.words, asTemplate)
	}

	script := xslices.Map(c.unsetLater, func(name string) string { return "unset " + name })
	for i, cmd := range commands {
		program := c.Host.program(cmd.words[0]) // a plain name could select one of the shell's own commands
		line := strings.Join(xslices.Map(append([]string{program}, cmd.words[1:]...), shellWord), " ")
		if cmd.mayFail {
			line += " || true"
		} else if i == len(commands)-1 {
			line = "exec " + line
		}
		script = append(script, line)
	}
	return []string{"/bin/sh", "-efc", asTemplate(strings.Join(script, "; "))}
}

func shellWord(word string) string {
	parts := strings.Split(word, shellMark)
	for i := 0; i < len(parts); i += 2 {
		if parts[i] != "" || word == "" {
			parts[i] = spec.ShellWord(parts[i])
		}
	}
	return strings.Join(parts, "")
}

var killMain = regexp.MustCompile(`^(?:(?:/usr)?/bin/)?kill (?:(?:-s |--signal[ =]|-)(\w+) )?\x00"?\$MAINPID"?\x00$`)

// signalOf returns the signal if the commands do nothing but send one to the main process.
func signalOf(commands []command) (string, bool) {
	if len(commands) != 1 {
		return "", false
	}
	switch match := killMain.FindStringSubmatch(strings.Join(commands[0].words, " ")); {
	case match == nil:
		return "", false
	case match[1] == "":
		return "SIGTERM", true
	default:
		return spec.SignalName(match[1])
	}
}
