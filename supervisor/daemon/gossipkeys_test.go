package daemon_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/daemon"
)

// keptGeneration checks that a node has saved the gossip keys of a generation, in a private file.
func keptGeneration(c configs.Daemon, want int) error {
	path := filepath.Join(c.DataDir, "pki", "gossip")
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	st, err := os.Stat(path)
	if err != nil {
		return err
	}
	if st.Mode().Perm() != 0o600 {
		return fmt.Errorf("%s has mode %04o", path, st.Mode().Perm())
	}
	if !strings.Contains(string(b), fmt.Sprintf(`"generation":%d,`, want)) {
		return fmt.Errorf("%s is of another generation", path)
	}
	return nil
}

// All nodes switch to the new key and stay in contact. A node without the cluster's secret fetches the key over TLS.
func TestGossipKeyIsRotated(t *testing.T) {
	t.Parallel()
	nodes := togetherWith(t, 3, func(o *daemon.Options) { o.GossipKeyPause = 500 * time.Millisecond })
	if err := keptGeneration(nodes[0].cfg, 0); err != nil {
		t.Error(err)
	}
	if _, err := nodes[1].api.RotateGossipKey(t.Context(), client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := nodes[1].api.RotateGossipKey(t.Context(), client.WriteOptions{}); err == nil {
		t.Error("a second rotation immediately after the first was accepted, want an error")
	}
	for _, n := range nodes {
		eventually(t, n.cfg.Name+" has the new key", func(context.Context) error { return keptGeneration(n.cfg, 1) })
	}
	// A node that restarts without the secret and the keys must fetch the new keys and rejoin.
	last := nodes[2].cfg
	nodes[2].end()
	for _, name := range []string{"seed", "gossip"} {
		if err := os.Remove(filepath.Join(last.DataDir, "pki", name)); err != nil {
			t.Fatal(err)
		}
	}
	last.BootstrapSecret, last.BootstrapExpect = "", 0
	back := startWith(t, daemon.Options{Config: last, GossipKeyPause: 500 * time.Millisecond})
	eventually(t, "the restarted node fetches the keys over TLS", func(context.Context) error { return keptGeneration(last, 1) })
	eventually(t, "all are ready again", func(ctx context.Context) error { return allReady(ctx, back, 3) })
}
