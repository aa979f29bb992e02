package storage

import (
	"context"
	"errors"
	"slices"
	"sync"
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

// These limits bound the wait for a stop's marks, so that a hung disk cannot block the stop.
const (
	markWait         = 10 * time.Second
	failoverMarkWait = 300 * time.Millisecond
)

// mayPrecedeCopy reports whether an administrator has stopped the member until further notice.
func (mb *Member) mayPrecedeCopy() bool {
	lastingStops := []state.StopReason{state.WhyRequested, state.WhyDrain, state.WhyShutdown}
	return slices.Contains(lastingStops, state.StopReason(mb.step.Why))
}

// markLimit is short while clients wait for another primary. An administrator's stop is the exception, because a copy may follow.
func (mb *Member) markLimit() time.Duration {
	standing := mb.part.Duty.Standing
	if standing == state.IsDeposed || (standing == state.IsPrimary && !mb.mayPrecedeCopy()) {
		return failoverMarkWait
	}
	return markWait
}

// EndRun marks the end of the step's epoch in the member's volumes. wasRunning is as for Pool.End.
//
// An administrator may begin a copy as soon as the stop is reported, and that copy has all of the data. So the log never learns of
// a mark that was written later, because the copy would lack that mark and be refused.
func (mb *Member) EndRun(wasRunning bool) {
	m := mb.part.Member
	if isReported := m != nil && m.Epoch == mb.step.Epoch && m.Ended(); isReported && !wasRunning {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), mb.markLimit())
	defer cancel()

	var marking sync.WaitGroup // only one of the volumes' disks may hang
	for _, vol := range mb.part.Volumes {
		marking.Go(func() { mb.endRun(ctx, vol, wasRunning) })
	}
	marking.Wait()
}

// endRun returns when ctx ends, even if the disk hangs.
func (mb *Member) endRun(ctx context.Context, vol *state.Volume, wasRunning bool) {
	end := spec.RunMark{Epoch: mb.step.Epoch, Ended: true}
	if vol.Node != mb.opts.Node || (!wasRunning && !vol.Run.Before(end)) {
		return
	}

	var isMarked bool
	done := make(chan error, 1)
	go func() {
		var err error
		c := claimMade(mb.part, vol.Template)
		isMarked, err = mb.opts.Pools.For(c).End(ctx, c, end.Epoch, wasRunning)
		done <- err
	}()

	var err error
	select {
	case err = <-done:
		if isMarked {
			mb.opts.reportRun(vol, end)
		}
	case <-ctx.Done():
		err = errors.New("its disk did not store the mark of that stop in time")
	}
	if err == nil || errors.Is(err, volumes.ErrMissing) || errors.Is(err, volumes.ErrAbandoned) { // a start reports those two
		return
	}

	mb.opts.Logger.Warn("failed to record a stop in the volume", "namespace", vol.Namespace, "volume", vol.Name(), "err", err)
	if mb.mayPrecedeCopy() && vol.Reason == "" {
		mb.opts.Reporter.Volume(volumeReport(vol, state.VolumeTrouble, "", failure.Newf(spec.ReasonStopNotMarked,
			"supd would not notice a copy of this volume that was made before member %s stopped: %v", vol.Member(), err)))
	}
}

// reportUsable reports a directory that its member may use.
func (o *Options) reportUsable(vol *state.Volume, dir volumes.Dir) {
	o.Reporter.Volume(volumeReport(vol, state.VolumeMade, dir.Data, nil))
}

// formerMixedReason is the warning that release 0.9.0 stored for a mixed copy. The first check replaces it with a refusal, or ends it.
const formerMixedReason = "MixedCopy"

// findReplaced reports, when due, the running members whose directory has been replaced with a copy. It also reports outdated
// copies, so that an administrator learns of them before any member writes to a new disk.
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
	dir, isCopy, err := t.pool.Examine(ClaimOf(&v.Cluster, vol), epoch)

	// Any other reason comes from a start or a stop, and only the next start ends it.
	mayEnd := vol.Reason == formerMixedReason || vol.Reason == spec.ReasonVolumeOutdated
	switch {
	case errors.Is(err, volumes.ErrOutdated) && (vol.Reason == "" || vol.Reason == formerMixedReason):
		t.opts.Reporter.Volume(volumeReport(vol, state.VolumeTrouble, "", failure.Of(err)))
	case err != nil:
		return err
	case isCopy:
		t.opts.reportRun(vol, spec.RunMark{Epoch: epoch, Ended: true})
		t.opts.Reporter.Volume(volumeReport(vol, state.VolumeTrouble, "", failure.Newf(spec.ReasonVolumeOutdated,
			"%s is a copy, and member %s still writes to the directory that it was started with. Stop the member, and copy that directory again",
			dir.VolumeDir, vol.Member())))
	case mayEnd:
		t.opts.reportUsable(vol, dir)
	}
	return nil
}
