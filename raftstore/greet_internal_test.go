package raftstore

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/raftstore/state"
)

func greetedBy(c net.Conn) *greeted {
	s := &Store{opts: Options{ID: "a"}, log: slog.New(slog.DiscardHandler)}
	s.view.Store(state.New())
	return &greeted{Conn: c, raw: c, checkPeer: func() error { return nil }, handshake: func(context.Context) error { return nil }, leave: func() {}, limiter: newHandshakeLimiter(s.log), store: s, in: bufio.NewReaderSize(c, maxGreeting)}
}

// scripted is a connection that delivers only the content of in.
type scripted struct {
	net.Conn

	in io.Reader
}

func (s scripted) Read(b []byte) (int, error)  { return s.in.Read(b) }
func (s scripted) SetDeadline(time.Time) error { return nil }
func (s scripted) RemoteAddr() net.Addr        { return &net.TCPAddr{} }

// FuzzGreeting checks that a connection yields data only after a greeting that is intended for this server.
func FuzzGreeting(f *testing.F) {
	for _, s := range []string{"", "\n", "supd-raft/1 a \nrest", "supd-raft/1 a c1\nrest", "supd-raft/1 a c1 r1\nrest", "supd-raft/1 a c1 r1 more\nrest", "supd-raft/1 b c1\n", "GET / HTTP/1.1\r\n\r\n", strings.Repeat("x", 600)} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := io.ReadAll(greetedBy(scripted{in: bytes.NewReader(b)}))
		line, rest, whole := bytes.Cut(b, []byte("\n"))
		fields := 1 + bytes.Count(line, []byte(" ")) // the fourth names the last recovery, and is optional
		meant := whole && len(line) < maxGreeting && bytes.HasPrefix(line, []byte(greetWord+" a ")) && (fields == 3 || fields == 4)
		if (meant && err != nil) || (meant && !bytes.Equal(got, rest)) || (!meant && len(got) > 0) {
			t.Errorf("%q: got %q, %v, want data only after a valid greeting", b, got, err)
		}
	})
}

// A peer that sends nothing, or only half a greeting, soon loses its connection.
func TestSilentConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, begun := range []string{"", "supd-raft/1 a"} {
			ours, theirs := net.Pipe()
			go func() { _, _ = theirs.Write([]byte(begun)) }() // exits when the data has been read
			if _, err := greetedBy(ours).Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("after sending %q: got %v, want a timeout", begun, err)
			}
			ours.Close()
			theirs.Close()
		}
		synctest.Wait()
	})
}
