// Package forward gives the keeper this node's part of the cluster's services, and follows the connections of the
// addresses that the node may have to take over.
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

// Options are all required.
type Options struct {
	Node   string
	Views  uplink.Views
	Keeper Keeper
	// Fresh reports how far a View can be trusted.
	Fresh  func(*state.View) reconcile.Fresh
	Dial   Dial
	Logger *slog.Logger
}

// Services keeps the keeper's forwarding up to date.
type Services struct {
	opts    Options
	trouble atomic.Pointer[string]
	// announced are the addresses that the keeper has announced last.
	announced atomic.Pointer[[]netip.Addr]

	// Only Run uses the remaining fields.
	standby *standby
	planned *state.View
	want    network.Forwarding
	sent    *network.Forwarding // what the keeper has accepted last; nil if that is unknown
	sentAt  time.Time
}

// New returns Services. It has no side effects.
func New(o Options) *Services { return &Services{opts: o, standby: newStandby(o.Dial, o.Logger)} }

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

		// A View that changes all the time must not keep the daemon busy.
		if len(s.want.Services) > 0 && !retry.Pause(ctx, min(time.Since(began), recheckEvery)) {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-due:
		case <-s.standby.hasLost:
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
	case len(s.want.HeldAddresses()) > 0:
		period = announceEvery
	case len(s.want.Services) > 0:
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
	return period
}

func (s *Services) plan(ctx context.Context, v *state.View, fresh reconcile.Fresh) {
	switch {
	case fresh.Forgotten:
		s.planned, s.want = nil, network.Forwarding{}
	case v != s.planned:
		s.planned, s.want = v, Plan(v, s.opts.Node)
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

	trouble := ""
	switch {
	case !errors.Is(err, keeper.ErrInvalid):
	case len(s.want.Services) == 0: // a keeper that is too old has nothing to remove
		err = nil
	default:
		trouble = fmt.Sprintf("this node does not forward services (%v). To upgrade the keeper without restarting members, run on that host: supd upgrade", err)
	}
	s.trouble.Store(&trouble)
	if err != nil {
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

// Trouble describes why the keeper refuses to forward services, or is "".
func (s *Services) Trouble() string { return *cmp.Or(s.trouble.Load(), new("")) }
