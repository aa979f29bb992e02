// Package daemon assembles a Daemon from the Raft store, gossip, control, the agent and its keeper, volumes, DNS
// and the API.
//
// Run starts these goroutines and waits for all of them, except for work on a hung data disk. The agent stops first,
// while the others can still notify the leader that the shutdown is intentional:
//
//	agent     runs this node's agent
//	raft      runs the Raft store
//	gossip    runs gossip
//	control   does the leader's work
//	joiner    waits for a certificate, or requests one with a token
//	formation follows the joiner, and forms or joins the cluster based on gossip and Views
//	left      watches Views, and stops the daemon when its node has left the cluster
//	clone     watches registrations, and stops the daemon when another host has this node's identity
//	trust     keeps the certificate, the seed and the gossip keys current
//	digests   hashes this node's state for heartbeats, at checkpoints and on a ticker
//	snapshots writes a voter's scheduled snapshots
//	keeper    ensures that a keeper is running
//	dns       serves DNS
//	stand-in  sends Views and DNS sockets to supd names, which serves DNS when this daemon is down
//	server    serves the API's watch streams, with one more goroutine per listener
//	webhooks  sends the messages of webhooks, with one more goroutine per request
//	host      periodically repeats the checks of supd check
//	memory    returns memory to the system after a burst of work
//	watchdog  checks the API and pings systemd's watchdog, if that is enabled
package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"supd/configs"
	"supd/netid"
	"supd/netid/dns"
	"supd/netid/gossip"
	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/agent"
	"supd/supervisor/agent/meter"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/control"
	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/images"
	"supd/supervisor/node/software"
	"supd/supervisor/node/trust"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/node/webhook"
	"supd/supervisor/pki"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/server"
	"supd/supervisor/server/metrics"
	"supd/supervisor/sys/build"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// Options of a Daemon.
type Options struct {
	Config  configs.Daemon
	Version string
	Logger  *slog.Logger
	// Ready is called once the API answers. It may be nil.
	Ready func()
	// UnpackCommand is a command line that calls images.UnpackMain. Without it, the node cannot run images.
	UnpackCommand []string
	// CertificateLifetime is for tests; 0 means pki.NodeLifetime.
	CertificateLifetime time.Duration
	// GossipKeyPause is for tests; 0 means pki.RotationPause.
	GossipKeyPause time.Duration
	// SnapshotThreshold and TrailingLogs are for tests; see raftstore.Options.
	SnapshotThreshold, TrailingLogs uint64
	// CompareEvery and CompareRest are for tests. With 0, the nodes' states are compared once per minute of log time,
	// and when the log has been idle for 10 s.
	CompareEvery, CompareRest time.Duration
	// LifeEvery is for tests; see raftstore.Options.
	LifeEvery time.Duration
	// Boot is for tests; "" means the host's boot id.
	Boot string
	// AbstainFor is for tests; 0 means abstainFor.
	AbstainFor time.Duration
}

// Daemon is one supd.
type Daemon struct {
	opts  Options
	log   *slog.Logger
	id    *identity.Node
	creds *trust.Credentials

	store     store
	gossip    *gossip.Gossip
	meta      gossip.Node
	cluster   *cluster
	snapshots *snapshots
	digests   *digests
	control   *control.Control
	leader    *leader
	keeper    *keeperWatch
	keepers   []*keeper.Client
	pools     *volumes.Pools
	dns       *nameServer
	agent     *agent.Agent
	images    *images.Store
	meter     *meter.Meter
	recorder  *metrics.Recorder
	server    *server.Server
	webhooks  *webhook.Sender

	socket, tcp net.Listener
	socketGroup uint32
	machine     string

	// shutdownAt is nil until the host shuts down.
	shutdownAt atomic.Pointer[time.Time]

	loopback loopbackLock
	closers  []func() error
}

// New opens the data directory, restores the state and binds all addresses. It
// starts nothing; after an error nothing stays open.
func New(o Options) (*Daemon, error) {
	if err := o.Config.Check(); err != nil {
		return nil, refuse(err)
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	d := &Daemon{opts: o, log: o.Logger.With("node", o.Config.Name), recorder: metrics.NewRecorder()}
	d.loopback.log = d.log
	for _, step := range []func() error{
		d.openDir, d.openCredentials, d.openStore, d.checkAddresses, d.prepareCredentials,
		d.openDNS, d.openListeners, d.openGossip, d.openControl, d.openAgent, d.openServer,
	} {
		if err := step(); err != nil {
			return nil, errors.Join(err, d.Close())
		}
	}
	return d, nil
}

// onClose registers a function for Close, which undoes New if Run is never called.
func (d *Daemon) onClose(f func() error) { d.closers = append(d.closers, f) }

func (d *Daemon) openDir() (err error) {
	if d.id, err = openDataDir(d.opts.Config, d.log); err != nil {
		return refuse(err)
	}
	d.machine, err = netid.MachineID()
	return err
}

func (d *Daemon) openCredentials() (err error) {
	d.creds, err = trust.Open(trust.Options{
		Config: d.opts.Config, ID: d.id.ID, Logger: d.log,
		CertificateLifetime: d.opts.CertificateLifetime, GossipKeyPause: d.opts.GossipKeyPause,
	})
	return refuse(err)
}

func (d *Daemon) prepareCredentials() error { return refuse(d.creds.Prepare(d.id.Member)) }

// raftTLS secures Raft connections, and verifies that each one reaches the intended node. Workers may not open
// connections, because Raft obeys any caller that claims to be the leader.
func (d *Daemon) raftTLS() raftstore.TLS {
	return raftstore.TLS{
		Server:  pki.NoWorkers(d.creds.Files().NodeServer(d.creds.Check)),
		Recheck: d.recheckRaftPeer,
		Client: func(id string) *tls.Config {
			node, _ := control.SplitServer(id)
			return d.creds.Files().Client(pki.Is(node))
		},
	}
}

// recheckRaftPeer ends an open connection when its certificate expires, its CA is retired or its node evicted. A node that is
// catching up ignores evictions, because a later entry from that very peer may undo them. A node that abstains ends all connections.
func (d *Daemon) recheckRaftPeer(cs tls.ConnectionState) error {
	if _, abstains := d.cluster.abstention.active(time.Now()); abstains {
		return errAbstains
	}
	p, err := d.creds.Files().Recheck(cs)
	if err != nil {
		return err
	}
	// The API rejects this peer too. A leader with a wrong date must not keep its followers while it refuses their heartbeats.
	if p.Expired(time.Now()) {
		return fmt.Errorf("the certificate with which node %s has connected is not valid at this host's time", p.Node)
	}

	v := d.store.View()
	f := v.Cluster.Forgot(p.Node)
	if (v.CheckEvicted(p.Node) != nil || (f != nil && f.Node.Evicted())) && !d.behind() {
		return fmt.Errorf("node %s was evicted", p.Node)
	}
	return nil
}

func (d *Daemon) openStore() error {
	advertise, err := d.opts.Config.AdvertiseFor(d.opts.Config.Raft)
	if err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	stream, err := listenRetry(func() (*raftstore.TCP, error) { return raftstore.Listen(d.opts.Config.Raft, advertise) })
	if err != nil {
		return err
	}

	s, err := raftstore.Open(raftstore.Options{
		Dir:               filepath.Join(d.opts.Config.DataDir, "raft"),
		ID:                d.id.ServerID(),
		GenerationCount:   d.id.Life,
		GenerationEvery:   d.opts.LifeEvery,
		Stream:            stream,
		TLS:               d.raftTLS(),
		Resolve:           d.raftOf,
		RanUntil:          lastConfirmed(filepath.Join(d.opts.Config.DataDir, confirmationsFile), d.log),
		Answers:           d.answers,
		Backend:           raftstore.Backend(d.opts.Config.RaftLog),
		SnapshotThreshold: d.opts.SnapshotThreshold,
		TrailingLogs:      d.opts.TrailingLogs,
		CheckpointEvery:   d.opts.CompareEvery,
		Observer:          d.recorder,
		Logger:            d.log,
	})
	if errors.Is(err, raftstore.ErrDamaged) || errors.Is(err, raftstore.ErrForeign) {
		err = refuse(fmt.Errorf("%w. %s", err, howToRejoin))
	}
	if errors.Is(err, raftstore.ErrOtherBackend) {
		err = refuse(fmt.Errorf("%w. Change raft_log back to the existing format, or convert the Raft log with: supd migrate-raft-log", err))
	}
	if err != nil {
		return errors.Join(adviseOnCopy(err), stream.Close())
	}

	d.id.SetLife(s.Generation().Count, d.log)
	d.store = store{s}
	d.creds.Attach(d.store, d.otherAPIs)
	d.onClose(s.Close)
	d.meta.Raft = stream.Addr().String()

	if d.id.Member && !s.HasState() {
		return refuse(fmt.Errorf("cannot start: node %s was part of a cluster, but its Raft store is empty, so its votes and acknowledged writes are lost. "+
			"If you can, restore %s exactly as it was when supd stopped (an older copy is not safe). %s",
			d.id.ID, filepath.Join(d.opts.Config.DataDir, "raft"), howToRejoin))
	}
	return nil
}

// adviseOnCopy adds advice to an error that rejects a Raft store as a copy.
func adviseOnCopy(err error) error {
	if !errors.Is(err, raftstore.ErrCopied) {
		return err
	}
	err = fmt.Errorf("%w. An older copy lacks this node's latest votes and acknowledged writes, so using it could make the cluster lose data. "+
		"If this host is a clone, give it a new node name and an empty data directory. %s", err, howToRejoin)
	if errors.Is(err, raftstore.ErrMoved) {
		err = fmt.Errorf("%w. If the data directory was only moved and has not changed since supd stopped, run: supd recover --moved", err)
	}
	return refuse(err)
}

// howToRejoin is the advice for a node that cannot use its Raft store.
const howToRejoin = "If a majority of the other voters is running, run supd recover --rejoin to rejoin with an empty Raft store. " +
	"This node keeps its members and their volume directories. " +
	"If no voter has an intact store, recover from a snapshot (supd recover --from-snapshot FILE)"

func (d *Daemon) openListeners() error {
	tcp, err := listenRetry(func() (net.Listener, error) { return net.Listen("tcp", d.opts.Config.API) })
	if err != nil {
		return fmt.Errorf("cannot listen: %w", err)
	}
	d.tcp = tcp
	d.onClose(tcp.Close)

	if d.meta.API, err = d.advertised(tcp.Addr()); err != nil {
		return fmt.Errorf("api: %w", err)
	}
	socket, err := d.listenSocket(d.opts.Config.Socket, d.opts.Config.SocketGroup)
	if err != nil {
		return err
	}
	d.socket = socket
	d.onClose(socket.Close)
	d.socketGroup, err = groupOf(d.opts.Config.Socket)
	return err
}

// advertised returns the address at which other nodes reach a local listener.
func (d *Daemon) advertised(bound net.Addr) (string, error) {
	ip, err := d.opts.Config.AdvertiseFor(bound.String())
	if err != nil {
		return "", err
	}
	_, port, err := net.SplitHostPort(bound.String())
	return net.JoinHostPort(ip, port), err
}

// openDNS must precede openListeners: the stand-in closes its sockets when a daemon that has not asked for them opens
// the API's socket.
func (d *Daemon) openDNS() (err error) {
	names := dns.Options{Views: d.store, Behind: d.namesBehind, PrimaryInDoubt: d.primaryInDoubt}
	if d.dns, err = listenDNS(d.opts.Config, names, d.log); err != nil {
		return err
	}
	d.onClose(d.dns.close)
	d.meta.DNS, err = reachedDNS(d.opts.Config, d.dns.Addr())
	return err
}

// behind reports whether this node has not caught up with the leader since it started.
func (d *Daemon) behind() bool { return !d.agent.CaughtUp() }

func (d *Daemon) openGossip() error {
	c := d.opts.Config
	d.meta.ID = d.id.ID
	d.meta.Name = d.id.Name
	d.meta.Machine = d.machine
	d.meta.Expect = c.BootstrapExpect
	d.meta.Store = d.id.Store
	d.meta.HostIP = c.MemberIP()

	advertise, err := c.AdvertiseFor(c.Gossip)
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	g, err := listenRetry(func() (*gossip.Gossip, error) {
		return gossip.New(gossip.Options{
			Bind:      c.Gossip,
			Advertise: net.JoinHostPort(advertise, "0"),
			Meta:      d.metaNow(),
			Join:      d.gossipJoin(),
			Want:      d.gossipPeers,
			Logger:    d.log,
		})
	})
	if err != nil {
		return err
	}
	d.gossip = g
	d.onClose(g.Close)

	d.snapshots = &snapshots{
		dir: c.SnapshotsDir(), every: c.SnapshotEvery.D(), keep: c.SnapshotKeep, node: d.id.Name, view: d.toSnapshot, log: d.log,
	}
	d.digests = &digests{store: d.store, rest: cmp.Or(d.opts.CompareRest, compareRest), log: d.log}
	d.cluster = &cluster{
		host:          &hostWatch{node: d.id.Name, dataDir: c.DataDir, socket: c.Socket, view: d.store.View, leader: d.store.Leader, log: d.log},
		certificate:   d.creds.Files().Certificate,
		holdsSeed:     d.creds.HasSeed,
		store:         d.store,
		gossip:        g,
		dns:           d.meta.DNS,
		snapshots:     d.snapshots,
		digests:       d.digests,
		confirmations: newConfirmations(filepath.Join(c.DataDir, confirmationsFile), d.store.Now(), d.log),
		self:          d.id.Name,
		observations:  func() map[string]state.Observation { return d.agent.Observed() },
		forgotten:     func() string { return d.agent.Forgotten() },
		volumes:       d.poolTrouble,
		keeper:        func() string { return d.agent.KeeperTrouble() },
		stale:         d.behind,
		names:         d.dns.trouble,
		clones:        func() []string { return d.control.Clones() },
		cloneRefused:  make(chan string, 1),
		moves:         func() []api.Move { return d.control.Moves() },
	}
	return nil
}

// compareRest is how long the log must be idle before the state at its last index is compared.
const compareRest = 10 * time.Second

// metaNow returns what this node gossips about itself now.
func (d *Daemon) metaNow() gossip.Node {
	meta := d.meta
	meta.ClusterID = cmp.Or(d.store.View().Cluster.ID, d.id.Ballot)
	meta.Pin = d.creds.Files().Pin()
	return meta
}

// gossipPeers returns the gossip addresses of the other nodes of the cluster.
func (d *Daemon) gossipPeers() []string {
	var out []string
	for n := range d.store.View().Nodes() {
		if n.ID != d.id.ID && n.Gossip != "" {
			out = append(out, n.Gossip)
		}
	}
	return append(out, d.id.Peers...)
}

// gossipJoin returns the configured join addresses for gossip. With a token there are none, because join then names API
// addresses.
func (d *Daemon) gossipJoin() []string {
	if hasToken(d.opts.Config) {
		return nil
	}
	return xslices.Map(d.opts.Config.Join, func(addr string) string { return withPort(addr, gossipPort) })
}

func (d *Daemon) openControl() (err error) {
	c := d.opts.Config
	d.control, err = control.New(control.Options{
		Node: d.id.Name, ID: d.id.ID, Machine: d.machine, Store: d.store, Peers: peers{d.gossip},
		Init: d.initCluster, Lease: c.Lease.D(), Heartbeat: c.Heartbeat.D(), Staleness: raftstore.Staleness,
		VoterSpread: c.VoterSpread, VoterReplaceAfter: c.VoterReplaceAfter.D(),
		TrashKeep: c.TrashKeep.D(), UID: identity.Random, MayStop: d.mayStop, Confirmed: d.cluster.confirmations.of, Logger: d.log,
	})
	d.leader = &leader{
		node:    d.id.Name,
		cluster: d.cluster, control: d.control, tlsWith: d.creds.TLSWith, clients: map[string]*client.Client{},
		wantSeed: d.creds.WantSeed,
	}
	return err
}

func (d *Daemon) openAgent() (err error) {
	c := d.opts.Config
	if d.pools, err = OpenPools(c, volumes.Options{ClusterID: func() string { return d.store.View().Cluster.ID }, Logger: d.log}); err != nil {
		return err
	}

	kc := keeper.Dial(c.KeeperSocket())
	d.keepers = append(d.keepers, kc)
	d.keeper = &keeperWatch{
		node:    d.id.Name,
		client:  keeper.Dial(c.KeeperSocket()),
		dir:     filepath.Join(c.DataDir, "keeper"),
		binary:  c.KeeperBinary,
		cgroup:  d.id.ID,
		pidFile: filepath.Join(c.DataDir, "keeper.pid"),
		managed: c.KeeperManaged == configs.KeeperBySystemd,
		log:     d.log,
	}
	d.keepers = append(d.keepers, d.keeper.client)

	logMax, err := c.LogMaxBytes()
	if err != nil {
		return err
	}
	units := unitproxy.HostOf(c.Socket, c.DataDir)
	if err := units.CloseGates(); err != nil {
		d.log.Warn("imported members may start before their units", "err", err)
	}
	d.images = images.NewStore(render.ImagesDir(c.DataDir), images.DefaultLimits)
	d.agent, err = agent.New(agent.Options{
		Node:           d.id.Name,
		Start:          d.store.Generation().Start,
		Self:           d.self,
		Views:          d.store,
		Leader:         d.leader,
		Doubted:        d.cluster.confirmations.doubts,
		Keeper:         kc,
		Pools:          d.pools,
		DataDir:        c.DataDir,
		GatesDir:       units.GatesDir,
		MemberDNS:      d.dns.members,
		Privileged:     os.Geteuid() == 0,
		Heartbeat:      c.Heartbeat.D(),
		LogMax:         logMax,
		TrashKeep:      c.TrashKeep.D(),
		HiddenPaths:    c.HiddenPaths,
		EnforceSizes:   c.EnforceSizes,
		FetchSecret:    d.fetchSecret,
		SignMember:     d.signMember,
		OpenDBManager:  d.openDBManager,
		Logger:         d.log,
		OptionalLimits: c.OptionalLimits,
		Forwarder:      kc,
		Images:         d.images,
		Registries:     registriesOf(c.Registries),
		UnpackCommand:  d.opts.UnpackCommand,
		OpenBlob: func(ctx context.Context, node, namespace, digest string) (io.ReadCloser, error) {
			return d.server.OpenImageBlob(ctx, node, namespace, digest)
		},
		DialConnections: func(ctx context.Context, node string, addresses []string) (io.ReadCloser, error) {
			return d.server.OpenConnections(ctx, node, addresses)
		},
		DialCopy: func(ctx context.Context, node string, req api.CopyRequest) (io.ReadWriteCloser, error) {
			return d.server.OpenCopy(ctx, node, req) // the server is created after the agent
		},
	})
	return err
}

func registriesOf(settings configs.Registries) images.Registries {
	out := images.Registries{}
	for host, r := range settings {
		out[host] = images.Registry(r)
	}
	return out
}

// self returns the record that this node registers.
func (d *Daemon) self() state.Node {
	classes, unavailable := d.pools.Classes()
	return state.Node{
		Name: d.id.Name, ID: d.id.ID, API: d.meta.API, Raft: d.meta.Raft, Gossip: d.gossip.Advertised(), DNS: d.meta.DNS,
		HostIP: d.opts.Config.MemberIP(), Machine: d.machine, Root: os.Geteuid() == 0, Version: d.opts.Version,
		Level: state.OwnLevel(), Labels: nodeLabels(d.id.Name, d.opts.Config.LabelMap()), Life: d.store.Generation().Count, Boot: d.opts.Boot,
		StorageClasses: classes, UnavailableClasses: unavailable, ShutdownAt: *cmp.Or(d.shutdownAt.Load(), new(time.Time)),
	}
}

// abstainIfMoved begins the abstention if this node's own log records it on another host.
func (d *Daemon) abstainIfMoved() {
	self := d.self()
	self.Boot = cmp.Or(self.Boot, uplink.BootID())
	if old := d.store.View().NodeByID(self.ID); old != nil && control.Elsewhere(old, &self) {
		d.cluster.abstention.begin(time.Now(), cmp.Or(d.opts.AbstainFor, abstainFor))
	}
}

// sessionAgent adapts the agent to the server's interface.
type sessionAgent struct{ *agent.Agent }

func (a sessionAgent) Exec(ctx context.Context, namespace, member string, o api.ExecOptions) (server.Session, error) {
	s, err := a.Agent.Exec(ctx, namespace, member, o)
	if err != nil {
		return nil, err // a nil *agent.Session would be a non-nil Session
	}
	return s, nil
}

func (d *Daemon) openServer() error {
	d.meter = d.newMeter()
	d.server = server.New(server.Options{
		Membership: &membership{
			Credentials: d.creds, config: d.opts.Config, id: d.id, store: d.store, gossip: d.gossip,
			cluster: d.cluster, control: d.control, peers: d.gossipPeers, log: d.log,
		},
		Node:              d.id.Name,
		Store:             d.store,
		Cluster:           d.cluster,
		Control:           d.control,
		Agent:             sessionAgent{d.agent},
		Keeper:            d.keeper,
		SocketGroup:       d.socketGroup,
		SocketRead:        d.opts.Config.SocketRead,
		Limits:            d.limits(),
		Hosts:             d.opts.Config.APIHosts,
		Certificates:      d.creds,
		Issue:             d.creds.Issue,
		Authority:         d.creds,
		Rotator:           d.creds,
		Sealer:            d.creds,
		UserIsMissing:     render.UserIsMissing,
		HasSecretFile:     render.HasSecretFile,
		OptionalLimits:    d.opts.Config.OptionalLimits,
		InstalledVersions: software.Host{Root: "/"}.Versions,
		DataVersions:      software.Host{Root: "/"}.DataVersions,
		Installer:         string(builtin.InstallerOf(os.DirFS("/"))),
		KeepBefore:        d.keepBefore,
		FileIsMissing:     render.IsMissing,
		PortInUse:         network.PortInUse,
		Meter:             d.meter,
		Copier:            d.agent.Copier(),
		Images:            d.images,
		Registries:        registriesOf(d.opts.Config.Registries),
		Connections:       d.agent.Services(),
		Recorder:          d.recorder,
		TransportTo:       d.creds.TransportTo,
		TrashKeep:         d.opts.Config.TrashKeep.D(),
		Version:           d.opts.Version,
		Commit:            build.Commit(),
		Now:               d.store.Now,
		HostNow:           time.Now,
		ProbeClock:        d.cluster.probeClock,
		Logger:            d.log,
	})
	d.webhooks = webhook.NewSender(webhook.Options{
		Store: d.store, Cluster: d.server, File: filepath.Join(d.opts.Config.DataDir, "webhooks.json"), Logger: d.log,
	})
	return nil
}

// Close releases the resources acquired by New, if Run was never called.
func (d *Daemon) Close() error {
	var errs []error
	for _, closer := range slices.Backward(d.closers) {
		errs = append(errs, closer())
	}
	d.closers = nil
	errs = append(errs, d.closeShared())
	return errors.Join(errs...)
}

// closeShared closes the resources that no single goroutine owns.
func (d *Daemon) closeShared() error {
	errs := xslices.Map(d.keepers, (*keeper.Client).Close)
	d.loopback.replace(nil)
	if d.leader != nil {
		d.leader.close()
	}
	if d.creds != nil {
		d.creds.CloseIdleConnections()
	}
	return errors.Join(errs...)
}
