package volumes

import (
	"context"
	"errors"
	"path/filepath"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// At a host's shutdown, the members stop after the daemon, so nothing reports their ends to the log. A note in Options.Home stands
// in for the log. The note is a run mark too, so a full disk does not prevent it:
//
//	0.running   no shutdown is noted. A start creates this file.
//	7.running   BeginStop has found epoch 7 running.
//	7.stopped   FinishStop has marked the end of epoch 7 in the volume.
const notesName = "runs"

// formerNotesName is the file in which release 0.8.0 noted the ended epochs, by CLUSTER/UID.
const formerNotesName = "ended-runs"

// noteName includes the cluster, because an adoption by another one resets the epoch.
func noteName(m Marker) string { return m.ClusterID + "." + m.UID }

// notedRun returns a volume's note. Without a readable one, only the log decides whether a directory is current.
func (p *Pool) notedRun(m Marker) spec.RunMark {
	var noted []spec.RunMark
	var former map[string]uint64
	home, err := p.disk.openBase(p.opts.Home)
	if err == nil {
		defer home.close()
		noted, err = p.disk.readRunMarks(home, filepath.Join(notesName, noteName(m)))
		err = errors.Join(err, ignoreMissing(p.disk.readRecord(home, formerNotesName, &former)))
	}
	if ignoreMissing(err) != nil {
		p.log.Warn("cannot check whether volumes were copied before the last shutdown", "err", err)
	}

	epoch, hasEnded := former[m.ClusterID+"/"+m.UID]
	return newestOf(append(noted, spec.RunMark{Epoch: epoch, Ended: hasEnded})...)
}

func (p *Pool) noteRun(m Marker, run spec.RunMark) error {
	return p.inNotes(func(notes *folder) error { return p.disk.writeRunMark(notes, noteName(m), run) })
}

// reserveNote creates a volume's note while there is space for it. A member can run without one, so a failure is only logged.
func (p *Pool) reserveNote(m Marker) {
	err := p.inNotes(func(notes *folder) error {
		if noted, err := p.disk.readRunMarks(notes, noteName(m)); len(noted) > 0 || err != nil {
			return err
		}
		return p.disk.writeRunMark(notes, noteName(m), spec.RunMark{})
	})
	if err != nil {
		p.log.Warn("cannot prepare the note of a shutdown, which will therefore need free space", "volume", m.Name, "err", err)
	}
}

// dropNote deletes the note of a volume that no longer exists.
func (p *Pool) dropNote(ctx context.Context, m Marker) error {
	return p.inNotes(func(notes *folder) error {
		return p.clear(ctx, notes, func(name string) bool { return name == noteName(m) })
	})
}

// inNotes calls f with the directory of all notes. It does nothing for a pool without a home.
func (p *Pool) inNotes(f func(notes *folder) error) error {
	home, err := p.disk.openBase(p.opts.Home)
	if err != nil {
		return ignoreMissing(err)
	}
	defer home.close()
	notes, err := p.disk.openOrMake(home, notesName, 0o755)
	if err != nil {
		return err
	}
	defer notes.close()
	return ignoreMissing(f(notes)) // a unit and its host can stop at the same time, and the other stop has renamed the note
}

// BeginStop notes which members run, just before they are stopped without a daemon. If only is not "", it has the
// NAMESPACE/NAME of the one member that stops.
func (ps *Pools) BeginStop(only string) error {
	all, failures := ps.inUse(only)
	running := ps.running(all)
	for _, f := range all {
		switch p := ps.Of(f.Class); {
		case running[runOf(f)]:
			failures = errors.Join(failures, p.noteRun(f.Marker, spec.RunMark{Epoch: f.Epoch}))
		case ps.isStopping(f): // an earlier stop did not finish. A mark now would outdate the copies that were made since.
			failures = errors.Join(failures, p.noteRun(f.Marker, spec.RunMark{}))
		}
	}
	return failures
}

func (ps *Pools) isStopping(f Found) bool {
	return ps.Of(f.Class).notedRun(f.Marker) == spec.RunMark{Epoch: f.Epoch}
}

// FinishStop is End for the runs that BeginStop has found. It must follow their exits, because a server writes until then.
func (ps *Pools) FinishStop(only string) error {
	all, err := ps.inUse(only)
	return errors.Join(err, ps.endRuns(xslices.Filter(all, ps.isStopping)))
}

// EndShutdown is End for a member that has just shut itself down.
func (ps *Pools) EndShutdown(member string) error {
	all, err := ps.inUse(member)
	return errors.Join(err, ps.endRuns(all))
}

// endRuns needs no deadline for its marks, because its process exits when the stop returns.
func (ps *Pools) endRuns(all []Found) (failures error) {
	for _, f := range all {
		p := ps.Of(f.Class)
		isMarked, err := p.End(context.Background(), f.Claim(), f.Epoch, true)
		if isMarked {
			err = errors.Join(err, p.noteRun(f.Marker, spec.RunMark{Epoch: f.Epoch, Ended: true}))
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// inUse returns the volumes on which the stopping members can run, even after an error in one pool.
func (ps *Pools) inUse(only string) (all []Found, failures error) {
	for _, p := range ps.all {
		found, err := p.List()
		all, failures = append(all, found...), errors.Join(failures, err)
	}
	return xslices.Filter(all, func(f Found) bool {
		isLive := f.Place == PlaceLive && !f.Foreign && !f.Abandoned
		return isLive && f.Epoch > 0 && (only == "" || runOf(f).member == only)
	}), failures
}

// memberRun identifies one run of a member, which can use several volumes.
type memberRun struct {
	cluster, member string
	epoch           uint64
}

func runOf(f Found) memberRun {
	return memberRun{f.Marker.ClusterID, f.Namespace + "/" + spec.MemberName(f.Marker.Set, f.Marker.Ordinal), f.Epoch}
}

// running returns the runs that are in progress. Only one volume of a member has its locks, but all have its epoch.
func (ps *Pools) running(live []Found) map[memberRun]bool {
	runs := map[memberRun]bool{}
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
	return runs
}
