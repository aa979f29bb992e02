// Package trust keeps a running node's credentials current, and decides which nodes it accepts. It renews the
// node's certificate, fetches the seed and the gossip keys, and signs for other nodes and for accounts. Package pki
// has the cryptography and the files.
//
// A daemon calls Open, Attach, Prepare and Run, in this order.
//
// Goroutines of Run, all ended when it returns:
//
//	certificate  renews this node's certificate, on a timer and after each View
//	gossip keys  keeps the gossip keys current and rotates them on the leader, driven by a timer, Views and gossip
//	seed         fetches the seed from the leader after WantSeed
//	rotation     on the leader, takes all nodes through a CA rotation, driven by Views and a timer
package trust

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/configs"
	"supd/netid/gossip"
	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// Options of Open.
type Options struct {
	Config configs.Daemon
	// ID is this node's id.
	ID string
	// CertificateLifetime and GossipKeyPause are for tests; 0 means pki.NodeLifetime and pki.RotationPause.
	CertificateLifetime, GossipKeyPause time.Duration
	Logger                              *slog.Logger
}

// Store is the replicated state.
type Store interface {
	View() *state.View
	Changed() <-chan struct{}
	// Now is the cluster's time.
	Now() time.Time
	Leading() (term uint64, ok bool)
	Propose(ctx context.Context, e state.Entry) (state.Result, error)
}

// Cluster is what Run needs of the running daemon.
type Cluster struct {
	Gossip *gossip.Gossip
	// AskLeader calls ask with a client of the leader, or with nil if this node leads.
	AskLeader func(ctx context.Context, ask func(context.Context, *client.Client) error) error
	// Renewed is called after each renewal, to close idle connections that still show the old certificate.
	Renewed func()
}

// Credentials manages the credentials of one node.
type Credentials struct {
	opts       Options
	log        *slog.Logger
	pki        *pki.Store
	transport  *http.Transport // to any node but workers
	seedWanted chan struct{}   // holds one signal

	attached  atomic.Bool // the next two fields are set; handshakes may come earlier
	store     Store
	otherAPIs func() []string

	cluster         *Cluster // nil before Run
	renewedForHosts bool     // see hostsChanged

	beginning, stepping sync.Mutex               // serialize RotateCA (with Seal) and RotationStep
	rotationWaits       atomic.Pointer[[]string] // see client.CAStatus

	mu         sync.Mutex                 // guards transports
	transports map[string]*http.Transport // by node name
}

// Open opens DATA/pki, and derives the seed from the bootstrap secret if one is configured.
func Open(o Options) (*Credentials, error) {
	files, err := pki.Open(filepath.Join(o.Config.DataDir, "pki"))
	if err != nil {
		return nil, err
	}
	c := &Credentials{opts: o, log: o.Logger, pki: files, seedWanted: make(chan struct{}, 1), transports: map[string]*http.Transport{}}
	c.transport = client.NewTransport(pki.NoWorkers(files.Client(c.Check)))
	if err := c.loadSecret(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Credentials) loadSecret() error {
	secret, err := c.opts.Config.Secret()
	if err != nil || secret == "" {
		return err
	}
	seed, err := pki.SeedFrom(secret)
	if err != nil {
		return err
	}
	if err = c.pki.SaveSeed(seed); errors.Is(err, pki.ErrOtherCA) {
		c.log.Warn("ignoring the bootstrap secret because this node already has credentials for a cluster with a different secret", "err", err)
		return nil
	}
	return err
}

// Attach supplies the open store, and the addresses of the other nodes' APIs, the leader's first. Until then Check
// refuses every node.
func (c *Credentials) Attach(s Store, otherAPIs func() []string) {
	c.store, c.otherAPIs = s, otherAPIs
	c.attached.Store(true)
}

// Prepare checks the credentials against the log, generates the seed of a new single-node cluster, and renews the certificate if
// that is due. member indicates whether the node has been part of a cluster. An error means that it cannot start.
func (c *Credentials) Prepare(member bool) error {
	v := c.store.View()
	if member && c.pki.Pin() == "" {
		dir := filepath.Join(c.opts.Config.DataDir, "pki")
		return fmt.Errorf("cannot start: this node is part of a cluster, but its credentials in %s are missing. Restore that directory from a backup, "+
			"or set bootstrap_secret_file if the cluster was created with a bootstrap secret. Alternatively, %s", dir, pki.HowToRestore(dir))
	}

	makes, err := makesSeed(c.pki.Pin() != "", c.opts.Config.BootstrapExpect)
	if err != nil {
		return err
	}
	if makes {
		if err := c.pki.SaveSeed(pki.NewSeed()); err != nil {
			return err
		}
		c.log.Info("generated the secret of a new cluster", "pin", c.pki.Pin())
	}

	if v.Cluster.CA != "" && v.NodeByID(c.opts.ID) != nil { // entries from before the node joined may have an earlier CA
		pin, err := pki.PinOf([]byte(v.Cluster.CA))
		if err != nil {
			return err
		}
		if own := c.pki.Pin(); own != "" && !c.pki.HasHad(pin) {
			return fmt.Errorf("cannot start: the credentials in %s are for CA %s, but the Raft log belongs to a cluster with CA %s. "+
				"Restore this node's own pki directory", filepath.Join(c.opts.Config.DataDir, "pki"), own, pin)
		}
	}

	if c.pki.Pin() == "" {
		c.log.Info("node has no credentials yet, waiting to join a cluster")
		return nil
	}
	_, err = c.renew(context.Background(), time.Now())
	if err != nil && c.pki.Certificate() == nil {
		c.log.Warn("node has no certificate yet", "err", err)
	}
	return nil
}

// Run keeps the certificate, the gossip keys and the seed current until ctx ends.
func (c *Credentials) Run(ctx context.Context, cluster Cluster) error {
	c.cluster = &cluster
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return c.keepCertificate(ctx) })
	g.Go(func() error { return c.keepGossipKeys(ctx) })
	g.Go(func() error { return c.fetchSeeds(ctx) })
	g.Go(func() error { return c.followRotations(ctx) })
	return g.Wait()
}

// Files returns the directory that holds the credentials.
func (c *Credentials) Files() *pki.Store { return c.pki }

// Check returns an error if this node must reject the node id, whatever its certificate, because id was evicted or
// forgotten, or has left.
func (c *Credentials) Check(id string) error {
	if !c.attached.Load() { // only the View knows which nodes were forgotten
		return fmt.Errorf("this node is still starting and cannot verify yet that node %s belongs to the cluster", id)
	}
	if err := c.store.View().CheckEvicted(id); err != nil {
		return err
	}
	if f := c.store.View().Cluster.Forgot(id); f != nil {
		err := spec.Errorf(spec.CodeRefused, "node %s left the cluster or was forgotten at %s: %s", id, f.At.Format(time.RFC3339), f.Next())
		err.Reason = state.NodeForgotten
		return err
	}
	return nil
}

// TLSWith returns a client configuration that accepts only the node id, and only while it passes Check.
func (c *Credentials) TLSWith(id string) *tls.Config {
	return c.pki.Client(func(got string) error {
		if err := pki.Is(id)(got); err != nil {
			return err
		}
		return c.Check(got)
	})
}

// PeerOf returns the holder of a connection's certificate, which the listener has verified.
func (c *Credentials) PeerOf(cs tls.ConnectionState) (pki.Peer, error) {
	p, err := c.pki.Recheck(cs)
	if err == nil && p.Node != "" {
		err = c.Check(p.Node)
	}
	return p, err
}

// AskNodes calls ask for the leader, then for every other node, until one call succeeds.
func (c *Credentials) AskNodes(ctx context.Context, ask func(context.Context, *client.Client) error) error {
	err := errors.New("no other nodes have been discovered")
	for _, addr := range c.otherAPIs() {
		api, cerr := client.New(addr, client.Options{Transport: c.transport, NoRetry: true, RequestTimeout: 2 * time.Second})
		if cerr != nil {
			return cerr
		}
		if err = ask(ctx, api); err == nil || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// lastError keeps a loop from logging the same error in each round.
type lastError string

// isNew notes a round's result, and reports whether it is an error to log.
func (l *lastError) isNew(ctx context.Context, err error) bool {
	before := *l
	*l = lastError(fmt.Sprint(err))
	return err != nil && ctx.Err() == nil && *l != before
}

// debounceFor is how long the loops wait after a change of the View.
const debounceFor = 50 * time.Millisecond

// debounce waits for debounceFor or the end of ctx, so that a loop does not run for every write to the log.
func debounce(ctx context.Context) {
	retry.Pause(ctx, debounceFor)
}
