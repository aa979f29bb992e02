package network

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// refusalMemory is how long a dropped packet is reported.
const refusalMemory = 10 * time.Minute

// refusals tracks the packets for members that supd's own rules have dropped, by the interface on which they arrived.
type refusals map[string]refusal

type refusal struct {
	packets uint64
	last    time.Time // when the counter last grew
}

// updated returns the refusals after a reading of the counters. A counter restarts at zero when the table is replaced.
func (old refusals) updated(counters map[string]uint64, now time.Time) refusals {
	out := refusals{}
	for name, packets := range counters {
		r, known := old[name]
		if known && packets > 0 && packets != r.packets {
			r.last = now
		}
		r.packets = packets
		out[name] = r
	}
	return out
}

// checkRefusals reads the counters of the rules that keep the host's other networks away from members.
func (r *reconciler) checkRefusals(now time.Time) {
	if r.pool.Local || len(r.state.others) == 0 || r.state.err != nil {
		r.refused, r.refusedErr = nil, nil
		return
	}
	counters, err := readCounters()
	r.refusedErr = because("cannot count the packets that supd's rules drop", err)
	if err == nil {
		r.refused = r.refused.updated(counters, now)
	}
}

func readCounters() (map[string]uint64, error) {
	all, err := listRules(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: poolTable}, forwardChain)
	counters := map[string]uint64{}
	for _, rule := range all {
		i := slices.IndexFunc(rule, func(e expr.Any) bool { _, ok := e.(*expr.Counter); return ok })
		if i < 2 {
			continue
		}
		if name, ok := rule[1].(*expr.Cmp); ok { // see named
			counters[unix.ByteSliceToString(name.Data)] = rule[i].(*expr.Counter).Packets
		}
	}
	return counters, err
}

// addRefusals adds a fault for each interface with recent drops. The text omits the count, because it identifies the fault.
func (r *reconciler) addRefusals(present faultList, now time.Time) {
	present.add(r.refusedErr)
	for name, refused := range r.refused {
		if now.Sub(refused.last) >= refusalMemory {
			continue
		}
		present.add(advise(fmt.Errorf("supd has recently dropped connections to members from clients on %s, because net.ipv4.ip_forward is 0 "+
			"(nft list table ip %s shows the count). "+
			"Enabling that setting admits these clients, and makes the host route between its networks", name, poolTable),
			"sysctl net.ipv4.ip_forward=1"))
	}
}

// withoutCounts sets the counters in rules that were read from the kernel to zero, so that the rules can be compared.
func withoutCounts(rules [][]expr.Any) [][]expr.Any {
	for _, rule := range rules {
		for _, e := range rule {
			if counter, ok := e.(*expr.Counter); ok {
				*counter = expr.Counter{}
			}
		}
	}
	return rules
}
