package reconcile

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestChecksSurviveAFailedStatusCommand(t *testing.T) {
	t.Parallel()
	const output = "supd-check full=wal:inodes\nsupd-check stalled=1\nsupd-check stalled=x\nsupd-check stalled=4\nhangs=disk\nmariadb: no space\n"
	var r Replicator
	r.Finish(state.Duty{}, Task{Command: spec.CommandStatus}, TaskResult{Checks: ParseChecks(output), Failure: "no space"}, time.Unix(1, 0))
	if want := (state.Checks{Full: "wal:inodes", Stalled: "1 4"}); r.Report.Checks != want || r.Report.HasStatus {
		t.Errorf("got %+v, want %+v without a status", r.Report, want)
	}
}

func TestOnlyTheReleaseSeriesOfAVersionCounts(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][2]int{"10.11.14-MariaDB-log": {10, 11}, "8.08": {8, 8}, "8": {}, "": {}} {
		if got := ParseChecks("supd-check version=" + text).Version; got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}

func TestASlowDiskHangsOnlyWhileThePositionStandsStill(t *testing.T) {
	t.Parallel()
	var r Replicator
	result := TaskResult{Checks: state.Checks{Hangs: "disk"}, Status: state.DatabaseStatus{Position: 7, HasPosition: true}}
	for _, want := range []string{"", "disk"} {
		r.Finish(state.Duty{}, Task{Command: spec.CommandStatus}, result, time.Unix(1, 0))
		if got := r.Report.Checks.Hangs; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestADeposedPrimaryThatHasExitedIsNotReportedAsSurviving(t *testing.T) {
	t.Parallel()
	now := time.Unix(100, 0)
	p := Part{Duty: state.Duty{Standing: state.IsDeposed}, Member: &state.Member{Epoch: 1, Seen: state.Observation{Epoch: 1, Phase: spec.MemberRunning}}}

	for pid, want := range map[int]string{7: "has not exited after SIGKILL", 0: "has exited, but its stop cannot finish: input/output error"} {
		killed := keeper.Status{Epoch: 1, PID: pid, State: keeper.Stopping, KillAt: now.Add(-time.Minute), Message: "input/output error"}
		if obs, _, _ := Observe(p, Observed{Now: now, Records: []keeper.Status{killed}}); !strings.Contains(obs.Message, want) {
			t.Errorf("PID %d: got %q, want %q", pid, obs.Message, want)
		}
	}
}

func TestADeposedPrimaryThatCannotExitIsReportedAsKilled(t *testing.T) {
	t.Parallel()
	now := time.Unix(100, 0)
	p := Part{Duty: state.Duty{Standing: state.IsDeposed}, Member: &state.Member{Epoch: 1, Seen: state.Observation{Epoch: 1, Phase: spec.MemberRunning}}}
	killed := keeper.Status{Epoch: 1, State: keeper.Stopping, KillAt: now.Add(-time.Minute)}

	for name, c := range map[string]struct {
		other    keeper.Status
		reported bool
	}{
		"the other process has exited":     {keeper.Status{Epoch: 1, State: keeper.Stopped}, true},
		"the other process runs":           {keeper.Status{Epoch: 1, State: keeper.Running}, false},
		"the other process still has time": {keeper.Status{Epoch: 1, State: keeper.Stopping, KillAt: now.Add(time.Second)}, false},
	} {
		obs, _, ok := Observe(p, Observed{Now: now, Records: []keeper.Status{killed, c.other}})
		if reported := ok && obs.Reason == spec.ReasonDeposed; reported != c.reported || obs.Phase == spec.MemberStopped {
			t.Errorf("%s: got %+v, want a report of the kill: %t", name, obs, c.reported)
		}
	}
}
