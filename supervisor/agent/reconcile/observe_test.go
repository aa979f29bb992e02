package reconcile

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/agent/probe"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestConvertedUnitIsNotReadyDuringItsShutdown(t *testing.T) {
	t.Parallel()
	template := &spec.Template{SystemdDefaults: true, Processes: []spec.Process{{Name: "main"}}}
	observed := Observed{
		Records:   []keeper.Status{{Process: "main", State: keeper.Running, PID: 7, Notify: keeper.NotifyStatus{Ready: true, Stopping: true}}},
		Processes: map[string]ObservedProcess{"main": {State: probe.State{Started: true, Ready: true}}},
	}

	var got state.Observation
	tally(template, observed, &got)
	unready(template, observed, &got)
	if got.Ready || !strings.Contains(got.Message, "shutting down") {
		t.Errorf("got ready: %t and the message %q, want an unready member that is shutting down", got.Ready, got.Message)
	}
}
