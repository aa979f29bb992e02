package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestCommandsAreGrouped checks that supctl --help lists each command under the heading of a task.
func TestCommandsAreGrouped(t *testing.T) {
	t.Parallel()
	root := (&app{}).root()
	for _, c := range root.Commands() {
		additional := c.Hidden || slices.Contains([]string{"completion", "version"}, c.Name())
		if !additional && !root.ContainsGroup(c.GroupID) {
			t.Errorf("%s is not in a group", c.CommandPath())
		}
	}
	help := call(t, t.Context(), nil, "", "--help").stdout
	for _, g := range root.Groups() {
		if !strings.Contains(help, "\n"+g.Title+"\n  ") {
			t.Errorf("supctl --help lists no commands under %q:\n%s", g.Title, help)
		}
	}
}

// TestCommandsHaveExamples checks that each command has an example that runs it. TestManualCommands parses the
// examples, which the reference page includes.
func TestCommandsHaveExamples(t *testing.T) {
	t.Parallel()
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		if !c.Hidden && !strings.Contains(c.Example, c.CommandPath()) {
			t.Errorf("%s has no example that runs it: %q", c.CommandPath(), c.Example)
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk((&app{}).root())
}
