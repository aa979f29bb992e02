package agent

import (
	"fmt"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// If the keeper has lost the record of a process and cannot stop it, the log shows the process's PID, both before and after a
// stop is requested.
func TestUnstoppableProcessIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("a"))
		w.reserve(1)
		defer w.running(nil)()
		settle(time.Second)
		w.start(0)
		settle(3 * time.Second)
		w.want(0, spec.MemberRunning, true)

		w.keeper.givesUpWith(fmt.Errorf("%w: process 22426 of it still runs", keeper.ErrBusy))
		w.keeper.set(keeper.Status{Member: "default/web-0", Process: "a", Epoch: 1, State: keeper.Failed, Message: "its record can't be read"})
		settle(10 * time.Second)
		w.wantReason(0, spec.ReasonStillRunning, "process 22426")
		w.stop(0)
		settle(10 * time.Second)
		w.wantReason(0, spec.ReasonStillRunning, "process 22426")
		if m := w.member(0); m.Down() {
			t.Error("the member counts as stopped while its process is running")
		}
		w.keeper.givesUpWith(nil)
		settle(10 * time.Second)
		if m := w.member(0); !m.Down() {
			t.Errorf("after the process has exited: got %+v, want the member down", m.Seen)
		}
	})
}

// On a failed disk, the keeper cannot read a member's locks. Until a node settles, none of its members counts as ready.
func TestNodeSettlesBesideAMemberThatCannotEnd(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("a"))
		w.reserve(1)
		w.start(0)
		end := w.running(nil)
		settle(3 * time.Second)
		end()

		w.keeper.reboot(false)
		w.keeper.givesUpWith(fmt.Errorf("%w: input/output error", keeper.ErrInternal))
		defer w.running(nil)()
		settle(30 * time.Second)
		w.want(0, spec.MemberFailed, false)

		w.mu.Lock()
		defer w.mu.Unlock()
		if w.beats[len(w.beats)-1].Unsettled {
			t.Error("the node is not settled, although the log shows its member as failed")
		}
	})
}
