// Package agent makes a host match its part of the View. It starts and stops members through the keeper, creates their
// directories and files, probes them, and reports their state. It makes no decision that affects another host.
//
// This package holds the main loop and its per-member state. Package reconcile decides the next step and what to
// report. A job carries out the step using packages render, storage and hooks. Package uplink talks to the leader.
// Every background task of a member ends in the same way: it passes a result to inbox.finished, and the loop records it.
//
// Goroutines, all started and awaited by Agent.Run:
//
//	name      driven by                           owns                         exits
//	loop      Views.Changed, pokes, its timer     every member's runtime       with Run
//	step      the loop, at most one per member    its step                     when done or canceled
//	watch     the loop, one per probed process    that process's probes        with the process or Run
//	secrets   the loop, at most one per member    one check of its secrets     when done, or with Run
//	outdated  its timer                           the keeper's last response   with Run
//	table     the keeper's long poll              -                            with Run
//	leader    its ticker                          lease, registration          with Run
//	renewal   the leader goroutine, its timer     the keeper's lease deadline  with Run
//	contact   its timer                           keeper reachability          with Run
//	reporter  the loop, its timer                 sent and accepted reports    with Run
//	session   Views.Changed, one per session on   -                            with the session
//	          a stopped member
//	trash     Views.Changed, its timer            volumes being released       with Run
//	sizes     Views.Changed, its timer            the volumes' size limits     with Run
//	copier    Views.Changed, its timer            the jobs that fill copies    with Run
//	fetcher   Views.Changed, its timer            artifacts, their downloads   with Run
//	services  Views.Changed, its timer            the keeper's forwarding      with Run
package agent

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
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/raftstore/state"
	"supd/supervisor/agent/artifact"
	"supd/supervisor/agent/copier"
	"supd/supervisor/agent/forward"
	"supd/supervisor/agent/hooks"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/storage"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/keeper"
	"supd/supervisor/node/images"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/sys/boottime"
	"supd/volumes"
)

// Keeper is the parent of the members' processes. It is implemented by *keeper.Client.
type Keeper interface {
	uplink.Keeper
	render.Keeper
	storage.Keeper
	hooks.Keeper
	Start(ctx context.Context, s keeper.Start) error
	Stop(ctx context.Context, member, process string) error
	Restart(ctx context.Context, member, process string, timeout time.Duration, reason string) error
	GiveUp(ctx context.Context, member string, epoch uint64, locks ...string) error
	Forget(ctx context.Context, member, process string) error
	Exec(ctx context.Context, s keeper.Session, files ...*os.File) (*keeper.OpenSession, error)
	RunTool(ctx context.Context, t keeper.Tool, files ...*os.File) (*keeper.OpenSession, error)
	Outdated(ctx context.Context) ([]keeper.OutdatedProcess, error)
}

var _ Keeper = (*keeper.Client)(nil)

// Options configure an Agent. Node, Self, Views, Leader, Keeper, Pool and DataDir are required.
type Options struct {
	// Node is this node's name.
	Node string
	// Self returns the record to register: Name, ID, addresses, labels and Root. The agent fills in Run. Self is called
	// before every heartbeat, and a change makes the node register again.
	Self func() state.Node
	// Start identifies this start of the daemon in the names of runs. See state.RunOf.
	Start string

	Views  uplink.Views
	Leader uplink.Leader
	Keeper Keeper
	Pools  *volumes.Pools
	// Doubted reports whether the leader has doubts about another node's reports. It may be nil.
	Doubted func(node string) bool
	// DialCopy connects to the source of a move. It is required if a member moves to this node.
	DialCopy copier.Dial
	// Forwarder and DialConnections are required for the node to forward services.
	Forwarder       forward.Keeper
	DialConnections forward.Dial
	// FetchSecret is required if a member uses a secret that the cluster holds.
	FetchSecret storage.FetchSecret
	// SignMember is required if a member's set has a tls block.
	SignMember storage.SignMember
	// OpenDBManager is required if a member runs the built-in Program of a database.
	OpenDBManager storage.OpenDBManager

	// Images, OpenBlob and UnpackCommand are required to run images. The keeper runs the command, which must call
	// images.UnpackMain. Images must be in render.ImagesDir.
	Images        *images.Store
	Registries    images.Registries
	OpenBlob      func(ctx context.Context, node, namespace, digest string) (io.ReadCloser, error)
	UnpackCommand []string

	// DataDir contains run/, logs/, made/, artifacts/ and images/.
	DataDir string
	// GatesDir holds the files through which imported units keep their members stopped. It may be "".
	GatesDir string
	// MemberDNS is the address of this node's DNS server, for the members' resolv.conf. If it is empty, members use the
	// host's resolv.conf.
	MemberDNS string
	// HostResolv is the host's own resolv.conf; "" means /etc/resolv.conf.
	HostResolv string
	// HostNSS is the host's own nsswitch.conf; "" means /etc/nsswitch.conf.
	HostNSS string
	// SecretsPrefix is prepended to the paths of the files that take precedence over the cluster's secrets. Only tests set it.
	SecretsPrefix string
	// Privileged is true if the agent can set users, mounts and host names for members.
	Privileged bool
	// HiddenPaths are glob patterns of directories to hide from isolated members, in addition to DataDir and the secrets.
	HiddenPaths []string
	// TrashKeep is how long the logs of a removed member stay (24 h).
	TrashKeep time.Duration
	// EnforceSizes limits each volume to its size with a project quota.
	EnforceSizes bool
	// OptionalLimits starts programs without the limits for which the keeper has no cgroup controller.
	OptionalLimits bool
	// Heartbeat is the time between two heartbeats; 0 means 500 ms.
	Heartbeat time.Duration
	// LogMax bounds the log of each start of a process, in bytes; 0 means the keeper's default.
	LogMax int64
	// Clock measures leases. It must be monotonic and include time spent suspended. The default is CLOCK_BOOTTIME.
	Clock  func() time.Duration
	Logger *slog.Logger
}

// Agent runs this node's members.
type Agent struct {
	opts     Options
	log      *slog.Logger
	inbox    *inbox
	lease    *uplink.Lease
	reporter *uplink.Reporter
	contact  *uplink.KeeperContact
	table    *table
	storage  *storage.Node
	copier   *copier.Copier
	services *forward.Services
	host     render.Host
	// watches are the running probes, for callers outside the loop.
	watches *watches
	// ended holds the result of endedMembers until the View has caught up.
	ended atomic.Pointer[map[string]state.Observation]
	// keeperTrouble describes the faults in the keeper's newest table.
	keeperTrouble atomic.Pointer[string]

	// The remaining fields are owned by the loop.
	members       map[reconcile.Key]*runtime
	lastIndex     uint64
	cursor        state.Cursor // of the View with lastIndex
	alarms        alarms
	unexplained   map[reconcile.Key]bool // members running with a higher epoch than the log has
	hasLease      bool                   // the lease is valid and the View is current
	lastFresh     reconcile.Fresh
	tableCurrent  bool          // a table has arrived since the keeper was last lost
	settled       bool          // the log has every member that stopped while supd was down
	decided       time.Duration // on Options.Clock: when this pass began
	sets          map[setKey]setView
	deferred      map[setKey]bool // sets whose hash update is postponed: see mayDefer
	deferredUntil time.Time
	cluster       *state.Cluster
	stale         map[reconcile.Key]time.Time // members that must stop before any can start, and since when
	outdated      outdatedProcesses
	steps         sync.WaitGroup
	tools         *tools
}

// New returns an Agent. It has no side effects.
func New(o Options) (*Agent, error) {
	switch {
	case o.Node == "" || o.Self == nil:
		return nil, errors.New("cannot create agent: Node and Self are required")
	case o.Views == nil || o.Leader == nil || o.Keeper == nil || o.Pools == nil:
		return nil, errors.New("cannot create agent: Views, Leader, Keeper and Pool are required")
	case !filepath.IsAbs(o.DataDir):
		return nil, fmt.Errorf("cannot create agent: the data directory must be an absolute path, not %q", o.DataDir)
	}

	if o.Heartbeat <= 0 {
		o.Heartbeat = 500 * time.Millisecond
	}
	o.Heartbeat = min(o.Heartbeat, state.SuspectAfter/2) // a longer silence would make a working node Suspect
	o.HostResolv = cmp.Or(o.HostResolv, "/etc/resolv.conf")
	o.HostNSS = cmp.Or(o.HostNSS, "/etc/nsswitch.conf")
	if o.Clock == nil {
		o.Clock = boottime.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.OptionalLimits {
		o.Keeper = optionalLimits{o.Keeper, o.Logger}
	}

	a := &Agent{
		opts:        o,
		log:         o.Logger,
		inbox:       newInbox(),
		watches:     newWatches(),
		members:     map[reconcile.Key]*runtime{},
		stale:       map[reconcile.Key]time.Time{},
		unexplained: map[reconcile.Key]bool{},
	}

	up := uplink.Options{
		Node: o.Node, Self: o.Self, Start: o.Start, Views: o.Views, Leader: o.Leader, Keeper: o.Keeper, DataDir: o.DataDir,
		Heartbeat: o.Heartbeat, Clock: o.Clock, Logger: o.Logger, Wake: func() { a.inbox.put(func() {}) },
	}

	a.contact = uplink.NewKeeperContact(up)
	a.lease = uplink.NewLease(up, a.contact)
	a.table = &table{keeper: o.Keeper, log: o.Logger, inbox: a.inbox, contact: a.contact}
	a.reporter = uplink.NewReporter(up, a.lease)

	a.host = render.Host{
		Node: o.Node, DataDir: o.DataDir, Privileged: o.Privileged, Hidden: o.HiddenPaths, SecretsPrefix: o.SecretsPrefix, ClassDirs: o.Pools.ClassDirs(),
		MemberDNS: o.MemberDNS, HostResolv: o.HostResolv, HostNSS: o.HostNSS, LogMax: o.LogMax, OptionalLimits: o.OptionalLimits,
	}

	a.copier = copier.New(copier.Options{
		Host: a.host, Pools: o.Pools, Views: o.Views, Keeper: o.Keeper, Dial: o.DialCopy,
		Fresh: a.lease.Fresh, Report: a.reporter.Volume, Logger: o.Logger,
	})
	a.services = forward.New(forward.Options{
		Node: o.Node, Views: o.Views, Keeper: o.Forwarder, Fresh: a.lease.Fresh, Dial: o.DialConnections, Logger: o.Logger,
		Withdrawals: a.lease.Withdrawals(), Privileged: o.Privileged,
	})
	a.storage = storage.NewNode(storage.Options{
		Node: o.Node, DataDir: o.DataDir, Pools: o.Pools, Views: o.Views, Lease: a.lease, Reporter: a.reporter, Keeper: o.Keeper, Logger: o.Logger,
		Copying: a.copier.Busy, EnforceSizes: o.EnforceSizes, FetchSecret: o.FetchSecret, SignMember: o.SignMember,
		OpenDBManager: o.OpenDBManager, TrashKeep: cmp.Or(o.TrashKeep, 24*time.Hour),
	})

	a.tools = &tools{
		keeper: o.Keeper, views: o.Views, log: o.Logger, units: unitproxy.Host{GatesDir: o.GatesDir, DataDir: o.DataDir},
		inbox: a.inbox, services: a.services,
		starts: make(keeper.Slots, reconcile.MaxConcurrentSteps), stops: make(keeper.Slots, reconcile.MaxConcurrentSteps),
	}
	a.tools.artifacts = artifact.New(artifact.Options{
		Node: o.Node, Dir: render.ArtifactsDir(o.DataDir), Views: o.Views, Report: a.reporter.Artifacts, Logger: o.Logger,
		Images: artifact.Images{Host: a.host, Store: o.Images, Registries: o.Registries, Login: a.login, OpenBlob: o.OpenBlob, Unpacker: a.unpacker},
		Current: func(v *state.View) bool {
			f := a.lease.Fresh(v)
			return f.Caught && !f.Forgotten
		},
	})
	return a, nil
}

// Run runs the agent until ctx is done, and leaves members running. It fails only if the data directory is unusable.
func (a *Agent) Run(ctx context.Context) error {
	for _, d := range []string{"run", "logs"} {
		if err := os.MkdirAll(filepath.Join(a.opts.DataDir, d), 0o711); err != nil {
			return fmt.Errorf("cannot use the data directory: %w", err)
		}
	}

	if !a.opts.Privileged {
		a.log.Info("supd is not running as root, so members see the host's /etc/hosts and resolv.conf. " +
			"To reach other members, use the member.ip variable or query this node's DNS server")
	}
	a.lease.Recall()

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.loop(ctx) })
	g.Go(func() error { return a.table.run(ctx) })
	g.Go(func() error { return pollOutdated(ctx, a.opts.Keeper, a.inbox, a.log) })
	g.Go(func() error { return a.contact.Run(ctx) })
	g.Go(func() error { return a.lease.Run(ctx) })
	g.Go(func() error { return a.lease.RunRenewal(ctx) })
	g.Go(func() error { return a.reporter.Run(ctx) })
	g.Go(func() error { return a.storage.Run(ctx) })
	g.Go(func() error { return a.storage.RunSizes(ctx) })
	g.Go(func() error { return a.copier.Run(ctx) })
	g.Go(func() error { return a.tools.artifacts.Run(ctx) })
	if a.opts.GatesDir != "" {
		g.Go(func() error { return a.steerUnits(ctx) })
	}
	if a.opts.Forwarder != nil && a.opts.Privileged {
		g.Go(func() error { return a.services.Run(ctx) })
	}
	return g.Wait()
}

// Copier returns the part of the agent that copies volumes.
func (a *Agent) Copier() *copier.Copier { return a.copier }

// Services returns the part of the agent that forwards services.
func (a *Agent) Services() *forward.Services { return a.services }

// SizeLimit returns the limit in bytes of this node's volume with that UID, or 0 if it has none.
func (a *Agent) SizeLimit(uid string) int64 { return a.storage.SizeLimit(uid) }

// Forgotten returns why the cluster has forgotten this node, or "".
func (a *Agent) Forgotten() string { return a.lease.WhyForgotten() }

// Observed returns the latest observations of this node's members by "NAMESPACE/NAME", reported or not, or nil while they
// are unknown. Until the View has caught up, only stopped members are included. The caller must not change the map.
func (a *Agent) Observed() map[string]state.Observation {
	if a.contact.Away() > 0 {
		return nil
	}
	if ended := a.ended.Load(); ended != nil {
		return *ended
	}
	return a.reporter.Observed()
}

// CaughtUp reports whether this node's View has caught up with the leader at least once since the agent started. Until
// then, the View may date from the daemon's last exit. A forgotten node never catches up.
func (a *Agent) CaughtUp() bool { return a.lease.CaughtUp() }

// maxNetworkFaults limits the faults that KeeperTrouble lists. There can be one for each member.
const maxNetworkFaults = 3

// KeeperTrouble describes the faults in the host's network or in the keeper that the keeper cannot repair, or is "".
func (a *Agent) KeeperTrouble() string {
	troubles := []string{a.services.Trouble(), *cmp.Or(a.keeperTrouble.Load(), new(""))}
	return strings.Join(slices.DeleteFunc(troubles, func(text string) bool { return text == "" }), ". Also, ")
}

// describeFaults numbers the faults if there are several, because each may end in a command.
func describeFaults(t *keeper.Table) string {
	shown := slices.Clone(t.NetworkFaults[:min(len(t.NetworkFaults), maxNetworkFaults)])
	omitted := len(t.NetworkFaults) - len(shown)
	if t.Fault != "" {
		shown = append(shown, t.Fault)
	}
	if len(shown) < 2 {
		return strings.Join(shown, "")
	}

	for i, fault := range shown {
		shown[i] = fmt.Sprintf("(%d) %s", i+1, fault)
	}
	if omitted > 0 {
		return fmt.Sprintf("the keeper reports %d faults, including: %s", len(shown)+omitted, strings.Join(shown, " "))
	}
	return fmt.Sprintf("the keeper reports %d faults: %s", len(shown), strings.Join(shown, " "))
}
