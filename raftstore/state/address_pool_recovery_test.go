package state_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestRecoveredClusterGetsItsPoolBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ saved, lost spec.AddressPool }{
		"pool was set in the lost log":      {lost: spec.AddressPool{IPv4: "10.77.0.128/27"}},
		"pool was widened in the lost log":  {spec.AddressPool{IPv4: "10.77.0.128/29"}, spec.AddressPool{IPv4: "10.77.0.128/27"}},
		"pool got IPv6 in the lost log":     {spec.AddressPool{IPv4: "10.77.0.128/27"}, spec.AddressPool{IPv4: "10.77.0.128/27", IPv6: "fd77::/112"}},
		"pool was replaced in the lost log": {spec.AddressPool{IPv4: "10.77.1.0/24"}, spec.AddressPool{IPv4: "10.77.0.128/27"}},
	} {
		set := func(v *state.View, c state.SetAddressPool) (*state.View, *spec.Error) {
			next, res := v.Apply(v.Index+1, state.Entry{At: at(500), Cmd: &c})
			return next, res.Err
		}
		v, err := set(lostLog(t), state.SetAddressPool{Pool: c.saved})
		if err != nil {
			t.Fatal(err)
		}
		running := orphan(v.Cluster.Epoch+3, "store-v1")
		running.IP = "10.77.0.141"
		v = heard(t, v.RecoveredFromFile("i2", "test", at(550)), "n3", 2, state.Report{Running: []state.RunningMember{running}})
		if _, err := set(v, state.SetAddressPool{Pool: c.lost}); err == nil || !strings.Contains(err.Message, "Member default/store-0 uses the address") {
			t.Errorf("%s: an entry of an older version gives %v, want its refusal", name, err)
		}
		v, err = set(v, state.SetAddressPool{Pool: c.lost, Adopted: true})
		if m := v.Member("default", "store", 0); err != nil || v.Cluster.Pool != c.lost || m.IP != running.IP || v.OutsidePool(m) {
			t.Fatalf("%s: %v; the pool is %q and the member has %s", name, err, v.Cluster.Pool, m.IP)
		}
		if _, err := set(v, state.SetAddressPool{Pool: spec.AddressPool{IPv4: "10.77.2.0/24"}, Adopted: true}); err == nil {
			t.Errorf("%s: the pool was taken from the adopted member", name)
		}
	}
}
