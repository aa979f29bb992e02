package daemon_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/recovery"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// joinWorker starts a worker that joins by a token of n.
func joinWorker(t *testing.T, n *node, name string) *node {
	t.Helper()
	var token client.JoinToken
	eventually(t, "a join token is made", func(ctx context.Context) (err error) { // an election may follow a node's restart
		token, err = n.api.CreateJoinToken(ctx, client.NewJoinToken{Uses: 1, Expires: spec.Duration(time.Hour), Worker: true}, client.WriteOptions{})
		return err
	})
	c := conf(t, name, 0)
	c.BootstrapSecret, c.Token, c.Join = "", configs.Secret(token.Token), token.Join
	return start(t, c)
}

// saying returns nil if err contains words.
func saying(err error, words string) error {
	if err == nil || !strings.Contains(err.Error(), words) {
		return fmt.Errorf("got %v; want %q", err, words)
	}
	return nil
}

// leaderFirst moves the leader to the front.
func leaderFirst(t *testing.T, nodes []*node) {
	t.Helper()
	eventually(t, "a node leads", func(ctx context.Context) error {
		st, err := nodes[0].api.Cluster(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(nodes, func(n *node) bool { return n.cfg.Name == st.Leader })
		if i < 0 {
			return errors.New("no leader")
		}
		nodes[0], nodes[i] = nodes[i], nodes[0]
		return nil
	})
}

// rotationTo returns the request that replaces the present CA.
func rotationTo(t *testing.T, n *node, secret string) client.RotateCARequest {
	t.Helper()
	in := client.RotateCARequest{Secret: secret}
	eventually(t, "a leader names the CA", func(ctx context.Context) error {
		ca, err := n.api.CA(ctx)
		if err == nil {
			in.From = ca.Pin
		}
		return err
	})
	return in
}

// rotate sends the request once, and returns nil if the rotation is over.
func (n *node) rotate(ctx context.Context, in client.RotateCARequest) error {
	st, err := n.api.RotateCA(ctx, in, client.WriteOptions{})
	if err == nil && (st.Phase != "" || st.Pin == in.From) {
		err = fmt.Errorf("phase %q waits for %q", st.Phase, st.Waits)
	}
	return err
}

// tlsOf returns a client configuration with the node's present certificate.
func tlsOf(t *testing.T, n *node, pin string) *tls.Config {
	t.Helper()
	cert, err := tls.LoadX509KeyPair(filepath.Join(n.cfg.DataDir, "pki", "node.pem"), filepath.Join(n.cfg.DataDir, "pki", "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	return pki.Pinned(pin, &cert)
}

func TestWorkerHasNoRights(t *testing.T) {
	t.Parallel()
	first := together(t, 1)[0]
	worker := joinWorker(t, first, "worker")
	eventually(t, "the worker has joined", func(ctx context.Context) error { return allReady(ctx, worker, 2) })
	in := rotationTo(t, first, "")
	eventually(t, "the CA is changed", func(ctx context.Context) error { return first.rotate(ctx, in) })
	if err := saying(worker.write(t.Context(), 1), "is a worker"); err != nil {
		t.Errorf("a write on the worker's socket: %v", err)
	}
	if _, err := os.Stat(filepath.Join(worker.cfg.DataDir, "pki", "seed")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("stat of the worker's seed returned %v, want no such file", err)
	}
	if _, err := tls.Dial("tcp", worker.cfg.API, pki.Pinned(in.From, nil)); !errors.Is(err, pki.ErrWorker) {
		t.Errorf("a client of the worker's API got %v, want %v", err, pki.ErrWorker)
	}
	eventually(t, "the worker cannot connect to Raft", func(context.Context) error {
		c, err := tls.Dial("tcp", first.cfg.Raft, tlsOf(t, worker, in.From))
		if err == nil {
			defer c.Close()
			_, err = c.Read(make([]byte, 1))
		}
		return saying(err, "bad certificate")
	})
	worker.end()
	_, err := recovery.Recover(recovery.Options{DataDir: worker.cfg.DataDir, Alone: true})
	if err := saying(err, "cannot recover on a worker"); err != nil {
		t.Errorf("a recovery from the worker's log: %v", err)
	}
}

func TestLeaderIsEvicted(t *testing.T) {
	t.Parallel()
	nodes := togetherWith(t, 3, shortLease)
	leaderFirst(t, nodes)
	out, other := nodes[0], nodes[1]
	name := out.cfg.Name
	eventually(t, "the leader is evicted", func(ctx context.Context) error {
		_, err := other.api.EvictNode(ctx, name, client.ConfirmRequest{Confirm: name}, client.WriteOptions{})
		return err
	})
	eventually(t, "the evicted node has no vote", func(ctx context.Context) error {
		st, err := other.api.Cluster(ctx)
		if err == nil && slices.Contains(st.Voters, name) {
			err = fmt.Errorf("voters %v", st.Voters)
		}
		return err
	})
	impatient, err := client.New("unix://"+out.cfg.Socket, client.Options{NoRetry: true})
	if err != nil {
		t.Fatal(err)
	}
	defer impatient.Close()
	eventually(t, "a write on the evicted node reports the eviction", func(ctx context.Context) error {
		_, _, err := impatient.PutProgram(ctx, program(1), client.WriteOptions{})
		if err == nil {
			t.Error("the evicted node has written")
		}
		return saying(err, "was evicted")
	})
	in := rotationTo(t, other, "")
	eventually(t, "the CA is changed without the evicted node", func(ctx context.Context) error { return other.rotate(ctx, in) })
	if ca, err := os.ReadFile(filepath.Join(out.cfg.DataDir, "pki", "lineage.pem")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the evicted node has taken part: %s, %v", ca, err)
	}
	undoEviction(t, out, other)
}

// undoEviction takes back a node that has missed a change of the CA, as the manual says.
func undoEviction(t *testing.T, out, other *node) {
	t.Helper()
	name, dir := out.cfg.Name, filepath.Join(out.cfg.DataDir, "pki")
	out.end()
	eventually(t, "the evicted node is forgotten", func(ctx context.Context) error {
		_, err := other.api.ForgetNode(ctx, name, client.ConfirmRequest{Confirm: name}, client.WriteOptions{})
		return err
	})
	_, err := other.api.UnforgetNode(t.Context(), name, client.WriteOptions{})
	err = errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700))
	for _, file := range []string{"seed", "ca.pem", "lineage.pem", "gossip"} {
		b, rerr := os.ReadFile(filepath.Join(other.cfg.DataDir, "pki", file))
		err = errors.Join(err, rerr, os.WriteFile(filepath.Join(dir, file), b, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	back := start(t, out.cfg)
	eventually(t, "the evicted node is back", func(ctx context.Context) error { return errors.Join(allReady(ctx, other, 3), back.write(ctx, 2)) })
}

// A rotation starts again if its seed was lost in the first phase.
func TestRotationOutlivesItsSeed(t *testing.T) {
	t.Parallel()
	first := together(t, 1)[0]
	worker := joinWorker(t, first, "worker")
	eventually(t, "the worker has joined", func(ctx context.Context) error { return allReady(ctx, worker, 2) })
	worker.end()
	in := rotationTo(t, first, "")
	eventually(t, "the rotation waits for the worker", func(ctx context.Context) error { return saying(first.rotate(ctx, in), "node worker:") })
	first.end()
	if err := os.Remove(filepath.Join(first.cfg.DataDir, "pki", "rotation")); err != nil {
		t.Fatal(err)
	}
	first = start(t, first.cfg)
	start(t, worker.cfg)
	eventually(t, "the rotation is complete", func(ctx context.Context) error { return first.rotate(ctx, in) })
	if err := reads(t.Context(), first.cfg, "localhost"); err != nil {
		t.Errorf("a standard client with the new ca.pem: %v", err)
	}
}

// A change of the secret waits for a node that is away, and survives the restart of its leader.
func TestLongSecretChangeResumes(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	nodes := together(t, 3)
	eventually(t, "the gossip key is rotated", func(ctx context.Context) error {
		_, err := nodes[0].api.RotateGossipKey(ctx, client.WriteOptions{})
		return err
	})
	leaderFirst(t, nodes)
	in := rotationTo(t, nodes[1], pki.NewSecret())
	old, err := client.New(nodes[1].cfg.API, client.Options{TLS: tlsOf(t, nodes[2], in.From), NoRetry: true})
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	eventually(t, "a node's certificate works", func(ctx context.Context) error { _, err := old.GossipKeys(ctx); return err })

	nodes[2].end()
	eventually(t, "the rotation waits for the stopped node", func(ctx context.Context) error {
		return saying(nodes[1].rotate(ctx, in), "node "+nodes[2].cfg.Name+":")
	})
	nodes[0].end()
	nodes[2], nodes[0] = start(t, nodes[2].cfg), start(t, nodes[0].cfg)
	eventually(t, "the rotation is complete", func(ctx context.Context) error { return nodes[1].rotate(ctx, in) })
	for _, connection := range []string{"the open connection", "a new one"} {
		if _, err := old.GossipKeys(t.Context()); err == nil {
			t.Errorf("the old certificate works on %s", connection)
		}
	}
	back := rotationTo(t, nodes[1], string(nodes[0].cfg.BootstrapSecret))
	eventually(t, "the old secret is refused", func(ctx context.Context) error { return saying(nodes[1].rotate(ctx, back), "has used it before") })

	nodes[0].end()
	start(t, nodes[0].cfg) // still with the old secret in its configuration
	c := conf(t, "node-4", 0)
	c.BootstrapSecret, c.Join = configs.Secret(in.Secret), []string{nodes[1].cfg.Gossip}
	for _, n := range []*node{start(t, c), joinWorker(t, nodes[1], "node-5")} {
		eventually(t, n.cfg.Name+" is in", func(ctx context.Context) error { return allReady(ctx, n, 5) })
	}
}

func TestRecoverFromFileOfEarlierCA(t *testing.T) {
	t.Parallel()
	n := together(t, 1)[0]
	file, err := os.Create(filepath.Join(t.TempDir(), "saved"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := n.api.SaveSnapshot(t.Context(), file, false); err != nil {
		t.Fatal(err)
	}
	in := rotationTo(t, n, "")
	eventually(t, "the CA is changed", func(ctx context.Context) error { return n.rotate(ctx, in) })
	want := rotationTo(t, n, "")
	n.end()
	id, err := identity.Read(n.cfg.DataDir)
	if err := errors.Join(err, os.RemoveAll(filepath.Join(n.cfg.DataDir, "raft"))); err != nil {
		t.Fatal(err)
	}
	if _, err := recovery.FromSnapshot(recovery.Options{DataDir: n.cfg.DataDir, Alone: true, Confirm: id.ID}, file.Name()); err != nil {
		t.Fatal(err)
	}
	n = start(t, n.cfg)
	eventually(t, "the recovered node is ready", func(ctx context.Context) error { return allReady(ctx, n, 1) })
	if got := rotationTo(t, n, ""); got != want {
		t.Errorf("the CA is %s; want %s", got.From, want.From)
	}
}
