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

func withBackup(role string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		s.Processes[0].Backups = []spec.Backup{{Name: "nightly", Command: []string{"dump"}, Every: spec.Duration(24 * time.Hour), Role: role}}
	}
}

// backingUp returns three healthy members. The first run of their backup is in progress on web-0.
func backingUp(t *testing.T) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "a", withBackup(""))
	b.startsBackupOn(0)
	return b
}

func (b *fixture) backup() state.BackupRecord { return b.v.Set("default", "web").Backups[0] }

func (b *fixture) startsBackupOn(ordinal int) {
	b.t.Helper()
	b.expect("StartBackup")
	if got := b.backup().Running.Ordinal; got != ordinal {
		b.t.Fatalf("the backup runs on web-%d, want web-%d", got, ordinal)
	}
}

// endBackup reports the result of the run in progress.
func (b *fixture) endBackup(failure string) {
	b.t.Helper()
	run := b.backup().Running
	m := b.member(run.Ordinal)
	seen := m.Seen
	seen.Backups = []state.BackupResult{{Run: run.ID, Failure: failure}}
	b.see(m, seen)
}

// sleeps checks that the planner has nothing to do for d, and lets that time pass.
func (b *fixture) sleeps(d time.Duration) {
	b.t.Helper()
	b.expect()
	if got := b.plan().Next.Sub(b.now); got != d {
		b.t.Fatalf("the next plan is due in %s, want %s", got, d)
	}
	b.now = b.now.Add(d)
}

func TestFailedBackupsBackOffAndTakeTurns(t *testing.T) {
	t.Parallel()
	b := backingUp(t)
	for i, next := range []int{1, 2, 0, 1} {
		b.endBackup("exit status 1")
		b.sleeps(15 * time.Second << i)
		b.startsBackupOn(next)
	}
	b.now = b.now.Add(time.Hour)
	b.endBackup("")
	b.sleeps(23 * time.Hour)
	b.startsBackupOn(1)
	b.hasNoWaits()
}

func TestInterruptedBackupsFail(t *testing.T) {
	t.Parallel()
	for why, interrupt := range map[string]func(*fixture){
		"member was stopped": func(b *fixture) { b.do(&state.DeleteMember{Namespace: "default", Set: "web"}) },
		"stopped during":     func(b *fixture) { b.report(spec.MemberStopped, 0) },
		"node was lost":      func(b *fixture) { b.lose(b.member(0).Node) },
		"reported no result": func(b *fixture) { b.sleeps(4*time.Hour + 5*time.Minute) },
		"restarted": func(b *fixture) {
			n := *b.v.Node(b.member(0).Node)
			n.Run = "next"
			b.do(&state.RegisterNode{Node: n})
		},
	} {
		b := backingUp(t)
		interrupt(b)
		b.settle()
		if got := b.backup(); got.Running != nil || got.Failures != 1 || !strings.Contains(got.LastFailure.Failure, why) {
			t.Fatalf("%s: got the record %+v with the failure %+v, want one failed run with that cause", why, got, got.LastFailure)
		}
		b.now = b.now.Add(15 * time.Second)
		b.startsBackupOn(1)
	}
}

func TestABackupWaitsForAHealthyMemberWithItsRole(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "a", withBackup("primary"))
	b.expect()
	if err := b.apply(&state.RequestBackup{Namespace: "default", Set: "web", Name: "nightly"}); err == nil || !strings.Contains(err.Message, "no healthy member has the role primary") {
		t.Errorf("a request without a primary returned %v, want a refusal that names the role", err)
	}
	m := b.member(2)
	seen := m.Seen
	seen.Role = "primary"
	b.see(m, seen)
	b.silent[m.Node] = true
	b.expect()
	b.silent[m.Node] = false
	b.do(&state.SetFrozen{Frozen: true})
	b.startsBackupOn(2)
}

func TestABackupDelaysNoRollout(t *testing.T) {
	t.Parallel()
	b := backingUp(t)
	b.mustSet(3, "b", withBackup(""))
	b.restarts(2, "Rollout")
	b.restarts(1, "Rollout")
	b.expect("stop 0 Rollout", "FailBackup")
}

func TestABackupAvoidsMembersThatARolloutWillRestart(t *testing.T) {
	t.Parallel()
	b := backingUp(t)
	b.endBackup("")
	b.mustSet(3, "b", withBackup(""))
	b.restarts(2, "Rollout")
	b.do(&state.PauseRollout{Namespace: "default", Name: "web", Paused: true})
	b.do(&state.RequestBackup{Namespace: "default", Set: "web", Name: "nightly"})
	b.startsBackupOn(2)
}

func TestARequestDuringARunStartsAnother(t *testing.T) {
	t.Parallel()
	b := backingUp(t)
	b.do(&state.RequestBackup{Namespace: "default", Set: "web", Name: "nightly"})
	b.expect()
	b.endBackup("")
	b.startsBackupOn(0)
	b.endBackup("")
	b.sleeps(24 * time.Hour)
}

func TestTheHistoryOfABackupSurvives(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(b *fixture, earlier *state.View){
		"a changed backup": func(b *fixture, _ *state.View) { b.mustSet(3, "a", withBackup("primary")) },
		"a restore": func(b *fixture, earlier *state.View) {
			b.mustSet(3, "a", withBackup("primary"))
			c, err := state.NewRestore(earlier, "next", "")
			if err != nil {
				t.Fatal(err)
			}
			b.do(c)
		},
		"an undelete": func(b *fixture, _ *state.View) {
			b.do(&state.DeleteSet{Namespace: "default", Name: "web", Retention: state.Retention{Keep: spec.Duration(time.Hour)}})
			for _, ordinal := range []int{2, 1, 0} {
				b.settle()
				b.report(spec.MemberStopped, ordinal)
			}
			if did := b.settle(); !slices.Contains(did, "DropSet") {
				t.Fatalf("the set was not dropped: %v", did)
			}
			b.do(&state.Undelete{Kind: spec.KindStatefulSet, Namespace: "default", Name: "web"})
		},
	} {
		b := backingUp(t)
		earlier := b.v
		b.endBackup("")
		want := b.backup()
		if change(b, earlier); b.backup() != want {
			t.Errorf("after %s the record is %+v, want %+v", name, b.backup(), want)
		}
	}
}

func TestAChangedScheduleDoesNotStartABackupForThePast(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.now = b.now.Truncate(24 * time.Hour).Add(25 * time.Hour) // 01:00
	schedule := func(at string, every time.Duration) {
		b.mustSet(3, "a", func(s *spec.StatefulSetSpec) {
			s.Processes[0].Backups = []spec.Backup{{Name: "nightly", Command: []string{"dump"}, Every: spec.Duration(every), At: at}}
		})
	}
	runsIn := func(d time.Duration) {
		t.Helper()
		b.sleeps(d)
		b.startsBackupOn(0)
		b.endBackup("")
	}

	schedule("23:00", 24*time.Hour)
	b.now = b.now.Add(9 * time.Hour) // 10:00, before the first run
	schedule("02:00", 24*time.Hour)
	runsIn(16 * time.Hour)

	b.now = b.now.Add(8 * time.Hour) // 10:00
	schedule("03:00", 24*time.Hour)
	runsIn(17 * time.Hour)

	b.now = b.now.Add(7 * time.Hour) // 10:00
	schedule("03:00", 6*time.Hour)
	runsIn(5 * time.Hour)

	b.now = b.now.Add(48 * time.Hour) // a missed run stays due
	schedule("04:00", 6*time.Hour)
	b.startsBackupOn(0)
}

func TestABackupWaitsForAUserOnceTheSetHasLostItsData(t *testing.T) {
	t.Parallel()
	replaceVolume := func(b *fixture) {
		b.lose(b.member(0).Node)
		b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-0"})
		b.converge()
	}
	grow := func(b *fixture) {
		b.mustSet(2, "a", parallelWithBackup)
		b.converge()
	}
	growWhileStopped := func(b *fixture) {
		b.do(&state.SetStopped{Namespace: "default", Set: "web", Stopped: true})
		b.converge()
		grow(b)
		b.do(&state.SetStopped{Namespace: "default", Set: "web"})
	}
	growBeside := func(seen state.Observation) func(*fixture) {
		return func(b *fixture) {
			seen.Epoch = b.member(0).Epoch
			b.see(b.member(0), seen)
			b.mustSet(2, "a", parallelWithBackup)
			b.settle()
			b.report(spec.MemberRunning, 1)
		}
	}
	for name, c := range map[string]struct {
		replicas int
		change   func(*fixture)
		isHeld   bool
	}{
		"the only member's volume is abandoned": {1, replaceVolume, true},
		"the volume is released while the set has no member": {1, func(b *fixture) {
			b.mustSet(0, "a", withBackup(""))
			b.converge()
			b.release("data-web-0")
			b.mustSet(1, "a", withBackup(""))
			b.converge()
		}, true},
		"the only member returns to its volume": {1, func(b *fixture) {
			for _, replicas := range []int{0, 1} {
				b.mustSet(replicas, "a", withBackup(""))
				b.converge()
			}
		}, false},
		"the set grows while its member is down": {1, func(b *fixture) {
			b.report(spec.MemberStopped, 0)
			grow(b)
		}, false},
		"the set grows while it is stopped": {1, func(b *fixture) {
			growWhileStopped(b)
			b.converge()
		}, false},
		"the set returns with more members": {1, func(b *fixture) {
			b.mustSet(0, "a", withBackup(""))
			b.converge()
			grow(b)
		}, false},
		"the set grows while its member's host is dead": {1, func(b *fixture) {
			b.lose(b.member(0).Node)
			grow(b)
			b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-0"})
			b.converge()
		}, true},
		"the set grows while its member's directory is missing": {
			1, growBeside(state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonVolumeMissing}), true,
		},
		"the set grows while its member runs on a dead disk": {
			1, growBeside(state.Observation{Phase: spec.MemberRunning, Started: true, Ready: true, Reason: spec.ReasonDiskError}), true,
		},
		"the start of the grown set fails on its old member": {1, func(b *fixture) {
			growWhileStopped(b)
			b.settle()
			growBeside(state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonVolumeMissing})(b)
		}, true},
		"the set grows beside a member that is not steady yet": {1, func(b *fixture) {
			growBeside(state.Observation{Phase: spec.MemberRunning, Started: true, Ready: true})(b)
			b.report(spec.MemberRunning, 0)
		}, false},
		"other members have the data": {3, replaceVolume, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t, "n1", "n2", "n3")
			b.running(c.replicas)
			b.mustSet(c.replicas, "a", withBackup(""))
			b.startsBackupOn(0)
			b.endBackup("")

			c.change(b)
			b.now = b.now.Add(25 * time.Hour)
			if c.isHeld {
				b.expect()
				if problems := fmt.Sprint(b.problems()); !strings.Contains(problems, "When the data is back, run: supctl backup web nightly") {
					t.Errorf("got the problems %s, want one that says how to resume the backup", problems)
				}
				b.do(&state.RequestBackup{Namespace: "default", Set: "web", Name: "nightly"})
				b.report(spec.MemberRunning, 0)
			}
			b.startsBackupOn(0)
			b.endBackup("")
			b.sleeps(24 * time.Hour)
			b.startsBackupOn(0)
		})
	}
}

func parallelWithBackup(s *spec.StatefulSetSpec) {
	withBackup("")(s)
	s.PodManagementPolicy = spec.Parallel
}

// After a failure the members take turns, so a request that ended the pin would run the backup on the empty member.
func TestARequestKeepsABackupOnThePinnedMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(1)
	b.mustSet(1, "a", withBackup(""))
	b.startsBackupOn(0)
	b.endBackup("")
	request := &state.RequestBackup{Namespace: "default", Set: "web", Name: "nightly"}

	b.do(&state.SetStopped{Namespace: "default", Set: "web", Stopped: true})
	b.converge()
	b.mustSet(2, "a", parallelWithBackup)
	b.do(&state.SetStopped{Namespace: "default", Set: "web"})
	b.converge()
	for range 2 {
		b.do(request)
		b.startsBackupOn(0)
		b.endBackup("exit status 1")
	}

	// Without its member, the backup runs elsewhere on request. Status must not offer that command without the warning.
	b.report(spec.MemberRunning, 1)
	b.see(b.member(0), state.Observation{Epoch: b.member(0).Epoch, Phase: spec.MemberFailed, Reason: spec.ReasonVolumeMissing})
	if problems := fmt.Sprint(b.problems()); !strings.Contains(problems, "a run could overwrite the last backup") {
		t.Errorf("got the problems %s, want one that warns about the empty member", problems)
	}
	b.do(request)
	b.startsBackupOn(1)
}

func TestABackupWaitsForAUserOnDataThatHasReplacedEarlierData(t *testing.T) {
	t.Parallel()
	noBackup := func(*spec.StatefulSetSpec) {}
	apply := func(b *fixture, change func(*spec.StatefulSetSpec)) {
		b.mustSet(1, "a", change)
		b.converge()
	}
	remove := func(b *fixture) {
		b.do(&state.DeleteSet{Namespace: "default", Name: "web", Retention: state.Retention{Keep: spec.Duration(time.Hour), Bytes: 1}})
		b.converge()
	}
	removeWithVolume := func(b *fixture) {
		remove(b)
		b.release("data-web-0")
	}

	for name, c := range map[string]struct {
		change func(*fixture)
		isHeld bool
	}{
		"the set is recreated after a release": {func(b *fixture) {
			removeWithVolume(b)
			apply(b, withBackup(""))
		}, true},
		"the recreated set gets its backup later": {func(b *fixture) {
			removeWithVolume(b)
			apply(b, noBackup)
			apply(b, withBackup(""))
		}, true},
		"the empty set is recreated again with its volume": {func(b *fixture) {
			removeWithVolume(b)
			apply(b, withBackup(""))
			remove(b)
			apply(b, withBackup(""))
		}, true},
		"the held backup is removed and added again": {func(b *fixture) {
			b.lose(b.member(0).Node)
			b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-0"})
			b.converge()
			apply(b, noBackup)
			apply(b, withBackup(""))
		}, true},
		"the volume is renamed": {func(b *fixture) {
			renamed := b.definition(1, "a", func(s *spec.StatefulSetSpec) {
				withBackup("")(s)
				s.Volumes = []spec.VolumeSpec{{Name: "other"}}
			})
			renamed.HidesData = true
			b.do(renamed)
			b.converge()
		}, true},
		"the set is recreated with its volume": {func(b *fixture) {
			remove(b)
			apply(b, withBackup(""))
		}, false},
		"the set gets a second volume": {func(b *fixture) {
			apply(b, func(s *spec.StatefulSetSpec) {
				withBackup("")(s)
				s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: "other"})
			})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t, "n1", "n2", "n3")
			b.running(1)
			b.mustSet(1, "a", withBackup(""))
			b.startsBackupOn(0)
			b.endBackup("")

			c.change(b)
			b.now = b.now.Add(25 * time.Hour)
			b.settle()
			if got := b.backup(); (got.Running == nil && got.Failures == 0) != c.isHeld {
				t.Fatalf("got the backup %+v, want held = %t", got, c.isHeld)
			}
			if !c.isHeld {
				return
			}

			if problems := fmt.Sprint(b.problems()); !strings.Contains(problems, "When the data is back, run: supctl backup web nightly") {
				t.Errorf("got the problems %s, want one that says how to resume the backup", problems)
			}
			b.do(&state.RequestBackup{Namespace: "default", Set: "web", Name: "nightly"})
			b.startsBackupOn(0)
			b.endBackup("")

			// The request has ended the hold for later sets too.
			remove(b)
			apply(b, withBackup(""))
			if got := b.backup(); got.Running == nil {
				t.Errorf("got the backup %+v after the set was recreated with its volume, want a run", got)
			}
		})
	}
}
