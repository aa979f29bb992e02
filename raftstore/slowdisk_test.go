package raftstore_test

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// slowDisk is the stream of a node that is slow to respond to a snapshot.
type slowDisk struct{ raft.StreamLayer }

func (s slowDisk) Accept() (net.Conn, error) {
	c, err := s.StreamLayer.Accept()
	return &slowConn{Conn: c, closed: make(chan struct{})}, err
}

type slowConn struct {
	net.Conn
	got    int // bytes read since the last response
	closed chan struct{}
	close  sync.Once
}

func (c *slowConn) Close() error {
	c.close.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.got += n
	return n, err
}

func (c *slowConn) Write(b []byte) (int, error) {
	if c.got > 60_000 {
		select {
		case <-time.After(1500 * time.Millisecond):
		case <-c.closed:
		}
	}
	c.got = 0
	return c.Conn.Write(b)
}

// A node still catches up if its disk needs more than a second to store a snapshot.
func TestSlowSnapshotDoesNotTimeOut(t *testing.T) {
	t.Parallel()
	a := alone(t, t.TempDir())
	for i := range 100 {
		if _, err := a.Propose(testContext(t), state.Entry{Cmd: &state.PutProgram{
			Namespace: "default", Name: fmt.Sprintf("p%d:1", i), UID: fmt.Sprint(i), Spec: spec.ProgramSpec{Command: []string{strings.Repeat("x", 1000)}},
		}}); err != nil {
			t.Fatal(err)
		}
	}
	a.fill(t, 0, 60) // compaction removes the entries that the other node needs
	a.snapshot(t)
	stream, err := raftstore.Listen("127.0.0.1:0", "")
	if err != nil {
		t.Fatal(err)
	}
	o := options(t.TempDir(), "b")
	o.Stream = slowDisk{stream}
	s, err := raftstore.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	b := run(t, s, o, stream.Addr().String())
	if err := a.AddNonvoter(testContext(t), "b", b.addr); err != nil {
		t.Fatal(err)
	}
	a.fill(t, 60, 5)
	waitIndex(t, b, a.View().Index)
}
