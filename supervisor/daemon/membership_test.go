package daemon_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/daemon"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// A node whose gossip and DNS listen on a wildcard address advertises an address that others can reach. A token that is
// created immediately after the cluster contains an API address.
func TestJoinANodeWithWildcardListeners(t *testing.T) {
	t.Parallel()
	c := conf(t, "node-1", 0)
	dns := c.DNS
	for _, at := range []*string{&c.Gossip, &c.DNS} {
		_, port, err := net.SplitHostPort(*at)
		if err != nil {
			t.Fatal(err)
		}
		*at = "0.0.0.0:" + port
	}
	c.BootstrapSecret, c.Advertise = "", "127.0.0.1"
	first := start(t, c)
	st, err := first.api.ClusterInit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if st.DNS != dns {
		t.Errorf("DNS answers at %s; want %s", st.DNS, dns)
	}
	token, err := first.api.CreateJoinToken(t.Context(), client.NewJoinToken{Uses: 1, Expires: spec.Duration(time.Hour)}, client.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(token.Join, []string{c.API}) {
		t.Errorf("the token's addresses are %q; want %s", token.Join, c.API)
	}
	other := conf(t, "node-2", 0)
	other.BootstrapSecret, other.Token, other.Join = "", configs.Secret(token.Token), []string{c.API}
	second := start(t, other)
	eventually(t, "the second node has joined", func(ctx context.Context) error { return allReady(ctx, second, 2) })
	if err := reads(t.Context(), other, "localhost"); err != nil {
		t.Errorf("the certificate that the first node signed for the second does not work: %v", err)
	}
}

// Other hosts can reach neither a node nor its members at a loopback address.
func TestLoopbackNodeCannotJoinOtherHosts(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*configs.Daemon){
		"host_ip: 10.0.0.2": func(c *configs.Daemon) {
			c.API, c.Raft, c.Gossip, c.HostIP = "10.0.0.2:1", "10.0.0.2:2", "10.0.0.2:3", "127.0.0.1"
		},
		"api: ADDRESS:1, raft: ADDRESS:2, gossip: ADDRESS:3, host_ip: ADDRESS": func(c *configs.Daemon) {
			c.API, c.Raft, c.Gossip, c.HostIP = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", "127.0.0.1"
		},
	} {
		c := conf(t, "node-2", 0)
		c.Join = []string{"node-1.example.org"}
		change(&c)
		d, err := daemon.New(daemon.Options{Config: c})
		if err == nil {
			err = d.Close()
		}
		if err == nil || !strings.HasSuffix(err.Error(), "set these keys in the configuration: "+want) {
			t.Errorf("New: %v; want %s", err, want)
		}
	}
}

// A node without a vote takes over the vote of a lost voter.
func TestLongDeadVoterIsReplaced(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	nodes := togetherWith(t, 4, func(o *daemon.Options) {
		shortLease(o)
		o.Config.VoterReplaceAfter = spec.Duration(200 * time.Millisecond)
	})
	st, err := nodes[0].api.Cluster(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(st.Voters) != 3 {
		t.Fatalf("a cluster of four nodes has the voters %v, want three", st.Voters)
	}
	gone := slices.IndexFunc(nodes, func(n *node) bool { return slices.Contains(st.Voters, n.cfg.Name) })
	spare := slices.IndexFunc(nodes, func(n *node) bool { return !slices.Contains(st.Voters, n.cfg.Name) })
	nodes[gone].end()
	eventually(t, "the fourth node votes, the dead one does not", func(ctx context.Context) error {
		st, err := nodes[spare].api.Cluster(ctx)
		if err != nil {
			return err
		}
		if len(st.Voters) != 3 || st.CanLose != 1 || !slices.Contains(st.Voters, nodes[spare].cfg.Name) ||
			slices.Contains(st.Voters, nodes[gone].cfg.Name) {
			return fmt.Errorf("voters %v, can lose %d", st.Voters, st.CanLose)
		}
		return nil
	})
	// The lost node returns without a vote.
	back := start(t, nodes[gone].cfg)
	eventually(t, "the dead node is back", func(ctx context.Context) error { return allReady(ctx, back, 4) })
	if st, err = back.api.Cluster(t.Context()); err != nil || len(st.Voters) != 3 {
		t.Errorf("the voters are %v, %v, want three", st.Voters, err)
	}
}
