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
	"supd/supervisor/sys/retry"
)

// The keeper always has the current rendering of the preStop hook, because it runs the hook itself when the host shuts down and
// no agent is running.
func TestKeeperHasCurrentPreStop(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		timeout := spec.Duration(7 * time.Second)
		main := hooked("main", "preStop")
		main.Hooks["preStop"] = spec.Hook{Command: []string{"/hook/preStop", "${member.name} of ${set.replicas}"}, Timeout: &timeout}
		w.put(nil, main, sleeper("side"))
		w.reserve(1)
		defer w.running(nil)()
		wantHook := func(when, want string) {
			t.Helper()
			h := w.keeper.preStop("default/web-0", "main")
			if h == nil || !slices.Equal(h.Argv, []string{"/hook/preStop", want}) || h.Timeout != timeout.D() || !slices.Equal(h.Env, []string{"SUP_ATTEMPT=1"}) {
				t.Errorf("%s the keeper has %+v, want %q", when, h, want)
			}
		}
		w.start(0)
		settle(2 * time.Second)
		wantHook("at its start", "web-0 of 3")
		if h := w.keeper.preStop("default/web-0", "side"); h != nil {
			t.Errorf("a process without the hook has %+v", h)
		}

		w.keeper.did()
		w.put(func(s *spec.StatefulSetSpec, _ *spec.Template) { *s.Replicas = 4 }, main, sleeper("side"))
		settle(5 * time.Second)
		wantHook("after the number of replicas has changed,", "web-0 of 4")
		if got := w.keeper.did(); runsOf(got, "update") != 1 {
			t.Errorf("got keeper calls %v, want one update", got)
		}
	})
}

func TestPreStopWithinTheStopTimeout(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.hookRuns(func(ctx context.Context, r keeper.Run) (keeper.RunResult, error) {
			if r.Timeout != 30*time.Second {
				t.Errorf("the hook has a timeout of %s, want the stop timeout", r.Timeout)
			}
			if !retry.Pause(ctx, 12*time.Second) {
				return keeper.RunResult{}, ctx.Err()
			}
			return keeper.RunResult{Code: 1}, nil
		})
		defer w.oneRunning(nil, hooked("main", "preStop"))()
		w.keeper.did()
		w.stop(0)
		settle(11 * time.Second)
		if got := w.keeper.did(); runsOf(got, "/hook/preStop") != 1 || runsOf(got, "stop default") != 0 {
			t.Fatalf("while the hook runs: got keeper calls %v, want one run of the hook and no stop", got)
		}
		settle(5 * time.Second)
		want := []string{"update default/web-0 main 18s", "stop default/web-0 main", "giveup default/web-0 1", "forget default/web-0 main"}
		if got := w.keeper.did(); !slices.Equal(got, want) {
			t.Errorf("after the hook: %v, want %v", got, want)
		}
		w.want(0, spec.MemberStopped, false)
		if h := w.hookStatus(0, "preStop"); h.State != spec.HookFailed || !strings.Contains(h.Message, "exited with status 1") {
			t.Errorf("got hook status %+v, want a failure with status 1", h)
		}
		if e := w.events("HookFailed"); len(e) != 1 {
			t.Errorf("events %q, want one", e)
		}
	})
}

// A hook that hangs delays the stop by at most the stop timeout and the minimum grace period.
func TestHungPreStopIsCutOff(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.hookRuns(func(ctx context.Context, _ keeper.Run) (keeper.RunResult, error) {
			<-ctx.Done()
			return keeper.RunResult{}, ctx.Err()
		})
		end := w.oneRunning(nil, hooked("main", "preStop"))
		w.stop(0)
		settle(20 * time.Second)
		end() // supd restarts with ten seconds left
		w.keeper.did()
		end = w.running(nil)
		settle(8 * time.Second)
		if got := w.keeper.did(); runsOf(got, "/hook/preStop") != 1 || runsOf(got, "stop default") != 0 {
			t.Errorf("with time left: got keeper calls %v, want one run of the hook and no stop", got)
		}
		settle(4 * time.Second)
		if got := w.keeper.did(); runsOf(got, "update default/web-0 main 2s") != 1 || runsOf(got, "stop default") != 1 {
			t.Errorf("with no time left: got keeper calls %v, want a stop with a timeout of 2s", got)
		}
		w.want(0, spec.MemberStopped, false)
		end()
	})
}

// A shorter stop timeout also applies to a stop in progress, during or after its preStop hook.
func TestShorterStopTimeoutApplies(t *testing.T) {
	t.Parallel()
	within := func(p spec.Process, d time.Duration) spec.Process {
		timeout := spec.Duration(d)
		p.Stop.Timeout = &timeout
		return p
	}
	inBubble(t, func(t *testing.T, w *fixture) {
		w.hookRuns(func(ctx context.Context, _ keeper.Run) (keeper.RunResult, error) {
			<-ctx.Done()
			return keeper.RunResult{}, ctx.Err()
		})
		w.keeper.hangs()
		defer w.oneRunning(nil, within(hooked("main", "preStop"), time.Hour))()
		w.stop(0)
		settle(20 * time.Second)
		w.keeper.did()
		w.put(nil, within(hooked("main", "preStop"), 2*time.Hour))
		settle(time.Second)
		if got := w.keeper.did(); len(got) != 0 {
			t.Fatalf("with a longer timeout: got keeper calls %v, want none", got)
		}
		w.put(nil, within(hooked("main", "preStop"), 30*time.Second))
		settle(7 * time.Second)
		if got := w.keeper.did(); runsOf(got, "/hook/preStop") != 1 || runsOf(got, "stop default") != 0 {
			t.Fatalf("with ten seconds left: got keeper calls %v, want one run of the hook and no stop", got)
		}
		w.put(nil, within(hooked("main", "preStop"), 10*time.Second))
		settle(time.Second)
		if got := w.keeper.did(); runsOf(got, "/hook/preStop") != 0 || runsOf(got, "update default/web-0 main 2s") != 1 || runsOf(got, "stop default") != 1 {
			t.Fatalf("with no time left: got keeper calls %v, want no hook and a stop with a timeout of 2s", got)
		}
		w.put(nil, within(hooked("main", "preStop"), time.Second))
		settle(time.Second)
		if got := w.keeper.did(); runsOf(got, "update default/web-0 main 1s") != 1 || len(got) != 1 {
			t.Fatalf("while the process is stopping: got keeper calls %v, want only an update to 1s", got)
		}
		w.keeper.drop()
		settle(time.Second)
		w.want(0, spec.MemberStopped, false)
	})
}

// If the process exits during its preStop hook, it is not restarted and the hook does not count as failed.
func TestPreStopMayEndTheProcess(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.hookRuns(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			s := keeper.Status{Member: "default/web-0", Process: "main", Epoch: 1, State: keeper.Failed, LastExit: keeper.Exit{At: time.Now()}}
			w.keeper.set(s)
			return keeper.RunResult{Code: -1, Signal: "SIGKILL"}, nil
		})
		defer w.oneRunning(nil, hooked("main", "preStop"))()
		w.stop(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberStopped, false)
		if h := w.hookStatus(0, "preStop"); h.State != spec.HookSucceeded || !strings.Contains(h.Message, "the process exited while the hook was running") {
			t.Errorf("got hook status %+v, want Succeeded with a note that the process exited", h)
		}
	})
}

// mortal returns a process that has a preStop hook, and is restarted when /alive fails once.
func mortal() spec.Process {
	p := hooked("main", "preStop")
	second := spec.Duration(time.Second)
	p.Liveness = &spec.Probe{Exec: []string{"/alive"}, Period: &second, SuccessThreshold: 1, FailureThreshold: 1}
	return p
}

// The preStop hook runs before a liveness restart, as before every stop that supd requests.
func TestPreStopBeforeALivenessRestart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var unhealthy atomic.Bool
		w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
			if unhealthy.Load() && r.Argv[0] == "/alive" {
				return keeper.RunResult{Code: 1}, nil
			}
			if r.Argv[0] != "/alive" {
				unhealthy.Store(false)
			}
			return keeper.RunResult{}, nil
		})
		defer w.oneStarting(nil, mortal())()
		settle(3 * time.Second)
		w.keeper.did()
		unhealthy.Store(true)
		settle(3 * time.Second)
		got := slices.DeleteFunc(w.keeper.did(), func(c string) bool { return strings.Contains(c, "/alive") })
		want := []string{"run default/web-0 [/hook/preStop web-0]", "restart default/web-0 main"}
		if !slices.Equal(got, want) {
			t.Errorf("got keeper calls %v, want %v", got, want)
		}
	})
}

// While a process is down after a probe has restarted it, its member reports the probe and the probe's output.
func TestProbeRestartIsExplained(t *testing.T) {
	t.Parallel()
	for reason, set := range map[string]func(*spec.Process, *spec.Probe){
		spec.ReasonStartupFailed:  func(p *spec.Process, ask *spec.Probe) { p.Startup = ask },
		spec.ReasonLivenessFailed: func(p *spec.Process, ask *spec.Probe) { p.Liveness = ask },
	} {
		inBubble(t, func(t *testing.T, w *fixture) {
			w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
				if r.Argv[0] == "/alive" {
					return keeper.RunResult{Code: 1, Output: []byte("no heart")}, nil
				}
				return keeper.RunResult{}, w.keeper.crash("default/web-0", "main", time.Minute) // the preStop hook makes the process exit, and it stays down for a minute
			})
			p := hooked("main", "preStop")
			second := spec.Duration(time.Second)
			set(&p, &spec.Probe{Exec: []string{"/alive"}, Period: &second, SuccessThreshold: 1, FailureThreshold: 2})
			defer w.oneStarting(nil, p)()
			settle(10 * time.Second)
			seen := w.member(0).Seen
			if seen.Reason != reason || !strings.Contains(seen.Message, "process main: restarting because the "+strings.ToLower(strings.TrimSuffix(reason, "Failed"))+" probe failed: ") || !strings.Contains(seen.Message, "no heart") {
				t.Errorf("got reason %s and message %s, want %s and the probe's output", seen.Reason, seen.Message, reason)
			}
		})
	}
}

// If the preStop hook of a restart makes the process exit, that exit is the only restart, and the probes continue.
func TestPreStopThatRestarts(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var unhealthy atomic.Bool
		w.keeper.runs(func(ctx context.Context, r keeper.Run) (keeper.RunResult, error) {
			switch {
			case unhealthy.Load() && r.Argv[0] == "/alive":
				return keeper.RunResult{Code: 1}, nil
			case r.Argv[0] == "/hook/preStop":
				unhealthy.Store(false)
				if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
					t.Error(err)
				}
				retry.Pause(ctx, 100*time.Millisecond) // the agent sees the new process before the hook finishes
			}
			return keeper.RunResult{}, nil
		})
		defer w.oneStarting(nil, mortal())()
		settle(3 * time.Second)
		for range 2 {
			w.keeper.did()
			unhealthy.Store(true)
			settle(5 * time.Second)
			if got := w.keeper.did(); runsOf(got, "/hook/preStop") != 1 || runsOf(got, "restart default") != 0 {
				t.Errorf("got keeper calls %v, want one run of the hook and no restart", got)
			}
		}
	})
}

// A probe's own stop timeout also limits the hook.
func TestPreStopWithinTheProbesStopTimeout(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var given atomic.Int64
		var unhealthy atomic.Bool
		w.keeper.runs(func(ctx context.Context, r keeper.Run) (keeper.RunResult, error) {
			switch {
			case r.Argv[0] != "/alive":
				given.Store(int64(r.Timeout))
				<-ctx.Done()
				return keeper.RunResult{}, ctx.Err()
			case unhealthy.Swap(false):
				return keeper.RunResult{Code: 1}, nil
			}
			return keeper.RunResult{}, nil
		})
		p := hooked("main", "preStop")
		second, five := spec.Duration(time.Second), spec.Duration(5*time.Second)
		p.Liveness = &spec.Probe{Exec: []string{"/alive"}, Period: &second, Timeout: &second, SuccessThreshold: 1, FailureThreshold: 1, StopTimeout: &five}
		defer w.oneStarting(nil, p)()
		settle(3 * time.Second)
		unhealthy.Store(true)
		settle(10 * time.Second)
		w.keeper.mu.Lock()
		graces := slices.Clone(w.keeper.graces)
		w.keeper.mu.Unlock()
		if given := time.Duration(given.Load()); given != 5*time.Second || !slices.Equal(graces, []time.Duration{keeper.LeastGrace}) {
			t.Errorf("got timeouts %v for the hook and %v for the process, want 5s and one minimum grace period of %v", given, graces, keeper.LeastGrace)
		}
	})
}
