package memberlog

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Mode lets the group of the keeper read logs.
const Mode os.FileMode = 0o640

// New rotates the logs and opens a new one for a start. flags are 0 or O_APPEND.
//   - An empty log is reused.
//   - If rotation fails, the old log is continued.
//   - On a full disk earlier logs are removed, the oldest first.
func New(path string, flags int) (int, error) {
	st, err := os.Lstat(path)
	var rotated error
	switch {
	case errors.Is(err, os.ErrNotExist):
		rotated = errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), removeIfExists(indexPath(path)))
	case err != nil:
		return -1, err
	case st.Size() > 0:
		rotated = rotate(path)
	}

	recent := readRecentInodes(path)
	release := recent.occupy(filepath.Dir(path))
	fd, err := Reopen(path, flags|unix.O_CREAT)
	release()
	for IsFull(err) && DropOldest(path) {
		fd, err = Reopen(path, flags|unix.O_CREAT)
	}
	if err != nil {
		return -1, errors.Join(rotated, err)
	}
	recent.remember(path, fd)
	return fd, nil
}

// IsFull reports whether err means a full disk or quota.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// rotate moves each log to the next number, with its index.
func rotate(path string) error {
	for n := Kept - 1; n >= 0; n-- {
		from, to := KeptPath(path, n), KeptPath(path, n+1)
		err := os.Rename(from, to)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		err = os.Rename(indexPath(from), indexPath(to))
		if errors.Is(err, os.ErrNotExist) {
			err = removeIfExists(indexPath(to)) // it belongs to the log that was replaced
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Reopen opens a log to be written. flags are added to those that every log is opened with.
func Reopen(path string, flags int) (int, error) {
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_CLOEXEC|unix.O_NOFOLLOW|flags, uint32(Mode))
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return fd, nil
}
