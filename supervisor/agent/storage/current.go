package storage

import (
	"errors"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
	"supd/volumes"
)

// reportRun tells the log that a volume's directory must have this mark from now on.
func (o *Options) reportRun(vol *state.Volume, mark spec.RunMark) {
	if !o.Views.View().Supports(state.RunMarks) {
		return
	}
	r := volumeReport(vol, state.VolumeRan, "", nil)
	r.Run = mark
	o.Reporter.Volume(r)
}

// endRunWait bounds the wait for a stop's marks, because a hung disk must not hold up a failover.
const endRunWait = 300 * time.Millisecond

// EndRun records the end of the step's epoch in the member's volumes. wasRunning is as for Pool.End. If a mark cannot be
// written, the next start merely has less to check.
func (mb *Member) EndRun(wasRunning bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, vol := range mb.part.Volumes {
			mb.endRun(vol, wasRunning)
		}
	}()

	select {
	case <-done:
	case <-time.After(endRunWait):
	}
}

func (mb *Member) endRun(vol *state.Volume, wasRunning bool) {
	end := spec.RunMark{Epoch: mb.step.Epoch, Ended: true}
	if vol.Node != mb.opts.Node || (!wasRunning && !vol.Run.Before(end)) {
		return
	}

	c := claimMade(mb.part, vol.Template)
	isMarked, err := mb.opts.Pools.For(c).End(c, end.Epoch, wasRunning)
	if err != nil && !errors.Is(err, volumes.ErrMissing) && !errors.Is(err, volumes.ErrAbandoned) { // a start reports those two
		mb.opts.Logger.Warn("failed to record a stop in the volume", "namespace", vol.Namespace, "volume", vol.Name(), "err", err)
	}
	if isMarked {
		mb.opts.reportRun(vol, end)
	}
}

// findReplaced reports, when due, the running members whose directory has been replaced with a copy.
func (t *trash) findReplaced(v *state.View, now time.Time) {
	if now.Before(t.replacedAt) || !v.Supports(state.RunMarks) {
		return
	}

	isHere := func(vol *state.Volume) bool {
		return vol.Node == t.opts.Node && vol.StorageClass == t.pool.Class() && vol.Phase == spec.VolumeBound
	}
	for _, vol := range t.bound.find(v, isHere) {
		if err := t.checkReplaced(v, vol); err != nil { // the checks of the pool report a missing disk
			t.opts.Logger.Debug("failed to check whether a volume was replaced", "namespace", vol.Namespace, "volume", vol.Name(), "err", err)
		}
	}
	t.replacedAt = nextScan(now)
}

func (t *trash) checkReplaced(v *state.View, vol *state.Volume) error {
	epoch := t.opts.Reporter.RunningEpoch(reconcile.Key{Namespace: vol.Namespace, Set: vol.Set, Ordinal: vol.Ordinal})
	if epoch == 0 {
		return nil
	}
	c := ClaimOf(&v.Cluster, vol)
	isCopy, err := t.pool.IsCopy(c, epoch)
	if err != nil {
		return err
	}
	dir, err := t.pool.Where(c)
	if err != nil {
		return err
	}

	switch {
	case isCopy:
		t.opts.reportRun(vol, spec.RunMark{Epoch: epoch, Ended: true})
		t.opts.Reporter.Volume(volumeReport(vol, state.VolumeTrouble, "", failure.Newf(spec.ReasonVolumeOutdated,
			"%s is a copy, and member %s still writes to the directory that it was started with. Stop the member, and copy that directory again",
			dir.VolumeDir, vol.Member())))
	case vol.Reason == spec.ReasonVolumeOutdated:
		t.opts.Reporter.Volume(volumeReport(vol, state.VolumeMade, dir.Data, nil))
	}
	return nil
}
