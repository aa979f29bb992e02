package network

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/test/waittest"
)

// awaitClientEntry waits until the client's entry for the member names a hardware address. It sends no packet.
func (h *testHost) awaitClientEntry(m testMember, mac string) {
	h.t.Helper()
	waittest.Until(h.t, "the client has learned "+mac, func() error {
		if got := h.run(h.client, "ip neighbor show "+m.IP.String()); !strings.Contains(got, mac) {
			return errors.New(got)
		}
		return nil
	})
}

func TestAddressIsAnnouncedAgain(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.connect(h.member(129))
	misled := "ip neighbor replace 10.9.0.129 lladdr 02:11:22:33:44:55 nud stale dev eth0"
	h.run(h.client, misled) // the client has missed the first announcement
	stop := h.start(byEvents())
	h.awaitClientEntry(m, "02:aa:00:00:00:01")

	h.run(h.ns, "ip link set eth0 address 02:bb:00:00:00:01")
	h.awaitClientEntry(m, "02:bb:00:00:00:01")

	stop()
	h.links[0].announcements = 0
	h.start(byPatrol())
	for range announcements + 1 { // more often than one burst would correct it
		h.run(h.client, misled)
		h.awaitClientEntry(m, "02:bb:00:00:00:01")
	}
}

func TestLinkOfFencedMemberStaysRemoved(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.connect(h.member(129))
	h.fenced = true
	h.links[0].announcements = 0
	h.must(h.ns, func() error { return Remove(m.Link) }) // as the guard does
	h.start(byEvents())
	waittest.Until(t, "the Host has asked twice", func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.denied < 2 {
			return fmt.Errorf("%d times", h.denied)
		}
		return nil
	})
	if got := h.run(h.ns, "ip link; ip neighbor show proxy"); strings.Contains(got, m.Name) || strings.Contains(got, "proxy") {
		t.Errorf("the fenced member's link or proxy entry was restored:\n%s", got)
	}
}

// stallingOwner counts the claims that it allows. If stalls is set, the lease ends right after each.
type stallingOwner struct {
	*testHost
	stalls bool
	claims int
	end    time.Duration
}

func (o *stallingOwner) MayClaim(string) bool {
	if o.claims++; o.stalls {
		o.end++
	}
	return true
}

func (o *stallingOwner) LeaseEnd() time.Duration { return o.end }

func TestFencingDuringAClaimRemovesTheLink(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.connect(h.member(129))
	h.must(h.ns, func() error { return Remove(m.Link) })
	owner := &stallingOwner{testHost: h, stalls: true}
	h.stepper(owner)(time.Now())
	if got := h.run(h.ns, "ip link; ip neighbor show proxy"); owner.claims != 1 || strings.Contains(got, m.Name) || strings.Contains(got, "proxy") {
		t.Errorf("got %d claims, want 1 and no link or proxy entry in:\n%s", owner.claims, got)
	}
}

func TestFailedClaimsBackOff(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.connect(h.member(129))
	h.run(h.ns, "ip link delete "+m.Name+"; ip route add blackhole 10.9.0.129")
	owner := &stallingOwner{testHost: h}
	step, start := h.stepper(owner), time.Now()
	for second, want := range []int{1, 2, 2, 3, 3} {
		for range 2 { // the second pass stands for the events of the first
			step(start.Add(time.Duration(second) * time.Second))
		}
		if owner.claims != want {
			t.Fatalf("second %d: %d attempts, want %d", second, owner.claims, want)
		}
	}
	h.awaitFault("already has a route to 10.9.0.129", m.Member)
	h.run(h.ns, "ip route delete 10.9.0.129")
	step(start.Add(time.Minute))
	h.awaitHealthy(m)
}

func TestAdoptedAddressInConflictIsNotAnnounced(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m := h.connect(h.member(129))
	h.run(h.client, "ip address add 10.9.0.129/32 dev eth0")
	h.Host = NewHost(h.log)
	h.Adopt(m.Link, m.ns)
	owner := &stallingOwner{testHost: h}
	h.stepper(owner)(time.Now())
	if conflict := h.links[0].conflict; owner.claims > 0 || !errors.Is(conflict, unix.EADDRINUSE) {
		t.Errorf("got %d announcements and conflict %v, want no announcement and EADDRINUSE", owner.claims, conflict)
	}
}

func TestMovedAddressIsNotTakenBackBehindABlockedPort(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	first, second := n.host(1), n.host(2)
	m := first.connect(n.member(129))
	n.run(first.ns, "ip neighbor replace 10.9.0.9 lladdr 02:aa:00:00:00:09 nud stale dev eth0")
	n.run(n.client, "ip address add 10.9.0.129/32 dev eth0")
	first.start(byPatrol())
	first.awaitFault("is using", m.Member) // by now the Host has seen its neighbor
	n.run(n.client, "ip address delete 10.9.0.129/32 dev eth0")

	n.run(n.hub, "ip link set v1 down nomaster")
	first.awaitFault("no carrier", m.Member)
	moved := second.connect(n.member(129))
	n.run(n.hub, "ip link set v1 up") // the carrier is back, but the port does not forward yet
	first.awaitFault("no neighbor has responded on eth0", m.Member)
	n.run(n.hub, "ip link set v1 master br0")
	waittest.Until(t, "the wait is over", func() error {
		if faults := first.reported(); len(faults) != 1 || !strings.Contains(faults[0].Cause, "02:aa:00:00:00:02 on eth0 is using") {
			return fmt.Errorf("%v", faults)
		}
		return nil
	})
	if got := n.run(first.ns, "ip neighbor show proxy"); got != "" {
		t.Errorf("the first host answers for the address that has moved: %s", got)
	}

	second.disconnect(moved)
	first.awaitHealthy(m)
}

func TestAnswerFromASwitchIsNotAConflict(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	first, second := n.host(1), n.host(2)
	m, moved := first.connect(n.member(129)), n.member(129)
	err := second.tryConnect(moved)
	if !errors.Is(err, unix.EADDRINUSE) {
		t.Fatalf("while the first host has the address: got %v, want EADDRINUSE", err)
	}

	_, overrule, _ := strings.Cut(err.Error(), "host: ")
	n.run(second.ns, overrule)
	second.disconnect(second.connect(moved))
	if err := second.tryConnect(moved); !errors.Is(err, unix.EADDRINUSE) {
		t.Fatalf("after the operator's entry was used once: got %v, want EADDRINUSE", err)
	}

	first.disconnect(m)
	n.run(n.hub, `ip address add 10.9.0.100/24 dev br0; bridge link set dev v1 neigh_suppress on
		ip neighbor replace 10.9.0.129 lladdr 02:aa:00:00:00:01 dev br0`)
	var broadcast, unicast conflicts
	n.must(second.ns, func() error {
		in, err := interfacesFor(m.Address)
		if err == nil {
			broadcast, err = ask(m.ips(), nil, in.uplink, probeRounds)
		}
		if len(broadcast) > 0 {
			unicast, err = ask(m.ips()[:1], broadcast, in.uplink, probeRounds)
		}
		return err
	})
	if len(broadcast) == 0 || len(unicast) > 0 {
		t.Skipf("this kernel's bridge does not answer just broadcasts: it names %v, and %v by unicast", broadcast, unicast)
	}
	second.connect(moved)
}
