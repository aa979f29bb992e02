package proc

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// LockFD is the descriptor under which every process of a member inherits the member's lock.
const LockFD = 731

// HoldsLock reports whether a process has the lock file open as LockFD. Only the keeper hands that out, so such a process
// belongs to the member, whatever its parent, group or session.
func HoldsLock(pid int, lock FileID) bool {
	id, ok := LockOf(pid)
	return ok && id == lock
}

// LockOf returns the file that a process has open as LockFD.
func LockOf(pid int) (FileID, bool) {
	var st unix.Stat_t
	err := unix.Stat(descriptorPath(pid, LockFD), &st)
	return FileIDOf(&st), err == nil
}

// HoldsDeletedLock reports whether a process has, as LockFD, a file that was removed from path.
func HoldsDeletedLock(pid int, path string) bool {
	at, err := os.Readlink(descriptorPath(pid, LockFD))
	return err == nil && at == path+" (deleted)"
}

// LockHolders finds the live processes that inherited the lock. Processes of other users are seen by root only.
func LockHolders(path string) ([]Stat, error) {
	lock, err := FileIDAt(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return matching(func(pid int) bool { return HoldsLock(pid, lock) || HoldsDeletedLock(pid, path) })
}

// matching returns the live processes that match, except this one.
func matching(match func(pid int) bool) ([]Stat, error) {
	pids, err := PIDs()
	if err != nil {
		return nil, err
	}
	var found []Stat
	for _, pid := range pids {
		if pid == os.Getpid() || !match(pid) {
			continue
		}
		if s, err := Read(pid); err == nil && !s.Dead() {
			found = append(found, s)
		}
	}
	return found, nil
}
