package storage

import (
	"context"
	"errors"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/sys/retry"
	"supd/volumes"
)

// trash releases the volumes of one pool, one at a time.
type trash struct {
	due   volumeFilter // the volumes of withWork
	opts  Options
	pool  *volumes.Pool
	sizes *sizes

	// Only its goroutine touches what follows. The maps are by uid.
	busyUntil map[string]time.Time
	failures  map[string]int

	found   string    // the recovery that findUnknown last ran for
	findAt  time.Time // earliest retry of findUnknown
	checkAt time.Time // next check of the pool
	writeAt time.Time // next test write

	sweepAt            time.Time // next run of sweepLeftovers
	oldLayers, oldLogs leftovers

	strayed string    // the cluster and the import that findStrays last ran for
	strayAt time.Time // earliest retry of findStrays

	oldWritesAt time.Time    // next run of findOldWrites
	abandoned   volumeFilter // the volumes that it checks

	replacedAt time.Time    // next run of findReplaced
	bound      volumeFilter // the volumes that it checks
}

// The pool's disk may be mounted, or lost, at any time.
const (
	poolCheckPeriod  = time.Minute
	poolRetryPeriod  = 5 * time.Second
	writeCheckPeriod = 10 * time.Second
)

// copyEndPoll is how often a discarded copy is checked while its job is ending.
const copyEndPoll = 100 * time.Millisecond

// importCheckPeriod is how soon findStrays notices an import, which another process carries out.
const importCheckPeriod = time.Second

// checkPool checks, when due, whether the pool is available, and returns the time until the next check.
func (t *trash) checkPool(now time.Time) time.Duration {
	if !now.Before(t.checkAt) {
		t.pool.Look()
		t.checkAt = now.Add(poolCheckPeriod)
		if t.pool.Trouble() != "" || t.pool.Class() != "" {
			t.checkAt = now.Add(poolRetryPeriod)
		}
	}
	if !now.Before(t.writeAt) {
		t.pool.CheckWrites()
		t.writeAt = now.Add(writeCheckPeriod)
	}
	return t.checkAt.Sub(now)
}

func (t *trash) run(ctx context.Context) {
	for ctx.Err() == nil {
		if t.opts.Lease.WhyForgotten() != "" {
			t.markAll(ctx)
			t.strayed = "" // the log has dropped this node's unfinished copies
			for t.opts.Lease.WhyForgotten() != "" && retry.Pause(ctx, time.Second) {
			}
			continue
		}

		changed := t.opts.Views.Changed()
		v, now := t.opts.Views.View(), time.Now()
		sleep := min(t.checkPool(now), importCheckPeriod)
		ready := t.opts.Lease.Fresh(v)
		fresh := ready.Caught && !ready.Forgotten
		if fresh {
			t.scan(ctx, v, now)
		} else {
			sleep = 100 * time.Millisecond
		}

		seen := map[string]bool{}
		work, users := t.withWork(v), userSearch{opts: &t.opts, view: v}
		for i, vol := range work {
			if !fresh {
				break
			}
			step := reconcile.DiffVolume(vol)
			seen[vol.UID] = true
			if t.opts.Copying(vol.UID) {
				sleep = min(sleep, copyEndPoll)
				continue
			}
			if wait := t.busyUntil[vol.UID].Sub(now); wait > 0 {
				sleep = min(sleep, wait)
				continue
			}

			err := checkUnshared(vol, v.SharingDirectory(vol))
			if err == nil {
				err = users.checkUnused(ctx, work[i:])
			}
			if err == nil {
				err = t.do(ctx, v, *step)
			}
			if ctx.Err() != nil {
				return
			}
			sleep = min(sleep, t.note(*step, err))
		}

		for uid := range t.failures {
			if fresh && !seen[uid] {
				delete(t.failures, uid)
				delete(t.busyUntil, uid)
			}
		}

		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(sleep):
		}
	}
}

// scan searches the pool for what the log does not know. The pool in the data directory also sweeps the rest of that directory.
func (t *trash) scan(ctx context.Context, v *state.View, now time.Time) {
	if !mayReport(v, t.pool.Class()) {
		return
	}
	t.findUnknown(v, now)
	t.findStrays(ctx, v, now)
	t.findOldWrites(v, time.Now())
	t.findReplaced(v, time.Now())
	if t.pool.Class() == "" {
		t.sweepLeftovers(v, now)
	}
}

// handles reports whether a volume is in the pool. The pool in the data directory reports those whose class is not configured.
func (t *trash) handles(vol *state.Volume) bool {
	if vol.Node != t.opts.Node {
		return false
	}
	isConfigured := slices.Contains(t.opts.Pools.All(), t.opts.Pools.Of(vol.StorageClass))
	return vol.StorageClass == t.pool.Class() || (!isConfigured && t.pool.Class() == "")
}

// withWork returns the pool's volumes for which DiffVolume has a step.
func (t *trash) withWork(v *state.View) []*state.Volume {
	return t.due.find(v, func(vol *state.Volume) bool { return t.handles(vol) && reconcile.DiffVolume(vol) != nil })
}

func (t *trash) do(ctx context.Context, v *state.View, s reconcile.VolumeStep) error {
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	c := ClaimOf(&v.Cluster, s.Volume)
	pool := t.opts.Pools.For(c)
	switch s.Do {
	case state.VolumeTrashed:
		t.sizes.beforeTrash(ctx, v, s.Volume)
		return unlessLost(s.Volume, pool, c, pool.Trash(c))
	case state.VolumeRestored:
		return pool.Restore(c)
	case state.VolumeMarked:
		return pool.Abandon(c, "abandoned by an operator at "+s.Volume.AbandonedAt.Format(time.RFC3339))
	default:
		if err := unlessLost(s.Volume, pool, c, pool.Empty(ctx, c)); err != nil {
			return err
		}
		return t.opts.forgetMade(c.UID)
	}
}

// unlessLost drops the error of a release whose directory an administrator has given up, by abandoning the volume or by replacing the
// disk of its class. Find fails unless the class has its accepted disk. If the directory returns, it is found again.
func unlessLost(vol *state.Volume, pool *volumes.Pool, c volumes.Claim, err error) error {
	mayBeGivenUp := c.Class != "" || !vol.AbandonedAt.IsZero()
	if !mayBeGivenUp || !errors.Is(err, volumes.ErrMissing) {
		return err
	}
	if _, exists, findErr := pool.Find(c); exists || findErr != nil {
		return err
	}
	return nil
}

// lastUse adds to r when an abandoned directory was last used. An operator needs that to choose between two.
func (t *trash) lastUse(r *state.VolumeReport) {
	f, ok, err := t.pool.Find(volumes.Claim{UID: r.UID})
	if err != nil {
		t.opts.Logger.Warn("failed to determine when the volume was last used", "namespace", r.Namespace, "volume", r.Name, "err", err)
	}
	if ok {
		r.Epoch = f.Epoch
		r.UsedAt = f.UsedAt
		r.Path = f.Data()
	}
}

// note reports the outcome of a step and returns the time until the next check.
func (t *trash) note(s reconcile.VolumeStep, err error) time.Duration {
	uid := s.Volume.UID
	if err == nil {
		// The step may be repeated until the log has recorded it. That is safe, because all steps are idempotent.
		delete(t.failures, uid)
		delete(t.busyUntil, uid)
		r := volumeReport(s.Volume, s.Do, "", nil)
		if s.Do == state.VolumeMarked {
			t.lastUse(&r)
		}
		t.opts.Reporter.Volume(r)
		return time.Minute
	}

	f := failure.Of(err)
	t.failures[uid]++
	wait := retry.Backoff(t.failures[uid], time.Second, time.Minute)
	t.busyUntil[uid] = time.Now().Add(wait)
	if t.failures[uid] == 1 {
		t.opts.Logger.Warn("failed to release volume, will retry", "namespace", s.Volume.Namespace,
			"volume", s.Volume.Name(), "step", s.Do, "reason", f.Reason, "err", err)
	}
	t.opts.Reporter.Volume(volumeReport(s.Volume, state.VolumeTrouble, "", f))
	return wait
}

// markAll marks every directory of a forgotten node as abandoned. It retries until it succeeds or the node is
// unforgotten.
func (t *trash) markAll(ctx context.Context) {
	mark := func(why string) error { return t.pool.AbandonAll("its node was forgotten: " + why) }
	for failures := 1; ctx.Err() == nil; failures++ {
		err := t.opts.Lease.WhileForgotten(mark)
		if err == nil {
			return
		}
		if failures == 1 {
			t.opts.Logger.Warn("failed to mark the volumes of this forgotten node as abandoned, will retry", "err", err)
		}
		retry.Pause(ctx, retry.Backoff(failures, time.Second, time.Minute))
	}
}
