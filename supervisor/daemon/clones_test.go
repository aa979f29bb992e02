package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"supd/configs"
	"supd/raftstore"
	"supd/supervisor/client"
	"supd/supervisor/daemon"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/recovery"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// copyNode copies a node's identity, store and credentials as cp -a does: files that exist are overwritten in place.
func copyNode(t *testing.T, from, to string) {
	t.Helper()
	args := []string{"-a", filepath.Join(from, "raft"), filepath.Join(from, "node.json"), filepath.Join(from, "pki"), to}
	if out, err := exec.Command("cp", args...).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, out)
	}
}

// copyDisk imitates a block-level copy of a data directory: nothing in the files shows that they were copied.
func copyDisk(t *testing.T, from, to string) {
	t.Helper()
	if err := os.RemoveAll(filepath.Join(to, "raft")); err != nil {
		t.Fatal(err)
	}
	copyNode(t, from, to)
	if err := recovery.Moved(to, idOf(t, to)); err != nil {
		t.Fatal(err)
	}
}

func idOf(t *testing.T, dir string) string {
	t.Helper()
	id, err := identity.Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	return id.ID
}

// endsWith waits until the daemon exits without being stopped, with an error that contains words.
func (n *node) endsWith(t *testing.T, words string) {
	t.Helper()
	select {
	case err := <-n.ended:
		if err := saying(err, words); err != nil {
			t.Fatal(err)
		}
	case <-time.After(waittest.Patience):
		t.Fatalf("%s is still running, want it to exit", n.cfg.Name)
	}
}

// writeEverywhere makes a write once the first node has registered, and waits until all nodes have applied it.
func writeEverywhere(t *testing.T, i int, nodes ...*node) {
	t.Helper()
	eventually(t, "the node is ready", nodes[0].api.Ready)
	eventually(t, "a write", func(ctx context.Context) error { return nodes[0].write(ctx, i) })
	for _, n := range nodes {
		eventually(t, n.cfg.Name+" has the write", func(ctx context.Context) error { return n.has(ctx, i) })
	}
}

func (n *node) has(ctx context.Context, i int) error {
	_, _, err := client.Get[spec.Program](ctx, n.api, client.Programs, spec.DefaultNS, program(i).Metadata.Name, client.ReadOptions{})
	return err
}

// threeVoters starts a cluster whose second node uses the log format raftLog. lifeEvery sets Options.LifeEvery.
func threeVoters(t *testing.T, raftLog string, lifeEvery time.Duration) []*node {
	t.Helper()
	var nodes []*node
	for i := range 3 {
		c := conf(t, fmt.Sprintf("node-%d", i+1), 3)
		if i > 0 {
			c.Join = []string{nodes[0].cfg.Gossip}
		}
		if i == 1 {
			c.RaftLog = raftLog
		}
		nodes = append(nodes, startWith(t, daemon.Options{Config: c, LifeEvery: lifeEvery}))
	}
	for _, n := range nodes {
		eventually(t, n.cfg.Name+" has caught up", n.api.Ready)
		eventually(t, n.cfg.Name+" sees all nodes ready", func(ctx context.Context) error { return allReady(ctx, n, 3) })
	}
	return nodes
}

// node-2 acknowledges a write that node-3 misses, and is then restored from a backup. The two must not elect a leader.
func TestLongRestoredNodeLosesNoWrite(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for _, raftLog := range []string{"bolt", "wal"} {
		t.Run(raftLog, func(t *testing.T) {
			t.Parallel()
			nodes, backup := threeVoters(t, raftLog, 0), t.TempDir()
			restored := nodes[1].cfg
			nodes[1].end()
			copyNode(t, restored.DataDir, backup)
			nodes[1] = start(t, restored)
			writeEverywhere(t, 1, nodes[1], nodes[0], nodes[2])
			nodes[2].end()
			writeEverywhere(t, 2, nodes[1])
			nodes[0].end()
			nodes[1].end()

			copyNode(t, backup, restored.DataDir)
			if d, err := daemon.New(daemon.Options{Config: restored}); err == nil {
				t.Log("this file system keeps no birth times")
				d.Close()
			} else if !errors.Is(err, raftstore.ErrCopied) {
				t.Fatalf("New on a backup that was copied in place returned %v, want ErrCopied", err)
			}

			copyDisk(t, backup, restored.DataDir)
			for range 3 { // its generation count overtakes the one that the others know
				start(t, restored).end()
			}
			if raftLog == "wal" { // a power cut may lose the note of what node-3 has applied
				if err := os.Remove(filepath.Join(nodes[2].cfg.DataDir, "raft", "applied")); err != nil {
					t.Fatal(err)
				}
			}
			nodes[2] = start(t, nodes[2].cfg)
			start(t, restored).endsWith(t, "has seen a more recent version of this store")
			if _, err := daemon.New(daemon.Options{Config: restored}); !errors.Is(err, raftstore.ErrCopied) {
				t.Fatalf("the next start returned %v, want ErrCopied", err)
			}

			nodes[0] = start(t, nodes[0].cfg)
			if _, err := recovery.Rejoin(restored.DataDir, idOf(t, restored.DataDir)); err != nil {
				t.Fatal(err)
			}
			nodes[1] = start(t, restored)
			writeEverywhere(t, 3, nodes[1], nodes[0], nodes[2])
			for _, n := range nodes {
				if err := n.has(t.Context(), 2); err != nil {
					t.Errorf("%s: %v", n.cfg.Name, err)
				}
			}
		})
	}
}

// The snapshot of a disk is taken while supd runs, and supd is not restarted before the rollback.
func TestLongRollbackWithinOneStartIsFound(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	nodes, backup := threeVoters(t, "bolt", 100*time.Millisecond), t.TempDir()
	restored := nodes[1].cfg
	version := func(ctx context.Context) (string, error) {
		n, _, err := client.Get[spec.Node](ctx, nodes[2].api, client.Nodes, "", restored.Name, client.ReadOptions{})
		if err != nil {
			return "", err
		}
		return fmt.Sprint(n.Metadata.ResourceVersion), nil
	}
	life, err := os.ReadFile(filepath.Join(restored.DataDir, "raft", "life"))
	if err != nil {
		t.Fatal(err)
	}
	seen, writes := map[string]bool{}, 0
	eventually(t, "node-2 registers further generations", func(ctx context.Context) error {
		writes++
		v, err := version(ctx)
		if err := errors.Join(err, nodes[0].write(ctx, writes)); err != nil {
			return err
		}
		if seen[v] = true; len(seen) < 5 {
			return fmt.Errorf("its record has had %d versions", len(seen))
		}
		return nil
	})
	nodes[0].end()
	nodes[1].end()
	// A running store cannot be copied atomically, so only its generation file is rolled back.
	copyNode(t, restored.DataDir, backup)
	if err := os.WriteFile(filepath.Join(backup, "raft", "life"), life, 0o600); err != nil {
		t.Fatal(err)
	}
	copyDisk(t, backup, restored.DataDir)

	// A leader would refuse the node's registration, and thus hide whether a Raft connection finds the older copy.
	eventually(t, "node-3 knows no leader", func(ctx context.Context) error {
		cluster, err := nodes[2].api.Cluster(ctx)
		if err == nil && cluster.Leader != "" {
			return fmt.Errorf("the leader is %s", cluster.Leader)
		}
		return err
	})
	start(t, restored).endsWith(t, "has seen a more recent version of this store")
}

// keepMemberOnEach gives each node a member with onNodeLoss Keep.
func keepMemberOnEach(t *testing.T, nodes []*node) {
	t.Helper()
	for _, n := range nodes {
		eventually(t, n.cfg.Name+" has caught up", n.api.Ready)
		set := &spec.StatefulSet{
			APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet, Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "on-" + n.cfg.Name},
			Spec: spec.StatefulSetSpec{
				Replicas: new(1), OnNodeLoss: spec.Keep, Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"/bin/true"}}}},
				Placement: spec.Placement{NodeSelector: map[string]string{spec.LabelHostname: n.cfg.Name}},
			},
		}
		eventually(t, "a member is placed on "+n.cfg.Name, func(ctx context.Context) error {
			if _, _, err := n.api.PutStatefulSet(ctx, set, client.WriteOptions{}); err != nil {
				return err
			}
			_, _, err := client.Get[spec.Member](ctx, n.api, client.Members, spec.DefaultNS, set.Metadata.Name+"-0", client.ReadOptions{})
			return err
		})
	}
}

// elsewhere returns c with other addresses.
func elsewhere(t *testing.T, c configs.Daemon) configs.Daemon {
	t.Helper()
	addrs := freeAddrs(t, 4)
	c.API, c.Raft, c.Gossip, c.DNS = addrs[0], addrs[1], addrs[2], addrs[3]
	return c
}

// awaitMove waits until supctl status, asked on n, offers to confirm that a node has moved to c's address.
func awaitMove(t *testing.T, n *node, c configs.Daemon) {
	t.Helper()
	want := "supctl node confirm-move " + c.Name + " --to " + c.API
	eventually(t, n.cfg.Name+" shows the move", func(ctx context.Context) error {
		problems, err := n.api.Problems(ctx, "")
		if err != nil {
			return err
		}
		for _, p := range problems.Items {
			if slices.ContainsFunc(p.Remedies, func(r client.Remedy) bool { return r.Command == want }) {
				return nil
			}
		}
		return fmt.Errorf("%q is not in %+v", want, problems.Items)
	})
}

func lastIndex(t *testing.T, c configs.Daemon) uint64 {
	t.Helper()
	f, err := recovery.Inspect(c.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	return f.LastIndex
}

func TestLongCloneGetsNoLeaseWhileTheOriginalIsSilent(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	nodes := together(t, 3)
	keepMemberOnEach(t, nodes[2:])
	nodes[2].end()
	c := elsewhere(t, nodes[2].cfg)
	c.DataDir = t.TempDir()
	c.Socket = filepath.Join(c.DataDir, "supd.sock")
	copyDisk(t, nodes[2].cfg.DataDir, c.DataDir)
	copied := lastIndex(t, c)
	clone := startWith(t, daemon.Options{Config: c, Boot: "another", AbstainFor: waittest.Patience})
	for _, n := range []*node{nodes[0], nodes[1], clone} {
		awaitMove(t, n, c)
	}
	if err := saying(clone.api.Ready(t.Context()), "cannot get a lease"); err != nil {
		t.Error(err)
	}
	writeEverywhere(t, 2, nodes[0], nodes[1])
	back := start(t, nodes[2].cfg)
	clone.endsWith(t, "copy")
	if got := lastIndex(t, c); got != copied {
		t.Errorf("the clone has acknowledged the entries from %d to %d", copied, got)
	}
	writeEverywhere(t, 1, back)
}

func TestLongAllHostsMoveAndAreConfirmed(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	nodes := together(t, 3)
	keepMemberOnEach(t, nodes)
	var moved []configs.Daemon
	for _, n := range nodes {
		n.end()
		moved = append(moved, elsewhere(t, n.cfg))
	}
	for i, c := range moved {
		c.Join = []string{moved[(i+1)%3].Gossip}
		nodes[i] = startWith(t, daemon.Options{Config: c, Boot: "another", AbstainFor: time.Second})
	}
	for _, c := range moved {
		awaitMove(t, nodes[0], c)
		confirm := func(ctx context.Context, to string) error {
			_, err := nodes[0].api.ConfirmMove(ctx, c.Name, client.ConfirmMoveRequest{To: to}, client.WriteOptions{})
			return err
		}
		eventually(t, "another address is refused", func(ctx context.Context) error { return saying(confirm(ctx, "192.0.2.1"), "--to "+c.API) })
		eventually(t, "the move is confirmed", func(ctx context.Context) error { return confirm(ctx, c.API) })
	}
	for i, n := range nodes {
		writeEverywhere(t, i, n)
	}
}
