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

// reserveMore creates the record of one more member.
func (w *fixture) reserveMore(ordinal int) {
	w.t.Helper()
	o := string(rune('0' + ordinal))
	w.apply(&state.Reserve{
		Namespace: "default", Set: "web", IfGeneration: w.View().Set("default", "web").Meta.Generation,
		Slots: []state.Slot{{Ordinal: ordinal, UID: "m" + o, Node: "n1", IP: "127.0.0.1" + o, VolumeUIDs: map[string]string{"data": "aaaaaaaa-data" + o}}},
	})
}

func TestPeersChanged(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var all sync.Map // the file's content at each run of the hook
		var turns, code atomic.Int64
		w.hookRuns(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			b, err := os.ReadFile(filepath.Join(w.View().Volume("default", "data-web-0").Path, "peers"))
			if err != nil {
				t.Error(err)
			}
			all.Store(int(turns.Add(1)), string(b))
			return keeper.RunResult{Code: int(code.Load())}, nil
		})
		seen := func() (n int, last any) {
			n = int(turns.Load())
			last, _ = all.Load(n)
			return n, last
		}
		p := hooked("main", "onPeersChanged")
		p.Files = []spec.File{{Path: "${volume.data}/peers", Content: "%{for m in members}${m.name} %{endfor}"}}
		end := w.oneRunning(withVolume, p)
		defer func() { end() }()
		w.want(0, spec.MemberRunning, true)
		if n, last := seen(); n != 0 {
			t.Fatalf("the hook ran for the list that the process was started with: %q", last)
		}

		w.reserveMore(1)
		settle(time.Second)
		if n, last := seen(); n != 1 || last != "web-0 web-1 " {
			t.Errorf("the hook ran %d times and saw %q, want one run with the current file", n, last)
		}
		end() // a restart of supd does not repeat the hook
		end = w.running(nil)
		settle(2 * time.Second)
		if n, _ := seen(); n != 1 {
			t.Errorf("the hook ran %d times, want once", n)
		}
		// A restart in place repeats the hook, because the process has the command line of its first start.
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		settle(2 * time.Second)
		if n, _ := seen(); n != 2 {
			t.Errorf("the hook ran %d times after a restart in place, want twice", n)
		}

		// A change while supd was down also runs the hook, and a failure is retried.
		end()
		w.reserveMore(2)
		code.Store(1)
		end = w.running(nil)
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)
		if n, last := seen(); n < 5 || n > 15 || last != "web-0 web-1 web-2 " {
			t.Errorf("the hook ran %d times and last saw %q, want 5 to 15 runs with all three members", n, last)
		}
		if h := w.hookStatus(0, "onPeersChanged"); h.State != spec.HookFailed {
			t.Errorf("got hook status %+v, want Failed", h)
		}
		code.Store(0)
		settle(2 * time.Minute) // the longest backoff, including its jitter
		n, _ := seen()
		settle(10 * time.Minute)
		more, _ := seen()
		if h := w.hookStatus(0, "onPeersChanged"); h.State != spec.HookSucceeded || more != n {
			t.Errorf("got hook status %+v and %d more runs, want Succeeded and no more runs", h, more-n)
		}

		// A new start already has the current list.
		w.stop(0)
		settle(time.Second)
		w.start(0)
		settle(5 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if more, last := seen(); more != n {
			t.Errorf("the hook ran for the list that the process was started with: %q", last)
		}
	})
}

func TestPeersChangedByASignal(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		p := sleeper("main")
		p.Hooks = spec.Hooks{"onPeersChanged": {Signal: "hup"}}
		defer w.oneRunning(nil, p, sleeper("side"))()
		w.keeper.did()
		w.reserveMore(1)
		settle(2 * time.Second)
		if got := strings.Join(w.keeper.did(), ", "); got != "signal default/web-0 main SIGHUP" {
			t.Errorf("got keeper calls %s, want only SIGHUP for process main", got)
		}
		w.hookStatus(0, "onPeersChanged")
	})
}
