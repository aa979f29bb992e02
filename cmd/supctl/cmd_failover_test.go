package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestSwitchoverAndFailover(t *testing.T) {
	t.Parallel()
	n := servertest.Protected()
	addr := serve(t, n)
	expect := func(line string, status int, pattern string) {
		t.Helper()
		r := call(t, t.Context(), n, "", append([]string{"--addr", addr, "--request-timeout", "5m"}, strings.Fields(line)...)...)
		if r.status != status || !regexp.MustCompile(pattern).MatchString(r.stdout+r.stderr) {
			t.Fatalf("supctl %s: got %+v, want status %d and %q", line, r, status, pattern)
		}
		n.Settle()
	}
	const primary = "get sts web -o jsonpath={.status.replication.primary}"
	expect("describe sts web", exitOK, `Primary: +web-0 on node-\d.*\nFailover: +possible \(web-1.* web-2 are streaming\)`)
	expect("get sts", exitOK, `AGE +PRIMARY +LAG\nweb .* web-0 +web-1=0,web-2=0\n`)
	for _, command := range []string{"status", "status web --lines 0"} {
		expect(command, exitOK, `SET +PRIMARY +WRITES +LAG +FAILOVER\n(default/)?web +web-0 +accepted +web-1=0,web-2=0 +possible\n`)
	}
	expect("explain web", exitOK, "web-1 has a lag of 0, web-2 has a lag of 0")
	expect("switchover db", exitNotFound, "db")
	expect("switchover web --to web-0", exitRefused, "already the primary")
	expect("switchover web --to web-2", exitOK, "switchover of statefulset/web requested")
	expect(primary, exitOK, "web-2")

	n.Sicken(spec.DefaultNS, "web-2", "the disk is full")
	expect("failover web --accept-data-loss", exitUsage, "requires --to")
	expect("failover web --confirm web", exitUsage, "requires --accept-data-loss")
	expect("failover web --to web-7 --accept-data-loss", exitRefused, "no member web-7")
	expect("failover web --to web-1 --accept-data-loss", exitRefused, "Pass --confirm web")
	expect("failover web --to web-1 --accept-data-loss --confirm db", exitRefused, "does not match")
	expect(primary, exitOK, "web-2")
	expect("failover web --to web-1 --accept-data-loss --confirm web", exitOK, "failover of statefulset/web requested")
	expect(primary, exitOK, "web-1")

	plain := servertest.Web(1)
	plain.Metadata.Name = "plain"
	n.Put(plain)
	expect("get sts plain", exitOK, `AGE\n`)
	expect("switchover plain", exitRefused, "no failover block")
}

func TestWaitingForAnotherPrimary(t *testing.T) {
	t.Parallel()
	before := &spec.ReplicationStatus{Term: 4, Primary: "db-0", PrimaryReady: true}
	for _, c := range []struct {
		now      spec.ReplicationStatus
		to, want string
	}{
		{spec.ReplicationStatus{Term: 4, Primary: "db-0", PrimaryReady: true, Requested: true}, "", "false waiting for a new primary <nil>"},
		{spec.ReplicationStatus{Term: 5}, "", "false waiting for a new primary <nil>"},
		{spec.ReplicationStatus{Term: 5, Primary: "db-1"}, "", "false promoting db-1 <nil>"},
		{spec.ReplicationStatus{Term: 5, Primary: "db-1", Node: "n2", PrimaryReady: true}, "db-1", "true db-1 on node n2 is the primary <nil>"},
		{spec.ReplicationStatus{Term: 5, Primary: "db-1", PrimaryReady: true}, "db-2", "db-1 was promoted instead of db-2"},
		{spec.ReplicationStatus{Term: 5, Primary: "db-0", PrimaryReady: true}, "", "db-0 was promoted again"},
		{*before, "", "the request expired"},
	} {
		v, err := primaryChanged(before, &spec.StatefulSet{Metadata: spec.Meta{Name: "db"}, Status: &spec.StatefulSetStatus{Replication: &c.now}}, c.to)
		if got := fmt.Sprintf("%t %s %v", v.done, v.note, err); !strings.Contains(got, c.want) {
			t.Errorf("%+v with --to %q: got %q, want %q", c.now, c.to, got, c.want)
		}
	}
}

func TestSwitchoverWaitsForAReplicaOnlyIfCommitsNeedOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		protection      state.Protection
		streaming, want bool
	}{
		{state.Async, false, false},
		{state.CatchingUp, false, true},
		{state.Protected, false, true},
		{state.Protected, true, false},
	} {
		r := &spec.ReplicationStatus{Protection: string(c.protection), Replicas: []spec.ReplicaStatus{{}, {Streaming: c.streaming}}}
		if waits := !canCommit(r); waits != c.want {
			t.Errorf("%+v: got %t", c, waits)
		}
	}
}

func TestSwitchoverWaitsUntilTheStatusAgrees(t *testing.T) {
	t.Parallel()
	r := &spec.ReplicationStatus{Protection: string(state.CatchingUp), Replicas: []spec.ReplicaStatus{{Streaming: true}}, Writable: new(false)}
	if canCommit(r) {
		t.Error("the switchover ends while the status reports blocked writes")
	}
}

func TestDescribeWarnsThatTheLastReplicaCouldNotCommit(t *testing.T) {
	t.Parallel()
	n := servertest.Protected()
	addr := serve(t, n)
	if r := call(t, t.Context(), n, "", "--addr", addr, "stop", "web-2", "--wait=false"); r.status != exitOK {
		t.Fatalf("stop = %+v, want success", r)
	}
	n.Settle()
	const want = "only web-1 is a replica, so after a failover, commits would wait for another member"
	if r := call(t, t.Context(), n, "", "--addr", addr, "describe", "sts", "web"); !strings.Contains(r.stdout, want) {
		t.Errorf("got %+v, want %q", r, want)
	}
}
