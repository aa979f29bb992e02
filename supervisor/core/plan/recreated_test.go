package plan_test

import (
	"fmt"
	"slices"
	"strings"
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

func joiningInOrder(s *spec.StatefulSetSpec) {
	withHooks(spec.HookOnJoin)(s)
	s.PodManagementPolicy = spec.OrderedStarted
}

// deletedWithOnJoin returns a cluster in which a set of three members with an onJoin hook has been deleted.
func deletedWithOnJoin(t *testing.T, hasFormed bool) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(3, "a", joiningInOrder)
	for o := range 3 {
		b.settle()
		b.report(spec.MemberRunning, o)
	}
	if hasFormed {
		b.settle()
	}

	b.now = b.now.Add(time.Minute)
	b.deletes(2, 1, 0)
	b.now = b.now.Add(time.Minute)
	return b
}

func (b *fixture) releasesData(ordinals ...int) {
	b.t.Helper()
	for _, o := range ordinals {
		b.do(&state.ReleaseVolume{Namespace: "default", Name: spec.VolumeName("data", "web", o), At: b.now.Add(time.Hour)})
	}
}

func recreatedWithout(t *testing.T, hasFormed bool, lost ...int) *fixture {
	t.Helper()
	b := deletedWithOnJoin(t, hasFormed)
	b.releasesData(lost...)
	b.mustSet(3, "a", joiningInOrder)
	b.settle()
	return b
}

// onlyJoins checks that one member starts with its onJoin hook, and that the others do not wait for it, because it needs their quorum.
func (b *fixture) onlyJoins(joiner int) {
	b.t.Helper()
	b.settle()
	if joiner != 0 {
		b.report(spec.MemberRunning, 0, 3-joiner)
		b.settle()
	}
	for o := range 3 {
		if m := b.member(o); m.Epoch == 0 || m.Joining != (o == joiner) {
			b.t.Errorf("web-%d has the epoch %d, and joins: %v. Want all started, and only web-%d to join", o, m.Epoch, m.Joining, joiner)
		}
	}
}

// An empty member that bootstraps under its old name could elect a peer that lacks acknowledged writes.
func TestEmptyMemberOfARecreatedSetJoinsItsPeers(t *testing.T) {
	t.Parallel()
	expire := func(b *fixture) { b.now = b.now.Add(state.DefinitionKeep + time.Hour) }
	deleteAgain := func(b *fixture) {
		b.mustSet(3, "a", joiningInOrder)
		b.deletes()
	}

	for name, c := range map[string]struct {
		meanwhile  []func(*fixture)
		definition func(*spec.StatefulSetSpec)
	}{
		"at once":                       {definition: joiningInOrder},
		"after the definition expired":  {definition: joiningInOrder, meanwhile: []func(*fixture){expire}},
		"for the second time":           {definition: joiningInOrder, meanwhile: []func(*fixture){deleteAgain}},
		"for the second time, and late": {definition: joiningInOrder, meanwhile: []func(*fixture){deleteAgain, expire}},
		"with a restore block": {definition: func(s *spec.StatefulSetSpec) {
			joiningInOrder(s)
			s.Restore = &spec.RestoreSpec{From: "file:///srv/archive"}
		}},
		"with another volume": {definition: joiningWithLogs},
	} {
		deleted := func(t *testing.T) *fixture {
			t.Helper()
			b := deletedWithOnJoin(t, true)
			for _, step := range c.meanwhile {
				step(b)
			}
			return b
		}

		for lost := range 3 {
			t.Run(fmt.Sprintf("%s/web-%d is lost before the apply", name, lost), func(t *testing.T) {
				b := deleted(t)
				b.releasesData(lost)
				b.mustSet(3, "a", c.definition)
				b.onlyJoins(lost)
			})
			t.Run(fmt.Sprintf("%s/web-%d is lost after the apply", name, lost), func(t *testing.T) {
				b := deleted(t)
				b.mustSet(3, "a", c.definition)
				b.releasesData(lost)
				b.onlyJoins(lost)
			})
		}
	}
}

func TestMemberThatWasJoiningJoinsItsRecreatedSet(t *testing.T) {
	t.Parallel()
	b := recreatedWithout(t, true, 0)
	b.seeVolume(b.v.Volume("default", "data-web-0"), state.VolumeMade, "")
	b.now = b.now.Add(time.Minute)
	b.deletes(2, 1)
	b.stopsJoiner()
	b.settle()
	if vol := b.v.Volume("default", "data-web-0"); vol == nil || !vol.Made {
		t.Fatalf("got the volume %+v, want a retained directory", vol)
	}

	b.mustSet(3, "a", joiningInOrder)
	b.onlyJoins(0)
}

func TestRecreatedSetFormsAgainIfNoMemberHasToJoin(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]*fixture{
		"all have data":            recreatedWithout(t, true),
		"none has data":            recreatedWithout(t, true, 0, 1, 2),
		"the set had never formed": recreatedWithout(t, false, 0),
	} {
		if m := b.member(0); m.Epoch == 0 || m.Joining || b.v.Set("default", "web").Formed {
			t.Errorf("%s: got %+v, want the first member of a new set", name, m)
		}
	}
}

// The empty members of such a set would found a cluster, and the others would later replace their data with that one's.
func TestRecreatedSetCannotLeaveOutAllRemainingData(t *testing.T) {
	t.Parallel()
	fromThree := func(s *spec.StatefulSetSpec) { joiningInOrder(s); s.Ordinals = &spec.Ordinals{Start: 3} }
	for name, definition := range map[string]func(*spec.StatefulSetSpec){"below": joiningInOrder, "above": fromThree} {
		t.Run(name+", at once", func(t *testing.T) {
			b := deletedWithOnJoin(t, true)
			b.releasesData(0)
			if err := b.set(1, "a", definition); err == nil || err.Reason != spec.ReasonSecondCluster {
				t.Errorf("got %v, want a refusal", err)
			}

			b.releasesData(1, 2)
			b.mustSet(1, "a", definition)
		})

		t.Run(name+", after a scale-up", func(t *testing.T) {
			b := deletedWithOnJoin(t, true)
			b.mustSet(0, "a", definition)
			b.releasesData(0)
			b.scale(1)
			b.settle()
			first := b.v.SetMembers("default", "web")[0]
			if first.Epoch != 0 || !strings.Contains(b.waits(), spec.ReasonSecondCluster) {
				t.Fatalf("%s has the epoch %d, want it to wait; waits: %s", first.Name(), first.Epoch, b.waits())
			}

			b.mustSet(4, "a", joiningInOrder)
			b.onlyJoins(0)
		})
	}

	deletedWithOnJoin(t, true).mustSet(1, "a", joiningInOrder)
}

// noneJoins checks that all members start without their onJoin hook, and without waiting for each other.
func (b *fixture) noneJoins() {
	b.t.Helper()
	b.settle()
	for _, m := range b.v.SetMembers("default", "web") {
		if m.Desired != state.DesiredRun || m.Joining {
			b.t.Errorf("%s is desired to %s, and joins: %v. Want it to start on its data; waits: %s", m.Name(), m.Desired, m.Joining, b.waits())
		}
	}
}

// The onJoin hook needs a quorum, which cannot form while two of three members wait to join.
func TestMemberThatAdoptsItsDataNoLongerJoins(t *testing.T) {
	t.Parallel()
	for _, isRecreatedTwice := range []bool{false, true} {
		b := recreatedWithout(t, true, 0, 1)
		b.seeVolume(b.v.Volume("default", "data-web-0"), state.VolumeMade, "")
		if isRecreatedTwice {
			b.deletes(2)
			b.stopsJoiner()
			b.settle()
			b.mustSet(3, "a", joiningInOrder)
			b.settle()
		}

		for o := range 2 {
			b.adoptsReleased(spec.VolumeName("data", "web", o))
		}
		b.stopsJoiner()
		b.noneJoins()
	}
}

func TestMemberThatIsRestoredFromASnapshotNoLongerJoins(t *testing.T) {
	t.Parallel()
	b := deletedWithOnJoin(t, true)
	b.mustSet(3, "a", joiningInOrder)
	b.followPlans()
	b.stopAll()
	b.do(b.snapshotOf("before"))
	b.finishCopiesOf(0, 1, 2)
	b.deletes()

	b.releasesData(0, 1)
	b.mustSet(3, "a", joiningInOrder)
	b.settle()
	b.do(stopOf("web", "web-0", "web-1", "web-2"))
	for range 2 {
		b.settle()
		for _, m := range b.v.SetMembers("default", "web") {
			if m.Epoch > 0 {
				b.see(m, state.Observation{Epoch: m.Epoch, Phase: spec.MemberStopped}) // no process has run
			}
		}
	}

	b.do(b.restoreOf("before"))
	b.finishCopiesOf(0, 1, 2)
	b.expect("SwitchVolumes")
	b.do(startOf("web"))
	b.noneJoins()
}

// A bootstrapping member skips its onJoin hook while it has no peer that has run.
func TestEmptyMemberDoesNotBootstrapWhileItsPeersAwaitTheirNodes(t *testing.T) {
	t.Parallel()
	b := deletedWithOnJoin(t, true)
	b.releasesData(0)
	for o := 1; o < 3; o++ {
		b.do(&state.DrainNode{Name: b.v.Volume("default", spec.VolumeName("data", "web", o)).Node})
	}

	b.mustSet(3, "a", joiningInOrder)
	b.settle()
	if m := b.member(0); m.Epoch == 0 || m.Bootstrap {
		t.Errorf("web-0 has the epoch %d, and bootstraps: %v. Want it to start, and to join", m.Epoch, m.Bootstrap)
	}
}

func TestScaleDownCannotKeepOnlyEmptyMembers(t *testing.T) {
	t.Parallel()
	b := recreatedWithout(t, true, 0)
	down := &state.ScaleSet{Namespace: "default", Name: "web", AcceptUnhealthy: []string{"web-0", "web-1", "web-2"}}
	for replicas := range 2 {
		down.Replicas = replicas
		b.refusesWith(down, "web-0 has yet to join the members that have data (web-1, web-2)")
	}

	down.Replicas = 2
	b.do(down)
}

// The empty member needs the vote of the one that was left out, whose leave hooks cannot have run without a quorum.
func TestMemberThatWasLeftOutReturnsToAResumedSet(t *testing.T) {
	t.Parallel()
	withLeaveHook := func(s *spec.StatefulSetSpec) {
		joiningInOrder(s)
		withHooks(spec.HookOnJoin, spec.HookAfterLeave)(s)
	}
	b := deletedWithOnJoin(t, true)
	b.releasesData(0)
	b.mustSet(2, "a", withLeaveHook)
	b.settle()

	b.scale(3)
	b.onlyJoins(0)
}

func joiningWithLogs(s *spec.StatefulSetSpec) {
	joiningInOrder(s)
	s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: "logs"})
}

// The other volume may be the one that holds the member's votes.
func TestMemberThatAdoptsPartOfItsDataStillJoins(t *testing.T) {
	t.Parallel()
	for adopted, wantsJoin := range map[int]bool{1: true, 2: false} {
		b := newFixture(t, "n1", "n2", "n3")
		b.mustSet(3, "a", joiningWithLogs)
		b.followPlans()
		b.deletes(2, 1, 0)
		claims := []string{"logs-web-0", "data-web-0"}
		for _, claim := range claims {
			b.do(b.releaseOf(b.v.Volume("default", claim)))
		}
		b.mustSet(3, "a", joiningWithLogs)
		b.settle()

		for _, claim := range claims {
			b.seeVolume(b.v.Volume("default", claim), state.VolumeMade, "")
		}
		for _, claim := range claims[:adopted] {
			b.adoptsReleased(claim)
		}
		b.stopsJoiner()
		b.settle()

		if m := b.member(0); m.Desired != state.DesiredRun || m.Joining != wantsJoin {
			t.Errorf("with %d of two volumes, web-0 is desired to %s, and joins: %v. Want it to run, and %v", adopted, m.Desired, m.Joining, wantsJoin)
		}
	}
}

// Neither a flag nor a definition shows which of these volumes belong to the cluster.
func TestEmptyMemberJoinsLongAfterADeletionByAnOlderRelease(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(3, "a", joiningInOrder)
	b.followPlans()
	b.registerAt("other", state.LevelWithout(state.DefinedDepartures))
	b.deletes(2, 1, 0)
	b.registerAt("other", state.OwnLevel())
	b.now = b.now.Add(state.DefinitionKeep + time.Hour)

	b.mustSet(3, "a", joiningInOrder)
	b.releasesData(0)
	b.onlyJoins(0)
}

// stopsJoiner reports that web-0 has stopped before any of its processes has run.
func (b *fixture) stopsJoiner() {
	b.t.Helper()
	b.see(b.member(0), state.Observation{Epoch: b.member(0).Epoch, Phase: spec.MemberStopped})
}

func (b *fixture) adoptsReleased(claim string) {
	b.t.Helper()
	released := b.v.Aside("default", claim)[0]
	b.do(&state.UndoRelease{Namespace: "default", Name: released.Name()})
	b.seeVolume(b.v.Volume("default", released.Name()), state.VolumeRestored, "")
	b.do(adopt(released.Name()))
}

func TestMemberThatHasYetToJoinDoesNotBootstrapAfterAStop(t *testing.T) {
	t.Parallel()
	b := recreatedWithout(t, true, 0)
	b.report(spec.MemberRunning, 1, 2)
	b.do(stopOf("web", "web-0"))
	for _, o := range []int{2, 1} {
		b.settle()
		b.report(spec.MemberStopped, o)
	}
	b.settle()
	b.stopsJoiner()

	b.do(startOf("web"))
	b.settle()
	for o := range 3 {
		if m := b.member(o); m.Desired != state.DesiredRun || m.Bootstrap != (o == 1) {
			t.Errorf("web-%d is desired to %s, and bootstraps: %v. Want all to run, and only web-1 to bootstrap", o, m.Desired, m.Bootstrap)
		}
	}
}

// A set with two volumes is recreated, and web-0 gets the lost ones back one at a time, with a start after each.
func TestMemberThatRegainsItsDataInStepsNoLongerJoins(t *testing.T) {
	t.Parallel()
	both := []string{"logs-web-0", "data-web-0"}
	for name, c := range map[string]struct {
		lost, adopted []string
		runsFirst     bool // web-0 joins and runs before the adoption
		wantsReturn   bool
	}{
		"the only lost volume":     {lost: both[:1], adopted: both[:1], wantsReturn: true},
		"both volumes":             {lost: both, adopted: both, wantsReturn: true},
		"one of two":               {lost: both, adopted: both[:1]},
		"after the member has run": {lost: both[:1], adopted: both[:1], runsFirst: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t, "n1", "n2", "n3")
			b.mustSet(3, "a", joiningWithLogs)
			b.followPlans()
			b.deletes(2, 1, 0)
			for _, claim := range c.lost {
				b.do(b.releaseOf(b.v.Volume("default", claim)))
			}
			b.mustSet(3, "a", joiningWithLogs)
			b.settle()
			for _, claim := range c.lost {
				b.seeVolume(b.v.Volume("default", claim), state.VolumeMade, "")
			}
			if c.runsFirst {
				b.report(spec.MemberRunning, 0)
			}

			returns := false
			for _, claim := range c.adopted {
				b.adoptsReleased(claim)
				b.stopsJoiner()
				returns = b.v.Volume("default", claim).Restored
				b.settle()
			}
			m := b.member(0)
			wantsJoin := !c.wantsReturn && !c.runsFirst
			if returns != c.wantsReturn || m.Desired != state.DesiredRun || (!c.runsFirst && m.Joining != wantsJoin) {
				t.Errorf("web-0 returns: %v, is desired to %s, and joins: %v. Want %v, Run and %v", returns, m.Desired, m.Joining, c.wantsReturn, wantsJoin)
			}
		})
	}
}

// The others have left, so only the last member's data is still a cluster.
func TestMembersThatLeftBeforeTheDeletionJoinTheLastOne(t *testing.T) {
	t.Parallel()
	definition := func(s *spec.StatefulSetSpec) {
		joiningInOrder(s)
		withHooks(spec.HookOnJoin, spec.HookOnLeave)(s)
	}
	for name, c := range map[string]struct {
		skipped []string
		later   time.Duration
	}{
		"at once":                      {},
		"after the definition expired": {later: state.DefinitionKeep + time.Hour},
		"with skipped hooks":           {skipped: []string{"web-0", "web-1", "web-2"}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t, "n1", "n2", "n3")
			b.mustSet(3, "a", definition)
			b.followPlans()
			b.scale(0, c.skipped...)
			for o := 2; o >= 0; o-- {
				if b.settle(); b.member(o).Asked != nil {
					b.answer(o, spec.HookSucceeded)
					b.settle()
				}
				b.report(spec.MemberStopped, o)
			}
			b.settle()
			b.deletes()
			b.now = b.now.Add(c.later)

			b.mustSet(3, "a", definition)
			b.followPlans()
			for o := range 3 {
				wantsJoin := o > 0 && c.skipped == nil // after skipped hooks, the data still lists all three
				if m := b.member(o); m.Epoch == 0 || m.Joining != wantsJoin {
					t.Errorf("web-%d has the epoch %d, and joins: %v. Want it started, and %v", o, m.Epoch, m.Joining, wantsJoin)
				}
			}
		})
	}
}
