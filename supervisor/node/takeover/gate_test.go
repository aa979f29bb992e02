package takeover

import (
	"context"
	"testing"
)

func TestClosingAGateWaitsForAStartInProgress(t *testing.T) {
	gate := GateOf(t.TempDir(), "default", "db-0")
	if err := gate.Open("db.service"); err != nil {
		t.Fatal(err)
	}

	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	var duringStart error
	if _, err := gate.Pass(func() { duringStart = gate.Close(impatient, "db.service") }); err != nil || duringStart == nil {
		t.Errorf("got %v from the start and %v from the stop, want the stop to wait", err, duringStart)
	}

	if err := gate.Close(impatient, "db.service"); err != nil {
		t.Errorf("after the start, got %v, want no wait", err)
	}
	if state, err := gate.Pass(func() { t.Error("a start has passed the closed gate") }); err != nil || !state.Closed {
		t.Errorf("got %+v, %v, want a closed gate", state, err)
	}
}
