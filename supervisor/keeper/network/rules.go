package network

import (
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// rules are the nftables rules for a host that has other networks besides the pool's. A host with one network needs
// none, and avoids connection tracking.
type rules struct {
	address Address
	in      interfaces
	router  bool // the operator has enabled forwarding between all interfaces
}

func (r rules) table() table {
	t := table{family: nftables.TableFamilyIPv4, name: poolTable}
	if r.address.Local {
		t.name = localTable(r.address.Pool)
	}
	if len(r.in.others) > 0 {
		t.chains = []chain{
			{masqueradeChain, nftables.ChainTypeNAT, nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource, r.masquerade()},
			{forwardChain, nftables.ChainTypeFilter, nftables.ChainHookForward, nftables.ChainPriorityFilter, r.filter()},
		}
	}
	return t
}

const (
	poolTable       = "supd"
	forwardChain    = "forward"
	masqueradeChain = "postrouting"
)

// localTable returns the name of a local pool's table. A host can run several clusters, whose keepers would otherwise
// replace each other's tables forever.
func localTable(pool netip.Prefix) string { return "supd-dev-" + pool.String() }

// installedPool returns the pool for which an earlier keeper wrote the table, or the zero Prefix.
func installedPool() (netip.Prefix, error) {
	chains, err := listChains()
	i := slices.IndexFunc(chains, func(c *nftables.Chain) bool {
		return c.Table.Family == nftables.TableFamilyIPv4 && c.Table.Name == poolTable && c.Name == masqueradeChain
	})
	if i < 0 {
		return netip.Prefix{}, err
	}
	all, err := listRules(chains[i].Table, masqueradeChain)
	if len(all) == 0 || len(all[0]) < 3 {
		return netip.Prefix{}, err
	}
	mask, isMask := all[0][1].(*expr.Bitwise) // see inRange
	base, isBase := all[0][2].(*expr.Cmp)
	if !isMask || !isBase {
		return netip.Prefix{}, nil
	}
	bits, _ := net.IPMask(mask.Mask).Size()
	return netip.PrefixFrom(addrOf(base.Data), bits), nil
}

// masquerade lets members use the host's address in networks that have no route to theirs.
func (r rules) masquerade() (out [][]expr.Any) {
	for _, name := range r.in.others {
		out = append(out, slices.Concat(inRange(source, r.address.Pool), named(expr.MetaKeyOIFNAME, name), []expr.Any{&expr.Masq{}}))
	}
	return out
}

// filter keeps forwarding to what members need: the host does not become a router between its networks, and members
// accept no connections from the other networks. Only a local pool keeps that limit on a host that is a router anyway.
func (r rules) filter() (out [][]expr.Any) {
	drop := verdict(expr.VerdictDrop)
	noReply := inNoState(expr.CtStateBitESTABLISHED | expr.CtStateBitRELATED)
	var count []expr.Any // see checkRefusals
	if !r.address.Local {
		count = []expr.Any{&expr.Counter{}}
	}

	out = append(out, slices.Concat(translated(), verdict(expr.VerdictAccept))) // a service has its own list of clients
	for _, name := range r.in.names() {
		from := named(expr.MetaKeyIIFNAME, name)
		if r.address.Local || (!r.router && name != r.in.uplink.Name) {
			out = append(out, slices.Concat(from, inRange(destination, r.address.Pool), noReply, count, drop))
		}
		for _, to := range r.in.names() {
			if to != name && !r.router {
				out = append(out, slices.Concat(from, named(expr.MetaKeyOIFNAME, to), drop))
			}
		}
	}
	return out
}

// sourcesTable drops what a member sends from an address that is not its own. It is needed where the link's rp_filter
// does not do that: IPv6 has no such setting, and the loose mode of all.rp_filter=2 overrides the link's strict mode.
func sourcesTable() table {
	forged := slices.Concat(fromMember(), []expr.Any{
		&expr.Fib{Register: 1, FlagSADDR: true, FlagIIF: true, ResultOIF: true},
		&expr.Cmp{Register: 1, Data: make([]byte, 4)},
		&expr.Verdict{Kind: expr.VerdictDrop},
	})
	return table{family: nftables.TableFamilyINet, name: "supd-sources", chains: []chain{
		{"prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityRaw, [][]expr.Any{forged}},
	}}
}
