package daemon_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"supd/configs"
	"supd/netid"
	"supd/supervisor/client"
	"supd/supervisor/daemon"
	"supd/supervisor/keeper/engine"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && slices.Contains([]string{"run", "stage", "pid1", "guard", "halt"}, os.Args[1]) { // see runKeeper
		os.Exit(engine.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode")) // it lasts until its timeout
}

// node is one daemon in this process. It has no keeper unless the test calls runKeeper.
type node struct {
	cfg configs.Daemon
	api *client.Client
	end func() // as SIGTERM does
	// ended receives the result of Run, for a test that expects the daemon to exit without being stopped.
	ended <-chan error
}

// freeAddrs returns n different loopback addresses that are free for TCP and UDP. Their ports are below the kernel's
// ephemeral range, so no outgoing connection takes one before the daemon does.
func freeAddrs(t *testing.T, n int) []string {
	t.Helper()
	addrs, err := netid.ClaimPorts(n)
	if err != nil {
		t.Fatal(err)
	}
	return addrs
}

// conf returns the configuration of a node with its own addresses.
func conf(t *testing.T, name string, expect int) configs.Daemon {
	t.Helper()
	dir := t.TempDir()
	addrs := freeAddrs(t, 4)
	c := configs.DefaultDaemon()
	c.Name, c.DataDir, c.Socket, c.SocketGroup = name, dir, filepath.Join(dir, "supd.sock"), ""
	c.API, c.Raft, c.Gossip, c.DNS = addrs[0], addrs[1], addrs[2], addrs[3]
	c.KeeperManaged, c.BootstrapExpect = configs.KeeperBySystemd, expect
	c.BootstrapSecret = "the secret of all daemons in these tests"
	return c
}

func start(t *testing.T, c configs.Daemon) *node {
	t.Helper()
	return startWith(t, daemon.Options{Config: c})
}

// startWith starts a daemon with the given options.
func startWith(t *testing.T, o daemon.Options) *node {
	t.Helper()
	c := o.Config
	var log io.Writer = io.Discard
	if os.Getenv("DAEMON_LOG") != "" {
		log = os.Stderr
	}
	o.Version, o.SnapshotThreshold, o.TrailingLogs = "test", cmp.Or(o.SnapshotThreshold, 100), 30
	if o.Logger == nil {
		o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	d, err := daemon.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- d.Run(ctx); close(done) }()
	api, err := client.New("unix://"+c.Socket, client.Options{RetryUnknown: true, RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{cfg: c, api: api}
	n.ended = done
	n.end = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("%s: %v", c.Name, err)
		}
		api.Close()
	})
	t.Cleanup(n.end)
	return n
}

// eventually retries f until it returns nil.
func eventually(t *testing.T, what string, f func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Patience)
	defer cancel()
	for {
		err := f(ctx)
		if err == nil {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s: %v", what, err)
		}
	}
}

// together starts n daemons that form a cluster, and waits for it. The seed chooses the leader.
func together(t *testing.T, n int) []*node {
	t.Helper()
	return togetherWith(t, n, func(*daemon.Options) {})
}

// togetherWith is together with other options for each daemon.
func togetherWith(t *testing.T, n int, change func(*daemon.Options)) []*node {
	t.Helper()
	options := make([]daemon.Options, n)
	for i := range options {
		options[i].Config = conf(t, fmt.Sprintf("node-%d", i+1), n)
		if i > 0 {
			options[i].Config.Join = []string{options[0].Config.Gossip}
		}
		change(&options[i])
	}
	var nodes []*node
	for _, o := range options {
		nodes = append(nodes, startWith(t, o))
	}
	for _, x := range nodes {
		eventually(t, x.cfg.Name+" sees all nodes ready", func(ctx context.Context) error { return allReady(ctx, x, n) })
	}
	chooseLeader(t, nodes)
	return nodes
}

func shortLease(o *daemon.Options) {
	o.Config.Heartbeat, o.Config.Lease = spec.Duration(100*time.Millisecond), spec.Duration(2400*time.Millisecond)
}

// chooseLeader hands the leadership to the voter that the seed chooses, and waits until all nodes are ready under it.
func chooseLeader(t *testing.T, nodes []*node) {
	t.Helper()
	handLeadership(t, nodes)
	for _, x := range nodes {
		eventually(t, x.cfg.Name+" is ready", func(ctx context.Context) error { return errors.Join(allReady(ctx, x, len(nodes)), x.api.Ready(ctx)) })
	}
}

// handLeadership is chooseLeader without the wait for readiness.
func handLeadership(t *testing.T, nodes []*node) {
	t.Helper()
	choice := waittest.Choose(t, 15) // a multiple of every number of voters
	eventually(t, "the chosen node leads", func(ctx context.Context) error {
		for _, x := range nodes {
			st, err := x.api.Cluster(ctx)
			if err != nil {
				return err
			}
			voters := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !slices.Contains(st.Voters, n.cfg.Name) })
			if len(voters) == 0 {
				return errors.New("no voter is known")
			}
			if chosen := voters[choice%len(voters)].cfg.Name; st.Leader != chosen {
				_, err := x.api.TransferLeader(ctx, chosen, client.WriteOptions{})
				return fmt.Errorf("%q leads, not %s (handing over: %v)", st.Leader, chosen, err)
			}
		}
		return nil
	})
}

func allReady(ctx context.Context, x *node, n int) error {
	st, err := x.api.Cluster(ctx)
	if err != nil {
		return err
	}
	ready := 0
	for _, s := range st.Nodes {
		if s.Status.State == spec.NodeReady {
			ready++
		}
	}
	if ready != n || st.Leader == "" {
		return fmt.Errorf("%d of %d nodes are ready, leader %q", ready, n, st.Leader)
	}
	return nil
}

// program returns a Program that tests write to fill the log.
func program(i int) *spec.Program {
	return &spec.Program{
		APIVersion: spec.APIVersion, Kind: spec.KindProgram,
		Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: fmt.Sprintf("p%d", i)},
		Spec:     spec.ProgramSpec{Command: []string{"/bin/true"}},
	}
}

func (n *node) write(ctx context.Context, i int) error {
	_, _, err := n.api.PutProgram(ctx, program(i), client.WriteOptions{})
	return err
}

func TestThreeDaemons(t *testing.T) {
	t.Parallel()
	nodes := together(t, 3)
	for i, n := range nodes {
		if err := n.write(t.Context(), i); err != nil {
			t.Errorf("write through %s: %v", n.cfg.Name, err)
		}
	}
	var st *spec.ClusterStatus
	eventually(t, "the cluster can lose a voter", func(ctx context.Context) (err error) {
		if st, err = nodes[0].api.Cluster(ctx); err == nil && (len(st.Voters) != 3 || st.CanLose != 1) {
			err = fmt.Errorf("voters %v, can lose %d", st.Voters, st.CanLose)
		}
		return err
	})
	// The leader's daemon is stopped intentionally. The cluster must accept the next write.
	var lead int
	for i, n := range nodes {
		if n.cfg.Name == st.Leader {
			lead = i
		}
	}
	rest := []*node{nodes[(lead+1)%3], nodes[(lead+2)%3]}
	nodes[lead].end()
	began := time.Now()
	if err := rest[0].write(t.Context(), 100); err != nil {
		t.Fatal(err)
	}
	t.Logf("first write after the leader ended: %s", time.Since(began))
	// The former leader is down while the log is compacted, and then returns.
	for i := range 300 {
		if err := rest[i%2].write(t.Context(), 200+i); err != nil {
			t.Fatal(err)
		}
	}
	back := start(t, nodes[lead].cfg)
	eventually(t, "the node that was away is back", func(ctx context.Context) error {
		if err := allReady(ctx, back, 3); err != nil {
			return err
		}
		_, _, err := client.Get[spec.Program](ctx, back.api, client.Programs, spec.DefaultNS, "p499", client.ReadOptions{})
		return err
	})
	a, err := back.api.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the nodes have the same hash", func(ctx context.Context) error {
		if a, err = back.api.Cluster(ctx); err != nil {
			return err
		}
		b, err := rest[0].api.Cluster(ctx)
		if err != nil {
			return err
		}
		if a.Hash != b.Hash {
			return fmt.Errorf("at %d %s, at %d %s", a.Index, a.Hash, b.Index, b.Hash)
		}
		return nil
	})
}

func TestNewNodesAreAdmitted(t *testing.T) {
	t.Parallel()
	nodes := together(t, 1)
	for i := 2; i <= 3; i++ {
		c := conf(t, fmt.Sprintf("node-%d", i), 0)
		c.Join = []string{nodes[0].cfg.Gossip}
		nodes = append(nodes, start(t, c))
	}
	eventually(t, "the cluster has three voters", func(ctx context.Context) error {
		st, err := nodes[2].api.Cluster(ctx)
		if err != nil {
			return err
		}
		if len(st.Voters) != 3 || len(st.Nodes) != 3 {
			return fmt.Errorf("voters %v of %d nodes", st.Voters, len(st.Nodes))
		}
		return nil
	})
	// A new host whose name is in use is refused, and reports why.
	c := conf(t, "node-2", 0)
	c.Join = []string{nodes[0].cfg.Gossip}
	duplicate := start(t, c)
	eventually(t, "the new host reports why it is not admitted", func(ctx context.Context) error {
		err := duplicate.api.Ready(ctx)
		if err == nil || !strings.Contains(err.Error(), "the name node-2 is already used by node ID") || !strings.Contains(err.Error(), "supctl node forget node-2") {
			return fmt.Errorf("the readiness check returned %w", err)
		}
		return nil
	})
	if err := nodes[1].write(t.Context(), 1); err != nil {
		t.Error(err)
	}
}

func TestNewRefuses(t *testing.T) {
	t.Parallel()
	c := conf(t, "node-1", 1)
	n := start(t, c)
	eventually(t, "one node", func(ctx context.Context) error { return allReady(ctx, n, 1) })
	other := conf(t, "node-1", 1)
	other.DataDir = c.DataDir
	if d, err := daemon.New(daemon.Options{Config: other}); err == nil {
		d.Close()
		t.Error("New accepted a data directory that another daemon uses, want an error")
	}
	n.end()
	renamed := c
	renamed.Name = "node-9"
	if d, err := daemon.New(daemon.Options{Config: renamed}); err == nil {
		d.Close()
		t.Error("New accepted a data directory under another node name, want an error")
	}
	if err := os.RemoveAll(filepath.Join(c.DataDir, "raft")); err != nil {
		t.Fatal(err)
	}
	if d, err := daemon.New(daemon.Options{Config: c}); err == nil {
		d.Close()
		t.Error("New accepted a cluster member without its Raft store, want an error")
	}
}
