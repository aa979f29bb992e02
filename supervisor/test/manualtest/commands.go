package manualtest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Command is a command of a program, with the text that its --help prints.
type Command struct{ Path, Short, Help string }

var (
	helpFlag    = regexp.MustCompile(`(?m)^ +-h, --help\b.*\n`)
	listedAbove = regexp.MustCompile(`(?ms)^(Global Flags|Available Commands):\n.*?(\n\n|\z)`)
	moreHelp    = regexp.MustCompile(`(?m)^Use ".*" for more information about a command\.\n`)
	noFlags     = regexp.MustCompile(`(?m)^Flags:\n(\n|\z)`)
)

// SharedFlags is a group of flags that many commands take. The page describes it once.
type SharedFlags struct {
	Title string
	// Line is a regular expression for the start of each flag's line, after the two hyphens.
	Line string
	// Command is the path of a command that has the whole group.
	Command string
}

// split separates the group's lines from the rest of a help text.
func (s SharedFlags) split(help string) (group, rest string) {
	line := regexp.MustCompile(`(?m)^ +(-\w, )?--` + s.Line + `.*\n`)
	return strings.Join(line.FindAllString(help, -1), ""), line.ReplaceAllString(help, "")
}

// CommandPage prints the reference of a program: a table of its commands, then the help of each. The first command is the
// program itself, whose flags all others take.
func CommandPage(commands []Command, shared SharedFlags) string {
	model := commands[slices.IndexFunc(commands, func(c Command) bool { return c.Path == shared.Command })]
	wholeGroup, _ := shared.split(model.Help)

	var b strings.Builder
	b.WriteString("| Command | Description |\n|---|---|\n")
	for _, c := range commands[1:] {
		fmt.Fprintf(&b, "| [%s](#%s) | %s |\n", c.Path, Anchor(c.Path), c.Short)
	}
	for _, c := range commands {
		help := helpFlag.ReplaceAllString(c.Help, "")
		help = moreHelp.ReplaceAllString(listedAbove.ReplaceAllString(help, ""), "")

		note := ""
		if group, rest := shared.split(help); slices.Equal(strings.Fields(group), strings.Fields(wholeGroup)) {
			help = rest
			note = fmt.Sprintf("\nIt also takes the [%s](#%s).\n", strings.ToLower(shared.Title), Anchor(shared.Title))
		}

		help = noFlags.ReplaceAllString(help, "")
		fmt.Fprintf(&b, "\n### %s\n\n```text\n%s\n```\n%s", c.Path, strings.TrimSpace(help), note)
	}
	fmt.Fprintf(&b, "\n### %s\n\n```text\n%s```\n", shared.Title, wholeGroup)
	return b.String()
}
