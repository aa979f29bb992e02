package reconcile

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A probe's output is reported when the message had no cause yet, and not each time that the output changes.
func TestProbeCauseIsReportedOnce(t *testing.T) {
	t.Parallel()
	say := func(text string) state.Observation {
		return state.Observation{Epoch: 1, Phase: spec.MemberStarting, Reason: "StartupPending", Message: text, HasCause: strings.Contains(text, ": ")}
	}
	for _, c := range []struct {
		was, now string
		same     bool
	}{
		{"it has not passed yet", "it has not passed yet: no answer", false},
		{"it has not passed yet: no answer", "it has not passed yet: exit 1", true},
		{"it has not passed yet: no answer", "it has not passed yet", true},
		{"", "it has not passed yet: no answer", true},
	} {
		if got := SameObservation(say(c.was), say(c.now)); got != c.same {
			t.Errorf("for %q after %q, got same=%v, want %v", c.now, c.was, got, c.same)
		}
	}
}
