package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

// TestLongDemo runs the demo with a supctl that records its calls, and compares those with the commands that the demo prints.
func TestLongDemo(t *testing.T) {
	waittest.Long(t)
	bin, root := build(t), workRoot(t)
	calls, supctl := filepath.Join(root, "calls"), filepath.Join(bin, "supctl")
	if err := os.Rename(supctl, supctl+".real"); err != nil {
		t.Fatal(err)
	}
	if err := buildtest.WriteProgram(supctl, []byte("#!/bin/sh\necho \"supctl $*\" >>"+calls+"\nexec \"$0.real\" \"$@\"\n")); err != nil {
		t.Fatal(err)
	}
	demo := exec.Command("sh", "../../../configs/demo.sh", "--dir", filepath.Join(root, "c"))
	demo.Env = append(os.Environ(), "SUPD_BIN="+bin)
	out, err := demo.CombinedOutput()
	if err != nil || strings.Contains(string(out), "unchanged") {
		t.Fatalf("the demo failed or printed \"unchanged\" (error: %v):\n%s", err, out)
	}
	var printed strings.Builder
	last := ""
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, "$ supctl ") {
			printed.WriteString(strings.ReplaceAll(line[2:], "'", ""))
		}
		if line == last && strings.Contains(line, " ready") {
			t.Errorf("this line is printed twice: %s", line)
		}
		last = line
	}
	run, err := os.ReadFile(calls)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(printed.String(), string(run)); diff != "" || len(run) == 0 {
		t.Errorf("the demo does not print what it runs (-printed +run):\n%s", diff)
	}
	t.Logf("%s", out)
}
