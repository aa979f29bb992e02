package agent

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestLifecycle(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withVolume, sleeper("main"))
		w.reserve(1)
		end := w.running(nil)
		defer end()
		settle(time.Second)
		if got := w.keeper.did(); len(got) != 0 {
			t.Fatalf("got keeper calls %v, want none for a member that is only reserved", got)
		}
		w.said()
		w.start(0)
		settle(time.Millisecond)
		m := w.want(0, spec.MemberRunning, true)
		if m.Seen.Steady {
			t.Error("the member is steady immediately, want it steady after a second")
		}
		if got := w.said(); len(got) != 1 || len(got[0].Volumes) != 2 {
			t.Errorf("the start took %d reports, want 1 with its volume and that volume's mark: %+v", len(got), got)
		}
		if vol := w.View().Volume("default", "data-web-0"); vol.Phase != spec.VolumeBound || vol.Path == "" {
			t.Errorf("the volume is %s at %q, want Bound", vol.Phase, vol.Path)
		}
		settle(1200 * time.Millisecond)
		if !w.member(0).Seen.Steady {
			t.Error("the member is not steady after a second")
		}
		if got := w.said(); len(got) != 1 {
			t.Errorf("becoming steady took %d reports, want 1", len(got))
		}

		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		settle(100 * time.Millisecond)
		m = w.want(0, spec.MemberRunning, true)
		if m.Seen.Restarts != 1 || m.Seen.Steady {
			t.Errorf("after a crash: %d restarts, steady %v; want 1, false", m.Seen.Restarts, m.Seen.Steady)
		}
		settle(2 * time.Second)
		if !w.member(0).Seen.Steady {
			t.Error("the member is not steady two seconds after its first crash")
		}
		w.keeper.did()

		w.stop(0)
		settle(time.Second)
		w.want(0, spec.MemberStopped, false)
		want := []string{"stop default/web-0 main", "giveup default/web-0 1", "forget default/web-0 main"}
		if got := w.keeper.did(); !slices.Equal(got, want) {
			t.Errorf("the stop was %v, want %v", got, want)
		}
		if lock := w.keeper.startOf("default/web-0", "main").Lock; lock == "" || !slices.Equal(w.keeper.asked["default/web-0"], []string{lock}) {
			t.Errorf("GiveUp named the locks %q, want %q", w.keeper.asked["default/web-0"], lock)
		}
		w.start(0)
		settle(time.Second)
		if m := w.want(0, spec.MemberRunning, true); m.Epoch != 2 {
			t.Errorf("epoch %d, want 2", m.Epoch)
		}
		w.said()
		settle(time.Minute)
		for _, r := range w.said() {
			for _, m := range r.Members {
				if !m.Seen.Steady {
					t.Errorf("got report %+v, want only reports of steadiness while nothing happens", r)
				}
			}
		}
	})
}

func TestGoneMemberLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withVolume, sleeper("main"))
		w.reserve(1)
		w.start(0)
		defer w.running(nil)()
		settle(2 * time.Second)
		run := filepath.Join(w.dir, "run", "default", "web-0")
		if _, err := os.Stat(run); err != nil {
			t.Fatal(err)
		}
		w.apply(&state.DeleteSet{Namespace: "default", Name: "web"})
		m := w.member(0)
		w.apply(&state.StopMember{Namespace: "default", Set: "web", Ordinal: 0, Gone: true, Why: "SetDeleted", IfEpoch: m.Epoch, IfGeneration: m.Generation})
		settle(time.Second)
		m = w.want(0, spec.MemberStopped, false)
		w.apply(&state.DropMember{Namespace: "default", Set: "web", Ordinal: 0, IfEpoch: m.Epoch, IfGeneration: m.Generation})
		settle(time.Second)
		if _, err := os.Stat(run); !os.IsNotExist(err) {
			t.Errorf("the run directory is still there: %v", err)
		}
		vol := w.View().Volume("default", "data-web-0")
		if _, err := os.Stat(vol.Path); err != nil || vol.Phase != spec.VolumeRetained {
			t.Errorf("the directory must be retained: %s, %v", vol.Phase, err)
		}
	})
}

func TestNothingStartsWithoutLease(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("main"))
		w.reserve(2)
		w.start(0)
		w.setCut(true)
		defer w.running(nil)()
		settle(30 * time.Second)
		if got := w.keeper.did(); len(got) != 0 {
			t.Fatalf("without a lease: got keeper calls %v, want none", got)
		}
		w.setAhead(5)
		w.setCut(false)
		settle(5 * time.Second)
		if got := w.keeper.did(); len(got) != 0 {
			t.Fatalf("with a View behind the leader's: got keeper calls %v, want none", got)
		}
		w.setAhead(0)
		for range 5 { // the entries that the View lacked
			w.propose(&state.SetStopping{})
		}
		settle(time.Second)
		w.want(0, spec.MemberRunning, true)
		// After the lease has expired, no member starts, and running members keep running.
		w.setCut(true)
		settle(11 * time.Second)
		w.keeper.did()
		w.start(1)
		settle(time.Minute)
		if got := w.keeper.did(); len(got) != 0 {
			t.Errorf("after the lease has expired: got keeper calls %v, want none", got)
		}
		w.setCut(false)
		settle(5 * time.Second)
		w.want(1, spec.MemberRunning, true)
	})
}

func TestStraysAreStopped(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("main"))
		w.reserve(1)
		w.start(0)
		w.stop(0)
		w.propose(&state.Report{Node: "n1", Run: "earlier", Seq: 1, Members: []state.MemberReport{{
			Namespace: "default", Set: "web",
			Seen: state.Observation{Epoch: 1, Phase: spec.MemberStopped},
		}}})
		if e := w.start(0); e != 2 {
			t.Fatalf("epoch %d, want 2", e)
		}
		w.keeper.hangs()
		w.keeper.set(keeper.Status{Member: "default/web-0", Process: "main", Epoch: 1, PID: 9, State: keeper.Running, StartedAt: time.Now()})
		w.keeper.set(keeper.Status{Member: "default/gone-3", Process: "main", Epoch: 1, PID: 10, State: keeper.Running, StartedAt: time.Now()})
		defer w.running(nil)()
		settle(3 * time.Second)
		got := w.keeper.did()
		slices.Sort(got)
		if want := []string{"stop default/gone-3 main", "stop default/web-0 main"}; !slices.Equal(got, want) {
			t.Fatalf("got keeper calls %v, want %v", got, want)
		}
		w.keeper.drop()
		settle(3 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if w.keeper.gaveUp("default/gone-3") != 1 || w.keeper.gaveUp("default/web-0") != 1 {
			t.Error("epoch 1 was not abandoned for both members")
		}
		if len(w.keeper.rows) != 1 {
			t.Errorf("got records %v, want only that of web-0", w.keeper.rows)
		}
	})
}

func TestProcessesInOrder(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		a := sleeper("a")
		ms := spec.Duration(100 * time.Millisecond)
		a.Startup = &spec.Probe{Exec: []string{"up"}, Period: &ms, FailureThreshold: 1000}
		w.put(nil, a, sleeper("b"), sleeper("c"))
		w.reserve(1)
		var up atomic.Bool
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			if up.Load() {
				return keeper.RunResult{}, nil
			}
			return keeper.RunResult{Code: 1, Output: []byte("still loading\n")}, nil
		})
		defer w.running(nil)()
		settle(time.Second)
		w.start(0)
		settle(time.Second)
		w.want(0, spec.MemberStarting, false)
		w.wantReason(0, "StartupPending", "still loading")
		if got := startsOf(w.keeper.did()); !slices.Equal(got, []string{"start default/web-0 a 1"}) {
			t.Fatalf("got starts %v, want only a", got)
		}
		up.Store(true)
		settle(time.Second)
		if m := w.want(0, spec.MemberRunning, true); m.Seen.StartedOK.IsZero() || !m.Seen.Started {
			t.Error("the report does not show that startup has completed, or when")
		}
		if got := startsOf(w.keeper.did()); !slices.Equal(got, []string{"start default/web-0 b 1", "start default/web-0 c 1"}) {
			t.Fatalf("got starts %v, want b and c", got)
		}
		w.keeper.hangs()
		w.stop(0)
		for _, name := range []string{"c", "b", "a"} {
			settle(time.Second)
			if got := callsOf("stop", w.keeper.did()); !slices.Equal(got, []string{"stop default/web-0 " + name}) {
				t.Fatalf("got stops %v, want only %s", got, name)
			}
			w.keeper.drop()
		}
		settle(time.Second)
		w.want(0, spec.MemberStopped, false)
	})
}

func startsOf(calls []string) []string { return callsOf("start", calls) }

func callsOf(op string, calls []string) []string {
	return slices.DeleteFunc(calls, func(s string) bool { return !strings.HasPrefix(s, op+" ") })
}

// settles discards the heartbeats so far if begin is set. Otherwise it checks that the node became settled, but not before the
// log showed its member as stopped.
func (w *fixture) settles(begin bool) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if begin {
		w.beats, w.known = nil, nil
		return
	}
	if n := len(w.beats); n == 0 || w.beats[n-1].Unsettled {
		w.t.Errorf("the last of %d heartbeats still reports that the node is not settled", n)
	}
	for i, h := range w.beats {
		if !h.Unsettled && w.known[i] != spec.MemberStopped {
			w.t.Errorf("the node is settled while the log shows its member as %s, want Stopped", w.known[i])
		}
	}
}

func TestHostRebooted(t *testing.T) {
	t.Parallel()
	for _, forget := range []bool{false, true} {
		inBubble(t, func(t *testing.T, w *fixture) {
			w.put(nil, sleeper("main"))
			w.reserve(1)
			w.start(0)
			end := w.running(nil)
			settle(2 * time.Second)
			end()
			w.keeper.reboot(forget)
			w.keeper.did()
			w.settles(true)
			defer w.running(nil)()
			settle(time.Second)
			m := w.want(0, spec.MemberStopped, false)
			w.settles(false)
			want := spec.ReasonHostRebooted
			if forget {
				want = spec.ReasonKeeperLost
			}
			if m.Seen.Reason != want {
				t.Errorf("reason %q, want %q", m.Seen.Reason, want)
			}
			if got := startsOf(w.keeper.did()); len(got) != 0 {
				t.Errorf("an epoch that ended was started again: %v", got)
			}
			if w.keeper.gaveUp("default/web-0") != 1 {
				t.Error("the epoch was not abandoned")
			}
			w.start(0)
			settle(time.Second)
			w.want(0, spec.MemberRunning, true)
		})
	}
}

func TestNeedsRoot(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*spec.StatefulSetSpec, *spec.Template){
		"user": func(_ *spec.StatefulSetSpec, tpl *spec.Template) { tpl.Processes[0].User = "daemon" },
		"file": func(_ *spec.StatefulSetSpec, tpl *spec.Template) {
			tpl.Processes[0].Files = []spec.File{{Path: "/etc/x"}}
		},
		"limits": func(_ *spec.StatefulSetSpec, tpl *spec.Template) {
			tpl.Processes[0].Limits = &spec.Limits{Memory: "64Mi"}
		},
		"capabilities": func(_ *spec.StatefulSetSpec, tpl *spec.Template) {
			tpl.Processes[0].Capabilities = []string{"KILL"}
		},
		"readOnlyPaths": func(_ *spec.StatefulSetSpec, tpl *spec.Template) { tpl.Processes[0].ReadOnly = []string{"/"} },
		"privateTmp":    func(_ *spec.StatefulSetSpec, tpl *spec.Template) { tpl.Processes[0].PrivateTmp = true },
		"init": func(_ *spec.StatefulSetSpec, tpl *spec.Template) {
			tpl.Init = []spec.InitStep{{Name: "a", Exec: spec.Exec{Command: []string{"a"}}, Privileges: spec.Privileges{PrivateTmp: true}}}
		},
		"volume": func(s *spec.StatefulSetSpec, tpl *spec.Template) {
			withVolume(s, tpl)
			tpl.VolumeMounts = map[string]string{"data": "/var/lib/x"}
		},
	} {
		inBubble(t, func(t *testing.T, w *fixture) {
			w.put(change, sleeper("main"))
			w.reserve(1)
			defer w.running(func(o *Options) { o.Privileged = false })()
			w.start(0)
			settle(2 * time.Second)
			m := w.want(0, spec.MemberFailed, false)
			if m.Seen.Reason != spec.ReasonNeedsRoot {
				t.Errorf("%s: reason %q (%s), want NeedsRoot", name, m.Seen.Reason, m.Seen.Message)
			}
			if got := w.keeper.did(); len(got) != 0 {
				t.Errorf("%s: got keeper calls %v, want none", name, got)
			}
			// A revision that needs no root gets a new epoch and runs.
			w.put(func(s *spec.StatefulSetSpec, tpl *spec.Template) {
				if name == "volume" {
					withVolume(s, tpl)
				}
			}, spec.Process{Name: "main", Exec: spec.Exec{Command: []string{"other"}}})
			w.stop(0)
			settle(time.Second)
			w.want(0, spec.MemberStopped, false)
			w.start(0)
			settle(time.Second)
			if m := w.want(0, spec.MemberRunning, true); m.Epoch != 2 {
				t.Errorf("epoch %d, want 2", m.Epoch)
			}
		})
	}
}

// A kill after the stop timeout is reported as a warning. It is still shown as the last exit after the next start, because a
// database has to recover from it.
func TestKillAfterStopTimeoutIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneRunning(nil, sleeper("main"))
		defer func() { end() }()
		w.keeper.mu.Lock()
		w.keeper.deaf = true
		w.keeper.mu.Unlock()
		w.stop(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberStopped, false)
		w.wantReason(0, spec.ReasonStopTimeout, "process main did not stop within 30s and was killed")
		warned := false
		for e := range w.View().Events() {
			warned = warned || (e.Warning && strings.Contains(e.Message, spec.ReasonStopTimeout))
		}
		if !warned {
			t.Error("no event warns of the kill")
		}
		w.start(0)
		settle(3 * time.Second)
		for range 2 {
			m := w.want(0, spec.MemberRunning, true)
			if e := m.Seen.Processes[0].LastExit; e == nil || e.Signal != "SIGKILL" || !strings.Contains(e.Message, "the stop timeout expired") {
				t.Errorf("got last exit %+v, want SIGKILL after the stop timeout", e)
			}
			end() // the next agent shows it as well
			end = w.running(nil)
			settle(3 * time.Second)
		}
		w.keeper.mu.Lock()
		w.keeper.deaf = false
		w.keeper.mu.Unlock()
		w.stop(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberStopped, false)
		w.wantReason(0, "", "")
	})
}

// Without a leader, a node still knows which of its members went down with the host.
func TestRebootIsObservedWithoutALeader(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.oneRunning(nil, sleeper("main"))()
		var a *Agent
		w.made = func(made *Agent) { a = made }
		w.setCut(true)
		for _, want := range []string{"", spec.ReasonHostRebooted} {
			end := w.running(nil)
			settle(time.Second)
			if seen := a.Observed()["default/web-0"]; seen.Reason != want || (seen.Phase == spec.MemberStopped) != (want != "") {
				t.Errorf("got %+v, want the reason %q", seen, want)
			}
			end()
			w.keeper.reboot(false)
		}
	})
}
