package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// notifier is a process with notify probes.
func notifier() spec.Process {
	p := sleeper("main")
	period := spec.Duration(10 * time.Second)
	probe := func() *spec.Probe {
		return &spec.Probe{Notify: true, Period: &period, SuccessThreshold: 1, FailureThreshold: 3}
	}
	p.Startup, p.Readiness, p.Liveness = probe(), probe(), probe()
	return p
}

// notifies changes the sd_notify status that the keeper has for web-0.
func (w *fixture) notifies(change func(*keeper.NotifyStatus)) {
	w.keeper.mu.Lock()
	defer w.keeper.mu.Unlock()
	change(&w.keeper.rows[row("default/web-0", "main")].Notify)
	w.keeper.bumpLocked()
}

func TestNotify(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneStarting(withVolume, notifier())
		defer func() { end() }()
		settle(time.Second)
		w.want(0, spec.MemberStarting, false)
		if s := w.keeper.startOf("default/web-0", "main"); !s.Notify || s.Watchdog != 10*time.Second {
			t.Errorf("got notify=%v and watchdog %s, want true and 10s", s.Notify, s.Watchdog)
		}

		w.said()
		w.notifies(func(n *keeper.NotifyStatus) { n.Ready, n.Watched, n.Text = true, true, "ready for you" })
		settle(100 * time.Millisecond) // less than one period
		m := w.want(0, spec.MemberRunning, true)
		if got := m.Seen.Processes[0].Message; got != "ready for you" {
			t.Errorf("got message %q, want the process's status text", got)
		}
		w.notifies(func(n *keeper.NotifyStatus) { n.Reloading = true })
		settle(100 * time.Millisecond)
		if m := w.want(0, spec.MemberRunning, false); m.Seen.Reason != "NotReady" || !strings.Contains(m.Seen.Message, "RELOADING=1") {
			t.Errorf("while reloading: got reason %s and message %s, want NotReady because of RELOADING=1", m.Seen.Reason, m.Seen.Message)
		}
		w.notifies(func(n *keeper.NotifyStatus) { n.Reloading = false })
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)

		// A new agent on the same keeper leaves the process as it is.
		end()
		w.keeper.did()
		end = w.running(nil)
		settle(5 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if got := w.keeper.did(); slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, "restart") }) {
			t.Errorf("the next agent made keeper calls %v, want no restart", got)
		}

		// The process is restarted after three periods without a ping.
		w.notifies(func(n *keeper.NotifyStatus) { n.Missed = 1 })
		settle(time.Second)
		w.want(0, spec.MemberRunning, true)
		w.notifies(func(n *keeper.NotifyStatus) { n.Missed = 3 })
		settle(time.Second)
		if got := w.keeper.did(); !slices.Contains(got, "restart default/web-0 main") {
			t.Errorf("got keeper calls %v, want a restart of the silent process", got)
		}
		if m := w.member(0); m.Seen.Ready {
			t.Error("the member is ready before the restarted process has sent READY=1")
		}
		w.notifies(func(n *keeper.NotifyStatus) { n.Ready, n.Watched = true, true })
		settle(100 * time.Millisecond)
		if m := w.member(0); !m.Seen.Ready {
			t.Error("the member is not ready after the restarted process has sent READY=1")
		}
	})
}
