package network

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// restrictionRules are the nftables rules that enforce Restrictions. They see a packet before a service translates it, so
// a service's connections are subject only to Service.Allow.
//
// They check every segment at a declared TCP port, in both directions, so they also end the connections that were open
// before. At other TCP ports they check only a connection's first segment. Connection tracking cannot tell which end has
// opened a connection that it picks up later, and the rules must not break a connection that a member has opened.
type restrictionRules struct {
	Restrictions
	// pool has the services' addresses, which are not the host's own.
	pool netip.Prefix
}

// clientChains are the names of the chains that accept a set's clients as the source or destination of a packet.
type clientChains struct{ from, to string }

func (r restrictionRules) table(name string) table {
	t := table{family: nftables.TableFamilyINet, name: name}
	if len(r.Sets) == 0 {
		return t
	}

	cluster := clientChains{from: "from-cluster", to: "to-cluster"}
	t.chains = []chain{
		{name: cluster.from, rules: r.refuseStrangers(source)},
		{name: cluster.to, rules: r.refuseStrangers(destination)},
	}

	// Resets and tickles must pass, because they end the connections that these rules refuse.
	arriving := [][]expr.Any{accepting(isReset()), accepting(named(expr.MetaKeyIIFNAME, "lo"))}
	leaving := [][]expr.Any{accepting(isReset()), accepting(isTickle())}
	var atHost [][]expr.Any

	for i, s := range r.Sets {
		clients := clientChains{from: fmt.Sprintf("from-%d", i), to: fmt.Sprintf("to-%d", i)}
		t.chains = append(t.chains,
			chain{name: clients.from, rules: append(acceptRanges(inRangeOfFamily, source, s.Allow), jump(cluster.from))},
			chain{name: clients.to, rules: append(acceptRanges(inRangeOfFamily, destination, s.Allow), jump(cluster.to))},
		)

		for j, m := range s.Members {
			member := chain{name: fmt.Sprintf("member-%d-%d", i, j), rules: clients.checkMember(m.Ports)}
			t.chains = append(t.chains, member)
			arriving = append(arriving, slices.Concat(inRangeOfFamily(destination, single(m.IP)), jump(member.name)))
			for _, answer := range clients.checkAnswers(m.Ports) {
				arriving = append(arriving, slices.Concat(inRangeOfFamily(source, single(m.IP)), answer))
			}
		}

		atHost = append(atHost, clients.checkHostPorts(s.HostPorts)...)
		leaving = append(leaving, clients.checkAnswers(s.HostPorts)...)
	}

	if len(atHost) > 0 {
		if r.pool.IsValid() {
			arriving = append(arriving, accepting(inRangeOfFamily(destination, r.pool)))
		}
		arriving = append(arriving, atHost...)
	}

	const filter = nftables.ChainTypeFilter
	t.chains = append(t.chains,
		chain{"prerouting", filter, nftables.ChainHookPrerouting, beforeDNAT, arriving},
		chain{"output", filter, nftables.ChainHookOutput, beforeDNAT, leaving},
	)
	return t
}

// refuseStrangers accepts nodes and members at one end of a packet, and refuses all others.
func (r restrictionRules) refuseStrangers(end uint32) [][]expr.Any {
	out := acceptRanges(inRangeOfFamily, end, r.Cluster)
	if end == destination { // the host may connect from any of its addresses
		out = append(out, accepting(toThisHost()))
	}
	return append(out, resetTCP(), verdict(expr.VerdictDrop))
}

// checkMember returns the rules for all packets to a member's own address. ICMP passes, because neighbor discovery and the
// discovery of a path's MTU need it.
func (c clientChains) checkMember(declared []Port) (out [][]expr.Any) {
	for _, p := range declared {
		if !p.UDP {
			out = append(out, slices.Concat(toTCPPort(p.Number), jump(c.from)))
		}
	}
	return append(out,
		accepting(hasProtocol(unix.IPPROTO_TCP), notSYN()),
		accepting(hasProtocol(unix.IPPROTO_ICMP)),
		accepting(hasProtocol(unix.IPPROTO_ICMPV6)),
		accepting(isReply()),
		jump(c.from),
	)
}

// checkHostPorts returns the rules for packets to members that share the host's addresses.
func (c clientChains) checkHostPorts(ports []Port) (out [][]expr.Any) {
	for _, p := range ports {
		if p.UDP { // a server may also send its own requests from this port
			out = append(out, accepting(atPort(destinationPort, p), isReply()))
		}
		out = append(out, slices.Concat(atPort(destinationPort, p), toThisHost(), jump(c.from)))
	}
	return out
}

// checkAnswers returns the rules that reset a server's end of a forbidden connection, which frees its session and locks.
func (c clientChains) checkAnswers(ports []Port) (out [][]expr.Any) {
	for _, p := range ports {
		if !p.UDP {
			out = append(out, slices.Concat(atPort(sourcePort, p), untranslated(), jump(c.to)))
		}
	}
	return out
}

// acceptRanges accepts the packets that have one end in one of the ranges.
func acceptRanges(match func(uint32, netip.Prefix) []expr.Any, end uint32, ranges []netip.Prefix) (out [][]expr.Any) {
	for _, r := range ranges {
		out = append(out, accepting(match(end, r)))
	}
	return out
}
