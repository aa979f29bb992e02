package plan_test

import (
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// This file models the ways to hold back or revert a rollout: mayStop, pauses, partition and autoRollback.

// holds is what users and programs have asked for.
type holds struct {
	refuses   [mostMembers]bool // the member's mayStop probe fails
	isPaused  bool
	partition int
}

// withAutoRollback has a deadline that one step of time exceeds.
func withAutoRollback(s *spec.StatefulSetSpec) {
	s.AutoRollback, s.ProgressDeadline = true, new(spec.Duration(minutes/2))
}

var refusals = eachMember(func(_ *world, m *state.Member) (event, bool) {
	return event{"the mayStop probe of " + m.Name() + " begins to fail", func(w *world) { w.refuses[m.Ordinal] = true }}, true
})

// consentOf returns the answer of m's mayStop probe, or nil if the scenario has none.
func (w *world) consentOf(m *state.Member) *spec.Consent {
	answer := spec.Yes
	switch {
	case w.v.Revision(m.Namespace, m.Set, m.Revision).Template.Processes[0].MayStop == nil:
		return nil
	case w.refuses[m.Ordinal]:
		answer = spec.No
	}
	if last := m.Seen.MayStop; last != nil && last.Answer == answer {
		return last
	}
	return &spec.Consent{Answer: answer, Since: new(w.now)}
}

func pauses(w *world) []event {
	verb := "pause"
	if w.isPaused {
		verb = "resume"
	}
	return []event{{"supctl rollout " + verb + " web", func(w *world) {
		w.isPaused = !w.isPaused
		w.submit(&state.PauseRollout{Namespace: "default", Name: "web", Paused: w.isPaused})
	}}}
}

var canaries = always(applyingFrom(2, good), applyingFrom(2, crashing))

func applyingFrom(partition int, v version) event {
	apply := applying(v)
	return event{apply.name + " and the partition " + strconv.Itoa(partition), func(w *world) {
		w.partition = partition
		apply.happen(w)
	}}
}

// checkConsent checks a stop that supd has chosen.
func (w *world) checkConsent(m *state.Member) {
	isWaived := w.accepted[m.Ordinal] || m.RanOnLeave()
	if w.refuses[m.Ordinal] && w.serves(m) && !isWaived {
		w.fail(propertyConsent, "%s is stopped although it refuses", m.Name())
	}
}

// checkHolds checks a member that gets a revision.
func (w *world) checkHolds(m *state.Member, revision string) {
	switch {
	case m.Epoch == 0 || m.Revision == revision:
	case w.isPaused:
		w.fail(propertyHolds, "%s gets the %s version during a pause", m.Name(), w.versionOf(revision))
	case m.Ordinal < w.partition && w.isNew(revision):
		w.fail(propertyHolds, "%s gets the %s version below the partition", m.Name(), w.versionOf(revision))
	}
}

// checkHeldStop checks a stop for a rollout.
func (w *world) checkHeldStop(m *state.Member) {
	if w.isPaused || (m.Ordinal < w.partition && w.serves(m)) {
		w.fail(propertyHolds, "%s is stopped for a rollout that is held", m.Name())
	}
}

func (w *world) addHolds(f *fingerprint, s *state.Set) {
	f.words(strconv.Itoa(w.partition))
	f.flags(w.refuses[:]...)
	f.flags(w.isPaused, s.Paused != nil, s.Spec.AutoRollback && w.isOld(w.v.Moved(s, w.now)))
	for _, m := range w.members() {
		f.flags(w.accepted[m.Ordinal], m.MayStop())
	}
}
