package agent

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// voices holds the answers of a member's role and mayStop probes.
type voices struct {
	role atomic.Value // string
	may  atomic.Bool
}

func (v *voices) starts(w *fixture, change func(*spec.Process)) (end func()) {
	v.role.Store("follower")
	w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
		switch {
		case r.Argv[0] == "role":
			return keeper.RunResult{Output: []byte(v.role.Load().(string) + "\n")}, nil
		case v.may.Load():
			return keeper.RunResult{}, nil
		}
		return keeper.RunResult{Code: 1, Output: []byte("rebalancing\n")}, nil
	})
	p := sleeper("main")
	second := spec.Duration(time.Second)
	p.Role = &spec.Probe{Exec: []string{"role"}, Period: &second, Timeout: &second, SuccessThreshold: 1, FailureThreshold: 3}
	p.MayStop = &spec.Probe{Exec: []string{"may-stop"}, Period: &second, Timeout: &second, SuccessThreshold: 1, FailureThreshold: 1}
	if change != nil {
		change(&p)
	}
	w.put(nil, p)
	w.reserve(1)
	end = w.running(nil)
	w.start(0)
	settle(time.Second + 500*time.Millisecond)
	return end
}

func TestRoleIsReportedAsItChanges(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		v := &voices{}
		end := v.starts(w, nil)
		defer func() { end() }()
		role := func(want string) {
			t.Helper()
			if got := w.want(0, spec.MemberRunning, true).Seen.Role; got != want {
				t.Fatalf("role %q, want %q", got, want)
			}
		}
		role("follower")
		settle(5 * time.Second)
		w.said()
		settle(time.Minute)
		if got := w.said(); len(got) > 0 {
			t.Errorf("%d reports while nothing changed: %+v", len(got), got)
		}
		v.role.Store("LEADER") // some databases print their role in upper case
		settle(1100 * time.Millisecond)
		role("leader")

		// A new agent keeps the role and reports nothing.
		end()
		w.said()
		end = w.running(nil)
		settle(5 * time.Second)
		if got := w.said(); len(got) > 0 {
			t.Errorf("the next agent reported %+v, want nothing", got)
		}
		role("leader")

		// An invalid role counts only after three consecutive failures, and a process that has exited has no role.
		v.role.Store("not a role")
		settle(1500 * time.Millisecond)
		role("leader")
		settle(2 * time.Second)
		role("")
		v.role.Store("leader")
		settle(1500 * time.Millisecond)
		role("leader")
		if err := w.keeper.crash("default/web-0", "main", time.Minute); err != nil {
			t.Fatal(err)
		}
		settle(100 * time.Millisecond)
		if got := w.member(0).Seen.Role; got != "" {
			t.Errorf("a dead process has role %q", got)
		}
	})
}

// When a second member claims to be the leader, the first is probed immediately. If it hangs, it loses the role after one
// failure instead of three.
func TestTheNewestClaimToARoleWins(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var hangs, second atomic.Bool
		w.keeper.runs(func(ctx context.Context, r keeper.Run) (keeper.RunResult, error) {
			switch {
			case r.Member == "default/web-0" && hangs.Load():
				<-ctx.Done()
				return keeper.RunResult{}, ctx.Err()
			case r.Member == "default/web-0" || second.Load():
				return keeper.RunResult{Output: []byte("leader")}, nil
			}
			return keeper.RunResult{Output: []byte("follower")}, nil
		})
		p := sleeper("main")
		period := spec.Duration(10 * time.Second)
		p.Role = &spec.Probe{Exec: []string{"role"}, Period: &period, SuccessThreshold: 1, FailureThreshold: 3}
		w.put(nil, p)
		w.reserve(2)
		defer w.running(nil)()
		w.start(0)
		w.start(1)
		settle(3 * time.Second)
		roles := func(want0, want1 string) {
			t.Helper()
			if got0, got1 := w.member(0).Seen.Role, w.member(1).Seen.Role; got0 != want0 || got1 != want1 {
				t.Errorf("roles %q and %q, want %q and %q", got0, got1, want0, want1)
			}
		}
		roles("leader", "follower")
		hangs.Store(true)
		second.Store(true)
		for w.member(1).Seen.Role != "leader" {
			settle(100 * time.Millisecond)
		}
		settle(2500 * time.Millisecond)
		roles("", "leader")
		hangs.Store(false)
		settle(15 * time.Second)
		roles("leader", "leader") // both members claim the role, and the agent cannot decide between them
	})
}

// A probe whose answer changes on every run causes at most one report per second.
func TestFlappingRoleDoesNotFillTheLog(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		v := &voices{}
		ms := spec.Duration(10 * time.Millisecond)
		defer v.starts(w, func(p *spec.Process) { p.Role.Period = &ms })()
		w.said()
		for i := range 500 {
			v.role.Store("r" + strings.Repeat("x", i%50))
			settle(10 * time.Millisecond)
		}
		if got := len(w.said()); got < 4 || got > 8 {
			t.Errorf("%d reports in five seconds of 500 changes, want about one a second", got)
		}
	})
}

func TestMayStopIsReportedAndAsked(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		v := &voices{}
		var agent *Agent
		w.made = func(a *Agent) { agent = a }
		end := v.starts(w, nil)
		defer func() { end() }()
		says := func(want, why string) *spec.Consent {
			t.Helper()
			c := w.want(0, spec.MemberRunning, true).Seen.MayStop
			if c == nil || c.Answer != want || !strings.Contains(c.Message, why) || c.Since == nil {
				t.Fatalf("got consent %+v, want %s (%s)", c, want, why)
			}
			return c
		}
		ask := func(epoch uint64) bool {
			t.Helper()
			said, err := agent.MayStop(t.Context(), api.MayStopRequest{Namespace: "default", Member: "web-0", Epoch: epoch})
			if err != nil {
				t.Fatal(err)
			}
			return said.MayStop
		}
		epoch := w.member(0).Epoch
		since := says(spec.No, "exited with status 1. Output: rebalancing").Since
		if ask(epoch) {
			t.Error("MayStop returned yes, want no")
		}
		end()
		end = w.running(nil)
		settle(3 * time.Second)
		if got := says(spec.No, "rebalancing").Since; !got.Equal(*since) {
			t.Errorf("with the next agent, the answer is no since %s, want since %s", got, since)
		}

		// A direct question gets a current answer, which is reported immediately.
		v.may.Store(true)
		settle(1100 * time.Millisecond)
		says(spec.Yes, "")
		settle(1200 * time.Millisecond) // the pause between two reports of an answer
		v.may.Store(false)
		if ask(epoch) {
			t.Error("MayStop returned the earlier answer yes, want the current answer no")
		}
		settle(10 * time.Millisecond)
		says(spec.No, "rebalancing")
		if _, err := agent.MayStop(t.Context(), api.MayStopRequest{Namespace: "default", Member: "web-0", Epoch: epoch + 1}); err == nil {
			t.Error("MayStop succeeded for another epoch, want an error")
		}

		probes, err := agent.Probes("default", "web-0")
		if err != nil || len(probes) != 2 {
			t.Fatalf("probes: %+v, %v", probes, err)
		}
		if p := probes[0]; p.Probe != "role" || !p.Passing || p.Result != "pass" || p.Output != "follower" || p.At == nil {
			t.Errorf("the role probe: got %+v, want a pass with the output follower", p)
		}
		if p := probes[1]; p.Probe != "mayStop" || p.Passing || p.Result != "fail" || p.Output != "rebalancing" || p.Process != "main" {
			t.Errorf("the mayStop probe: got %+v, want a failure with the output rebalancing", p)
		}

		// A definition without the probes stops them, and restarts no member.
		p := sleeper("main")
		w.put(nil, p)
		settle(1100 * time.Millisecond)
		if m := w.want(0, spec.MemberRunning, true); m.Seen.MayStop != nil || m.Seen.Role != "" || m.Epoch != epoch {
			t.Errorf("without the probes: got %+v, want no answer, no role and the same epoch", m.Seen)
		}
		if _, err := agent.MayStop(t.Context(), api.MayStopRequest{Namespace: "default", Member: "web-0", Epoch: epoch}); err == nil {
			t.Error("MayStop succeeded without a probe, want an error")
		}
	})
}

// The mayStop probe comes from the newest definition, so that it can be fixed while members still run an older revision.
func TestMayStopUsesNewestDefinition(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		v := &voices{}
		defer v.starts(w, nil)()
		m := w.member(0)
		if m.Seen.MayStop == nil || m.Seen.MayStop.Answer != spec.No {
			t.Fatalf("got consent %+v, want no", m.Seen.MayStop)
		}
		next := spec.Process{Name: "main", Exec: spec.Exec{Command: []string{"/bin/other"}}}
		second := spec.Duration(time.Second)
		next.MayStop = &spec.Probe{Exec: []string{"role"}, Period: &second, Timeout: &second, SuccessThreshold: 1, FailureThreshold: 1}
		w.put(nil, next)
		settle(1500 * time.Millisecond)
		got := w.want(0, spec.MemberRunning, true)
		if got.Epoch != m.Epoch || got.Seen.MayStop == nil || got.Seen.MayStop.Answer != spec.Yes {
			t.Errorf("with the new probe: got consent %+v, want yes in the same epoch", got.Seen.MayStop)
		}
	})
}

// A probe does not count as failed when the keeper is down and cannot run it.
func TestUnrunnableProbeIsNotCounted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Readiness, p.Liveness = execs("ready", nil), execs("alive", nil)
		defer w.oneStarting(nil, p)()
		settle(5 * time.Second)
		w.want(0, spec.MemberRunning, true)
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) { return keeper.RunResult{}, keeper.ErrDown })
		settle(time.Minute)
		if m := w.want(0, spec.MemberRunning, true); m.Seen.Restarts > 0 {
			t.Errorf("got %d restarts, want none", m.Seen.Restarts)
		}
	})
}
