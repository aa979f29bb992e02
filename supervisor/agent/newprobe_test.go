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

// lone is a probe without a way to ask yet: each second, thresholds of one, of what is a second old. The servers' time
// is another than the bubble's.
func lone() *spec.Probe {
	minute := spec.Duration(time.Minute)
	return execs("", func(p *spec.Probe) { p.Exec, p.Timeout, p.InitialDelay = nil, &minute, spec.Duration(time.Second) })
}

// Every kind of probe is changed, or comes first, while the process runs: it is asked as the new definition has it, and
// not with an empty text or port 0.
func TestAChangedProbeIsAskedAsItIs(t *testing.T) {
	t.Parallel()
	port := func(n int) spec.IntOrString { return spec.IntOrString(strconv.Itoa(n)) }
	means := []struct {
		name string
		set  func(*spec.Probe, *network)
		deaf bool // it passes whatever the server says of itself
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
		{"another", func(p *spec.Process) { p.Readiness, p.Liveness = execs("old", nil), execs("old", nil) }},
		{"one of another kind", func(p *spec.Process) { p.Startup = execs("old", nil) }},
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
							if len(r.Argv) != 1 || (r.Argv[0] != "old" && (r.Argv[0] != "right" || n.sick)) {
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
							t.Fatalf("%d restarts by a probe that is right", got.Seen.Restarts)
						}
						if m.deaf {
							return
						}
						n.setSick(true)
						settle(2500 * time.Millisecond)
						if got := w.member(0).Seen; got.Ready && got.Restarts == 0 {
							t.Error("the new probe is not asked")
						}
					})
				})
			}
		}
	}
}

// A first role probe needs no other change beside it, and a changed one is asked anew.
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

// What can't be made of a probe's definition says nothing of the process: it stays as the probe before has found it,
// and the cause is reported.
func TestAProbeThatCannotBeResolvedCountsForNothing(t *testing.T) {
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
					t.Errorf("%d restarts", got.Seen.Restarts)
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

// A member that was given other probes while it runs is steady when all have passed, and not before: not by what the
// old ones found, nor because another agent begins.
func TestOtherProbesAreTriedBeforeTheMemberIsSteady(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var sick atomic.Bool
		sick.Store(true)
		w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
			if r.Argv[0] == "alive" && sick.Load() {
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
			t.Fatalf("before its turn: %+v", got)
		}
		w.follows()
		tries := func() {
			t.Helper()
			settle(3 * time.Second)
			if got := w.want(0, spec.MemberRunning, true); got.Seen.Steady || !got.Trying {
				t.Fatalf("it is steady with a probe that fails: %+v", got.Seen)
			}
			w.wantReason(0, spec.ReasonProbesUntried, "of process main have not passed yet: liveness: probe exited with status 1: no such page")
		}
		tries()
		end()
		end = w.running(nil)
		tries()
		sick.Store(false)
		settle(2 * time.Second)
		if got := w.want(0, spec.MemberRunning, true); !got.Seen.Steady || got.Trying || got.Seen.Restarts > 0 || got.Epoch != first.Epoch || got.Seen.Reason != "" {
			t.Errorf("its probe has passed: %+v", got)
		}
	})
}
