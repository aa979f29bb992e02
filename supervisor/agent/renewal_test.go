package agent

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// The keeper receives the deadline of each heartbeat's lease, and a keeper that hangs does not delay heartbeats.
func TestKeeperReceivesTheLease(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.running(nil)()
		settle(10*time.Second + time.Millisecond)
		deadlines := w.keeper.renewed()
		if len(deadlines) < 20 || !slices.IsSorted(deadlines) || deadlines[len(deadlines)-1] != 20*time.Second {
			t.Errorf("got deadlines %v, want one every 500ms and 20s as the last", deadlines)
		}
		w.keeper.renewsWith(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		w.mu.Lock()
		w.beats = nil
		w.mu.Unlock()
		settle(10 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.beats) < 20 {
			t.Errorf("got %d heartbeats in 10s, want at least 20", len(w.beats))
		}
	})
}

// A fenced member does not start until the keeper has the lease.
func TestFencedStartsWait(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		release := make(chan struct{})
		w.keeper.renewsWith(func(context.Context) error { <-release; return nil })
		defer w.oneStarting(nil, sleeper("main"))()
		settle(3 * time.Second)
		if got := w.keeper.did(); len(got) != 0 {
			t.Errorf("got keeper calls %v, want none", got)
		}
		close(release)
		settle(time.Second)
		w.want(0, spec.MemberRunning, true)
		s := w.keeper.startOf("default/web-0", "main")
		if !s.Fence || s.Decided < 3*time.Second {
			t.Errorf("got fence=%v and decision time %s, want true and at least 3s", s.Fence, s.Decided)
		}
	})
}

// A member with onNodeLoss: Keep is not fenced, and a change of onNodeLoss reaches running members.
func TestFenceFollowsTheSet(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		with := func(loss string) func(*spec.StatefulSetSpec, *spec.Template) {
			return func(s *spec.StatefulSetSpec, tpl *spec.Template) {
				withVolume(s, tpl)
				withInit(spec.InitStep{Name: "make", Exec: spec.Exec{Command: []string{"make"}}})(s, tpl)
				s.OnNodeLoss = loss
			}
		}
		var runs []keeper.Run
		w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
			runs = append(runs, r)
			return keeper.RunResult{}, nil
		})
		w.put(with(spec.Keep), sleeper("main"))
		w.reserve(2)
		defer w.running(nil)()
		w.start(0)
		settle(2 * time.Second)
		if s := w.keeper.startOf("default/web-0", "main"); s.Fence || runs[0].Fence {
			t.Error("a member with onNodeLoss: Keep is fenced")
		}
		w.keeper.did()
		w.put(with(spec.Fence), sleeper("main"))
		settle(2 * time.Second)
		if got := w.keeper.did(); !slices.Equal(got, []string{"update default/web-0 main 30s"}) {
			t.Errorf("got keeper calls %v, want one update", got)
		}
		w.start(1)
		settle(2 * time.Second)
		if s := w.keeper.startOf("default/web-1", "main"); !s.Fence || !runs[1].Fence || runs[1].Decided == 0 {
			t.Errorf("got fence=%v and init step %+v, want both fenced", s.Fence, runs[1])
		}
	})
}

// The fence of a keeper without a guard stops working when the keeper exits, so the node promises no fence until the keeper is
// upgraded.
func TestNoFenceWithoutAGuard(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.keeper.unguarded = true
		w.put(nil, sleeper("main"))
		w.reserve(2)
		defer w.running(nil)()
		settle(time.Second)
		if w.View().Node("n1").Fences {
			t.Error("the node promises a fence")
		}
		w.start(0)
		settle(2 * time.Second)
		if m := w.want(0, spec.MemberRunning, true); m.Seen.Fenced {
			t.Error("the member counts as fenced")
		}
		w.keeper.guards()
		settle(2 * time.Second)
		if m := w.want(0, spec.MemberRunning, true); !w.View().Node("n1").Fences || !m.Seen.Fenced {
			t.Errorf("after the upgrade: got Node.Fences=%t and Seen.Fenced=%t, want both true", w.View().Node("n1").Fences, m.Seen.Fenced)
		}
	})
}

// When the keeper has fenced a member, the agent abandons its epoch and reports the stop. The member starts again only with a
// new epoch.
func TestFencedMemberNeedsNewEpoch(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("main"))
		w.reserve(2)
		defer w.running(nil)()
		w.start(0)
		w.start(1)
		settle(2 * time.Second)
		w.setCut(true)
		settle(11 * time.Second)
		w.keeper.did()
		for i := range 2 {
			w.keeper.set(keeper.Status{
				Member: fmt.Sprintf("default/web-%d", i), Process: "main", Epoch: w.member(i).Epoch, State: keeper.Stopped, Fenced: true,
			})
		}
		settle(5 * time.Second)
		if m := w.member(0); m.Seen.Phase != spec.MemberRunning {
			t.Errorf("the stop was reported without a leader: %+v", m.Seen)
		}
		w.setCut(false)
		settle(3 * time.Second)
		for i := range 2 {
			if m := w.want(i, spec.MemberStopped, false); m.Seen.Reason != spec.ReasonLeaseEnded || w.keeper.gaveUp(fmt.Sprintf("default/web-%d", i)) != m.Epoch {
				t.Errorf("got reason %q and abandoned epoch %d, want LeaseEnded and the member's epoch", m.Seen.Reason, w.keeper.gaveUp("default/web-0"))
			}
		}
		if got := startsOf(w.keeper.did()); len(got) != 0 {
			t.Errorf("an epoch that ended was started again: %v", got)
		}
		// web-0 starts again, but a stop of web-1 was requested in the meantime.
		w.stop(1)
		e := w.start(0)
		settle(3 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if got := startsOf(w.keeper.did()); !slices.Equal(got, []string{fmt.Sprintf("start default/web-0 main %d", e)}) {
			t.Errorf("got starts %v, want only web-0 with its new epoch", got)
		}
	})
}

// If the keeper is too old to fence, the member's message recommends an upgrade.
func TestKeeperThatCannotFence(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		old := fmt.Errorf("%w: the keeper speaks version 1, this call needs 2: upgrade it", keeper.ErrProtocol)
		w.keeper.renewsWith(func(context.Context) error { return old })
		w.keeper.startsWith(old)
		defer w.oneStarting(nil, sleeper("main"))()
		settle(3 * time.Second)
		w.want(0, spec.MemberFailed, false)
		w.wantReason(0, spec.ReasonKeeperRefused, "upgrade it")
	})
}

// A start is retried if the keeper has just started and has no lease yet.
func TestStartWithoutLeaseIsRetried(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.keeper.startsWith(keeper.ErrNoLease)
		defer w.oneRunning(nil, sleeper("main"))()
		w.wantReason(0, spec.ReasonNoLease, "no valid lease")
		w.keeper.startsWith(nil)
		settle(6 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if w.member(0).Epoch != 1 || w.member(0).Desired != state.DesiredRun {
			t.Errorf("got %+v, want the member running in epoch 1", w.member(0))
		}
	})
}
