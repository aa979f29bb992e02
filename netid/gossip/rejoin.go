package gossip

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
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
func (g *Gossip) rejoin(ctx context.Context, list *memberlist.Memberlist) error {
	pause := firstPause
	joined := map[string]time.Time{}
	_, gone := g.nodes.alive()
	for {
		alive, left := g.nodes.alive()
		if left != gone {
			gone, pause = left, firstPause
			clear(joined)
		}
		for _, addr := range missing(g.expected(), alive, g.advertise.String(), joined, time.Now()) {
			if ctx.Err() != nil {
				return nil
			}
			if _, err := list.Join([]string{addr}); err != nil {
				g.log.Debug("failed to contact node over gossip, will retry", "address", addr, "err", err)
				continue
			}
			joined[addr] = time.Now()
		}
		if !g.wait(ctx, pause, gone) {
			return nil
		}
		pause = min(2*pause, lastPause)
	}
}

func (g *Gossip) expected() []string {
	want := slices.Clone(g.o.Join)
	if g.o.Want != nil {
		want = append(want, g.o.Want()...)
	}
	return want
}

// missing picks the addresses to join.
func missing(want []string, alive map[string]bool, self string, joined map[string]time.Time, now time.Time) []string {
	var out []string
	for _, addr := range want {
		at, ok := joined[addr]
		if addr == "" || addr == self || alive[addr] || ok && now.Sub(at) < rejoinAfter || slices.Contains(out, addr) {
			continue
		}
		out = append(out, addr)
	}
	return out
}

// wait sleeps for pause plus jitter, or until another node leaves. It returns false when ctx has ended.
func (g *Gossip) wait(ctx context.Context, pause time.Duration, gone uint64) bool {
	timer := time.NewTimer(pause + rand.N(pause))
	defer timer.Stop()
	for {
		changed := g.nodes.whenChanged()
		if _, left := g.nodes.alive(); left != gone {
			return ctx.Err() == nil
		}
		select {
		case <-ctx.Done():
			return false
		case <-timer.C:
			return true
		case <-changed:
		}
	}
}
