package daemon

import (
	"testing"
	"time"

	"supd/raftstore/state"
)

func TestTheWaitBeforeAShutdownIsBounded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hasLeader, hasMember bool
		stopsFor, want       time.Duration
	}{
		"nothing to hand over":            {hasLeader: true},
		"neither a leader nor a member":   {want: 1500 * time.Millisecond},
		"no leader":                       {hasMember: true, want: 7 * time.Second},
		"no leader, and an outdated stop": {hasMember: true, stopsFor: time.Hour, want: 7 * time.Second},
		"no successor":                    {hasLeader: true, hasMember: true, want: 7 * time.Second},
		"a slow stop, and no election":    {hasLeader: true, hasMember: true, stopsFor: 25 * time.Second, want: 32 * time.Second},
		"a stop that hangs":               {hasLeader: true, hasMember: true, stopsFor: time.Hour, want: 47 * time.Second},
	} {
		var wait shutdownWait
		var got time.Duration
		for ; ; got += handoverPoll {
			var h state.Handover
			if c.hasMember {
				h.Awaited = []string{"db-0"}
			}
			if got < c.stopsFor {
				h.StopLimit = 40 * time.Second
			}
			if !wait.continues(h, c.hasLeader, wait.began.Add(got)) {
				break
			}
		}
		if (got - c.want).Abs() > handoverPoll {
			t.Errorf("%s: waited for %s, want %s", name, got, c.want)
		}
	}
}
