package agent

import (
	"context"
	"time"

	"supd/raftstore/state"
)

// A recovered cluster has lost part of its log. Members that were started in that part may still be running, and are
// called orphans. Their node reports them and the log adopts them as they are. Only those not adopted are stopped.

// orphanFor limits how long a node waits for the log to adopt a reported orphan.
const orphanFor = 10 * time.Second

// loadOrphan returns this node's record of a start that the log has lost, or nil.
func (j job) loadOrphan(_ context.Context) (*state.RunningMember, error) {
	saved, err := j.disk.Load()
	if err != nil || saved.Start == nil || saved.Start.Epoch != j.step.Epoch {
		return nil, err
	}
	return saved.Start, nil
}

// takeOrphan queues the report of an orphan, or disowns it if its start is not on record.
func (a *Agent) takeOrphan(r *runtime, epoch uint64, start *state.RunningMember) {
	if start == nil {
		r.disowned = epoch
		return
	}
	r.orphan = epoch
	a.reporter.Orphan(r.key, start)
}

// checkOrphan disowns a reported orphan that the log has not adopted in time.
func (a *Agent) checkOrphan(r *runtime, now time.Time) {
	if r.orphan == 0 {
		return
	}
	if m := r.part.Member; m != nil && m.Epoch >= r.orphan {
		r.orphan = 0
		a.reporter.Orphan(r.key, nil)
		return
	}

	at := a.reporter.OrphanReportedAt(r.key)
	switch {
	case at.IsZero():
		r.wake(now, now.Add(time.Second))
	case now.Before(at.Add(orphanFor)):
		r.wake(now, at.Add(orphanFor))
	default:
		r.disowned, r.orphan = r.orphan, 0
		a.reporter.Orphan(r.key, nil)
		r.wake(now, now.Add(time.Millisecond))
	}
}
