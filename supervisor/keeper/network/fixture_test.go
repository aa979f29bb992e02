package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"supd/supervisor/test/waittest"
)

// lan is a switch in its own namespace, and a client at 10.9.0.9.
type lan struct {
	t           testing.TB
	hub, client *os.File
}

func newLAN(t testing.TB) *lan {
	t.Helper()
	if _, err := exec.LookPath("ip"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and the program ip")
	}
	n := &lan{t: t}
	n.hub = n.namespace()
	n.run(n.hub, "echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6; ip link add br0 up type bridge mcast_snooping 0")
	n.client = n.machine(9)
	return n
}

func (n *lan) namespace() *os.File {
	n.t.Helper()
	ns, err := NewNamespace()
	if err != nil {
		n.t.Skipf("needs network namespaces: %v", err)
	}
	n.t.Cleanup(func() { ns.Close() })
	return ns
}

func pathOf(ns *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.Fd()) }

// machine plugs a new machine into port vN. It has the addresses 10.9.0.N and fd09::N.
func (n *lan) machine(number int) *os.File {
	n.t.Helper()
	ns := n.namespace()
	n.run(n.hub, fmt.Sprintf("ip link add v%d up master br0 type veth peer name eth0 address 02:aa:00:00:00:%02[1]d netns %s", number, pathOf(ns)))
	n.run(ns, fmt.Sprintf(`cd /proc/sys/net; echo 0 >ipv4/ip_forward; echo 0 >ipv4/conf/all/rp_filter; echo 0 >ipv6/conf/eth0/accept_dad
		echo 1 >ipv6/conf/eth0/keep_addr_on_down; ip link set lo up; ip link set eth0 up
		ip address add 10.9.0.%d/24 dev eth0; ip address add fd09::%[1]d/64 dev eth0`, number))
	return ns
}

func (n *lan) run(ns *os.File, script string) string {
	n.t.Helper()
	var out []byte
	if err := Inside(ns, func() (err error) { out, err = exec.Command("sh", "-ec", script).CombinedOutput(); return err }); err != nil {
		n.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (n *lan) must(ns *os.File, f func() error) {
	n.t.Helper()
	if err := Inside(ns, f); err != nil {
		n.t.Fatal(err)
	}
}

// dial opens and closes a TCP connection.
func dial(from *os.File, ip netip.Addr) error {
	return Inside(from, func() error {
		c, err := net.DialTimeout("tcp", netip.AddrPortFrom(ip, 80).String(), 200*time.Millisecond)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// listen accepts connections on port 80.
func (n *lan) listen(ns *os.File) {
	n.t.Helper()
	var l net.Listener
	n.must(ns, func() (err error) { l, err = net.Listen("tcp", ":80"); return err })
	n.t.Cleanup(func() { l.Close() })
}

// testHost is a machine with a Host, and that Host's Owner.
type testHost struct {
	*lan
	*Host
	ns *os.File

	mu     sync.Mutex // guards what follows
	faults []Fault
	fenced bool
	denied int // calls of MayClaim while fenced
}

// byEvents is a pace at which only netlink events lead to repairs.
func byEvents() pace {
	const never = 24 * time.Hour
	return pace{settle: 5 * time.Millisecond, burst: 20 * time.Millisecond, patrol: never, ask: never, host: never, firewall: never}
}

// byPatrol adds the periodic checks.
func byPatrol() pace {
	p := byEvents()
	p.patrol, p.ask = 50*time.Millisecond, 50*time.Millisecond
	return p
}

func (n *lan) host(number int) *testHost {
	n.t.Helper()
	h := &testHost{lan: n, Host: NewHost(slog.New(slog.NewTextHandler(n.t.Output(), nil))), ns: n.machine(number)}
	n.run(h.ns, "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding")
	return h
}

// start runs the Host until the test ends or stop is called.
func (h *testHost) start(p pace) (stop func()) {
	h.pace = p
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := Inside(h.ns, func() error { h.Run(ctx, h); return nil }); err != nil {
			h.t.Error(err)
		}
	})
	stop = func() { cancel(); wg.Wait() }
	h.t.Cleanup(stop)
	return stop
}

func (h *testHost) MayClaim(string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fenced {
		h.denied++
	}
	return !h.fenced
}

func (h *testHost) LeaseEnd() time.Duration { return 0 }

// stepper returns a function that runs one pass of Run at the given time. Use it instead of start.
func (h *testHost) stepper(owner Owner) func(now time.Time) {
	r := &reconciler{Host: h.Host, owner: owner, ages: faultAges{}, events: &subscriptions{}}
	return func(now time.Time) {
		h.t.Helper()
		h.must(h.ns, func() error { r.pass(now); return nil })
	}
}

func (h *testHost) Report(faults []Fault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = faults
}

func (h *testHost) reported() []Fault {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.faults
}

// awaitFault waits for a fault with that text in its cause, which cuts off exactly these members.
func (h *testHost) awaitFault(cause string, members ...string) (found Fault) {
	h.t.Helper()
	waittest.Until(h.t, "a fault is reported: "+cause, func() error {
		all := h.reported()
		for _, found = range all {
			if strings.Contains(found.Cause, cause) && slices.Equal(found.Members, members) {
				return nil
			}
		}
		return fmt.Errorf("got %#v", all)
	})
	return found
}

// testMember listens on port 80 of its addresses.
type testMember struct {
	Link
	ns *os.File
}

// member returns web-N with the addresses 10.9.0.N and fd09::5:N. It is not connected yet.
func (n *lan) member(number byte) testMember {
	n.t.Helper()
	m := testMember{ns: n.namespace(), Link: NewLink("test", Address{
		IP: netip.AddrFrom4([4]byte{10, 9, 0, number}), IPv6: netip.MustParseAddr(fmt.Sprintf("fd09::5:%x", number)),
		Gateway: netip.MustParseAddr("169.254.1.1"), Pool: netip.MustParsePrefix("10.9.0.128/25"),
	})}
	m.Member = fmt.Sprint("web-", number)
	n.run(m.ns, "ip link set lo up") // Go checks once, on lo, whether it can listen on IPv6
	n.listen(m.ns)
	return m
}

func (h *testHost) tryConnect(m testMember) error {
	return Inside(h.ns, func() error { return h.Connect(m.Link, m.ns) })
}

func (h *testHost) connect(m testMember) testMember {
	h.t.Helper()
	if err := h.tryConnect(m); err != nil {
		h.t.Fatal(err)
	}
	return m
}

func (h *testHost) disconnect(m testMember) {
	h.t.Helper()
	h.must(h.ns, func() error { return h.Disconnect(m.Link) })
}

// awaitHealthy waits until the client and the host reach the members, and no fault is reported.
func (h *testHost) awaitHealthy(members ...testMember) {
	h.t.Helper()
	waittest.Until(h.t, "the members are reachable", func() (err error) {
		if faults := h.reported(); len(faults) > 0 {
			return fmt.Errorf("%v", faults)
		}
		for _, m := range members {
			for _, ip := range m.ips() {
				err = errors.Join(err, dial(h.client, ip), dial(h.ns, ip))
			}
		}
		return err
	})
}

// secondNetwork gives the host an eth1 in 192.0.2.0/24, and returns a neighbor there that routes 10.9.0.0/24 through the host.
func (h *testHost) secondNetwork() *os.File {
	h.t.Helper()
	far := h.namespace()
	h.run(h.ns, "ip link add eth1 up type veth peer name eth0 netns "+pathOf(far)+"; ip address add 192.0.2.1/24 dev eth1")
	h.run(far, "ip link set lo up; ip link set eth0 up; ip address add 192.0.2.2/24 dev eth0; ip route add 10.9.0.0/24 via 192.0.2.1")
	h.listen(far)
	return far
}

// describeLink lists the settings of an interface of the calling thread's namespace.
func describeLink(name string) ([]string, error) {
	end, err := netlink.LinkByName(name)
	if err != nil {
		return nil, err
	}
	at := end.Attrs()
	out := []string{fmt.Sprint(name, " link ", at.HardwareAddr, at.MTU, at.MasterIndex, at.Flags&net.FlagUp)}
	addresses, addressErr := netlink.AddrList(end, netlink.FAMILY_ALL)
	for _, a := range addresses {
		if ones, bits := a.Mask.Size(); ones == bits {
			out = append(out, fmt.Sprint(name, " address ", a.IPNet))
		}
	}
	routes, routeErr := netlink.RouteList(end, netlink.FAMILY_ALL)
	for _, r := range routes {
		if !r.Dst.IP.IsLinkLocalUnicast() {
			out = append(out, fmt.Sprint(name, " route ", r.Dst, r.Gw))
		}
	}
	known, neighborErr := neighbors(at)
	for _, n := range known {
		if n.State == netlink.NUD_PERMANENT {
			out = append(out, fmt.Sprint(name, " neighbor ", n.IP, n.HardwareAddr))
		}
	}
	return out, errors.Join(addressErr, routeErr, neighborErr)
}

// describe lists what the Host has set up.
func (h *testHost) describe(members ...testMember) (out []string, err error) {
	add := func(lines []string, err error) error { out = append(out, lines...); return err }
	settings := []string{"ipv4/conf/eth0/forwarding", "ipv4/neigh/eth0/proxy_delay", "ipv6/conf/eth0/proxy_ndp", "ipv6/conf/all/proxy_ndp"}
	for _, m := range members {
		settings = append(settings, "ipv4/conf/"+m.Name+"/forwarding", "ipv4/conf/"+m.Name+"/rp_filter", "ipv6/conf/"+m.Name+"/accept_ra")
		err = errors.Join(err, Inside(h.ns, func() error { return add(describeLink(m.Name)) }), Inside(m.ns, func() error { return add(describeLink(memberEnd)) }))
	}
	err = errors.Join(err, Inside(h.ns, func() error {
		answered, err := proxied()
		for _, n := range answered {
			out = append(out, fmt.Sprint("proxy ", n.IP))
		}
		for _, name := range settings {
			value, readErr := sysctl(name)
			err = errors.Join(err, add([]string{name + "=" + value}, readErr))
		}
		chains, listErr := listChains()
		for _, c := range chains {
			rules, readErr := listRules(c.Table, c.Name)
			err = errors.Join(err, add([]string{fmt.Sprint(c.Table.Name, " ", c.Name, " ", dropsByDefault(c), len(rules))}, readErr))
		}
		return errors.Join(err, listErr)
	}))
	slices.Sort(out)
	return out, err
}
