package plan_test

import (
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// inMode applies web with three members in a network mode, lets the set settle, and returns the members' addresses.
func (b *fixture) inMode(mode string) []string {
	b.t.Helper()
	b.mustSet(3, "a", func(s *spec.StatefulSetSpec) { plain(s); s.Network.Mode = mode })
	b.converge()
	ips, _ := b.addresses("web")
	return ips
}

func TestRolloutIntoThePoolAndBack(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	before := b.inMode(spec.NetworkNode)
	b.do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "10.9.0.0/30"}})
	if got, want := b.inMode(spec.NetworkPool), []string{before[0], "10.9.0.2", "10.9.0.1"}; !slices.Equal(got, want) {
		t.Fatalf("with a pool of two, the addresses are %v, want %v", got, want)
	}
	if !strings.Contains(b.waits(), "web-0 NoAddress") || b.member(0).Desired != state.DesiredRun {
		t.Fatalf("web-0 has the desired state %s and the waits are %s, want it running and waiting with NoAddress", b.member(0).Desired, b.waits())
	}
	for _, pool := range []spec.AddressPool{{}, {IPv4: "10.9.1.0/24"}, {IPv4: "10.9.0.0/30", IPv6: "fd00::/64"}} {
		if err := b.apply(&state.SetAddressPool{Pool: pool}); err == nil {
			t.Fatalf("a pool that is in use was changed to %q, want a refusal", pool)
		}
	}
	b.do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "10.9.0.0/24"}})
	if got, want := b.inMode(spec.NetworkPool), []string{"10.9.0.3", "10.9.0.2", "10.9.0.1"}; !slices.Equal(got, want) {
		t.Fatalf("with a larger pool, the addresses are %v, want %v", got, want)
	}
	if got := b.inMode(spec.NetworkNode); !slices.Equal(got, before) {
		t.Errorf("back in mode Node, the addresses are %v, want %v", got, before)
	}
}
