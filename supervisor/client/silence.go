package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"supd/supervisor/spec"
)

// Ping checks that the daemon responds.
func (c *Client) Ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	a, err := c.once(ctx, call{method: http.MethodGet, path: "/healthz"})
	switch {
	case err == nil, a.status != 0: // an error response also counts, and the real request will report it
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return &spec.Error{
			Code: spec.CodeNoLeader, Reason: ReasonNoDaemon,
			Message: fmt.Sprintf("supd at %s did not respond within %v. The daemon is hung or unreachable", c.addr, c.opts.RequestTimeout),
		}
	}
	return err
}

// silenceLimit is how long a request may be silent before the daemon is pinged. It leaves time for the members of a hung
// node to start elsewhere, so that a followed log continues there.
const silenceLimit = 20 * time.Second

// How many pings in a row may fail. A session gets more, because canceling it kills its command.
const (
	streamPings  = 1
	sessionPings = 3
)

// silence cancels a request that has no timeout when no data arrives and the daemon does not respond to pings.
type silence struct {
	ctx     context.Context // the request's context, whose cause is the reason for canceling
	cancel  context.CancelCauseFunc
	gotData atomic.Bool // since the last check
	done    chan struct{}
}

// watchSilence starts a goroutine that runs until stop is called.
func (c *Client) watchSilence(ctx context.Context, pings int) *silence {
	s := &silence{done: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	go func() {
		defer close(s.done)
		t := time.NewTicker(silenceLimit)
		defer t.Stop()
		for failed := 0; ; {
			select {
			case <-s.ctx.Done():
				return
			case <-t.C:
			}

			// Ping the daemon only if no data has arrived since the last tick.
			var err error
			if !s.gotData.Swap(false) {
				err = c.Ping(s.ctx)
			}
			if err == nil {
				failed = 0
			} else if failed++; failed == pings {
				s.cancel(err)
			}
		}
	}()
	return s
}

func (s *silence) stop() {
	s.cancel(nil)
	<-s.done
}

// note records the result of a read. It returns the reason why the request was canceled, if any, and otherwise err.
func (s *silence) note(n int, err error) error {
	if n > 0 {
		s.gotData.Store(true)
	}
	if gone, ok := errors.AsType[*spec.Error](context.Cause(s.ctx)); ok && err != nil {
		return gone
	}
	return err
}
