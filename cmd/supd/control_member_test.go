package main

import (
	"testing"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestUnitIsActiveOnlyOnCurrentEvidence(t *testing.T) {
	ready := &spec.Member{Status: spec.MemberStatus{Ready: true, Processes: []spec.ProcessStatus{{PID: 7}}}}
	for name, c := range map[string]struct {
		process            keeper.Status
		isReady, hasFailed bool
	}{
		"reported process runs":        {keeper.Status{State: keeper.Running, PID: 7}, true, false},
		"report predates the stop":     {keeper.Status{State: keeper.Stopped, Restarts: 2}, false, false},
		"report predates the start":    {keeper.Status{State: keeper.Running, PID: 8}, false, false},
		"process has crashed":          {keeper.Status{State: keeper.Backoff}, false, true},
		"process runs between crashes": {keeper.Status{State: keeper.Running, PID: 8, Restarts: 1}, false, true},
	} {
		if got := judgeStart(ready, true, []keeper.Status{c.process}); got.isReady != c.isReady || got.hasFailed != c.hasFailed {
			t.Errorf("%s: got %+v, want ready %t and failed %t", name, got, c.isReady, c.hasFailed)
		}
	}
}
