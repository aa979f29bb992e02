package plan_test

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A recreated set repeats the generations of the deleted one, so only the UID shows that a command was planned for another set.
func TestLateCommandDoesNotReachARecreatedSet(t *testing.T) {
	t.Parallel()
	for kind, prepare := range map[string]func(*fixture){
		"Reserve": func(b *fixture) { b.mustSet(1, "a", nil) },
		"MarkFormed": func(b *fixture) {
			b.mustSet(1, "a", nil)
			b.settle()
			b.report(spec.MemberRunning, 0)
		},
		"SetCurrent": func(b *fixture) {
			b.running(1)
			b.mustSet(1, "b", nil)
			b.settle()
			b.report(spec.MemberStopped, 0)
			b.settle()
			b.report(spec.MemberRunning, 0)
		},
		"UndoRollout": func(b *fixture) {
			b.running(1)
			b.mustSet(1, "b", func(s *spec.StatefulSetSpec) { withArtifact(s); s.AutoRollback = true })
			b.downloads("the checksum does not match", "n1")
			b.now = b.now.Add(time.Hour)
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			original, recreated := newFixture(t, "n1"), newFixture(t, "n1")
			recreated.setUIDSuffix = "2"
			prepare(original)
			prepare(recreated)

			commands := original.plan().Commands
			i := slices.IndexFunc(commands, func(c state.Command) bool { return state.Kind(c) == kind })
			if i < 0 {
				t.Fatalf("got the plan %v, want one with %s", commands, kind)
			}

			if err := recreated.apply(commands[i]); err == nil || err.Code != spec.CodeConflict {
				t.Errorf("got %v for the recreated set, want a conflict", err)
			}
			original.do(commands[i])
		})
	}
}

// The data of a recreated set lists its former members, so the application counts one that has not started again.
func TestMemberOfARecreatedSetUsesTheBudgetBeforeItStarts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy      func(*spec.StatefulSetSpec)
		wantsStop   bool
		isScheduled bool
	}{
		"without a record":       {policy: inParallel},
		"with a record":          {policy: inParallel, isScheduled: true},
		"within a larger budget": {policy: func(s *spec.StatefulSetSpec) { inParallel(s); unavailable("70%")(s) }, wantsStop: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := spreadOut(t, 3, c.policy)
			absent, drained := b.member(0).Node, b.member(1).Node
			b.gone()

			if !c.isScheduled {
				b.do(&state.DrainNode{Name: absent})
			}
			b.mustSet(3, "a", c.policy)
			b.do(b.plan().Commands[0]) // the members are assigned to their nodes
			b.do(&state.DrainNode{Name: absent})
			b.settle()
			b.report(spec.MemberRunning, 1, 2)

			b.do(&state.DrainNode{Name: drained})
			b.settle()
			if isStopped := b.member(1).Desired != state.DesiredRun; isStopped != c.wantsStop {
				t.Errorf("web-1 is stopped: %v, want %v; waits: %s", isStopped, c.wantsStop, b.waits())
			}
		})
	}
}
