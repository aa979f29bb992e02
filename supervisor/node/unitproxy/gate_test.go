package unitproxy

import (
	"context"
	"testing"
)

func openGate(t *testing.T) Gate {
	t.Helper()
	gate := Host{GatesDir: t.TempDir()}.Unit("default", "db-0").Gate
	if err := gate.Open("db.service"); err != nil {
		t.Fatal(err)
	}
	return gate
}

func refusesStart(t *testing.T, gate Gate) GateState {
	t.Helper()
	state, err := gate.Pass(t.Context(), func() Failure {
		t.Error("a start has passed the closed gate")
		return Failure{}
	})
	if err != nil || !state.Closed {
		t.Errorf("got %+v, %v, want a closed gate", state, err)
	}
	return state
}

func TestClosingAGateWaitsForAStartInProgress(t *testing.T) {
	gate := openGate(t)
	impatient, cancel := context.WithCancel(t.Context())
	cancel()

	var duringStart error
	_, err := gate.Pass(t.Context(), func() Failure {
		duringStart = gate.Close(impatient, "db.service")
		return Failure{}
	})
	if err != nil || duringStart == nil {
		t.Errorf("got %v from the start and %v from the stop, want the stop to wait", err, duringStart)
	}

	if err := gate.Close(impatient, "db.service"); err != nil {
		t.Errorf("after the start, got %v, want no wait", err)
	}
	refusesStart(t, gate)
}

func TestFailedStartClosesTheGateUntilTheUnitStartsAgain(t *testing.T) {
	gate, failure := openGate(t), Failure{"InitFailed", "init step pre exited with status 1"}
	if _, err := gate.Pass(t.Context(), func() Failure { return failure }); err != nil {
		t.Fatal(err)
	}
	if err := gate.Close(t.Context(), "db.service"); err != nil {
		t.Fatal(err)
	}
	if got := refusesStart(t, gate).Failure; got != failure {
		t.Errorf("got the failure %+v, want %+v", got, failure)
	}

	if err := gate.Open("db.service"); err != nil {
		t.Fatal(err)
	}
	if got, err := gate.Read(); err != nil || got.Closed || got.Failure != (Failure{}) {
		t.Errorf("got %+v, %v, want an open gate without the failure", got, err)
	}
}
