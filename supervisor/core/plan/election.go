package plan

import (
	"cmp"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/lease"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// This file decides when an election begins, and which of its possible winners is preferred. No choice here can lose a
// commit, because Apply accepts only a member that has all of them.

// maxDoublings bounds how often automatic failovers double the time that a primary may be down.
const maxDoublings = 6

// suspectAfter is how long the leader waits for a heartbeat before it marks a node as Suspect.
const suspectAfter = 2 * time.Second

// failover plans the roles of a set with failover. Its commands precede the set's starts, which would otherwise erase
// the reason for which a member was stopped.
func (p *planner) failover(w *setPlan) {
	r := state.ReplicationOf(w.s)
	if r == nil || len(w.members) == 0 {
		return
	}
	if r.Primary == nil {
		p.elect(w, r)
		return
	}
	primary := p.v.PrimaryOf(w.s)
	if cause := p.electionCause(w, r, primary); cause != "" {
		p.propose(&state.StartElection{InTerm: inTerm(w.s), Cause: cause})
		return
	}
	if primary.Ready() && p.nodeReady(primary) && p.unconfirmed(primary) == "" {
		p.replicate(w, r, primary)
	}
}

func inTerm(s *state.Set) state.InTerm {
	return state.InTerm{Namespace: s.Meta.Namespace, Set: s.Meta.Name, IfTerm: state.ReplicationOf(s).Term}
}

// reached reports whether the time has come. If not, it requests another plan for then.
func (p *planner) reached(at time.Time) bool {
	if p.now.Before(at) {
		p.planAgainAt(at)
		return false
	}
	return true
}

func (p *planner) whyNoFailover(s *state.Set) string {
	return p.v.WhyNoFailover(s, func(m *state.Member) bool { return p.unconfirmed(m) != "" })
}

// electionCause returns why the term must end now, or "". primary is nil if its epoch has ended.
func (p *planner) electionCause(w *setPlan, r *state.Replication, primary *state.Member) state.ElectionCause {
	if primary == nil {
		if m := p.v.Member(w.s.Meta.Namespace, w.s.Meta.Name, r.Last); m != nil && stoppedOnPurpose(m) {
			return state.PrimaryStopped
		}
		return state.PrimaryEnded
	}
	why := p.whyNoFailover(w.s)
	if asked := r.Request; asked.Open(p.now) && !asked.Switchover && (why == "" || asked.AcceptDataLoss) {
		return state.Requested
	}
	since, down := p.downSince(w, r, primary)
	if !down || !p.reached(since.Add(w.s.Spec.Failover.Wait()<<min(len(r.RecentFailovers(p.now)), maxDoublings))) {
		return ""
	}
	if why == "" && w.s.Spec.Failover.IsAutomatic() {
		return state.PrimaryFailed
	}
	if len(w.members) > 1 {
		if why == "" {
			why = "automatic failover is disabled. To replace it, run: supctl failover " + w.named()
		} else {
			why += ". Bring the missing members back" + p.forceAdvice(w, r)
		}
		p.waitOn(w.s, primary.Name(), primary.Name(), spec.ReasonNoPrimary, "is the primary and is down, but cannot be replaced: %s", why)
	}
	return ""
}

// stoppedOnPurpose reports whether m alone was stopped, so that a replica should take over from it.
func stoppedOnPurpose(m *state.Member) bool {
	return m.Stopping() && m.Why != state.WhyShutdown && (m.Why != state.WhyRequested || m.Stopped != nil)
}

// downSince returns since when the primary has been down. While the log may be out of date about it, one streaming
// replica proves that it is up, so a failure of supd alone causes no failover.
func (p *planner) downSince(w *setPlan, r *state.Replication, m *state.Member) (since time.Time, down bool) {
	n := p.v.Node(m.Node)
	switch {
	case n == nil:
		return r.Since, true
	case (n.State != spec.NodeReady || p.unconfirmed(m) != "") && slices.ContainsFunc(p.witnesses(w), r.Streams):
		return since, false
	case n.State != spec.NodeReady:
		since = p.silentSince(n)
		for _, other := range w.members { // a replica that has just started may not have connected yet
			if other != m && p.v.IsReplica(w.s, other.Ordinal) {
				since = spec.Later(since, other.Seen.StartedAt)
			}
		}
		return since, true
	case m.Stopping():
		return m.UnreadySince.Add(p.stopTimeout(m)), true
	}
	return spec.Later(m.UnreadySince, r.Since), !m.Ready()
}

// witnesses returns the members whose reports show whether the primary is running. The last report of an unreachable
// replica counts only if no replica is reachable.
func (p *planner) witnesses(w *setPlan) []*state.Member {
	reachable := xslices.Filter(w.members, func(m *state.Member) bool {
		return p.v.IsReplica(w.s, m.Ordinal) && p.nodeReady(m) && p.unconfirmed(m) == ""
	})
	if len(reachable) == 0 {
		return w.members
	}
	return reachable
}

// silentSince estimates when a node that is Suspect or Lost last sent a heartbeat.
func (p *planner) silentSince(n *state.Node) time.Time {
	if n.State == spec.NodeLost {
		return n.Since.Add(-cmp.Or(p.v.Cluster.Lease.D(), lease.Default))
	}
	return n.Since.Add(-suspectAfter)
}

// stopTimeout returns how long a clean stop of m may take.
func (p *planner) stopTimeout(m *state.Member) (longest time.Duration) {
	if r := p.v.Revision(m.Namespace, m.Set, m.Revision); r != nil {
		for _, proc := range r.Template.Processes {
			longest = max(longest, cmp.Or(proc.Stop.Timeout, new(spec.DefaultStopTimeout)).D())
		}
	}
	return longest
}

// elect ends an election if it has a winner, and otherwise says what it waits for.
func (p *planner) elect(w *setPlan, r *state.Replication) {
	winners, why := p.v.Winners(w.s)
	if len(winners) > 0 && r.Mark != nil && !r.Mark.Reached(winners[0].Report().Status) {
		winners, why = nil, "every replica is behind a position that one of them had already reached"
	}

	if p.force(w, r, winners) {
		return
	}
	if p.v.NeedsOrigin(w.s) {
		p.chooseOrigin(w)
		return
	}
	f, last := w.s.Spec.Failover, p.v.Member(w.s.Meta.Namespace, w.s.Meta.Name, r.Last)
	winner, wantsReplica := p.bestWinner(w, r, winners), r.Cause != state.PrimaryEnded || r.Request.Open(p.now)
	lastReturns := last != nil && p.v.LastMayReturn(w.s, last) && p.nodeReady(last)
	replicaSoon := p.whyNoFailover(w.s) == "" && !p.reached(r.Since.Add(f.Wait()))
	switch {
	case winner != nil && wantsReplica:
		p.promote(w, winner)
	case lastReturns && (!wantsReplica || !replicaSoon):
		p.promote(w, last)
	case winner != nil && f.IsAutomatic() && (!p.v.LastHasData(w.s) || p.reached(spec.Later(r.Since, winner.Seen.StartedAt).Add(f.Wait()))):
		p.promote(w, winner)
	case winner != nil && !f.IsAutomatic():
		p.waitBecause(w.s, w.s.Meta.Name, spec.ReasonNoPrimary, "the last primary %s is down, and automatic failover is disabled. To promote a replica, run: supctl failover %s",
			spec.MemberName(w.s.Meta.Name, r.Last), w.named())
	case winner != nil || replicaSoon || p.lastIsComing(w, last):
		p.waitBecause(w.s, w.s.Meta.Name, spec.ReasonElecting, "the set is waiting for its next primary. The last one was %s", spec.MemberName(w.s.Meta.Name, r.Last))
	default:
		p.waitBecause(w.s, w.s.Meta.Name, spec.ReasonNoPrimary, "the last primary %s is down, and no replica can be promoted: %s. Bring the missing members back%s",
			spec.MemberName(w.s.Meta.Name, r.Last), cmp.Or(why, "the replica with the newest data is stopping or unreachable"), p.forceAdvice(w, r))
	}
}

// yields reports whether m is the last primary, and a replica is about to replace it. If m started now, it would have to
// be stopped again for rejoin.
func (p *planner) yields(w *setPlan, m *state.Member) bool {
	r := state.ReplicationOf(w.s)
	switch {
	case r == nil || r.Last != m.Ordinal || !m.Promoted || p.whyNoFailover(w.s) != "":
		return false
	case r.Primary != nil: // this plan begins the election
		return stoppedOnPurpose(m)
	}
	return r.Cause != state.PrimaryEnded && !p.reached(r.Since.Add(w.s.Spec.Failover.Wait()))
}

// lastIsComing reports whether the last primary is on its way to a start.
func (p *planner) lastIsComing(w *setPlan, last *state.Member) bool {
	return last != nil && p.v.LastHasData(w.s) && p.nodeReady(last) && last.Desired != state.DesiredGone && last.Stopped == nil && !p.draining(last)
}

// forceAdvice continues a sentence with the command for a forced failover, if any member could be its target. It
// suggests the one with the highest reported position.
func (p *planner) forceAdvice(w *setPlan, r *state.Replication) string {
	fit := xslices.Filter(w.wanted, func(m *state.Member) bool {
		return p.nodeReady(m) && p.v.HasData(w.s, m.Ordinal) && (m.Ordinal != r.Last || !p.v.LastHasData(w.s))
	})
	if len(fit) == 0 {
		return ""
	}
	best := slices.MaxFunc(fit, func(a, b *state.Member) int {
		return cmp.Compare(a.Report().Status.Position, b.Report().Status.Position)
	})
	return ", or force a failover, which can lose commits: supctl failover " + w.named() + " --to " + best.Name() + " --accept-data-loss"
}

func (p *planner) promote(w *setPlan, m *state.Member) {
	p.propose(&state.Promote{InTerm: inTerm(w.s), Ordinal: m.Ordinal, IfEpoch: m.Epoch})
}

// bestWinner breaks a tie: first the requested member, then one that is not about to be stopped, then the lowest.
func (p *planner) bestWinner(w *setPlan, r *state.Replication, winners []*state.Member) *state.Member {
	fit := xslices.Filter(winners, func(m *state.Member) bool { return m.Desired == state.DesiredRun && p.nodeReady(m) })
	if len(fit) == 0 {
		return nil
	}
	for _, avoid := range []func(*state.Member) bool{
		func(m *state.Member) bool { return !r.Request.Names(m.Ordinal) },
		func(m *state.Member) bool {
			return !w.s.Wants(m.Ordinal) || m.Stopped != nil || p.v.Node(m.Node).Draining
		},
		func(m *state.Member) bool { return w.s.NeedsRestart(m) || m.Move != nil },
	} {
		if xslices.Count(fit, avoid) < len(fit) {
			fit = slices.DeleteFunc(fit, avoid)
		}
	}
	return fit[0]
}

// force carries out a request that accepts data loss, and reports whether it did. If the member can win the election,
// nothing needs to be forced. The reachable replicas get time to report, because those that do not must be rebuilt.
func (p *planner) force(w *setPlan, r *state.Replication, winners []*state.Member) bool {
	if !r.Request.Open(p.now) || !r.Request.AcceptDataLoss {
		return false
	}
	to := w.member(*r.Request.To)
	if to == nil || slices.Contains(winners, to) || to.Ordinal == r.Last && p.v.LastHasData(w.s) {
		return false
	}
	unreported := slices.ContainsFunc(w.members, func(m *state.Member) bool {
		_, reported := p.v.DetachedAt(w.s, m.Ordinal)
		return !reported && p.v.IsReplica(w.s, m.Ordinal) && p.nodeReady(m) && m.Report().Process != ""
	})
	if unreported && !p.reached(r.Since.Add(min(w.s.Spec.Failover.Wait(), state.RequestLimit/2))) {
		p.waitBecause(w.s, w.s.Meta.Name, spec.ReasonElecting, "the forced failover to %s is waiting for the replicas to report their positions", to.Name())
		return true
	}
	p.propose(&state.ChooseOrigin{InTerm: inTerm(w.s), Ordinal: to.Ordinal, Forced: true})
	return true
}

func (p *planner) chooseOrigin(w *setPlan) {
	ordinal, why, pending := p.v.Origin(w.s)
	switch m := w.member(ordinal); {
	case pending:
		p.waitBecause(w.s, w.s.Meta.Name, spec.ReasonElecting, "the set has no primary yet, because %s", why)
	case why != "":
		p.waitBecause(w.s, w.s.Meta.Name, spec.ReasonNoPrimary, "the set has no primary, because %s. To choose a primary yourself, which can lose commits, run: supctl failover %s --to MEMBER --accept-data-loss", why, w.named())
	case m != nil && p.v.AbandonedVolume(w.s, m) == "": // otherwise it is still being assigned
		p.propose(&state.ChooseOrigin{InTerm: inTerm(w.s), Ordinal: ordinal})
	}
}
