package plan

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Ask is a member whose node must run its mayStop probe now. The leader keeps the answer briefly and plans again.
type Ask struct {
	Namespace, Set string
	Ordinal        int
	Node           string
	Epoch          uint64
}

// Answer is a member's fresh answer to the leader's mayStop question.
type Answer string

// The answers. NotAsked means that there is no fresh one, so the member must be asked.
const (
	NotAsked Answer = ""
	SaidYes  Answer = "yes"
	SaidNo   Answer = "no"
)

// askConsent returns why m does not agree to a voluntary stop, or "" if it does. Both its last answer in the log and a
// fresh answer to the leader must be yes. If there is no fresh answer, the plan asks for one.
func (p *planner) askConsent(m *state.Member) string {
	if !m.MayStop() {
		c := m.Seen.MayStop
		if c == nil || c.Since == nil {
			return "the probe has not run yet"
		}
		why := "the answer has been " + c.Answer + " since " + c.Since.UTC().Format("15:04:05")
		if c.Message != "" {
			why += ": " + c.Message
		}
		return why
	}

	if p.observed.MayStop == nil || p.view.Cluster.Frozen != nil { // the plan is not carried out, so do not ask
		return ""
	}
	switch p.observed.MayStop(m) {
	case SaidYes:
		return ""
	case SaidNo:
		if p.observed.Unreachable != nil {
			if cause := p.observed.Unreachable(m); cause != "" {
				return "the answer is unknown: " + cause
			}
		}
		return "the latest probe run did not allow the stop"
	default:
		p.out.Asks = append(p.out.Asks, Ask{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Node: m.Node, Epoch: m.Epoch})
		return "the probe is running"
	}
}

// refusesStop reports whether a ready member withholds its consent, in the log or in a fresh answer. Unlike
// askConsent, it asks nothing.
func (p *planner) refusesStop(w *setPlan, m *state.Member) bool {
	return p.needsConsent(w, m) && (!m.MayStop() || (p.observed.MayStop != nil && p.observed.MayStop(m) == SaidNo))
}

// mayStopUnknown returns a clause for the wait of a member whose node is silent, if its consent is needed, or "".
func (p *planner) mayStopUnknown(w *setPlan, m *state.Member) string {
	n := p.view.Node(m.Node)
	if n == nil || !m.Ready() || !p.needsConsent(w, m) {
		return ""
	}
	return ". Its mayStop answer is unknown because node " + n.Name + " has not responded since " + n.Since.UTC().Format("15:04:05")
}

// needsConsent reports whether a member is asked before it is stopped while it serves. It is not asked if it is accepted
// as lost, has run onLeave, or has no mayStop probe in the newest definition.
func (p *planner) needsConsent(w *setPlan, m *state.Member) bool {
	own, newest := p.view.Revision(m.Namespace, m.Set, m.Revision), p.view.Revision(m.Namespace, m.Set, w.set.Revision)
	lost := acceptedAsLost(w.set, m) && !w.set.Wants(m.Ordinal) // a member that the set needs again is not lost
	if lost || m.RanOnLeave() || own == nil || newest == nil {
		return false
	}
	_, probe := newest.Template.MayStopFor(own.Template)
	return probe != nil
}

// stop returns a stop command that demands m's consent where that is needed. Apply checks whether m is ready by then.
func (p *planner) stop(w *setPlan, m *state.Member, why state.StopReason, budget int) *state.StopMember {
	c := stop(w.set, m, why, budget)
	c.IfMayStop = p.needsConsent(w, m)
	return c
}

// roleLast moves the members with the role that is updated last to the end of due, and otherwise keeps the order.
func roleLast(s *state.Set, due []*state.Member) []*state.Member {
	role := lastRole(s)
	if role == "" {
		return due
	}
	var first, last []*state.Member
	for _, m := range due {
		if hasRole(m, role) {
			last = append(last, m)
		} else {
			first = append(first, m)
		}
	}
	return append(first, last...)
}

func lastRole(s *state.Set) string {
	if s.Spec.Failover != nil {
		return spec.RolePrimary
	}
	if r := s.Spec.UpdateStrategy.RollingUpdate; r != nil {
		return r.RoleLast
	}
	return ""
}

func hasRole(m *state.Member, role string) bool { return m.Ready() && m.Seen.Role == role }
