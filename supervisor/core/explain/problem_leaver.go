package explain

import (
	"fmt"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

const (
	reasonLeaveUnconfirmed = "LeaveUnconfirmed"
	reasonLeaveCancelled   = "LeaveCancelled"
)

// leaveConditions returns the condition LeaveUnfinished while only a user can tell whether the program's list of members is right.
func (d *diagnosis) leaveConditions() []spec.Condition {
	out := condition(spec.ConditionLeaveUnfinished, true, d.set.ScaledAt)
	unconfirmed, isUnconfirmed := xslices.Find(d.set.Gone, func(l state.Leaver) bool { return d.view.NeedsConfirmation(d.set, l) })

	switch {
	case d.set.Deleting:
		return nil
	case len(d.cancelled) > 0:
		out.Reason = reasonLeaveCancelled
		out.Message = "the onLeave hook of " + strings.Join(d.cancelled, ", ") + " has begun but not succeeded, so the program's list of members may be incomplete"
	case isUnconfirmed:
		out.Reason = reasonLeaveUnconfirmed
		out.Message = "no leave hook has succeeded for " + spec.MemberName(d.set.Meta.Name, unconfirmed.Ordinal) + ", so the program may still list that member"
	default:
		return nil
	}
	out.Message += ". Check the list, and then run: supctl confirm-members " + spec.WithNamespace(d.set.Meta.Name, d.set.Meta.Namespace)
	return []spec.Condition{out}
}

// addMembership warns of the members about which the program's own list may be wrong.
func (t *setTracer) addMembership() {
	for _, l := range t.set.Gone {
		t.unconfirmedLeaver(spec.MemberName(t.ref.Name, l.Ordinal))
	}
	for _, ms := range t.members {
		if m := ms.member; t.set.Departure(m) == state.Cancelled {
			t.cancelledLeave(m)
		}
	}
}

func (t *setTracer) cancelledLeave(m *state.Member) {
	p := t.entry(t.ref, reasonLeaveCancelled, func(p *problem) {
		p.Severity = api.SeverityWarning
		p.verb = verb{"may be missing from its program's list", "may be missing from their program's list"}
		p.Message = "a scale-up has cancelled the member's removal, but its onLeave hook may already have taken effect"
		p.Next = "if the program still lists the member, confirm that. Otherwise add it with the program's own tools first, " +
			"or finish the scale-down and scale up again, so that the member joins as a new one"
		p.offer(t.command("confirm-members " + t.ref.Name))
	})
	p.subjects = xslices.AppendNew(p.subjects, m.Name())
}

// unconfirmedLeaver returns the entry of a removed member that no hook takes off its program's list, or nil if name is not one.
func (t *setTracer) unconfirmedLeaver(name string) *problem {
	if l, ok := t.leaverNamed(name); !ok || t.set.Deleting || !t.View.NeedsConfirmation(t.set, l) {
		return nil
	}

	p := t.entry(t.ref, reasonLeaveUnconfirmed, func(p *problem) {
		p.Severity = api.SeverityWarning
		p.verb = verb{"may still be listed by its program", "may still be listed by their program"}
		p.Message = "the set no longer has the member, but no leave hook has succeeded for it. " + state.LeaverRisk
		p.Next = "add an afterLeave hook that removes the member, or remove it with the program's own tools and confirm that"
		p.offer(t.command("confirm-members " + t.ref.Name))
		if replicas := t.sizeWithLeavers(); replicas > t.set.Replicas() {
			p.Next += ". If the program still needs the member's data, scale up again instead"
			p.offer(t.command(fmt.Sprintf("scale --replicas %d %s", replicas, t.ref.Name)))
		}
	})
	p.subjects = xslices.AppendNew(p.subjects, name)
	return p
}

// sizeWithLeavers returns the number of replicas that would bring back the removed members whose volumes are retained.
func (t *setTracer) sizeWithLeavers() (replicas int) {
	isRetained := func(vol *state.Volume) bool { return vol.Phase == spec.VolumeRetained && vol.Made }
	for _, l := range t.set.Gone {
		if slices.ContainsFunc(claimedVolumes(t.View, t.set, l.Ordinal), isRetained) {
			replicas = max(replicas, l.Ordinal-t.set.Start()+1)
		}
	}
	return replicas
}

// leaverWarnings names the removed members for which no leave hook has succeeded.
func leaverWarnings(v *state.View, s *state.Set) (warnings []string) {
	for _, l := range s.Gone {
		if !l.RanOnLeave && v.Supports(state.LeaveRecords) {
			name := spec.MemberName(s.Meta.Name, l.Ordinal)
			warnings = append(warnings, "the removed member "+name+" may still be listed by its program. "+v.LeaverAdvice(s))
		}
	}
	return warnings
}

func (t *setTracer) leaverNamed(name string) (state.Leaver, bool) {
	set, ordinal, ok := spec.SplitMember(name)
	if !ok || set != t.ref.Name {
		return state.Leaver{}, false
	}
	return t.set.LeaverAt(ordinal)
}
