package failoversim

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/forward"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

const primaryService = "db-rw"

// defineServices gives the set a service for its primary and one for its replicas.
func (w *world) defineServices(t *testing.T) {
	t.Helper()
	w.must(t, &state.SetAddressPool{Pool: spec.AddressPool{IPv4: "192.0.2.128/25"}})
	for _, s := range []struct{ name, role string }{{primaryService, spec.RolePrimary}, {"db-ro", spec.RoleReplica}} {
		w.must(t, &state.PutService{Namespace: ns, Name: s.name, UID: s.name, Spec: spec.ServiceSpec{
			Selector: map[string]string{spec.SelectSet: name, spec.SelectRole: s.role},
			Address:  spec.AddressAuto, Type: spec.ServiceNodePort, Ports: []spec.Port{{Name: "sql", Port: 5432}},
		}})
	}
}

// rulesOf returns the host's rules for a service. A host that has just booted has none.
func (h *host) rulesOf(service string) (network.Service, bool) {
	i := slices.IndexFunc(h.rules.Services, func(s network.Service) bool { return s.Name == ns+"/"+service })
	if i < 0 || h.off {
		return network.Service{}, false
	}
	return h.rules.Services[i], true
}

// retired is the keeper's rule that ends the forwarding to an epoch, whatever the agent has sent.
func (w *world) retired(h *host, b network.Backend) bool {
	_, ordinal, isMember := spec.SplitMember(b.Member[min(len(b.Member), len(ns)+1):])
	if !isMember || w.bug == forwardToRetired {
		return false
	}
	s := &h.slots[ordinal]
	return b.Epoch <= s.givenUp || (s.record != nil && b.Epoch < s.record.Epoch)
}

// connect follows a new connection from a host's node port through each host's rules. It returns the host whose database
// accepts the connection, or nil.
func (w *world) connect(entry *host) *host {
	at := entry
	for range 64 { // the IP TTL
		service, ok := at.rulesOf(primaryService)
		if !ok {
			return nil
		}
		port := service.Ports[0]
		i := slices.IndexFunc(port.Backends, func(b network.Backend) bool { return !b.Draining && !w.retired(at, b) })
		if i < 0 {
			return nil
		}

		b := port.Backends[i]
		at = w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return netip.MustParseAddr(h.ip) == b.At.Addr() })]
		if b.At.Port() == port.NodePort && w.bug != forwardDirectly {
			continue
		}
		if at.database() == nil {
			return nil
		}
		return at
	}
	return nil
}

// checkService checks that no host leads a client of the primary's service to a replica, however old its rules are.
func (w *world) checkService() {
	for _, entry := range w.hosts {
		if h := w.connect(entry); h != nil && h.database().source != "" {
			w.violate("a connection through %s reaches the replica on %s", entry.name, h.name)
		}
	}
}

func (w *world) holderOf(service string) string { return w.view().Service(ns, service).Open.Holder }

func (w *world) refusal() string {
	return w.view().RouteOf(w.view().Service(ns, primaryService)).Refusal
}

func (w *world) untilAllLeadTo(t *testing.T, primary *host) {
	t.Helper()
	w.until(t, "every running host leads to "+primary.name, func() bool {
		return !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.connected() && w.connect(h) != primary })
	})
	if got := w.holderOf(primaryService); got != primary.name {
		t.Fatalf("the holder is %s, want the primary's node %s", got, primary.name)
	}
}

func TestServiceRefusesBeforeAFailoverAndThenFollowsIt(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	old, term := w.hostOf(0), w.record().Term
	w.untilAllLeadTo(t, old)

	w.powerOff(old)
	w.until(t, "the service refuses connections", func() bool { return w.refusal() != "" })
	route := w.view().RouteOf(w.view().Service(ns, primaryService))
	if w.record().Term != term || w.holderOf(primaryService) == old.name || len(route.Kept) != 1 {
		t.Errorf("got the holder %s and the route %+v, want a replica's node and the old connections kept, before the election",
			w.holderOf(primaryService), route)
	}

	w.untilWrites(t)
	w.untilAllLeadTo(t, w.hostOf(w.record().Last))
}

// A node that cannot follow the log learns of the failover only through this list.
func TestServiceIsWithdrawnFromAllNodesButThePrimarys(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	check := func(situation string) {
		t.Helper()
		for ordinal := range 3 {
			got := slices.Contains(w.view().WithdrawnFrom(w.hostOf(ordinal).name), w.view().Service(ns, primaryService).Meta.Key())
			if want := ordinal != w.record().Last; got != want {
				t.Errorf("%s: the service is withdrawn from the node of member %d: got %t, want %t", situation, ordinal, got, want)
			}
		}
	}

	check("the set is healthy")
	w.powerOff(w.hostOf(0))
	w.until(t, "the service refuses connections", func() bool { return w.refusal() != "" })
	check("the primary is silent")
	w.untilWrites(t)
	check("the primary has been replaced")
}

func TestClientsWaitOnlyInAPlannedChangeOfPostgres(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		image         string
		planned, want bool
	}{{"postgres", true, true}, {"postgres", false, false}, {"redis", true, false}} {
		w := formed(t, setup{members: 3, image: c.image})
		first := len(w.views) - 1
		if c.planned {
			w.must(t, &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{Switchover: true}})
		} else {
			w.powerOff(w.hostOf(0))
		}
		w.until(t, "another primary serves", func() bool { return w.record().Last != 0 && w.refusal() == "" })

		waits := func(v *state.View) bool {
			return slices.ContainsFunc(forward.Plan(v, w.hostOf(1).name).Services, func(s network.Service) bool { return s.Waits })
		}
		for _, v := range w.views[first:] {
			if refusal := v.RouteOf(v.Service(ns, primaryService)).Refusal; refusal != "" && waits(v) != c.want {
				t.Errorf("%+v: got Waits = %t while %s", c, waits(v), refusal)
			}
		}
		if waits(w.view()) {
			t.Errorf("%+v: clients still wait after the promotion", c)
		}
	}
}

func TestAddressReturnsWithItsPrimary(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	primary := w.hostOf(0)
	primary.cut = true
	w.until(t, "the address has moved", func() bool { return w.holderOf(primaryService) != primary.name })

	primary.cut = false
	w.untilAllLeadTo(t, primary)
	w.wantPrimary(t, 0)
}

func TestOtherNodesNoticeThatThePrimaryHasRebooted(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 1})
	primary := w.hostOf(0)
	spare := w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return h != primary })]
	w.untilAllLeadTo(t, primary)
	before, _ := spare.rulesOf(primaryService)

	w.powerOff(primary)
	primary.off = false
	w.untilWrites(t)
	w.untilAllLeadTo(t, primary)
	after, _ := spare.rulesOf(primaryService)
	if was, is := before.Ports[0].Backends[0], after.Ports[0].Backends[0]; is.Epoch == was.Epoch {
		t.Errorf("got the backend %+v before and after the reboot, want another epoch, which resets the waiting clients", is)
	}
}

func TestStoppedDaemonsDoNotChangeThePrimarysService(t *testing.T) {
	t.Parallel()
	for _, members := range []int{1, 2, 3} {
		w := formed(t, setup{members: members})
		before := *w.view().Service(ns, primaryService).Open
		first := len(w.views)
		for _, h := range w.hosts {
			h.supdDown = true
			h.forget()
			w.wait(t, time.Minute)
			h.supdDown = false
			w.wait(t, 2*time.Second)
		}

		for _, v := range w.views[first:] {
			s := v.Service(ns, primaryService)
			if refusal := v.RouteOf(s).Refusal; refusal != "" || s.Open.Moves != before.Moves {
				t.Fatalf("%d members, at index %d: the holder is %s and the refusal is %q, want no change", members, v.Index, s.Open.Holder, refusal)
			}
		}
	}
}

func TestNodeWithoutSupdReachesTheNewPrimary(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	spare := w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return h.database() == nil })]
	w.untilAllLeadTo(t, w.hostOf(0))

	spare.supdDown = true
	w.switchTo(t, 1)
	w.untilAllLeadTo(t, w.hostOf(1))
	if got := w.connect(spare); got != w.hostOf(1) {
		t.Errorf("the node with outdated rules leads to %+v, want the new primary", got)
	}

	// The connections that have taken the detour stay open when supd returns, but only while the relay responds.
	relay := w.hostOf(0)
	keepsDetour := func() bool {
		rules, _ := spare.rulesOf(primaryService)
		return slices.ContainsFunc(rules.Ports[0].Backends, func(b network.Backend) bool {
			return b.Draining && b.At.Addr().String() == relay.ip
		})
	}
	spare.supdDown = false
	w.until(t, "the node keeps the detour for its existing connections", keepsDetour)
	w.powerOff(relay)
	w.until(t, "the node gives up the detour", func() bool { return !keepsDetour() })
}

func TestAddressOfSeveralTargetsMovesOnlyWithItsNode(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	before := *w.view().Service(ns, "db-ro").Open
	w.must(t, &state.Restart{Namespace: ns, Set: name})
	w.wait(t, 2*time.Minute)
	if after := w.view().Service(ns, "db-ro").Open; after.Moves != before.Moves {
		t.Errorf("a rolling restart has moved the address from %s to %s", before.Holder, after.Holder)
	}

	w.must(t, &state.DrainNode{Name: before.Holder})
	if holder := w.holderOf("db-ro"); holder == before.Holder || holder == "" {
		t.Errorf("the holder is %q after a drain of %s, want another node", holder, before.Holder)
	}

	w.until(t, "only replicas get connections", func() bool {
		targets := w.view().RouteOf(w.view().Service(ns, "db-ro")).Targets
		return len(targets) == 1 && w.view().PrimaryOf(w.set()) != nil && !w.set().IsPrimary(targets[0])
	})
}

func TestWalksFindForwardingToAReplica(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, b := range []bug{forwardDirectly, forwardToRetired} {
		found := false
		for seed := uint64(0); seed < 100 && !found; seed++ {
			w, _ := walk(t, seed, b)
			if found = w.failure != ""; found {
				t.Logf("%s: seed %d: %s", b, seed, w.failure)
			}
		}
		if !found {
			t.Errorf("no walk noticed that %s", b)
		}
	}
}

// updateRules gives the keeper the services of the agent's View. The agent does that beside its other work, so a walk
// postpones it at random.
func (w *world) updateRules(h *host) {
	if view := w.views[h.view]; !h.rulesLag && view != h.rulesView {
		h.rules, h.rulesView = forward.Plan(view, h.name), view
	}
}
