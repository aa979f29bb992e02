package main

import (
	"bytes"
	"flag"
	"strings"
	"testing"

	"supd/supervisor/keeper/engine"
	"supd/supervisor/test/manualtest"
)

var update = flag.Bool("update", false, "rewrite the manual")

// TestCommandPage checks that the manual's page of supd and supd-keeper matches their help output.
func TestCommandPage(t *testing.T) {
	t.Parallel()
	var commands []manualtest.Command
	a := &app{}
	for _, c := range append(a.root().Commands(), a.root()) {
		args := append(strings.Fields(c.CommandPath())[1:], "--help")
		var out, errs bytes.Buffer
		if status := run(args, &out, &errs); status != exitOK || errs.Len() > 0 {
			t.Errorf("supd %v = %d and %q, want 0 and no error", args, status, &errs)
		}
		commands = append(commands, manualtest.Command{Path: c.CommandPath(), Short: c.Short, Help: out.String()})
	}
	last := len(commands) - 1
	commands = append([]manualtest.Command{commands[last]}, commands[:last]...)
	var out bytes.Buffer
	if status := engine.Main([]string{"--help"}, &out, &out); status != 0 {
		t.Errorf("supd-keeper --help = %d, want 0", status)
	}
	commands = append(commands, manualtest.Command{Path: "supd-keeper", Short: "Supervise the member processes of a host", Help: out.String()})
	shared := manualtest.SharedFlags{Title: "Configuration flags", Line: `(config |.* configuration key$)`, Command: "supd run"}
	manualtest.Printed(t, *update, "../../configs/docs/reference/supd.md", "commands", manualtest.CommandPage(commands, shared))
}

// TestManualCommands checks that supd accepts each command line that the manual shows.
func TestManualCommands(t *testing.T) {
	t.Parallel()
	for _, c := range manualtest.Calls(t, "../..", "supd") {
		cmd, rest, err := (&app{}).root().Find(c.Args)
		if err == nil {
			err = cmd.ParseFlags(rest)
		}
		if err == nil && !cmd.HasSubCommands() {
			err = cmd.ValidateArgs(cmd.Flags().Args())
		}
		if err != nil || (cmd.HasSubCommands() && cmd.Flags().NArg() > 0) {
			t.Errorf("%s:%d: supd %s: %v", c.Page, c.Line, strings.Join(c.Args, " "), err)
		}
	}
}
