package state_test

import (
	"log"
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// redefine applies the definition of pg with a change.
func (b *moveBench) redefine(change func(*spec.StatefulSetSpec)) {
	s := b.v.Set("default", "pg").Spec.Clone()
	change(&s)
	template := spec.Template{Processes: s.Processes, Init: s.Init, Configuration: s.Configuration()}
	b.do(&state.PutSet{Namespace: "default", Name: "pg", Rules: state.RulesNow, ProbeRevisions: true, Spec: s, Template: template})
}

// withFile gives the main process one file, and the onReload hook if it reloads.
func withFile(content string, reloads bool) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		main := &s.Processes[0]
		main.Files, main.Hooks = []spec.File{{Path: "/conf/app.conf", Content: content}}, nil
		if reloads {
			main.Hooks = spec.Hooks{spec.HookOnReload: {Signal: "SIGHUP"}}
		}
	}
}

func (b *moveBench) pg() *state.Set { return b.v.Set("default", "pg") }

func (b *moveBench) follow(o int) *state.FollowRevision {
	m := b.member(o)
	return &state.FollowRevision{
		Namespace: "default", Set: "pg", Ordinal: o, Revision: b.pg().Revision,
		IfEpoch: m.Epoch, IfGeneration: m.Generation, IfSet: b.pg().Meta.Generation,
	}
}

func (b *moveBench) undoReload(o int) *state.UndoReload {
	m := b.member(o)
	return &state.UndoReload{Namespace: "default", Set: "pg", Ordinal: o, Cause: "the hook failed", IfEpoch: m.Epoch, IfGeneration: m.Generation}
}

// reloaded reports that a member's latest reload is complete, and that it lacks the secrets with this stamp.
func (b *moveBench) reloaded(o int, secrets string) {
	b.see(o, state.Observation{
		Phase: spec.MemberRunning, Started: true, Ready: true, Steady: true, Probes: b.member(o).Probes, Reload: state.ReloadReport{Secrets: secrets},
	})
}

// reloadStory continues a story in which pg-0 runs. A new setting fails on that member, and a user tries again.
func reloadStory(before []state.Command) []state.Command {
	b := &moveBench{v: state.New(), fatalf: log.Panicf}
	for _, c := range before {
		_ = b.try(c) // story.results records the refusals
	}
	b.redefine(func(s *spec.StatefulSetSpec) { s.Settings = map[string]string{"work_mem": "32MB"} })
	b.do(b.follow(0))
	b.do(b.undoReload(0))
	b.do(&state.RequestReload{Namespace: "default", Set: "pg"})
	return b.log[len(before):]
}

func TestOnlyTheHookMakesNewContentsAReload(t *testing.T) {
	t.Parallel()
	type definition struct {
		content string
		reloads bool
	}
	cases := []struct {
		name string
		// The member runs the last definition but one, and the last is applied.
		history []definition
		want    string
	}{
		{"new content without the hook", []definition{{"1", false}, {"2", false}}, "restart"},
		{"new content with the hook", []definition{{"1", true}, {"2", true}}, "reload"},
		{"the hook is added", []definition{{"1", false}, {"1", true}}, "nothing"},
		{"the hook comes with new content", []definition{{"1", false}, {"2", true}}, "reload"},
		{"the hook is removed after a reload", []definition{{"1", true}, {"2", true}, {"2", false}}, "nothing"},
		{"the first content returns with the hook", []definition{{"1", true}, {"2", true}, {"1", true}}, "reload"},
		{"the first content returns without the hook", []definition{{"1", true}, {"2", true}, {"1", false}}, "restart"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := newMoveBench(t, withFile(c.history[0].content, c.history[0].reloads))
			for i, d := range c.history[1:] {
				b.redefine(withFile(d.content, d.reloads))
				if i < len(c.history)-2 {
					b.do(b.follow(1))
					b.reloaded(1, "")
				}
			}

			got := "nothing"
			if m := b.member(1); b.pg().Outdated(m) {
				got = "restart"
				if b.try(b.follow(1)) == nil && slices.Equal(b.member(1).Reload.Processes, []string{"main"}) {
					got = "reload"
				}
			}
			if got != c.want {
				t.Errorf("the last definition causes %s, want %s", got, c.want)
			}
		})
	}
}

func TestAFailedReloadHaltsTheSetAndKeepsBadFilesFromEveryStart(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, withFile("good", true))
	good := b.pg().Revision
	b.redefine(withFile("bad", true))
	b.do(b.follow(1))
	b.do(b.undoReload(1))

	for o := range 2 {
		if m := b.member(o); m.Revision != good || b.pg().NextRevision(m) != good {
			t.Errorf("%s runs %s and would start with %s, want %s for both", m.Name(), m.Revision, b.pg().NextRevision(m), good)
		}
	}
	b.reloaded(1, "")
	if b.try(b.follow(0)) == nil {
		t.Error("the next member reloads although the set is halted")
	}

	b.redefine(withFile("corrected", true))
	b.do(b.follow(1))
}

func TestAReloadThatReplacesAnUnfinishedOneReturnsToTheProvenFiles(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, withFile("good", true))
	good := b.pg().Revision
	for _, content := range []string{"bad", "worse"} {
		b.redefine(withFile(content, true))
		b.do(b.follow(1))
	}
	b.do(b.undoReload(1))

	if got := b.member(1).Revision; got != good {
		t.Errorf("the member returns to revision %s, want %s", got, good)
	}
}

func TestOnlyAnotherValueOfTheSecretEndsItsHalt(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, func(s *spec.StatefulSetSpec) {
		withFile("", true)(s)
		s.Processes[0].Files[0].FromSecret = "app/conf"
	})
	b.reloaded(1, "bad")
	b.do(b.follow(1))
	b.do(b.undoReload(1))

	b.reloaded(1, "bad")
	if b.pg().FailedReload == nil {
		t.Fatal("the value that has failed is tried again")
	}
	b.reloaded(1, "corrected")
	b.do(b.follow(1))
}

func TestASetWithoutAHookOrSettingsCannotReload(t *testing.T) {
	t.Parallel()
	newMoveBench(t, nil).refuses(&state.RequestReload{Namespace: "default", Set: "pg"}, "NothingToReload")
}

func TestAHaltEndsWhenItsCauseChanges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		change func(*spec.StatefulSetSpec)
		ends   bool
	}{
		{"the hook is corrected", func(s *spec.StatefulSetSpec) { s.Processes[0].Hooks[spec.HookOnReload] = spec.Hook{Signal: "SIGUSR1"} }, true},
		{"the hook is removed", withFile("new", false), true},
		{"the set is scaled", func(s *spec.StatefulSetSpec) { s.Replicas = new(3) }, false},
	} {
		b := newMoveBench(t, withFile("old", true))
		for _, old := range slices.Collect(b.v.Nodes()) {
			upgraded := *old
			upgraded.Level = state.OwnLevel()
			b.do(&state.RegisterNode{Node: upgraded})
		}
		b.redefine(withFile("new", true))
		b.do(b.follow(1))
		b.do(b.undoReload(1))

		b.redefine(c.change)
		if got := b.pg().FailedReload == nil; got != c.ends {
			t.Errorf("%s: the halt has ended: %v, want %v", c.name, got, c.ends)
		}
	}
}
