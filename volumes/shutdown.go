package volumes

import (
	"errors"
	"maps"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// At a host's shutdown, the members stop after the daemon, so nothing reports their ends to the log. A file on the node
// stands in for it.

// shutdownName is that file in Options.Home.
const shutdownName = "ended-runs"

// shutdownNote has the epochs that EndAll has marked as ended, by noteKey.
type shutdownNote map[string]uint64

// noteKey includes the cluster, because an adoption by another one resets the epoch.
func noteKey(m Marker) string { return m.ClusterID + "/" + m.UID }

func (n shutdownNote) markOf(v place) spec.RunMark {
	epoch, isNoted := n[noteKey(v.marker)]
	return spec.RunMark{Epoch: epoch, Ended: isNoted}
}

// shutdownNote reads the note, which an imported unit can change at any time. Without a note, members start unchecked.
func (p *Pool) shutdownNote() (note shutdownNote) {
	if p.opts.Home == "" {
		return nil
	}
	home, err := p.disk.openBase(p.opts.Home)
	if err == nil {
		defer home.close()
		err = p.disk.readRecord(home, shutdownName, &note)
	}
	if ignoreMissing(err) != nil {
		p.log.Warn("cannot check whether volumes were copied before the last shutdown", "err", err)
	}
	return note
}

// EndAll is End for all running members, just before they are stopped without a daemon. If only is not "", it has the
// NAMESPACE/NAME of the one member that stops.
func (ps *Pools) EndAll(only string) error { return ps.endRuns(only, ps.running) }

// EndShutdown is EndAll for a member that shuts itself down, and may have exited a moment ago.
func (ps *Pools) EndShutdown(member string) error { return ps.endRuns(member, inUse) }

// endRuns marks the volumes that choose returns.
func (ps *Pools) endRuns(only string, choose func([]Found) []Found) error {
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

	// An earlier mark stays while its volume may exist, because the log may never learn of it.
	earlier, note := first.shutdownNote(), shutdownNote{}
	maps.Copy(note, earlier)
	if failures == nil {
		exists := map[string]bool{}
		for _, f := range all {
			exists[noteKey(f.Marker)] = true
		}
		maps.DeleteFunc(note, func(key string, _ uint64) bool { return !exists[key] })
	}

	stopping := xslices.Filter(all, func(f Found) bool { return only == "" || memberOf(f) == only })
	for _, f := range choose(stopping) {
		isMarked, err := ps.Of(f.Class).End(f.Claim(), f.Epoch, true)
		if failures = errors.Join(failures, err); isMarked {
			note[noteKey(f.Marker)] = f.Epoch
		}
	}
	if maps.Equal(note, earlier) {
		return failures
	}
	return errors.Join(failures, first.disk.writeRecord(home, shutdownName, note))
}

func memberOf(f Found) string {
	return f.Namespace + "/" + spec.MemberName(f.Marker.Set, f.Marker.Ordinal)
}

// inUse returns the volumes on which members can run.
func inUse(all []Found) []Found {
	return xslices.Filter(all, func(f Found) bool { return f.Place == PlaceLive && !f.Foreign && !f.Abandoned })
}

// running returns the volumes whose member runs. Only one volume of a member has its locks, but all have its epoch.
func (ps *Pools) running(all []Found) []Found {
	type run struct {
		cluster string
		epoch   uint64
		member  string
	}
	runOf := func(f Found) run { return run{f.Marker.ClusterID, f.Epoch, memberOf(f)} }

	runs := map[run]bool{}
	live := inUse(all)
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
