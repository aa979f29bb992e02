package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/proc"
)

// giveUp is Client.GiveUp.
func (k *Keeper) giveUp(name string, epoch uint64, locks []string) error {
	if err := (key{name, "main"}).check(); err != nil {
		return err
	}
	if err := checkLockPaths(locks); err != nil {
		return err
	}

	m := k.member(name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.givenUpErr != nil {
		return fmt.Errorf("%w: cannot read the abandoned epochs of %s: %v", keeper.ErrInternal, name, m.givenUpErr)
	}
	if epoch <= m.givenUp {
		return nil
	}

	// Nothing may be running in this epoch or a lower one. First check the processes and Runs that have a record.
	hasLaterEpoch := false // a higher epoch was started here, and may own the running processes
	for _, p := range m.procs {
		if err := p.mayGiveUp(epoch); err != nil {
			return err
		}
		hasLaterEpoch = hasLaterEpoch || (p.recordErr == nil && p.start.Epoch > epoch)
	}
	if err := m.runsLeft(); err != nil {
		return err
	}

	// A record may have been lost, so also check the member's whole cgroup and its locks.
	if k.cgroups != nil && !hasLaterEpoch {
		full, err := cgroup.Populated(k.cgroups.member(name))
		if err != nil {
			return err
		}
		if full { // processes without a record
			procs, err := cgroup.ProcsBelow(k.cgroups.member(name))
			if err != nil {
				return err
			}
			if len(procs) > 0 {
				return fmt.Errorf("%w: the cgroup of %s still contains %s", keeper.ErrBusy, name, proc.List(procs))
			}
			return fmt.Errorf("%w: the cgroup of %s is not empty", keeper.ErrBusy, name)
		}
	}
	if !hasLaterEpoch {
		own := slices.DeleteFunc(slices.Clone(k.foundLocks[keeper.FileName(name)]), missing)
		for _, path := range append(own, locks...) {
			if err := mustBeFree(name, path); err != nil {
				return err
			}
		}
		if err := m.disconnect(k); err != nil {
			return err
		}
		k.endLingeringPID1Locked(m)
	}

	if err := k.forwarder.Retire(name, epoch); err != nil {
		return err
	}

	// Save the epoch before reporting it, so that no later keeper starts it.
	if err := k.mustOwnDir(); err != nil {
		return err
	}
	if err := m.saveGivenUp(k, epoch); err != nil {
		return err
	}
	m.givenUp = epoch
	k.table.gaveUp(epoch)
	return nil
}

// locksByMember lists the lock files in the keeper's own directory, by the file name of their member. An earlier
// keeper's process may hold one without having a record.
func (f files) locksByMember() (map[string][]string, error) {
	entries, err := os.ReadDir(f.locks())
	paths := map[string][]string{}
	for _, e := range entries {
		member, _, _ := strings.Cut(e.Name(), "@")
		paths[member] = append(paths[member], filepath.Join(f.locks(), e.Name()))
	}
	return paths, err
}

// mayGiveUp returns an error if the cgroup or the lock shows that the process may still run in this epoch or a lower
// one.
func (p *process) mayGiveUp(epoch uint64) error {
	if p.recordErr == nil && p.start.Epoch > epoch {
		return nil
	}
	if !p.status.Gone() || p.main != nil {
		return fmt.Errorf("%w: %s is %s in epoch %d", keeper.ErrBusy, p.key.label(), p.status.State, p.start.Epoch)
	}
	l, err := p.leftovers()
	if err != nil {
		return err
	}
	if !l.none() {
		return fmt.Errorf("%w: %s: %s", keeper.ErrBusy, p.key.label(), l)
	}
	untraceable := p.recordErr != nil && p.start.Lock == "" && p.keeper.cgroups == nil
	if untraceable {
		return fmt.Errorf("%w: cannot determine whether %s is running, because its record is unreadable: %v",
			keeper.ErrBusy, p.key.label(), p.recordErr)
	}
	return mustBeFree(p.key.label(), p.lockPath())
}

// mustBeFree returns ErrBusy, naming what, while the lock at path is held.
func mustBeFree(what, path string) error {
	free, err := lockFree(path)
	if err == nil && !free {
		err = fmt.Errorf("%w: the lock of %s (%s) is held by %s", keeper.ErrBusy, what, path, holderText(path))
	}
	return err
}

// forget is Client.Forget. It removes the lock file only if that is in the keeper's directory.
func (k *Keeper) forget(member, process string) error {
	p, err := k.lockProcess(member, process)
	if errors.Is(err, keeper.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	defer p.member.mu.Unlock()

	if err := p.mayGiveUp(^uint64(0)); err != nil {
		return err
	}

	p.cancelTimers()
	p.unfence()
	if err := k.journal.remove(k.files.record(p.key), k.files.execRecord(p.key)); err != nil {
		return err
	}
	if err := os.Remove(k.files.defaultLock(p.key)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	delete(p.member.procs, process)
	k.endIdlePID1Locked(p.member)
	k.table.remove(p.key)
	return nil
}

func (m *member) saveGivenUp(k *Keeper, epoch uint64) error {
	if err := k.journal.put(k.files.epoch(m.name), &giveUp{Version: firstVersion, Member: m.name, Epoch: epoch}); err != nil {
		return fmt.Errorf("cannot record epoch %d of %s as abandoned: %w", epoch, m.name, err)
	}
	return nil
}
