// Package gossip discovers the other nodes and their addresses. Whether it considers a node alive is only a hint for
// choosing among them. The leader detects failures from heartbeats.
//
// All traffic is encrypted with the cluster's keys (SetKeys). Without a key, nothing is sent or read. A message that no
// key decrypts is dropped, counted, and logged at most once a minute for each address.
//
// Run starts these goroutines:
//
//	rejoin    joins expected nodes that are missing. It exits when ctx ends
//	update    announces metadata changes. It exits when ctx ends
//	packets   reads the UDP socket and drops unauthenticated or malformed packets. It exits when the socket is closed
//	streams   accepts TCP connections. It exits when the socket is closed
//	library   memberlist's own, driven by the two above and by its timers. They are signalled to stop when ctx ends.
//	          A probe in progress lasts until its timeout, and its callbacks are ignored
package gossip

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/errgroup"

	"supd/supervisor/sys/wake"
)

// Node is what a node gossips about itself.
type Node struct {
	ID      string // NAME.8HEX, stable and unique
	Name    string
	API     string // host:port
	Raft    string
	DNS     string
	Machine string
	HostIP  string // the address of its members, or "" for releases before 0.3.0
	Expect  int
	// Store counts the Raft stores that the node has discarded.
	Store int
	// ClusterID is "" until the node has one. An ID with a colon is provisional. Nodes of different clusters ignore each
	// other.
	ClusterID string
	// Pin identifies the node's CA. Nodes with different pins ignore each other, unless they are in the same cluster.
	Pin string

	Gossip string // host:port, set by this package
	Alive  bool   // set by this package. It is false once the node has left or is considered dead
}

// Options configure a Gossip.
type Options struct {
	Bind      string // IP:port, port 0 allowed
	Advertise string // IP:port, "" means Bind
	Meta      Node
	Join      []string // host:port
	// Want returns the gossip addresses of the expected nodes (the Raft members). Joining is retried for those that are
	// not alive. Want may be nil.
	Want   func() []string
	Logger *slog.Logger
}

// Gossip is this node's gossip endpoint.
type Gossip struct {
	opts        Options
	log         *slog.Logger
	transport   *transport
	advertise   netip.AddrPort
	nodes       *table
	metaChanged chan struct{} // the metadata has changed

	running sync.RWMutex // held for reading by Leave, so that list is not shut down under it
	list    *memberlist.Memberlist
}

// New binds UDP and TCP, and sends nothing. The caller must call Run or Close.
func New(o Options) (*Gossip, error) {
	log := cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	t, err := bind(o.Bind, log)
	if err != nil {
		return nil, err
	}
	g := &Gossip{opts: o, log: log, transport: t, advertise: t.addr, metaChanged: make(chan struct{}, 1)}
	if err := g.setUp(); err != nil {
		return nil, errors.Join(err, t.Shutdown())
	}
	return g, nil
}

func (g *Gossip) setUp() error {
	if a := g.opts.Advertise; a != "" {
		addr, err := netip.ParseAddrPort(a)
		if err != nil {
			return fmt.Errorf("invalid gossip advertise address %q: expected IP:port: %w", a, err)
		}
		if addr.Port() == 0 {
			addr = netip.AddrPortFrom(addr.Addr(), g.transport.addr.Port())
		}
		g.advertise = addr
	}
	if g.advertise.Addr().IsUnspecified() {
		return fmt.Errorf("cannot advertise the wildcard address %v for gossip. Set the advertise key to an address that other nodes can reach", g.advertise)
	}

	self := g.opts.Meta
	if self.ID == "" || len(self.ID) > maxName {
		return fmt.Errorf("cannot start gossip: the node ID has %d characters, but must have 1 to %d", len(self.ID), maxName)
	}
	self.Gossip = g.advertise.String()
	var err error
	g.nodes, err = newTable(self, g.log)
	return err
}

// Addr returns the bound address.
func (g *Gossip) Addr() string { return g.transport.addr.String() }

// Advertised returns the address at which other nodes reach this one.
func (g *Gossip) Advertised() string { return g.advertise.String() }

// SetKeys replaces the keys, of 32 bytes each. The first encrypts, and all decrypt. Run waits for the first call.
func (g *Gossip) SetKeys(keys ...[]byte) error { return g.transport.keys.set(keys) }

// Dropped returns the number of packets and connections that no key could decrypt.
func (g *Gossip) Dropped() uint64 { return g.transport.dropLog.total() }

// Close releases the address if Run was never called.
func (g *Gossip) Close() error { return g.transport.Shutdown() }

// Nodes returns the known nodes, including this one, sorted by ID. Nodes that have left remain in the list, with Alive
// false, until this process exits.
func (g *Gossip) Nodes() []Node { return g.nodes.all() }

// Node returns the known node with this ID.
func (g *Gossip) Node(id string) (n Node, ok bool) { return g.nodes.one(id) }

// Changed returns a channel that is closed when Nodes may have changed.
func (g *Gossip) Changed() <-chan struct{} { return g.nodes.whenChanged() }

// UpdateMeta announces new metadata, such as a ClusterID, to the other nodes. It returns immediately. On error, nothing
// has changed.
func (g *Gossip) UpdateMeta(meta Node) error {
	if err := g.nodes.setSelf(meta); err != nil {
		return err
	}
	wake.Up(g.metaChanged)
	return nil
}

// Leave notifies the other nodes that this node is leaving. Call it before Run's context ends. It does nothing if
// gossip is not running.
func (g *Gossip) Leave(ctx context.Context) error {
	g.running.RLock()
	defer g.running.RUnlock()
	if g.list == nil {
		return nil
	}
	timeout := time.Second
	if d, ok := ctx.Deadline(); ok {
		timeout = max(time.Millisecond, min(timeout, time.Until(d)))
	}
	if err := g.list.Leave(timeout); err != nil {
		return fmt.Errorf("cannot notify the other nodes that this node is leaving: %w", err)
	}
	return nil
}

// Run waits for the first key, and then gossips until ctx ends.
func (g *Gossip) Run(ctx context.Context) error {
	select {
	case <-g.transport.keys.have:
	case <-ctx.Done():
		g.nodes.end()
		return g.transport.Shutdown()
	}
	g.transport.start()
	lib := &lines{log: g.log}
	defer lib.end()
	defer g.nodes.end()
	list, err := memberlist.Create(g.config(lib))
	if err != nil {
		return errors.Join(fmt.Errorf("cannot start gossip: %w", err), g.transport.Shutdown())
	}
	g.running.Lock()
	g.list = list
	g.running.Unlock()
	g.log.Info("gossip started", "address", g.Addr())

	grp, gctx := errgroup.WithContext(ctx)
	grp.Go(func() error { return g.rejoin(gctx, list) })
	grp.Go(func() error { return g.update(gctx, list) })
	grp.Go(func() error {
		<-gctx.Done()
		return g.shutdown(list)
	})
	return grp.Wait()
}

// shutdown stops memberlist. Closing the sockets aborts a Join.
func (g *Gossip) shutdown(list *memberlist.Memberlist) error {
	g.running.Lock()
	defer g.running.Unlock()
	g.list = nil
	if err := list.Shutdown(); err != nil {
		return fmt.Errorf("cannot stop gossip: %w", err)
	}
	return nil
}

const (
	gossipInterval = 200 * time.Millisecond
	// probeInterval is how often this node probes one of the others. As a multiple of gossipInterval, it needs no wakeup
	// of its own.
	probeInterval = 3 * gossipInterval
)

// config is tuned for tens of nodes at one site. A node has at least 1.8 s to refute a suspicion, and more in a cluster
// of more than ten, so a short lack of CPU time does not get it declared dead.
func (g *Gossip) config(log *lines) *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = g.opts.Meta.ID
	c.Transport = g.transport
	c.BindAddr, c.BindPort = g.transport.addr.Addr().String(), int(g.transport.addr.Port())
	c.AdvertiseAddr, c.AdvertisePort = g.advertise.Addr().String(), int(g.advertise.Port())

	c.TCPTimeout = streamTimeout
	c.ProbeInterval, c.ProbeTimeout = probeInterval, probeInterval/2
	c.SuspicionMult, c.SuspicionMaxTimeoutMult = 3, 3
	c.AwarenessMaxMultiplier = 4
	c.GossipInterval = gossipInterval
	c.PushPullInterval = 5 * time.Second
	// A node that restarts at another address can reclaim its name as soon as the others have marked it dead.
	c.DeadNodeReclaimTime = time.Millisecond

	// The transport's filter requires uncompressed messages. Packets are small anyway.
	c.EnableCompression = false
	c.DelegateProtocolVersion = 1
	c.DelegateProtocolMin = 1
	c.DelegateProtocolMax = 1
	c.Keyring = g.transport.keys.ring
	c.GossipVerifyIncoming = true
	c.GossipVerifyOutgoing = true
	c.Delegate = g.nodes
	c.Events = g.nodes
	c.Alive = g.nodes
	c.Logger = adapt(log)
	return c
}

// update announces each metadata change to the other nodes.
func (g *Gossip) update(ctx context.Context, list *memberlist.Memberlist) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-g.metaChanged:
		}
		// An error only means that no node got the update in time. All get it with the next exchange of the whole
		// state.
		if err := list.UpdateNode(time.Second); err != nil {
			g.log.Debug("gossip metadata update has not reached any node yet", "err", err)
		}
	}
}

// wire is the encoding of a Node in memberlist's metadata, which is limited to 512 bytes.
type wire struct {
	Name    string `json:"n"`
	API     string `json:"a,omitempty"`
	Raft    string `json:"r,omitempty"`
	DNS     string `json:"d,omitempty"`
	Machine string `json:"m,omitempty"`
	Expect  int    `json:"e,omitempty"`
	Cluster string `json:"c,omitempty"`
	Store   int    `json:"s,omitempty"`
	Pin     string `json:"p,omitempty"`
	HostIP  string `json:"h,omitempty"`
}

// maxName is the maximum length of a node ID.
const maxName = 128

func encode(n Node) ([]byte, error) {
	b, err := json.Marshal(wire{n.Name, n.API, n.Raft, n.DNS, n.Machine, n.Expect, n.ClusterID, n.Store, n.Pin, n.HostIP})
	if err != nil {
		return nil, fmt.Errorf("cannot encode the node's gossip metadata: %w", err)
	}
	if len(b) > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("the node's gossip metadata is %d bytes, and the limit is %d. Use a shorter node name",
			len(b), memberlist.MetaMaxSize)
	}
	return b, nil
}

func decode(n *memberlist.Node) (Node, error) {
	var w wire
	if len(n.Meta) > memberlist.MetaMaxSize || len(n.Name) > maxName {
		return Node{}, errors.New("the node's name or metadata is too long")
	}
	if err := json.Unmarshal(n.Meta, &w); err != nil {
		return Node{}, fmt.Errorf("invalid node metadata: %w", err)
	}
	return Node{
		ID: n.Name, Name: w.Name, API: w.API, Raft: w.Raft, DNS: w.DNS, Machine: w.Machine,
		Expect: w.Expect, ClusterID: w.Cluster, Store: w.Store, Pin: w.Pin, HostIP: w.HostIP, Gossip: n.Address(),
	}, nil
}
