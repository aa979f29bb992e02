package storage

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/spec"
)

// A member can write to its abandoned directory through a saved path if the node cannot mount, or if release 0.3.0
// started it. The directory then looks like an old copy, but has the newest data.

const (
	scanPeriod = 5 * time.Second
	// scanShare keeps the checks to one part in this many of the time, however many volumes there are.
	scanShare = 1000
	scanLimit = time.Minute
)

// findOldWrites reports, when due, the abandoned directories that have been written to since their member left them.
func (t *trash) findOldWrites(v *state.View, now time.Time) {
	if now.Before(t.oldWritesAt) {
		return
	}

	unreported := func(vol *state.Volume) bool {
		return vol.Node == t.opts.Node && vol.StorageClass == t.pool.Class() && vol.Phase == spec.VolumeAbandoned && vol.Reason == ""
	}
	for _, vol := range t.abandoned.find(v, unreported) {
		if err := t.checkOldWrites(v, vol); err != nil {
			// The directory may have been abandoned because it is missing or damaged.
			t.opts.Logger.Debug("failed to check an abandoned volume for writes", "namespace", vol.Namespace, "volume", vol.Name(), "err", err)
		}
	}
	t.oldWritesAt = nextScan(now)
}

// nextScan returns when to repeat a check of many volumes that has just ended.
func nextScan(began time.Time) time.Time {
	return time.Now().Add(min(max(scanPeriod, time.Since(began)*scanShare), scanLimit))
}

func (t *trash) checkOldWrites(v *state.View, old *state.Volume) error {
	current, here := v.Volume(old.Namespace, old.ClaimName()), v.Node(old.Node)
	if !old.Marked || current == nil || here == nil {
		return nil
	}

	// A member on another node can reach the directory only in a development cluster without mounts. Its old process may
	// have written after the mark, if this node was lost.
	there := v.Node(current.Node)
	reachable := there == here || (there != nil && there.Machine == here.Machine && there.WhyPathsChange() != "")
	if !reachable {
		return nil
	}

	claim := ClaimOf(&v.Cluster, old)
	since, err := t.pool.AbandonedAt(claim)
	if err != nil {
		return err
	}
	if current.CreatedAt.After(since) {
		since = current.CreatedAt
	}
	file, err := t.pool.WrittenSince(claim, since)
	if file != "" {
		t.opts.Reporter.Volume(volumeReport(old, state.VolumeTrouble, "", failure.Newf(spec.ReasonOldVolumeWritten,
			"%q was modified after the volume was abandoned. If member %s has saved that path, this volume has data that %s lacks",
			file, old.Member(), current.Name())))
	}
	return err
}
