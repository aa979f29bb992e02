package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// onNodes runs web with a fixed port and its nodes' addresses.
func onNodes(t *testing.T, replicas int, level state.Level) *fixture {
	t.Helper()
	b := newFixture(t)
	for i, n := range []string{"n1", "n2"} {
		b.do(&state.RegisterNode{Node: state.Node{Name: n, ID: n + ".1", HostIP: fmt.Sprintf("10.0.0.%d", i+1), Machine: "m", Run: "r", Level: level}})
	}
	b.mustSet(replicas, "a", func(s *spec.StatefulSetSpec) {
		s.Network.Mode = spec.NetworkNode
		s.Processes[0].Ports = []spec.Port{{Name: "client", Port: 80}}
	})
	for o := range replicas {
		b.settle()
		b.report(spec.MemberRunning, o)
	}
	b.settle()
	return b
}

// moves registers a node again with another address, as after a reboot.
func (b *fixture) moves(node, ip string) {
	b.t.Helper()
	n := *b.v.Node(node)
	n.HostIP = ip
	b.do(&state.RegisterNode{Node: n})
}

// A member that uses its node's address gets the node's current address when it starts, and keeps it while it runs.
func TestMemberFollowsItsNodesAddress(t *testing.T) {
	t.Parallel()
	b := onNodes(t, 2, state.OwnLevel())
	b.moves("n2", "10.0.0.9")
	b.expect()
	if ip := b.member(1).IP; ip != "10.0.0.2" {
		t.Errorf("the running member has the address %s, want 10.0.0.2", ip)
	}
	b.report(spec.MemberStopped, 1)
	b.expect("start 1")
	if m := b.member(1); m.IP != "10.0.0.9" || m.Ports["client"] != 80 || b.v.Identity("default", "web", 1).IP != "10.0.0.9" {
		t.Errorf("web-1 started at %s with the ports %v, want 10.0.0.9 and port 80", m.IP, m.Ports)
	}
	b.report(spec.MemberRunning, 1)
	if ip := b.member(0).IP; ip != "10.0.0.1" {
		t.Errorf("web-0 has the address %s, want 10.0.0.1", ip)
	}
	// A port is not free while a member uses it on the node's old address.
	b.moves("n1", "10.0.0.8")
	b.scale(3)
	b.expect()
	if why := b.plan().Waits; len(why) == 0 || !strings.Contains(why[0].Message, "port 80 on 10.0.0.8 is in use by web-0") {
		t.Errorf("got the waits %v, want one about the port of web-0", why)
	}
}

// The address does not change while a node is too old for the new field, because that node could not apply the entry.
func TestAddressWaitsForOldNodes(t *testing.T) {
	t.Parallel()
	old := state.OwnLevel()
	old.Fields = state.FirstFields
	b := onNodes(t, 2, old)
	b.moves("n2", "10.0.0.9")
	b.report(spec.MemberStopped, 1)
	b.expect("start 1")
	if ip := b.member(1).IP; ip != "10.0.0.2" {
		t.Errorf("the address changed to %s, want it to stay 10.0.0.2", ip)
	}
}

func TestPortConflictNamesTheOtherNamespace(t *testing.T) {
	t.Parallel()
	b := onNodes(t, 2, state.OwnLevel())
	s := b.v.Set("default", "web")
	b.do(&state.PutSet{Namespace: "shop", Name: "web", UID: "shop", Spec: s.Spec, Template: b.v.Revision("default", "web", s.Revision).Template})
	if why := fmt.Sprint(b.plan().Waits); !strings.Contains(why, "is in use by web-0 of namespace default") {
		t.Errorf("got the waits %s, want one that names web-0 of namespace default", why)
	}
}
