// Package flock releases locks that were taken with flock(2).
package flock

import (
	"errors"
	"os"
	"syscall"
)

// Release unlocks and closes f. Closing alone is not enough in a program that starts other programs: a child that was forked
// in the meantime shares the lock until it calls exec, so the next attempt to take the lock would fail.
func Release(f *os.File) error {
	return errors.Join(os.NewSyscallError("flock", syscall.Flock(int(f.Fd()), syscall.LOCK_UN)), f.Close())
}
