package engine

import (
	"path/filepath"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// This file keeps the guard up to date. Updates of one process are ordered by its member's lock, those of a Run by the
// Run's goroutine.

// newGuardSetup returns how the guard and the log guard are started.
func newGuardSetup(o Options, l *launch.Launcher) guard.Setup {
	s := guard.Setup{Launch: l, Stderr: l.Null, LogFile: o.LogFile}
	if o.LogFile == "" && o.systemd.Socket != "" {
		s.Stderr = 2
	}
	if o.CgroupRoot != "" { // systemd kills everything in the keeper's own cgroup when the unit stops
		s.Cgroup = filepath.Join(o.CgroupRoot, ".guard")
	}
	return s
}

// savedLease reads the lease that the keeper of dir has last saved.
func savedLease(dir string) (l keeper.Lease, err error) {
	err = readFirstLine(files{dir}.lease(), &l)
	return l, err
}

// attach connects the lease to a guard, which is then notified of every fenced process.
func (l *lease) attach(g *guard.Link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.guard = g
	l.publishLocked()
}

// publishLocked writes the deadline to the page shared with the guard.
func (l *lease) publishLocked() {
	if l.guard != nil {
		l.guard.SetDeadline(l.term.deadline, l.term.length)
	}
}

// updateGuard sends an update. After an error, only this keeper can kill the target.
func (l *lease) updateGuard(n guard.Update) error {
	if l.guard == nil {
		return nil
	}
	return l.guard.Send(n)
}

// updateGuardOrLog is updateGuard for a target that already runs, so that there is no start to refuse.
func (l *lease) updateGuardOrLog(n guard.Update) {
	if err := l.updateGuard(n); err != nil {
		l.log.Error("failed to send an update to the fencing guard process", "of", n.Name, "err", err)
	}
}

func (l *lease) guardRun(r *runFence) error {
	l.mu.Lock()
	needed, n := r.needsGuard(), r.update()
	l.mu.Unlock()
	if !needed {
		return nil
	}
	return l.updateGuard(n)
}

// setRunPID records a Run's process, which makes the Run a separate target. r may be nil.
func (l *lease) setRunPID(r *runFence, pid int) {
	s, err := proc.Read(pid)
	if r == nil || err != nil { // it has exited
		return
	}
	l.mu.Lock()
	r.Stat = s
	n := r.update()
	l.mu.Unlock()
	l.updateGuardOrLog(n)
}

// allUpdates returns everything that a new guard must know.
func (l *lease) allUpdates() []guard.Update {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]guard.Update, 0, len(l.fences)+len(l.runs))
	for p, f := range l.fences {
		all = append(all, f.update(p))
	}
	for r := range l.runs {
		if r.needsGuard() {
			all = append(all, r.update())
		}
	}
	return all
}

func (f *fence) update(p *process) guard.Update {
	return guard.Update{Name: p.key.String(), Target: &guard.Fenced{
		Cgroup: f.Cgroup, Lock: f.Lock, PID: f.Stat.PID, Ticks: f.Stat.Ticks, Stop: f.signal, Link: f.Link,
	}, Escaped: f.Escaped}
}

// needsGuard reports whether the Run is a separate target. Otherwise it is killed with its process.
func (r *runFence) needsGuard() bool { return r.Cgroup != "" || r.Lock != "" || r.Stat.PID != 0 }

func (r *runFence) update() guard.Update {
	return guard.Update{Name: r.name, Target: &guard.Fenced{
		Cgroup: r.Cgroup, Lock: r.Lock, PID: r.Stat.PID, Ticks: r.Stat.Ticks, Link: r.Link,
	}, Escaped: r.Escaped}
}

// runTarget returns where a Run's processes are found. A Run that is not part of a start has no target: it is below its
// process's cgroup. Without cgroups see also setRunPID.
func (k *Keeper) runTarget(key key, dir, lock string, start bool) guard.Target {
	switch {
	case !start:
		return guard.Target{}
	case k.cgroups == nil:
		return guard.Target{Lock: lock}
	case dir == "":
		dir = k.cgroups.process(key)
	}
	return guard.Target{Cgroup: dir, Lock: lock}
}
