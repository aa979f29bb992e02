package state

import (
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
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
	isRecorded := t.Supports(DefinedDepartures) || (hasOnJoin && t.Supports(LeaveRecords))
	isCancelledNow := old.hasOpenLeave() && !before.Wants(old.Ordinal) && isRecorded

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
func (v *View) CountsDuringRemoval(s *Set, m *Member) bool {
	hasLeaveHook := v.appliesTo(s, m, spec.HookOnLeave) || v.appliesTo(s, m, spec.HookAfterLeave)
	return m.Epoch != 0 && (hasLeaveHook || m.RanOnLeave() || v.stopsOnReadyNode(m))
}

func (v *View) stopsOnReadyNode(m *Member) bool {
	n := v.Node(m.Node)
	return !m.Down() && n != nil && n.State == spec.NodeReady
}

// NeedsConfirmation reports whether the program may still list a removed member, and no hook will change that.
func (v *View) NeedsConfirmation(s *Set, l Leaver) bool {
	return !l.RanOnLeave && !v.DefinesHook(s, spec.HookAfterLeave) && v.Supports(LeaveRecords)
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

// DefinesHook reports whether the newest definition of s has a hook on its main process.
func (v *View) DefinesHook(s *Set, hook string) bool {
	r := v.Revision(s.Meta.Namespace, s.Meta.Name, s.Revision)
	return r != nil && r.Template.Hooked(hook)
}

// DefinesLeaveHook reports whether that definition has onLeave or afterLeave.
func (v *View) DefinesLeaveHook(s *Set) bool {
	return v.DefinesHook(s, spec.HookOnLeave) || v.DefinesHook(s, spec.HookAfterLeave)
}

// appliesTo reports whether the removal of m involves a leave hook. The newest definition decides, because a team often adds the hook
// together with its first scale-down. A member also runs an onLeave hook that only its own revision has, because an old file may drop
// the hook and the member together. Nodes of 0.8.0 and earlier ask only that revision, and all nodes must agree.
func (v *View) appliesTo(s *Set, m *Member, hook string) bool {
	_, isOwn := v.HookOf(m, hook)
	if !v.Supports(DefinedDepartures) {
		return isOwn
	}
	return v.DefinesHook(s, hook) || (isOwn && hook == spec.HookOnLeave)
}

// DropsOwedHook reports whether a change of s to another template would let a surplus member go without the leave hooks that it owes.
func (v *View) DropsOwedHook(s *Set, next spec.Template) bool {
	return v.droppedHook(s, next) != "" && len(v.owing(s, s)) > 0
}

// droppedHook returns the leave hook that a removal would lack with another template, or "". A set that keeps onLeave can spare afterLeave.
func (v *View) droppedHook(s *Set, next spec.Template) string {
	switch {
	case next.Hooked(spec.HookOnLeave):
	case v.DefinesHook(s, spec.HookOnLeave):
		return spec.HookOnLeave
	case v.DefinesHook(s, spec.HookAfterLeave) && !next.Hooked(spec.HookAfterLeave):
		return spec.HookAfterLeave
	}
	return ""
}

// owing returns the members that a scale-down has yet to take through their leave hooks after a change. It leaves out one that the
// change itself makes surplus, if that member's own revision keeps an onLeave hook.
func (v *View) owing(before, after *Set) []*Member {
	return xslices.Filter(v.SetMembers(before.Meta.Namespace, before.Meta.Name), func(m *Member) bool {
		_, hasOwn := v.HookOf(m, spec.HookOnLeave)
		runsOwn := hasOwn && before.Wants(m.Ordinal) && m.Revision != after.Revision
		return after.Replicas() > 0 && !after.Wants(m.Ordinal) && !runsOwn && !m.BeingRemoved() && v.NeedsLeaveHooks(after, m)
	})
}

// checkLeaveHookKept refuses a change that drops a leave hook during a scale-down, or together with one. A rollback keeps the number
// of replicas, so the scale-down would go on without the hook, and the leaving members would take their data or their votes with them.
func (t *tx) checkLeaveHookKept(old, s *Set, next spec.Template) *spec.Error {
	hook := t.droppedHook(old, next)
	if hook == "" || !t.Supports(DefinedDepartures) {
		return nil
	}
	names := xslices.Map(t.owing(old, s), (*Member).Name)
	if len(names) == 0 {
		return nil
	}

	safeWay, replicas := "First keep those members", s.Replicas()+len(names)
	if s.Replicas() < old.Replicas() {
		safeWay, replicas = "First scale down with the hook", s.Replicas()
	}
	command := spec.WithNamespace(fmt.Sprintf("supctl scale %s --replicas %d", s.Meta.Name, replicas), s.Meta.Namespace)
	return refuse("OnLeave", "cannot remove the %s hook of statefulset %s, because a scale-down has yet to run it for %s. %s",
		hook, s.Meta.Name, strings.Join(names, ", "), t.ScaleDownAdvice(old, s.Replicas(), names, safeWay+" ("+command+")"))
}

// OwesLeave reports whether the member's onLeave hook must succeed before its removal.
func (v *View) OwesLeave(s *Set, m *Member) bool {
	return v.appliesTo(s, m, spec.HookOnLeave) && v.NeedsLeaveHooks(s, m)
}

// NeedsLeaveHooks reports whether a program must still be told of m's removal, by whichever hooks it has. That is not so for the last
// member of a set, or for one that a user has accepted as lost.
func (v *View) NeedsLeaveHooks(s *Set, m *Member) bool {
	if s.Deleting || m.Epoch == 0 || m.RanOnLeave() || m.KeepsMembership || slices.Contains(s.AcceptLost, m.Name()) {
		return false
	}
	return slices.ContainsFunc(v.SetMembers(m.Namespace, m.Set), func(o *Member) bool {
		return o.Ordinal != m.Ordinal && o.Desired != DesiredGone
	})
}

// AwaitingAfterLeave returns the removed members for which the afterLeave hook is due, in order of removal.
func (v *View) AwaitingAfterLeave(s *Set) []Leaver {
	return slices.DeleteFunc(slices.Clone(s.Gone), func(l Leaver) bool { return v.NeedsConfirmation(s, l) })
}

// noteGone records a removed member, unless it needs no further hook.
func (t *tx) noteGone(s *Set, m *Member) {
	// A deletion removes no member from its program, but an undelete must find the scale-down that it has interrupted.
	isRemovedWithSet := s.Deleting && (s.defines(m.Ordinal) || !t.Supports(DefinedDepartures))
	if isRemovedWithSet || !t.isListed(m) || m.KeepsMembership {
		return
	}

	leaver := Leaver{Ordinal: m.Ordinal, IP: m.IP, Node: m.Node, Ports: m.Ports}
	isUnfinished := t.appliesTo(s, m, spec.HookAfterLeave)
	if t.Supports(LeaveRecords) {
		isAbandoned := m.hasOpenLeave() && t.Supports(DefinedDepartures) // the hook has begun, and was then removed from the definition
		isUnfinished = isUnfinished || isAbandoned || (t.appliesTo(s, m, spec.HookOnLeave) && !m.RanOnLeave())
		leaver.RanOnLeave = m.RanOnLeave()
		if m.Epoch != 0 && !t.HasPassed(s, m, t.now) {
			leaver.Untried = m.Revision
		}
	}

	next := *s
	if isUnfinished {
		next.Gone = append(slices.Clone(s.Gone), leaver)
	}
	othersMayReturn := (s.Deleting && s.defines(s.Start())) || (t.Supports(DefinedDepartures) && len(t.AwaitedReturns(s)) > 0)
	if t.SetSize(m.Namespace, m.Set) == 1 && !othersMayReturn { // no member stays
		next.Gone = nil
	}
	if len(next.Gone) != len(s.Gone) {
		t.noteSet(&next)
	}
}

// dropFinishedLeavers forgets the removed members that only await an afterLeave hook, if the definition of s no longer has one.
func (t *tx) dropFinishedLeavers(s *Set) {
	if !t.DefinesHook(s, spec.HookAfterLeave) {
		s.Gone = xslices.Filter(s.Gone, func(l Leaver) bool { return t.NeedsConfirmation(s, l) })
	}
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
		if v.appliesTo(s, m, spec.HookOnLeave) && v.isListed(m) && !m.RanOnLeave() && !m.KeepsMembership {
			skipped = append(skipped, name)
		}
	}
	if len(skipped) == 0 || replicas == 0 { // no member remains that could list the others
		return ""
	}

	note := "--accept-unhealthy skips the onLeave hook of " + strings.Join(skipped, ", ")
	if v.DefinesHook(s, spec.HookAfterLeave) {
		return note + ", and leaves its work to the afterLeave hook"
	}
	return note + ", so the program may still list a removed member. " + v.LeaverAdvice(s)
}

// LeaverRisk describes the danger of a removed member that its program may still list.
const LeaverRisk = "While the program lists it, stopping another member can end the quorum"

// LeaverAdvice returns LeaverRisk, and the ways to end it.
func (v *View) LeaverAdvice(s *Set) string {
	byHook := "Add an afterLeave hook that removes it"
	if v.DefinesHook(s, spec.HookAfterLeave) {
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
