package plan_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

// plantedBug is a mistake for the search to find. It acts on a member whenever the real planner has nothing to do.
type plantedBug struct {
	name, scenario string
	violates       property
	act            func(*world, *state.Member) (_ state.Command, applies bool)
	omits          func(*world, state.Command) bool          // the planned commands that it drops, if any
	replaces       func(*world, state.Command) state.Command // what it sends for each planned command, if anything else
	// isBesideOlderNode brings back the rules that Apply had in 0.8.0.
	isBesideOlderNode bool
}

func stopNow(m *state.Member, why state.StopReason, budget int) *state.StopMember {
	return &state.StopMember{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Why: why, Budget: budget, IfEpoch: m.Epoch, IfGeneration: m.Generation}
}

var plantedBugs = []plantedBug{
	{name: "an undo ignores an absent host", scenario: "quorum", violates: propertyBudget, act: func(w *world, m *state.Member) (state.Command, bool) {
		isLost := func(other *state.Member) bool { return w.v.Phase(other) == spec.MemberLost }
		return stopNow(m, state.WhyRollout, 2), w.web().Rollback != nil && w.serves(m) && w.web().Outdated(m) && len(w.others(m, isLost)) > 0 &&
			len(w.others(m, w.serves)) > 0
	}},
	{name: "a drain takes any unready member", scenario: "quorum", violates: propertyBudget, act: func(w *world, m *state.Member) (state.Command, bool) {
		return stopNow(m, state.WhyDrain, state.OnlyUnready), w.v.DrainStops(m) && !m.Stopping() && !m.Ready()
	}},
	{name: "new members do not wait for a trial", scenario: "no_volumes", violates: propertyTrial, act: startsUnstarted},
	{name: "new members do not wait for lower ones", scenario: "lifecycle", violates: propertyStartOrder, act: startsUnstarted},
	{name: "a set is stopped all at once", scenario: "lifecycle", violates: propertyStopOrder, act: func(w *world, m *state.Member) (state.Command, bool) {
		return stopNow(m, state.WhyRequested, 0), w.web().Stopped != nil && m.Ready()
	}},
	{name: "a node is lost before its lease ends", scenario: "no_volumes", violates: propertyRunsOnce, act: func(w *world, m *state.Member) (state.Command, bool) {
		n := w.v.Node(m.Node)
		return &state.SetNode{Name: n.Name, State: spec.NodeLost, IfGeneration: n.Generation}, n.State == spec.NodeSuspect
	}},
	{name: "a move skips its final pass", scenario: "moves", violates: propertyIdentity, act: func(w *world, m *state.Member) (state.Command, bool) {
		if !m.StoppedForMove() {
			return nil, false
		}
		done, isDue := ideal.CopyEvent(w.v, w.v.CopiesOf(m)[0], "")
		return ideal.Report(w.v.Node(m.Move.To), done), isDue
	}},
	{name: "a scale-down accepts unhealthy members", scenario: "lifecycle", violates: propertyScaleDown, act: func(w *world, m *state.Member) (state.Command, bool) {
		s := w.web()
		accept := &state.ScaleSet{Namespace: "default", Name: "web", Replicas: s.Replicas(), AcceptUnhealthy: []string{"web-0"}}
		return accept, !s.Deleting && !s.Wants(m.Ordinal) && m.Ready() && !w.member(0).Ready() && len(s.AcceptLost) == 0
	}},
	{name: "a scale-down releases the volume", scenario: "lifecycle", violates: propertyRetention, act: func(w *world, _ *state.Member) (state.Command, bool) {
		vol := w.v.Volume("default", "data-web-2")
		return &state.ReleaseVolume{Namespace: "default", Name: "data-web-2"}, vol != nil && vol.Phase == spec.VolumeRetained
	}},
	{name: "a crash pauses the rollout", scenario: "repair", violates: propertyRecovery, act: func(w *world, m *state.Member) (state.Command, bool) {
		return &state.PauseRollout{Namespace: "default", Name: "web", Paused: true}, m.Seen.Crashing && w.web().Paused == nil
	}},
	{name: "a drain does not ask", scenario: "may_stop", violates: propertyConsent, act: func(w *world, m *state.Member) (state.Command, bool) {
		return stopNow(m, state.WhyDrain, 1), w.v.DrainStops(m) && w.refuses[m.Ordinal] && len(w.others(m, w.serves)) == 2 && w.serves(m)
	}},
	{name: "a rollout ignores a pause", scenario: "holds", violates: propertyHolds, act: func(w *world, m *state.Member) (state.Command, bool) {
		return stopNow(m, state.WhyRollout, 1), w.isPaused && w.web().Outdated(m) && len(w.others(m, w.serves)) == 2 && w.serves(m)
	}},
	{name: "a rollback takes the previous number", scenario: "quorum", violates: propertyUndo, act: func(w *world, m *state.Member) (state.Command, bool) {
		return &state.UndoRollout{Namespace: "default", Name: "web", Revision: w.v.History(w.web())[1].Hash}, m.Seen.Crashing && w.applied == w.web().Current
	}},
}

// releasedBugs are mistakes that 0.7.0 or 0.8.0 had.
var releasedBugs = []plantedBug{
	{
		name: "a member owes only its own hooks", scenario: "added_hooks", violates: propertyLeaveHook, omits: updatesOfLeavers, isBesideOlderNode: true,
		act: func(w *world, m *state.Member) (state.Command, bool) {
			removal := stopNow(m, state.WhyScaleDown, 0)
			removal.Gone = true
			return removal, !w.web().Wants(m.Ordinal) && m.Revision != w.applied && len(w.others(m, w.serves)) == 2 && w.serves(m)
		},
	},
	{name: "undeleted members join again", scenario: "undelete", violates: propertyRecovery, isBesideOlderNode: true},
	{name: "an empty member of a recreated set does not join", scenario: "recreated_incomplete", violates: propertyIdentity, replaces: startsUnformed},
	{name: "a cancelled leave needs onJoin", scenario: "no_on_join", violates: propertyReport, isBesideOlderNode: true},
	{
		name: "a recreated set forgets its other members", scenario: "recreated_smaller", violates: propertyReport,
		act: func(w *world, _ *state.Member) (state.Command, bool) {
			return &state.ConfirmMembers{Namespace: "default", Name: "web"}, len(w.web().Gone) > 0 && w.web().Formed && len(w.waitingDrains()) == 0
		},
	},
	{
		name: "unplaced members enlarge the budget", scenario: "early_scale_up", violates: propertyBudget,
		act: func(w *world, m *state.Member) (state.Command, bool) {
			return stopNow(m, state.WhyDrain, 2), w.lacksHosts && w.v.DrainStops(m) && w.serves(m) && len(w.others(m, w.serves)) > 0
		},
	},
	{name: "a drain kills a hook", scenario: "no_on_join", violates: propertyUndisturbed, act: func(w *world, m *state.Member) (state.Command, bool) {
		return stopNow(m, state.WhyDrain, state.OnlyUnready), w.v.DrainStops(m) && !m.Ready() && w.runningHook(m) != ""
	}},
	{
		name: "Recreate ignores leaving members", scenario: "recreate_with_hooks", violates: propertyRecreate,
		act: func(w *world, m *state.Member) (state.Command, bool) {
			isDue := w.web().Wants(m.Ordinal) && m.Revision != w.applied && len(w.members()) > w.web().Replicas()
			if m.MayStart() {
				return &state.StartMember{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Revision: w.applied, IfEpoch: m.Epoch, IfGeneration: m.Generation}, isDue
			}
			return stopNow(m, state.WhyRollout, 0), isDue && m.Ready()
		},
		omits: func(w *world, c state.Command) bool {
			start, ok := c.(*state.StartMember)
			return ok && start.Revision != w.applied
		},
	},
	{name: "a rollout ignores a leaving member", scenario: "scale_down", violates: propertyBudget, act: ignoresSurplus},
	{name: "a rollout ignores a removed voter", scenario: "failed_scale_up", violates: propertyBudget, act: ignoresSurplus},
	{
		name: "a hook is skipped silently", scenario: "skipped_hook", violates: propertyReport,
		act: func(w *world, _ *state.Member) (state.Command, bool) {
			return &state.ConfirmMembers{Namespace: "default", Name: "web"}, len(w.web().Gone) > 0 && w.applied == w.web().Current
		},
	},
	{name: "a leaving member keeps its revision", scenario: "scale_down", violates: propertyRecovery, omits: updatesOfLeavers},
	{name: "OnDelete withholds a corrected hook", scenario: "on_delete", violates: propertyRecovery, omits: updatesOfLeavers},
	{
		name: "each set serves drains by ordinal", scenario: "two_sets", violates: propertyDrains,
		omits: func(_ *world, c state.Command) bool {
			stop, ok := c.(*state.StopMember)
			return ok && stop.Why == state.WhyDrain
		},
		act: func(w *world, m *state.Member) (state.Command, bool) {
			isDown := func(other *state.Member) bool { return !w.serves(other) }
			anyRefuses := w.refuses != [mostMembers]bool{}
			return stopNow(m, state.WhyDrain, 1), w.v.DrainStops(m) && w.serves(m) && !anyRefuses && len(w.others(m, isDown)) == 0
		},
	},
}

func updatesOfLeavers(w *world, c state.Command) bool {
	stop, ok := c.(*state.StopMember)
	return ok && stop.Why == state.WhyRollout && !w.web().Wants(stop.Ordinal) && w.serves(w.member(stop.Ordinal))
}

// ignoresSurplus continues a rollout as if only the desired members counted.
func ignoresSurplus(w *world, m *state.Member) (state.Command, bool) {
	s := w.web()
	isUnproven := func(other *state.Member) bool { return s.Wants(other.Ordinal) && !w.v.Proven(s, other, w.now) }
	isAbsent := func(ordinal int, other *state.Member) bool {
		return !s.Wants(ordinal) && (other == nil || !w.serves(other))
	}
	isNext := s.Wants(m.Ordinal) && s.Outdated(m) && !slices.ContainsFunc(w.members(), isUnproven)
	return stopNow(m, state.WhyRollout, 0), isNext && !w.scriptIsWrong && len(w.counted(m, isAbsent)) > 0
}

func startsUnstarted(w *world, m *state.Member) (state.Command, bool) {
	start := &state.StartMember{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Revision: w.web().Revision, IfGeneration: m.Generation}
	return start, m.Desired == state.DesiredReserved && w.hosts[hostOf(m.Node)] == hostUp
}

// startsUnformed starts the first member of a recreated set where the planner would resume the earlier cluster.
func startsUnformed(w *world, c state.Command) state.Command {
	s := w.web()
	first := w.member(0)
	hasStarted := first != nil && first.Epoch > 0
	if state.Kind(c) != "MarkFormed" || !w.v.ResumesCluster(s) || hasStarted {
		return c
	}
	if first != nil {
		start, _ := startsUnstarted(w, first)
		return start
	}

	id := w.v.Identity("default", "web", 0)
	slot := state.Slot{UID: "planted", Node: id.Node, IP: id.IP, Ports: id.Ports, VolumeUIDs: map[string]string{"data": "empty"}}
	return &state.Reserve{Namespace: "default", Set: "web", IfGeneration: s.Meta.Generation, Slots: []state.Slot{slot}, Aside: true}
}

func (b plantedBug) alter(w *world, planned []state.Command) []state.Command {
	planned = slices.DeleteFunc(planned, func(c state.Command) bool { return b.omits != nil && b.omits(w, c) })
	if b.replaces != nil {
		planned = xslices.Map(planned, func(c state.Command) state.Command { return b.replaces(w, c) })
	}
	if len(planned) > 0 || b.act == nil {
		return planned
	}

	for _, m := range slices.Backward(w.members()) {
		if c, applies := b.act(w, m); applies {
			return []state.Command{c}
		}
	}
	return planned
}

func TestLongSearchFindsPlantedBugs(t *testing.T) {
	waittest.Long(t)
	all := slices.Concat(scenarios, narrowScenarios)
	for _, bug := range slices.Concat(plantedBugs, releasedBugs) {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			s := all[slices.IndexFunc(all, func(s scenario) bool { return s.name == bug.scenario })]
			s.bug, s.hasOlderNode = bug.alter, bug.isBesideOlderNode

			switch failed := s.search(t, cmp.Or(s.most, bounds{commands: 2, faults: 1}), time.Time{}).failed; {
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
