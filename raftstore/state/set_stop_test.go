package state_test

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A restore keeps a user's stops, because the user may be working on the directories.
func TestRestoreKeepsStops(t *testing.T) {
	t.Parallel()
	v := storyBefore(t)
	for _, c := range []state.Command{
		&state.SetStopped{Namespace: "default", Set: "db", Ordinal: new(1), Stopped: true},
		&state.SetStopped{Namespace: "default", Set: "db", Stopped: true},
		&state.ScaleSet{Namespace: "default", Name: "db", Replicas: 3},
		saved(),
	} {
		var res state.Result
		if v, res = v.Apply(v.Index+1, state.Entry{At: at(20), Cmd: c}); res.Err != nil {
			t.Fatalf("%s: %v", state.Kind(c), res.Err)
		}
	}
	if s, m := v.Set("default", "db"), v.Member("default", "db", 1); s.Replicas() != 2 || s.Stopped == nil || m.Stopped == nil {
		t.Errorf("%d replicas, stop of the set %v, of db-1 %v; want 2 and both stops", s.Replicas(), s.Stopped, m.Stopped)
	}
}

// SetStopped is refused while the cluster has an older node, because that node would start the members again if it led.
func TestStopIsRefusedWithAnOlderNode(t *testing.T) {
	t.Parallel()
	if _, err := storyBefore(t).Fit(&state.SetStopped{Namespace: "default", Set: "db", Stopped: true}); err == nil || err.Reason != spec.ReasonNodeTooOld {
		t.Errorf("Fit = %v, want NodeTooOld", err)
	}
}
