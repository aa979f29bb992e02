package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/flock"
)

// takeLock opens or creates a lock file and locks it, or fails with ErrLocked. The lock belongs to the open file, which
// the member's processes inherit as LockFD. It is never unlocked explicitly, but is released when the last one closes
// it.
func takeLock(path string) (int, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CREAT|unix.O_CLOEXEC|unix.O_NOFOLLOW|unix.O_NONBLOCK, uint32(modePrivate))
	if err != nil {
		return -1, &os.PathError{Op: "open", Path: path, Err: err}
	}
	if err := lockOpened(fd, path); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

func lockOpened(fd int, path string) error {
	var mine, there unix.Stat_t
	if err := unix.Fstat(fd, &mine); err != nil {
		return &os.PathError{Op: "fstat", Path: path, Err: err}
	}
	if mine.Mode&unix.S_IFMT != unix.S_IFREG {
		return fmt.Errorf("lock file %s is not a regular file", path)
	}

	err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		// A child of the keeper's that has not exec'ed yet may hold a copy of a descriptor just closed.
		syscall.ForkLock.RLock()
		err = unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB)
		syscall.ForkLock.RUnlock()
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("%w: %s is held by %s", keeper.ErrLocked, path, holderText(path))
	}
	if err != nil {
		return &os.PathError{Op: "flock", Path: path, Err: err}
	}

	// A lock on a file that is no longer at path would not keep out the next process that opens path.
	if err := unix.Stat(path, &there); err != nil {
		return &os.PathError{Op: "stat", Path: path, Err: err}
	}
	if proc.FileIDOf(&mine) != proc.FileIDOf(&there) {
		return fmt.Errorf("lock file %s was replaced while it was being locked", path)
	}
	return nil
}

func holderText(path string) string {
	if procs, err := proc.LockHolders(path); err == nil && len(procs) > 0 {
		return proc.List(procs)
	}
	if procs, err := proc.ToolLockHolders(path); err == nil && len(procs) > 0 {
		return "an exec session or a copy (" + proc.List(procs) + ")"
	}
	return "a process that is not visible to the keeper"
}

func checkLockPaths(locks []string) error {
	for _, path := range locks {
		if !filepath.IsAbs(path) {
			return keeper.Invalid("lock path %q must be absolute", path)
		}
	}
	return nil
}

// takeOrphanedLock is takeLock for keepers without cgroups. It also looks for holders of a lock file that was removed,
// since a new file of that name would be free.
func takeOrphanedLock(path string) (int, error) {
	if missing(path) {
		procs, err := proc.LockHolders(path)
		if err != nil {
			return -1, err
		}
		if len(procs) > 0 {
			return -1, fmt.Errorf("%w: %s was removed but is still held by %s", keeper.ErrLocked, path, proc.List(procs))
		}
	}
	return takeLock(path)
}

// takeLock takes a member's lock. With cgroups it need not search for holders of a removed file: the cgroup shows them.
func (k *Keeper) takeLock(path string) (int, error) {
	if k.cgroups == nil {
		return takeOrphanedLock(path)
	}
	return takeLock(path)
}

// lockFree reports whether a lock is free. A removed lock file is held while any process has it open.
func lockFree(path string) (bool, error) {
	if missing(path) {
		procs, err := proc.LockHolders(path)
		return err == nil && len(procs) == 0, err
	}
	fd, err := takeLock(path)
	if errors.Is(err, keeper.ErrLocked) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, flock.Release(os.NewFile(uintptr(fd), path))
}

// dirLockWait is how long to wait for the directory's lock. A child that a keeper forked just before it died holds the
// lock until it execs.
const dirLockWait = 2 * time.Second

// takeDirLock ensures that only one keeper uses a directory. Children do not inherit this lock.
func takeDirLock(dir string) (int, error) {
	for end := time.Now().Add(dirLockWait); ; <-time.After(20 * time.Millisecond) {
		fd, err := takeLock(filepath.Join(dir, "keeper.lock"))
		if !errors.Is(err, keeper.ErrLocked) {
			return fd, err
		}
		if time.Now().After(end) {
			return -1, fmt.Errorf("%w: another keeper is using %s", keeper.ErrLocked, dir)
		}
	}
}
