package durable

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The packages that call this one test what survives a power cut (make powercut).

func TestWriteFileReplacesContentAndMode(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "a", "b")
	if err := MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, strings.Repeat("n", 255))
	for _, mode := range []os.FileMode{0o666, 0o400} {
		if err := WriteFile(path, []byte(mode.String()), mode); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != mode.String() {
			t.Errorf("got %q, %v; want %q", got, err, mode)
		}
		if st, err := os.Stat(path); err != nil || st.Mode() != mode {
			t.Errorf("got %v, %v; want mode %v", st, err, mode)
		}
	}
}

func TestFailedWriteLeavesNoTemporaryFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "taken")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := WriteFile(path, []byte("secret"), 0o600); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("writing over a directory: got %v, want an error that names it", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("got %v, %v; want the directory alone", left, err)
	}
}
