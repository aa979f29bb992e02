package agent

import (
	"context"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestLivenessRestartsInPlace(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		ms := spec.Duration(100 * time.Millisecond)
		p.Liveness = &spec.Probe{Exec: []string{"alive"}, Period: &ms, FailureThreshold: 3}
		defer w.oneRunning(nil, p)()
		w.want(0, spec.MemberRunning, true)
		w.keeper.did()
		pid := w.keeper.pidOf("default/web-0", "main")
		dead := pid
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			if w.keeper.pidOf("default/web-0", "main") == dead {
				return keeper.RunResult{Code: 1}, nil
			}
			return keeper.RunResult{}, nil
		})
		settle(2 * time.Second)
		restarts := 0
		for _, c := range w.keeper.did() {
			if strings.HasPrefix(c, "restart ") {
				restarts++
			}
		}
		if m := w.want(0, spec.MemberRunning, true); restarts != 1 || m.Seen.Restarts != 1 || m.Epoch != 1 {
			t.Errorf("got %d requested restarts and %d reported ones in epoch %d, want 1 and 1 in epoch 1", restarts, m.Seen.Restarts, m.Epoch)
		}
	})
}

// A program that crashes immediately can pass a superficial probe between two crashes.
func TestSteadinessIsDelayedAfterACrash(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		period := spec.Duration(100 * time.Millisecond)
		p.Readiness = &spec.Probe{Exec: []string{"true"}, Period: &period, FailureThreshold: 3}
		defer w.oneStarting(nil, p)()
		settle(10 * time.Millisecond)
		if !w.want(0, spec.MemberRunning, true).Seen.Steady {
			t.Error("a member that has a probe and has not crashed should be steady as soon as it is ready")
		}
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		settle(300 * time.Millisecond)
		if w.want(0, spec.MemberRunning, true).Seen.Steady {
			t.Error("the member is steady immediately after a crash")
		}
		settle(time.Second)
		if !w.member(0).Seen.Steady {
			t.Error("the member is not steady a second after its restart")
		}
		for range 2 {
			if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
				t.Fatal(err)
			}
			settle(3 * time.Second)
		}
		if m := w.member(0); !m.Seen.ExitedEarly || m.Seen.Steady {
			t.Errorf("after three crashes in the first minute: got %+v, want ExitedEarly and not Steady", m.Seen)
		}
		settle(time.Minute)
		if m := w.member(0); m.Seen.ExitedEarly || !m.Seen.Steady {
			t.Errorf("a minute later: got %+v, want Steady and not ExitedEarly", m.Seen)
		}
		for range 3 {
			if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
				t.Fatal(err)
			}
			settle(3 * time.Second)
		}
		if m := w.member(0); m.Seen.ExitedEarly {
			t.Errorf("after crashes that follow a healthy minute: got %+v, want ExitedEarly to be false", m.Seen)
		}
	})
}

// If a program keeps crashing within a minute of its start, the log shows its member as down or flapping at some point of each
// cycle, so that a rollout may replace the member.
func TestCrashLoopsAreReported(t *testing.T) {
	t.Parallel()
	for _, life := range []time.Duration{0, time.Second, 3 * time.Second, 11 * time.Second, 31 * time.Second, 59 * time.Second} {
		t.Run(life.String(), func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				defer w.oneStarting(nil, sleeper("main"))()
				settle(life)
				for n := range 5 {
					if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
						t.Fatal(err)
					}
					settle(300 * time.Millisecond)
					if m := w.member(0); n > 0 && (!m.Seen.ExitedEarly || !m.Flapping()) {
						t.Errorf("after crash %d: got %+v, want a flapping member that has exited early", n+1, m.Seen)
					}
					settle(life)
				}
			})
		})
	}
}

func TestCrashLoopIsNotSteady(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(nil, sleeper("main"))()
		for range 2 {
			if err := w.keeper.crash("default/web-0", "main", 3*time.Second); err != nil {
				t.Fatal(err)
			}
			settle(3 * time.Second)
			w.want(0, spec.MemberRunning, false)
			w.wantReason(0, "CrashLoop", "exited with status 1")
			w.keeper.again("default/web-0", "main")
			settle(2 * time.Second)
			if w.want(0, spec.MemberRunning, true).Seen.Steady {
				t.Error("the member is steady before it has been ready for as long as the backoff")
			}
		}
		settle(7 * time.Second)
		if w.member(0).Seen.Steady {
			t.Error("the member is steady nine seconds after its second crash, want ten")
		}
		settle(2 * time.Second)
		if !w.member(0).Seen.Steady {
			t.Error("the member is not steady eleven seconds after the last crash")
		}
	})
}

func TestPermanentExitIsNotRestarted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(nil, sleeper("main"))()
		w.keeper.set(keeper.Status{
			Member: "default/web-0", Process: "main", Epoch: 1, State: keeper.Failed,
			LastExit: keeper.Exit{Code: 78, At: time.Now()},
		})
		w.keeper.did()
		settle(time.Minute)
		w.want(0, spec.MemberFailed, false)
		w.wantReason(0, spec.ReasonExitedForGood, "exited with status 78")
		if got := w.keeper.did(); len(got) != 0 {
			t.Errorf("got keeper calls %v, want none", got)
		}
	})
}

func TestAMemberIsNotSteadyBetweenTheKillsOfItsLivenessProbe(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Liveness = &spec.Probe{Exec: []string{"alive"}, Period: new(spec.Duration(10 * time.Second)), FailureThreshold: 3}
		defer w.oneRunning(nil, p)()

		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) { return keeper.RunResult{Code: 1}, nil })
		settle(40 * time.Second)
		for range 60 {
			settle(time.Second)
			if seen := w.member(0).Seen; seen.Steady || seen.Restarts == 0 {
				t.Fatalf("while the probe fails: got %+v, want a restarted member that is not steady", seen)
			}
		}

		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) { return keeper.RunResult{}, nil })
		settle(time.Minute)
		if seen := w.member(0).Seen; !seen.Steady {
			t.Errorf("after the probe has passed: got %+v, want a steady member", seen)
		}
	})
}
