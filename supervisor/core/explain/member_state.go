package explain

import (
	"cmp"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

// memberState is a member as users see it. A member whose status is stale does not count as healthy.
type memberState struct {
	member      *state.Member     // as last reported
	unconfirmed *spec.Unconfirmed // nil if the report is current
	// unrecorded is set if this node has seen the member fail while the log still shows it as ready.
	unrecorded bool

	phase           string
	healthy, ready  bool
	reason, message string // why it is not healthy
	wasPhase        string // the phase as last reported
}

func stateOf(v *state.View, m *state.Member, k known.Facts) memberState {
	logged := m
	m, unconfirmed := k.Member(v, m)
	s := memberState{member: m, unconfirmed: unconfirmed, phase: v.Phase(m), ready: MemberServes(v, m)}
	s.unrecorded = m != logged && logged.Ready()
	s.healthy, s.reason, s.message = v.Healthy(m)
	if s.reason == spec.ReasonStopping && lingers(m) {
		s.reason, s.message = whyLingers(m), s.message+": "+m.Seen.Message
	}
	s.message, s.wasPhase = spec.HintsIn(m.Namespace, s.message), s.phase
	if unconfirmed == nil {
		return s
	}
	s.healthy, s.ready = false, false
	if s.phase == spec.MemberLost { // Lost already implies that the status is unknown
		return s
	}
	s.phase, s.reason = spec.MemberUnknown, unconfirmed.Reason
	s.message = "status unknown (last reported as " + s.wasPhase + "): " + unconfirmed.Message
	return s
}

// lingers reports whether the member's node cannot finish its stop.
func lingers(m *state.Member) bool { return whyLingers(m) != "" }

// whyLingers returns the reason for which the member's node cannot finish its stop, or "".
func whyLingers(m *state.Member) string {
	switch seen := m.Seen; {
	case !m.Stopping() || seen.Epoch != m.Epoch:
	case seen.Reason == spec.ReasonStillLocked, seen.Reason == spec.ReasonStillRunning, seen.Reason == spec.ReasonSlowShutdown:
		return seen.Reason
	case seen.Reason == spec.ReasonDeposed && seen.Phase != spec.MemberStopped: // it has survived its kill
		return spec.ReasonStillRunning
	}
	return ""
}

// available reports whether the member is settled (View.Settled) and confirmed.
func (s memberState) available(v *state.View, set *state.Set, k known.Facts) bool {
	return s.unconfirmed == nil && v.Settled(set, s.member, k.Now)
}

// processes returns the member's processes. None is ready while the member is unconfirmed.
func (s memberState) processes() []spec.ProcessStatus {
	out := append([]spec.ProcessStatus{}, s.member.Seen.Processes...)
	if s.unconfirmed != nil {
		for i := range out {
			out[i].State, out[i].Ready = spec.ProcessUnknown, false
		}
	}
	return out
}

// noLeaderHint returns the advice for a node that cannot reach a leader. A node that the cluster rejects must not run a
// recovery, because that would create a second cluster.
func noLeaderHint(k known.Facts) string {
	return cmp.Or(k.Refused, "either a majority of the voters is down or this node cannot reach them. "+
		"Query another node. Only if no node has a leader and those voters are permanently lost, see: supd recover --help")
}

// StaleWarning is the warning on every read while the whole View may be out of date, that is, k.View() is not nil.
func StaleWarning(k known.Facts) string {
	unconfirmed, hint := k.View(), noLeaderHint(k)
	if unconfirmed.Reason == spec.ReasonBehind {
		hint = "query another node (supctl --addr)"
	}
	return "this information may be out of date because " + unconfirmed.Message + ". " + human.Capitalize(hint)
}

// explainStaleView notes in x that the whole View may be out of date. The note replaces the advice, unless this node
// has observed the object's state directly.
func explainStaleView(x *api.Explanation, k known.Facts, seen bool) {
	unconfirmed := k.View()
	if unconfirmed == nil {
		return
	}
	if !seen {
		x.Since = timePtr(unconfirmed.Since)
		advise(x, unconfirmed.Reason, nil)
	}
	x.Details = append([]string{"this information may be out of date because " + unconfirmed.Message}, x.Details...)
	if unconfirmed.Reason == spec.ReasonNoLeader {
		x.Details = append(x.Details, noLeaderHint(k))
	}
}

// NodeState returns a node's state as users see it. A node whose keeper is down stays Ready, because it still responds
// and only its members' status is unknown.
func NodeState(n *state.Node, k known.Facts) string {
	unconfirmed := k.Node(n)
	if unconfirmed == nil || n.State == spec.NodeLost || unconfirmed.Reason == spec.ReasonKeeperDown || unconfirmed.Reason == spec.ReasonNotReported {
		return n.State
	}
	return spec.NodeUnknown
}

// MemberPhase returns a member's phase as users see it, and whether the member is healthy.
func MemberPhase(v *state.View, m *state.Member, k known.Facts) (phase string, healthy bool) {
	s := stateOf(v, m, k)
	return s.phase, s.healthy
}
