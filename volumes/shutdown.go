package volumes

import (
	"errors"
	"maps"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// At a host's shutdown, the members stop after the daemon, so nothing reports their ends to the log. Two files in Options.Home
// stand in for it.
const (
	stoppingName = "stopping-runs" // the runs that a stop has found, and has yet to mark
	shutdownName = "ended-runs"    // the runs that it has marked as ended
)

// shutdownNote has the epochs in one of those files, by noteKey.
type shutdownNote map[string]uint64

// noteKey includes the cluster, because an adoption by another one resets the epoch.
func noteKey(m Marker) string { return m.ClusterID + "/" + m.UID }

func (n shutdownNote) markOf(v place) spec.RunMark {
	epoch, isNoted := n[noteKey(v.marker)]
	return spec.RunMark{Epoch: epoch, Ended: isNoted}
}

// readNote reads a file that an imported unit can change at any time. Without a note, members start unchecked.
func (p *Pool) readNote(name string) (note shutdownNote) {
	if p.opts.Home == "" {
		return nil
	}
	home, err := p.disk.openBase(p.opts.Home)
	if err == nil {
		defer home.close()
		err = p.disk.readRecord(home, name, &note)
	}
	if ignoreMissing(err) != nil {
		p.log.Warn("cannot check whether volumes were copied before the last shutdown", "err", err)
	}
	return note
}

// BeginStop notes which members run, just before they are stopped without a daemon. If only is not "", it has the
// NAMESPACE/NAME of the one member that stops.
func (ps *Pools) BeginStop(only string) error {
	return ps.editNote(stoppingName, only, func(stopping shutdownNote, volumes []Found) error {
		for _, f := range volumes {
			delete(stopping, noteKey(f.Marker))
		}
		for _, f := range ps.running(volumes) {
			stopping[noteKey(f.Marker)] = f.Epoch
		}
		return nil
	})
}

// FinishStop is End for the runs that BeginStop has found. It must follow their exits, because a server writes until then.
func (ps *Pools) FinishStop(only string) error {
	stopping := ps.all[0].readNote(stoppingName)
	err := ps.endRuns(only, func(f Found) bool {
		epoch, wasRunning := stopping[noteKey(f.Marker)]
		return wasRunning && epoch == f.Epoch
	})

	// The note must forget those runs, or a later call would mark a clone of the disk.
	return errors.Join(err, ps.BeginStop(only))
}

// EndShutdown is End for a member that has just shut itself down.
func (ps *Pools) EndShutdown(member string) error {
	return ps.endRuns(member, func(Found) bool { return true })
}

func (ps *Pools) endRuns(only string, wasRunning func(Found) bool) error {
	return ps.editNote(shutdownName, only, func(ended shutdownNote, volumes []Found) (failures error) {
		for _, f := range xslices.Filter(volumes, wasRunning) {
			isMarked, err := ps.Of(f.Class).End(f.Claim(), f.Epoch, true)
			if failures = errors.Join(failures, err); isMarked {
				ended[noteKey(f.Marker)] = f.Epoch
			}
		}
		return failures
	})
}

// editNote calls edit with a note and the volumes on which the stopping members can run, and saves the result even after an error.
func (ps *Pools) editNote(name, only string, edit func(shutdownNote, []Found) error) error {
	first := ps.all[0]
	home, err := first.disk.openBase(first.opts.Home)
	if err != nil {
		return ignoreMissing(err)
	}
	defer home.close()
	unlock, err := home.lockDir(writerPatience) // several units can stop at the same time
	if err != nil {
		return err
	}
	defer unlock()

	var all []Found
	var failures error
	for _, p := range ps.all {
		found, err := p.List()
		all, failures = append(all, found...), errors.Join(failures, err)
	}

	// An earlier entry stays while its volume may exist, because the log may never learn of it.
	earlier, note := first.readNote(name), shutdownNote{}
	maps.Copy(note, earlier)
	if failures == nil {
		exists := map[string]bool{}
		for _, f := range all {
			exists[noteKey(f.Marker)] = true
		}
		maps.DeleteFunc(note, func(key string, _ uint64) bool { return !exists[key] })
	}

	mayStop := func(f Found) bool { return isInUse(f) && (only == "" || memberOf(f) == only) }
	failures = errors.Join(failures, edit(note, xslices.Filter(all, mayStop)))
	if maps.Equal(note, earlier) {
		return failures
	}
	return errors.Join(failures, first.disk.writeRecord(home, name, note))
}

func memberOf(f Found) string {
	return f.Namespace + "/" + spec.MemberName(f.Marker.Set, f.Marker.Ordinal)
}

func isInUse(f Found) bool { return f.Place == PlaceLive && !f.Foreign && !f.Abandoned }

// running returns the volumes whose member runs. Only one volume of a member has its locks, but all have its epoch.
func (ps *Pools) running(live []Found) []Found {
	type run struct {
		cluster string
		epoch   uint64
		member  string
	}
	runOf := func(f Found) run { return run{f.Marker.ClusterID, f.Epoch, memberOf(f)} }

	runs := map[run]bool{}
	for _, f := range live {
		err := ps.Of(f.Class).withLocked(f.Claim(), func(volumeDir *folder, _ place) error {
			free, err := ps.Of(f.Class).takeLocks(volumeDir)
			if err == nil {
				free()
			}
			return err
		})
		runs[runOf(f)] = runs[runOf(f)] || errors.Is(err, ErrInUse)
	}
	return xslices.Filter(live, func(f Found) bool { return runs[runOf(f)] })
}
