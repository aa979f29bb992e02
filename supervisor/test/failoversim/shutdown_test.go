package failoversim

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
)

// shutdownPatience is how long the daemon of a host waits for a handover.
const shutdownPatience = 7 * time.Second

// announceShutdown begins a clean shutdown, which followShutdown continues.
func (w *world) announceShutdown(h *host) {
	if !h.connected() || !h.shutdownAt.IsZero() || !w.view().Supports(state.HostShutdowns) {
		return
	}
	h.shutdownAt = w.now
	w.attempt(h.registration(state.OwnLevel()))
}

// followShutdown turns a host off when its daemon would exit, and registers it again after its boot.
func (w *world) followShutdown(h *host) {
	switch {
	case h.shutdownAt.IsZero():
		if h.connected() && w.view().ShutsDown(h.name) {
			w.attempt(h.registration(state.OwnLevel()))
		}
	case len(w.view().HandoverOf(h.name).Awaited) == 0 || w.now.Sub(h.shutdownAt) > shutdownPatience:
		w.powerOff(h)
	}
}

// checkShutdown checks a command of the planner.
func (w *world) checkShutdown(c state.Command) {
	if promote, ok := c.(*state.Promote); ok && !w.hostOf(promote.Ordinal).shutdownAt.IsZero() {
		w.violate("%s was chosen, although its host is shutting down", spec.MemberName(name, promote.Ordinal))
	}
}

// shutDown begins the shutdowns of some members' hosts at intervals. It returns the longest gap in writes until all are off.
func (w *world) shutDown(t *testing.T, interval time.Duration, ordinals ...int) (gap time.Duration) {
	t.Helper()
	began, lastWrite, acked := w.now, w.now, len(w.acked)
	w.until(t, "the hosts are off", func() bool {
		for i, ordinal := range ordinals {
			if w.now.Sub(began) >= interval*time.Duration(i) {
				w.announceShutdown(w.hostOf(ordinal))
			}
		}
		if len(w.acked) > acked {
			lastWrite, acked = w.now, len(w.acked)
		}
		gap = max(gap, w.now.Sub(lastWrite))
		return !slices.ContainsFunc(ordinals, func(ordinal int) bool { return !w.hostOf(ordinal).off })
	})
	return gap
}

// bootAll also checks that the set recovers without a command.
func (w *world) bootAll(t *testing.T) {
	t.Helper()
	w.wait(t, 3*time.Second)
	for _, h := range w.hosts {
		h.off = false
	}
	w.wait(t, time.Second)
	w.until(t, "the set has recovered", w.protected)
	w.untilWrites(t)
}

func TestAPrimarySwitchesOverBeforeItsHostShutsDown(t *testing.T) {
	t.Parallel()
	for kind, s := range databaseKinds {
		for _, s.members = range []int{2, 3, 5} {
			w := withFloor(t, s)
			gap := w.shutDown(t, 0, 0)
			w.wantPrimary(t, 1)
			if s.members == 2 && w.hostOf(1).database().sync {
				t.Errorf("%s: the host is off, and its vote with it, while commits still wait for its member", kind)
			}
			if gap += w.untilWrites(t); gap > 3*time.Second || len(w.record().Failovers) > 0 || !w.hasEvent("HostShutdown") {
				t.Errorf("%s with %d members: got a gap of %s, want a switchover: %s", kind, s.members, gap, w.describe())
			}
			for service := range w.view().OpenServices("") {
				if service.Open.Holder == w.hostOf(0).name {
					t.Errorf("the host has kept the address of %s", service.Meta.Name)
				}
			}

			w.bootAll(t)
			w.wantPrimary(t, 1)
		}
	}
}

func TestTheShutdownOfAReplicaPausesNoCommit(t *testing.T) {
	t.Parallel()
	for _, members := range []int{2, 3} {
		w := withFloor(t, setup{members: members})
		if gap := w.shutDown(t, 0, 1) + w.untilWrites(t); gap > tick {
			t.Errorf("with %d members, writes paused for %s", members, gap)
		}
		if _, listed := w.record().Replica(1); listed {
			t.Errorf("the stopped replica would block an election: %s", w.describe())
		}
		w.bootAll(t)
	}
}

func TestHostsThatShutDownTogetherDoNotPassTheRoleAround(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		members, want int
		interval      time.Duration
		ordinals      []int
	}{
		"two of three":            {members: 3, ordinals: []int{0, 1}},
		"two of five":             {members: 5, ordinals: []int{0, 1}, interval: time.Second, want: 2},
		"both":                    {members: 2, ordinals: []int{1, 0}, interval: time.Second},
		"all at once":             {members: 3, ordinals: []int{0, 1, 2}},
		"all in a quick sequence": {members: 3, ordinals: []int{0, 1, 2}, interval: time.Second},
		"all, the replicas first": {members: 3, ordinals: []int{2, 1, 0}, interval: 3 * time.Second},
		"all in a slow sequence":  {members: 3, ordinals: []int{0, 1, 2}, interval: 5 * time.Second, want: 1},
	} {
		for kind, s := range databaseKinds {
			s.members = c.members
			w := withFloor(t, s)
			w.shutDown(t, c.interval, c.ordinals...)
			w.bootAll(t)
			if got := w.record().Last; got != c.want || w.failovers > 1 {
				t.Errorf("%s, %s: got the primary %d after %d changes, want %d", title, kind, got, w.failovers, c.want)
			}
		}
	}
}

func TestAShutdownAtEachStepOfAnotherChange(t *testing.T) {
	t.Parallel()
	for _, change := range []state.Command{
		&state.Restart{Namespace: ns, Set: name},
		&state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{To: new(1), Switchover: true}},
	} {
		for step := range 12 {
			w := formed(t, setup{members: 3})
			w.must(t, change)
			w.wait(t, time.Duration(step)*tick)
			w.shutDown(t, 0, step%3)
			if gap := w.untilWrites(t); gap > 3*time.Second {
				t.Errorf("%s, step %d: writes resumed %s after the shutdown", state.Kind(change), step, gap)
			}
			w.bootAll(t)
		}
	}
}

func TestTheHostOfAReplicaWaitsForTheSlowStopOfItsPrimary(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 5})
	w.diskOf(0).stopsSlowly = true
	w.announceShutdown(w.hostOf(0))
	w.announceShutdown(w.hostOf(1))
	w.wait(t, 5*time.Second)

	for ordinal := range 2 {
		if got := w.view().HandoverOf(w.hostOf(ordinal).name).StopLimit; got != 40*time.Second {
			t.Errorf("the host of member %d waits for %s, want the stop timeout and the failover delay", ordinal, got)
		}
	}
}

func TestStatusExpectsARebootingHostBack(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.shutDown(t, 0, 0)
	for _, c := range []struct {
		title   string
		givesUp bool
	}{{"has shut down", false}, {"is not responding", true}} {
		w.wait(t, 160*time.Second)
		w.wantProblem(t, api.SeverityError, c.title)

		for _, p := range explain.Problems(explain.Reading{View: w.view(), Now: w.now, Known: known.Facts{Now: w.now}}, explain.Scope{}, nil).Items {
			isRisky := slices.ContainsFunc(p.Remedies, func(r api.Remedy) bool { return r.Risk != "" })
			if p.Severity == api.SeverityCritical || (isRisky && !c.givesUp) {
				t.Errorf("while the host %s, got the entry %+v", c.title, p)
			}
		}
	}
}
