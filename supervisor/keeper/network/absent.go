package network

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// absentTable makes a member's TCP connection to an unused address of a local pool fail immediately, as it does with
// loopback addresses. Otherwise the packets follow the host's default route, and a script that tries each peer waits
// for a timeout at every member that has not started yet.
func absentTable(pool netip.Prefix) table {
	reject := slices.Concat(inRange(destination, pool), fromMember(), []expr.Any{
		&expr.Fib{Register: 1, FlagDADDR: true, ResultOIFNAME: true},
		&expr.Cmp{Register: 1, Op: expr.CmpOpNeq, Data: []byte(linkPrefix)},
	}, resetTCP())
	reply := slices.Concat(isReply(), verdict(expr.VerdictAccept)) // a client on the host connects from a service's address
	return table{family: nftables.TableFamilyIPv4, name: localTable(pool) + "-absent", chains: []chain{
		{"prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityFilter, [][]expr.Any{reply, reject}},
	}}
}
