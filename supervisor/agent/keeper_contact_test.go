package agent

import (
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// beat returns the keeper's absence in the newest heartbeat, and the phase that web-0 had in the log at that time.
func (w *fixture) beat() (noKeeper time.Duration, phase string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.beats[len(w.beats)-1].NoKeeper, w.known[len(w.known)-1]
}

func (k *fakeKeeper) goes(down bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.down = down
	k.bumpLocked()
}

// While the keeper is down, heartbeats report that the state of the node's processes is unknown. They keep doing so until the
// log has the changes that happened in the meantime.
func TestKeeperAbsenceIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("a"))
		w.reserve(1)
		defer w.running(nil)()
		settle(time.Second)
		w.start(0)
		settle(3 * time.Second)
		w.want(0, spec.MemberRunning, true)

		w.keeper.goes(true)
		settle(900 * time.Millisecond)
		if away, _ := w.beat(); away != 0 {
			t.Errorf("got an absence of %s, want none within the first second", away)
		}
		settle(10 * time.Second)
		if away, _ := w.beat(); away < 9*time.Second || away > 11*time.Second {
			t.Errorf("after 11 seconds without a keeper: got an absence of %s, want 9s to 11s", away)
		}
		w.setDeaf(true)
		if err := w.keeper.crash("default/web-0", "a", time.Minute); err != nil {
			t.Fatal(err)
		}
		w.keeper.goes(false)
		settle(5 * time.Second)
		if away, phase := w.beat(); away < 14*time.Second {
			t.Errorf("the log still shows the crashed web-0 as %s: got an absence of %s, want at least 14s", phase, away)
		}
		w.setDeaf(false)
		settle(5 * time.Second)
		if away, _ := w.beat(); away != 0 {
			t.Errorf("after the keeper has returned and the crash was reported: got an absence of %s, want none", away)
		}
		if m := w.member(0); m.Seen.Ready {
			t.Error("the log shows a crashed member as ready")
		}
	})
}

// A keeper that keeps its connections open but does not answer counts as absent.
func TestHungKeeperCountsAsAbsent(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("a"))
		defer w.running(nil)()
		settle(2 * time.Second)
		w.keeper.helloWith(keeper.ErrDown)
		settle(10 * time.Second)
		if away, _ := w.beat(); away < 9*time.Second {
			t.Errorf("after the keeper has hung for 10 seconds: got an absence of %s, want at least 9s", away)
		}
		w.keeper.helloWith(nil)
		settle(2 * time.Second)
		if away, _ := w.beat(); away != 0 {
			t.Errorf("after the keeper has recovered: got an absence of %s, want none", away)
		}
	})
}
