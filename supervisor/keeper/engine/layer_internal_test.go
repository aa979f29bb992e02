package engine

import (
	"testing"
	"time"

	"supd/supervisor/keeper"
)

func TestOnlyFailuresCountAgainstALayer(t *testing.T) {
	t.Parallel()
	failed, proven := layerTrial{failures: 2, unproven: true}, layerTrial{}
	for name, c := range map[string]struct {
		exit  keeper.Exit
		lived time.Duration
		want  layerTrial
	}{
		"an early error":                {keeper.Exit{Code: 1}, time.Second, failed},
		"an exit over a stale PID file": {keeper.Exit{}, time.Second, failed},
		"a failed startup probe":        {keeper.Exit{Signal: "SIGKILL", Why: "startup probe failed"}, 5 * time.Minute, failed},
		"a script that kills itself":    {keeper.Exit{Signal: "SIGKILL"}, time.Millisecond, failed},
		"a kill by an administrator":    {keeper.Exit{Signal: "SIGKILL"}, 5 * time.Second, proven},
		"an error after a long run":     {keeper.Exit{Code: 1}, time.Hour, proven},
	} {
		if got := (layerTrial{failures: 1, unproven: true}).after(c.exit, c.lived); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
