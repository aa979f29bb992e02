package agent

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// slowLeader passes the first registration to the fixture, and later ones to the function later.
type slowLeader struct {
	*fixture
	later       func(context.Context, state.Node) error
	life        atomic.Uint64
	calls, open atomic.Int64
}

func (s *slowLeader) Register(ctx context.Context, n state.Node) error {
	if s.open.Add(1) > 1 {
		s.t.Error("two registrations are in progress at the same time")
	}
	defer s.open.Add(-1)
	if s.calls.Add(1) == 1 {
		return s.fixture.Register(ctx, n)
	}
	return s.later(ctx, n)
}

// raiseLife runs an agent until it is registered, and then raises its Node.Life from 1 to 2.
func (s *slowLeader) raiseLife() (end func()) {
	s.life.Store(1)
	end = s.running(func(o *Options) {
		o.Leader, o.Heartbeat = s, time.Second
		o.Self = func() state.Node {
			n := s.self("")
			n.Life = s.life.Load()
			return n
		}
	})
	settle(2 * time.Second)
	s.life.Store(2)
	return end
}

// beatsDuring waits for d, and returns the number of heartbeats in that time.
func (w *fixture) beatsDuring(d time.Duration) int {
	w.mu.Lock()
	before := len(w.beats)
	w.mu.Unlock()
	settle(d)
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.beats) - before
}

func TestALongHeartbeatCannotMakeANodeSuspect(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.running(func(o *Options) { o.Heartbeat = state.SuspectAfter })()
		if n := w.beatsDuring(20 * time.Second); n < 19 {
			t.Errorf("got %d heartbeats in 20 seconds, want one each second", n)
		}
	})
}

func TestHeartbeatsContinueWhileLifeRegistrationBlocks(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		s := &slowLeader{fixture: w, later: func(ctx context.Context, _ state.Node) error {
			<-ctx.Done()
			takes(100 * time.Millisecond)
			return ctx.Err()
		}}
		end := s.raiseLife()
		if n := w.beatsDuring(20 * time.Second); n < 19 {
			t.Errorf("got %d heartbeats in 20 seconds, want one each second", n)
		}
		if s.calls.Load() < 3 {
			t.Error("the registration was not retried")
		}
		end()
		if s.open.Load() != 0 {
			t.Error("a registration outlived the agent")
		}
	})
}

func TestLifeThatCommitsAfterTheTimeoutIsNotRegisteredAgain(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		s := &slowLeader{fixture: w, later: func(ctx context.Context, n state.Node) error {
			<-ctx.Done()
			if err := w.Register(ctx, n); err != nil {
				return err
			}
			return ctx.Err()
		}}
		defer s.raiseLife()()
		if n := w.beatsDuring(20 * time.Second); n < 19 {
			t.Errorf("got %d heartbeats in 20 seconds, want one each second", n)
		}
		if life, calls := w.View().Node("n1").Life, s.calls.Load(); life != 2 || calls != 2 {
			t.Errorf("the log has life %d after %d registrations, want 2 and 2", life, calls)
		}
	})
}

func TestOldCopyStopsRenewingItsLease(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		s := &slowLeader{fixture: w, later: func(context.Context, state.Node) error {
			return &spec.Error{Code: spec.CodeRefused, Reason: state.OldCopy, Message: "an older copy"}
		}}
		defer s.raiseLife()()
		settle(2 * time.Second)
		if n := w.beatsDuring(10 * time.Second); n != 0 {
			t.Errorf("a refused copy sent %d heartbeats", n)
		}
	})
}
