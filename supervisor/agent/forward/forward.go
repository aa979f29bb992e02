// Package forward gives the keeper this node's part of the cluster's services and of the sets' network.allow, and follows
// the connections of the addresses that the node may have to take over.
//
// Run starts one goroutine for each holder that it follows, and waits for them. Each stream that the node serves has one
// goroutine, which ends when the stream is closed.
package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/sys/retry"
)

// Keeper is the part of the keeper that forwards connections.
type Keeper interface {
	Forward(context.Context, network.ForwardRequest) error
}

// Withdrawals are the services that the leader has withdrawn from this node's members. See uplink.Withdrawals.
type Withdrawals interface {
	In(*state.View) []string
	Changed() <-chan struct{}
}

// Options are all required.
type Options struct {
	Node   string
	Views  uplink.Views
	Keeper Keeper
	// Fresh reports how far a View can be trusted.
	Fresh       func(*state.View) reconcile.Fresh
	Withdrawals Withdrawals
	Dial        Dial
	Logger      *slog.Logger
	// Privileged means that the node can have rules. Otherwise Run must not be called.
	Privileged bool
}

// Services keeps the keeper's forwarding up to date.
type Services struct {
	opts    Options
	trouble atomic.Pointer[string]
	// announced are the addresses that the keeper has announced last.
	announced atomic.Pointer[[]netip.Addr]
	asking    chan sendRequest

	// Only Run uses the remaining fields.
	standby   *standby
	planned   *state.View
	withdrawn []string // the services that want does not lead to this node's members
	want      network.Forwarding
	sent      *network.Forwarding // what the keeper has accepted last; nil if that is unknown
	sentAt    time.Time

	hasPlanned bool
	starts     starts
	diverted   []uint64 // the epochs that have called Divert
	waiting    []sendRequest
	// restrictErr is why the keeper has not confirmed the restrictions in want, or nil.
	restrictErr error
}

// New returns Services. It has no side effects.
func New(o Options) *Services {
	return &Services{
		opts: o, asking: make(chan sendRequest),
		standby: newStandby(o.Dial, o.Logger), starts: starts{asked: map[processStart]bool{}},
	}
}

const (
	// announceEvery is how often a holder claims its addresses, which is what makes a former holder yield.
	announceEvery = time.Second
	// resendEvery covers a keeper that has lost its saved state.
	resendEvery = 30 * time.Second
	// recheckEvery is how often Run looks again while the View is too old or the keeper is down.
	recheckEvery = 200 * time.Millisecond
	callTimeout  = 5 * time.Second
)

// Run works until ctx ends. The keeper then keeps forwarding as before.
func (s *Services) Run(ctx context.Context) error {
	defer s.standby.stop()
	for {
		changed, began := s.opts.Views.Changed(), time.Now()
		var due <-chan time.Time
		if wait := s.step(ctx, s.opts.Views.View()); wait > 0 {
			due = time.After(wait)
		}
		s.answer()

		// A View that changes all the time must not keep the daemon busy.
		if s.want.NeedsRules() && !retry.Pause(ctx, min(time.Since(began), recheckEvery)) {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-due:
		case <-s.opts.Withdrawals.Changed():
		case <-s.standby.hasLost:
		case request := <-s.asking:
			s.accept(request)
		}
	}
}

// step sends the keeper what is due. It returns the time until the next step, or 0 if only a new View calls for one.
func (s *Services) step(ctx context.Context, v *state.View) time.Duration {
	fresh := s.opts.Fresh(v)
	if !fresh.Caught { // the keeper's rules may be newer than this View
		return recheckEvery
	}
	s.plan(ctx, v, fresh)

	var period time.Duration
	switch {
	case len(s.want.HeldAddresses()) > 0, s.restrictErr != nil:
		period = announceEvery
	case s.want.NeedsRules():
		period = resendEvery
	}
	lost := s.standby.lostConnections()
	upToDate := s.sent != nil && reflect.DeepEqual(*s.sent, s.want) && len(lost) == 0
	if left := period - time.Since(s.sentAt); upToDate && (period == 0 || left > 0) {
		return max(left, 0)
	}

	if err := s.send(ctx, fresh, lost); err != nil {
		s.opts.Logger.Debug("failed to update the services' forwarding", "err", err)
		return announceEvery
	}
	if s.restrictErr != nil {
		return announceEvery
	}
	return period
}

func (s *Services) plan(ctx context.Context, v *state.View, fresh reconcile.Fresh) {
	if !s.hasPlanned {
		s.hasPlanned, s.starts.earlier = true, v.Cluster.Epoch
	}

	withdrawn := s.opts.Withdrawals.In(v)
	switch {
	case fresh.Forgotten: // the restrictions stay, because the members may still be running
		s.planned, s.want = nil, network.Forwarding{Restrictions: s.want.Restrictions}
	case v != s.planned || !slices.Equal(withdrawn, s.withdrawn):
		s.planned, s.withdrawn = v, withdrawn
		s.want = withoutOwnMembers(Plan(v, s.opts.Node), withdrawn)
		s.want.Restrictions = planRestrictions(v, s.opts.Node, s.starts)
		s.starts.prune(v, s.opts.Node)
		s.drainDiverted()
	default:
		return
	}
	s.standby.follow(ctx, followed(v, s.opts.Node, s.want), s.want.HeldAddresses())
}

func (s *Services) send(ctx context.Context, fresh reconcile.Fresh, lost []network.Connection) error {
	request, held := network.ForwardRequest{Forwarding: s.want, Announce: fresh.Start}, s.want.HeldAddresses()
	if request.Announce { // without an announcement, the clients would answer to the former holder
		request.Inherited = s.standby.connections(held)
	}
	lost = lost[:min(len(lost), maxConnections-len(request.Inherited))]
	request.Inherited = append(request.Inherited, lost...)

	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := s.opts.Keeper.Forward(call, request)
	s.trouble.Store(new(troubleOf(s.want, err)))

	s.restrictErr = nil
	if len(s.want.Restrictions.Sets) > 0 {
		s.restrictErr = restrictionError(err)
	}

	hasNothingToRemove := errors.Is(err, keeper.ErrInvalid) && len(s.want.Services) == 0 // the keeper is too old for services
	servicesInForce := err == nil || errors.Is(err, keeper.ErrUnrestricted) || hasNothingToRemove
	if !servicesInForce {
		s.sent = nil
		return err
	}

	s.sent, s.sentAt = &request.Forwarding, time.Now()
	s.standby.dropLost(len(lost))
	if request.Announce {
		s.standby.forget(held)
		s.announced.Store(&held)
	}
	return nil
}

// troubleOf describes what a keeper is too old for, given the result of Keeper.Forward. A current keeper reports its own faults.
func troubleOf(want network.Forwarding, err error) string {
	var lacks []string
	if errors.Is(err, keeper.ErrInvalid) && len(want.Services) > 0 {
		lacks = append(lacks, fmt.Sprintf("this node does not forward services (%v). ", err))
	}
	if isTooOld(err) && len(want.Restrictions.Sets) > 0 {
		lacks = append(lacks, want.Restrictions.Describe()+" is not enforced, because the keeper on this node is too old. ")
	}
	if len(lacks) == 0 {
		return ""
	}
	return strings.Join(lacks, "Also, ") + upgradeKeeper
}

// Trouble describes why the node cannot ask its keeper to forward services or to restrict members, or is "".
func (s *Services) Trouble() string {
	if !s.opts.Privileged {
		return s.troubleWithoutRoot()
	}
	return *cmp.Or(s.trouble.Load(), new(""))
}
