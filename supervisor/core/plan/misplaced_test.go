package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func (b *fixture) addNode(name string, labels map[string]string) {
	b.t.Helper()
	b.do(&state.RegisterNode{Node: state.Node{Name: name, ID: name + ".1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Level: state.OwnLevel(), Labels: labels}})
}

func (b *fixture) places() string {
	var out []string
	for _, m := range b.v.SetMembers("default", "web") {
		out = append(out, m.Node)
	}
	return strings.Join(out, " ")
}

// A changed nodeSelector or maxPerNode moves no running member. Members without directories move at their next start;
// the others start where their data is.
func TestChangedPlacementAppliesAtTheNextStart(t *testing.T) {
	t.Parallel()
	ssd := func(s *spec.StatefulSetSpec) { s.Placement.NodeSelector = map[string]string{"disk": "ssd"} }
	one := func(s *spec.StatefulSetSpec) { s.Placement.MaxPerNode = 1 }
	for _, c := range []struct {
		name    string
		volumes bool
		change  func(*spec.StatefulSetSpec)
		want    string // the nodes of web-0 and web-1 after a restart
	}{
		{"selector", false, ssd, "n2 n2"},
		{"selector, with data", true, ssd, "n1 n1"},
		{"maxPerNode", false, one, "n1 n2"},
		{"maxPerNode, with data", true, one, "n1 n1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			shape := func(s *spec.StatefulSetSpec) {
				if !c.volumes {
					s.Volumes = nil
				}
			}
			b := onOneNode(t, 2, shape)
			b.addNode("n2", map[string]string{"disk": "ssd"})
			b.mustSet(2, "a", func(s *spec.StatefulSetSpec) { shape(s); c.change(s) })
			b.expect()
			b.hasNoWaits()
			if got := b.places(); got != "n1 n1" {
				t.Fatalf("before any restart, the members are on %s, want n1 n1", got)
			}
			b.do(&state.Restart{Namespace: "default", Set: "web"})
			for _, o := range []int{1, 0} {
				b.settle()
				b.report(spec.MemberStopped, o)
				b.settle()
				b.report(spec.MemberRunning, o)
			}
			b.settle()
			b.hasNoWaits()
			if got := b.places(); got != c.want {
				t.Errorf("after a restart, the members are on %s, want %s", got, c.want)
			}
		})
	}
}

// If no node is allowed, a stopped member waits as it would for its first start, and the wait names the cause.
func TestMisplacedMemberWaitsForANode(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, noVolumes)
	b.mustSet(1, "a", func(s *spec.StatefulSetSpec) {
		noVolumes(s)
		s.Placement.NodeSelector = map[string]string{"disk": "ssd"}
	})
	b.do(&state.DeleteMember{Namespace: "default", Set: "web"})
	b.report(spec.MemberStopped, 0)
	b.expect()
	if w := b.plan().Waits; len(w) != 1 || w[0].Reason != "NoNode" || !strings.Contains(w[0].Message, "n1: missing label disk=ssd") {
		t.Errorf("got the waits %+v, want NoNode with the missing label", w)
	}
	b.do(&state.LabelNode{Name: "n1", Set: map[string]string{"disk": "ssd"}})
	b.expect("start 0")
}

func TestRolloutStopsNoMemberThatHasNoPlace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		strategy string
		want     []string // once a node can take one member
	}{
		{spec.RollingUpdate, []string{"stop 1 Rollout"}},
		{spec.Recreate, nil},
	} {
		t.Run(c.strategy, func(t *testing.T) {
			t.Parallel()
			b := onOneNode(t, 2, noVolumes)
			b.mustSet(2, "b", func(s *spec.StatefulSetSpec) {
				noVolumes(s)
				unavailable("2")(s)
				s.UpdateStrategy.Type = c.strategy
				s.Placement = spec.Placement{NodeSelector: map[string]string{"disk": "ssd"}, MaxPerNode: 1}
			})
			b.expect()
			b.waitsFor("web-1 NoNode")

			b.addNode("n2", map[string]string{"disk": "ssd"})
			b.expect(c.want...)
		})
	}
}

// A member that has never started is reassigned as soon as the placement rules change.
func TestChangedPlacementMovesAReservation(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.mustSet(2, "a", nil)
	b.settle() // web-1 waits for its turn
	b.addNode("n2", map[string]string{"disk": "ssd"})
	b.mustSet(2, "a", func(s *spec.StatefulSetSpec) { s.Placement.NodeSelector = map[string]string{"disk": "ssd"} })
	b.expect("Place")
	if got := b.places(); got != "n1 n2" {
		t.Errorf("the members are on %s, want web-1 on n2", got)
	}
	b.report(spec.MemberRunning, 0)
	b.expect("start 1")
}

// An older node could not apply the reassignment, so members stay on their nodes until it is upgraded.
func TestMisplacedMemberStaysBesideAnOlderNode(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, noVolumes)
	old := state.OwnLevel()
	old.Fields = state.LevelWithout(state.MisplacedTakeOver).Fields
	b.do(&state.RegisterNode{Node: state.Node{Name: "n2", ID: "n2.1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Level: old, Labels: map[string]string{"disk": "ssd"}}})
	b.mustSet(1, "a", func(s *spec.StatefulSetSpec) {
		noVolumes(s)
		s.Placement.NodeSelector = map[string]string{"disk": "ssd"}
	})
	b.do(&state.Restart{Namespace: "default", Set: "web"})
	b.restarts(0, "Restart")
	if got := b.places(); got != "n1" {
		t.Errorf("the member is on %s, want n1", got)
	}
}

// The best node for one member depends on where the others have gone, so a named node would be the same for all.
func TestAdviceForMisplacedMembersLeavesTheNodeToPlacement(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 2, nil)
	b.addNode("n2", map[string]string{"disk": "ssd"})
	b.addNode("n3", map[string]string{"disk": "ssd"})
	b.mustSet(2, "a", func(s *spec.StatefulSetSpec) { s.Placement.NodeSelector = map[string]string{"disk": "ssd"} })

	if got := fmt.Sprintf("%+v", b.problems()); !strings.Contains(got, "supctl move web-1") || strings.Contains(got, "web-0 --to") {
		t.Errorf("got the problems %s, want moves without a node", got)
	}
}
