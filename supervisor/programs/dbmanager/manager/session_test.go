package manager

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeServer numbers its connections. The request "hang" waits until release or the connection is closed.
type fakeServer struct {
	isFull  bool
	conns   []*fakeConn
	release chan struct{}
}

type fakeConn struct {
	server *fakeServer
	id     int
	closed chan struct{}
	once   sync.Once
}

var errFull = errors.New("too many connections")

func (s *fakeServer) dial(context.Context) (Conn[string, string], error) {
	if s.isFull {
		return nil, errFull
	}
	conn := &fakeConn{server: s, id: len(s.conns) + 1, closed: make(chan struct{})}
	s.conns = append(s.conns, conn)
	return conn, nil
}

func (c *fakeConn) Ask(request string) (string, error) {
	if request == "hang" {
		select {
		case <-c.server.release:
		case <-c.closed:
		}
	}
	select {
	case <-c.closed:
		return "", io.EOF
	default:
		return fmt.Sprint(request, c.id), nil
	}
}

func (c *fakeConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return nil
}

func TestSession(t *testing.T) {
	t.Parallel()
	silent := ErrNoAnswer.Error()
	for name, steps := range map[string][][2]string{
		"survives a full connection table":              {{"fill"}, {"a", "a1"}},
		"keeps its place, and skips an abandoned reply": {{"fill"}, {"hang", silent}, {"release"}, {"a", "a1"}},
		"reconnects":          {{"kill"}, {"a", "a2"}, {"b", "b2"}},
		"passes a refusal on": {{"fill"}, {"kill"}, {"a", errFull.Error()}},
		"does not take a hung server's refusal for a reply": {{"fill"}, {"hang", silent}, {"a", silent}},
		"replaces a stuck connection":                       {{"hang", silent}, {"a", "a2"}, {"b", "b3"}, {"c", "c3"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, session := &fakeServer{release: make(chan struct{})}, NewSession[string, string](time.Second)
				defer session.Close()

				for _, step := range append([][2]string{{"first", "first1"}}, steps...) {
					switch step[0] {
					case "fill":
						server.isFull = true
					case "kill":
						server.conns[0].Close()
					case "release":
						close(server.release)
					default:
						got, err := session.Ask(t.Context(), server.dial, time.Minute, step[0])
						if err != nil {
							got = err.Error()
						}
						expect(t, step[0], got, step[1])
					}
				}
			})
		})
	}
}

func TestOnlyProgressExtendsAWait(t *testing.T) {
	t.Parallel()
	call, attempts := &Call{Stdout: io.Discard}, 0
	never := func(context.Context) (bool, error) { return false, nil }
	constant := func(context.Context) (Progress, bool) {
		attempts++
		return Progress{Done: int64(min(attempts, 2))}, true
	}

	err := call.AwaitProgress(t.Context(), 500*time.Millisecond, "it", constant, never)
	expect(t, "error", fmt.Sprint(err), "timed out after 500ms without progress, waiting for it")
	expect(t, "measurements", attempts, 3)
}
