package reconcile_test

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

func TestParseStatus(t *testing.T) {
	t.Parallel()
	got, err := reconcile.ParseStatus("position=12 replicas=2 streaming=true history=ab other=x", spec.CommandPromote)
	if want := (state.DatabaseStatus{Position: 12, HasPosition: true, Replicas: 2, Streaming: true, History: "ab"}); err != nil || got != want {
		t.Errorf("got %+v and %v, want %+v", got, err, want)
	}
	if got, err = reconcile.ParseStatus("", spec.CommandDetach); err != nil || got.HasPosition {
		t.Errorf("an empty line gives %+v and %v, want no position", got, err)
	}
	for _, line := range []string{"position=1", "replicas=1 position=", "replicas=1 position=-1", "replicas=hunter2", "hunter2", "replicas=1 history=" + strings.Repeat("a", 65)} {
		if _, err := reconcile.ParseStatus(line, spec.CommandPromote); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q gives %v, want an error that quotes no output", line, err)
		}
	}
}

func TestReplicatorResultsHoldForOneProcess(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	d := state.Duty{Standing: state.IsListed, Term: 5, Order: state.Order{Command: spec.CommandDetach, Term: 5}}
	var r reconcile.Replicator
	r.Follow(d, "first", state.ReplicationReport{})
	if _, due, _ := r.Next(d, false, now); due {
		t.Error("an order is due without a lease")
	}
	task, _, _ := r.Next(d, true, now)
	r.Follow(d, "second", state.ReplicationReport{Process: "first", Done: d.Order})
	r.Finish(d, task, reconcile.TaskResult{}, now)
	if task, due, _ := r.Next(d, true, now); !due || task.Command != spec.CommandDetach || r.Report.Done != (state.Order{}) {
		t.Errorf("after a restart, the next task is %+v and the report is %+v, want the order to run again", task, r.Report)
	}
}

func TestAnAdvancingPositionIsReportedRarely(t *testing.T) {
	t.Parallel()
	d := state.Duty{Standing: state.IsListed, Term: 5, Protected: true, Order: state.Order{Command: spec.CommandFollow, Term: 5}}
	var r reconcile.Replicator
	r.Follow(d, "p", state.ReplicationReport{Process: "p", Done: d.Order})
	reported := map[int64]bool{}
	for second := range int64(30) {
		now := time.Unix(1000+second, 0)
		task, _, _ := r.Next(d, true, now)
		r.Finish(d, task, reconcile.TaskResult{Status: state.DatabaseStatus{Position: second, HasPosition: true, Streaming: true}}, now)
		reported[r.Report.Status.Position] = true
	}
	if len(reported) != 3 {
		t.Errorf("reported the positions %v, want one in ten seconds", reported)
	}
}

func TestParseStatusFindings(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]state.Findings{
		"weakened=sync_binlog broken=error-1 syncing=40%": {Weakened: "sync_binlog", Broken: "error-1", Syncing: "40%"},
		"weakened= broken=false syncing=0":                {},
		"role=replica durable=false refusing=password":    {Role: "replica", Unsaved: true, Refusing: "password"},
		"role=primary blocked=disk notice=slots":          {Role: "primary", Blocked: "disk", Notice: "slots"},
		"role=master durable=true received=x progress=/":  {},
		"weakened=outside-replica:10.0.0.4,fd00::4":       {Weakened: "outside-replica:10.0.0.4,fd00::4"},
		"broken=\x1b[2J": {Broken: "unknown"},
	} {
		if got, err := reconcile.ParseStatus(line, spec.CommandFollow); err != nil || got.Findings != want {
			t.Errorf("%q: got %+v and %v, want %+v", line, got.Findings, err, want)
		}
	}
}

func TestAWeakenedSettingIsReportedUntilTheLogHasIt(t *testing.T) {
	t.Parallel()
	d := state.Duty{Standing: state.IsPrimary, Term: 5, Order: state.Order{Command: spec.CommandPromote, Term: 5}}
	logged := state.ReplicationReport{Process: "p", Done: d.Order}
	var r reconcile.Replicator
	reportAfter := func(printed string) string {
		r.Follow(d, "p", logged)
		result := reconcile.TaskResult{Status: state.DatabaseStatus{Findings: state.Findings{Weakened: printed}}}
		r.Finish(d, reconcile.Task{Command: spec.CommandStatus, Process: "p"}, result, time.Unix(1000, 0))
		return r.Report.Status.Findings.Weakened
	}

	reportAfter("fsync")
	if got := reportAfter(""); got != "fsync" {
		t.Errorf("before the log has the setting: got %q, want fsync", got)
	}
	logged = r.Report
	if got := reportAfter(""); got != "" {
		t.Errorf("after the log has the setting: got %q, want none", got)
	}
}

func TestParseStatusReadsReceivedAndProgress(t *testing.T) {
	t.Parallel()
	got, err := reconcile.ParseStatus("received=40 progress=10/30", spec.CommandDetach)
	want := state.DatabaseStatus{Received: 40, HasReceived: true, Progress: spec.ByteProgress{Done: 10, Total: 30}}
	if err != nil || got != want {
		t.Errorf("got %+v and %v, want %+v", got, err, want)
	}
}

func TestAPrimaryThatRefusesTheStatusCommandIsNotIsolated(t *testing.T) {
	t.Parallel()
	status, err := reconcile.ParseStatus("refusing=connections", spec.CommandPromote)
	if err != nil {
		t.Fatal(err)
	}
	r := reconcile.Replicator{Report: state.ReplicationReport{Done: state.Order{Command: spec.CommandPromote, Sync: true}, Status: status, HasStatus: true}}

	r.CheckIsolation(false, time.Second, time.Unix(1000, 0))
	r.CheckIsolation(false, time.Second, time.Unix(2000, 0))
	if r.Isolated {
		t.Error("the primary counts as isolated, although its number of replicas is unknown")
	}
}

func TestADemotedPrimaryNeedNotPrintItsReplicas(t *testing.T) {
	t.Parallel()
	if got, err := reconcile.ParseStatus("role=replica", spec.CommandPromote); err != nil || got.Findings.Role != spec.RoleReplica {
		t.Errorf("got %+v and %v, want the role replica", got, err)
	}
}
