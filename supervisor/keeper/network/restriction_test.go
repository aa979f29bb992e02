package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

func prefixes(texts ...string) []netip.Prefix { return xslices.Map(texts, netip.MustParsePrefix) }

// restrictedServer is a server in one of the two network modes, on a host that has another network.
type restrictedServer struct {
	*forwardingHost
	server *testServer
	ns     *os.File
	ips    []netip.Addr
	set    RestrictedSet
	far    *os.File
}

// inBothModes runs a test for a member with its own address, and for one that shares the host's.
func inBothModes(t *testing.T, test func(*testing.T, *restrictedServer)) {
	for _, mode := range []string{"Pool", "Node"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			h := newLAN(t).forwardingHost(1)
			s := &restrictedServer{forwardingHost: h, set: RestrictedSet{Name: "default/db"}, far: h.secondNetwork()}
			h.start(byEvents())
			ports := []Port{{Number: serverPort}, {Number: serverPort, UDP: true}}

			if mode == "Pool" {
				m := h.connect(h.member(130))
				h.awaitHealthy(m)
				s.ns, s.ips = m.ns, m.ips()
				s.set.Members = xslices.Map(s.ips, func(ip netip.Addr) Endpoint { return Endpoint{IP: ip, Ports: ports} })
			} else {
				s.ns, s.ips = h.ns, []netip.Addr{lanIP(1), netip.MustParseAddr("fd09::1")}
				s.set.HostPorts = ports
				h.listen(h.ns)
			}
			s.server = h.serve(s.ns, "db")
			test(t, s)
		})
	}
}

// restricted returns a request without services. Machine 2 is a node.
func (s *restrictedServer) restricted(allow ...string) ForwardRequest {
	set := s.set
	set.Allow = prefixes(allow...)
	cluster := prefixes("10.9.0.128/25", "fd09::5:0/112", "10.9.0.1/32", "10.9.0.2/32", "fd09::2/128")
	return ForwardRequest{Forwarding: Forwarding{Restrictions: Restrictions{Cluster: cluster, Sets: []RestrictedSet{set}}}}
}

func (s *restrictedServer) at(family int) netip.AddrPort {
	return netip.AddrPortFrom(s.ips[family], serverPort)
}

const overIPv4, overIPv6 = 0, 1

// expectAdmitted connects over both families.
func (s *restrictedServer) expectAdmitted(from *os.File) {
	s.t.Helper()
	for family := range s.ips {
		session, err := s.tryOpen(from, s.at(family), waittest.Patience)
		if err == nil {
			_, err = session.ask()
		}
		if err != nil {
			s.t.Fatalf("the connection to %s failed: %v", s.at(family), err)
		}
	}
}

func (s *restrictedServer) expectRefused(from *os.File) {
	s.t.Helper()
	s.expectRefusal(from, s.at(overIPv4))
	s.expectRefusal(from, s.at(overIPv6))
}

func (s *restrictedServer) awaitSessions(want int) {
	s.t.Helper()
	waittest.Until(s.t, "the server has closed the other sessions", func() error {
		if got := s.server.count(0); got != want {
			return fmt.Errorf("it has %d, want %d", got, want)
		}
		return nil
	})
}

func TestOnlyAllowedClientsNodesAndMembersReachAMember(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, s *restrictedServer) {
		node, outsider, neighbor := s.machine(2), s.machine(8), s.connect(s.member(131))
		s.run(s.forwardingHost.ns, "echo 1 >/proc/sys/net/ipv4/ip_forward")
		s.awaitHealthy(neighbor)
		waittest.Until(t, "the other network reaches the server", func() error { return dial(s.far, s.ips[overIPv4]) })
		s.forward(s.restricted("10.9.0.9/32", "fd09::9/128"))

		for _, admitted := range []*os.File{s.client, node, neighbor.ns, s.forwardingHost.ns, s.ns} {
			s.expectAdmitted(admitted)
		}
		s.expectRefused(outsider)
		s.expectRefusal(s.far, s.at(overIPv4))

		hasOwnAddress := len(s.set.Members) > 0
		if err := dial(outsider, s.ips[overIPv4]); errors.Is(err, unix.ECONNREFUSED) != hasOwnAddress {
			t.Errorf("an undeclared port: got the error %v, want a refusal only at a member's own address", err)
		}
		if !hasOwnAddress {
			s.expectRefusal(s.far, netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), serverPort))
		}

		s.forward(s.restricted("0.0.0.0/0"))
		s.open(outsider, s.at(overIPv4), "db 10.9.0.8")
		s.expectRefusal(outsider, s.at(overIPv6))

		s.forward(ForwardRequest{})
		s.expectAdmitted(outsider)
	})
}

func TestRestrictedMemberGetsOnlyTheDatagramsOfItsClients(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, s *restrictedServer) {
		listen := func(ns *os.File) (c *net.UDPConn) {
			s.must(ns, func() (err error) { c, err = net.ListenUDP("udp4", &net.UDPAddr{Port: serverPort}); return err })
			t.Cleanup(func() { c.Close() })
			if err := c.SetDeadline(time.Now().Add(waittest.Patience)); err != nil {
				t.Fatal(err)
			}
			return c
		}
		send := func(c *net.UDPConn, to netip.AddrPort) {
			if _, err := c.WriteToUDPAddrPort([]byte("x"), to); err != nil {
				t.Fatal(err)
			}
		}
		expectFrom := func(c *net.UDPConn, want netip.Addr) {
			t.Helper()
			if _, from, err := c.ReadFromUDPAddrPort(make([]byte, 1)); err != nil || from.Addr() != want {
				t.Fatalf("got a datagram from %s (error %v), want one from %s", from, err, want)
			}
		}
		stranger := s.machine(8)
		server, client, outsider := listen(s.ns), listen(s.client), listen(stranger)
		s.forward(s.restricted("10.9.0.9/32"))

		s.expectRefusal(stranger, s.at(overIPv4)) // its datagram then need not wait for ARP
		send(outsider, s.at(overIPv4))
		send(client, s.at(overIPv4))
		expectFrom(server, lanIP(9))

		send(server, netip.AddrPortFrom(lanIP(8), serverPort))
		expectFrom(outsider, s.ips[overIPv4])
		send(outsider, s.at(overIPv4))
		expectFrom(server, lanIP(8))
	})
}

func TestNarrowerAllowResetsOnlyTheConnectionsThatItRefuses(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, s *restrictedServer) {
		outsider := s.machine(8)
		s.serve(outsider, "bucket")
		outgoing := s.open(s.ns, netip.AddrPortFrom(lanIP(8), serverPort), fmt.Sprint("bucket ", s.ips[overIPv4]))
		s.forward(s.restricted("10.9.0.0/24", "fd09::/64"))
		kept := s.open(s.client, s.at(overIPv4), "db 10.9.0.9")
		idle := s.open(outsider, s.at(overIPv4), "db 10.9.0.8")
		idleIPv6 := s.open(outsider, s.at(overIPv6), "db fd09::8")

		s.forward(s.restricted("10.9.0.9/32"))
		s.expectReset(idle)
		s.awaitSessions(2)
		if _, err := idleIPv6.ask(); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("a request over IPv6 returned the error %v, want a reset", err)
		}
		s.expect(kept, "db 10.9.0.9")
		s.expect(outgoing, fmt.Sprint("bucket ", s.ips[overIPv4]))
	})
}

func TestMemberKeepsItsOwnConnectionThatTheKernelHasNotTracked(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, s *restrictedServer) {
		var l net.Listener
		s.must(s.machine(8), func() (err error) { l, err = net.Listen("tcp4", ":80"); return err })
		defer l.Close()
		outgoing, err := s.tryOpen(s.ns, netip.AddrPortFrom(lanIP(8), 80), waittest.Patience)
		if err != nil {
			t.Fatal(err)
		}
		peer, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer peer.Close()

		s.forward(s.restricted())
		s.must(s.forwardingHost.ns, func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) })
		fmt.Fprintln(peer, "the outside end speaks first")
		if _, err := outgoing.lines.ReadString('\n'); err != nil {
			t.Errorf("the member lost its connection: %v", err)
		}
	})
}

func TestServiceAdmitsItsOwnClientsToARestrictedMember(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, s *restrictedServer) {
		entry, outsider := s.lan.forwardingHost(2), s.machine(8)
		entry.forward(entry.request(false, s.asHop()))
		request := s.request(true, Backend{At: s.at(overIPv4)})
		request.Services[0].Ports[0].Port = serverPort // as in production, where both are 5432
		address := netip.AddrPortFrom(serviceIP, serverPort)
		s.forward(request)
		before := s.open(s.client, address, "db 10.9.0.9")

		request.Restrictions = s.restricted("10.9.0.8/32").Restrictions
		s.forward(request)
		s.expect(before, "db 10.9.0.9")
		s.open(s.client, address, "db 10.9.0.9")
		s.open(s.client, s.nodePort(), "db 10.9.0.9")
		s.open(s.client, entry.nodePort(), "db 10.9.0.2")
		s.open(s.ns, address, "db 10.9.0.1")
		s.expectRefused(s.client)

		s.open(outsider, s.at(overIPv4), "db 10.9.0.8")
		s.expectRefusal(outsider, address)
		s.expectRefusal(outsider, entry.nodePort())
	})
}

func TestRestrictionsOutlastTheKeeperAndTheFirewall(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, s *restrictedServer) {
		host, outsider := s.forwardingHost.ns, s.machine(8)
		s.forward(s.restricted("10.9.0.9/32", "fd09::9/128"))
		kept := s.open(s.client, s.at(overIPv4), "db 10.9.0.9")

		if listed := s.run(host, "nft list ruleset"); !strings.Contains(listed, "ip6 saddr fd09::9") {
			t.Errorf("nft does not show the clients:\n%s", listed)
		}

		s.stop()
		s.run(host, `nft 'add table inet filter
			add chain inet filter early { type filter hook prerouting priority -190; }; add rule inet filter early accept
			add chain inet filter input { type filter hook input priority 0; }; add rule inet filter input accept
			add chain inet filter forward { type filter hook forward priority 0; }; add rule inet filter forward accept'`)
		s.expectRefused(outsider)

		s.run(host, "nft flush ruleset")
		intruder := s.open(outsider, s.at(overIPv4), "db 10.9.0.8")
		s.startForwarder(&s.saved)
		awaitRepair := func() {
			waittest.Until(t, "the rules are back", func() error {
				if _, err := s.tryOpen(outsider, s.at(overIPv4), waittest.Patience); !errors.Is(err, unix.ECONNREFUSED) {
					return fmt.Errorf("got the error %v, want a refusal", err)
				}
				return nil
			})
		}
		awaitRepair()
		if _, err := intruder.ask(); err == nil {
			t.Error("a connection that was opened without the rules still works")
		}

		s.run(host, "nft flush ruleset")
		awaitRepair()
		s.expect(kept, "db 10.9.0.9")
	})
}

func TestRestrictionsThatCannotBeWrittenAreReported(t *testing.T) {
	t.Parallel()
	h := newLAN(t).forwardingHost(1)

	// Only the program that owns a table can replace it.
	owner := exec.Command("nft", "-i")
	commands, err := owner.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	h.must(h.ns, owner.Start)
	release := sync.OnceFunc(func() { commands.Close(); _ = owner.Wait() }) // only its exit matters
	defer release()
	table := h.forwarder.name + "-members"
	fmt.Fprintf(commands, "add table inet %s { flags owner; }\n", table)
	waittest.Until(t, "nft has added the table", func() error {
		return Inside(h.ns, exec.Command("nft", "list", "table", "inet", table).Run)
	})

	set := RestrictedSet{Name: "default/db", HostPorts: []Port{{Number: serverPort}}}
	h.set(ForwardRequest{Forwarding: Forwarding{Restrictions: Restrictions{Sets: []RestrictedSet{set}}}})
	if h.forwarder.RestrictionError() == nil {
		t.Error("the forwarder confirms rules that it could not write")
	}
	h.awaitFault("network.allow of statefulset default/db is not enforced")

	release()
	waittest.Until(t, "the rules are written", h.forwarder.RestrictionError)
}
