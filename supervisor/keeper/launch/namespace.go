package launch

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
)

// namespace is an opened namespace of a live process.
type namespace struct {
	name string
	fd   int
	flag int
}

// joinable are the namespaces that can be private to a member, in the order they are entered. The mount namespace is
// last because it has a different /proc.
var joinable = []namespace{netNamespace, utsNamespace, ipcNamespace, {name: "pid", flag: unix.CLONE_NEWPID}, mountNamespace}

var (
	netNamespace   = namespace{name: "net", flag: unix.CLONE_NEWNET}
	utsNamespace   = namespace{name: "uts", flag: unix.CLONE_NEWUTS}
	ipcNamespace   = namespace{name: "ipc", flag: unix.CLONE_NEWIPC}
	mountNamespace = namespace{name: "mnt", flag: unix.CLONE_NEWNS}
)

// mayMount reports whether this process may create namespaces and mount in them.
func mayMount() bool { return hasCapability(unix.CAP_SYS_ADMIN) }

// possible drops the host name and the optional mounts if the keeper may not create namespaces.
func (l *Launcher) possible(e *Exec) *Exec {
	if !l.NoNamespaces || (e.Hostname == "" && len(e.Mounts) == 0) {
		return e
	}
	c := *e
	c.Hostname = ""
	c.Mounts = slices.DeleteFunc(slices.Clone(e.Mounts), func(m Mount) bool { return m.IfPossible })
	return &c
}

// namespaceError explains an EPERM from creating a namespace.
func namespaceError(err error) error {
	switch {
	case !errors.Is(err, unix.EPERM):
		return err
	case os.Geteuid() != 0:
		return fmt.Errorf("mounts require root: %w", err)
	case !mayMount():
		return fmt.Errorf("mounts require CAP_SYS_ADMIN, which the keeper does not have (most containers drop it): %w", err)
	}
	return fmt.Errorf("this host does not allow creating mount namespaces: %w", err)
}

// Live is a process that ran a moment ago.
type Live struct {
	PID int
	// HasExited reports whether it has exited, in which case the PID may have been reused.
	HasExited func() bool
}

// Namespaces opens the namespaces of a live process that differ from the keeper's.
func Namespaces(p Live) ([]namespace, error) { return openNamespaces(p, joinable) }

func openNamespaces(p Live, kinds []namespace) (found []namespace, err error) {
	if os.Geteuid() != 0 { // without root the keeper has created none
		return nil, nil
	}
	defer func() {
		if err != nil {
			CloseNamespaces(found)
			found = nil
		}
	}()

	for _, n := range kinds {
		path := "/proc/" + strconv.Itoa(p.PID) + "/ns/" + n.name
		n.fd, err = unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if errors.Is(err, unix.EACCES) && !mayMount() {
			err = nil // another user's process, for which this keeper cannot have created any
			continue
		}
		if err != nil {
			return found, &os.PathError{Op: "open", Path: path, Err: err}
		}

		var st unix.Stat_t
		if err = unix.Fstat(n.fd, &st); err != nil {
			unix.Close(n.fd)
			return found, os.NewSyscallError("fstat", err)
		}
		own, err := proc.FileIDAt("/proc/thread-self/ns/" + n.name)
		if err != nil || own == proc.FileIDOf(&st) {
			unix.Close(n.fd)
			if err != nil {
				return found, err
			}
			continue
		}
		found = append(found, n)
	}

	if p.HasExited() {
		return found, unix.ESRCH
	}
	return found, nil
}

func CloseNamespaces(ns []namespace) {
	for _, n := range ns {
		unix.Close(n.fd)
	}
}

// onSpareThread runs f on a thread that ends with the calling goroutine. That is never the main thread, which cannot
// end and would keep a member's namespaces alive.
func onSpareThread(f func()) {
	runtime.LockOSThread()
	if unix.Gettid() != unix.Getpid() {
		f()
		return
	}
	defer runtime.UnlockOSThread()
	done := make(chan struct{})
	go func() {
		defer close(done)
		onSpareThread(f)
	}()
	<-done
}

// MountNSFDPath returns a path to a descriptor, for a thread that creates or repairs a mount namespace. It is relative
// to that thread's working directory, because the /proc of an isolated member does not show the keeper.
func MountNSFDPath(fd int) string { return "self/fd/" + strconv.Itoa(fd) }

// enter moves this thread into namespaces, after which it must not be reused without a reset. Its working directory
// becomes the keeper's /proc, for MountNSFDPath.
func enter(ns []namespace) error {
	own, err := unix.Open("/proc", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: "/proc", Err: err}
	}
	defer unix.Close(own)
	if err := unix.Unshare(unix.CLONE_FS); err != nil { // threads that share a root cannot change it
		return os.NewSyscallError("unshare", err)
	}
	for _, n := range ns {
		if err := unix.Setns(n.fd, n.flag); err != nil {
			if errors.Is(err, unix.EPERM) {
				err = fmt.Errorf("%w: the keeper lacks the required privileges", err)
			}
			return fmt.Errorf("cannot enter the %s namespace: %w", n.name, err)
		}
	}
	return os.NewSyscallError("fchdir", unix.Fchdir(own))
}
