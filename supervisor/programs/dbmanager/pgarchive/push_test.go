package pgarchive

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestASegmentWithoutAStatusIsArchivedBeforeItsSuccessor(t *testing.T) {
	t.Parallel()
	const segmentSize = 1 << 20
	dir := t.TempDir()
	err := errors.Join(os.Mkdir(filepath.Join(dir, "archive_status"), 0o700),
		os.WriteFile(filepath.Join(dir, "00000002.history"), []byte("1\t0/300000\tno recovery target specified\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "archive_status", "000000020000000000000004.done"), nil, 0o600))

	want := map[string]string{
		"000000010000000000000002": "",
		"000000020000000000000003": "000000010000000000000002", // the timeline begins with this segment
		"000000020000000000000004": "000000020000000000000003",
		"000000020000000000000005": "",
	}
	for name := range want {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), nil, 0o600), os.Truncate(filepath.Join(dir, name), segmentSize))
	}
	if err != nil {
		t.Fatal(err)
	}

	for name, previous := range want {
		if got, err := unmarkedBefore(filepath.Join(dir, name)); err != nil || got != previous {
			t.Errorf("before %s: got %q and error %v, want %q", name, got, err, previous)
		}
	}
}
