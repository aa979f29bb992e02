package network

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/test/waittest"
)

// extraIP is the address of the pool that these tests claim in addition to a member's own.
func extraIP() netip.Addr { return netip.MustParseAddr("10.9.0.200") }

func inAnHour() time.Time { return time.Now().Add(time.Hour) }

func (h *testHost) tryClaim(m testMember, expires time.Time) error {
	return Inside(h.ns, func() error { return h.Claim(m.Link, extraIP(), expires) })
}

func (h *testHost) claimExtra(m testMember, expires time.Time) {
	h.t.Helper()
	if err := h.tryClaim(m, expires); err != nil {
		h.t.Fatal(err)
	}
}

// awaitExtraReachable waits until the client reaches the extra address.
func (h *testHost) awaitExtraReachable() {
	h.t.Helper()
	waittest.Until(h.t, "the client reaches the extra address", func() error { return dial(h.client, extraIP()) })
}

// extraIsGone returns an error if the host or the member has a proxy entry, route, neighbor entry or address for extraIP.
func (h *testHost) extraIsGone(m testMember) error {
	h.t.Helper()
	got := h.run(h.ns, "ip neighbor show proxy; ip route; ip neighbor show nud permanent") + h.run(m.ns, "ip address")
	if strings.Contains(got, extraIP().String()) {
		return fmt.Errorf("got this configuration, want none for %s:\n%s", extraIP(), got)
	}
	return nil
}

func TestExtraClaimMovesBetweenRunningLinks(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	first, second := n.host(1), n.host(2)
	old, next := first.connect(n.member(129)), second.connect(n.member(130))
	neighbor := first.connect(n.member(131))

	first.claimExtra(old, inAnHour())
	first.awaitExtraReachable()
	if err := second.tryClaim(next, inAnHour()); !errors.Is(err, unix.EADDRINUSE) {
		t.Fatalf("a claim on another host: got %v, want EADDRINUSE", err)
	}
	if err := first.tryClaim(neighbor, inAnHour()); !errors.Is(err, unix.EADDRINUSE) {
		t.Fatalf("a claim by another link on the same host: got %v, want EADDRINUSE", err)
	}
	n.run(n.client, "ip neighbor flush dev eth0")
	first.awaitExtraReachable()

	for range 2 { // the second release finds no claim
		first.must(first.ns, func() error { return first.Release(old.Link, extraIP()) })
	}
	if err := first.extraIsGone(old); err != nil {
		t.Error(err)
	}
	first.awaitHealthy(old)

	second.claimExtra(next, inAnHour())
	second.awaitExtraReachable()
	second.disconnect(next)
	if err := second.extraIsGone(next); err != nil {
		t.Error(err)
	}
}

func TestExtraClaimExpiresUnlessRenewed(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.connect(h.member(129))
	step, expires := h.stepper(h), inAnHour()
	h.claimExtra(m, expires)
	h.claimExtra(m, expires.Add(time.Hour))

	step(expires)
	h.awaitExtraReachable()

	step(expires.Add(time.Hour))
	if err := h.extraIsGone(m); err != nil {
		t.Error(err)
	}
	h.awaitHealthy(m)
}

func TestRunWakesUpWhenAClaimExpires(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.connect(h.member(129))
	h.start(byEvents())

	h.claimExtra(m, time.Now().Add(2*time.Second)) // after the last announcement
	waittest.Until(t, "the claim has expired", func() error { return h.extraIsGone(m) })
	h.awaitHealthy(m)
}

func TestExtraClaimIsRepaired(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.connect(h.member(129))
	h.claimExtra(m, inAnHour())
	h.start(byPatrol())

	h.run(m.ns, "ip address delete 10.9.0.200/32 dev eth0")
	h.run(h.ns, "ip route delete 10.9.0.200; ip neighbor delete proxy 10.9.0.200 dev eth0")
	h.run(h.client, "ip neighbor flush dev eth0")
	h.awaitExtraReachable()

	h.run(h.client, "ip address add 10.9.0.200/32 dev eth0")
	h.awaitFault("is using 10.9.0.200") // the fault cuts off no member
}

func TestExtraClaimEndsWithItsLink(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	first, second := n.host(1), n.host(2)
	old, next := first.connect(n.member(129)), second.connect(n.member(130))
	first.claimExtra(old, inAnHour())

	// The guard knows only the Link. The address must be free without any help from Run.
	first.must(first.ns, func() error { return Remove(old.Link) })
	second.claimExtra(next, inAnHour())
	if err := first.tryClaim(old, inAnHour()); !errors.Is(err, errNoLink) {
		t.Errorf("renewing the claim of a removed link: got %v, want %v", err, errNoLink)
	}

	first.start(byEvents())
	first.awaitHealthy(old)
	if err := first.extraIsGone(old); err != nil {
		t.Error(err)
	}
}

func TestInvalidClaimsAreRefused(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.member(129)
	if err := h.tryClaim(m, inAnHour()); !errors.Is(err, errNoLink) {
		t.Errorf("before Connect: got %v, want %v", err, errNoLink)
	}

	h.connect(m)
	for _, ip := range []netip.Addr{{}, m.IP, m.IPv6, netip.MustParseAddr("10.9.0.77")} {
		if err := Inside(h.ns, func() error { return h.Claim(m.Link, ip, inAnHour()) }); err == nil {
			t.Errorf("claiming %s: got no error, want a refusal", ip)
		}
	}
}
