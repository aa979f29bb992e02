package state

import (
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// A clustered program counts a member until a hook has told it otherwise. So does supd: a removed member stays in Set.Gone
// until its leave hooks have succeeded or a user has confirmed that it has left.

// Leaver describes a member that was removed.
type Leaver struct {
	Ordinal int            `json:"ordinal"`
	IP      string         `json:"ip"`
	Node    string         `json:"node"`
	Ports   map[string]int `json:"ports,omitempty"`
	// RanOnLeave means that the member's onLeave hook is recorded as having succeeded.
	RanOnLeave bool `json:"ranOnLeave,omitempty"`
	// Untried is the member's revision, if that has not passed on it.
	Untried string `json:"untried,omitempty"`
}

// noteCancelledLeave marks a member that a change of size wants again after its onLeave hook has begun. It does not restart the member
// to run onJoin, because that hook needs a quorum, which the restart could end. A member that stays owes its leave hooks again.
func (t *tx) noteCancelledLeave(before, after *Set, old *Member) {
	_, hasOnJoin := t.HookOf(old, spec.HookOnJoin)
	isCancelledNow := old.hasOpenLeave() && hasOnJoin && !before.Wants(old.Ordinal) && t.Supports(LeaveRecords)

	m := *old
	m.LeaveCancelled = after.Wants(m.Ordinal) && (old.LeaveCancelled || isCancelledNow)
	m.KeepsMembership = old.KeepsMembership && (!after.Wants(m.Ordinal) || m.Desired == DesiredGone)
	if m.LeaveCancelled != old.LeaveCancelled || m.KeepsMembership != old.KeepsMembership {
		t.saveMember(&m)
	}
}

// keepMemberships exempts the members that a change of size removes from their leave hooks.
func (t *tx) keepMemberships(before, after *Set) {
	for _, member := range t.SetMembers(before.Meta.Namespace, before.Meta.Name) {
		if before.Wants(member.Ordinal) && !after.Wants(member.Ordinal) {
			m := *member
			m.KeepsMembership = true
			t.saveMember(&m)
		}
	}
}

// BeingRemoved reports whether m has left its program or is being stopped for its removal, so that it does not start again.
func (m *Member) BeingRemoved() bool { return m.Desired == DesiredGone || m.RanOnLeave() }

// CountsDuringRemoval reports whether a member that is being removed uses up the budget. Without leave hooks, a member on a lost
// node does not, because nothing remains to be done about it.
func (v *View) CountsDuringRemoval(m *Member) bool {
	_, hasOnLeave := v.HookOf(m, spec.HookOnLeave)
	_, hasAfterLeave := v.HookOf(m, spec.HookAfterLeave)
	return m.Epoch != 0 && (hasOnLeave || hasAfterLeave || m.RanOnLeave() || v.stopsOnReadyNode(m))
}

func (v *View) stopsOnReadyNode(m *Member) bool {
	n := v.Node(m.Node)
	return !m.Down() && n != nil && n.State == spec.NodeReady
}

// NeedsConfirmation reports whether the program may still list a removed member, and no hook will change that.
func (v *View) NeedsConfirmation(s *Set, l Leaver) bool {
	return !l.RanOnLeave && !v.hasAfterLeave(s) && v.Supports(LeaveRecords)
}

// CountsAfterRemoval reports whether a removed member uses up the budget. One that no hook will remove only gets a warning, because
// scripts for 0.7.0 and earlier correct the list themselves and confirm nothing. It still holds back a revision that it failed to prove.
func (v *View) CountsAfterRemoval(s *Set, l Leaver) bool {
	return !v.NeedsConfirmation(s, l) || s.LeftOnTrial(l)
}

// LeftOnTrial reports whether a member that its program may still list was removed before the revision that is being rolled out had passed on it.
func (s *Set) LeftOnTrial(l Leaver) bool {
	return !l.RanOnLeave && l.Untried == s.Revision && s.Revision != s.Current
}

func (v *View) hasAfterLeave(s *Set) bool {
	r := v.Revision(s.Meta.Namespace, s.Meta.Name, s.Revision)
	return r != nil && r.Template.Hooked(spec.HookAfterLeave)
}

// AwaitingAfterLeave returns the removed members for which the afterLeave hook is due, in order of removal.
func (v *View) AwaitingAfterLeave(s *Set) []Leaver {
	return slices.DeleteFunc(slices.Clone(s.Gone), func(l Leaver) bool { return v.NeedsConfirmation(s, l) })
}

// noteGone records a removed member, unless it needs no further hook.
func (t *tx) noteGone(s *Set, m *Member) {
	if s.Deleting || m.Epoch == 0 || m.KeepsMembership {
		return
	}

	leaver := Leaver{Ordinal: m.Ordinal, IP: m.IP, Node: m.Node, Ports: m.Ports}
	_, isUnfinished := t.HookOf(m, spec.HookAfterLeave)
	if t.Supports(LeaveRecords) {
		_, hasOnLeave := t.HookOf(m, spec.HookOnLeave)
		isUnfinished = isUnfinished || (hasOnLeave && !m.RanOnLeave())
		leaver.RanOnLeave = m.RanOnLeave()
		if !t.HasPassed(s, m, t.now) {
			leaver.Untried = m.Revision
		}
	}

	next := *s
	if isUnfinished {
		next.Gone = append(slices.Clone(s.Gone), leaver)
	}
	if t.SetSize(m.Namespace, m.Set) == 1 { // no member stays
		next.Gone = nil
	}
	if len(next.Gone) != len(s.Gone) {
		t.noteSet(&next)
	}
}

// goneWithoutAfterLeave returns what remains of s.Gone under a definition without the afterLeave hook.
func (t *tx) goneWithoutAfterLeave(s *Set) (gone []Leaver) {
	for _, l := range s.Gone {
		if !l.RanOnLeave && t.Supports(LeaveRecords) {
			gone = append(gone, l)
		}
	}
	return gone
}

// replaceLeaver drops the record of a removed member whose successor starts, because that member now counts under the same name.
func (t *tx) replaceLeaver(s *Set, ordinal int) {
	if l, ok := s.LeaverAt(ordinal); ok && t.NeedsConfirmation(s, l) {
		t.dropLeaver(s, ordinal)
	}
}

// LeaverAt returns the entry of s.Gone for an ordinal.
func (s *Set) LeaverAt(ordinal int) (Leaver, bool) {
	i := slices.IndexFunc(s.Gone, func(l Leaver) bool { return l.Ordinal == ordinal })
	if i < 0 {
		return Leaver{}, false
	}
	return s.Gone[i], true
}

// dropLeaver forgets a removed member. The failures of its afterLeave hook go too, or they would count for the next removal.
func (t *tx) dropLeaver(s *Set, ordinal int) {
	next := *s
	next.Gone = slices.DeleteFunc(slices.Clone(s.Gone), func(l Leaver) bool { return l.Ordinal == ordinal })
	t.noteSet(&next)

	for _, member := range t.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		hasFailed := member.Asked.isFor(spec.HookAfterLeave, &Leaver{Ordinal: ordinal}) && member.Asked.State == spec.HookFailed
		if hasFailed && t.Supports(LeaveRecords) {
			m := *member
			m.Asked = nil
			t.saveMember(&m)
		}
	}
}

// SkippedLeaveNote describes the onLeave hooks that a scale-down to replicas skips if it accepts the named members as lost. It
// returns "" if there are none.
func (v *View) SkippedLeaveNote(s *Set, replicas int, accepted []string) string {
	var skipped []string
	for _, name := range accepted {
		m := v.MemberNamed(s.Meta.Namespace, name)
		if m == nil || (s.Wants(m.Ordinal) && m.Ordinal < s.Start()+replicas) {
			continue
		}
		if _, hooked := v.HookOf(m, spec.HookOnLeave); hooked && m.Epoch != 0 && !m.RanOnLeave() && !m.KeepsMembership {
			skipped = append(skipped, name)
		}
	}
	if len(skipped) == 0 || replicas == 0 { // no member remains that could list the others
		return ""
	}

	note := "--accept-unhealthy skips the onLeave hook of " + strings.Join(skipped, ", ")
	if v.hasAfterLeave(s) {
		return note + ", and leaves its work to the afterLeave hook"
	}
	return note + ", so the program may still list a removed member. " + v.LeaverAdvice(s)
}

// LeaverRisk describes the danger of a removed member that its program may still list.
const LeaverRisk = "While the program lists it, stopping another member can end the quorum"

// LeaverAdvice returns LeaverRisk, and the ways to end it.
func (v *View) LeaverAdvice(s *Set) string {
	byHook := "Add an afterLeave hook that removes it"
	if v.hasAfterLeave(s) {
		byHook = "Wait until the afterLeave hook has succeeded"
	}
	return fmt.Sprintf("%s. %s, or remove it with the program's own tools and confirm that (%s)",
		LeaverRisk, byHook, spec.WithNamespace("supctl confirm-members "+s.Meta.Name, s.Meta.Namespace))
}

// ConfirmMembers records a user's word that the program's own list of members matches the set, in place of the outstanding hooks.
type ConfirmMembers struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

func (*ConfirmMembers) traits() Traits {
	return Traits{Kind: "ConfirmMembers", WhenFrozen: Accepted, Scope: WithinSets}
}

func (c *ConfirmMembers) apply(t *tx) *spec.Error {
	old := t.Set(c.Namespace, c.Name)
	if err := t.checkRollout(old, c.Namespace, c.Name, 0); err != nil {
		return err
	}

	members := t.SetMembers(c.Namespace, c.Name)
	for _, m := range members {
		if m.LeaveCancelled && m.Runs(spec.HookOnLeave) {
			return refuse(spec.ReasonOnLeaveRunning, "cannot confirm the members of statefulset %s: the onLeave hook of %s is still running, "+
				"and may change the program's list. Check the list again after the hook has ended", c.Name, m.Name())
		}
	}

	for _, member := range members {
		m := *member
		m.LeaveCancelled = false
		if len(old.Gone) > 0 && m.Asked.isFor(spec.HookAfterLeave, nil) {
			m.Asked = nil // a late run could remove a new member of the same name
		}
		if member.LeaveCancelled || m.Asked != member.Asked {
			t.saveMember(&m)
		}
	}

	if len(old.Gone) > 0 {
		s := *old
		s.Gone = nil
		t.noteSet(&s)
	}
	if t.changed {
		t.event(c.Namespace, "statefulset/"+c.Name, "MembersConfirmed", "a user confirmed that the program's list of members matches the set")
	}
	return nil
}
