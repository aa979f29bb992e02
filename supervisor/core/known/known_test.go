package known_test

import (
	"fmt"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func ago(s int) time.Time { return now.Add(-time.Duration(s) * time.Second) }

func doubt(reason string, s int) []api.Doubt {
	return []api.Doubt{{Node: "n2", Reason: reason, Since: ago(s)}}
}

// fixture returns a View with the nodes n1 and n2, with n2 in the given state.
func fixture(t *testing.T, nodeState string) *state.View {
	t.Helper()
	v := state.New()
	do := func(c state.Command) {
		next, res := v.Apply(v.Index+1, state.Entry{At: ago(60), Who: "test", Cmd: c})
		if res.Err != nil {
			t.Fatalf("%T: %v", c, res.Err)
		}
		v = next
	}
	do(&state.InitCluster{ID: "c", Incarnation: "i", Plan: "loopback", PlanCIDR: "127.64.0.0/16", Zone: "cluster.local"})
	for _, name := range []string{"n1", "n2"} {
		do(&state.RegisterNode{Node: state.Node{Name: name, ID: "id-" + name, Run: "r"}})
	}
	if nodeState != spec.NodeReady {
		do(&state.SetNode{Name: "n2", State: spec.NodeSuspect, IfGeneration: v.Node("n2").Generation})
	}
	if nodeState == spec.NodeLost {
		do(&state.SetNode{Name: "n2", State: spec.NodeLost, IfGeneration: v.Node("n2").Generation})
	}
	return v
}

func member(phase string) *state.Member {
	return &state.Member{
		Namespace: "default", Set: "web", Node: "n2", Epoch: 3, Desired: state.DesiredRun,
		Seen: state.Observation{Epoch: 3, Phase: phase, Ready: phase == spec.MemberRunning, Steady: true},
	}
}

func word(u *spec.Unconfirmed) string {
	if u == nil {
		return "confirmed"
	}
	return fmt.Sprintf("%s %ds", u.Reason, int(now.Sub(u.Since).Seconds()))
}

// The table is the complete rule for when the last report of a member on n2 counts as confirmed.
func TestMember(t *testing.T) {
	t.Parallel()
	running := map[string]state.Observation{"default/web-0": {Epoch: 3, Phase: spec.MemberRunning, Ready: true}}
	for _, c := range []struct {
		about string
		node  string // n2's state in the log
		phase string // the member's last reported phase
		f     known.Facts
		want  string
	}{
		{"there are no facts besides the log", "Ready", "Running", known.Facts{}, "confirmed"},
		{"a leader answered a second ago", "Ready", "Running", known.Facts{Confirmed: ago(1)}, "confirmed"},
		{"the leader changes", "Ready", "Running", known.Facts{Confirmed: ago(4)}, "confirmed"},
		{"there has been no leader for longer than the grace period", "Ready", "Running", known.Facts{Confirmed: ago(6)}, "NoLeader 6s"},
		{"a short lease shortens the grace period", "Ready", "Running", known.Facts{Confirmed: ago(3), Lease: 4 * time.Second}, "NoLeader 3s"},
		{"without a leader, a stopped member is unconfirmed too", "Ready", "Stopped", known.Facts{Confirmed: ago(6)}, "NoLeader 6s"},
		{"this node's log is behind the leader's", "Ready", "Running", known.Facts{Confirmed: ago(6), Behind: true}, "Behind 6s"},
		{"without a leader, the local agent confirms its member", "Ready", "Running", known.Facts{Self: "n2", Confirmed: ago(6), Own: running}, "confirmed"},
		{"without a leader and a keeper, the local member is unconfirmed", "Ready", "Running", known.Facts{Self: "n2", Confirmed: ago(6)}, "NoLeader 6s"},
		{"without a leader, another node's member is unconfirmed", "Ready", "Running", known.Facts{Self: "n1", Confirmed: ago(6), Own: running}, "NoLeader 6s"},
		{"the node's heartbeat is late", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonNodeSilent, 3)}, "confirmed"},
		{"the node has not returned from a restart", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonNodeSilent, 7)}, "NodeSilent 7s"},
		{"the keeper is restarting", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonKeeperDown, 2)}, "confirmed"},
		{"the keeper is down", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonKeeperDown, 90)}, "KeeperDown 90s"},
		{"the keeper is down and the member was starting", "Ready", "Starting", known.Facts{Doubts: doubt(spec.ReasonKeeperDown, 90)}, "KeeperDown 90s"},
		{"the keeper is down and the member had stopped", "Ready", "Stopped", known.Facts{Doubts: doubt(spec.ReasonKeeperDown, 90)}, "confirmed"},
		{"supd was restarted", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonNotReported, 3)}, "confirmed"},
		{"supd has not reported its members for 10 s", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonNotReported, 10)}, "NotReported 10s"},
		{"the node is Suspect", "Suspect", "Running", known.Facts{}, "NodeSuspect 60s"},
		{"the node is Lost", "Lost", "Running", known.Facts{}, "NodeLost 60s"},
		{"the node is Lost and the leader knows its last heartbeat", "Lost", "Running", known.Facts{Doubts: doubt(spec.ReasonNodeSilent, 72)}, "NodeLost 72s"},
	} {
		v := fixture(t, c.node)
		c.f.Now = now
		if _, got := c.f.Member(v, member(c.phase)); word(got) != c.want {
			t.Errorf("%s: got %s, want %s", c.about, word(got), c.want)
		}
	}
}

// A report from before the host's boot gets no grace period.
func TestReportBeforeARebootIsUnconfirmed(t *testing.T) {
	t.Parallel()
	m := member(spec.MemberRunning)
	m.Seen.Ready, m.Seen.Reason, m.UnreadySince = false, "HostRebooted", ago(0)
	if _, got := (known.Facts{Now: now}).Member(fixture(t, spec.NodeReady), m); word(got) != "HostRebooted 0s" {
		t.Errorf("got %s, want HostRebooted 0s", word(got))
	}
}

// Without a leader, this node's members are shown as its agent sees them.
func TestOwnMemberIsShownWithoutALeader(t *testing.T) {
	t.Parallel()
	f := known.Facts{Self: "n2", Now: now, Confirmed: ago(60), Own: map[string]state.Observation{
		"default/web-0": {Epoch: 3, Phase: spec.MemberStopped, Reason: "LeaseEnded"},
	}}
	v := fixture(t, spec.NodeReady)
	if m, old := f.Member(v, member(spec.MemberRunning)); old != nil || m.Seen.Reason != "LeaseEnded" {
		t.Errorf("got %+v and %v, want the local observation LeaseEnded as confirmed", m.Seen, old)
	}
}
