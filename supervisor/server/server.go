// Package server is supd's HTTP API. It has one table of routes with their access rules, serves reads from the node's
// own View, forwards writes once to the leader, and serves watch streams, logs from any node, and metrics.
//
// Handlers only decode, propose and encode. Package explain computes what users see.
//
// Goroutines:
//   - Run, one per Server, follows Store.Changed and keeps the history of Views from which watch streams resume. It exits
//     with its context.
//   - net/http starts one per request, which exits with the request or with Run's context.
//   - Each open log, watch or exec session of an account or a node has one that follows Store.Changed. It cancels the
//     request when the account is revoked or the node is no longer accepted.
//   - An exec session has one that checks for a hang-up, and one each for stdin, stdout and stderr (on a relaying node,
//     one for each direction). They exit with the command, its client or Run, and Run waits for them.
package server

import (
	"cmp"
	"context"
	"crypto"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/node/images"
	"supd/supervisor/server/metrics"
	"supd/supervisor/spec"
)

// Store is the replicated state. Errors of Propose and Barrier carry a code:
// *spec.Error with CodeNoLeader and api.ReasonNoLeader when nothing was done,
// api.ReasonUnknown when the outcome is not known.
type Store interface {
	View() *state.View
	// Changed is closed when a View newer than the last published exists.
	Changed() <-chan struct{}
	// Propose returns when the entry was applied here.
	Propose(ctx context.Context, e state.Entry) (state.Result, error)
	// ProposeAll proposes entries together, in order. On an error it also returns the results that are known.
	ProposeAll(ctx context.Context, entries []state.Entry) ([]state.Result, error)
	// Barrier returns when all previously committed entries are applied here. It works on the leader only.
	Barrier(ctx context.Context) error
	// Verify confirms with a majority that this node is still the leader.
	Verify(ctx context.Context) error
}

// Cluster provides the facts that are not in the View.
type Cluster interface {
	Status() explain.NodeReport
	// Known returns which parts of a View may be out of date at now.
	Known(v *state.View, now time.Time) known.Facts
	// Lead is a cheap Status for every write: only Leader, LeaderAPI, Leading and Behind are set.
	Lead() explain.NodeReport
	// NodeAPI returns the address of a node's API.
	NodeAPI(node string) (addr string, ok bool)
	// Transfer transfers leadership to a voter (any, if node is "") and returns the new leader.
	Transfer(ctx context.Context, node string) (leader string, err error)
}

// Control provides the leader's duties. It is called only while this node is the leader.
type Control interface {
	Heartbeat(ctx context.Context, h api.Heartbeat) (api.HeartbeatAnswer, error)
	// Silent reports whether a node has sent no heartbeat within the last second.
	Silent(node string) bool
	// Unconfirmed returns a clause that explains why the state of a node's members is unknown, or "" if it is known.
	Unconfirmed(node string) string
	Leases() map[string]time.Time
	// Admit returns why a host may not register as the node that it claims to be, or nil.
	Admit(in state.Registration) error
	// Claims returns the registrations that wait for an operator to confirm that their nodes have moved.
	Claims() []state.Node
}

// Agent is this node's agent.
type Agent interface {
	Logs(ctx context.Context, namespace, member string, o api.LogOptions) (io.ReadCloser, error)
	Usage(ctx context.Context, namespace, volume string) (int64, error)
	// Probes returns the probes of a member of this node.
	Probes(namespace, member string) ([]spec.ProbeStatus, error)
	// MayStop asks a member of this node now whether it may be stopped.
	MayStop(ctx context.Context, q api.MayStopRequest) (api.MayStop, error)
	// Reload runs the onReload hook of a member of this node now.
	Reload(ctx context.Context, namespace, member string) error
	// Exec runs a command beside a live process of a member of this node.
	Exec(ctx context.Context, namespace, member string, o api.ExecOptions) (Session, error)
}

// Keeper is this node's keeper.
type Keeper interface {
	Status(ctx context.Context) (spec.KeeperStatus, error)
	// Upgrade replaces the keeper, in place, with the binary on disk.
	Upgrade(ctx context.Context) (api.KeeperUpgrade, error)
}

// Options configure a Server. Node, Store, Cluster, Control, Agent, Keeper, Meter and Sealer are required.
type Options struct {
	Node    string
	Store   Store
	Cluster Cluster
	Control Control
	Agent   Agent
	Keeper  Keeper
	Meter   Meter
	Sealer  Sealer
	// Copier copies volumes. If it is nil, copies are not checked and show no progress.
	Copier Copier
	// Images holds this node's blobs. If it is nil, no image can be loaded here.
	Images     *images.Store
	Registries images.Registries
	// Connections is optional.
	Connections ConnectionSource
	// Recorder has the metrics that other parts of the daemon record. The default is an empty one.
	Recorder *metrics.Recorder
	// Membership adds and removes nodes.
	Membership Membership
	// Rotator changes the cluster's CA.
	Rotator Rotator
	// TransportTo returns a transport that verifies the identity of the named node. The default has no TLS.
	TransportTo func(node string) http.RoundTripper
	// Scheme is the URL scheme of the other nodes' APIs. The default is https. Tests use http.
	Scheme string
	// TrashKeep is how long a released directory can be restored. Default 24 h.
	TrashKeep time.Duration
	// Settle is how long a scale-down waits for members that have only just started. Default 2 s.
	Settle          time.Duration
	Version, Commit string
	// Certificates identifies the peers of TLS connections. If nil, no certificate is accepted.
	Certificates Certificates
	// Issue signs a new certificate with these hosts for a node of the View. It is nil if this node cannot sign.
	Issue func(nodeID string, pub crypto.PublicKey, hosts []string) (certificate []byte, err error)
	// Authority issues account credentials. If it is nil, accounts cannot be created here.
	Authority Authority
	// SocketGroup is the group of the Unix socket, whose members get the operator role. SocketRead gives the viewer role
	// to all other local users that can open the socket.
	SocketGroup uint32
	SocketRead  bool
	// Limits restrict callers. The zero value selects the defaults.
	Limits Limits
	// FileIsMissing reports whether a path certainly does not exist on this node. If nil, plans check no files.
	FileIsMissing func(path string) bool
	// PortInUse reports whether a program on this node listens on a TCP port. If nil, no node port is checked.
	PortInUse func(port uint16) (bool, error)
	// InstalledVersions returns the versions of a built-in Program's server on this node. If nil, they are unknown.
	InstalledVersions func(ctx context.Context, server string) []string
	// DataVersions returns the versions of those processes whose data selects their version. If nil, they are unknown.
	DataVersions func(pids []int) map[int]string
	// Installer is the command with which this node installs packages.
	Installer string
	// UserIsMissing is FileIsMissing for a user. HasSecretFile reports whether a path would take precedence over a secret
	// of the cluster. Both may be nil.
	UserIsMissing, HasSecretFile func(string) bool
	// OptionalLimits means that this node starts members without the limits that it cannot enforce.
	OptionalLimits bool
	// KeepBefore writes the state to a file on this node before a restore. If nil, the state is not kept.
	KeepBefore func(*state.View) (file string, err error)
	// Hosts are accepted in the Host header on TCP, in addition to IP addresses, localhost and the node's name.
	Hosts []string
	// Now is the cluster time. Compare the times in the View only with it.
	Now func() time.Time
	// HostNow is the host's clock, by which certificates are checked. The cluster time stays ahead of it for a
	// long time after most voters' clocks were wrong. The default is Now.
	HostNow func() time.Time
	// ProbeClock reads the clock of a node's host without relying on certificates. It may be nil.
	ProbeClock func(ctx context.Context, n *state.Node) (time.Time, error)
	Logger     *slog.Logger
}

// Server serves the API. Create it with New. It handles requests immediately, and watch streams can resume from recent
// indexes while Run is running.
type Server struct {
	opts     Options
	log      *slog.Logger
	handler  http.Handler
	history  history
	ending   chan struct{} // closed when Run returns, which ends all streams
	counts   counters
	hash     viewHash
	checkups checkupCache

	sessions sessions

	rates, failures, logLimit *buckets
	open                      streams
}

// sessions are the connections that were taken over from HTTP, which http.Server does not wait for.
type sessions struct {
	mu     sync.Mutex // guards closed, and adding to open
	closed bool
	open   sync.WaitGroup
}

// enter registers a session. Call leave when it has ended completely.
func (ss *sessions) enter() (leave func(), err error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.closed {
		return nil, spec.Errorf(spec.CodeNoLeader, "supd is shutting down")
	}
	ss.open.Add(1)
	return ss.open.Done, nil
}

// close refuses new sessions and waits for the open ones.
func (ss *sessions) close() {
	ss.mu.Lock()
	ss.closed = true
	ss.mu.Unlock()
	ss.open.Wait()
}

type counters struct {
	requests, errors, forwarded, refusedHosts, proposals, refusals, streams     atomic.Int64
	refusedConns, refusedForbidden, refusedRate, refusedStreams, refusedUnknown atomic.Int64
}

// New returns a Server.
func New(o Options) *Server {
	if o.TransportTo == nil {
		plain := client.NewTransport(nil)
		o.TransportTo = func(string) http.RoundTripper { return plain }
	}
	o.Scheme = cmp.Or(o.Scheme, "https")
	if o.TrashKeep <= 0 {
		o.TrashKeep = 24 * time.Hour
	}
	if o.Settle <= 0 {
		o.Settle = 2 * time.Second
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.HostNow == nil {
		o.HostNow = o.Now
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Recorder == nil {
		o.Recorder = metrics.NewRecorder()
	}
	o.Limits.setDefaults()

	s := &Server{
		opts: o, log: o.Logger, ending: make(chan struct{}),
		rates:    newBuckets(float64(o.Limits.Rate), 5*float64(o.Limits.Rate)),
		failures: newBuckets(failureRate, failureBurst),
		logLimit: newBuckets(1./60, 1),
		open:     streams{each: o.Limits.Streams, all: 10 * o.Limits.Streams, by: map[string]int{}},
	}
	s.handler = s.wrap(s.mux())
	return s
}

// Handler serves all routes.
func (s *Server) Handler() http.Handler { return s.handler }

// Run follows the store so that watch streams can begin at a recent index, and
// ends all streams when ctx ends. Call it once.
func (s *Server) Run(ctx context.Context) error {
	defer s.sessions.close()
	defer close(s.ending)
	for {
		ch := s.opts.Store.Changed()
		s.history.add(s.opts.Store.View())
		select {
		case <-ctx.Done():
			return nil
		case <-ch:
		}
	}
}

// refused returns the error for a request that violates a rule.
func refused(reason, format string, args ...any) *spec.Error {
	return withReason(spec.CodeRefused, reason, format, args...)
}

// NewHTTPServer returns the http.Server that serves h on the Unix socket and over TLS. It sets ConnContext, and limits
// headers and handshakes. The handlers limit bodies. WriteTimeout is off for the sake of streams, which set their own
// deadline for each write.
func NewHTTPServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler:           h,
		ConnContext:       ConnContext,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
	}
}
