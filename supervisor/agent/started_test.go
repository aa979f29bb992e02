package agent

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// A member's start time is that of its first process, even if a report preceded that process or the process restarts in place.
func TestStartTimeIsTheFirstProcess(t *testing.T) {
	t.Parallel()
	first := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	m := &state.Member{Epoch: 4}
	m.Seen.Epoch = 4
	r := &runtime{
		part:  reconcile.Part{Member: m, Template: &spec.Template{Processes: []spec.Process{{Name: "main"}}}},
		procs: map[string]*procRuntime{"main": {}},
	}
	r.startTimes(first)
	if !r.startedAt.IsZero() {
		t.Fatalf("started at %s before any process ran", r.startedAt)
	}
	r.procs["main"].since = first
	r.startTimes(first)
	r.procs["main"].since = first.Add(time.Hour)
	r.startTimes(first.Add(time.Hour))
	if !r.startedAt.Equal(first) {
		t.Errorf("started at %s; want %s", r.startedAt, first)
	}
}
