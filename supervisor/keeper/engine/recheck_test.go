package engine

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/proc"
)

// An init step that had to wait, for example for its member's lock, is not forked if the lease has lapsed meanwhile.
// Other fenced Runs are refused only once the lease has expired.
func TestRunRechecksTheLease(t *testing.T) {
	t.Parallel()
	now := time.Hour
	l, err := openLease(filepath.Join(t.TempDir(), "lease.json"), "boot", func() time.Duration { return now }, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	if err := l.renew(keeper.Lease{Boot: "boot", Deadline: now + 9*time.Second, Length: 9 * time.Second}); err != nil {
		t.Fatal(err)
	}
	step, err := l.joinRun(&keeper.Run{Epoch: 1}, guard.Target{})
	if err != nil {
		t.Fatal(err)
	}
	other, err := l.joinRun(&keeper.Run{}, guard.Target{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		after                 time.Duration
		step, other, unfenced error
	}{
		{5 * time.Second, nil, nil, nil},
		{6 * time.Second, errLapsed, nil, nil},
		{8 * time.Second, errLapsed, errLapsed, nil},
	} {
		now = time.Hour + c.after
		if a, b, u := l.mayRun(step), l.mayRun(other), l.mayRun(nil); !errors.Is(a, c.step) || !errors.Is(b, c.other) || !errors.Is(u, c.unfenced) {
			t.Errorf("after %s: %v, %v, %v; want %v, %v, %v", c.after, a, b, u, c.step, c.other, c.unfenced)
		}
	}
}

// If a member replaces its pipe with another file, the keeper neither opens nor reads that file.
func TestOpenSame(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	id, err := proc.FileIDAt(path)
	if err != nil {
		t.Fatal(err)
	}
	if fd, err := openSame(path, proc.FileID{Dev: id.Dev, Ino: id.Ino + 1}, unix.O_RDONLY); !errors.Is(err, unix.ESTALE) {
		t.Errorf("with another inode: got %d, %v, want ESTALE", fd, err)
	}
	fd, err := openSame(path, id, unix.O_RDONLY)
	if err != nil {
		t.Fatal(err)
	}
	unix.Close(fd)
}
