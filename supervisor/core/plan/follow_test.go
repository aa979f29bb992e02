package plan_test

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// probes changes only the set's liveness probe.
func (b *fixture) probes(alive string, change func(*spec.StatefulSetSpec)) {
	b.t.Helper()
	b.mustSet(3, "a", func(s *spec.StatefulSetSpec) {
		s.Processes[0].Liveness = &spec.Probe{Exec: []string{alive}}
		if change != nil {
			change(s)
		}
	})
}

// notReady reports a member that runs and fails its probe.
func (b *fixture) notReady(ordinal int) {
	b.t.Helper()
	m := b.v.Member("default", "web", ordinal)
	b.see(m, state.Observation{Epoch: m.Epoch, Phase: spec.MemberRunning, Started: true, Probes: m.Probes})
}

func TestChangedProbesRollOutWithoutARestart(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*spec.StatefulSetSpec){
		"ordered":  nil,
		"parallel": func(s *spec.StatefulSetSpec) { s.PodManagementPolicy = spec.Parallel },
		"recreate": func(s *spec.StatefulSetSpec) { s.UpdateStrategy.Type = spec.Recreate },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t, "n1", "n2", "n3")
			b.running(3)
			b.probes("right", change)
			for _, o := range []int{2, 1, 0} {
				b.expect("follow " + string(rune('0'+o)))
				b.reportSteady(spec.MemberRunning, false, o) // its new probe has not run yet
				b.expect()
				b.report(spec.MemberRunning, o)
			}
			b.expect("SetCurrent")
			b.hasNoWaits()
			b.mustSet(3, "b", change)
			if name != "recreate" {
				b.restarts(2, "Rollout")
			}
		})
	}
}

// A wrong probe makes only one member unready, and an undo or a corrected probe fixes that member without a restart.
func TestAWrongProbeCostsOneMember(t *testing.T) {
	t.Parallel()
	for _, undo := range []bool{true, false} {
		b := newFixture(t, "n1", "n2", "n3")
		b.running(3)
		b.probes("wrong", nil)
		b.expect("follow 2")
		b.notReady(2)
		b.now = b.now.Add(time.Hour)
		b.expect()
		b.waitsFor("web-1 Budget")
		s := b.v.Set("default", "web")
		if undo {
			if prev := b.v.Previous(s); prev == nil || prev.Template.Processes[0].Liveness != nil {
				t.Fatalf("the previous revision is %+v, want one without a liveness probe", prev)
			}
			b.do(&state.UndoRollout{Namespace: "default", Name: "web", Revision: s.Current})
			b.expect("follow 2")
			b.report(spec.MemberRunning, 2)
			b.expect()
			b.hasNoWaits()
			continue
		}
		b.probes("right", nil)
		b.expect("follow 2")
		b.report(spec.MemberRunning, 2)
		b.expect("follow 1")
	}
}

func TestProbesWaitAsARolloutDoes(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.do(&state.PauseRollout{Namespace: "default", Name: "web", Paused: true})
	b.probes("one", nil)
	b.expect()
	if got := b.waits(); got != "web Paused" {
		t.Errorf("the paused set has the waits %q, want web Paused", got)
	}
	b.do(&state.PauseRollout{Namespace: "default", Name: "web"})

	b.probes("two", func(s *spec.StatefulSetSpec) { s.UpdateStrategy.Type = spec.OnDelete })
	b.expect()
	b.now = b.now.Add(time.Hour)
	b.probes("two", func(s *spec.StatefulSetSpec) {
		s.UpdateStrategy.RollingUpdate, s.MinReady = &spec.RollingUpdateOptions{Partition: 1}, new(spec.Duration(time.Minute))
	})
	b.expect("follow 2")
	b.report(spec.MemberRunning, 2)
	b.expect()
	b.now = b.now.Add(time.Minute) // the member has now passed its new probe for minReady
	b.expect("follow 1")
	b.report(spec.MemberRunning, 1)
	b.now = b.now.Add(time.Minute)
	b.expect()

	// A requested restart really restarts the member.
	b.do(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{2}})
	b.restarts(2, "Restart")
}

// While a node is too old for FollowRevision, a changed probe waits and restarts no member.
func TestProbesWaitForAnOlderNode(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.probes("one", nil)
	b.do(&state.RegisterNode{Node: state.Node{Name: "old", ID: "old.1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Level: state.Level{Commands: state.FirstCommands}}})
	b.expect()
	if got := b.waits(); !strings.HasPrefix(got, "web-2 NodeTooOld") {
		t.Errorf("got the waits %q, want them to begin with web-2 NodeTooOld", got)
	}
}

// A process learns its notify socket and its watchdog interval when it starts, so a change to either needs a restart.
func TestProbesByNotifyNeedARestart(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	second, minute := spec.Duration(time.Second), spec.Duration(time.Minute)
	put := func(alive *spec.Probe) {
		b.mustSet(3, "a", func(s *spec.StatefulSetSpec) { s.Processes[0].Liveness = alive })
	}
	rolled := func() {
		t.Helper()
		for _, o := range []int{2, 1, 0} {
			b.restarts(o, "Rollout")
		}
		b.expect("SetCurrent")
	}
	put(&spec.Probe{Notify: true, Period: &second})
	rolled()
	put(&spec.Probe{Notify: true, Period: &second})
	b.expect()
	put(&spec.Probe{Notify: true, Period: &second, FailureThreshold: 7})
	b.expect("follow 2")
	put(&spec.Probe{Notify: true, Period: &minute})
	b.restarts(2, "Rollout")
	b.restarts(1, "Rollout")
	b.restarts(0, "Rollout")
	b.expect("SetCurrent")
	put(nil) // the earlier definition gives the earlier revision
	rolled()
}
