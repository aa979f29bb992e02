package labtest

import (
	"errors"
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// InNetwork calls do in the network namespace at path, such as /proc/PID/ns/net. The sockets that do opens stay in that
// namespace. It must open them on its own goroutine, so it cannot dial a host name.
func InNetwork(path string, do func() error) error {
	done := make(chan error, 1)
	go func() {
		// The thread is reused if possible, because children with Pdeathsig die with the thread that started them.
		runtime.LockOSThread()
		back, err := visitNetwork(path, do)
		if back {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// visitNetwork reports whether the thread is back in its own namespace.
func visitNetwork(path string, do func() error) (back bool, err error) {
	own, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return true, fmt.Errorf("cannot open this thread's network namespace: %w", err)
	}
	defer unix.Close(own)

	other, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return true, fmt.Errorf("cannot open the network namespace %q: %w", path, err)
	}
	defer unix.Close(other)

	if err := unix.Setns(other, unix.CLONE_NEWNET); err != nil {
		return true, fmt.Errorf("cannot enter the network namespace %q: %w", path, err)
	}
	err = do()
	returnErr := unix.Setns(own, unix.CLONE_NEWNET)
	return returnErr == nil, errors.Join(err, returnErr)
}
