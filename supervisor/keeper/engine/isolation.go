package engine

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// pid1Wait is how many milliseconds to wait for a killed pid 1. It lingers only while the host has not reaped an
// adopted process.
const pid1Wait = 500

// initLinger is how long a member keeps its pid 1 after an init step, so that the next step and its processes find the
// same shared memory.
const initLinger = time.Minute

// pid1Key identifies a pid 1. Its kind is part of the key, so that a member whose isolation has changed never enters
// the namespaces of its previous start.
type pid1Key struct {
	member  string
	sharing launch.Sharing
}

// pid1s are the processes that hold the namespaces of members with Isolated or PrivateIPC. A member has one while any
// of its processes is not gone or a Run is in progress. No file records them: the next keeper finds them in /proc.
type pid1s struct {
	starting sync.Mutex // held while their cgroup is created and one is forked into it

	mu sync.Mutex            // guards by
	by map[pid1Key]proc.Stat // nil until /proc was searched
}

// pid1Label is the path by which the next keeper recognizes a pid 1. It does not exist on disk.
func (f files) pid1Label(id pid1Key) string {
	return filepath.Join(f.dir, string(id.sharing), keeper.FileName(id.member))
}

// withPID1s calls f with all pid 1s. f may change the map.
func (k *Keeper) withPID1s(f func(map[pid1Key]proc.Stat)) error {
	k.pid1s.mu.Lock()
	defer k.pid1s.mu.Unlock()
	if k.pid1s.by == nil {
		found, err := launch.FindPID1s()
		if err != nil {
			return err
		}
		k.pid1s.by = map[pid1Key]proc.Stat{}
		for label, s := range found {
			name, err := keeper.NameOf(filepath.Base(label))
			if id := (pid1Key{name, launch.SharingIn(label)}); err == nil && label == k.files.pid1Label(id) {
				k.pid1s.by[id] = s
			}
		}
	}
	f(k.pid1s.by)
	return nil
}

// pid1Of returns a pid 1, which may have ended. Its PID is 0 if there is none.
func (k *Keeper) pid1Of(id pid1Key) (s proc.Stat, err error) {
	err = k.withPID1s(func(by map[pid1Key]proc.Stat) { s = by[id] })
	return s, err
}

// followIPCLocked gives x the PrivateIPC setting of the member's processes that are not gone. They may have been
// started by release 0.2.0 or earlier, and a probe, hook or sidecar must see the shared memory that they use.
func (m *member) followIPCLocked(x *keeper.Exec) {
	for _, p := range m.procs {
		if !p.status.Gone() {
			x.PrivateIPC = p.start.PrivateIPC
			return
		}
	}
}

// isolateLocked sets up a program to start in its member's namespaces if it needs them, and creates them if necessary.
// The caller holds the member's lock, and calls done after the start.
func (k *Keeper) isolateLocked(m *member, n *launch.Program) (done func(), ex *keeper.ErrExec) {
	id := pid1Key{m.name, k.launch.SharingOf(n.Exec)}
	if id.sharing == "" {
		return func() {}, nil
	}

	s, err := k.pid1Of(id)
	if err != nil {
		return nil, &keeper.ErrExec{Step: "namespace", Err: err}
	}
	if s.PID != 0 {
		done, err = n.JoinPID1(s, id.sharing)
	}

	noPID1 := s.PID == 0 || errors.Is(err, unix.ESRCH) || errors.Is(err, os.ErrNotExist)
	if noPID1 {
		if s, ex = k.startPID1(id); ex != nil {
			return nil, ex
		}
		if id.sharing == launch.ShareIPC {
			m.reportLostIPCLocked()
		}
		if err = k.withPID1s(func(by map[pid1Key]proc.Stat) { by[id] = s }); err == nil {
			done, err = n.JoinPID1(s, id.sharing)
		}
	}
	if err != nil {
		return nil, &keeper.ErrExec{Step: "namespace", Err: err}
	}
	return done, nil
}

// reportLostIPCLocked marks the processes that have outlived the pid 1 that held their IPC namespace.
func (m *member) reportLostIPCLocked() {
	for _, p := range m.procs {
		if p.main != nil && p.start.PrivateIPC {
			p.trouble = "the process that held the member's shared memory was killed, so probes and hooks can no longer access that memory. Restart the member"
			p.publish()
		}
	}
}

// startPID1 starts a member's pid 1 outside the member's cgroup, which must be empty when its processes are gone.
func (k *Keeper) startPID1(id pid1Key) (proc.Stat, *keeper.ErrExec) {
	dir := ""
	if k.cgroups != nil {
		k.pid1s.starting.Lock()
		defer k.pid1s.starting.Unlock()
		dir = filepath.Join(k.cgroups.Root, ".pid1")
		_ = os.Remove(dir) // fails while in use; an empty one may have been killed, see mustRemakeCgroup
		if err := errors.Join(cgroup.Make(dir), cgroup.MustNotBeFrozen(dir)); err != nil {
			return proc.Stat{}, &keeper.ErrExec{Step: "cgroup", Err: err}
		}
	}
	return k.launch.StartPID1(k.files.pid1Label(id), dir)
}

// endIdlePID1Locked kills the member's pid 1, and with it everything in its namespaces, unless a process or Run needs
// it. A process with a corrupt record may still be running, so it counts. The member's lock is held.
func (k *Keeper) endIdlePID1Locked(m *member) {
	if m.isolatedRuns > 0 || time.Now().Before(m.keepPID1Until) {
		return
	}
	for _, p := range m.procs {
		if !p.status.Gone() || (p.recordErr != nil && p.status.State != keeper.Stopped) {
			return
		}
	}
	for _, id := range []pid1Key{{m.name, launch.ShareAll}, {m.name, launch.ShareIPC}} {
		s, err := k.pid1Of(id)
		if err == nil && s.PID != 0 {
			err = k.endPID1(id, s)
		}
		if err != nil {
			k.log.Warn("failed to stop the init process (PID 1) of a member", "member", m.name, "err", err)
		}
	}
}

// endLingeringPID1Locked ends the pid 1 that a member has kept after an init step, unless it is in use.
func (k *Keeper) endLingeringPID1Locked(m *member) {
	if !m.keepPID1Until.IsZero() {
		m.keepPID1Until = time.Time{}
		k.endIdlePID1Locked(m)
	}
}

// endLingeringPID1s is endLingeringPID1Locked for all members, when the keeper ends.
func (k *Keeper) endLingeringPID1s() {
	for _, m := range k.allMembers() {
		m.mu.Lock()
		k.endLingeringPID1Locked(m)
		m.mu.Unlock()
	}
}

// endPID1 kills and forgets a pid 1. It spares one whose member's cgroup holds processes: their records were lost.
func (k *Keeper) endPID1(id pid1Key, s proc.Stat) error {
	if k.cgroups != nil {
		if full, err := cgroup.Populated(k.cgroups.member(id.member)); err != nil || full {
			return err
		}
	}
	if err := killPID1(s); err != nil {
		return err
	}
	return k.withPID1s(func(by map[pid1Key]proc.Stat) { delete(by, id) })
}

// killPID1 kills a pid 1, and with it everything in its namespaces. It is not an error if the process has exited.
func killPID1(s proc.Stat) error {
	pidfd, err := proc.Open(s)
	if err == nil {
		defer unix.Close(pidfd)
		if err = proc.SignalFD(pidfd, unix.SIGKILL); err == nil {
			proc.WaitExited(pidfd, pid1Wait)
		}
	}
	if errors.Is(err, unix.ESRCH) || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// endIdlePID1s ends the pid 1s that an earlier keeper has left without a member. It runs after adoption.
func (k *Keeper) endIdlePID1s() {
	var ids []pid1Key
	if err := k.withPID1s(func(by map[pid1Key]proc.Stat) { ids = slices.Collect(maps.Keys(by)) }); err != nil {
		k.log.Warn("failed to list the init processes (PID 1) of members", "err", err)
	}
	for _, id := range ids {
		m := k.member(id.member)
		m.mu.Lock()
		k.endIdlePID1Locked(m)
		m.mu.Unlock()
	}
}

// notifyMounts exposes the notify sockets to an isolated process, whose mount namespace may hide the keeper's
// directory. It mounts their directory, because the next keeper recreates the socket.
func (p *process) notifyMounts() []keeper.Mount {
	if !p.start.Isolated || !p.start.Notify {
		return nil
	}
	dir, err := filepath.EvalSymlinks(p.keeper.files.notifies())
	if err != nil { // then its socket is an abstract one
		return nil
	}
	return []keeper.Mount{{Source: dir, Target: dir, ReadOnly: true}}
}

// isolatedOrphans returns the orphans in the member's own pid namespace, which become children of its pid 1.
func (p *process) isolatedOrphans() ([]proc.Stat, error) {
	if !p.start.Isolated {
		return nil, nil
	}
	s, err := p.keeper.pid1Of(pid1Key{p.member.name, launch.ShareAll})
	if err != nil || s.PID == 0 {
		return nil, err
	}
	return proc.Children(s.PID)
}

// holdPID1 keeps the member's pid 1 alive until releasePID1.
func (r *activeRun) holdPID1() {
	m := r.keeper.member(r.key.member)
	m.mu.Lock()
	defer m.mu.Unlock()
	r.isolated = true
	m.isolatedRuns++
}

func (r *activeRun) releasePID1() {
	if !r.isolated {
		return
	}

	m := r.keeper.member(r.key.member)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isolatedRuns--
	if r.lock != "" { // an init step
		m.keepPID1Until = time.Now().Add(initLinger)
		k := r.keeper
		time.AfterFunc(initLinger, func() {
			k.task(func() {
				m.mu.Lock()
				defer m.mu.Unlock()
				k.endIdlePID1Locked(m)
			})
		})
	}
	r.keeper.endIdlePID1Locked(m)
}

// isolate is isolateLocked for a Run.
func (r *activeRun) isolate(n *launch.Program) (done func(), ex *keeper.ErrExec) {
	if r.keeper.launch.SharingOf(n.Exec) == "" {
		return func() {}, nil
	}
	r.holdPID1()
	m := r.keeper.member(r.key.member)
	m.mu.Lock()
	defer m.mu.Unlock()
	return r.keeper.isolateLocked(m, n)
}
