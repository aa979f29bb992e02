package main

import (
	"os"
	"testing"
	"time"

	"supd/supervisor/keeper"
)

func TestStartOfAnActiveUnitWaitsForAnInterruptedServer(t *testing.T) {
	running := func(wasReady bool, notified keeper.NotifyStatus) keeper.Status {
		return keeper.Status{State: keeper.Running, PID: os.Getpid(), WasReady: wasReady, Notify: notified}
	}
	for name, c := range map[string]struct {
		server keeper.Status
		waits  bool
	}{
		"never notifies":      {running(false, keeper.NotifyStatus{}), false},
		"has recovered":       {running(true, keeper.NotifyStatus{Ready: true}), false},
		"stopped with supctl": {keeper.Status{State: keeper.Stopped}, false},
		"is recovering":       {running(true, keeper.NotifyStatus{}), true},
		"is shutting down":    {running(false, keeper.NotifyStatus{Ready: true, Stopping: true}), true},
		"awaits its restart":  {keeper.Status{State: keeper.Backoff}, true},
		"has shut down":       {keeper.Status{State: keeper.Failed}, true},
	} {
		if got := isInterrupted(c.server); got != c.waits {
			t.Errorf("%s: the start waits: %t, want %t", name, got, c.waits)
		}
	}
}

func TestWaitForAServerEndsOnlyWithoutProgress(t *testing.T) {
	longAgo, soon := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for name, c := range map[string]struct {
		server keeper.Status
		ends   bool
	}{
		"is stuck":           {keeper.Status{State: keeper.Running, StartedAt: longAgo}, true},
		"has crashed again":  {keeper.Status{State: keeper.Backoff, StartedAt: time.Now(), NextStart: soon}, true},
		"has just restarted": {keeper.Status{State: keeper.Running, StartedAt: time.Now()}, false},
		"awaits its restart": {keeper.Status{State: keeper.Backoff, StartedAt: longAgo, NextStart: soon}, false},
		"reports progress":   {keeper.Status{State: keeper.Running, StartedAt: longAgo, Notify: keeper.NotifyStatus{Extending: true}}, false},
	} {
		if got := hasCrashedAgain(c.server, longAgo) || isOverdue(c.server, longAgo); got != c.ends {
			t.Errorf("%s: the wait ends: %t, want %t", name, got, c.ends)
		}
	}
}
