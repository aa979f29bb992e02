package plan_test

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// plain defines a set without volumes, which leaves nothing behind when it is deleted.
func plain(s *spec.StatefulSetSpec) {
	s.Volumes, s.PodManagementPolicy = nil, spec.Parallel
	s.Processes[0].Ports = []spec.Port{{Name: "client", Protocol: "TCP"}}
}

// putOther applies a plain set with another name.
func (b *fixture) putOther(name string, replicas int, network string, changes ...func(*spec.StatefulSetSpec)) {
	b.t.Helper()
	s := spec.StatefulSetSpec{
		Replicas: &replicas, ServiceName: name, Network: spec.Network{Mode: network}, MinReady: new(spec.Duration),
		Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"a"}}}},
	}
	plain(&s)
	for _, change := range changes {
		change(&s)
	}
	b.do(&state.PutSet{Namespace: "default", Name: name, UID: name, Spec: s, Template: spec.Template{Processes: s.Processes}, Rules: state.RulesNow, ProbeRevisions: true})
	b.settle()
}

// gone deletes web, and reports its members as stopped until the set is removed.
func (b *fixture) gone() {
	b.t.Helper()
	var all []int
	for m := range b.v.Members("default") {
		if m.Set == "web" {
			all = append(all, m.Ordinal)
		}
	}
	b.do(&state.DeleteSet{Namespace: "default", Name: "web"})
	for b.v.Set("default", "web") != nil {
		b.settle()
		for _, o := range all {
			if b.v.Member("default", "web", o) != nil {
				b.report(spec.MemberStopped, o)
			}
		}
		b.settle()
	}
}

func (b *fixture) addresses(set string) (ips []string, ports []int) {
	for m := range b.v.Members("default") {
		if m.Set == set {
			ips, ports = append(ips, m.IP), append(ports, m.Ports["client"])
		}
	}
	return ips, ports
}

// Cached DNS answers may still lead to the addresses of a deleted set, so other sets get those addresses last. The set gets
// them back when it is recreated.
func TestDeletedSetsAddressesAreReusedLast(t *testing.T) {
	t.Parallel()
	for _, network := range []string{spec.NetworkMember, spec.NetworkNode} {
		b := newFixture(t, "n1")
		of := func(s *spec.StatefulSetSpec) { plain(s); s.Network.Mode = network }
		b.mustSet(2, "a", of)
		b.settle()
		ips, ports := b.addresses("web")
		b.gone()
		b.putOther("other", 2, network)
		otherIPs, otherPorts := b.addresses("other")
		for i := range otherIPs {
			if slices.Contains(ips, otherIPs[i]) && slices.Contains(ports, otherPorts[i]) {
				t.Errorf("%s: another set has %s:%d, and clients of the deleted one may go there", network, otherIPs[i], otherPorts[i])
			}
		}
		b.mustSet(2, "a", of)
		b.settle()
		if again, at := b.addresses("web"); !slices.Equal(again, ips) || !slices.Equal(at, ports) {
			t.Errorf("%s: the recreated set has the addresses %v and the ports %v, want %v and %v", network, again, at, ips, ports)
		}
	}
}

// If no unused address is left, a set waits until the DNS answers for a freed address have expired. It then gets the address
// that has been free the longest.
func TestFreedAddressIsReusedAfterItsRest(t *testing.T) {
	t.Parallel()
	b := newFixtureIn(t, "127.64.0.0/27", "n1") // 15 addresses
	b.mustSet(14, "a", plain)
	b.settle()
	b.gone()
	b.putOther("one", 1, spec.NetworkMember)
	b.putOther("two", 1, spec.NetworkMember)
	if got := b.waits(); got != "two-0 NoAddress" {
		t.Fatalf("got the waits %q, want two-0 NoAddress", got)
	}
	next := b.plan().Next
	if want := b.now.Add(state.AddressRest); !next.Equal(want) {
		t.Fatalf("the next plan is due at %v, want %v", next, want)
	}
	b.now = next
	b.settle()
	if ips, _ := b.addresses("two"); len(ips) != 1 {
		t.Errorf("after the rest, the set has the addresses %v and the waits %q, want one address", ips, b.waits())
	}
	b.now = b.now.Add(2 * time.Hour)
	b.putOther("three", 1, spec.NetworkMember)
	if left := slices.Collect(b.v.FreedIdentities()); len(left) > 0 {
		t.Errorf("the View still has %d freed identities after two hours, want none", len(left))
	}
}

// A member that finds no address does not search the whole range again. The test counts allocations, so it is not parallel.
func TestFullRangeIsSearchedOnce(t *testing.T) {
	const members = 1500
	b := newFixtureIn(t, "127.64.0.0/22", "n1")
	b.mustSet(members, "a", plain)
	waits := 0
	if n := testing.AllocsPerRun(1, func() { waits = len(b.plan().Waits) }); n > 100*members || waits == 0 {
		t.Errorf("a plan with %d waits took %.0f allocations", waits, n)
	}
}
