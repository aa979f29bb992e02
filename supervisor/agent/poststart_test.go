package agent

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestPostStartComesBeforeStarted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		release := make(chan struct{})
		w.hookRuns(func(ctx context.Context, r keeper.Run) (keeper.RunResult, error) {
			if r.Epoch != 0 || r.Lock != "" || !slices.Contains(r.Env, "SUP_ATTEMPT=1") || r.Argv[1] != "web-0" {
				t.Errorf("the hook ran with unexpected settings: %+v", r)
			}
			select {
			case <-release:
			case <-ctx.Done():
			}
			return keeper.RunResult{}, ctx.Err()
		})
		defer w.oneStarting(nil, hooked("main", "postStart"), sleeper("side"))()
		settle(time.Minute)
		w.want(0, spec.MemberStarting, false)
		w.wantReason(0, spec.ReasonPostStartPending, "postStart")
		if n := runsOf(w.keeper.did(), "start default/web-0 side"); n != 0 {
			t.Error("the next process was started before the hook had finished")
		}
		close(release)
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if h := w.hookStatus(0, "postStart"); h.State != spec.HookSucceeded || h.Attempts != 1 || h.Process != "main" {
			t.Errorf("got hook status %+v, want one successful attempt for process main", h)
		}
		if e := w.events("HookSucceeded"); len(e) != 1 {
			t.Errorf("events %q, want one", e)
		}
	})
}

// A restart of the process repeats the hook, but a restart of supd does not.
func TestPostStartOncePerExec(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneRunning(nil, hooked("main", "postStart"))
		w.want(0, spec.MemberRunning, true)
		end()
		w.keeper.did()

		w.setDeaf(true) // the agent does not depend on the log for this
		end = w.running(nil)
		settle(2 * time.Second)
		if got := w.keeper.did(); runsOf(got, "/hook/") != 0 {
			t.Errorf("after a restart of supd: got keeper calls %v, want no hook", got)
		}
		w.setDeaf(false)
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		settle(2 * time.Second)
		if got := w.keeper.did(); runsOf(got, "/hook/postStart") != 1 {
			t.Errorf("after a restart in place: got keeper calls %v, want one run of the hook", got)
		}
		w.want(0, spec.MemberRunning, true)
		end()

		// After a restart in place while supd was down, the next agent runs the hook.
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		end = w.running(nil)
		settle(2 * time.Second)
		if got := w.keeper.did(); runsOf(got, "/hook/postStart") != 1 {
			t.Errorf("after a restart in place while supd was down: got keeper calls %v, want one run of the hook", got)
		}
		w.want(0, spec.MemberRunning, true)
		if e := w.events("HookSucceeded"); len(e) != 3 {
			t.Errorf("events %q, want three", e)
		}
		end()
	})
}

func TestPostStartAddedLaterIsForLaterStarts(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(nil, sleeper("main"))()
		w.keeper.did()
		w.put(nil, hooked("main", "postStart"))
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if got := w.keeper.did(); runsOf(got, "/hook/")+runsOf(got, "restart") != 0 {
			t.Errorf("got keeper calls %v, want a new hook to leave the running process alone", got)
		}
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		settle(2 * time.Second)
		if got := w.keeper.did(); runsOf(got, "/hook/postStart") != 1 {
			t.Errorf("after a restart in place: got keeper calls %v, want one run of the hook", got)
		}
	})
}

func TestPostStartThatFailsRestarts(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var fails atomic.Bool
		fails.Store(true)
		w.hookRuns(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			if fails.Load() {
				return keeper.RunResult{Code: 3, Output: []byte("no way\n")}, nil
			}
			return keeper.RunResult{}, nil
		})
		p := hooked("main", "postStart")
		h := p.Hooks["postStart"]
		h.Retries = 2
		p.Hooks["postStart"] = h
		defer w.oneStarting(nil, p)()
		settle(500 * time.Millisecond)
		got := w.keeper.did()
		if runsOf(got, "/hook/postStart") < 3 || runsOf(got, "restart default/web-0 main") < 1 {
			t.Fatalf("got keeper calls %v, want three attempts and a restart", got)
		}
		settle(10 * time.Minute)
		newRestarts := func() int { return runsOf(w.keeper.did(), "restart default/web-0 main") }
		if n := newRestarts(); n > 20 {
			t.Errorf("got %d restarts in ten minutes, want a backoff of up to a minute", n)
		}

		// The pauses have jitter, so a restart may just be beginning. Look at the member shortly after the next one.
		for deadline := time.Now().Add(2 * time.Minute); newRestarts() == 0 && time.Now().Before(deadline); {
			settle(time.Second)
		}
		settle(5 * time.Second)
		w.want(0, spec.MemberStarting, false)
		w.wantReason(0, spec.ReasonPostStartFailed, "hook postStart exited with status 3. Output: no way")
		fails.Store(false)
		settle(2 * time.Minute)
		w.want(0, spec.MemberRunning, true)
		if e := w.events("HookFailed"); len(e) < 3 || !strings.Contains(e[0], ") exited with status 3. Output: no way") {
			t.Errorf("got events %q, want at least three failures with the hook's output", e)
		}
		if h := w.hookStatus(0, "postStart"); h.State != spec.HookSucceeded || h.Attempts < 4 {
			t.Errorf("got hook status %+v, want Succeeded after at least 4 attempts", h)
		}
	})
}

// A hook that the keeper cannot run does not count as failed.
func TestPostStartWaitsForTheKeeper(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var away atomic.Bool
		away.Store(true)
		w.hookRuns(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			if away.Load() {
				return keeper.RunResult{}, keeper.ErrNoLease
			}
			return keeper.RunResult{}, nil
		})
		defer w.oneStarting(nil, hooked("main", "postStart"))()
		settle(time.Minute)
		if got := w.keeper.did(); runsOf(got, "restart") != 0 || runsOf(got, "/hook/") < 5 {
			t.Errorf("got keeper calls %v, want at least 5 attempts and no restart", got)
		}
		away.Store(false)
		settle(10 * time.Second)
		w.want(0, spec.MemberRunning, true)
	})
}

func TestPostStartOfAConvertedUnitFollowsItsReadiness(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := hooked("main", "postStart")
		p.Startup = &spec.Probe{Notify: true, Period: new(spec.Duration(time.Second)), SuccessThreshold: 1, FailureThreshold: 90}
		defer w.oneStarting(asUnit, p)()

		settle(time.Minute)
		w.wantReason(0, spec.ReasonStartupPending, "startup probe")
		if n := runsOf(w.keeper.did(), "/hook/postStart"); n != 0 {
			t.Errorf("the hook ran %d times before READY=1", n)
		}

		w.notifies(func(n *keeper.NotifyStatus) { n.Ready = true })
		settle(3 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if n := runsOf(w.keeper.did(), "/hook/postStart"); n != 1 {
			t.Errorf("the hook ran %d times after READY=1, want once", n)
		}
	})
}
