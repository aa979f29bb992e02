package network

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"supd/supervisor/test/waittest"
)

// damage is a change by an administrator or another program. $V, $IP and $IP6 name a member's link and addresses.
type damage struct {
	host, member string
	nftables     func(*nftables.Conn, *nftables.Table)
}

func (h *testHost) inflict(d damage, m testMember) {
	h.t.Helper()
	expand := strings.NewReplacer("$V", m.Name, "$IP6", m.IPv6.String(), "$IP", m.IP.String()).Replace
	h.t.Logf("damage to %s: %+v", m.Member, d)
	switch { // a command fails if earlier damage has removed its object
	case d.host != "":
		h.run(h.ns, "set +e; "+expand(d.host)+"; true")
	case d.member != "":
		h.run(m.ns, "set +e; "+expand(d.member)+"; true")
	default:
		h.must(h.ns, func() error {
			var c nftables.Conn
			d.nftables(&c, c.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: poolTable}))
			return c.Flush()
		})
	}
}

// noisyDamage returns the changes that cause a netlink event.
func noisyDamage() []damage {
	return []damage{
		{host: "ip link set $V down"},
		{host: "ip link set $V down; ip link set $V up"},
		{host: "ip link delete $V"},
		{host: "ip link set $V down; ip link set $V name renamed$$"},
		{host: "ip link set $V address 02:11:22:33:44:55"},
		{host: "ip link set $V mtu 1300"},
		{host: "ip link add br1 type bridge; ip link set $V master br1"},
		{host: "ip address flush dev $V"},
		{host: "ip route delete $IP"},
		{host: "ip route delete $IP6"},
		{host: "ip route replace blackhole $IP"},
		{host: "ip route replace $IP dev eth0"},
		{host: "ip neighbor flush dev $V nud all"},
		{host: "ip link set eth0 down; ip link set eth0 up"},
		{host: "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 >ip_forward"},
		{host: "echo 2 >/proc/sys/net/ipv4/conf/$V/rp_filter"},
		{host: "echo 1 >/proc/sys/net/ipv6/conf/$V/disable_ipv6"},
		{host: "echo 0 >/proc/sys/net/ipv6/conf/all/proxy_ndp"},
		{member: "ip link set eth0 down"},
		{member: "ip address flush dev eth0"},
		{member: "ip route delete default"},
		{member: "ip neighbor replace 169.254.1.1 lladdr 02:11:22:33:44:55 dev eth0"},
		{nftables: func(c *nftables.Conn, _ *nftables.Table) { c.FlushRuleset() }},
		{nftables: func(c *nftables.Conn, t *nftables.Table) { c.FlushTable(t) }},
		{nftables: func(c *nftables.Conn, t *nftables.Table) { dropForwarded(c, t, "forward") }},
		{nftables: func(c *nftables.Conn, t *nftables.Table) { dropForwarded(c, t, "another") }},
	}
}

func dropForwarded(c *nftables.Conn, t *nftables.Table, name string) {
	c.AddChain(&nftables.Chain{
		Table: t, Name: name, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter,
		Policy: new(nftables.ChainPolicyDrop),
	})
}

// silentDamage returns the changes that cause no netlink event.
func silentDamage() []damage {
	return []damage{
		{host: "ip neighbor delete proxy $IP dev eth0"},
		{host: "ip neighbor delete proxy $IP6 dev eth0"},
		{host: "echo 80 >/proc/sys/net/ipv4/neigh/eth0/proxy_delay"},
		{host: "echo 1 >/proc/sys/net/ipv6/conf/$V/accept_ra"},
	}
}

// sabotaged returns a host with two networks and two members, and a function that waits until its setup is restored.
func sabotaged(t *testing.T, p pace) (h *testHost, members []testMember, awaitRestored func()) {
	t.Helper()
	h = newLAN(t).host(1)
	h.secondNetwork()
	members = []testMember{h.connect(h.member(129)), h.connect(h.member(130))}
	want, err := h.describe(members...)
	if err != nil {
		t.Fatal(err)
	}
	h.start(p)
	h.awaitHealthy(members...)
	return h, members, func() {
		t.Helper()
		waittest.Until(t, "the host is restored", func() error {
			got, err := h.describe(members...)
			if err == nil && !slices.Equal(want, got) {
				err = errors.New(cmp.Diff(want, got))
			}
			return err
		})
		h.awaitHealthy(members...)
	}
}

func TestLongEventsLeadToRepairs(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	h, members, awaitRestored := sabotaged(t, byEvents())
	for _, d := range noisyDamage() {
		h.inflict(d, members[0])
		awaitRestored()
	}
}

func TestLongRandomSabotageIsRepaired(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	h, members, awaitRestored := sabotaged(t, byPatrol())
	for _, d := range silentDamage() {
		h.inflict(d, members[0])
	}
	awaitRestored()
	random, all := rand.New(rand.NewPCG(uint64(waittest.Choose(t, 1_000_000)), 0)), append(noisyDamage(), silentDamage()...)
	for range 4 {
		for range 4 {
			d, m := all[random.IntN(len(all))], members[random.IntN(len(members))]

			// A link is not recreated while its address has a foreign route, so a deletion must not overlap other damage.
			// The repair of a renamed link also deletes it.
			deletesLink := strings.Contains(d.host, "ip link delete $V") || strings.Contains(d.host, "name renamed")
			if deletesLink {
				awaitRestored()
			}
			h.inflict(d, m)
			if deletesLink {
				awaitRestored()
			}
		}
		awaitRestored()
	}
}

// A check that changed something on an intact host would cause an event, and so the next check, forever.
func TestIntactHostIsLeftAlone(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	h.secondNetwork()
	h.run(h.ns, "ip rule add from 10.9.0.1 table 101; ip -6 rule add from fd09::1 table 101")
	m := h.connect(h.member(129))
	local := Address{IP: netip.MustParseAddr("198.18.0.1"), Pool: netip.MustParsePrefix("198.18.0.0/15"), Local: true}
	h.must(h.ns, func() error {
		var fixed repairs
		first := h.prepare(local, new(repairs))
		pool, again := h.prepare(m.Address, &fixed), h.prepare(local, &fixed)
		end, err := m.find()
		if err = errors.Join(err, first.err, pool.err, again.err, errors.Join(pool.flaws...), errors.Join(again.flaws...)); err != nil {
			return err
		}
		err = errors.Join(m.configure(end, m.ns, pool.mtu(), &fixed), m.restoreRoutes(end, pool.source, &fixed))
		if len(fixed.done) > 0 {
			t.Errorf("got repairs %v, want none", fixed.done)
		}
		return err
	})
}

func TestLocalPoolsLeaveEachOtherAlone(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	h.run(h.ns, "ip rule add from 10.9.0.1 table 101")
	prepareBoth := func() (fixed repairs) {
		for _, text := range []string{"198.18.0.0/20", "198.18.16.0/20"} {
			pool := netip.MustParsePrefix(text)
			h.must(h.ns, func() error {
				s := h.prepare(Address{IP: pool.Addr().Next(), Pool: pool, Local: true}, &fixed)
				return errors.Join(append(s.flaws, s.err)...)
			})
		}
		return fixed
	}
	prepareBoth()
	if fixed := prepareBoth(); len(fixed.done) > 0 {
		t.Errorf("the second round made repairs %v, want none", fixed.done)
	}
}

func TestConnectNeedsIPv6Forwarding(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	h.run(h.ns, "echo 0 >/proc/sys/net/ipv6/conf/all/forwarding")
	if err := h.tryConnect(h.member(129)); err == nil || !strings.Contains(err.Error(), "IPv6 forwarding is disabled") {
		t.Errorf("got %v, want an error about IPv6 forwarding", err)
	}
}

func TestHostSettingsDoNotCutMembersOff(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	h.run(h.ns, "echo 2 >/proc/sys/net/ipv4/conf/all/arp_ignore")
	m := h.connect(h.member(129))
	h.start(byEvents())
	h.awaitHealthy(m)
	for _, script := range []string{
		"ip route add 10.9.0.0/24 dev eth0 table 101; ip rule add from 10.9.0.0/24 table 101",
		"ip rule add from 10.9.0.1 table 101", // goes ahead of the pool's rule
		"ip route add fd09::/64 dev eth0 table 101; ip -6 rule add from fd09::/64 table 101",
		"ip link set eth0 mtu 1400",
	} {
		h.run(h.ns, script)
		h.awaitHealthy(m)
	}
	waittest.Until(t, "the member has the uplink's MTU, and the pool has one rule", func() error {
		link, rules := h.run(m.ns, "ip link show eth0"), h.run(h.ns, "ip rule show")
		if !strings.Contains(link, "mtu 1400") || strings.Count(rules, "10.9.0.128/25") != 1 {
			return errors.New(link + rules)
		}
		return nil
	})
}

func TestUnrepairableFaultsAreReported(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	m, other := h.connect(h.member(129)), h.connect(h.member(130))
	h.start(byPatrol())
	both := []string{m.Member, other.Member}
	for _, c := range []struct {
		on            *os.File
		do, undo, why string
		members       []string
	}{
		{h.ns, "ip rule add to 10.9.0.129 priority 0 prohibit", "ip rule delete to 10.9.0.129 priority 0", "rejects packets for 10.9.0.129", both[:1]},
		{h.ns, "ip address add 10.9.0.129/32 dev lo", "ip address delete 10.9.0.129/32 dev lo", "also assigned to an interface of this host", both[:1]},
		{h.ns, "ip address delete 10.9.0.1/24 dev eth0", "ip address add 10.9.0.1/24 dev eth0", "no Ethernet interface", both},
		{h.ns, "echo 0 >/proc/sys/net/ipv6/conf/all/forwarding", "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding", "IPv6 forwarding is disabled", nil},
		{h.hub, "ip link set v1 down", "ip link set v1 up", "eth0 is down or has no carrier", both},
		{h.client, "ip address add 10.9.0.130/24 dev eth0", "ip address delete 10.9.0.130/24 dev eth0", "02:aa:00:00:00:09 on eth0 is using 10.9.0.130", both[1:]},
	} {
		h.run(c.on, c.do)
		h.awaitFault(c.why, c.members...)
		h.run(c.on, c.undo)
		h.awaitHealthy(m, other)
	}

	filter := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: "filter"}
	var c nftables.Conn
	dropForwarded(&c, c.AddTable(filter), "FORWARD")
	h.must(h.ns, c.Flush)
	if f := h.awaitFault("drops connections to members in chain FORWARD of table ip filter", both...); !strings.HasPrefix(f.Command, "iptables -I FORWARD") {
		t.Errorf("got command %q, want iptables -I FORWARD", f.Command)
	}
	for _, key := range []expr.MetaKey{expr.MetaKeyIIFNAME, expr.MetaKeyOIFNAME} {
		c.AddRule(&nftables.Rule{Table: filter, Chain: &nftables.Chain{Name: "FORWARD"}, Exprs: []expr.Any{
			&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Register: 1, Data: []byte(linkPrefix)}, &expr.Verdict{Kind: expr.VerdictAccept},
		}})
	}
	h.must(h.ns, c.Flush)
	h.awaitHealthy(m, other)
}

func TestShortFaultsAreNotReported(t *testing.T) {
	t.Parallel()
	ages, start := faultAges{}, time.Now()
	for second, step := range []struct{ present, reported bool }{{true, false}, {true, false}, {false, false}, {true, false}, {true, false}, {true, true}, {false, false}} {
		present := faultList{}
		if step.present {
			present.add(errors.New("broken"), "web-0")
		}
		if got := ages.lasting(present, start.Add(time.Duration(second)*time.Second), 2*time.Second); (len(got) > 0) != step.reported {
			t.Errorf("second %d: got faults %v, want a fault: %t", second, got, step.reported)
		}
	}
}

func TestSecondNetworkStaysSeparate(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	far, client := h.secondNetwork(), netip.MustParseAddr("10.9.0.9")
	h.listen(h.client)
	h.run(h.client, "ip route add 192.0.2.0/24 via 10.9.0.1")
	m := h.connect(h.member(129))
	waittest.Until(t, "the member reaches the second network", func() error { return dial(m.ns, netip.MustParseAddr("192.0.2.2")) })
	if dial(far, m.IP) == nil || dial(far, client) == nil {
		t.Error("the second network reaches the pool's network")
	}

	h.disconnect(m)
	want, err := h.describe()
	if err != nil {
		t.Fatal(err)
	}
	h.Host = NewHost(h.log) // a new keeper, which has never had a link
	h.start(byEvents())
	// The keeper has found the table once it replaces a changed one.
	for _, d := range []func(*nftables.Conn, *nftables.Table){
		func(c *nftables.Conn, t *nftables.Table) { dropForwarded(c, t, "another") },
		func(c *nftables.Conn, t *nftables.Table) { c.DelTable(t) },
	} {
		h.inflict(damage{nftables: d}, m)
		waittest.Until(t, "the table is restored", func() error {
			if got, err := h.describe(); err != nil || !slices.Equal(got, want) {
				return fmt.Errorf("%v: %s", err, cmp.Diff(want, got))
			}
			return nil
		})
	}
	if dial(far, client) == nil {
		t.Error("the second network reaches the pool's network after the last member has left")
	}
}

func TestMemberCannotSendFromAnotherAddress(t *testing.T) {
	t.Parallel()
	h := newLAN(t).host(1)
	h.run(h.ns, "echo 2 >/proc/sys/net/ipv4/conf/all/rp_filter")
	m := h.connect(h.member(129))
	h.run(m.ns, "ip address add 10.9.0.77/32 dev eth0; ip address add fd09::77/128 dev eth0 nodad")
	h.awaitHealthy(m)
	for _, c := range []struct{ to, forged, own string }{{"10.9.0.9", "10.9.0.77", m.IP.String()}, {"fd09::9", "fd09::77", m.IPv6.String()}} {
		var server *net.UDPConn
		at := &net.UDPAddr{IP: net.ParseIP(c.to), Port: 9}
		h.must(h.client, func() (err error) { server, err = net.ListenUDP("udp", at); return err })
		defer server.Close()
		for _, from := range []string{c.forged, c.own} {
			h.must(m.ns, func() error {
				conn, err := net.DialUDP("udp", &net.UDPAddr{IP: net.ParseIP(from)}, at)
				if err != nil {
					return err
				}
				_, err = conn.Write([]byte("hello"))
				return errors.Join(err, conn.Close())
			})
		}
		if err := server.SetReadDeadline(time.Now().Add(waittest.Patience)); err != nil {
			t.Fatal(err)
		}
		if _, from, err := server.ReadFromUDP(make([]byte, 16)); err != nil || from.IP.String() != c.own {
			t.Errorf("the first packet came from %v (%v), want %s", from, err, c.own)
		}
	}
}

// BenchmarkIdleHost reports the CPU time that maintaining idle links takes, in ms per second.
func BenchmarkIdleHost(b *testing.B) {
	for _, count := range []int{300, 1000} {
		b.Run(fmt.Sprint("links=", count), func(b *testing.B) {
			h := newLAN(b).host(1)
			h.log = slog.New(slog.DiscardHandler)
			h.run(h.ns, "ip address add 10.10.0.1/16 dev eth0")
			for i := range count {
				l, ns := NewLink("bench", Address{
					IP:      netip.AddrFrom4([4]byte{10, 10, 128 + byte(i>>8), byte(i)}),
					Gateway: netip.MustParseAddr("169.254.1.1"), Pool: netip.MustParsePrefix("10.10.128.0/17"),
				}), h.namespace()
				h.must(h.ns, func() error { // as Connect does, without waiting for answers
					uplink, err := netlink.LinkByName("eth0")
					if err != nil {
						return err
					}
					return errors.Join(l.create(ns, 0, new(repairs)), l.ips().publish(uplink.Attrs()))
				})
				h.Adopt(l, ns)
			}
			h.start(defaultPace())
			<-time.After(defaultPace().ask + defaultPace().patrol) // until the first announcements are over and all periodic checks run
			cpu := func() time.Duration {
				var use unix.Rusage
				if err := unix.Getrusage(unix.RUSAGE_SELF, &use); err != nil {
					b.Fatal(err)
				}
				return time.Duration(use.Utime.Nano() + use.Stime.Nano())
			}
			before := cpu()
			for b.Loop() {
				<-time.After(defaultPace().host)
			}
			b.ReportMetric(1000*float64(cpu()-before)/float64(b.Elapsed()), "cpu-ms/s")
			if faults := h.reported(); len(faults) > 0 {
				b.Error(faults)
			}
		})
	}
}
