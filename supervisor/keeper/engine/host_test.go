package engine_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"supd/supervisor/keeper"
	"supd/supervisor/test/buildtest"
)

// Arguments works for a process in the middle of an exec, although /proc then shows no command line.
func TestArgumentsOfAProcessThatExecs(t *testing.T) {
	t.Parallel()
	script := filepath.Join(t.TempDir(), "again")
	if err := buildtest.WriteProgram(script, []byte("#!/bin/sh\nexec \"$0\" it-is-me\n")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), script, "it-is-me")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for range 5000 {
		if args := keeper.Arguments(cmd.Process.Pid); !slices.Contains(args, "it-is-me") {
			t.Errorf("got arguments %q, want them to include it-is-me", args)
			break
		}
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil {
		t.Error("Wait succeeded although the process was killed")
	}
	if args := keeper.Arguments(cmd.Process.Pid); args != nil {
		t.Errorf("after the exit: got arguments %q, want none", args)
	}
}
