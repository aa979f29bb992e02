package network

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ownNamespace is the calling thread's namespace. The main thread, which /proc/self shows, may be in another.
const ownNamespace = "/proc/thread-self/ns/net"

// inherited are the settings that operators tune for databases, and that Linux resets in a new namespace.
var inherited = []string{
	"core/somaxconn", "ipv4/tcp_max_syn_backlog", "ipv4/ip_local_port_range", "ipv4/tcp_retries2", "ipv4/tcp_fin_timeout",
	"ipv4/tcp_keepalive_time", "ipv4/tcp_keepalive_intvl", "ipv4/tcp_keepalive_probes", "ipv4/tcp_tw_reuse",
}

// NewNamespace creates a network namespace without a link. It lasts while the file is open or a process is in it.
func NewNamespace() (ns *os.File, err error) {
	values := map[string]string{}
	for _, name := range inherited {
		if values[name], err = sysctl(name); errors.Is(err, fs.ErrNotExist) {
			delete(values, name)
		} else if err != nil {
			return nil, err
		}
	}
	err = onThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("creating a network namespace requires root with CAP_SYS_ADMIN and CAP_NET_ADMIN: %w", err)
		}
		err := setSysctl("ipv4/ip_unprivileged_port_start", "0") // all ports are the member's
		for name, value := range values {
			err = errors.Join(err, setSysctl(name, value))
		}
		if err == nil {
			ns, err = os.Open(ownNamespace)
		}
		return err
	})
	return ns, err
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

// sysctl reads a setting below net. of the calling thread's namespace.
func sysctl(name string) (string, error) {
	b, err := os.ReadFile("/proc/sys/net/" + name)
	return strings.TrimSpace(string(b)), err
}

// setSysctl changes a setting below net., unless it has the value.
func setSysctl(name, value string) error { return new(repairs).sysctl(name, value) }
