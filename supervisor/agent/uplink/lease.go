package uplink

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/wake"
)

// callTimeout bounds one call to the leader.
const callTimeout = 2 * time.Second

// Lease keeps the node's lease and its registration.
type Lease struct {
	opts Options
	log  *slog.Logger

	renewal     *renewal
	withdrawals *Withdrawals
	contact     *KeeperContact
	boot        string // the host's boot id, "" if that can't be read

	marking sync.Mutex // held while the directories of a forgotten node are marked
	// registering is held during a call to Leader.Register. If a call overtook one with an earlier Node.Life, the leader
	// would refuse the earlier one as an older copy.
	registering sync.Mutex
	background  sync.WaitGroup // the call that registerLife started

	mu sync.Mutex // guards what follows
	// until is when the lease ends, on Options.Clock. It is counted from when the heartbeat was sent.
	until time.Duration
	// longest is the longest unexpired lease, and longestUntil is when it expires.
	longest, longestUntil time.Duration
	// index is the leader's index in the latest response, and first is its index in the first response.
	index, first uint64
	heard        bool
	caught       bool
	// forgottenInView is when the node's own View first showed it as forgotten with no leader contradicting that, or 0.
	forgottenInView time.Duration
	// settled means that the members that stopped while supd was down have been reported.
	settled    bool
	run        string
	seqRun     string
	seq        uint64
	registered *state.Node
	forgotten  string // why the node was forgotten, or ""
	// unguarded means that fenced processes would outlive the lease if the keeper died.
	unguarded bool
	// noMounts means that the keeper may not create mounts.
	noMounts bool
	// level is what all nodes understood when this one registered; newer fields were left out.
	level   state.Level
	wake    chan struct{} // holds at most one request to send the next heartbeat now
	lastErr string

	addresses addressReading // owned by the goroutine that sends heartbeats
}

// NewLease returns a Lease that has not been granted yet.
func NewLease(o Options, contact *KeeperContact) *Lease {
	return &Lease{
		opts: o, log: o.Logger, contact: contact, run: newRun(o), wake: make(chan struct{}, 1), boot: BootID(),
		renewal: newRenewal(o, contact), withdrawals: &Withdrawals{changed: make(chan struct{}, 1)},
	}
}

// Withdrawals returns what the leader's refusals have said about the services.
func (l *Lease) Withdrawals() *Withdrawals { return l.withdrawals }

// newRun returns a random name for a run.
func newRun(o Options) string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // it never fails
	return state.RunOf(o.Start, hex.EncodeToString(b[:]))
}

// Fresh returns what may be done with v now.
func (l *Lease) Fresh(v *state.View) reconcile.Fresh {
	now, index := l.opts.Clock(), v.Index
	gone := len(v.Cluster.Forgotten) > 0 && v.Cluster.Forgot(l.opts.Self().ID) != nil
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.forgotten != "":
		return reconcile.Fresh{Caught: true, Forgotten: true}
	case gone:
		// In this View the node's name may belong to another host, so nothing is started. Nothing is stopped yet either,
		// because later entries may unforget the node (see checkOwnView).
		return reconcile.Fresh{}
	}
	start := l.catchUpLocked(index) && now < l.until && index >= l.index
	return reconcile.Fresh{Caught: l.caught, Start: start, Fence: start && l.renewal.good(now)}
}

// catchUpLocked reports whether a View with this index, or an earlier one in this run, had caught up with the leader.
func (l *Lease) catchUpLocked(index uint64) bool {
	if l.heard && index >= l.first {
		l.caught = true
	}
	return l.caught
}

// CaughtUp reports whether the node's View has been as new as the leader's at least once in this run.
func (l *Lease) CaughtUp() bool {
	index := l.opts.Views.View().Index
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.catchUpLocked(index)
}

// hasCaught reports whether the View had caught up with the leader once in this run.
func (l *Lease) hasCaught() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.caught
}

// Settle signals to the leader that the log is now accurate for this node's members.
func (l *Lease) Settle() {
	l.mu.Lock()
	l.settled = true
	l.mu.Unlock()
	l.beatNow()
}

// KeeperGuards records whether fenced processes stop at lease expiry even if the keeper dies. If not, the node promises
// no fence, and its members are not taken over.
func (l *Lease) KeeperGuards(yes bool) {
	l.mu.Lock()
	changed := l.unguarded == yes
	l.unguarded = !yes
	l.mu.Unlock()
	if changed {
		l.beatNow()
	}
}

// KeeperMounts records whether the keeper may create mounts. The node registers a change with its next heartbeat.
func (l *Lease) KeeperMounts(yes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noMounts = !yes
}

// KeeperMayMount returns what KeeperMounts has recorded.
func (l *Lease) KeeperMayMount() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.noMounts
}

// beatNow triggers the next heartbeat immediately.
func (l *Lease) beatNow() { wake.Up(l.wake) }

// current returns the run to put in reports. ok is false until the run is registered.
func (l *Lease) current() (run string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.run, l.registered != nil
}

// RunID returns the run that this node registers, which is state.Node.Run once the log has it.
func (l *Lease) RunID() string {
	run, _ := l.current()
	return run
}

// refused begins a new run, because the log rejected a report from this one.
func (l *Lease) refused(run string) {
	l.mu.Lock()
	if l.run == run {
		l.run, l.registered = newRun(l.opts), nil
	}
	l.mu.Unlock()
	l.beatNow()
}

// loop registers the node and sends heartbeats until ctx ends.
func (l *Lease) loop(ctx context.Context) {
	failures := 0
	for ctx.Err() == nil {
		sent := time.Now()
		err := l.beat(ctx)
		if ctx.Err() != nil {
			break
		}

		wait := time.Until(sent.Add(l.opts.Heartbeat))
		if l.WhyForgotten() != "" {
			wait = askForgotten // the reason is logged already
		} else if err != nil {
			failures++
			l.logChange(err)
			wait = retry.Backoff(failures, l.firstRetry(), l.opts.Heartbeat)
		} else if failures > 0 {
			failures = 0
			l.logChange(nil)
		}

		select {
		case <-ctx.Done():
		case <-l.wake:
		case <-time.After(wait):
		}
	}
}

// firstRetry returns the delay after the first of a series of failed heartbeats. A daemon that has just started usually fails
// only because gossip has not found the other nodes yet, and after a boot its members are waiting for the lease.
func (l *Lease) firstRetry() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.heard {
		return l.opts.Heartbeat / 50
	}
	return l.opts.Heartbeat / 5
}

// RunRenewal passes each new lease on to the keeper until ctx ends.
func (l *Lease) RunRenewal(ctx context.Context) error { return l.renewal.run(ctx) }

// Run registers the node and sends heartbeats until ctx is done. It then notifies the leader that the daemon is stopping.
func (l *Lease) Run(ctx context.Context) error {
	l.loop(ctx)
	l.background.Wait()
	if _, registered := l.current(); !registered {
		return nil
	}
	bye, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout/4)
	defer cancel()
	h := l.heartbeat(l.opts.Self())
	h.Leaving = true
	if _, err := l.opts.Leader.Heartbeat(bye, h); err != nil {
		l.log.Debug("failed to notify the leader that this node is shutting down", "err", err)
	}
	return nil
}

func (l *Lease) beat(ctx context.Context) error {
	self := l.opts.Self()
	self.Boot = cmp.Or(self.Boot, l.boot)
	self.PoolIPs = l.poolIPs(self.HostIP)
	l.mu.Lock()
	self.Fences, self.NoMounts = !l.unguarded, l.noMounts
	l.mu.Unlock()
	return l.checkOwnView(self.ID, l.renew(ctx, self))
}

// renew requests a lease from the leader.
func (l *Lease) renew(ctx context.Context, self state.Node) error {
	if err := l.register(ctx, self); err != nil {
		return err
	}

	h := l.heartbeat(self)
	cctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	sent := l.opts.Clock()
	ans, err := l.opts.Leader.Heartbeat(cctx, h)
	if err != nil {
		l.heartbeatFailed(err, h.Run)
		return err
	}

	// The lease counts from when the heartbeat was sent, so that it ends here no later than on the leader.
	l.mu.Lock()
	l.until = max(l.until, sent+ans.Lease)
	if ans.Lease >= l.longest || sent >= l.longestUntil {
		l.longest, l.longestUntil = ans.Lease, sent+ans.Lease
	}
	if !l.heard {
		l.heard, l.first = true, ans.Index
	}
	l.index = ans.Index
	l.mu.Unlock()

	l.withdrawals.noteLease(ans.Index)
	l.renewal.put(sent+ans.Lease, ans.Lease)
	l.opts.Wake() // the loop may be able to start members now
	return nil
}

func (l *Lease) heartbeat(self state.Node) api.Heartbeat {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := api.Heartbeat{Node: self.Name, ID: self.ID, Run: l.run, Unsettled: !l.settled, NoKeeper: l.contact.Away()}
	if l.opts.Clock() < l.longestUntil {
		h.Granted = l.longest
	}
	return h
}

// heartbeatFailed acts on the leader's refusal: the node is forgotten, must withdraw services, or must register its run again.
func (l *Lease) heartbeatFailed(err error, run string) {
	refused, ok := errors.AsType[*spec.Error](err)
	if ok && refused.Reason == state.NodeForgotten {
		l.forget(refused.Message) //nolint:errcheck // the caller reports err
		return
	}
	if ok && refused.Reason == spec.ReasonNoLease {
		l.withdrawals.noteRefusal(refused.Details)
		return
	}
	if !ok || (refused.Code != spec.CodeConflict && refused.Code != spec.CodeNotFound) {
		return
	}
	l.mu.Lock()
	if l.run == run {
		l.registered = nil
	}
	l.mu.Unlock()
}

// register registers the node, unless the log has its current and complete record from this run. If only the
// Life field has changed, it does not wait for the log.
func (l *Lease) register(ctx context.Context, self state.Node) error {
	level, _, _ := l.opts.Views.View().Level()
	l.mu.Lock()
	self.Run = l.run
	known := l.registered
	whole := l.level.Fields >= level.Fields
	l.mu.Unlock()
	if known != nil && whole && sameNode(*known, self) {
		if known.Life != self.Life {
			l.registerLife(ctx, known, self)
		}
		return nil
	}

	l.registering.Lock()
	defer l.registering.Unlock()
	cctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := l.opts.Leader.Register(cctx, self); err != nil {
		if refused, ok := errors.AsType[*spec.Error](err); ok && refused.Reason == state.NodeForgotten {
			return l.forget(refused.Message)
		}
		return err
	}

	l.mu.Lock()
	if l.run == self.Run {
		l.registered, l.level = &self, level
	}
	back := l.forgotten != ""
	l.mu.Unlock()
	if back {
		l.takenBack()
	}
	return nil
}

// registerLife registers a new Node.Life in the background, so that a slow log does not delay heartbeats. After a
// failure, the next heartbeat retries. After a refusal, the node must register again before it renews its lease.
func (l *Lease) registerLife(ctx context.Context, known *state.Node, self state.Node) {
	if n := l.opts.Views.View().Node(self.Name); n != nil && n.Run == self.Run && n.Life == self.Life {
		return // a call that timed out was committed
	}
	if !l.registering.TryLock() {
		return
	}

	l.background.Go(func() {
		defer l.registering.Unlock()
		cctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		next := &self
		if err := l.opts.Leader.Register(cctx, self); err != nil {
			l.log.Debug("failed to update the node's registration", "err", err)
			if refused, ok := errors.AsType[*spec.Error](err); !ok || refused.Code != spec.CodeRefused {
				return
			}
			next = nil
		}

		l.mu.Lock()
		defer l.mu.Unlock()
		if l.registered == known {
			l.registered = next
		}
	})
}

// logChange logs err only if it differs from the previous error.
func (l *Lease) logChange(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text == l.lastErr {
		return
	}
	l.lastErr = text
	var refused *spec.Error
	switch {
	case err == nil:
		l.log.Info("the leader is responding")
	case errors.As(err, &refused) && refused.Code == spec.CodeRefused:
		l.log.Error("the cluster rejected this node", "err", err)
	default:
		l.log.Info("cannot reach a leader, will retry. Running members keep running unless their set has onNodeLoss: Fence", "err", err)
	}
}

// sameNode compares two registrations, ignoring Life.
func sameNode(a, b state.Node) bool {
	sameIdentity := a.Name == b.Name && a.ID == b.ID && a.Machine == b.Machine
	sameStart := a.Run == b.Run && a.Boot == b.Boot && a.ShutdownAt.Equal(b.ShutdownAt)
	sameEndpoints := a.API == b.API && a.Raft == b.Raft && a.Gossip == b.Gossip && a.DNS == b.DNS
	sameHost := a.HostIP == b.HostIP && slices.Equal(a.PoolIPs, b.PoolIPs) && maps.Equal(a.Labels, b.Labels)
	sameVersion := a.Version == b.Version && a.Level == b.Level
	sameAbilities := a.Root == b.Root && a.Fences == b.Fences && a.NoMounts == b.NoMounts
	sameStorage := slices.Equal(a.StorageClasses, b.StorageClasses) && slices.Equal(a.UnavailableClasses, b.UnavailableClasses)
	return sameIdentity && sameStart && sameEndpoints && sameHost && sameVersion && sameAbilities && sameStorage
}

// next returns the sequence number for the next report of run.
func (l *Lease) next(run string) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seqRun != run {
		l.seqRun, l.seq = run, 0
	}
	l.seq++
	return l.seq
}
