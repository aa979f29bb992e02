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

// fixture has nodes n1 and n2, and a member web-0 that runs well on n2.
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

// TestMember is the whole rule: what was seen of a member that ran well on n2.
func TestMember(t *testing.T) {
	t.Parallel()
	running := map[string]state.Observation{"default/web-0": {Epoch: 3, Phase: spec.MemberRunning, Ready: true}}
	for _, c := range []struct {
		about string
		node  string // n2's state in the log
		phase string // of the member, as seen last
		f     known.Facts
		want  string
	}{
		{"nothing is known beside the log", "Ready", "Running", known.Facts{}, "confirmed"},
		{"a leader answered a second ago", "Ready", "Running", known.Facts{Confirmed: ago(1)}, "confirmed"},
		{"the leader changes", "Ready", "Running", known.Facts{Confirmed: ago(4)}, "confirmed"},
		{"no leader", "Ready", "Running", known.Facts{Confirmed: ago(6)}, "NoLeader 6s"},
		{"no leader, and a short lease", "Ready", "Running", known.Facts{Confirmed: ago(3), Lease: 4 * time.Second}, "NoLeader 3s"},
		{"no leader, and it was stopped then", "Ready", "Stopped", known.Facts{Confirmed: ago(6)}, "NoLeader 6s"},
		{"the log is not followed", "Ready", "Running", known.Facts{Confirmed: ago(6), Behind: true}, "Behind 6s"},
		{"no leader, and its own agent sees it", "Ready", "Running", known.Facts{Self: "n2", Confirmed: ago(6), Own: running}, "confirmed"},
		{"no leader, and its own keeper is away", "Ready", "Running", known.Facts{Self: "n2", Confirmed: ago(6)}, "NoLeader 6s"},
		{"no leader, and another node's member", "Ready", "Running", known.Facts{Self: "n1", Confirmed: ago(6), Own: running}, "NoLeader 6s"},
		{"its node is late", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonNodeSilent, 3)}, "confirmed"},
		{"its node left for a restart and is not back", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonNodeSilent, 7)}, "NodeSilent 7s"},
		{"the keeper is started anew", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonKeeperDown, 2)}, "confirmed"},
		{"the keeper is away", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonKeeperDown, 90)}, "KeeperDown 90s"},
		{"the keeper is away, and it had not become ready", "Ready", "Starting", known.Facts{Doubts: doubt(spec.ReasonKeeperDown, 90)}, "KeeperDown 90s"},
		{"the keeper is away, and it was known to be stopped", "Ready", "Stopped", known.Facts{Doubts: doubt(spec.ReasonKeeperDown, 90)}, "confirmed"},
		{"supd was restarted", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonNotReported, 3)}, "confirmed"},
		{"supd is back after a while", "Ready", "Running", known.Facts{Doubts: doubt(spec.ReasonNotReported, 10)}, "NotReported 10s"},
		{"its node is Suspect", "Suspect", "Running", known.Facts{}, "NodeSuspect 60s"},
		{"its node is Lost", "Lost", "Running", known.Facts{}, "NodeLost 60s"},
		{"its node is Lost, and the leader knows since when", "Lost", "Running", known.Facts{Doubts: doubt(spec.ReasonNodeSilent, 72)}, "NodeLost 72s"},
	} {
		v := fixture(t, c.node)
		c.f.Now = now
		if _, got := c.f.Member(v, member(c.phase)); word(got) != c.want {
			t.Errorf("%s: %s, want %s", c.about, word(got), c.want)
		}
	}
}

// TestRebooted: reports from before a host's boot get no grace.
func TestRebooted(t *testing.T) {
	t.Parallel()
	m := member(spec.MemberRunning)
	m.Seen.Ready, m.Seen.Reason, m.UnreadySince = false, "HostRebooted", ago(0)
	if _, got := (known.Facts{Now: now}).Member(fixture(t, spec.NodeReady), m); word(got) != "HostRebooted 0s" {
		t.Errorf("a member of before its host's boot: %s", word(got))
	}
}

// TestOwnMember: without a leader this node's members are shown as its agent sees them.
func TestOwnMember(t *testing.T) {
	t.Parallel()
	f := known.Facts{Self: "n2", Now: now, Confirmed: ago(60), Own: map[string]state.Observation{
		"default/web-0": {Epoch: 3, Phase: spec.MemberStopped, Reason: "LeaseEnded"},
	}}
	v := fixture(t, spec.NodeReady)
	if m, old := f.Member(v, member(spec.MemberRunning)); old != nil || m.Seen.Reason != "LeaseEnded" {
		t.Errorf("a member that the fence has ended here: %+v, %v", m.Seen, old)
	}
}
