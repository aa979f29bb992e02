package spec_test

import (
	"os/exec"
	"testing"

	"supd/supervisor/spec"
)

// A shell reads a quoted word back unchanged, and plain words are not quoted.
func TestShellWord(t *testing.T) {
	t.Parallel()
	for _, plain := range []string{"/var/lib/supd/a-b_c.d", "unix:///tmp/x/supd.sock", "10.0.0.1:7950"} {
		if got := spec.ShellWord(plain); got != plain {
			t.Errorf("ShellWord(%q) = %s, want it unquoted", plain, got)
		}
	}
	for _, s := range []string{"", "a b", "it's", `"$HOME"`, "a\nb", "*", "é;#", "plain"} {
		out, err := exec.CommandContext(t.Context(), "/bin/sh", "-c", "printf %s "+spec.ShellWord(s)).Output()
		if err != nil || string(out) != s {
			t.Errorf("the shell reads %q back as %q with error %v, want it unchanged", s, out, err)
		}
	}
}
