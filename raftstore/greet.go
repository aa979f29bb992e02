package raftstore

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// Raft obeys any sender with a higher term, and identifies servers only by address. If a node of another cluster reuses
// an address, it would follow the wrong leader and overwrite its log. So the accepting server must present a certificate
// for the intended ID, and every connection begins with a line that names that server and its cluster. A connection that
// is intended for another server is rejected.

const (
	greetWord   = "supd-raft/1"
	maxGreeting = 512 // maximum line length in bytes
)

// errWrongServer rejects a connection that is intended for a different server.
var errWrongServer = errors.New("the connection is intended for another server")

// greeter adds TLS to connections. It sends the greeting when dialing, and requires it when accepting.
type greeter struct {
	raft.StreamLayer
	store   *Store
	limiter *handshakeLimiter
}

// Dial connects to the server that has this address in the membership.
func (g greeter) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	select {
	case <-g.store.started: // Raft may dial before NewRaft has returned
	case <-ctx.Done():
		return nil, fmt.Errorf("cannot connect to %s: Raft has not started", addr)
	}

	id := raft.ServerID("")
	for _, srv := range g.store.raft.GetConfiguration().Configuration().Servers {
		if srv.Address == addr {
			id = srv.ID
		}
	}
	if id == "" {
		return nil, fmt.Errorf("cannot connect to %s: no server in the Raft membership has this address", addr)
	}

	if g.store.opts.Resolve != nil {
		if now := g.store.opts.Resolve(string(id)); now != "" {
			addr = raft.ServerAddress(now)
		}
	}
	c, err := g.greet(ctx, addr, id, timeout)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to %s at %s: %w", id, addr, err)
	}
	return c, nil
}

// greet connects, verifies the server's ID, and sends the greeting and the introduction, all within ctx.
func (g greeter) greet(ctx context.Context, addr raft.ServerAddress, id raft.ServerID, timeout time.Duration) (net.Conn, error) {
	raw, err := g.StreamLayer.Dial(addr, timeout)
	if err != nil {
		return nil, err
	}
	c, err := g.store.secure(ctx, raw, string(id))
	if err != nil {
		return nil, err
	}

	deadline, _ := ctx.Deadline()
	err = c.SetDeadline(deadline)
	if err == nil {
		_, err = fmt.Fprintf(c, "%s %s %s %s\n", greetWord, id, g.store.View().Cluster.ID, g.store.View().Cluster.Recovered)
	}
	if err == nil && c.introduced() {
		err = g.store.introduceTo(c, string(id))
	}
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Accept returns the next connection. Its first Read does the handshake and reads the greeting, so that a slow peer
// does not block others.
func (g greeter) Accept() (net.Conn, error) {
	for {
		c, err := g.StreamLayer.Accept()
		if err != nil {
			return nil, err
		}
		if waiting, _ := g.store.disk.delays(); waiting >= refuseAfter {
			_ = c.Close() // nothing was written to it
			continue
		}
		leave, ok := g.limiter.enter(c.RemoteAddr())
		if !ok {
			g.limiter.refused(c.RemoteAddr(), errors.New("too many unauthenticated connections"))
			_ = c.Close() // nothing was written to it
			continue
		}
		tc := tls.Server(c, withIntroduction(g.store.opts.TLS.Server))
		sc := &secured{tc, c, g.store.recheck}
		return &greeted{
			Conn:      sc,
			raw:       c,
			checkPeer: sc.checkPeer,
			handshake: tc.HandshakeContext,
			store:     g.store,
			limiter:   g.limiter,
			leave:     leave,
			in:        bufio.NewReaderSize(tc, maxGreeting),
		}, nil
	}
}

// greeted is an accepted connection. One goroutine reads it.
type greeted struct {
	net.Conn  // TLS
	raw       net.Conn
	handshake func(context.Context) error
	checkPeer func() error
	store     *Store
	limiter   *handshakeLimiter
	leave     func()
	in        *bufio.Reader
	read      bool
	cluster   string // the peer's cluster ID, or "" if it had none yet
	recovered string // the peer's Cluster.Recovered
}

// Close closes the connection.
func (g *greeted) Close() error {
	g.leave()
	return g.Conn.Close()
}

// Read reads what follows the greeting. It compares the cluster on every call, because this node may have joined one
// since the greeting.
func (g *greeted) Read(b []byte) (int, error) {
	if !g.read {
		if err := g.enter(); err != nil {
			if !isClosed(g.store.stopped) && !errors.Is(err, io.EOF) { // a peer that sent nothing only probed the port
				g.limiter.refused(g.RemoteAddr(), err)
			}
			return 0, err
		}
		g.read = true
	}

	if own := g.store.View().Cluster.ID; own != "" && g.cluster != "" && own != g.cluster {
		g.store.log.Warn("rejected Raft messages from a server in another cluster", "cluster", g.cluster)
		return 0, errWrongServer
	}

	// A log that still has the cluster's first entry has seen no recovery, even if a crash has left the View empty.
	if own := g.store.View().Cluster; g.cluster != "" && g.cluster == cmp.Or(own.ID, g.store.founded) && g.recovered != own.Recovered {
		g.store.divergedAt.Store(new(time.Now()))
		if _, logged := g.store.divergedLogged.LoadOrStore(g.recovered, true); !logged {
			g.store.log.Error("rejected Raft messages from a node whose log has diverged from this node's Raft log because of a manual recovery. "+
				"On the node whose log you want to discard, stop supd, run supd recover --rejoin, and start supd again",
				"own", own.Recovered, "other", g.recovered)
		}
		return 0, errWrongServer
	}

	n, err := g.in.Read(b)
	if distrusted := g.checkPeer(); distrusted != nil { // checked after the read, which may have blocked for a long time
		return 0, distrusted
	}
	return n, err
}

// divergedShown is longer than the interval between a leader's attempts to reach a server.
const divergedShown = time.Minute

// Diverged reports whether this server is without a leader because it refuses peers whose log has a different recovery
// in its history.
func (s *Store) Diverged() bool {
	at := s.divergedAt.Load()
	leader, _ := s.Leader()
	return at != nil && time.Since(*at) < divergedShown && leader == ""
}

// enter performs the TLS handshake and reads the greeting, within handshakeTimeout.
func (g *greeted) enter() error {
	defer g.leave()
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	if err := g.raw.SetDeadline(deadline); err != nil {
		return err
	}

	if err := g.handshake(ctx); err != nil {
		return fmt.Errorf("TLS handshake failed: %w", err)
	}
	line, err := g.in.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("cannot read the greeting: %w", err)
	}
	f, err := parseGreeting(string(line))
	if err != nil {
		return err
	}
	if f.id != g.store.opts.ID {
		return fmt.Errorf("%w (%s in cluster %q). "+
			"This node's address previously belonged to another node, or two nodes are using it", errWrongServer, f.id, f.cluster)
	}

	g.cluster, g.recovered = f.cluster, f.recovered
	if c, ok := g.Conn.(*secured); ok && c.introduced() {
		if err := g.store.answerIntroduction(c, g.in); err != nil {
			return err
		}
	}
	return g.raw.SetDeadline(time.Time{})
}

// greeting is the first line of a connection.
type greeting struct{ id, cluster, recovered string }

// parseGreeting parses a line, including its newline.
func parseGreeting(line string) (greeting, error) {
	f := strings.Split(strings.TrimSuffix(line, "\n"), " ")
	if len(f) < 3 || len(f) > 4 || f[0] != greetWord || f[1] == "" {
		return greeting{}, fmt.Errorf("unknown greeting %.40q", line)
	}
	f = append(f, "")
	return greeting{f[1], f[2], f[3]}, nil
}
