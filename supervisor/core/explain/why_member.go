package explain

import (
	"fmt"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
)

// WhyMember explains the state of the named member. It reports false if the member does not exist.
func WhyMember(rd Reading, ns, name string) (api.Explanation, bool) {
	m := rd.View.MemberNamed(ns, name)
	if m == nil {
		return explainMissing(rd, ns, name)
	}
	var waits []spec.Wait
	if s := rd.View.Set(ns, m.Set); s != nil {
		waits = rd.Waits(s)
	}
	x := explainMember(rd.View, m, rd.Known, waits)
	ms := stateOf(rd.View, m, rd.Known)
	if !ms.healthy && ms.unconfirmed == nil {
		x.Since = timePtr(ms.troubleSince(rd.View))
	}
	rd.explainMoves(&x, ms)
	return x, true
}

func explainMember(v *state.View, m *state.Member, k known.Facts, waits []spec.Wait) api.Explanation {
	x := api.Explanation{Object: "member/" + m.Name(), Details: []string{}}
	ms := stateOf(v, m, k)
	m = ms.member
	s := v.Set(m.Namespace, m.Set)

	switch {
	case m.Desired == state.DesiredGone || s == nil || !s.Wants(m.Ordinal):
		x.Wanted = "removed"
	case m.Desired == state.DesiredReserved:
		x.Wanted = "running on node " + m.Node + " (assigned, not started yet)"
	case m.Desired == state.DesiredStop:
		x.Wanted = "stopped (" + string(m.Why) + "), then running again"
		if v.DrainStops(m) {
			x.Wanted = "stopped while node " + m.Node + " is drained, then running again"
		}
	default:
		x.Wanted = "running on node " + m.Node + " with epoch " + fmt.Sprint(m.Epoch) + ", revision " + spec.RevisionName(m.Set, m.Revision)
	}

	ok := ms.healthy
	reason := ms.reason
	message := ms.message
	if ok {
		x.Actual, x.Since = ms.phase+", healthy", timePtr(m.ReadySince)
	} else {
		if v.Node(m.Node) == nil {
			message = "node " + m.Node + " was removed from the cluster (forgotten)"
		}
		x.Actual, x.Since = ms.phase+", unhealthy: "+message, timePtr(ms.becameUnhealthy(v))
	}

	x.Details = append(append(x.Details, bootstrapOptions(v, s, m)...), lossOptions(v, s, m)...)
	for _, w := range waits {
		waitsWhileHeld := m.Held && (w.Reason == spec.ReasonPositionWaits || spec.MomentOfReason(w.Reason) == spec.WhileHeld)
		if w.Subject == m.Name() || waitsWhileHeld { // a held member waits for the other members' positions
			x.Details = append(x.Details, w.Sentence())
		}
	}

	args := memberArgs(m)
	for _, vol := range v.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		if vol.Reason == spec.ReasonVolumeMissing {
			args["volume"] = vol.Name()
		}
	}
	if s != nil {
		args["hookLog"] = pendingHookLog(v, s)
		if found := v.FoundFor(s, m.Ordinal); len(found) > 0 {
			args["volume"] = found[0].Name()
		}
	}

	// Choose the general advice first. Each later stage replaces it in a more specific situation.
	w, waiting := waitOf(waits, m.Name())
	switch {
	case v.Cluster.Stopping && m.Stopping():
		advise(&x, spec.ReasonShutdown, args)
	case waiting && w.Reason == spec.ReasonBudget && !ok:
		advise(&x, reason, args) // its own health matters more than the budget
	case waiting:
		args["on"], args["override"] = w.On, overrideCommand(v, s, m, w)
		advise(&x, w.Reason, args)
	case ok && m.Seen.Reason == spec.ReasonProbeInvalid:
		x.Details = append(x.Details, m.Seen.Message)
		advise(&x, spec.ReasonProbeInvalid, args)
	case ok:
		explainHealthy(&x)
	default:
		advise(&x, reason, args)
	}

	for _, vol := range v.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		if v.DiskMovedTo(vol) != "" {
			moved := explainVolume(v, vol)
			x.Rule, x.Next, x.Command = moved.Rule, moved.Next, moved.Command
		}
	}
	if s != nil && v.Node(m.Node) == nil {
		explainStrandedVolumes(&x, v, s, m.Ordinal)
	}
	if reason, why := misplacedReason(v, s, m); reason != "" {
		x.Details = append(x.Details, "spec.placement no longer allows this member's node: "+why)
		if ok && !waiting && m.Seen.Reason != spec.ReasonProbeInvalid {
			advise(&x, reason, args)
		}
	}
	if s != nil && ok && s.Outdated(m) && s.Departure(m).Stays() && s.Spec.UpdateStrategy.Type == spec.OnDelete {
		x.Rule = "with updateStrategy OnDelete, a member is updated only when you delete it"
		x.Next, x.Command = "the member stays on its current revision until you delete it", spec.WithNamespace("supctl delete member "+m.Name(), m.Namespace)
	}

	stop := v.HoldingStop(m)
	if m.Ready() { // a pending stop explains only a member that needs no repair
		stop = v.StopOf(m)
	}
	if stop != nil && m.Desired != state.DesiredGone {
		explainStop(&x, stop, m.Namespace, waiting && !m.Down())
		if reason == spec.ReasonStoppedByUser {
			x.Actual = ms.phase
		}
	}

	if lingers(m) && ms.unconfirmed == nil {
		advise(&x, whyLingers(m), args)
	}
	if ms.phase == spec.MemberUnknown {
		advise(&x, reason, args)
	}
	awaitsRestart := ms.phase == spec.MemberStopped && m.Desired == state.DesiredRun && reason != spec.ReasonLeaseEnded
	if stale := k.View(); stale != nil && awaitsRestart {
		advise(&x, stale.Reason, args) // only a leader can start it again
	}
	explainStaleView(&x, k, ms.unconfirmed == nil && !ok)
	return x
}

// explainMissing explains a desired ordinal that is not assigned to a node yet.
func explainMissing(rd Reading, ns, name string) (api.Explanation, bool) {
	set, ordinal, ok := spec.SplitMember(name)
	s := rd.View.Set(ns, set)
	if !ok || s == nil || !s.Wants(ordinal) {
		return api.Explanation{}, false
	}

	x := api.Explanation{
		Object: "member/" + name, Wanted: "running", Actual: "not assigned to a node yet",
		Since: timePtr(s.ScaledAt), Details: []string{}, Rule: "nothing is blocking this member", Next: "supd assigns the member to a node",
	}

	waits := rd.Waits(s)
	w, waiting := waitOf(waits, name)
	if !waiting { // a wait of the whole set applies to this ordinal too
		w, waiting = waitOf(waits, set)
	}
	if !waiting {
		return x, true
	}

	args := map[string]string{"ns": ns, "set": set}
	addMemberArgs(rd.View, s, w, args)
	advise(&x, w.Reason, args)
	x.Details = append(x.Details, w.Sentence())
	explainStrandedVolumes(&x, rd.View, s, ordinal)
	return x, true
}
