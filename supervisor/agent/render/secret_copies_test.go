package render

import (
	"os"
	"path/filepath"
	"testing"
)

func TestNodeFileOverridesClusterSecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "password")
	if HasSecretFile(dir) || HasSecretFile(file) {
		t.Error("HasSecretFile is true for an empty directory or a missing file, want false")
	}
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if !HasSecretFile(dir) || !HasSecretFile(file) {
		t.Error("HasSecretFile is false for a file or for a directory with a file, want true")
	}
}
