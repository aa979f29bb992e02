package daemon_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/configs"
	"supd/supervisor/daemon"
	"supd/supervisor/test/waittest"
)

// A client without a certificate of this cluster is refused on every port, and causes no election.
func TestStrangersDisturbNothing(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	nodes := together(t, 3)
	stranger := conf(t, "node-9", 0)
	stranger.BootstrapSecret = "the secret of another cluster altogether"
	stranger.Join = []string{nodes[0].cfg.Gossip, nodes[1].cfg.Gossip}
	alone := start(t, stranger)
	// A busy host occasionally causes an election. If strangers could cause one, it would happen in every round.
	waittest.Until(t, "a round without an election", func() error {
		before, err := nodes[0].api.Cluster(t.Context())
		if err != nil {
			return err
		}
		defer knock(t, nodes)()
		for i := range 10 {
			if err := nodes[i%3].write(t.Context(), i); err != nil {
				return err
			}
		}
		after, err := nodes[0].api.Cluster(t.Context())
		if err == nil && (after.Leader != before.Leader || after.Term != before.Term || len(after.Nodes) != 3) {
			err = fmt.Errorf("leader %s in term %d with %d nodes; want %s in %d with 3", after.Leader, after.Term, len(after.Nodes), before.Leader, before.Term)
		}
		return err
	})
	if st, err := alone.api.Cluster(t.Context()); err == nil && len(st.Nodes) > 0 {
		t.Errorf("the stranger sees %d nodes", len(st.Nodes))
	}
}

// knock opens many connections to the nodes' ports and sends nonsense. They stay open until hangUp.
func knock(t *testing.T, nodes []*node) (hangUp func()) {
	t.Helper()
	var open []net.Conn
	for range 20 {
		for _, n := range nodes {
			for _, addr := range []string{n.cfg.API, n.cfg.Raft} {
				for _, say := range []string{"GET / HTTP/1.1\r\n\r\n", "supd-raft/1 " + n.cfg.Name + " x\n", "\x16\x03\x01"} {
					c, err := net.Dial("tcp", addr)
					if err != nil {
						t.Fatal(err)
					}
					_, _ = c.Write([]byte(say)) // it may have hung up
					open = append(open, c)
				}
			}
		}
	}
	return func() {
		for _, c := range open {
			c.Close()
		}
	}
}

// Nodes that form a cluster together need a secret. A node that has lost its credentials names the remedy, and starts
// after it is applied.
func TestSecretIsNeeded(t *testing.T) {
	t.Parallel()
	c := conf(t, "node-1", 3)
	c.BootstrapSecret = ""
	refused := func(c configs.Daemon, want string) {
		t.Helper()
		d, err := daemon.New(daemon.Options{Config: c})
		if err == nil {
			d.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New: %v; want %q", err, want)
		}
	}
	refused(c, "supd secret")
	c.BootstrapSecret = "too short"
	refused(c, "32")
	nodes := together(t, 3)
	for _, n := range nodes {
		n.end()
		if err := os.RemoveAll(filepath.Join(n.cfg.DataDir, "pki")); err != nil { // the credentials are lost
			t.Fatal(err)
		}
		old := n.cfg
		old.BootstrapSecret = ""
		refused(old, "bootstrap_secret_file")
	}
	again := make([]*node, 3)
	for i, n := range nodes {
		again[i] = start(t, n.cfg)
	}
	eventually(t, "all are back", func(ctx context.Context) error { return allReady(ctx, again[2], 3) })
	other := again[0].cfg
	again[0].end()
	other.BootstrapSecret = "this secret was changed when it meant nothing"
	back := start(t, other)
	eventually(t, "a changed bootstrap secret is ignored", func(ctx context.Context) error { return allReady(ctx, back, 3) })
	back.end()
	if err := errors.Join(os.RemoveAll(filepath.Join(other.DataDir, "pki"))); err != nil {
		t.Fatal(err)
	}
	refused(other, "but the Raft log belongs to a cluster with CA")
}

// shown returns the serial number of the certificate at an address.
func shown(addr string) (string, error) {
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: 2 * time.Second}, "tcp", addr, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0].SerialNumber.String(), nil
}

// A cluster whose certificates last a few seconds keeps working, and its listeners present the renewed ones.
func TestLongCertificatesAreRenewed(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	const life = 6 * time.Second
	nodes := togetherWith(t, 3, func(o *daemon.Options) { o.CertificateLifetime = life })
	seen := map[string]map[string]bool{}
	for _, n := range nodes {
		c := n.cfg
		seen[c.Name] = map[string]bool{}
		eventually(t, c.Name+" shows its third certificate", func(context.Context) error {
			s, err := shown(c.API)
			if err != nil {
				return err
			}
			seen[c.Name][s] = true
			if n := len(seen[c.Name]); n < 3 {
				return fmt.Errorf("%d seen", n)
			}
			return nil
		})
	}
	for i, n := range nodes {
		if err := n.write(t.Context(), i); err != nil {
			t.Error(err)
		}
	}
	// Voters whose certificates expired while they were down sign new ones themselves.
	for _, n := range nodes {
		n.end()
	}
	<-time.After(life)
	for i, n := range nodes {
		nodes[i] = startWith(t, daemon.Options{Config: n.cfg, CertificateLifetime: life})
	}
	eventually(t, "all are ready again", func(ctx context.Context) error { return allReady(ctx, nodes[0], 3) })
}

// reads requests /healthz like a generic client that knows only the cluster's CA.
func reads(ctx context.Context, c configs.Daemon, host string) error {
	ca, err := os.ReadFile(filepath.Join(c.DataDir, "pki", "ca.pem"))
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	tr := &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13},
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", c.API)
		},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+host+"/healthz", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := tr.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", host, resp.Status)
	}
	return nil
}

// curl and Prometheus compare a certificate with the host name that they connect to.
func TestCertificateNamesTheNode(t *testing.T) {
	t.Parallel()
	c := conf(t, "node-1", 1)
	n := start(t, c)
	for _, host := range []string{"127.0.0.1", "localhost", "node-1"} {
		eventually(t, host, func(ctx context.Context) error { return reads(ctx, c, host) })
	}
	if err := reads(t.Context(), c, "supd.example.org"); err == nil {
		t.Error("the certificate is valid for a name that is not configured, want an error")
	}
	n.end()
	c.APIHosts = []string{"supd.example.org"}
	start(t, c)
	eventually(t, "the certificate is valid for the added name", func(ctx context.Context) error { return reads(ctx, c, "supd.example.org") })
}
