package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

var oneMinuteDown = state.MoveLimits{MaxDowntime: spec.Duration(time.Minute)}

// spreadOut starts web on a cluster of n1 to n4, with one member on each node from n1 on.
func spreadOut(t *testing.T, replicas int, change func(*spec.StatefulSetSpec)) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3", "n4")
	b.mustSet(replicas, "a", change)
	for o := range replicas {
		b.settle()
		b.report(spec.MemberRunning, o)
	}
	b.settle()
	return b
}

func (b *fixture) moveOf(o int, to string) *state.BeginMove {
	return &state.BeginMove{Namespace: "default", Set: "web", Ordinal: o, Operation: fmt.Sprint("op", b.v.Index), To: to, Limits: oneMinuteDown}
}

// seeCopies reports the same event for each of a member's copies.
func (b *fixture) seeCopies(o int, event, reason string) {
	b.t.Helper()
	for _, vol := range b.v.CopiesOf(b.member(o)) {
		r := ideal.VolumeEvent(vol, event, "")
		r.Epoch, r.Reason, r.Message = b.member(o).Epoch, reason, reason
		b.do(ideal.Report(b.v.Node(vol.Node), r))
	}
}

// stopsForMove takes a move that has begun to its final pass.
func (b *fixture) stopsForMove(o int) {
	b.t.Helper()
	b.seeCopies(o, state.VolumePrimed, "")
	b.expect(fmt.Sprintf("stop %d Move", o))
	b.report(spec.MemberStopped, o)
	b.expect()
}

func (b *fixture) waitsFor(want string) {
	b.t.Helper()
	if got := b.waits(); got != want {
		b.t.Errorf("the waits are %q, want %q", got, want)
	}
}

func TestAMoveCopiesStopsSwitchesAndStarts(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 2, nil)
	b.do(b.moveOf(1, "n3"))
	b.expect()
	b.waitsFor("web-1 MovingData")
	b.seeCopies(1, state.VolumeTrouble, spec.ReasonCopyInterrupted)
	b.waitsFor("web-1 MoveWaits")
	b.stopsForMove(1)
	b.waitsFor("web-1 MovingData")
	if next := b.plan().Next; !next.Equal(b.now.Add(time.Minute)) {
		t.Errorf("the next plan is due at %v, want it at the downtime limit", next)
	}
	b.seeCopies(1, state.VolumeCopied, "")
	b.now = b.now.Add(time.Hour) // switching is still the faster way to start the member
	b.expect("SwitchVolumes", "start 1")
	b.report(spec.MemberRunning, 1)
	b.hasNoWaits()
	if node := b.member(1).Node; node != "n3" {
		t.Errorf("web-1 is on %s, want n3", node)
	}
}

func TestASlowMoveStopsItsMemberOnlyAfterTheLimitIsRaised(t *testing.T) {
	t.Parallel()
	for fallback, repeatsFirstPass := range map[string]bool{"": true, "the volume is not on ext4 or XFS": false} {
		b := spreadOut(t, 2, nil)
		move := b.moveOf(1, "n3")
		b.do(move)
		for _, vol := range b.v.CopiesOf(b.member(1)) {
			r := ideal.VolumeEvent(vol, state.VolumePrimed, "")
			r.Forecast = state.CopyForecast{Duration: spec.Duration(time.Hour), Fallback: fallback}
			b.do(ideal.Report(b.v.Node(vol.Node), r))
		}
		b.expect()
		b.waitsFor("web-1 MoveTooSlow")
		if text := b.plan().Waits[0].Message; !strings.Contains(text, fallback) || !strings.HasSuffix(text, "supctl move web-1 --max-downtime 121m") {
			t.Errorf("got the wait %q, want the cause %q and the command that raises the limit", text, fallback)
		}

		b.do(&state.SetMoveDowntime{Namespace: "default", Set: "web", Ordinal: 1, Operation: move.Operation, MaxDowntime: spec.Duration(2 * time.Hour)})
		if repeatsFirstPass {
			b.expect()
			b.waitsFor("web-1 MovingData")
		}
		b.stopsForMove(1)
	}
}

func TestWhatDelaysTheStopForAMove(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, waits string
		change      func(*spec.StatefulSetSpec)
		block, free func(*fixture)
	}{
		{
			name: "the budget", waits: "web-1 Budget",
			block: func(b *fixture) { b.report(spec.MemberFailed, 0) }, free: func(b *fixture) { b.report(spec.MemberRunning, 0) },
		},
		{
			name: "mayStop", waits: "web-1 MayStop", change: asking,
			block: func(b *fixture) { b.answers(spec.No, 1) }, free: func(b *fixture) { b.answers(spec.Yes, 1) },
		},
		{
			name: "a silent destination", waits: "web-1 MoveWaits",
			block: func(b *fixture) { b.silent["n3"] = true }, free: func(b *fixture) { clear(b.silent) },
		},
		{
			name: "a silent source", waits: "web-1 Unconfirmed",
			block: func(b *fixture) { b.silent["n2"] = true }, free: func(b *fixture) { clear(b.silent) },
		},
		{
			name: "a freeze", waits: "web-1 Frozen",
			block: func(b *fixture) { b.do(&state.SetFrozen{Frozen: true}) }, free: func(b *fixture) { b.do(&state.SetFrozen{}) },
		},
		{
			name: "the budget, until the member fails too", waits: "web-1 Budget",
			block: func(b *fixture) { b.report(spec.MemberFailed, 0) }, free: func(b *fixture) { b.report(spec.MemberFailed, 1) },
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := spreadOut(t, 2, c.change)
			b.do(b.moveOf(1, "n3"))
			b.seeCopies(1, state.VolumePrimed, "")
			c.block(b)
			b.expect()
			b.waitsFor(c.waits)
			c.free(b)
			b.expect("stop 1 Move")
		})
	}
}

func TestMovesAndRolloutsShareTheBudget(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 3, nil)
	b.do(b.moveOf(0, "n4"))
	b.do(b.moveOf(1, "n4"))
	b.seeCopies(1, state.VolumePrimed, "")
	b.mustSet(3, "b", nil)
	b.stopsForMove(0)
	b.waitsFor("web-0 MovingData, web-1 Budget, web-2 Budget")
}

func TestWhatCancelsAMove(t *testing.T) {
	t.Parallel()
	lostFor := func(node string, d time.Duration) func(*fixture) {
		return func(b *fixture) { b.lose(node); b.now = b.now.Add(d) }
	}
	for _, c := range []struct {
		name    string
		stopped bool // the member has stopped for the move
		happens func(*fixture)
		failure string // "" if the move continues
		then    []string
	}{
		{name: "nearly the downtime limit", stopped: true, happens: func(b *fixture) { b.now = b.now.Add(time.Minute - 1) }},
		{name: "the downtime limit", stopped: true, happens: func(b *fixture) { b.now = b.now.Add(time.Minute) }, failure: "downtime limit of 60s", then: []string{"start 1"}},
		{name: "a long first pass", happens: func(b *fixture) { b.now = b.now.Add(24 * time.Hour) }},
		{name: "a failed copy", stopped: true, happens: func(b *fixture) { b.seeCopies(1, state.VolumeCopyFailed, "DiskFull") }, failure: "DiskFull", then: []string{"start 1"}},
		{name: "a lost destination during the stop", stopped: true, happens: lostFor("n3", 0), failure: "n3 was declared Lost", then: []string{"start 1"}},
		{name: "a destination that may be rebooting", happens: lostFor("n3", plan.MoveLostLimit-1)},
		{name: "a destination that stays lost", happens: lostFor("n3", plan.MoveLostLimit), failure: "n3 has been Lost"},
		{name: "a source that stays lost", happens: lostFor("n2", plan.MoveLostLimit), failure: "n2 has been Lost"},
		{name: "a lost source during the stop", stopped: true, happens: lostFor("n2", time.Minute), failure: "downtime limit"},
		{name: "a scale-down", happens: func(b *fixture) { b.scale(1) }, failure: "being removed", then: []string{"stop 1 ScaleDown"}},
		{name: "a new member on the destination", failure: "maxPerNode limit of 1", then: []string{"start 2"}, happens: func(b *fixture) {
			b.mustSet(3, "a", func(s *spec.StatefulSetSpec) { s.Placement.MaxPerNode = 1 })
			b.do(b.plan().Commands[0])
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := spreadOut(t, 2, nil)
			if b.do(b.moveOf(1, "n3")); c.stopped {
				b.stopsForMove(1)
			}
			if c.happens(b); c.failure == "" {
				b.expect()
				return
			}
			b.expect(append([]string{"CancelCopy"}, c.then...)...)
			if m := b.member(1); m.Node != "n2" || !strings.Contains(m.LastMove.Failure, c.failure) {
				t.Errorf("web-1 is on %s after the failure %q, want n2 and %q", m.Node, m.LastMove.Failure, c.failure)
			}
		})
	}
}

func TestAStoppedMemberMovesWithoutStarting(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 2, nil)
	b.do(stopOf("web"))
	b.stopsInTurn(1, 0)
	b.do(b.moveOf(1, "n3"))
	b.now = b.now.Add(time.Hour) // the move has not stopped it, so the downtime limit does not apply
	b.expect()
	b.seeCopies(1, state.VolumeCopied, "")
	b.expect("SwitchVolumes")
}

func TestAMemberWithoutVolumesMovesWithoutACopy(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 1, noVolumes)
	b.do(b.moveOf(0, "n2"))
	b.expect("stop 0 Move")
	b.report(spec.MemberStopped, 0)
	b.expect("SwitchVolumes", "start 0")
}

func TestARebuildNeedsAHealthyMemberUntilItsSwitch(t *testing.T) {
	t.Parallel()
	for phase, want := range map[string]string{spec.MemberRunning: "SwitchVolumes", spec.MemberFailed: "CancelCopy"} {
		b := spreadOut(t, 2, nil)
		rebuild := b.moveOf(1, "n2")
		rebuild.Rebuild = true
		b.do(rebuild)
		b.expect("stop 1 Move")
		b.report(spec.MemberStopped, 1)
		b.report(phase, 0)
		b.expect(want, "start 1")
		if m := b.member(1); m.Joining != (phase == spec.MemberRunning) {
			t.Errorf("after %s, web-1 starts with joining=%v, want it to join only after the switch", want, m.Joining)
		}
	}
}

func TestAColdStartWaitsForAMove(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 2, spec.HookPosition)
	b.do(b.moveOf(1, "n3"))
	b.stopsForMove(1)
	b.report(spec.MemberStopped, 0)
	b.expect("hold 0")
	b.position(0, 1)
	b.expect()
	b.seeCopies(1, state.VolumeCopied, "")
	b.expect("SwitchVolumes", "hold 1")
	b.position(1, 2)
	b.expect("let go [0 1], first 1")
}

func TestMoveTarget(t *testing.T) {
	t.Parallel()
	onePerNode := func(s *spec.StatefulSetSpec) { s.Placement.MaxPerNode = 1 }
	label := func(key string, values ...string) func(*fixture) {
		return func(b *fixture) {
			for i, value := range values {
				b.do(&state.LabelNode{Name: fmt.Sprint("n", i+1), Set: map[string]string{key: value}})
			}
		}
	}
	for _, c := range []struct {
		name    string
		change  func(*spec.StatefulSetSpec)
		prepare func(*fixture)
		move    state.Move // of web-1, which is on n2
		want    string     // the node, or part of the refusal
	}{
		{name: "the first free node", want: "n3"},
		{name: "the requested node", move: state.Move{To: "n1"}, want: "n1"},
		{name: "a rebuild in place", move: state.Move{To: "n2", Rebuild: true}, change: onePerNode, want: "n2"},
		{name: "a silent node", prepare: func(b *fixture) { b.silent["n3"] = true }, want: "n4"},
		{name: "all free nodes are silent", prepare: func(b *fixture) { b.silent["n3"], b.silent["n4"] = true, true }, want: "node n3 would spread the set better"},
		{name: "another member is moving to the first free node", prepare: func(b *fixture) { b.do(b.moveOf(0, "n3")) }, want: "n4"},
		{name: "maxPerNode", move: state.Move{To: "n1"}, change: onePerNode, want: "not eligible (n1: maxPerNode limit of 1 reached)"},
		{name: "spread", change: func(s *spec.StatefulSetSpec) { s.Placement.Spread = "rack" }, prepare: label("rack", "a", "b", "a", "b"), want: "n4"},
		{name: "onePer", move: state.Move{To: "n3"}, change: func(s *spec.StatefulSetSpec) { s.Placement.OnePer = "rack" }, prepare: label("rack", "a", "b", "a"), want: "rack a already has a member"},
		{name: "another architecture", move: state.Move{To: "n3"}, prepare: label(spec.LabelArch, "amd64", "amd64", "arm64"), want: "architecture is arm64"},
		{name: "a rebuild on another architecture", move: state.Move{To: "n3", Rebuild: true}, prepare: label(spec.LabelArch, "amd64", "amd64", "arm64"), want: "n3"},
		{name: "no eligible node", change: onePerNode, want: "(n1: maxPerNode limit of 1 reached, n3: Lost, n4: cordoned)", prepare: func(b *fixture) {
			b.lose("n3")
			b.do(&state.CordonNode{Name: "n4", Cordon: true})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := spreadOut(t, 2, c.change)
			if c.prepare != nil {
				c.prepare(b)
			}
			node, why := plan.MoveTarget(b.v, b.member(1), c.move, plan.Facts{Silent: func(n string) bool { return b.silent[n] }})
			if wantsNode := b.v.Node(c.want) != nil; (wantsNode && node != c.want) || (!wantsNode && !strings.Contains(why, c.want)) {
				t.Errorf("got node %q and refusal %q, want %q", node, why, c.want)
			}
		})
	}
}

func TestADrainMovesOneMemberAtATime(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 2, nil)
	drain := &state.DrainNode{Name: "n1", Move: &oneMinuteDown}
	b.do(drain)
	b.expect()
	b.waitsFor("web-1 CannotMove, web-0 CannotMove")
	for _, n := range []string{"n2", "n3"} {
		b.do(&state.RegisterNode{Node: state.Node{Name: n, ID: n + ".1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Level: state.OwnLevel()}})
	}
	b.expect("BeginMove")
	b.waitsFor("web-1 MovingData, web-0 MoveQueued")

	b.seeCopies(1, state.VolumeCopyFailed, spec.ReasonCopyFailed)
	b.expect("CancelCopy", "BeginMove")
	b.stopsForMove(0)
	b.seeCopies(0, state.VolumeCopied, "")
	b.expect("SwitchVolumes", "start 0")
	b.report(spec.MemberRunning, 0)
	b.now = b.now.Add(24 * time.Hour)
	b.expect() // the failed move is not retried automatically
	b.waitsFor("web-1 MoveFailed")

	b.do(drain)
	b.expect("BeginMove")
	if to := b.member(1).Move.To; to != "n3" {
		t.Errorf("web-1 moves to %s, want the free node n3", to)
	}
	b.stopsForMove(1)
	b.do(&state.CordonNode{Name: "n1"})
	b.expect("CancelCopy", "start 1")
}

func TestTwoDrainsChooseDifferentNodes(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 2, func(s *spec.StatefulSetSpec) { s.Placement.MaxPerNode = 1 })
	b.do(&state.DrainNode{Name: "n1", Move: &oneMinuteDown})
	b.do(&state.DrainNode{Name: "n2", Move: &oneMinuteDown})
	b.expect("BeginMove", "BeginMove")
}

func TestADrainMovesOneMemberOfAllSetsAtATime(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, nil)
	web := b.v.Set("default", "web").Spec
	b.do(&state.PutSet{Namespace: "default", Name: "db", UID: "d", Spec: web, Template: spec.Template{Processes: web.Processes}, Rules: state.RulesNow})
	b.settle()
	b.seeVolume(b.v.Volume("default", "data-db-0"), state.VolumeMade, "")
	b.do(&state.RegisterNode{Node: state.Node{Name: "n2", ID: "n2.1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Level: state.OwnLevel()}})
	b.do(&state.DrainNode{Name: "n1", Move: &oneMinuteDown})
	b.expect("BeginMove")
	b.waitsFor("db-0 MovingData, web-0 MoveQueued")
}
