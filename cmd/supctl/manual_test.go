package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

const repository = "../.."

// TestManualDefinitions checks that each definition in the manual is valid. It completes fragments to whole definitions.
func TestManualDefinitions(t *testing.T) {
	t.Parallel()
	seen := 0
	for _, page := range manualtest.Pages(t, repository) {
		for _, b := range manualtest.Blocks(t, page) {
			text := b.File("example")
			if b.Lang != "hcl" && (b.Lang != "yaml" || !strings.Contains(text, "apiVersion:")) {
				continue // the block belongs to another program, or is not a definition
			}
			seen++
			file := filepath.Join(t.TempDir(), "shown."+b.Lang)
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if r := call(t, t.Context(), nil, "", "validate", "-f", file); r.status != exitOK || r.stderr != "" {
				t.Errorf("%s:%d: supctl validate = %d\n%s%s", page, b.Line, r.status, r.stderr, text)
			}
		}
	}
	if seen < 5 {
		t.Errorf("the manual has only %d definitions, want at least 5", seen)
	}
}

// TestManualCommands checks that supctl accepts each command line that the manual shows.
func TestManualCommands(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, c := range manualtest.Calls(t, repository, "supctl") {
		a := &app{}
		for i, arg := range c.Args {
			if arg == "N" { // a placeholder for a number
				c.Args[i] = "1"
			}
		}
		cmd, rest, err := a.root().Find(c.Args)
		if err == nil {
			err = cmd.ParseFlags(rest)
		}
		isGroup := err == nil && cmd.HasSubCommands() && !strings.Contains(cmd.Use, "[IMAGE]")
		switch {
		case err != nil:
		case c.Lang == "inline" && !cmd.HasSubCommands():
			continue // a command within a sentence may be incomplete
		case isGroup && cmd.Flags().NArg() > 0:
			t.Errorf("%s:%d: supctl %s: there is no such command", c.Page, c.Line, strings.Join(c.Args, " "))
		case !isGroup:
			err = cmd.ValidateArgs(cmd.Flags().Args())
		}
		if err != nil {
			t.Errorf("%s:%d: supctl %s: %v", c.Page, c.Line, strings.Join(c.Args, " "), err)
		}
	}
}
