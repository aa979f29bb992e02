package launch

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// errMoved means that the mount point was removed or renamed since it was checked.
var errMoved = errors.New("the mount point changed while it was being mounted")

// NewPoint replaces a missing directory on which members have mounts. It has a temporary name until all of them have
// mounted on it. Then the keeper renames it in the host's mount namespace, and the mounts move along. So no member ever
// sees the bare directory or writes into it.
type NewPoint struct {
	Path string // its final path
	name string // its temporary name in the same directory
	dir  int    // a descriptor of that directory

	mu       sync.Mutex // guards what follows; held while something is mounted on it
	revealed bool
}

// MakePoint creates the NewPoint for path, under its temporary name.
func MakePoint(path string) (*NewPoint, error) {
	dir, err := openTarget(filepath.Dir(path), &point{dir: true})
	if err != nil {
		return nil, err
	}
	n := &NewPoint{Path: path, name: "." + filepath.Base(path) + ".supd", dir: dir}
	err = unix.Mkdirat(dir, n.name, 0o755)
	if errors.Is(err, unix.EEXIST) { // left by a keeper that died
		if err = unix.Unlinkat(dir, n.name, unix.AT_REMOVEDIR); err == nil {
			err = unix.Mkdirat(dir, n.name, 0o755)
		}
	}
	if err != nil {
		unix.Close(dir)
		return nil, &os.PathError{Op: "create mount point", Path: path, Err: err}
	}
	mark(dir, n.name, directoryMark)
	return n, nil
}

// Reveal gives the point its final name, once. If the host has created that directory first, the host's stays. then is
// called before anything else is mounted on the point.
func (n *NewPoint) Reveal(log *slog.Logger, then func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.revealed {
		return
	}
	n.revealed = true

	own := filepath.Base(n.Path)
	if err := unix.Renameat2(n.dir, n.name, n.dir, own, unix.RENAME_NOREPLACE); err != nil {
		if err := unix.Unlinkat(n.dir, n.name, unix.AT_REMOVEDIR); err != nil { // what is mounted on it goes with it
			log.Error("failed to remove a mount point", "path", filepath.Join(filepath.Dir(n.Path), n.name), "err", err)
		}
		if errors.Is(err, unix.EINVAL) { // the file system lacks RENAME_NOREPLACE
			err = unix.Mkdirat(n.dir, own, 0o755)
		}
		if err != nil && !errors.Is(err, unix.EEXIST) {
			log.Error("failed to recreate a mount point", "path", n.Path, "err", err)
		}
	}

	unix.Close(n.dir)
	then()
}
