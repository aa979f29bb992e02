package launch

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// setupTimeout limits the setup before a fork, in case a mount hangs.
const setupTimeout = 30 * time.Second

// needsThread reports whether e sets a property that a child inherits from the forking thread.
func needsThread(e *Exec) bool {
	needsNamespace := NeedsMountNS(e) || e.Hostname != ""
	setsPrivileges := e.NoNewPrivs || e.SetCapabilities
	return needsNamespace || setsPrivileges || e.Umask >= 0 || e.Nice != nil
}

// threadSteps set up, in this order, what a program inherits from the thread that forks it. Namespaces, umask,
// priority, capabilities and no_new_privs are per thread.
var threadSteps = []struct {
	name string
	do   func(*Exec) error
}{
	{"namespace", unshare},
	{"mount", stageMounts},
	{"hostname", stageHostname},
	{"nice", stageNice},
	{"umask", stageUmask},
	{"no_new_privs", stageNoNewPrivs},
	{"capabilities", stageBounding},
}

// onThread enters the namespaces, runs threadSteps and calls fork, on a thread that nothing else uses meanwhile. If
// the steps hang, it fails after setupTimeout and fork is never called.
func (l *Launcher) onThread(e *Exec, join []namespace, fork func() *ErrExec) *ErrExec {
	const hanging, forking = 1, 2
	var state atomic.Int32
	done := make(chan *ErrExec, 1)
	l.threads.Add(1)
	l.pool.run(e, join, func() {
		ex := onThisThread(e, join, func() *ErrExec {
			if state.CompareAndSwap(0, forking) {
				return fork()
			}
			return nil
		})
		l.threads.Add(-1)
		done <- ex
	})

	t := time.NewTimer(setupTimeout)
	defer t.Stop()
	select {
	case ex := <-done:
		return ex
	case <-t.C:
	}
	if state.CompareAndSwap(0, hanging) {
		return &ErrExec{"mount", fmt.Errorf("timed out after %s", setupTimeout)}
	}
	return <-done
}

func onThisThread(e *Exec, join []namespace, fork func() *ErrExec) *ErrExec {
	if err := enter(join); err != nil {
		return &ErrExec{"namespace", err}
	}
	for _, s := range threadSteps {
		if err := s.do(e); err != nil {
			return &ErrExec{s.name, err}
		}
	}
	return fork()
}

func unshare(e *Exec) error { return namespaceError(unix.Unshare(unix.CLONE_FS | namespaceFlags(e))) }

// namespaceFlags returns the namespaces to create for e.
func namespaceFlags(e *Exec) (flags int) {
	if NeedsMountNS(e) {
		flags |= unix.CLONE_NEWNS
	}
	if e.Hostname != "" {
		flags |= unix.CLONE_NEWUTS
	}
	return flags
}

// fork forks and execs, and registers the child.
func (l *Launcher) fork(n Program, path string, argv []string, attr *syscall.ProcAttr, c *Child) error {
	c.PIDFD = -1
	attr.Sys.Setsid = true
	attr.Sys.PidFD = &c.PIDFD
	attr.Sys.Setctty = n.TTY // of descriptor 0
	if n.Cgroup != "" && !l.NoCloneInto.Load() {
		attr.Sys.UseCgroupFD = true
		attr.Sys.CgroupFD = n.cgroupFD
	}

	l.Reaper.begin()
	pid, err := l.forkLocked(n, path, argv, attr)
	if err == nil && c.PIDFD < 0 { // clone returns no pidfd before Linux 5.2
		if c.PIDFD, err = unix.PidfdOpen(pid, 0); err != nil {
			l.Reaper.abandon(pid)
			return os.NewSyscallError("pidfd_open", err)
		}
	}
	if err != nil {
		l.Reaper.end(nil)
		return err
	}
	c.PID = pid
	l.Reaper.end(c)
	return nil
}

// forkLocked forks with the lock, if there is one, as LockFD. That number normally holds /dev/null, and holds the lock
// only while other forks are excluded. (Listing 731 descriptors in ProcAttr.Files would cost as many system calls in
// the child.)
func (l *Launcher) forkLocked(n Program, path string, argv []string, attr *syscall.ProcAttr) (pid int, err error) {
	l.forking.Lock()
	defer l.forking.Unlock()
	if n.MayFork != nil { // ask under the lock: the previous fork may have waited long for a disk
		if err := n.MayFork(); err != nil {
			return 0, &ErrExec{"lease", err}
		}
	}

	if err := l.priorities.lend(n.Exec); err != nil {
		return 0, &ErrExec{"oom score", err}
	}
	defer l.priorities.giveBack()

	if n.Lock < 0 {
		return syscall.ForkExec(path, argv, attr)
	}
	defer func() {
		if rerr := l.reserve(); rerr != nil { // or the next child would inherit another member's lock
			panic("cannot reset the lock descriptor: " + rerr.Error())
		}
	}()
	if err := unix.Dup3(n.Lock, LockFD, 0); err != nil {
		return 0, os.NewSyscallError("dup3", err)
	}
	if n.Tether > 0 {
		if err := unix.Dup3(n.Tether, TetherFD, 0); err != nil {
			return 0, os.NewSyscallError("dup3", err)
		}
	}

	pid, err = syscall.ForkExec(path, argv, attr)
	if err == nil && n.Tether > 0 {
		if err := ArmTether(n.Tether, pid); err != nil { // the guard still covers the process
			l.priorities.log.Error("failed to link a process to the keeper and its fencing guard. "+
				"If both exit, the kernel will not kill the process", "pid", pid, "err", err)
		}
	}
	return pid, err
}

// reserve points LockFD and TetherFD at /dev/null, close-on-exec.
func (l *Launcher) reserve() error {
	return os.NewSyscallError("dup3", errors.Join(unix.Dup3(l.Null, LockFD, unix.O_CLOEXEC), unix.Dup3(l.Null, TetherFD, unix.O_CLOEXEC)))
}

// InheritNothing marks every descriptor from 3 on close-on-exec, including inherited ones.
func InheritNothing() error { return inheritNothingWith(unix.CloseRange) }

// inheritNothingWith is InheritNothing. If closeRange fails (before Linux 5.11, or in a sandbox) it marks them one by one.
func inheritNothingWith(closeRange func(first, last, flags uint) error) error {
	if closeRange(3, ^uint(0), unix.CLOSE_RANGE_CLOEXEC) == nil {
		return nil
	}
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return fmt.Errorf("cannot list the open file descriptors: %w", err)
	}
	for _, e := range open {
		fd, err := strconv.Atoi(e.Name())
		if err != nil || fd < 3 {
			continue
		}
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, unix.FD_CLOEXEC); err != nil && !errors.Is(err, unix.EBADF) {
			// EBADF: the directory that was read
			return os.NewSyscallError("fcntl", err)
		}
	}
	return nil
}

// ArmTether makes the kernel kill a process group when the last writing end of the pipe is closed. tether is a reading
// end, which must stay open until then.
func ArmTether(tether, group int) error {
	_, err := unix.FcntlInt(uintptr(tether), unix.F_SETSIG, int(unix.SIGKILL))
	if err == nil {
		_, err = unix.FcntlInt(uintptr(tether), unix.F_SETOWN, -group)
	}
	if err == nil {
		_, err = unix.FcntlInt(uintptr(tether), unix.F_SETFL, unix.O_NONBLOCK|unix.O_ASYNC)
	}
	if errors.Is(err, unix.ESRCH) { // it has already exited
		return nil
	}
	return os.NewSyscallError("fcntl", err)
}

// ForkPlain forks a helper program of the keeper. It writes to out, and gets more as descriptors 3 and up.
func (l *Launcher) ForkPlain(path string, argv []string, out int, c *Child, more ...int) error {
	n := Program{Exec: &Exec{}, Out: out, Lock: -1}
	attr := &syscall.ProcAttr{Dir: "/", Env: os.Environ(), Files: l.files(n, more...), Sys: &syscall.SysProcAttr{}}
	return l.fork(n, path, argv, attr, c)
}

// ForkSelf forks the keeper's own binary, with the keeper's priority and OOM score.
func (l *Launcher) ForkSelf(argv []string, attr *syscall.ProcAttr, c *Child) error {
	attr.Sys.PidFD = &c.PIDFD
	l.Reaper.begin()
	l.forking.Lock() // LockFD may be a member's lock meanwhile
	pid, err := syscall.ForkExec(SelfExe, argv, attr)
	l.forking.Unlock()
	if err != nil {
		l.Reaper.end(nil)
		return err
	}
	c.PID = pid
	l.Reaper.end(c)
	return nil
}
