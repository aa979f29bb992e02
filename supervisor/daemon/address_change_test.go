//go:build !race

// When a server's address changes, hashicorp/raft rewrites the server's ID with the same value while another goroutine
// reads it without the lock (updateLastAppended). The race detector cannot ignore one race, so it skips this file.

package daemon_test

import (
	"context"
	"testing"

	"supd/configs"
	"supd/supervisor/test/waittest"
)

// A cluster restarts although every address has changed, so that no Raft server is at its recorded address.
func TestLongAllAddressesChange(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	nodes := together(t, 3)
	if err := nodes[0].write(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	var moved []configs.Daemon
	for _, n := range nodes {
		n.end()
		c, addrs := n.cfg, freeAddrs(t, 4)
		c.API, c.Raft, c.Gossip, c.DNS = addrs[0], addrs[1], addrs[2], addrs[3]
		moved = append(moved, c)
	}
	// The first two nodes swap their Raft addresses.
	moved[0].Raft, moved[1].Raft = nodes[1].cfg.Raft, nodes[0].cfg.Raft
	for i := range moved {
		moved[i].Join = []string{moved[2].Gossip, moved[0].Gossip}
		nodes[i] = start(t, moved[i])
	}
	for i, n := range nodes {
		eventually(t, n.cfg.Name+" is at its new address", func(ctx context.Context) error {
			if err := allReady(ctx, n, 3); err != nil {
				return err
			}
			return n.write(ctx, 10+i)
		})
	}
	// The nodes restart once more at the same addresses. Raft's membership must have been updated by now.
	for i, n := range nodes {
		n.end()
		nodes[i] = start(t, moved[i])
	}
	for _, n := range nodes {
		eventually(t, n.cfg.Name+" is back", func(ctx context.Context) error { return allReady(ctx, n, 3) })
	}
}
