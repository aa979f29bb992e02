package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

func TestNodePortLeadsToThePrimaryFromEveryNode(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	primary, entry, outsider := n.forwardingHost(1), n.forwardingHost(2), n.machine(8)
	primary.forward(primary.request(true, primary.ownServer()))
	entry.forward(entry.request(false, primary.asHop()))

	n.open(n.client, primary.nodePort(), "h1 10.9.0.9")
	n.open(n.client, entry.nodePort(), "h1 10.9.0.2")
	n.open(entry.ns, entry.nodePort(), "h1 10.9.0.2")
	n.open(primary.ns, primary.nodePort(), "h1 10.9.0.1")

	n.expectRefusal(outsider, primary.nodePort())
	n.expectRefusal(outsider, entry.nodePort())
	n.expectRefusal(primary.ns, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), testNodePort))
}

func TestAddressExposesOnlyItsPorts(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	h.forward(h.request(true, h.ownServer()))

	n.open(n.client, serviceAddr, "h1 10.9.0.9")
	n.open(h.ns, serviceAddr, "h1 10.9.0.1") // not from the service's address, which may leave this host

	n.expectRefusal(n.machine(8), serviceAddr)
	n.expectRefusal(n.client, netip.AddrPortFrom(serviceIP, serverPort))
	n.expectRefusal(n.client, netip.AddrPortFrom(serviceIP, testNodePort))
}

func TestServiceReachesAMemberWithItsOwnAddress(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	far := h.secondNetwork()
	h.start(byEvents())
	server, neighbor := h.connect(n.member(130)), h.connect(n.member(131))
	n.serve(server.ns, "member")
	request := h.request(true, Backend{At: netip.AddrPortFrom(server.IP, serverPort)})
	request.Services[0].Allow = append(request.Services[0].Allow, netip.MustParsePrefix("192.0.2.0/24"))
	h.forward(request)

	n.open(n.client, serviceAddr, "member 10.9.0.9")
	n.open(far, netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), testNodePort), "member 192.0.2.2")
	n.open(neighbor.ns, serviceAddr, "member 10.9.0.131")
	n.open(server.ns, serviceAddr, "member 10.9.0.1")
	n.open(h.ns, serviceAddr, "member 10.9.0.1")

	h.forward(ForwardRequest{})
	h.awaitHealthy(server, neighbor)
}

func TestServiceDoesNotMakeTheHostARouter(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	primary, entry := n.forwardingHost(1), n.forwardingHost(2)
	far := entry.secondNetwork()
	n.run(n.client, "ip route add 192.0.2.0/24 via 10.9.0.2")
	primary.forward(primary.request(true, primary.ownServer()))
	request := entry.request(false, primary.asHop())
	request.Services[0].Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.2/32")}
	entry.forward(request)

	n.open(far, netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), testNodePort), "h1 10.9.0.2")
	if err := dial(n.client, netip.MustParseAddr("192.0.2.2")); err == nil {
		t.Error("the host forwards other connections between its networks")
	}

	n.run(entry.ns, "echo 1 >/proc/sys/net/ipv4/ip_forward")
	waittest.Until(t, "the host routes, as its operator wants", func() error { return dial(n.client, netip.MustParseAddr("192.0.2.2")) })
}

func TestNodePortResetsOnlyTheClientsOfADeadPrimary(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	old, entry := n.forwardingHost(1), n.forwardingHost(2)
	old.forward(old.request(false, old.ownServer()))
	entry.forward(entry.request(false, old.asHop()))
	successor := entry.ownServer()
	remote, local := n.open(n.client, entry.nodePort(), "h1 10.9.0.2"), n.open(entry.ns, entry.nodePort(), "h1 10.9.0.2")
	direct := n.open(n.client, successor.At, "h2 10.9.0.9")

	// While the primary is only in doubt, new connections are refused and existing ones work.
	draining := old.asHop()
	draining.Draining = true
	entry.forward(entry.request(false, draining))
	n.expectRefusal(n.client, entry.nodePort())
	n.expectRefusal(entry.ns, entry.nodePort())
	n.expect(remote, "h1 10.9.0.2")

	old.unplug()
	entry.forward(entry.request(false, successor))
	n.expectReset(remote)
	n.expectReset(local)
	n.open(n.client, entry.nodePort(), "h2 10.9.0.9")
	n.expect(direct, "h2 10.9.0.9")
}

// watchConnections follows the connections to the service's address on h. It returns a function that waits for n of them.
func (h *forwardingHost) watchConnections() func(n int) []Connection {
	var mu sync.Mutex
	var known []Connection
	started := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	h.t.Cleanup(func() { cancel(); wg.Wait() })
	start := sync.OnceFunc(func() { close(started) })
	wg.Go(func() {
		defer start()
		err := Inside(h.ns, func() error {
			return WatchConnections(ctx, []netip.Addr{serviceIP}, func(update ConnectionUpdate) error {
				defer start()
				mu.Lock()
				defer mu.Unlock()
				if update.Complete && known != nil {
					return nil // new connections must arrive as events
				}
				known = append(known, update.Connections...)
				return nil
			})
		})
		if err != nil {
			h.t.Error(err)
		}
	})
	<-started

	return func(n int) (got []Connection) {
		waittest.Until(h.t, "the connections are reported", func() error {
			mu.Lock()
			defer mu.Unlock()
			if got = slices.Clone(known); len(got) != n {
				return fmt.Errorf("got %v, want %d connections", got, n)
			}
			return nil
		})
		return got
	}
}

// clientBehindNAT returns a namespace whose connections the client's host masquerades, as it would those of a container.
func (n *lan) clientBehindNAT() *os.File {
	container := n.namespace()
	n.run(n.client, "ip link add eth1 up type veth peer name eth0 netns "+pathOf(container)+`; ip address add 172.17.0.1/24 dev eth1
		echo 1 >/proc/sys/net/ipv4/ip_forward
		nft 'add table nat; add chain nat out { type nat hook postrouting priority 100; }; add rule nat out oifname eth0 masquerade'`)
	n.run(container, "ip link set eth0 up; ip address add 172.17.0.2/24 dev eth0; ip route add default via 172.17.0.1")
	return container
}

// A tickle in the middle of a handshake would leave about half of these connections hanging, so the test opens many.
func TestClientsThatAreStillConnectingReachTheSuccessor(t *testing.T) {
	t.Parallel()
	const clients = 24
	n := newLAN(t)
	old, entry, container := n.forwardingHost(1), n.forwardingHost(2), n.clientBehindNAT()
	old.forward(old.request(false, old.ownServer()))
	entry.forward(entry.request(false, old.asHop()))
	established := n.open(container, entry.nodePort(), "h1 10.9.0.2")

	// An unplugged host would fail ARP, which ends the attempts early.
	n.run(old.ns, "nft 'add table silent; add chain silent in { type filter hook prerouting priority raw; policy drop; }'")
	sessions, errs := make([]session, clients), make([]error, clients)
	var dialing sync.WaitGroup
	for i := range clients {
		dialing.Go(func() { sessions[i], errs[i] = n.tryOpen(container, entry.nodePort(), waittest.Patience) })
	}
	defer dialing.Wait()
	waittest.Until(t, "all attempts are forwarded", func() error {
		return Inside(entry.ns, func() error {
			flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
			forwarded := xslices.Filter(flows, func(flow *netlink.ConntrackFlow) bool { return flow.Forward.DstPort == testNodePort })
			if err == nil && len(forwarded) <= clients {
				err = fmt.Errorf("got %d tracked connections, want %d", len(forwarded), clients+1)
			}
			return err
		})
	})

	entry.forward(entry.request(false, entry.ownServer()))
	n.expectReset(established)
	dialing.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	for _, s := range sessions {
		n.expect(s, "h2 10.9.0.9")
	}
}

func TestNewHolderResetsTheClientsOfADeadOne(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	old, next := n.forwardingHost(1), n.forwardingHost(2)
	old.forward(old.request(true, old.ownServer()))
	next.forward(next.request(false, old.asHop()))

	container := n.clientBehindNAT()
	earlier := n.open(n.client, serviceAddr, "h1 10.9.0.9")
	await := old.watchConnections()
	behindNAT, onNextHolder := n.open(container, serviceAddr, "h1 10.9.0.9"), n.open(next.ns, serviceAddr, "h1 10.9.0.2")
	n.open(n.client, old.nodePort(), "h1 10.9.0.9") // this connection is not to the address

	takeover := next.request(true, next.ownServer())
	takeover.Inherited = await(3)
	old.unplug()
	next.forward(takeover)
	for _, s := range []session{earlier, behindNAT, onNextHolder} {
		n.expectReset(s)
	}
	n.open(n.client, serviceAddr, "h2 10.9.0.9")
}

func TestInheritedConnectionsMustBelongToTheService(t *testing.T) {
	t.Parallel()
	var w forwarderWork
	w.state.Forwarding = (&forwardingHost{number: 1}).request(true).Forwarding
	client := netip.AddrPortFrom(lanIP(9), 40000)
	w.inherit([]Connection{
		{client, serviceAddr},
		{client, netip.AddrPortFrom(serviceIP, 22)},
		{client, netip.AddrPortFrom(lanIP(1), testNodePort)},
		{netip.AddrPortFrom(lanIP(8), 40000), serviceAddr},
	})
	want := []tickle{tickleClient(Connection{client, serviceAddr})}
	if len(w.batches) != 1 || !slices.Equal(w.batches[0].tickles, want) {
		t.Errorf("got the batches %v, want one with %v", w.batches, want)
	}
}

func TestFormerHolderYieldsWithoutAProcess(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	old, next := n.forwardingHost(1), n.forwardingHost(2)
	n.listen(old.ns)
	old.forward(old.request(true, old.ownServer()))
	old.stop()

	// The former holder answers the probe. It is known as a node from the cluster's own traffic.
	waittest.Until(t, "the nodes reach each other", func() error { return dial(next.ns, lanIP(1)) })
	next.forward(next.request(true, next.ownServer()))
	n.open(n.client, serviceAddr, "h2 10.9.0.9")

	waittest.Until(t, "only the new holder answers", func() error {
		next.plug()
		next.forward(next.request(true, Backend{At: netip.AddrPortFrom(lanIP(2), serverPort)}))
		next.unplug()
		if mac := n.answerer(); mac != "" {
			return fmt.Errorf("%s answers", mac)
		}
		return nil
	})

	// A holder that may announce takes the address back.
	old.forward(old.request(true, Backend{At: netip.AddrPortFrom(lanIP(1), serverPort)}))
	if got := n.run(old.ns, "nft list set arp "+old.forwarder.name+" "+yieldedSet); strings.Contains(got, serviceIP.String()) {
		t.Errorf("the holder still yields after its own announcement: %s", got)
	}
}

func TestReturningHolderEndsAbandonedSessions(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	server := n.serve(h.ns, "h1")
	request := h.request(true, Backend{At: netip.AddrPortFrom(lanIP(1), serverPort)})
	h.forward(request)
	abandoned, intact := n.open(n.client, serviceAddr, "h1 10.9.0.9"), n.open(n.client, serviceAddr, "h1 10.9.0.9")

	// The client's reset is lost, like one that it sends to an interim holder.
	n.run(h.ns, "nft 'add table raw; add chain raw in { type filter hook prerouting priority -300; }; add rule raw in tcp flags rst counter drop'")
	if err := abandoned.Conn.(*net.TCPConn).SetLinger(0); err != nil {
		t.Fatal(err)
	}
	abandoned.Close()
	n.expect(intact, "h1 10.9.0.9")
	n.run(h.ns, "nft delete table raw")

	request = h.request(true, request.Services[0].Ports[0].Backends...)
	request.Services[0].Moves = 2
	h.forward(request)
	waittest.Until(t, "the server has only the intact session", func() error {
		if open := server.count(0); open != 1 {
			return fmt.Errorf("the server has %d sessions", open)
		}
		return nil
	})
	n.expect(intact, "h1 10.9.0.9")
}

func TestAddressOfAnotherDeviceIsNotTaken(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h, printer := n.forwardingHost(1), n.machine(8)
	n.run(printer, "ip address add 10.9.0.250/24 dev eth0")
	request := h.request(true, h.ownServer())
	waittest.Until(t, "the device answers", func() error {
		if n.answerer() == "" {
			return fmt.Errorf("no answer for %s", serviceIP)
		}
		return nil
	})

	h.set(request)
	h.awaitFault("cannot take the service address 10.9.0.250: the device with MAC address 02:aa:00:00:00:08")
	n.open(n.client, h.nodePort(), "h1 10.9.0.9")

	n.run(printer, "ip address del 10.9.0.250/24 dev eth0")
	h.awaitHealthy()
	h.forward(request)
	n.open(n.client, serviceAddr, "h1 10.9.0.9")
}

func TestNewConnectionsWaitForATargetUntilTheDeadline(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	n := newLAN(t)
	h, stranger := n.forwardingHost(1), n.machine(8)
	waitWith := func(b Backend) {
		request := h.request(true, b)
		request.Services[0].Waits = true
		h.forward(request)
	}
	server := h.ownServer()
	waitWith(server)
	existing := n.open(n.client, h.nodePort(), "h1 10.9.0.9")

	server.Draining = true
	began := time.Now()
	waitWith(server)
	n.expect(existing, "h1 10.9.0.9")
	n.expectRefusal(stranger, h.nodePort())

	var clients sync.WaitGroup
	for name, from := range map[string]*os.File{"another host": n.client, "the same host": h.ns} {
		clients.Go(func() {
			_, err := n.tryOpen(from, h.nodePort(), waittest.Patience)
			if took := time.Since(began); !errors.Is(err, unix.ECONNREFUSED) || took < maxWait {
				t.Errorf("a client on %s got the error %v after %s, want a refusal after %s", name, err, took, maxWait)
			}
		})
	}
	clients.Wait()
}

func TestRetiredEpochGetsNoConnections(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	first := h.ownServer()
	h.forward(h.request(true, first))
	s := n.open(n.client, serviceAddr, "h1 10.9.0.9")

	h.must(h.ns, func() error { return h.forwarder.Retire(first.Member, first.Epoch) })
	n.expectRefusal(n.client, serviceAddr)
	n.expectReset(s)

	h.forward(h.request(true, first)) // a request from an outdated View
	n.expectRefusal(n.client, h.nodePort())

	second := first
	second.Epoch++
	h.forward(h.request(true, second))
	n.open(n.client, h.nodePort(), "h1 10.9.0.9")
}

func TestRulesChangeWhileTheKeepersDiskHangs(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	primary := h.ownServer()
	h.forward(h.request(true, primary))
	s := n.open(n.client, h.nodePort(), "h1 10.9.0.9")

	h.savedMu.Lock()
	resumeDisk := sync.OnceFunc(h.savedMu.Unlock)
	defer resumeDisk()
	h.set(h.request(true))
	n.expectRefusal(n.client, h.nodePort())
	n.expectReset(s)

	// The overdue write has an older state than this one.
	primary.Epoch++
	latest := h.request(true, primary)
	h.set(latest)
	n.open(n.client, h.nodePort(), "h1 10.9.0.9")

	resumeDisk()
	waittest.Until(t, "the latest state is saved", func() error {
		h.savedMu.Lock()
		defer h.savedMu.Unlock()
		if !reflect.DeepEqual(h.saved.Forwarding, latest.Forwarding) {
			return fmt.Errorf("got %+v, want %+v", h.saved.Forwarding, latest.Forwarding)
		}
		return nil
	})
}

func TestConnectionsSurviveChangesAndANewKeeper(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h, other := n.forwardingHost(1), n.machine(8)
	backend := h.ownServer()
	h.forward(h.request(true, backend))
	kept := n.open(n.client, serviceAddr, "h1 10.9.0.9")

	wider := h.request(true, backend)
	wider.Services[0].Allow = []netip.Prefix{netip.MustParsePrefix("10.9.0.8/31")}
	h.forward(wider)
	admitted := n.open(other, serviceAddr, "h1 10.9.0.8")

	h.stop()
	n.expect(kept, "h1 10.9.0.9")
	h.startForwarder(&h.saved)
	h.forward(h.request(true, backend))
	n.expectReset(admitted)
	n.expect(kept, "h1 10.9.0.9")
}

func TestForwarderRepairsTheHost(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]string{
		"the rules are flushed":  "nft flush ruleset",
		"a chain is emptied":     "nft flush chain ip TABLE prerouting",
		"the table is dormant":   "nft 'add table ip TABLE { flags dormant; }'",
		"the address is deleted": "ip address del 10.9.0.250/32 dev eth0",
		"forwarding is disabled": "echo 0 >/proc/sys/net/ipv4/conf/eth0/forwarding",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newLAN(t)
			h, server := n.forwardingHost(1), n.machine(2)
			n.serve(server, "h2")
			h.forward(h.request(true, Backend{At: netip.AddrPortFrom(lanIP(2), serverPort), Remote: true}))

			// The next keeper repairs the host without a request.
			h.stop()
			h.startForwarder(&h.saved)
			describe := "nft list ruleset; ip -4 address show eth0; cat /proc/sys/net/ipv4/conf/eth0/forwarding"
			want := n.run(h.ns, describe)
			n.run(h.ns, strings.ReplaceAll(damage, "TABLE", h.forwarder.name))
			waittest.Until(t, "the host is repaired", func() error {
				got := n.run(h.ns, describe)
				if !slices.Equal(slices.Sorted(strings.Lines(got)), slices.Sorted(strings.Lines(want))) {
					return fmt.Errorf("got %s\nwant %s", got, want)
				}
				return nil
			})
			n.open(n.client, serviceAddr, "h2 10.9.0.1")
		})
	}
}

func TestIntactRulesAreNotReplaced(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	request := h.request(true, h.ownServer(), Backend{At: netip.AddrPortFrom(lanIP(2), serverPort), Remote: true})
	h.forward(request)
	before := n.run(h.ns, "nft --handle list ruleset")

	h.must(h.ns, func() error { h.forwarder.pass(time.Now(), nil); return nil })
	h.forward(request)
	if after := n.run(h.ns, "nft --handle list ruleset"); after != before {
		t.Errorf("the rules have changed from\n%s\nto\n%s", before, after)
	}
}

func TestDeletedServiceLeavesNothing(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	const describe = "nft list ruleset; ip -4 address; ip -4 route show table all; cat /proc/sys/net/ipv4/conf/*/forwarding"
	n.listen(h.ns)
	waittest.Until(t, "the link is up", func() error { return dial(n.client, lanIP(1)) })
	want := n.run(h.ns, describe)
	h.forward(h.request(true, h.ownServer()))
	sessions := []session{n.open(n.client, serviceAddr, "h1 10.9.0.9"), n.open(n.client, h.nodePort(), "h1 10.9.0.9")}

	h.forward(ForwardRequest{})
	for _, s := range sessions {
		n.expectReset(s)
	}
	waittest.Until(t, "the host is as before", func() error {
		if got := n.run(h.ns, describe); strings.ReplaceAll(got, "UNKNOWN", "UP") != strings.ReplaceAll(want, "UNKNOWN", "UP") {
			return fmt.Errorf("got %s\nwant %s", got, want)
		}
		return nil
	})
}

func TestConnectionsAreSpreadOverTheTargets(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	backends := []Backend{h.ownServer()}
	for number := 2; number <= 4; number++ {
		n.serve(n.machine(number), fmt.Sprint("h", number))
		backends = append(backends, Backend{At: netip.AddrPortFrom(lanIP(number), serverPort), Remote: true, Draining: number == 4})
	}
	h.forward(h.request(true, backends...))

	answers := map[string]int{}
	for range 100 { // a target is missed with a probability of 1e-17
		s, err := n.tryOpen(n.client, serviceAddr, waittest.Patience)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := s.ask()
		if err != nil {
			t.Fatal(err)
		}
		answers[answer]++
	}
	if len(answers) != 3 || answers["h1 10.9.0.9"]*answers["h2 10.9.0.1"]*answers["h3 10.9.0.1"] == 0 {
		t.Errorf("got the answers %v, want some from each of h1, h2 and h3", answers)
	}
}

func TestLongThousandsOfRulesFitInOneTransaction(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	request := h.request(true, h.ownServer())
	for i := range 200 {
		port := ServicePort{NodePort: uint16(31000 + i)}
		for number := 100; number < 105; number++ {
			port.Backends = append(port.Backends, Backend{At: netip.AddrPortFrom(lanIP(number), serverPort), Remote: true})
		}
		request.Services = append(request.Services, Service{Name: fmt.Sprint("default/s", i), Ports: []ServicePort{port}})
	}
	h.forward(request)
	n.open(n.client, serviceAddr, "h1 10.9.0.9")
}

func TestObstaclesOfAServiceAreReported(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	primary, entry := n.forwardingHost(1), n.forwardingHost(2)
	primary.forward(primary.request(true, primary.ownServer()))
	entry.forward(entry.request(false, primary.asHop()))

	n.run(entry.ns, "nft 'add table inet filter; add chain inet filter forward { type filter hook forward priority 0; policy drop; }'")
	fault := entry.awaitFault("the firewall drops connections to service default/db in chain forward of table inet filter")
	n.run(entry.ns, fault.Command)
	entry.awaitHealthy()
	n.open(n.client, entry.nodePort(), "h1 10.9.0.2")

	var l net.Listener
	n.must(entry.ns, func() (err error) { l, err = net.Listen("tcp", fmt.Sprint(":", testNodePort)); return err })
	defer l.Close()
	n.run(entry.ns, "nft delete table inet filter") // any change causes a check
	entry.awaitFault("another program listens on port 30432, but its connections go to service default/db")
}
