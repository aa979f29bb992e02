package manager

import (
	"context"
	"errors"
	"sync"
	"time"
)

// ErrNoAnswer means that the server was silent.
var ErrNoAnswer = errors.New("the server does not answer")

// Conn is a connection to a server.
type Conn[Request, Reply any] interface {
	// Ask fails only if the connection is lost. The server's own errors are part of the reply.
	Ask(Request) (Reply, error)
	// Close may be called more than once, and interrupts Ask.
	Close() error
}

// Dial connects and logs in.
type Dial[Request, Reply any] func(context.Context) (Conn[Request, Reply], error)

// Session is a connection that stays open for as long as the server runs, so that the commands can see a server that refuses new
// connections. A request that times out keeps the connection, because a full server would give its place to another client.
// Session is safe for concurrent use.
type Session[Request, Reply any] struct {
	// patience is how long a request waits for an earlier one before it uses a new connection.
	patience time.Duration
	// turn holds a token from the start of a request until its reply, even if its caller has stopped waiting.
	turn chan struct{}

	mu   sync.Mutex // guards conn and abandoned
	conn Conn[Request, Reply]
	// abandoned means that no caller waits for the running request.
	abandoned bool
}

// NewSession returns a session that connects at its first request.
func NewSession[Request, Reply any](patience time.Duration) *Session[Request, Reply] {
	return &Session[Request, Reply]{patience: patience, turn: make(chan struct{}, 1)}
}

// Ask sends a request, which must be short and safe to repeat. It fails with ErrNoAnswer after the limit, and with the error of
// dial if the server has ended the session and refuses a new one.
func (s *Session[Request, Reply]) Ask(ctx context.Context, dial Dial[Request, Reply], limit time.Duration, request Request) (Reply, error) {
	reply, wasKept, err := s.attempt(ctx, dial, limit, request)
	if lost := err != nil && !errors.Is(err, ErrNoAnswer); lost && wasKept {
		reply, _, err = s.attempt(ctx, dial, limit, request)
	}
	return reply, err
}

func (s *Session[Request, Reply]) attempt(
	ctx context.Context, dial Dial[Request, Reply], limit time.Duration, request Request,
) (reply Reply, wasKept bool, err error) {
	if ctx.Err() != nil {
		return reply, false, ErrNoAnswer
	}
	select {
	case s.turn <- struct{}{}:
	case <-time.After(s.patience):
		reply, err = s.bypass(ctx, dial, limit, request)
		return reply, false, err
	case <-ctx.Done():
		return reply, false, ErrNoAnswer
	}

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, wasKept, err := s.connect(ctx, dial)
	if err != nil {
		<-s.turn
		return reply, false, err
	}

	reply, err = await(ctx, func() (Reply, error) {
		defer func() { <-s.turn }()
		reply, err := conn.Ask(request)
		if err != nil {
			s.Close()
		}
		return reply, err
	})

	if errors.Is(err, ErrNoAnswer) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.abandoned = true
	}
	return reply, wasKept, err
}

// connect requires the turn.
func (s *Session[Request, Reply]) connect(ctx context.Context, dial Dial[Request, Reply]) (conn Conn[Request, Reply], wasKept bool, err error) {
	s.mu.Lock()
	conn, s.abandoned = s.conn, false
	s.mu.Unlock()
	if conn != nil {
		return conn, true, nil
	}

	if conn, err = dial(ctx); err != nil {
		return nil, false, silenceOr(ctx, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conn = conn
	return conn, false, nil
}

// bypass uses a new connection while the session is busy, and ends a session that is stuck although the server works.
func (s *Session[Request, Reply]) bypass(ctx context.Context, dial Dial[Request, Reply], limit time.Duration, request Request) (Reply, error) {
	reply, err := AskOnce(ctx, dial, limit, request)
	if err != nil { // a server that is silent in the session may be hung, even if it still refuses connections
		return reply, ErrNoAnswer
	}

	s.mu.Lock()
	isStuck := s.abandoned
	s.mu.Unlock()
	if isStuck {
		s.Close()
	}
	return reply, nil
}

// Close ends the connection. The next request opens another.
func (s *Session[Request, Reply]) Close() {
	s.mu.Lock()
	conn := s.conn
	s.conn = nil
	s.mu.Unlock()

	if conn != nil {
		_ = conn.Close() // the session has no open transaction, so a failure loses nothing
	}
}

// AskOnce is Session.Ask on a connection of its own.
func AskOnce[Request, Reply any](ctx context.Context, dial Dial[Request, Reply], limit time.Duration, request Request) (reply Reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := dial(ctx)
	if err != nil {
		return reply, silenceOr(ctx, err)
	}

	defer conn.Close()
	return await(ctx, func() (Reply, error) { return conn.Ask(request) })
}

// await returns the result of ask, which continues in the background if ctx ends first.
func await[Reply any](ctx context.Context, ask func() (Reply, error)) (Reply, error) {
	type result struct {
		reply Reply
		err   error
	}
	done := make(chan result, 1)
	go func() {
		reply, err := ask()
		done <- result{reply, err}
	}()

	select {
	case r := <-done:
		return r.reply, r.err
	case <-ctx.Done():
		var none Reply
		return none, ErrNoAnswer
	}
}

// silenceOr returns ErrNoAnswer if the time has run out. A dialer can notice the deadline before the context does.
func silenceOr(ctx context.Context, err error) error {
	if deadline, _ := ctx.Deadline(); ctx.Err() != nil || !time.Now().Before(deadline) {
		return ErrNoAnswer
	}
	return err
}
