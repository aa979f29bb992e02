package plan_test

import (
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A start may have created a volume that its node never reported. If that node is gone, the member is not taken over, and
// its wait names the command that abandons the volume.
func TestUnreportedVolumeBlocksATakeOver(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		lose func(b *fixture, node string)
	}{
		{"on a lost node", func(b *fixture, node string) {
			// The node reported that the member stopped, but not that its volume exists.
			b.report(spec.MemberStopped, 0)
			b.lose(node)
		}},
		{"on a forgotten node", func(b *fixture, node string) {
			b.lose(node)
			b.do(&state.ForgetNode{Name: node, ID: b.v.Node(node).ID})
		}},
	} {
		b := newFixture(t, "n1", "n2")
		b.mustSet(1, "a", nil)
		b.settle()
		m := b.v.Member("default", "web", 0)
		if m.Epoch == 0 {
			t.Fatalf("%s: web-0 was not started", c.name)
		}
		home := m.Node
		c.lose(b, home)
		p := b.plan()
		if len(p.Commands) != 0 || len(p.Waits) != 1 || p.Waits[0].Subject != "web-0" || p.Waits[0].Reason != "VolumeNodeLost" ||
			!strings.Contains(p.Waits[0].Message, "supctl volume abandon data-web-0") {
			t.Errorf("%s: got the plan %+v, want only the wait for the volume", c.name, p)
		}
		b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-0"})
		b.settle()
		if m := b.v.Member("default", "web", 0); m.Node == home || m.Epoch < 2 {
			t.Errorf("%s: after its volume was abandoned, web-0 is on %s, want it started on the other node", c.name, m.Node)
		}
	}
}

// One of two volumes is abandoned. The other may exist although it was never reported, so it keeps the member on its node.
func TestUnreportedVolumeKeepsItsMemberOnTheNode(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	if err := b.set(1, "a", func(s *spec.StatefulSetSpec) {
		s.Volumes = []spec.VolumeSpec{{Name: "data", Size: "1Gi"}, {Name: "log", Size: "1Gi"}}
	}); err != nil {
		t.Fatal(err)
	}
	b.settle()
	home := b.v.Member("default", "web", 0).Node
	b.lose(home)
	b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-0"})
	if w := b.plan().Waits; len(w) != 1 || w[0].Reason != "VolumeNodeLost" || !strings.Contains(w[0].Message, "log-web-0") {
		t.Errorf("while the node is lost, the waits are %+v, want one for log-web-0", w)
	}
	b.do(&state.SetNode{Name: home, State: spec.NodeReady, IfGeneration: b.v.Node(home).Generation})
	b.settle()
	m := b.v.Member("default", "web", 0)
	if v := b.v.Volume("default", "data-web-0"); m.Node != home || v == nil || v.Node != home {
		t.Errorf("web-0 is on %s with %+v, want both on %s, where its other directory may be", m.Node, v, home)
	}
}

func TestWaitsSayWhetherTheyHaveTheirOwnSubject(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	node := b.member(2).Node
	b.lose(node)
	b.mustSet(3, "b", nil)
	var got []string
	for _, w := range b.plan().Waits {
		got = append(got, w.Sentence())
	}
	for _, want := range []string{"web-2: its node " + node + " is not responding", "web-2 will be restarted once node " + node + " is reachable again"} {
		if !slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, want) }) {
			t.Errorf("no wait begins with %q: %q", want, got)
		}
	}
}
