package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestDaemonRestartDisturbsNoMember(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		second := spec.Duration(time.Second)
		p.Readiness = &spec.Probe{Exec: []string{"check"}, Period: &second, FailureThreshold: 3}
		p.Files = []spec.File{{Path: "${volume.data}/app.conf", Content: "me=${member.name}\n"}, {Path: "/etc/app.conf", Content: "x"}}
		w.put(withVolume, p, sleeper("side"))
		w.reserve(2)
		w.start(0)
		w.start(1)
		end := w.running(nil)
		settle(3 * time.Second)
		m := w.want(0, spec.MemberRunning, true)
		if !m.Seen.Steady {
			t.Fatal("the member is not steady")
		}
		end()
		if last := w.beats[len(w.beats)-1]; !last.Leaving {
			t.Error("the last heartbeat does not report that the node is leaving")
		}
		conf := filepath.Join(w.View().Volume("default", "data-web-0").Path, "app.conf")
		if err := os.WriteFile(conf, []byte("changed by the program\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		w.keeper.did()
		w.said()
		var failing atomic.Bool
		failing.Store(true)
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			if failing.Load() {
				return keeper.RunResult{Code: 1}, nil
			}
			return keeper.RunResult{}, nil
		})
		before := *w.member(0)

		end = w.running(nil)
		settle(time.Second)
		if got := w.member(0); got.Index != before.Index {
			t.Errorf("the member was changed in the log: %+v", got.Seen)
		}
		settle(700 * time.Millisecond)
		w.want(0, spec.MemberRunning, true)
		failing.Store(false)
		settle(10 * time.Second)
		for _, call := range w.keeper.did() {
			if !strings.HasPrefix(call, "run ") {
				t.Errorf("got the keeper call %s, want only probes", call)
			}
		}
		if got := w.said(); len(got) != 0 {
			t.Errorf("got reports %+v, want none because nothing has changed", got)
		}
		if b, err := os.ReadFile(conf); err != nil || string(b) != "changed by the program\n" {
			t.Errorf("the program's file was written again: %q, %v", b, err)
		}
		// The readiness that the agent has restored lasts only until the probe reaches its failure threshold.
		failing.Store(true)
		settle(5 * time.Second)
		w.want(0, spec.MemberRunning, false)
		end()
	})
}

func TestOldViewStopsNoMember(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("main"))
		w.reserve(1)
		w.keeper.set(keeper.Status{Member: "default/web-0", Process: "main", Epoch: 7, PID: 9, State: keeper.Running, StartedAt: time.Now()})
		w.keeper.set(keeper.Status{Member: "default/other-0", Process: "main", Epoch: 6, PID: 10, State: keeper.Running, StartedAt: time.Now()})
		w.setAhead(100)
		defer w.running(nil)()
		settle(time.Minute)
		if got := w.keeper.did(); len(got) != 0 {
			t.Errorf("with an old View: got keeper calls %v, want none", got)
		}
		w.setAhead(0)
		w.setCut(true)
		settle(time.Minute)
		if got := w.keeper.did(); len(got) != 0 {
			t.Errorf("without a leader: got keeper calls %v, want none", got)
		}
	})
}

// lagging is a Views that returns an old View until catchUp is called.
type lagging struct {
	*fixture
	mu      sync.Mutex // guards old
	old     *state.View
	changed chan struct{}
}

func (l *lagging) View() *state.View {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.old != nil {
		return l.old
	}
	return l.fixture.View()
}

func (l *lagging) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.old != nil {
		return l.changed
	}
	return l.fixture.Changed()
}

func (l *lagging) catchUp() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.old = nil
	close(l.changed)
}

// A daemon that is killed just after a member became ready restarts with an older View. The member's probes must not resume
// from that View.
func TestRestartWithOldViewKeepsReadiness(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		second := spec.Duration(time.Second)
		p.Readiness = &spec.Probe{Exec: []string{"check"}, Period: &second, FailureThreshold: 3}
		var ready atomic.Bool
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			if ready.Load() {
				return keeper.RunResult{}, nil
			}
			return keeper.RunResult{Code: 1}, nil
		})
		w.put(withVolume, p)
		w.reserve(1)
		w.start(0)
		end := w.running(nil)
		settle(2 * time.Second)
		old := w.View()
		ready.Store(true)
		settle(3 * time.Second)
		w.want(0, spec.MemberRunning, true)
		end()
		before := *w.member(0)

		l := &lagging{fixture: w, old: old, changed: make(chan struct{})}
		end = w.running(func(o *Options) { o.Views = l })
		settle(500 * time.Millisecond)
		l.catchUp()
		settle(5 * time.Second)
		if got := w.member(0); got.Index != before.Index {
			t.Errorf("the member was changed in the log: %+v", got.Seen)
		}
		end()
	})
}
