package main

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// report makes a member report a changed status, which its node then keeps.
func (o *operator) report(member string, change func(*state.DatabaseStatus)) {
	m := o.n.View().MemberNamed(shop, member)
	o.n.Sleep(m.Node, true)
	seen := m.Seen
	change(&seen.Replication.Status)
	o.n.See(m, seen)
}

func (o *operator) replicationField(name string) string {
	o.t.Helper()
	return strings.TrimSpace(o.run("get sts web -o jsonpath={.status.replication." + name + "}"))
}

func TestBlockedWritesAreInstantlyCritical(t *testing.T) {
	t.Parallel()
	for word, want := range map[string]string{"lock": "is blocked by a lock", "disk": "cannot write to its disk", "quota": "cannot commit (quota)"} {
		o := newOperator(t, withFailover(3))
		o.wantText(o.replicationField("writable"), "true")

		o.report("web-0", func(s *state.DatabaseStatus) { s.Findings.Blocked = word })
		o.wantText(o.status(), "Critical: web cannot commit")
		for _, output := range []string{o.status(), o.run("describe sts web"), o.run("explain web"), o.replicationField("writeProblem")} {
			o.wantText(output, want)
		}
		o.wantText(o.replicationField("writable"), "false")
	}
}

func TestAPrimaryThatIsDownIsCriticalAndShowsTheComingFailover(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(3))
	o.n.Advance(time.Minute)
	o.n.Sicken(shop, "web-0", "the server hangs")
	o.wantText(o.status(), "Critical: web accepts no writes")
	o.wantText(o.status(), "supd promotes a replica at")

	o.n.Advance(time.Minute)
	o.settle()
	o.wantText(o.status(), "1 automatic failover in the last hour, so the primary can now be down for 20s")
}

func TestAFrozenClusterPromisesNoFailover(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(3))
	o.run("cluster freeze")
	o.n.Advance(time.Minute)
	o.n.Sicken(shop, "web-0", "the server hangs")
	o.n.Advance(time.Minute)
	o.settle()
	o.wantPrimary("web-0")
	o.wantText(o.status(), "supd promotes a replica only after you unfreeze the cluster")
}

func TestStatusNamesWhatADatabaseReports(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		member string
		found  state.Findings
		want   string
	}{
		{"web-0", state.Findings{Refusing: "connections"}, "Error: web-0 refuses new sessions (connections)"},
		{"web-0", state.Findings{Weakened: "fsync"}, "Warning: web-0 has an unsafe value for fsync"},
		{"web-0", state.Findings{Refusing: "error: FATAL: no such file"}, "Error: web-0 refuses new sessions (error: FATAL: no such file)"},
		{"web-0", state.Findings{Weakened: "outside-replica:10.0.0.4"}, "web-0 accepts acknowledgements from a replica outside the set (10.0.0.4)"},
		{"web-0", state.Findings{Weakened: "outside-replica:a,b"}, "A replica outside the set (a or b) can acknowledge commits"},
		{"web-0", state.Findings{Unsaved: true}, "Warning: web-0 has not saved its data"},
		{"web-0", state.Findings{Notice: "acl"}, "web-0 has users that exist only in its memory"},
		{"web-1", state.Findings{Role: spec.RolePrimary}, "Error: web-1 cannot replicate"},
		{"web-1", state.Findings{Syncing: "copying"}, "web-1 is still synchronizing (copying): 1.0 MiB of 4.0 MiB"},
	} {
		o := newOperator(t, withFailover(3))
		o.report(c.member, func(s *state.DatabaseStatus) {
			s.Findings = c.found
			if c.found.Syncing != "" {
				s.Progress = spec.ByteProgress{Done: 1 << 20, Total: 4 << 20}
			}
		})
		o.wantText(o.status(), c.want)
	}
}

func TestAReplicaThatLoadsItsCopyIsAnErrorOnlyWithoutProgress(t *testing.T) {
	t.Parallel()
	const failure = "Error: web-1 is not ready"
	o := newOperator(t, withFailover(3))
	o.n.Advance(time.Minute)
	o.n.Sicken(shop, "web-1", "the server is loading its data")
	o.report("web-1", func(s *state.DatabaseStatus) { s.Findings.Syncing, s.Progress.Done = "loading", 1<<30 })
	if status := o.status(); strings.Contains(status, failure) {
		t.Errorf("got the status\n%s\nwant no error", status)
	}

	o.n.Advance(time.Minute)
	o.wantText(o.status(), failure)
}

func TestAdviceRebuildsABrokenReplica(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(3))
	broken := o.volume("data-web-1")
	o.report("web-1", func(s *state.DatabaseStatus) { s.Findings.Broken, s.Streaming = "error-1032", false })
	status := o.status()

	o.n.Sleep(broken.Node, false)
	o.follow(status, "rebuild")
	o.wantPhase(broken, spec.VolumeAbandoned)
	o.wantPrimary("web-0")
}

func TestAChangeOfPrimaryWarnsAboutSlots(t *testing.T) {
	t.Parallel()
	const warning = "has replication slots, which a change of primary drops"
	changed := withFailover(3)
	changed.Spec.Processes[0].Command = []string{"/bin/sleep", "1"}

	o := newOperator(t, withFailover(3))
	o.report("web-0", func(s *state.DatabaseStatus) { s.Findings.Notice = "slots" })
	o.wantText(o.run("plan"+strings.TrimPrefix(o.applying(changed), "apply")), warning)
	if output := o.run("plan" + strings.TrimPrefix(o.applying(withFailover(3)), "apply")); strings.Contains(output, warning) {
		t.Errorf("a plan that keeps the primary warns about slots: %s", output)
	}
	o.wantText(o.run("switchover web"), warning)
}

func TestASwitchoverNamesTheSlotsThatAreAtRisk(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(3))
	o.report("web-0", func(s *state.DatabaseStatus) { s.Findings.Notice = "slots-no-failover" })
	o.report("web-1", func(s *state.DatabaseStatus) { s.Findings.Notice = state.NoticeSlotsPending })

	o.wantText(o.refused("switchover web"), "add --confirm web")
	output := o.run("switchover web --confirm web")
	o.wantText(output, "ALTER SUBSCRIPTION name SET (failover = true)")
	o.wantText(output, "replica web-1 has no usable copy")
}

func TestAFailoverIsNotPossibleWithoutASpareVoter(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(2))
	for _, node := range []string{"node-1", "node-2", "node-3"} {
		if node != o.volume("data-web-0").Node && node != o.volume("data-web-1").Node {
			o.setNode(node, spec.NodeSuspect, spec.NodeLost)
		}
	}
	o.wantText(o.replicationField("possible"), "false")
	o.wantText(o.status(), "would lose its quorum")
	o.run("wait sts/web --for=ready")
}

func TestAbandoningThePrimaryIsNotAdvisedWhileAReplicaCanTakeOver(t *testing.T) {
	t.Parallel()
	o := newOperator(t, withFailover(3))
	o.setNode(o.volume("data-web-0").Node, spec.NodeSuspect, spec.NodeLost)
	o.wantPrimary("web-0") // the replicas still stream from it
	if status := o.status(); strings.Contains(status, "volume abandon") {
		t.Errorf("status advises to abandon the primary's volume:\n%s", status)
	}
}
