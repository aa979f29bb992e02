package plan_test

import (
	"cmp"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// reloadable returns a definition with a file that the process reloads, and a trial of one minute.
func reloadable(content string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		s.MinReady = new(spec.Duration(time.Minute))
		s.Processes[0].Files = []spec.File{{Path: "/app.conf", Content: content}}
		s.Processes[0].Hooks = spec.Hooks{spec.HookOnReload: {Signal: "SIGHUP"}}
	}
}

// reloadingFixture returns a set whose member web-2 has just been ordered to reload.
func reloadingFixture(t *testing.T) *fixture {
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(3, "a", func(s *spec.StatefulSetSpec) {
		reloadable("old")(s)
		s.PodManagementPolicy = spec.Parallel
	})
	b.settle()
	b.report(spec.MemberRunning, 0, 1, 2)
	b.now = b.now.Add(time.Hour)
	b.settle()

	b.mustSet(3, "a", reloadable("new"))
	b.expect("follow 2")
	return b
}

func TestWhichReloadsAreUndone(t *testing.T) {
	t.Parallel()
	unready := state.Observation{Processes: []spec.ProcessStatus{{Name: "main"}}}
	cases := []struct {
		name string
		// passedFor is how long the member has been ready since the reload when it reports seen. That report then lasts for lasts.
		passedFor, lasts time.Duration
		seen             state.Observation
		isUndone         bool
	}{
		{name: "the hook fails", seen: state.Observation{Ready: true, Reload: state.ReloadReport{Failure: "exit 1"}}, isUndone: true},
		{name: "the process will not be restarted", seen: state.Observation{Phase: spec.MemberFailed}, isUndone: true},
		{name: "the process is briefly unready", seen: unready, lasts: 5 * time.Second},
		{name: "the process stays unready", seen: unready, lasts: 11 * time.Second, isUndone: true},
		{name: "the process becomes unready during the trial", passedFor: 30 * time.Second, seen: unready, lasts: 11 * time.Second, isUndone: true},
		{name: "the process exits during the trial", passedFor: 30 * time.Second, seen: state.Observation{Restarts: 1}, isUndone: true},
		{name: "the process exits after the trial", passedFor: 2 * time.Minute, seen: state.Observation{Restarts: 1}},
		{name: "a replica has lost its primary", seen: state.Observation{Processes: []spec.ProcessStatus{{Name: "main", Ready: true}}}, lasts: time.Minute},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := reloadingFixture(t)
			if c.passedFor > 0 {
				b.report(spec.MemberRunning, 2)
				b.now = b.now.Add(c.passedFor)
			}

			m, seen := b.v.Member("default", "web", 2), c.seen
			seen.Epoch, seen.Probes = m.Epoch, m.Probes
			seen.Phase, seen.Started = cmp.Or(seen.Phase, spec.MemberRunning), true
			b.see(m, seen)
			b.now = b.now.Add(c.lasts)
			b.settle()

			if got := b.v.Set("default", "web").FailedReload != nil; got != c.isUndone {
				t.Errorf("the reload is undone: %v, want %v", got, c.isUndone)
			}
		})
	}
}

func TestAHaltedSetStillRestartsOnRequestAndCanRollBackAutomatically(t *testing.T) {
	t.Parallel()
	b := reloadingFixture(t)
	m := b.v.Member("default", "web", 2)
	b.see(m, state.Observation{Epoch: m.Epoch, Probes: m.Probes, Phase: spec.MemberRunning, Ready: true, Reload: state.ReloadReport{Failure: "exit 1"}})
	b.expect("UndoReload")
	b.report(spec.MemberRunning, 2)
	b.now = b.now.Add(time.Hour)
	b.expect()
	b.waitsFor("web ReloadFailed")

	b.do(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{1}})
	b.restarts(1, "Rollout")
	if got, want := b.v.Member("default", "web", 1).Revision, b.v.Set("default", "web").Current; got != want {
		t.Errorf("the restarted member has revision %s, want %s", got, want)
	}

	b.mustSet(3, "a", func(s *spec.StatefulSetSpec) {
		reloadable("new")(s)
		s.AutoRollback = true
	})
	b.expect("UndoRollout")
}

func TestARolloutWaitsUntilARestartedDatabaseHasLoadedItsConfiguration(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "b", func(s *spec.StatefulSetSpec) { s.Settings = map[string]string{"work_mem": "a typo"} })
	b.restarts(2, "Rollout")
	b.expect()

	m := b.v.Member("default", "web", 2)
	seen := m.Seen
	seen.Reload.Configured = state.ConfiguredAsPrimary
	b.see(m, seen)
	b.expect("stop 1 Rollout")
}

func withSetting(value string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) { s.Settings = map[string]string{"work_mem": value} }
}

// configures reports that members are healthy and have loaded their configuration, and lets their trial pass.
func (b *fixture) configures(ordinals ...int) {
	b.report(spec.MemberRunning, ordinals...)
	b.observe(func(seen *state.Observation) { seen.Reload.Configured = state.ConfiguredAsPrimary }, ordinals...)
	b.now = b.now.Add(time.Minute)
}

func TestOnlyAMemberThatTheChangeMayHaveBrokenHoldsBackADatabasesReload(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.lose(b.member(2).Node)
	b.mustSet(3, "a", withSetting("8MB"))
	b.expect("follow 1")

	b.now = b.now.Add(time.Second)
	b.notReady(1)
	b.now = b.now.Add(time.Hour)
	b.expect()

	b.configures(1)
	b.expect("follow 0")
}

func TestADatabaseThatStartsWithoutItsSettingsHaltsTheRestart(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "a", withSetting("wrong"))
	for ordinal := 2; ordinal >= 0; ordinal-- {
		b.settle()
		b.configures(ordinal)
	}
	b.settle()

	b.do(&state.Restart{Namespace: "default", Set: "web"})
	b.restarts(2, "Restart")
	b.observe(func(seen *state.Observation) {
		seen.Hooks = []spec.HookStatus{{Name: spec.ConfigureStep, State: spec.HookFailed, Attempts: 5, Message: "it runs with the earlier values"}}
	}, 2)
	b.expect()
	b.waitsFor("web RestartFailed")

	b.mustSet(3, "a", withSetting("8MB"))
	b.expect("follow 2")
}

func TestARolloutWaitsForTheCheckAtTheEndOfTheTrial(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "b", nil)
	b.restarts(2, "Rollout")
	b.observe(func(seen *state.Observation) { seen.OnTrial = true }, 2)
	b.now = b.now.Add(time.Minute)
	b.expect()

	b.observe(func(seen *state.Observation) { seen.OnTrial = false }, 2)
	b.expect("stop 1 Rollout")
}

func TestAnUndoWaitsForALostHost(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "b", nil)
	b.restarts(2, "Rollout")
	b.lose(b.member(0).Node)
	b.mustSet(3, "a", nil)
	b.expect()

	b.now = b.now.Add(time.Hour)
	b.expect()
	b.suggests("supctl delete member web-2")

	b.regains(b.member(0).Node)
	b.expect("stop 2 Rollout")
}

func TestMembersThatAreStartingGetUntriedFilesInTheirTurn(t *testing.T) {
	t.Parallel()
	b := reloadingFixture(t)
	b.mustSet(3, "a", reloadable("old"))
	for ordinal := range 3 {
		b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: ordinal})
	}
	b.report(spec.MemberStopped, 0, 1, 2)
	b.settle()

	b.mustSet(3, "a", reloadable("untried"))
	b.expect()

	b.report(spec.MemberRunning, 0, 1, 2)
	b.now = b.now.Add(time.Minute)
	b.expect("follow 2")
}

func TestARestartRetriesTheConfigurationThatTheOldServerRefused(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(2)
	b.mustSet(2, "a", withSetting("8MB"))
	b.expect("follow 1")
	b.observe(func(seen *state.Observation) {
		seen.Probes, seen.Steady = b.member(1).Probes, false
		seen.Reload.Failure = "the member cannot load settings until it restarts"
	}, 1)
	b.expect("UndoReload")

	b.do(&state.Restart{Namespace: "default", Set: "web"})
	b.restarts(1, "Rollout")
	b.restarts(0, "Rollout")
	b.expect("follow 1")
}

func TestAMemberOnAFailedDiskDelaysNoUndoInPlace(t *testing.T) {
	t.Parallel()
	b := reloadingFixture(t)
	passes := func(ordinal int) {
		b.observe(func(seen *state.Observation) { seen.Probes, seen.Steady = b.member(ordinal).Probes, true }, ordinal)
		b.now = b.now.Add(time.Minute)
	}
	passes(2)
	b.expect("follow 1")
	passes(1)
	b.expect("follow 0")
	passes(0)
	b.settle()

	b.observe(func(seen *state.Observation) { seen.Steady, seen.Reason = false, spec.ReasonDiskError }, 1)
	b.do(&state.Restart{Namespace: "default", Set: "web"})
	b.expect()

	b.mustSet(3, "a", func(s *spec.StatefulSetSpec) {
		reloadable("old")(s)
		s.UpdateStrategy.Type = spec.RollingUpdate
	})
	b.expect("follow 2")
	passes(2)
	b.expect("follow 1", "follow 0")
	passes(0)
	b.expect()
}
