package manualtest

import (
	"fmt"
	"regexp"
	"strings"
)

// Command is a command of a program, with the text that its --help prints.
type Command struct{ Path, Short, Help string }

var (
	helpFlag    = regexp.MustCompile(`(?m)^ +-h, --help .*\n`)
	globalFlags = regexp.MustCompile(`(?ms)^Global Flags:\n.*?(\n\n|\z)`)
	moreHelp    = regexp.MustCompile(`(?m)^Use ".*" for more information about a command\.\n`)
	noFlags     = regexp.MustCompile(`(?m)^Flags:\n(\n|\z)`)
)

// CommandPage prints the reference of a program: a table of its commands, then the help of each. The first command is the
// program itself, whose flags all others take.
func CommandPage(commands []Command) string {
	var b strings.Builder
	b.WriteString("| Command | Description |\n|---|---|\n")
	for _, c := range commands[1:] {
		fmt.Fprintf(&b, "| [%s](#%s) | %s |\n", c.Path, Anchor(c.Path), c.Short)
	}
	for _, c := range commands {
		help := helpFlag.ReplaceAllString(c.Help, "")
		help = moreHelp.ReplaceAllString(globalFlags.ReplaceAllString(help, ""), "")
		help = noFlags.ReplaceAllString(help, "")
		fmt.Fprintf(&b, "\n### %s\n\n```text\n%s\n```\n", c.Path, strings.TrimSpace(help))
	}
	return b.String()
}
