// Package timerslack lets Linux delay the timers of this process by up to a millisecond, so that it wakes up less often.
//
// After each wakeup, the Go runtime polls its threads every 20 µs until all are idle again. For a daemon that only
// exchanges heartbeats, that is a quarter of its CPU time.
package timerslack

import (
	"errors"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const relaxed = time.Millisecond

// original is the slack before Relax, in nanoseconds, or 0.
var original atomic.Int64

// Relax raises the slack of all threads. It fails in a program that uses cgo.
func Relax() error {
	was, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(was) >= relaxed {
		return os.NewSyscallError("prctl", err)
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(relaxed), 0); errno != 0 {
		return os.NewSyscallError("prctl", errno)
	}
	original.Store(int64(was))
	return nil
}

// Without calls start with the original slack, so that the process that it starts does not inherit the raised one.
func Without(start func() error) error {
	was := original.Load()
	if was == 0 {
		return start()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := set(time.Duration(was)); err != nil {
		return err
	}
	return errors.Join(start(), set(relaxed))
}

// set changes the slack of the calling thread.
func set(slack time.Duration) error {
	return os.NewSyscallError("prctl", unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(slack), 0, 0, 0))
}
