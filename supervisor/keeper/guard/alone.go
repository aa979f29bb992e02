package guard

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/proc"
)

// successorPoll is how often a guard without a keeper checks whether a keeper without a guard has taken over.
const successorPoll = 100 * time.Millisecond

// watchAlone runs once the keeper has exited. It continues the keeper's search for escaped processes, and exits if a
// keeper without a guard takes over. It reads the disk without the lock, so a hung disk cannot delay a kill.
func (g *guard) watchAlone() {
	var finder Finder
	var nextSearch time.Time
	for ; !g.superseded(); time.Sleep(successorPoll) {
		if !time.Now().Before(nextSearch) {
			nextSearch = time.Now().Add(SearchPause(g.searchEscapes(&finder), MaxSearchPause))
		}
	}
	g.retire()
	os.Exit(0)
}

// copyTargets returns the targets and their names.
func (g *guard) copyTargets() (names []string, all []Target) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, t := range g.targets {
		names = append(names, name)
		all = append(all, t.target())
	}
	return names, all
}

// searchEscapes tethers the processes that have left their group, and returns the number of targets.
func (g *guard) searchEscapes(finder *Finder) int {
	names, all := g.copyTargets()
	found, err := finder.Find(all)
	g.check("some fenced processes left their process group and could not be found, so they may outlive the lease", err)
	for i, t := range all {
		if escaped := finder.EscapedFrom(t, found[i]); len(escaped) > 0 {
			g.mu.Lock()
			g.applyLocked(Update{Name: names[i], Escaped: escaped})
			g.mu.Unlock()
		}
	}
	return len(all)
}

// superseded reports whether a later keeper has renewed the lease. That keeper is of a version without a guard, because
// any other kills this guard before it accepts a renewal. It will never move this guard's deadline.
func (g *guard) superseded() bool {
	boot, err := proc.BootID()
	saved, unreadable := g.saved()
	if err != nil || unreadable != nil { // without proof the guard's own deadline applies
		return false
	}
	deadline, _ := g.page.get()
	return saved.Boot == boot && saved.Deadline > deadline
}

// retire leaves the lease to the keeper that has renewed it. It returns when the guard can exit without the tether
// killing a process.
func (g *guard) retire() {
	g.mu.Lock()
	g.retired = true
	g.held.close()
	g.mu.Unlock()
	g.log.Warn("the keeper that took over does not support a fencing guard process, so only the keeper enforces fencing now")
	_, all := g.copyTargets()
	for warned := false; ; warned = true {
		err := disarmTethers(all)
		if err == nil {
			return
		}
		if !warned {
			g.log.Warn("the fencing guard keeps running until the remaining fenced processes exit, because stopping the guard would kill them", "err", err)
		}
		time.Sleep(guardPoll)
	}
}

// disarmTethers disarms the ends of the tether that the processes of the targets have inherited.
func disarmTethers(all []Target) error {
	found, err := new(Finder).Find(all)
	errs := []error{err}
	for _, procs := range found {
		for _, s := range procs {
			if err := disarmTether(s); err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, os.ErrNotExist) {
				errs = append(errs, fmt.Errorf("process %d: %w", s.PID, err))
			}
		}
	}
	return errors.Join(errs...)
}

// disarmTether requires permission to trace the process, which an unprivileged user may lack.
func disarmTether(s proc.Stat) error {
	if _, err := os.Lstat("/proc/" + strconv.Itoa(s.PID) + "/fd/" + strconv.Itoa(keeper.TetherFD)); err != nil {
		return err
	}
	pidfd, err := proc.Open(s)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	end, err := unix.PidfdGetfd(pidfd, keeper.TetherFD, 0)
	if err != nil {
		return os.NewSyscallError("pidfd_getfd", err)
	}
	defer unix.Close(end)
	sig, err := unix.FcntlInt(uintptr(end), unix.F_GETSIG, 0)
	if err == nil && sig == int(unix.SIGKILL) { // otherwise the program has reused the descriptor number
		_, err = unix.FcntlInt(uintptr(end), unix.F_SETFL, unix.O_NONBLOCK)
	}
	return os.NewSyscallError("fcntl", err)
}
