package plan_test

import (
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// checkRecovery ends the faults, corrects a definition that cannot work, and follows the advice of supctl status. It returns the
// state in which that fails, or nil. recovers holds the states that are already known to recover.
func (w *world) checkRecovery(key uint64, recovers map[uint64]bool) *world {
	var visited []uint64
	for w.violation == nil && !recovers[key] && !w.hasRecovered() {
		visited = append(visited, key)
		next := w.towardRecovery()
		w.recovering, w.recoveringBy = w.after(next), next.name
		w = w.recovering
		w.checkReport()
		if key = w.key(); key == visited[len(visited)-1] {
			if w.hasPatchJob() { // no advice is given, because cancelling a drain would hide the deadlock
				w.fail(propertyDrains, "those of %v wait for: %s", w.waitingDrains(), w.waits())
				break
			}
			w = w.after(w.advice())
			key = w.key()
		}
		if slices.Contains(visited, key) {
			w.fail(propertyRecovery, "the set makes no progress. It waits for: %s", w.waits())
		}
	}
	if w.violation != nil {
		return w
	}

	for _, key := range visited {
		recovers[key] = true
	}
	return nil
}

func (w *world) towardRecovery() event {
	if ends := recoveries(w); len(ends) > 0 {
		return ends[0]
	}
	if w.web() == nil && w.deletedSet() != nil {
		return undeletion
	}
	if s := w.web(); s == nil || (!s.Deleting && (!w.works(s.Revision) || w.hasWrongScript(s.Revision))) {
		return applying(corrected)
	}
	if w.partition > 0 {
		return applyingFrom(0, w.versionOf(w.web().Revision))
	}

	work := progress(w)
	if len(work) == 1 && slices.ContainsFunc(w.members(), hasFailedHook) {
		return retryOfHook
	}
	return work[0]
}

func (w *world) hasRecovered() bool {
	s := w.web()
	if s == nil || s.Deleting || s.Current != s.Revision || w.v.SetSize("default", "web") != s.Replicas() {
		return false
	}
	if len(recoveries(w)) > 0 || w.hasPatchJob() {
		return false
	}
	return w.listsExactlyTheSet() && !slices.ContainsFunc(w.members(), func(m *state.Member) bool {
		hasWorkLeft := s.Outdated(m) || s.RestartDue(m) || m.ReloadDue() || m.Move != nil
		return hasWorkLeft || !w.v.Proven(s, m, w.now) || !w.canServe(m)
	})
}

// advice returns the mildest command of supctl status that leads to the applied definition.
func (w *world) advice() event {
	var printed []string
	for _, problem := range w.problems() {
		for _, remedy := range problem.Remedies {
			printed = append(printed, remedy.Command)
		}
	}

	for _, e := range slices.Concat(drains(w), uncordons(w), setStops(w), memberStops(w), reloads(w), pauses(w), manualCorrections(w)) {
		if slices.Contains(printed, e.name) {
			return e
		}
	}

	if updates := manualUpdates(w); len(updates) > 0 {
		return updates[0]
	}

	// Forcing a change risks availability, so a set may need it only if its old program is gone, if a crash has halted its repair,
	// or if its strategy leaves updates to the user.
	mayNeedForce := w.originalIsGone || w.crashedWithRepair() || (w.web() != nil && w.hasStrategy(spec.OnDelete))
	for _, command := range printed {
		if names, ok := strings.CutPrefix(command, "supctl delete member "); ok && mayNeedForce {
			return event{command, func(w *world) {
				for name := range strings.FieldsSeq(names) {
					w.submit(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: w.v.MemberNamed("default", name).Ordinal})
				}
			}}
		}
	}
	return event{"supctl status suggests only: " + strings.Join(printed, "; "), func(*world) {}}
}

// crashedWithRepair reports whether the rule forbids a repair to continue. supd cannot tell whether the repair has caused a crash.
func (w *world) crashedWithRepair() bool {
	s := w.web()
	hasCrashed := func(m *state.Member) bool { return m.Revision == s.Revision && m.Seen.Restarts > 0 }
	return s != nil && s.Repair && slices.ContainsFunc(w.members(), hasCrashed)
}
