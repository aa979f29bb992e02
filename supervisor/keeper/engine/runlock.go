package engine

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/proc"
)

func (k *Keeper) runLock(run *keeper.Run) string {
	return cmp.Or(run.Lock, k.files.defaultLock(key{run.Member, run.Process}))
}

// startLock checks that a Run that is part of a start may begin, and takes its lock. number identifies the Run.
func (k *Keeper) startLock(run *keeper.Run) (lock int, number uint64, err error) {
	key := key{run.Member, run.Process}
	m := k.member(run.Member)
	m.mu.Lock()
	defer m.mu.Unlock()

	if err := m.mayStart(run.Epoch); err != nil {
		return -1, 0, err
	}
	if p := m.procs[run.Process]; p != nil && !p.status.Gone() && !p.rerunsInit {
		return -1, 0, fmt.Errorf("%w: %s is %s in epoch %d", keeper.ErrBusy, key.label(), p.status.State, p.start.Epoch)
	}
	if k.cgroups != nil {
		procs, err := cgroup.Procs(k.cgroups.process(key))
		if err != nil {
			return -1, 0, err
		}
		if len(procs) > 0 {
			return -1, 0, fmt.Errorf("%w: the cgroup of %s still contains %s", keeper.ErrBusy, key.label(), proc.List(procs))
		}
	}

	if err := k.mustOwnDir(); err != nil {
		return -1, 0, err
	}
	path := k.runLock(run)
	if lock, err = k.takeLock(path); err != nil {
		return -1, 0, err
	}
	if m.runs == nil {
		m.runs = map[string]uint64{}
	}
	m.runs[path] = k.nextRun()
	return lock, m.runs[path], nil
}

// endLeft kills the leftovers that hold the Run's lock, unless the lock has passed to another Run or process.
func (r *activeRun) endLeft() error {
	m := r.keeper.member(r.key.member)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.runs[r.lock] != r.number {
		return nil
	}
	if err := endHolders(r.lock); err != nil {
		return err
	}
	delete(m.runs, r.lock)
	return nil
}

// runsLeft refuses while a Run that was part of a start is not known to be gone. Called with the member's lock held.
func (m *member) runsLeft() error {
	for path := range m.runs {
		free, err := lockFree(path)
		if err != nil {
			return err
		}
		if !free {
			return fmt.Errorf("%w: an init step of %s is still running: %s is held by %s", keeper.ErrBusy, m.name, path, holderText(path))
		}
		delete(m.runs, path)
	}
	return nil
}

// endHolders kills the holders of a lock and waits until it is free. It returns ErrLocked if the lock stays held, for
// example by a process that the keeper cannot see.
func endHolders(path string) error {
	for until := time.Now().Add(cgroup.KillWait); ; {
		free, err := lockFree(path)
		if err != nil || free {
			return err
		}
		holders, err := proc.LockHolders(path)
		for _, s := range holders {
			err = errors.Join(err, proc.Signal(s, unix.SIGKILL))
		}
		if err != nil {
			return err
		}
		if time.Now().After(until) { // not sooner: a dying holder is invisible for a moment
			return fmt.Errorf("%w: %s is held by %s", keeper.ErrLocked, path, holderText(path))
		}
		time.Sleep(leftoverPollFirst) // they exit as soon as they are scheduled
	}
}

// endAux kills the Runs and sessions of an earlier keeper, whose clients have gone.
func (k *Keeper) endAux() error {
	if k.cgroups == nil {
		return nil
	}
	dirs, err := filepath.Glob(filepath.Join(k.cgroups.Root, "*", "*", "aux"))
	if err != nil {
		return err
	}
	var errs []error
	for _, dir := range dirs {
		if err := destroyCgroup(dir); err != nil {
			errs = append(errs, fmt.Errorf("cannot stop a leftover probe, hook or exec session: %w", err))
		}
	}
	return errors.Join(errs...)
}
