package redis

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAnOldBackupCountsFromWhenItWasPutInPlace(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "dump.rdb")
	if err := os.WriteFile(path, []byte("REDIS0010\xfa\x05ctime\xc2\x00\x00\x00\x60"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, want := snapshotTime(path), lastWritten(path); !got.Equal(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
