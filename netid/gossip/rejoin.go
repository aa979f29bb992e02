package gossip

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"supd/supervisor/sys/retry"
)

// The delay between join attempts is short while nodes start together, and grows while a node remains unreachable.
const (
	firstPause = 50 * time.Millisecond
	lastPause  = 5 * time.Second
	// rejoinAfter is the delay before rejoining an address that responded but matches no known node, such as a host
	// name or a node of another cluster.
	rejoinAfter = 30 * time.Second
)

// rejoin joins expected nodes that are missing. memberlist itself forgets a dead node after 30 seconds and never
// contacts it again.
//
// A join exchanges the whole member list, so it is far more expensive than a probe. If every node joined every missing
// one immediately, a cluster that is short of CPU would miss more probes as a result, and then join even more often.
func (g *Gossip) rejoin(ctx context.Context, list *memberlist.Memberlist) error {
	pause := firstPause
	joined := map[string]time.Time{}
	for {
		alive, gone := g.nodes.alive()
		for _, addr := range missing(g.expected(), alive, g.advertise.String(), joined, time.Now()) {
			if ctx.Err() != nil {
				return nil
			}
			if alive[addr] { // an earlier join has found it
				continue
			}
			if _, err := list.Join([]string{addr}); err != nil {
				g.log.Debug("failed to contact node over gossip, will retry", "address", addr, "err", err)
				continue
			}
			joined[addr] = time.Now()
			alive, _ = g.nodes.alive()
		}

		departed := g.awaitDeparture(ctx, gone, pause+rand.N(pause))
		pause = min(2*pause, lastPause)
		if departed {
			clear(joined)
			// A node that was wrongly declared dead refutes that in the meantime. Otherwise, the cluster as a whole
			// contacts it at the same rate, whatever its size.
			pause = min(firstPause*time.Duration(len(alive)), lastPause)
			retry.Pause(ctx, pause+rand.N(pause))
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

func (g *Gossip) expected() []string {
	want := slices.Clone(g.opts.Join)
	if g.opts.Want != nil {
		want = append(want, g.opts.Want()...)
	}
	return want
}

// missing picks the addresses to join.
func missing(want []string, alive map[string]bool, self string, joined map[string]time.Time, now time.Time) []string {
	var out []string
	for _, addr := range want {
		at, ok := joined[addr]
		joinedRecently := ok && now.Sub(at) < rejoinAfter
		isPeer := addr != "" && addr != self
		if !isPeer || alive[addr] || joinedRecently || slices.Contains(out, addr) {
			continue
		}
		out = append(out, addr)
	}
	return out
}

// awaitDeparture reports whether the number of departures differs from gone within the timeout.
func (g *Gossip) awaitDeparture(ctx context.Context, gone uint64, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		changed := g.nodes.whenChanged()
		if _, left := g.nodes.alive(); left != gone {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}
