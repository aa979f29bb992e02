package reconcile

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestAProcessThatSurvivesSIGKILLIsReported(t *testing.T) {
	t.Parallel()
	killAt := time.Unix(100, 0)
	p := Part{Member: &state.Member{Epoch: 1, Desired: state.DesiredStop, Seen: state.Observation{Epoch: 1, Phase: spec.MemberRunning}}}
	records := []keeper.Status{{Process: "main", Epoch: 1, PID: 7, State: keeper.Stopping, KillAt: killAt}}

	_, next, ok := Observe(p, Observed{Now: killAt, Records: records})
	if ok || !next.After(killAt) {
		t.Fatalf("got a report (%t) and the next look at %v, want only a later look", ok, next)
	}
	obs, _, ok := Observe(p, Observed{Now: next, Records: records})
	if !ok || obs.Phase != spec.MemberRunning || obs.Reason != spec.ReasonStillRunning || !strings.Contains(obs.Message, "reboot") {
		t.Errorf("got %+v, want a member that is still running, and the advice to reboot", obs)
	}

	records[0].PID, records[0].Message = 0, "cannot read the lock: input/output error"
	obs, _, _ = Observe(p, Observed{Now: next, Records: records})
	if !strings.Contains(obs.Message, records[0].Message) || strings.Contains(obs.Message, "SIGKILL") {
		t.Errorf("after the exit: got %q, want the keeper's message instead of one about SIGKILL", obs.Message)
	}
}
