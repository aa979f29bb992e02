package main

import (
	"testing"
	"time"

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
		"record predates the boot":     {keeper.Status{State: keeper.Failed}, false, false},
		"process has crashed":          {keeper.Status{State: keeper.Backoff}, false, true},
		"process runs between crashes": {keeper.Status{State: keeper.Running, PID: 8, Restarts: 1}, false, true},
	} {
		if got := judgeStart(ready, true, []keeper.Status{c.process}); got.isReady != c.isReady || got.hasExited != c.hasFailed {
			t.Errorf("%s: got %+v, want ready %t and failed %t", name, got, c.isReady, c.hasFailed)
		}
	}
}

func TestRepeatedStartIsNotFailedByAnEarlierExit(t *testing.T) {
	now := time.Now()
	before, after := keeper.Exit{At: now.Add(-time.Second)}, keeper.Exit{At: now.Add(time.Second)}
	first := startJob{began: now, patience: unitPatience}
	repeated := startJob{began: now, patience: unitPatience, isRetry: true}

	for name, c := range map[string]struct {
		process keeper.Status
		isFresh bool
	}{
		"process waits for its backoff": {keeper.Status{State: keeper.Backoff, LastExit: before}, true},
		"process is never restarted":    {keeper.Status{State: keeper.Failed, LastExit: before}, true},
		"process is recovering":         {keeper.Status{State: keeper.Running, Restarts: 1, LastExit: before}, false},
		"process has exited again":      {keeper.Status{State: keeper.Running, Restarts: 2, LastExit: after}, true},
	} {
		progress := judgeStart(&spec.Member{}, true, []keeper.Status{c.process})
		if !first.hasFailed(progress, now) || first.needsFreshStart(progress) {
			t.Errorf("%s: the first start continues, want it to fail", name)
		}
		if failed, fresh := repeated.hasFailed(progress, now), repeated.needsFreshStart(progress); failed || fresh != c.isFresh {
			t.Errorf("%s: got failed %t and a fresh start %t, want false and %t", name, failed, fresh, c.isFresh)
		}
	}
}
