package plan

import (
	"cmp"
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// This file explains why a set has no primary, and what a user can do about it.

// waitForPrimary adds the wait of a set whose election cannot end yet. soon means that the election is expected to end without a user,
// and why is the reason for which no replica has won.
//
// The reason Electing tells users that they need only wait, and NoPrimary that they must act. A wrong choice would either hide an
// outage, or invite a forced failover that loses commits needlessly.
func (p *planner) waitForPrimary(w *setPlan, r *state.Replication, soon bool, why string) {
	name, last := w.set.Meta.Name, spec.MemberName(w.set.Meta.Name, r.Last)
	applying := p.applyingReplica(w, r)
	neverRan := r.Initialize || (!w.set.Formed && len(r.Replicas) == 0)

	switch {
	case soon && neverRan:
		p.waitBecause(w.set, name, spec.ReasonElecting, "the set is waiting for %s to start and become its primary", last)
	case soon:
		p.waitBecause(w.set, name, spec.ReasonElecting, "supd is changing the primary, and the members are not ready until that is complete. The last primary was %s", last)
	case neverRan:
		p.waitBecause(w.set, name, spec.ReasonNoPrimary, "the set has no primary, because %s cannot start. %s", last, p.waysOut(w, r))
	case applying != nil && p.isProgressing(r, applying):
		p.waitBecause(w.set, name, spec.ReasonElecting, "the set is waiting for replica %s to apply its log", applying.Name())
	default:
		p.waitBecause(w.set, name, spec.ReasonNoPrimary, "the last primary %s %s, and no replica can be promoted: %s. %s",
			last, describeLast(r), cmp.Or(why, "the replica with the newest data is stopping or unreachable"), p.waysOut(w, r))
	}
}

// waitForRestart adds the wait of a set that keeps the role for its last primary, for the reason in the clause why.
// Once that takes longer than a reboot, the set needs a user.
func (p *planner) waitForRestart(w *setPlan, r *state.Replication, last *state.Member, why string) {
	reason, limit := spec.ReasonElecting, " up to "+human.Duration(state.UsualReboot)
	if p.promotionIsFutile(w, r) {
		limit = ""
	}
	if p.reached(r.Since.Add(state.UsualReboot)) {
		reason = spec.ReasonNoPrimary
	}
	p.waitBecause(w.set, w.set.Meta.Name, reason,
		"the set is waiting%s for the last primary %s, because %s. To promote it anyway, run: supctl failover %s",
		limit, last.Name(), why, w.named())
}

// describeLast continues a sentence about a last primary that is not returning.
func describeLast(r *state.Replication) string {
	if r.LastIsBehind() {
		return "has lost acknowledged commits in a restart"
	}
	return "is down"
}

// applyingReplica returns a detached replica that is still applying its log, if nothing else keeps the election from ending. Otherwise
// it returns nil. Waiting for such a replica loses no commit, so the advice must not begin with a forced failover.
func (p *planner) applyingReplica(w *setPlan, r *state.Replication) *state.Member {
	if r.Primary != nil || r.Protection != state.Protected || p.assess(w.set).WhyNoElection != "" {
		return nil
	}

	awaited, _ := p.view.Candidates(w.set)
	if len(awaited) == 0 {
		awaited = w.members
	}
	m, _ := xslices.Find(awaited, func(m *state.Member) bool {
		report := m.Report()
		detached := report.Done.Command == spec.CommandDetach && report.HasStatus
		return detached && !report.Status.HasPosition && report.Status.Findings.Fault() == ""
	})
	return m
}

// isProgressing reports whether a detached replica has reported progress in this election, and within the last healAfter. One that has
// not may hang, so users are then shown the other ways to get a primary.
func (p *planner) isProgressing(r *state.Replication, m *state.Member) bool {
	x, _ := r.Replica(m.Ordinal)
	return x.ProgressAt.After(r.Since) && !p.reached(x.ProgressAt.Add(healAfter))
}

// waysOut returns the sentences that tell a user how to get a primary. A way that loses nothing comes first, so that a user under
// pressure does not force a failover needlessly.
func (p *planner) waysOut(w *setPlan, r *state.Replication) string {
	safe, force := p.safeWayOut(w, r), p.forceCommand(w, r)
	switch {
	case force == "":
		return cmp.Or(safe, "Bring the missing members back")
	case safe != "":
		return safe + ". As a last resort, force a failover, which can lose commits: " + force
	case r.LastIsBehind() && !slices.ContainsFunc(w.members, func(m *state.Member) bool { return p.isMissing(w, m) }):
		return "To continue, force a failover, which can lose commits: " + force
	}
	return "Bring the missing members back, or force a failover, which can lose commits: " + force
}

// isMissing reports whether m is unreachable, or is a replica that is not running.
func (p *planner) isMissing(w *setPlan, m *state.Member) bool {
	return !p.nodeReady(m) || (p.view.IsReplica(w.set, m.Ordinal) && m.Report().Process == "")
}

// safeWayOut returns a sentence with a step that leads to a primary without a loss, or "" if supd knows none. It names only the first
// step that applies: waiting for a replica, repairing a host, bringing back a member that the election needs, or correcting the cause
// of a failing promotion.
func (p *planner) safeWayOut(w *setPlan, r *state.Replication) string {
	if m := p.applyingReplica(w, r); m != nil {
		return "Wait until replica " + m.Name() + " has applied its log"
	}

	for _, m := range w.members {
		if fault := m.Report().Checks.Predicate(); fault != "" && p.nodeReady(m) {
			return "Repair node " + m.Node + ", where " + m.Name() + " " + fault
		}
	}

	// Either the last primary or the missing replicas would end the wait.
	var needed []int
	if p.view.LastHasData(w.set) && !r.LastIsBehind() {
		needed = append(needed, r.Last)
	}
	if former := p.view.Fallback(w.set); former != nil {
		needed = append(needed, former.Ordinal)
	}
	if r.Protection == state.Protected {
		needed = append(needed, xslices.Map(r.Replicas, func(x state.Replica) int { return x.Ordinal })...)
	}
	for _, ordinal := range needed {
		if step := p.howToBringBack(w, ordinal); step != "" {
			return step
		}
	}

	if m := p.view.PrimaryOf(w.set); m != nil && r.Primary.Tentative && p.nodeReady(m) {
		logs := spec.WithNamespace("supctl logs "+m.Name()+" -c "+spec.ReplicationLog, m.Namespace)
		return "Correct what keeps " + m.Name() + " from being promoted (" + logs + ")"
	}
	if m := p.startingReplica(w, r); m != nil {
		return "Wait until replica " + m.Name() + " has reported its position"
	}
	if r.Surpassed && !r.Behind {
		return "If " + spec.MemberName(w.set.Meta.Name, r.Last) + " runs on an older copy of its disk, stop the set and put the original back. " +
			"supd then asks you to accept the original, because the copy has run since"
	}
	return ""
}

// startingReplica returns a replica that an election is waiting for, if all replicas are reachable and that one is still starting.
func (p *planner) startingReplica(w *setPlan, r *state.Replication) *state.Member {
	reachable := xslices.Filter(w.members, func(m *state.Member) bool { return p.view.IsReplica(w.set, m.Ordinal) && p.nodeReady(m) })
	if r.Protection != state.Protected || len(reachable) < len(r.Replicas) {
		return nil
	}

	m, _ := xslices.Find(reachable, startingUp)
	return m
}

// howToBringBack returns a sentence with the command that would let an ordinal run again, or "".
func (p *planner) howToBringBack(w *setPlan, ordinal int) string {
	m := p.view.Member(w.set.Meta.Namespace, w.set.Meta.Name, ordinal)
	excluded := !w.set.Wants(ordinal) && (m == nil || m.Desired == state.DesiredGone)
	switch {
	case excluded && p.view.HasData(w.set, ordinal):
		return state.IncludeAdvice(w.set, ordinal)
	case m == nil || !p.nodeReady(m):
		return ""
	case m.Stopped != nil:
		return fmt.Sprintf("To continue without losing data, start %s (supctl start %s)", m.Name(), spec.WithNamespace(m.Name(), m.Namespace))
	case p.draining(m):
		return fmt.Sprintf("To continue without losing data, end the drain of its node (supctl node uncordon %s)", m.Node)
	case p.failsOnNewRevision(w, m):
		return fmt.Sprintf("To continue without losing data, undo the rollout (supctl rollout undo %s)", w.named())
	case failsToStart(m):
		return fmt.Sprintf("Try to correct what keeps %s from starting (supctl explain %s)", m.Name(), spec.WithNamespace(m.Name(), m.Namespace))
	}
	return ""
}

// failsToStart reports whether the start of the member's present epoch has failed, or its server keeps crashing. Unlike CannotRun, it
// ignores a single early exit, because the next start may still bring back writes that only this member has.
func failsToStart(m *state.Member) bool {
	isCurrent := m.Desired == state.DesiredRun && m.Seen.Epoch == m.Epoch
	return isCurrent && (m.Seen.Phase == spec.MemberFailed || m.Seen.Crashing)
}

// failsOnNewRevision reports whether m runs the revision of an unfinished rollout, and has a fault that the revision may explain.
// Undoing the rollout may then bring the member back without a loss.
func (p *planner) failsOnNewRevision(w *setPlan, m *state.Member) bool {
	updated := w.set.Current != "" && w.set.Current != w.set.Revision && m.Revision == w.set.Revision
	failing := m.Seen.Reason == spec.ReasonReplicationFailed || m.Report().Process == "" || w.set.IsPrimary(m)
	return updated && failing
}

// forceCommand returns the command for a forced failover that loses the least, or "" if no member could be its target.
//
// The target is the reachable replica with the highest position. A last primary that has lost commits ranks below every replica, and
// one that can simply return needs no force.
func (p *planner) forceCommand(w *setPlan, r *state.Replication) string {
	fit := xslices.Filter(w.wanted, func(m *state.Member) bool {
		return p.nodeReady(m) && p.view.HasData(w.set, m.Ordinal) && !p.mayReturn(w, r, m)
	})
	if len(fit) == 0 {
		return ""
	}

	rank := func(m *state.Member) int64 {
		if m.Ordinal == r.Last {
			return -1
		}
		position, _ := m.Report().Status.Stored()
		return position
	}
	best := slices.MaxFunc(fit, func(a, b *state.Member) int { return cmp.Compare(rank(a), rank(b)) })
	if best.Report().Checks.Predicate() != "" { // its promotion would fail
		return ""
	}

	// Replicas that have each restarted with a history of their own report positions that say nothing about their data.
	history := best.Report().Status.History
	isFromPrimary := r.Floor != nil && r.Floor.History == history
	cannotBeCompared := func(m *state.Member) bool { return m.Ordinal != r.Last && m.Report().Status.History != history }
	if history != "" && !isFromPrimary && slices.ContainsFunc(fit, cannotBeCompared) {
		return "supctl failover " + w.named() + " --to MEMBER --accept-data-loss. supd cannot tell which member has the most data, so compare them first"
	}
	return "supctl failover " + w.named() + " --to " + best.Name() + " --accept-data-loss"
}
