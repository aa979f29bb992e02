package launch

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
	"supd/supervisor/test/waittest"
)

// Before Linux 5.11 (Debian 11), close_range cannot mark descriptors as close-on-exec, so the fallback must.
func TestNothingIsKeptWithoutCloseRange(t *testing.T) {
	var p [2]int
	if err := unix.Pipe(p[:]); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(p[0])
	defer unix.Close(p[1])
	if err := inheritNothingWith(func(uint, uint, uint) error { return unix.EINVAL }); err != nil {
		t.Fatal(err)
	}
	for _, fd := range []uintptr{uintptr(p[0]), uintptr(p[1])} {
		if flags, err := unix.FcntlInt(fd, unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC == 0 {
			t.Errorf("descriptor %d would reach a member: flags %x, %v", fd, flags, err)
		}
	}
	if flags, err := unix.FcntlInt(os.Stderr.Fd(), unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC != 0 {
		t.Errorf("standard error has flags %x, %v, want it to stay open over exec", flags, err)
	}
}

// abandon kills a child that has no pidfd together with its group, reaps it, and ends its fork.
func TestAbandon(t *testing.T) {
	t.Parallel()
	r := NewReaper(func(f func()) { f() }, func() {}, slog.Default())
	r.begin()
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	out := os.NewFile(uintptr(p[0]), "out")
	defer out.Close()
	pid, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", "sleep 1000 & echo x; wait"}, &syscall.ProcAttr{
		Files: []uintptr{0, uintptr(p[1]), 2}, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	unix.Close(p[1])
	if err != nil {
		t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	r.abandon(pid)
	if err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOHANG, nil); err != unix.ECHILD {
		t.Errorf("waitid: got %v, want ECHILD because the child was reaped", err)
	}
	if r.forks != 0 {
		t.Errorf("got %d forks in progress, want none", r.forks)
	}
	rest, err := out.Read(make([]byte, 8)) // the newline, or the end once all writers are dead
	for err == nil && rest > 0 {
		rest, err = out.Read(make([]byte, 8))
	}
	if alive, _ := proc.Group(pid); slices.ContainsFunc(alive, func(s proc.Stat) bool { return s.Group == pid }) {
		t.Errorf("processes %v of the child's group are still alive", alive)
	}
}

// MayFork is called only after the wait for another fork, because that fork can hang on a disk.
func TestForkAsksLast(t *testing.T) {
	t.Parallel()
	l := &Launcher{Reaper: NewReaper(func(f func()) { go f() }, func() {}, slog.Default())}
	var lapsed atomic.Bool
	errLapsed := errors.New("the lease has lapsed")
	may := func() error {
		if lapsed.Load() {
			return errLapsed
		}
		return nil
	}
	l.forking.Lock()
	forked := make(chan error, 1)
	go func() {
		var c Child
		err := l.fork(Program{Exec: &Exec{}, Lock: -1, MayFork: may}, "/bin/true", []string{"true"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{}}, &c)
		if err == nil {
			_, err = unix.Wait4(c.PID, nil, 0, nil)
		}
		forked <- err
	}()
	waits := func() bool {
		l.Reaper.mu.Lock()
		defer l.Reaper.mu.Unlock()
		return l.Reaper.forks == 1
	}
	for until := time.Now().Add(waittest.Patience); !waits(); <-time.After(time.Millisecond) {
		if time.Now().After(until) {
			t.Fatal("the fork did not begin")
		}
	}
	lapsed.Store(true)
	l.forking.Unlock()
	if err := <-forked; !errors.Is(err, errLapsed) {
		t.Errorf("got %v, want %v", err, errLapsed)
	}
}

// If a child is reaped before its fork has returned, the rest of its process group is still killed.
func TestChildReapedDuringItsForkLeavesNothing(t *testing.T) {
	t.Parallel()
	out, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	r := NewReaper(func(f func()) { f() }, func() {}, slog.Default())
	r.begin()
	c := &Child{BeforeReap: func(int) {}, Exited: func(unix.WaitStatus) {}}
	c.PID, err = syscall.ForkExec("/bin/sh", []string{"sh", "-c", "sleep 600 &"}, &syscall.ProcAttr{
		Files: []uintptr{0, w.Fd(), w.Fd()}, Sys: &syscall.SysProcAttr{Setsid: true, PidFD: &c.PIDFD},
	})
	w.Close()
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(c.PIDFD)
	var ws unix.WaitStatus
	if _, err := unix.Wait4(c.PID, &ws, 0, nil); err != nil {
		t.Fatal(err)
	}
	r.early[c.PID] = ws
	r.end(c)
	if err := out.SetReadDeadline(time.Now().Add(waittest.Patience)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(out); err != nil {
		t.Errorf("a process of its group still runs: %v", errors.Join(err, proc.KillGroupOfReaped(c.PID)))
	}
}
