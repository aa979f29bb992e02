package network

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// firewall holds the parts of the host's packet filter that were read so far. supd never changes it. Its methods accept
// a nil receiver where documented.
type firewall struct {
	hooked []baseChain
	legacy legacyTable // as read
	err    error       // the first part that could not be read
}

// baseChain is a chain that the kernel sends packets through.
type baseChain struct {
	table *ruleTable
	name  string
	hook  nftables.ChainHook
	drops bool // its policy
}

// ruleTable is a table of the firewall. Its chains and sets are read when a packet first reaches them.
type ruleTable struct {
	*nftables.Table
	manager manager
	chains  map[string][][]expr.Any
	sets    map[string]*set // nil: it cannot be evaluated
}

// manager is the program with which the operator maintains a table.
type manager string

const (
	byNftables  manager = "nft"
	byIptables  manager = "iptables"
	byLegacy    manager = "iptables-legacy"
	byUfw       manager = "ufw"
	byFirewalld manager = "firewalld"
)

// readFirewall finds the chains that filter forwarded and incoming packets.
func readFirewall() (*firewall, error) {
	chains, err := listChains()
	if err != nil {
		return nil, err
	}

	f := &firewall{}
	tables := map[nftables.Table]*ruleTable{}
	for _, c := range chains {
		if !filtersMemberTraffic(c) {
			continue
		}
		if off, err := dormant(c.Table); err != nil {
			return nil, fmt.Errorf("cannot read the nftables table %s: %w", c.Table.Name, err)
		} else if off {
			continue
		}
		if tables[*c.Table] == nil {
			maintainer, err := managerOf(*c.Table, chains)
			if err != nil {
				return nil, fmt.Errorf("cannot read the nftables table %s: %w", c.Table.Name, err)
			}
			tables[*c.Table] = &ruleTable{Table: c.Table, manager: maintainer, chains: map[string][][]expr.Any{}, sets: map[string]*set{}}
		}
		f.hooked = append(f.hooked, baseChain{tables[*c.Table], c.Name, *c.Hooknum, dropsByDefault(c)})
	}

	if f.legacy, err = readLegacyTable(); err != nil {
		return nil, err
	}
	f.hooked = append(f.hooked, f.legacy.baseChains()...)
	return f, nil
}

// filtersMemberTraffic reports whether c is a base chain that filters forwarded or incoming IP packets.
func filtersMemberTraffic(c *nftables.Chain) bool {
	ipFamilies := []nftables.TableFamily{nftables.TableFamilyINet, nftables.TableFamilyIPv4, nftables.TableFamilyIPv6}
	if !slices.Contains(ipFamilies, c.Table.Family) || c.Hooknum == nil || c.Type != nftables.ChainTypeFilter {
		return false
	}
	return *c.Hooknum == *nftables.ChainHookForward || *c.Hooknum == *nftables.ChainHookInput
}

func managerOf(t nftables.Table, chains []*nftables.Chain) (manager, error) {
	if t.Name == "firewalld" {
		return byFirewalld, nil
	}

	hasBuiltInChain := false
	for _, c := range chains {
		if *c.Table != t {
			continue
		}
		hasBuiltInChain = hasBuiltInChain || c.Name == "FORWARD" || c.Name == "INPUT"
		if !strings.HasPrefix(c.Name, "ufw") {
			continue
		}

		// A disabled ufw leaves its chains behind, but empties them.
		if rules, err := listRules(c.Table, c.Name); err != nil || len(rules) > 0 {
			return byUfw, err
		}
	}

	if t.Name == "filter" && t.Family != nftables.TableFamilyINet && hasBuiltInChain {
		return byIptables, nil
	}
	return byNftables, nil
}

// outdated reports whether the firewall has to be read again even without an event. f may be nil.
func (f *firewall) outdated() bool {
	if f == nil || f.err != nil {
		return true
	}
	now, err := readLegacyTable()
	return err != nil || !now.equal(f.legacy)
}

// failure returns why a part of the firewall could not be checked, or nil. f may be nil.
func (f *firewall) failure() error {
	if f == nil || f.err == nil {
		return nil
	}
	return advise(because("cannot check whether the firewall allows member traffic", f.err), "nft list ruleset")
}

// verdicts are what the firewall does to one link.
type verdicts struct {
	cutOff   error   // clients on other hosts cannot connect
	hindered []error // other traffic is dropped
}

// check finds the link's traffic that the firewall drops whatever the port and the other party. A firewall that admits
// only some clients is the operator's choice. uplink is nil for a local pool.
func (f *firewall) check(l Link, index int, uplink *netlink.LinkAttrs) *verdicts {
	v := &verdicts{}
	if len(f.hooked) == 0 {
		return v
	}

	own, forward := device{l.Name, index}, *nftables.ChainHookForward
	hinder := func(what string, p packet) {
		if err := f.blocks(what, p); err != nil {
			v.hindered = append(v.hindered, err)
		}
	}

	for _, ip := range l.ips() {
		if uplink == nil {
			hinder("connections between members", packet{hook: forward, in: anyLink(), out: own, to: ip})
			continue
		}
		up := device{uplink.Name, uplink.Index}
		err := f.blocks("connections to members", packet{hook: forward, in: up, out: own, to: ip})
		if err == nil {
			err = f.blocks("replies from members", packet{hook: forward, in: own, out: up, from: ip, established: true})
		}
		switch {
		case err == nil:
			hinder("connections from members", packet{hook: forward, in: own, out: up, from: ip})
		case ip.Is4():
			v.cutOff = err
		default:
			v.hindered = append(v.hindered, err)
		}
	}

	if v.cutOff == nil {
		hinder("DNS queries from members", packet{hook: *nftables.ChainHookInput, in: own, from: l.IP, to: l.Gateway, protocol: unix.IPPROTO_UDP, port: 53})
	}
	return v
}

// checkPool returns an error if the firewall drops an ordinary connection between two members on this host. Without a pool,
// the firewall must drop it whatever the addresses are.
func (f *firewall) checkPool(pool netip.Prefix) error {
	const postgres = 5432
	p := packet{hook: *nftables.ChainHookForward, in: anyLink(), out: anyLink(), protocol: unix.IPPROTO_TCP, port: postgres}
	if pool.IsValid() {
		p.from = pool.Addr().Next()
		p.to = p.from.Next()
	}
	return errors.Join(f.blocks("connections between members", p), f.failure())
}

// anyLink stands for the link of some member.
func anyLink() device { return device{linkPrefix + "0000000000", math.MaxInt32} }

// blocks returns an error that names a chain which is certain to drop the packet, or nil. A packet without a protocol
// must be dropped as both TCP and UDP.
func (f *firewall) blocks(what string, p packet) error {
	tcp, udp := p, p
	if p.protocol == 0 {
		tcp.protocol, udp.protocol = unix.IPPROTO_TCP, unix.IPPROTO_UDP
	}
	if p.isIPv6() {
		what += " over IPv6"
	}
	for _, c := range f.hooked {
		if c.sees(p) && f.drops(c, tcp) && f.drops(c, udp) {
			cause := fmt.Sprintf("the firewall drops %s in %s", what, c)
			if c.remedyOpensMembers() {
				cause += admitsEverySource
			}
			return advise(errors.New(cause), c.remedy())
		}
	}
	return nil
}

// admitsEverySource ends the cause of a fault whose command opens the firewall to all clients.
const admitsEverySource = " (the suggested command admits every source, so add your clients' ranges to it, or set network.allow in the statefulset)"

// remedyOpensMembers reports whether the remedy lets any client reach the members. For ufw and firewalld, one remedy covers all chains.
func (c baseChain) remedyOpensMembers() bool {
	return c.hook == *nftables.ChainHookForward || c.table.manager == byUfw || c.table.manager == byFirewalld
}

func (c baseChain) String() string {
	return fmt.Sprintf("chain %s of table %s %s", c.name, c.table.familyName(), c.table.Name)
}

// sees reports whether the packet passes through the chain.
func (c baseChain) sees(p packet) bool {
	family := nftables.TableFamilyIPv4
	if p.isIPv6() {
		family = nftables.TableFamilyIPv6
	}
	return c.hook == p.hook && (c.table.Family == family || c.table.Family == nftables.TableFamilyINet)
}

func (t *ruleTable) familyName() string {
	switch t.Family {
	case nftables.TableFamilyIPv4:
		return "ip"
	case nftables.TableFamilyIPv6:
		return "ip6"
	}
	return "inet"
}

// remedy returns the command that lets members' traffic through the chain.
func (c baseChain) remedy() string {
	input := c.hook == *nftables.ChainHookInput
	var commands []string
	switch t := c.table; t.manager {
	case byUfw:
		return "ufw route allow in on supd+ && ufw route allow out on supd+ && ufw allow in on supd+ to any port 53"
	case byFirewalld:
		return "for o in --new-zone=supd '--zone=supd --add-interface=supd+' '--zone=supd --set-target=ACCEPT' --new-policy=to-supd " +
			"'--policy=to-supd --add-ingress-zone=ANY' '--policy=to-supd --add-egress-zone=supd' '--policy=to-supd --set-target=ACCEPT'; " +
			"do firewall-cmd --permanent $o; done; firewall-cmd --reload"
	case byIptables, byLegacy:
		insert := strings.Replace(string(t.manager), "ip", t.familyName(), 1) + " -I " + c.name
		commands = []string{insert + " -i supd+ -j ACCEPT", insert + " -o supd+ -j ACCEPT"}
		if input {
			commands = []string{insert + " -i supd+ -p udp --dport 53 -j ACCEPT", insert + " -i supd+ -p tcp --dport 53 -j ACCEPT"}
		}
	case byNftables:
		insert := fmt.Sprintf("nft 'insert rule %s %s %s", t.familyName(), t.Name, c.name)
		commands = []string{insert + ` iifname "supd*" accept'`, insert + ` oifname "supd*" accept'`}
		if input {
			commands = []string{insert + ` iifname "supd*" meta l4proto { tcp, udp } th dport 53 accept'`}
		}
	}
	return strings.Join(commands, " && ")
}

// rules returns the rules of a chain. ok is false if they cannot be read.
func (f *firewall) rules(t *ruleTable, chain string) (rules [][]expr.Any, ok bool) {
	if rules, ok = t.chains[chain]; ok || f.err != nil {
		return rules, ok
	}
	rules, err := listRules(t.Table, chain)
	if err != nil {
		f.err = fmt.Errorf("cannot read chain %s of table %s %s: %w", chain, t.familyName(), t.Name, err)
		return nil, false
	}
	t.chains[chain] = rules
	return rules, true
}

// set returns a set or map, or nil if its content is unknown. That is not an error: the library cannot read every type
// of key, and a rule that uses such a set counts as one that may match.
func (t *ruleTable) set(name string) *set {
	if s, read := t.sets[name]; read {
		return s
	}
	t.sets[name] = nil
	var c nftables.Conn
	if s, err := c.GetSetByName(t.Table, name); err == nil && !s.Dynamic && !s.HasTimeout {
		if elements, err := c.GetSetElements(s); err == nil {
			t.sets[name] = &set{s.Interval, elements}
		}
	}
	return t.sets[name]
}
