package agent

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// lone returns a probe without a check. It runs every second after a delay of one second, with thresholds of one. Its timeout
// is long, because the servers do not run on the fake clock.
func lone() *spec.Probe {
	minute := spec.Duration(time.Minute)
	return execs("", func(p *spec.Probe) { p.Exec, p.Timeout, p.InitialDelay = nil, &minute, spec.Duration(time.Second) })
}

// A probe of any kind that is added or changed while the process runs is rendered from the new definition. It never runs with
// an empty text or port 0.
func TestChangedProbeUsesNewDefinition(t *testing.T) {
	t.Parallel()
	port := func(n int) spec.IntOrString { return spec.IntOrString(strconv.Itoa(n)) }
	means := []struct {
		name string
		set  func(*spec.Probe, *network)
		deaf bool // the probe passes even if the server is unhealthy
	}{
		{"http", func(p *spec.Probe, n *network) { p.HTTP = &spec.HTTPGet{Path: "/healthz", Port: port(n.http)} }, false},
		{"tcp", func(p *spec.Probe, n *network) { p.TCP = &spec.TCPDial{Port: port(n.http)} }, true},
		{"grpc", func(p *spec.Probe, n *network) { p.GRPC = &spec.GRPCCall{Port: port(n.grpc)} }, false},
		{"exec", func(p *spec.Probe, _ *network) { p.Exec = []string{"right"} }, false},
	}
	before := []struct {
		name string
		set  func(*spec.Process)
	}{
		{"no probe", func(*spec.Process) {}},
		{"a different probe", func(p *spec.Process) { p.Readiness, p.Liveness = execs("old", nil), execs("old", nil) }},
		{"a startup probe", func(p *spec.Process) { p.Startup = execs("old", nil) }},
	}
	kinds := []struct {
		name string
		at   func(*spec.Process) **spec.Probe
	}{
		{"readiness", func(p *spec.Process) **spec.Probe { return &p.Readiness }},
		{"liveness", func(p *spec.Process) **spec.Probe { return &p.Liveness }},
	}
	for _, m := range means {
		for _, b := range before {
			for _, k := range kinds {
				t.Run(k.name+" by "+m.name+" after "+b.name, func(t *testing.T) {
					t.Parallel()
					n := newNetwork(t)
					inBubble(t, func(t *testing.T, w *fixture) {
						w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
							n.mu.Lock()
							defer n.mu.Unlock()
							if len(r.Argv) != 1 || (r.Argv[0] != "old" && (r.Argv[0] != "right" || n.unhealthy)) {
								return keeper.RunResult{Code: 1}, nil
							}
							return keeper.RunResult{}, nil
						})
						p := sleeper("main")
						b.set(&p)
						defer w.oneStarting(nil, p)()
						settle(3 * time.Second)
						w.want(0, spec.MemberRunning, true)

						next := sleeper("main")
						*k.at(&next) = lone()
						m.set(*k.at(&next), n)
						w.put(nil, next)
						settle(20 * time.Second)
						if got := w.want(0, spec.MemberRunning, true); got.Seen.Restarts > 0 {
							t.Fatalf("got %d restarts, want none from a correct probe", got.Seen.Restarts)
						}
						if m.deaf {
							return
						}
						n.setUnhealthy(true)
						settle(2500 * time.Millisecond)
						if got := w.member(0).Seen; got.Ready && got.Restarts == 0 {
							t.Error("the new probe did not detect the unhealthy server")
						}
					})
				})
			}
		}
	}
}

// A role probe can be added without any other change, and runs again when it is changed.
func TestARoleProbeIsAddedAndChanged(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
			return keeper.RunResult{Output: []byte(strings.Join(r.Argv, " "))}, nil
		})
		defer w.oneRunning(nil, sleeper("main"))()
		for _, role := range []string{"follower", "leader"} {
			p := sleeper("main")
			p.Role = execs(role, nil)
			w.put(nil, p)
			settle(2 * time.Second)
			if got := w.want(0, spec.MemberRunning, true).Seen.Role; got != role {
				t.Errorf("role %q, want %q", got, role)
			}
		}
	})
}

// A probe that cannot be rendered gives no result. The process keeps the state that the previous probe found, and the error is
// reported.
func TestInvalidProbeKeepsTheState(t *testing.T) {
	t.Parallel()
	for _, ready := range []bool{true, false} {
		t.Run("ready "+strconv.FormatBool(ready), func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
					return keeper.RunResult{Code: map[bool]int{true: 0, false: 1}[ready]}, nil
				})
				p := sleeper("main")
				p.Readiness = execs("ready", nil)
				defer w.oneStarting(nil, p)()
				settle(3 * time.Second)
				w.want(0, spec.MemberRunning, ready)

				next := sleeper("main")
				next.Readiness, next.Liveness = lone(), lone()
				next.Readiness.HTTP = &spec.HTTPGet{Path: "/", Port: "none"}
				next.Liveness.TCP = &spec.TCPDial{Port: "none"}
				w.put(nil, next)
				settle(time.Minute)
				if got := w.want(0, spec.MemberRunning, ready); got.Seen.Restarts > 0 {
					t.Errorf("got %d restarts, want none", got.Seen.Restarts)
				}
				w.wantReason(0, spec.ReasonProbeInvalid, "invalid liveness probe")
			})
		})
	}
}

// follows gives web-0 the set's newest revision while it runs.
func (w *fixture) follows() {
	w.t.Helper()
	m, s := w.member(0), w.View().Set("default", "web")
	w.apply(&state.FollowRevision{
		Namespace: "default", Set: "web", Revision: s.Revision, IfEpoch: m.Epoch, IfGeneration: m.Generation, IfSet: s.Meta.Generation,
	})
}

// A running member whose probes were replaced is steady only after all new probes have passed. Neither the results of the old
// probes nor a restart of the agent makes it steady.
func TestNewProbesMustPassToBeSteady(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var unhealthy atomic.Bool
		unhealthy.Store(true)
		w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
			if r.Argv[0] == "alive" && unhealthy.Load() {
				return keeper.RunResult{Code: 1, Output: []byte("no such page")}, nil
			}
			return keeper.RunResult{}, nil
		})
		put := func(alive string) {
			n := 3
			s := spec.StatefulSetSpec{Replicas: &n}
			s.Processes = []spec.Process{sleeper("main")}
			s.Processes[0].Readiness = execs("ready", nil)
			s.Processes[0].Liveness = execs(alive, func(p *spec.Probe) { p.FailureThreshold = 10 })
			w.apply(&state.PutSet{
				Namespace: "default", Name: "web", UID: "u1", Spec: s, Template: spec.Template{Processes: s.Processes, Resolve: spec.ResolveHost}, ProbeRevisions: true,
			})
		}
		put("old")
		w.reserve(1)
		end := w.running(nil)
		defer func() { end() }()
		w.start(0)
		settle(5 * time.Second)
		first := w.want(0, spec.MemberRunning, true)
		put("alive")
		settle(5 * time.Second)
		if got := w.want(0, spec.MemberRunning, true); !got.Seen.Steady || got.Revision != first.Revision {
			t.Fatalf("before the rollout reaches the member: got %+v, want it steady on its old revision", got)
		}
		w.follows()
		tries := func() {
			t.Helper()
			settle(3 * time.Second)
			if got := w.want(0, spec.MemberRunning, true); got.Seen.Steady || !got.Trying {
				t.Fatalf("the member is steady although a probe fails: %+v", got.Seen)
			}
			w.wantReason(0, spec.ReasonProbesUntried, "of process main have not passed yet: liveness: probe exited with status 1. Output: no such page")
		}
		tries()
		end()
		end = w.running(nil)
		tries()
		unhealthy.Store(false)
		settle(2 * time.Second)
		if got := w.want(0, spec.MemberRunning, true); !got.Seen.Steady || got.Trying || got.Seen.Restarts > 0 || got.Epoch != first.Epoch || got.Seen.Reason != "" {
			t.Errorf("after the probe has passed: got %+v, want a steady member that was not restarted", got)
		}
	})
}
