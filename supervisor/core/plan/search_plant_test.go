package plan_test

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// plantedBug is a mistake for the search to find. It acts on a member whenever the real planner has nothing to do.
type plantedBug struct {
	name, scenario string
	violates       property
	act            func(*world, *state.Member) (_ state.Command, applies bool)
}

func stopNow(m *state.Member, why state.StopReason, budget int) *state.StopMember {
	return &state.StopMember{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Why: why, Budget: budget, IfEpoch: m.Epoch, IfGeneration: m.Generation}
}

var plantedBugs = []plantedBug{
	{"an undo ignores an absent host", "quorum", propertyBudget, func(w *world, m *state.Member) (state.Command, bool) {
		isLost := func(other *state.Member) bool { return w.v.Phase(other) == spec.MemberLost }
		return stopNow(m, state.WhyRollout, 2), w.web().Rollback != nil && w.serves(m) && w.web().Outdated(m) && len(w.others(m, isLost)) > 0 &&
			len(w.others(m, w.serves)) > 0
	}},
	{"a drain takes any unready member", "quorum", propertyBudget, func(w *world, m *state.Member) (state.Command, bool) {
		return stopNow(m, state.WhyDrain, state.OnlyUnready), w.v.DrainStops(m) && !m.Stopping() && !m.Ready()
	}},
	{"new members do not wait for a trial", "no_volumes", propertyTrial, startsUnstarted},
	{"new members do not wait for lower ones", "lifecycle", propertyStartOrder, startsUnstarted},
	{"a set is stopped all at once", "lifecycle", propertyStopOrder, func(w *world, m *state.Member) (state.Command, bool) {
		return stopNow(m, state.WhyRequested, 0), w.web().Stopped != nil && m.Ready()
	}},
	{"a node is lost before its lease ends", "no_volumes", propertyRunsOnce, func(w *world, m *state.Member) (state.Command, bool) {
		n := w.v.Node(m.Node)
		return &state.SetNode{Name: n.Name, State: spec.NodeLost, IfGeneration: n.Generation}, n.State == spec.NodeSuspect
	}},
	{"a move skips its final pass", "moves", propertyIdentity, func(w *world, m *state.Member) (state.Command, bool) {
		if !m.StoppedForMove() {
			return nil, false
		}
		done, isDue := ideal.CopyEvent(w.v, w.v.CopiesOf(m)[0], "")
		return ideal.Report(w.v.Node(m.Move.To), done), isDue
	}},
	{"a scale-down accepts unhealthy members", "lifecycle", propertyScaleDown, func(w *world, m *state.Member) (state.Command, bool) {
		s := w.web()
		accept := &state.ScaleSet{Namespace: "default", Name: "web", Replicas: s.Replicas(), AcceptUnhealthy: []string{"web-0"}}
		return accept, !s.Deleting && !s.Wants(m.Ordinal) && m.Ready() && !w.member(0).Ready() && len(s.AcceptLost) == 0
	}},
	{"a scale-down releases the volume", "lifecycle", propertyRetention, func(w *world, _ *state.Member) (state.Command, bool) {
		vol := w.v.Volume("default", "data-web-2")
		return &state.ReleaseVolume{Namespace: "default", Name: "data-web-2"}, vol != nil && vol.Phase == spec.VolumeRetained
	}},
	{"a crash pauses the rollout", "repair", propertyRecovery, func(w *world, m *state.Member) (state.Command, bool) {
		return &state.PauseRollout{Namespace: "default", Name: "web", Paused: true}, m.Seen.Crashing && w.web().Paused == nil
	}},
	{"a rollback takes the previous number", "quorum", propertyUndo, func(w *world, m *state.Member) (state.Command, bool) {
		return &state.UndoRollout{Namespace: "default", Name: "web", Revision: w.v.History(w.web())[1].Hash}, m.Seen.Crashing && w.applied == w.web().Current
	}},
}

func startsUnstarted(w *world, m *state.Member) (state.Command, bool) {
	start := &state.StartMember{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Revision: w.web().Revision, IfGeneration: m.Generation}
	return start, m.Desired == state.DesiredReserved && w.hosts[hostOf(m.Node)] == hostUp
}

func (b plantedBug) alter(w *world, planned []state.Command) []state.Command {
	for _, m := range slices.Backward(w.members()) {
		if c, applies := b.act(w, m); applies && len(planned) == 0 {
			return []state.Command{c}
		}
	}
	return planned
}

func TestLongSearchFindsPlantedBugs(t *testing.T) {
	waittest.Long(t)
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			s := scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == bug.scenario })]
			s.bug = bug.alter

			switch failed := s.search(t, bounds{commands: 2, faults: 1}, time.Time{}).failed; {
			case failed == nil:
				t.Errorf("the search found nothing, want a violation of %q", bug.violates)
			case failed.violation.property != bug.violates:
				t.Errorf("the bug should violate %q, but the search reports: %s", bug.violates, failed.story())
			default:
				t.Log(failed.story())
			}
		})
	}
}
