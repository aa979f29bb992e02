package probe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/spec"
)

func TestNotifyStatusIsJudged(t *testing.T) {
	t.Parallel()
	sure, wait := Result{OK: true, Sure: true}, Result{Message: "the process has not sent READY=1. Output: 40 %", Wait: true}
	for _, c := range []struct {
		kind Kind
		word NotifyStatus
		want Result
	}{
		{Startup, NotifyStatus{}, Result{Message: "the process has not sent READY=1"}},
		{Startup, NotifyStatus{Extending: true, Text: "40 %"}, wait},
		{Startup, NotifyStatus{Stopping: true}, Result{Message: "the process has not sent READY=1"}},
		{Startup, NotifyStatus{Ready: true}, sure},
		{Startup, NotifyStatus{Ready: true, Reloading: true}, sure},
		{Readiness, NotifyStatus{}, Result{Message: "the process has not sent READY=1"}},
		{Readiness, NotifyStatus{Extending: true, Text: "40 %"}, Result{Message: "the process has not sent READY=1. Output: 40 %"}},
		{Readiness, NotifyStatus{Ready: true, Text: "fine"}, sure},
		{Readiness, NotifyStatus{Ready: true, Reloading: true}, Result{Message: "the process sent RELOADING=1", Sure: true}},
		{Readiness, NotifyStatus{Ready: true, Stopping: true}, Result{Message: "the process sent STOPPING=1", Sure: true}},
		{Liveness, NotifyStatus{}, Result{Message: "the process has not sent WATCHDOG=1"}},
		{Liveness, NotifyStatus{Watched: true}, Result{OK: true}},
		{Liveness, NotifyStatus{Watched: true, Missed: 2}, Result{Message: "the process has stopped sending WATCHDOG=1 (missed periods: 2)"}},
		{Liveness, NotifyStatus{Watched: true, Missed: 3}, Result{Message: "the process has stopped sending WATCHDOG=1 (missed periods: 3)", Sure: true}},
		{Liveness, NotifyStatus{Watched: true, Trigger: true}, Result{Message: "the process sent WATCHDOG=trigger", Sure: true}},
	} {
		check, err := New(&spec.Probe{Notify: true, FailureThreshold: 3}, Resolve{Kind: c.kind})
		if err != nil {
			t.Fatal(err)
		}
		n, ok := check.(*notifyCheck)
		if !ok {
			t.Fatalf("a notify probe is a %T", check)
		}
		if got := n.judge(c.word); got != c.want {
			t.Errorf("%s of %+v: got %+v, want %+v", c.kind, c.word, got, c.want)
		}
	}
}

// notifyWatch runs a Watch of notify probes. It must be called in a synctest bubble.
func notifyWatch(t *testing.T, o Options) *Watch {
	t.Helper()
	o.Checks = Checks{}
	for kind, timing := range o.Probes {
		o.Checks[kind] = &notifyCheck{kind: kind, failures: timing.Failure}
	}
	o.Started = time.Now()
	w := NewWatch(o)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	synctest.Wait()
	return w
}

func (w *Watch) is(t *testing.T, what string, started, ready, failed bool) {
	t.Helper()
	synctest.Wait()
	if s := w.State(); s.Started != started || s.Ready != ready || (s.Failed != nil) != failed {
		t.Errorf("%s: started %v, ready %v, failed %+v; want %v, %v, %v", what, s.Started, s.Ready, s.Failed, started, ready, failed)
	}
}

func TestNotifyMessageCountsImmediately(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := notifyWatch(t, Options{Probes: Probes{Startup: timing(1, 3), Readiness: timing(2, 3)}})
		for range 10 { // status texts do not count as results
			w.Notify(NotifyStatus{Text: "recovering"})
		}
		w.is(t, "before", false, false, false)
		w.Notify(NotifyStatus{Ready: true})
		w.is(t, "READY=1", true, true, false)
		w.Notify(NotifyStatus{Ready: true, Reloading: true})
		w.is(t, "RELOADING=1", true, false, false)
		w.Notify(NotifyStatus{Ready: true})
		w.is(t, "READY=1 again", true, true, false)
		w.Notify(NotifyStatus{Ready: true, Stopping: true})
		time.Sleep(10 * time.Second)
		w.is(t, "STOPPING=1", true, false, false)
	})
}

func TestStartupWithoutReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := notifyWatch(t, Options{Probes: Probes{Startup: timing(1, 3)}})
		w.Notify(NotifyStatus{Extending: true})
		time.Sleep(time.Minute)
		w.is(t, "while it asks for more time", false, false, false)
		w.Notify(NotifyStatus{})
		time.Sleep(1500 * time.Millisecond)
		w.is(t, "soon after", false, false, false)
		time.Sleep(2 * time.Second)
		w.is(t, "three periods after", false, false, true)
	})
}

func TestWatchdog(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		words  []NotifyStatus // one status per second
		failed int            // the second in which the probe fails, or 0 if it never does
	}{
		{"pings", []NotifyStatus{{Watched: true}, {Watched: true}, {Watched: true}, {Watched: true}, {Watched: true}}, 0},
		{"misses a ping occasionally", []NotifyStatus{{Watched: true}, {Watched: true, Missed: 1}, {Watched: true}, {Watched: true, Missed: 1}, {Watched: true}}, 0},
		{"never pings", []NotifyStatus{{}, {}, {}, {}, {}}, 3},
		{"stops pinging", []NotifyStatus{{Watched: true}, {Watched: true, Missed: 1}, {Watched: true, Missed: 2}, {Watched: true, Missed: 3}}, 4},
		{"stopped pinging while supd was down", []NotifyStatus{{Watched: true, Missed: 17}}, 1},
		{"triggers", []NotifyStatus{{Watched: true}, {Watched: true, Trigger: true}}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := notifyWatch(t, Options{Probes: Probes{Liveness: timing(1, 3)}})
			failed := 0
			for i, word := range c.words {
				w.Notify(word)
				synctest.Wait()
				if w.State().Failed != nil && failed == 0 {
					failed = i + 1
				}
				time.Sleep(time.Second + time.Millisecond)
				synctest.Wait()
				if w.State().Failed != nil && failed == 0 {
					failed = i + 1
				}
			}
			if failed != c.failed {
				t.Errorf("%s: failed in second %d, want %d", c.name, failed, c.failed)
			}
		})
	}
}

// Even with a failure threshold of one, the first ping has one period to arrive.
func TestFirstPingHasTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := notifyWatch(t, Options{Probes: Probes{Liveness: timing(1, 1)}})
		w.is(t, "at first", true, true, false)
		time.Sleep(1500 * time.Millisecond)
		w.is(t, "after a period", true, false, true)
	})
}
