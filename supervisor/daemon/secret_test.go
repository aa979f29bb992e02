package daemon_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/node/recovery"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

func (n *node) joinToken(ctx context.Context) (client.JoinToken, error) {
	return n.api.CreateJoinToken(ctx, client.NewJoinToken{Uses: 1, Expires: spec.Duration(time.Hour)}, client.WriteOptions{})
}

// joinByToken starts a node that has no bootstrap secret, and waits until it is ready.
func joinByToken(t *testing.T, n *node, name string) *node {
	t.Helper()
	var token client.JoinToken
	eventually(t, "a join token is made", func(ctx context.Context) (err error) {
		token, err = n.joinToken(ctx)
		return err
	})
	c := conf(t, name, 0)
	c.BootstrapSecret, c.Token, c.Join = "", configs.Secret(token.Token), token.Join
	joined := start(t, c)
	eventually(t, name+" is ready", joined.api.Ready)
	return joined
}

func seedFile(n *node) string { return filepath.Join(n.cfg.DataDir, "pki", "seed") }

// lastOfTwo returns the stopped second node of a cluster whose first node, the only voter, is lost.
func lastOfTwo(t *testing.T) *node {
	t.Helper()
	c := conf(t, "node-1", 1)
	c.Lease = spec.Duration(4 * time.Second)
	first := start(t, c)
	second := joinByToken(t, first, "node-2")
	eventually(t, "the node without a vote has the secret", func(context.Context) error {
		_, err := os.Stat(seedFile(second))
		return err
	})
	first.end()
	second.end()
	return second
}

func recoverAlone(t *testing.T, n *node) (*node, recovery.Found) {
	t.Helper()
	f, err := recovery.Recover(recovery.Options{DataDir: n.cfg.DataDir, Alone: true, Confirm: idOf(t, n.cfg.DataDir)})
	if err != nil {
		t.Fatal(err)
	}
	n = start(t, n.cfg)
	eventually(t, "the cluster is unfrozen", func(ctx context.Context) error {
		_, err := n.api.Unfreeze(ctx, client.WriteOptions{})
		return err
	})
	return n, f
}

func TestLongNodeThatNeverVotedRecoversTheCluster(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	n, found := recoverAlone(t, lastOfTwo(t))
	if found.NoSecret {
		t.Error("the recovery reports that the secret is missing, want it to find the secret")
	}
	joinByToken(t, n, "node-3")
}

// Earlier versions gave the secret to voters only.
func TestLongClusterRecoveredWithoutItsSecretGetsANewOne(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	n := lastOfTwo(t)
	if err := os.Remove(seedFile(n)); err != nil {
		t.Fatal(err)
	}
	n, found := recoverAlone(t, n)
	if !found.NoSecret {
		t.Error("the recovery does not report that the secret is missing")
	}
	eventually(t, "status and join-token name the remedy", func(ctx context.Context) error {
		problems, err := n.api.Problems(ctx, "")
		if err := saying(fmt.Errorf("%+v, %w", problems, err), "supctl cluster rotate-ca"); err != nil {
			return err
		}
		_, err = n.joinToken(ctx)
		return saying(err, "supctl cluster rotate-ca")
	})
	eventually(t, "the lost node is forgotten", func(ctx context.Context) error {
		_, err := n.api.ForgetNode(ctx, "node-1", client.ConfirmRequest{Confirm: "node-1"}, client.WriteOptions{})
		return err
	})
	for range 2 { // the second change extends the new lineage
		in := rotationTo(t, n, "")
		eventually(t, "the CA is changed", func(ctx context.Context) error { return n.rotate(ctx, in) })
	}
	n.end()
	joinByToken(t, start(t, n.cfg), "node-3")
}

func TestLongSecretOnOneDiskIsShown(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	n := together(t, 1)[0]
	shows := func(want string) {
		eventually(t, "the status shows who holds the secret", func(ctx context.Context) error {
			st, err := n.api.Cluster(ctx)
			if err == nil && st.SecretOnlyOn != want {
				err = fmt.Errorf("only on %q, want %q", st.SecretOnlyOn, want)
			}
			return err
		})
	}
	shows("")
	joinWorker(t, n, "node-2")
	shows("node-1")
	joinByToken(t, n, "node-3")
	shows("")
}
