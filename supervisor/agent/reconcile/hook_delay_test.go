package reconcile_test

import (
	"testing"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

func TestOnlyASignalWaitsForAProcessThatMayNeedTheHookToBecomeReady(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		hook     spec.Hook
		wasReady bool
		want     time.Duration
	}{
		{spec.Hook{Signal: "SIGHUP"}, false, time.Minute},
		{spec.Hook{Signal: "SIGHUP"}, true, 0},
		{spec.Hook{Command: []string{"sh", "-c", "kill -HUP $MAINPID"}}, false, time.Minute},
		{spec.Hook{Command: []string{"add-peers"}}, false, 0},
	} {
		proc := spec.Process{Readiness: &spec.Probe{Notify: true}, Hooks: spec.Hooks{spec.HookPeersChanged: c.hook}}
		if got := new(reconcile.Part).HookDelay(proc, spec.HookPeersChanged, true, c.wasReady); got != c.want {
			t.Errorf("the hook %+v (was ready: %v) waits for %s, want %s", c.hook, c.wasReady, got, c.want)
		}
	}
}
