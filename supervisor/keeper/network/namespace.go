package network

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// ownNamespace is the calling thread's namespace. The main thread, which /proc/self shows, may be in another.
const ownNamespace = "/proc/thread-self/ns/net"

// NewNamespace creates a network namespace without a link. It lasts while the file is open or a process is in it.
func NewNamespace() (*os.File, error) {
	var dirs sysctlDirs
	defer dirs.close()
	tuned, err := tunedSettings(&dirs)
	if err != nil {
		return nil, err
	}
	return namespaceWith(tuned)
}

// NewNamespace is the function of that name, for a member.
func (h *Host) NewNamespace() (*os.File, error) {
	tuned, err := h.tuned.get(func(map[string]string) bool { return true }, func() (map[string]string, error) { return tunedSettings(&h.dirs) })
	if err != nil {
		return nil, err
	}
	return namespaceWith(tuned)
}

func namespaceWith(tuned map[string]string) (ns *os.File, err error) {
	err = inNewNamespace(func() error {
		if err := applySettings(tuned); err != nil {
			return err
		}
		ns, err = os.Open(ownNamespace)
		return err
	})
	return ns, err
}

// inNewNamespace calls f on a thread that is in a new network namespace.
func inNewNamespace(f func() error) error {
	return onThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("creating a network namespace requires root with CAP_SYS_ADMIN and CAP_NET_ADMIN: %w", err)
		}
		return f()
	})
}

// NamespaceOf opens the network namespace of a process. It refuses the host's.
func NamespaceOf(pid int) (*os.File, error) {
	ns, err := os.Open("/proc/" + strconv.Itoa(pid) + "/ns/net")
	if err != nil {
		return nil, err
	}
	its, err := ns.Stat()
	own, ownErr := os.Stat(ownNamespace)
	if err = errors.Join(err, ownErr); err == nil && os.SameFile(its, own) {
		err = fmt.Errorf("process %d is in the host's network namespace", pid)
	}
	if err != nil {
		return nil, errors.Join(err, ns.Close())
	}
	return ns, nil
}

// Inside calls f on a thread that is in the namespace. Sockets that f creates stay there. A nil ns is the host's.
func Inside(ns *os.File, f func() error) error {
	if ns == nil {
		return f()
	}
	return onThread(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return f()
	})
}

// onThread calls f, which may change its thread's network namespace.
func onThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		home, err := os.Open(ownNamespace)
		if err == nil {
			err = f()
			if unix.Setns(int(home.Fd()), unix.CLONE_NEWNET) == nil { // else the thread ends with this function
				runtime.UnlockOSThread()
			}
			home.Close()
		}
		done <- err
	}()
	return <-done
}
