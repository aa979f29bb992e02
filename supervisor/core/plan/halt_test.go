package plan_test

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// badRolloutFixture has three members, of which the highest is starting with a new revision.
func badRolloutFixture(t *testing.T) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "bad", nil)
	b.expect("stop 2 Rollout")
	b.report(spec.MemberStopped, 2)
	b.expect("start 2")
	return b
}

func TestAStuckRolloutDoesNotSpreadThroughAReboot(t *testing.T) {
	t.Parallel()
	unready := func(s *state.Observation) { s.Ready, s.Steady = false, false }
	for wait, failure := range map[time.Duration]func(*state.Observation){
		time.Second:     func(s *state.Observation) { s.Ready, s.Steady, s.Crashing = false, false, true },
		2 * time.Minute: unready,
	} {
		b := badRolloutFixture(t)
		b.observe(failure, 2)

		b.now = b.now.Add(wait)
		b.report(spec.MemberStopped, 0)
		b.observe(unready, 1) // it has lost its quorum
		b.expect("start 0")
		b.now = b.now.Add(time.Minute)
		b.expect()
		if got, want := b.v.Member("default", "web", 0).Revision, b.v.Set("default", "web").Current; got != want {
			t.Errorf("the rebooted member has revision %s, want %s", got, want)
		}

		b.mustSet(3, "good", nil)
		for _, ordinal := range []int{2, 1, 0} {
			b.restarts(ordinal, "Rollout")
		}
	}
}

func TestAStuckRolloutDoesNotSpreadThroughAPowerFailure(t *testing.T) {
	t.Parallel()
	b := badRolloutFixture(t)
	b.do(&state.Restart{Namespace: "default", Set: "web"})

	b.now = b.now.Add(time.Second)
	b.report(spec.MemberStopped, 0, 1, 2)
	b.expect("start 0", "start 1", "start 2")
	b.expect()
	if got, want := b.v.Member("default", "web", 1).Revision, b.v.Set("default", "web").Current; got != want {
		t.Errorf("the rebooted member has revision %s, want %s", got, want)
	}
}

func TestAStuckRolloutDoesNotSpreadThroughCrashes(t *testing.T) {
	t.Parallel()
	b := badRolloutFixture(t)
	for _, ready := range []bool{false, true, false, true} {
		b.now = b.now.Add(20 * time.Second)
		b.observe(func(s *state.Observation) { s.Ready, s.Steady, s.Crashing = ready, false, true }, 1)
		b.expect()
	}
}

func TestALongOutageDoesNotSpreadARevisionThatFailedBesideReadyPeers(t *testing.T) {
	t.Parallel()
	b := badRolloutFixture(t)
	b.now = b.now.Add(15 * time.Second)
	b.observe(func(s *state.Observation) { s.Ready, s.Steady, s.Crashing = false, false, true }, 1)
	b.now = b.now.Add(5 * time.Minute)
	b.expect()
}

func TestAnOldRevisionThatCannotRunIsLeftOnceTheNewOneHasPassed(t *testing.T) {
	t.Parallel()
	b := badRolloutFixture(t)
	b.now = b.now.Add(time.Second)
	b.report(spec.MemberStopped, 0, 1, 2)
	b.expect("start 0", "start 1", "start 2")
	b.report(spec.MemberFailed, 0, 1)
	b.expect()

	b.now = b.now.Add(time.Minute)
	b.expect()
	b.suggests("supctl delete member web-1 web-0")

	b.report(spec.MemberRunning, 2)
	b.restarts(1, "Rollout")
	b.restarts(0, "Rollout")
}

func TestOnlyADeletionGivesABrokenMemberTheFailingRevision(t *testing.T) {
	t.Parallel()
	b := badRolloutFixture(t)
	b.report(spec.MemberFailed, 2)
	b.now = b.now.Add(time.Minute)
	b.report(spec.MemberFailed, 1)
	b.now = b.now.Add(time.Minute)
	b.expect()
	b.suggests("supctl delete member web-1")

	restartsWith := func(want string) {
		t.Helper()
		b.report(spec.MemberStopped, 1)
		b.expect("start 1")
		if got := b.v.Member("default", "web", 1).Revision; got != want {
			t.Errorf("the member has revision %s, want %s", got, want)
		}
	}
	b.do(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{1}})
	b.expect("stop 1 Restart")
	restartsWith(b.v.Set("default", "web").Current)

	b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 1})
	restartsWith(b.v.Set("default", "web").Revision)
}

func TestARestartWaitsForMembersThatStayOnAnOldRevision(t *testing.T) {
	t.Parallel()
	b := reloadingFixture(t)
	b.mustSet(3, "a", func(s *spec.StatefulSetSpec) {
		reloadable("new")(s)
		s.MinReady = nil
	})
	m := b.v.Member("default", "web", 2)
	b.see(m, state.Observation{Epoch: m.Epoch, Probes: m.Probes, Phase: spec.MemberRunning, Ready: true, Reload: state.ReloadReport{Failure: "exit 1"}})
	b.expect("UndoReload")
	b.report(spec.MemberRunning, 2)
	b.now = b.now.Add(time.Hour)

	b.do(&state.Restart{Namespace: "default", Set: "web"})
	b.restarts(2, "Rollout")
	b.expect()
	b.now = b.now.Add(time.Minute)
	b.expect("stop 1 Rollout")
}
