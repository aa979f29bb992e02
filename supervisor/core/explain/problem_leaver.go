package explain

import (
	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

const reasonLeaveUnconfirmed = "LeaveUnconfirmed"

// addMembership warns of the members about which the program's own list may be wrong.
func (t *setTracer) addMembership() {
	for _, l := range t.set.Gone {
		t.unconfirmedLeaver(spec.MemberName(t.ref.Name, l.Ordinal))
	}
}

// unconfirmedLeaver returns the entry of a removed member that no hook takes off its program's list, or nil if name is not one.
func (t *setTracer) unconfirmedLeaver(name string) *problem {
	if l, ok := t.leaverNamed(name); !ok || t.set.Deleting || !t.View.NeedsConfirmation(t.set, l) {
		return nil
	}

	p := t.entry(t.ref, reasonLeaveUnconfirmed, func(p *problem) {
		p.Severity = api.SeverityWarning
		p.verb = verb{"may still be listed by its program", "may still be listed by their program"}
		p.Message = "a scale-down has removed the member, but no leave hook has succeeded for it. Rollouts and drains count it as unavailable"
		p.Next = "add an afterLeave hook that removes the member, or remove it with the program's own tools and confirm that"
		p.offer(t.command("confirm-members " + t.ref.Name))
	})
	p.subjects = xslices.AppendNew(p.subjects, name)
	return p
}

func (t *setTracer) leaverNamed(name string) (state.Leaver, bool) {
	set, ordinal, ok := spec.SplitMember(name)
	if !ok || set != t.ref.Name {
		return state.Leaver{}, false
	}
	return t.set.LeaverAt(ordinal)
}
