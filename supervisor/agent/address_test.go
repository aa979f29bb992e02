package agent

import (
	"strings"
	"testing"
	"time"

	"supd/supervisor/spec"
)

func TestUnreachableMemberIsNotReady(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var a *Agent
		w.made = func(made *Agent) { a = made }
		defer w.oneRunning(nil, sleeper("main"))()
		report := func(unreachable string, faults ...string) {
			w.keeper.mu.Lock()
			w.keeper.networkFaults, w.keeper.rows[row("default/web-0", "main")].Unreachable = faults, unreachable
			w.keeper.bumpLocked()
			w.keeper.mu.Unlock()
			settle(time.Second)
		}
		pid := w.keeper.pidOf("default/web-0", "main")

		const fault = "the firewall drops connections to members"
		report(fault, fault, "second", "third", "fourth")
		w.want(0, spec.MemberRunning, false)
		w.wantReason(0, spec.ReasonAddressUnreachable, fault)
		if got := a.KeeperTrouble(); !strings.Contains(got, fault) || !strings.Contains(got, "4 faults") || strings.Contains(got, "fourth") {
			t.Errorf("got the node's faults %q, want the first three of 4 faults", got)
		}

		report("")
		w.want(0, spec.MemberRunning, true)
		if got := a.KeeperTrouble(); got != "" || w.keeper.pidOf("default/web-0", "main") != pid {
			t.Errorf("after the repair: got faults %q, want none and no restart of the member", got)
		}
	})
}
