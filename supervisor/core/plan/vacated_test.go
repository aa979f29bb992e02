package plan_test

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A set may listen on another set's former port on a node's address only after the DNS answers for that set have expired.
func TestVacatedPortIsReusedAfterItsRest(t *testing.T) {
	t.Parallel()
	at := func(port int) func(*spec.StatefulSetSpec) {
		return func(s *spec.StatefulSetSpec) {
			s.Network.Mode = spec.NetworkNode
			s.Processes[0].Ports = []spec.Port{{Name: "client", Port: port, Protocol: "TCP"}}
		}
	}
	change := func(replicas, port int) func(*fixture) {
		return func(b *fixture) {
			b.mustSet(replicas, "a", at(port))
			b.settle()
			b.report(spec.MemberStopped, 0)
			b.settle()
		}
	}
	for name, leave := range map[string]func(*fixture){
		"deleted": (*fixture).gone, "scaled down": change(0, 5000), "another port": change(1, 5001),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t, "n1")
			b.mustSet(1, "a", at(5000))
			b.settle()
			b.report(spec.MemberRunning, 0)
			b.settle()
			leave(b)
			b.putOther("other", 1, spec.NetworkNode, at(5000))
			if m := b.v.Member("default", "other", 0); m == nil || m.Epoch != 0 {
				t.Fatalf("other-0 is %+v, want it placed and not started; waits: %s", m, b.waits())
			}
			rested := b.now.Add(state.AddressRest)
			if next := b.plan().Next; !next.Equal(rested) {
				t.Errorf("the next plan is due at %v, want %v", next, rested)
			}
			b.now = rested
			b.settle()
			if b.v.Member("default", "other", 0).Epoch == 0 {
				t.Errorf("other-0 is not started after the rest; waits: %s", b.waits())
			}
		})
	}
}
