package network

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"supd/supervisor/test/waittest"
)

// clusterIP is a host's address in a network that carries only the cluster's own traffic.
func clusterIP(number int) netip.Addr { return netip.AddrFrom4([4]byte{10, 8, 0, byte(number)}) }

// joinSeparately connects hosts 1 and 2 by a second network.
func (n *lan) joinSeparately(first, second *forwardingHost) {
	n.run(first.ns, "ip link add eth1 up type veth peer name eth1 netns "+pathOf(second.ns)+"; ip address add 10.8.0.1/24 dev eth1")
	n.run(second.ns, "ip link set eth1 up; ip address add 10.8.0.2/24 dev eth1")
}

// separateRequest is request for nodes that are known by their addresses in the second network.
func (h *forwardingHost) separateRequest(moves uint64, backends ...Backend) ForwardRequest {
	request := h.request(true, backends...)
	request.Source, request.Nodes = clusterIP(h.number), []netip.Addr{clusterIP(1), clusterIP(2)}
	request.Services[0].Moves = moves
	return request
}

func TestFormerHolderInAnotherNetworkDoesNotBlockATakeover(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	old, next := n.forwardingHost(1), n.forwardingHost(2)
	n.joinSeparately(old, next)
	old.forward(old.separateRequest(1, old.ownServer()))
	old.stop()
	n.open(n.client, serviceAddr, "h1 10.9.0.9")

	next.forward(next.separateRequest(2, next.ownServer()))
	n.open(n.client, serviceAddr, "h2 10.9.0.9")
}

func TestRemoteMemberIsReachedFromThePoolsNetwork(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	entry, other := n.forwardingHost(1), n.forwardingHost(2)
	n.joinSeparately(entry, other)
	for _, h := range []*forwardingHost{entry, other} {
		n.run(h.ns, "echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter")
	}
	other.start(byEvents())
	member := other.connect(n.member(130))
	n.serve(member.ns, "member")

	entry.forward(entry.separateRequest(1, Backend{At: netip.AddrPortFrom(member.IP, serverPort), Remote: true}))
	n.open(n.client, serviceAddr, "member 10.9.0.1")
}

// bridgeUplink moves the host's address to a bridge with br_netfilter, and returns a guest at 10.9.0.20 on that bridge.
func (h *forwardingHost) bridgeUplink() *os.File {
	h.t.Helper()
	const setting = "/proc/sys/net/bridge/bridge-nf-call-iptables"
	if h.run(h.ns, "test ! -e "+setting+" || echo 1 | tee "+setting) == "" {
		h.t.Skip("needs the kernel module br_netfilter")
	}

	guest := h.namespace()
	h.run(h.ns, fmt.Sprintf(`ip link add br0 up type bridge; ip address flush dev eth0; ip link set eth0 master br0; ip address add %s/24 dev br0
		ip link add tap0 up master br0 type veth peer name eth0 netns %s`, lanIP(h.number), pathOf(guest)))
	h.run(guest, "ip link set eth0 up; ip address add 10.9.0.20/24 dev eth0")
	return guest
}

func TestGuestsOnABridgeKeepTheirNetwork(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	n.serve(h.bridgeUplink(), "guest")
	s := n.open(n.client, netip.AddrPortFrom(lanIP(20), serverPort), "guest 10.9.0.9")

	h.forward(h.request(true, h.ownServer()))
	n.open(n.client, serviceAddr, "h1 10.9.0.9")
	n.expect(s, "guest 10.9.0.9")
}

func TestBridgeThatDropsForwardedConnectionsIsReported(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	primary, entry := n.forwardingHost(1), n.forwardingHost(2)
	entry.bridgeUplink()
	primary.forward(primary.request(true, primary.ownServer()))
	entry.forward(entry.request(false, primary.asHop()))

	fault := entry.awaitFault("bridge br0 drops the services' connections")
	n.run(entry.ns, fault.Command)
	n.open(n.client, entry.nodePort(), "h1 10.9.0.2")
	entry.awaitHealthy()
}

func TestAlmostFullTrackingTableIsReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		used, limit string
		reported    bool
	}{
		{"899", "1000", false},
		{"900", "1000", true},
		{"900", "0", false}, // the table has no limit
	} {
		values := map[string]string{"netfilter/nf_conntrack_count": c.used, "netfilter/nf_conntrack_max": c.limit}
		err := checkTracking(func(name string) (string, error) { return values[name], nil })
		if (err != nil) != c.reported {
			t.Errorf("%s of %s entries: got the error %v, want a report: %t", c.used, c.limit, err, c.reported)
		}
	}
}

func TestClientsOfARebootedBackendAreReset(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	old, entry := n.forwardingHost(1), n.forwardingHost(2)
	old.forward(old.request(false, old.ownServer()))
	hop := old.asHop()
	hop.Epoch = 1
	entry.forward(entry.request(false, hop))
	remote, local := n.open(n.client, entry.nodePort(), "h1 10.9.0.2"), n.open(entry.ns, entry.nodePort(), "h1 10.9.0.2")

	// The host returns with the same addresses, but without its connections.
	n.run(n.hub, "ip link delete v1")
	rebooted := n.forwardingHost(1)
	rebooted.forward(rebooted.request(false, rebooted.ownServer()))
	early := n.open(n.client, entry.nodePort(), "h1 10.9.0.2")

	hop.Epoch++
	entry.forward(entry.request(false, hop))
	n.expectReset(remote)
	n.expectReset(local)
	n.expect(early, "h1 10.9.0.2")
}

func TestFollowerResetsTheClientsOfARebootedHolder(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	old, follower := n.forwardingHost(1), n.forwardingHost(2)
	old.forward(old.request(true, old.ownServer()))
	following := follower.request(false, old.asHop())
	follower.forward(following)
	await := old.watchConnections()
	remote, local := n.open(n.client, serviceAddr, "h1 10.9.0.9"), n.open(follower.ns, serviceAddr, "h1 10.9.0.2")
	following.Inherited = await(2)

	n.run(n.hub, "ip link delete v1")
	rebooted := n.forwardingHost(1)
	rebooted.forward(rebooted.request(true, rebooted.ownServer()))

	follower.forward(following)
	n.expectReset(remote)
	n.expectReset(local)
}

func TestClientsAreResetWhenTheHostGetsAnotherAddress(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	n.serve(n.machine(2), "h2")
	request := h.request(true, Backend{At: netip.AddrPortFrom(lanIP(2), serverPort), Remote: true})
	h.forward(request)
	s := n.open(n.client, serviceAddr, "h2 10.9.0.1")

	n.run(h.ns, "ip address del 10.9.0.1/24 dev eth0; ip address add 10.9.0.3/24 dev eth0")
	request.Source = lanIP(3)
	h.forward(request)
	n.open(n.client, serviceAddr, "h2 10.9.0.3")
	n.expectReset(s)
}

func TestAddressFollowsTheHostToAnotherInterface(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	h.forward(h.request(true, h.ownServer()))

	n.run(h.ns, "ip link add br0 up type bridge; ip address del 10.9.0.1/24 dev eth0; ip link set eth0 master br0; ip address add 10.9.0.1/24 dev br0")
	waittest.Until(t, "the address is on the bridge", func() error {
		if got := n.run(h.ns, "ip -brief address show to 10.9.0.250"); !strings.HasPrefix(got, "br0 ") {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

func TestFinishedConnectionsAreLeftToExpire(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h, other := n.forwardingHost(1), n.machine(2)

	// The server closes first, so that the client can use its port again.
	var l net.Listener
	n.must(other, func() (err error) { l, err = net.Listen("tcp4", ":0"); return err })
	defer l.Close()
	h.forward(h.request(true, Backend{At: netip.AddrPortFrom(lanIP(2), l.Addr().(*net.TCPAddr).AddrPort().Port()), Remote: true}))
	first, err := n.tryOpen(n.client, serviceAddr, waittest.Patience)
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	accepted.Close()
	if _, err := first.lines.ReadByte(); !errors.Is(err, io.EOF) {
		t.Fatalf("got the error %v, want the end of the connection", err)
	}
	first.Close()

	hasFinished := func() error {
		return Inside(h.ns, func() error {
			flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
			finished := func(flow *netlink.ConntrackFlow) bool { c, _ := tcpConnection(flow); return c.finished }
			if err == nil && !slices.ContainsFunc(flows, finished) {
				err = fmt.Errorf("got the entries %v, want a finished connection", flows)
			}
			return err
		})
	}
	waittest.Until(t, "the connection has finished", hasFinished)
	h.forward(h.request(true, h.ownServer()))
	if err := hasFinished(); err != nil {
		t.Fatal(err)
	}

	// The entry does not lead a client with the same port to the former backend.
	var again net.Conn
	dialer := net.Dialer{LocalAddr: first.LocalAddr(), Timeout: waittest.Patience}
	waittest.Until(t, "the client connects from the same port", func() error {
		return Inside(n.client, func() (err error) { again, err = dialer.Dial("tcp", serviceAddr.String()); return err })
	})
	defer again.Close()
	if err := again.SetDeadline(time.Now().Add(waittest.Patience)); err != nil {
		t.Fatal(err)
	}
	n.expect(session{again, bufio.NewReader(again)}, "h1 10.9.0.9")
}

func TestHolderDoesNotYieldToItsOwnSecondInterface(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h := n.forwardingHost(1)
	n.run(n.hub, "ip link add second up master br0 type veth peer name eth1 netns "+pathOf(h.ns))
	n.run(h.ns, "ip link set eth1 up; ip address add 10.9.0.11/24 dev eth1 noprefixroute; ip route add 10.9.0.9 dev eth1")
	n.run(h.ns, "echo 0 >/proc/sys/net/ipv4/conf/eth0/rp_filter")
	h.forward(h.request(true, h.ownServer()))

	// The host asks for the client on its second interface, with the service's address as the sender.
	n.run(n.client, "ip neighbor replace 10.9.0.250 lladdr 02:aa:00:00:00:01 dev eth0")
	n.open(n.client, serviceAddr, "h1 10.9.0.9")
	if got := n.run(h.ns, "nft list set arp "+h.forwarder.name+" "+yieldedSet); strings.Contains(got, serviceIP.String()) {
		t.Errorf("the holder has yielded to itself: %s", got)
	}
}
