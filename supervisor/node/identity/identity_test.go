package identity

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A data directory that has belonged to a node does not get a second identity.
func TestLostIdentityIsNotReplaced(t *testing.T) {
	t.Parallel()
	for _, left := range []string{"raft/raft.db", "keeper/records/x.json"} {
		dir := t.TempDir()
		first, err := Open(dir, "n1")
		if err != nil {
			t.Fatal(err)
		}
		again, err := Open(dir, "n1")
		if err != nil || again.ID != first.ID {
			t.Fatalf("the second Open returned %v, %v, want the first identity", again, err)
		}
		file := filepath.Join(dir, left)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(filepath.Join(dir, "node.json")); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(dir, "n1"); err == nil || !strings.Contains(err.Error(), "node.json") {
			t.Errorf("with %s present, Open returned %v, want a refusal", left, err)
		}
	}
}

func TestTheStandInIsNoDaemon(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{"supd\x00run\x00": true, "supd\x00names\x00--standby\x00": false} {
		proc := t.TempDir()
		for name, content := range map[string]string{"comm": "supd\n", "cmdline": line} {
			if err := os.WriteFile(filepath.Join(proc, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := isDaemon(proc); got != want {
			t.Errorf("%q is a daemon: %v, want %v", line, got, want)
		}
	}
}
