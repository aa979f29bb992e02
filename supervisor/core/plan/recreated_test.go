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
