package agent

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
)

// staleHold bounds how long a stale member blocks all starts: one that cannot be stopped must not keep the others down.
const staleHold = time.Minute

// noteStale updates the list of stale members.
func (a *Agent) noteStale(v *state.View, now time.Time, dirty map[reconcile.Key]bool, fresh reconcile.Fresh) {
	if !fresh.Caught {
		return // an old View lacks members that do belong here
	}

	check := func(k reconcile.Key) {
		r := a.members[k]
		m := v.Member(k.Namespace, k.Set, k.Ordinal)
		if fresh.Forgotten {
			m = nil
		}
		switch _, known := a.stale[k]; {
		case r == nil || len(r.table) == 0 || !reconcile.HasStale(m, a.opts.Node, r.table),
			!fresh.Forgotten && reconcile.Orphan(&v.Cluster, m, r.table, r.disowned) != 0:
			delete(a.stale, k)
		case !known:
			a.stale[k] = now
			a.log.Warn("stopping a member that the cluster no longer expects on this node. Other members will not start until it has stopped",
				"namespace", k.Namespace, "member", k.Name())
		}
	}

	if !a.lastFresh.Caught || fresh.Forgotten != a.lastFresh.Forgotten {
		for k := range a.members {
			check(k)
		}
		return
	}
	for k := range dirty {
		check(k)
	}
	for k := range a.stale {
		check(k)
	}
}

// staleHolds returns for how long stale members still block all starts.
func (a *Agent) staleHolds(now time.Time) (left time.Duration) {
	for _, since := range a.stale {
		left = max(left, since.Add(staleHold).Sub(now))
	}
	return left
}
