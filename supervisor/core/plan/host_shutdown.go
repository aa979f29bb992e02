package plan

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// This file stops the members of a set with failover before their host shuts down. The keeper would stop them within seconds
// anyway, so neither the budget nor mayStop applies.

// shutdownsTogether is how long a member keeps running after its node's announcement, so that hosts that shut down together
// do not hand a role to each other.
const shutdownsTogether = 2 * time.Second

func (p *planner) shutsDown(m *state.Member) bool { return p.view.ShutsDown(m.Node) }

// mustLeaveHost reports whether the time has come to stop m for the shutdown of its host.
func (p *planner) mustLeaveHost(m *state.Member) bool {
	return p.shutsDown(m) && p.reached(p.view.Node(m.Node).ShutdownAt.Add(shutdownsTogether))
}

// leaveHosts reports whether the set has running members on hosts that are shutting down. They still look available, so no other
// member may be disrupted meanwhile.
func (p *planner) leaveHosts(w *setPlan) bool {
	if w.set.Spec.Failover == nil {
		return false
	}
	leaving := xslices.Filter(w.members, func(m *state.Member) bool {
		return p.shutsDown(m) && p.nodeReady(m) && m.Desired == state.DesiredRun && !m.Ended()
	})

	for _, m := range leaving {
		if p.mustLeaveHost(m) && p.unconfirmed(m) == "" && p.continuesWithout(w, m) {
			p.propose(stop(w.set, m, state.WhyHostShutdown, 0))
		} else {
			p.wait(w.set, m.Name(), spec.ReasonStopping, "is about to stop, because node %s is shutting down", m.Node)
		}
	}
	return len(leaving) > 0
}

// continuesWithout reports whether the set gains from a planned stop of m. Otherwise m keeps its role through the reboot.
func (p *planner) continuesWithout(w *setPlan, m *state.Member) bool {
	a := p.assess(w.set)
	if a.Primary == nil || !p.confirmedReady(a.Primary) {
		return false
	}

	// The primary goes first, because its election needs every replica. A stopped replica then leaves the list, so it blocks none.
	if m != a.Primary {
		commitsContinue := len(a.Streaming) > 0 || !a.Primary.Report().Done.Sync
		return commitsContinue && !p.shutsDown(a.Primary)
	}

	successorCommits := len(a.Streaming) > 1 || w.set.Spec.Failover.AllowsAsync(w.set.Replicas())
	othersShutDown := slices.ContainsFunc(w.members, func(other *state.Member) bool { return other != m && p.shutsDown(other) })
	return a.WhyNoSuccessor == "" && (successorCommits || !othersShutDown)
}
