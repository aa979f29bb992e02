package standin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"syscall"
	"time"

	"supd/netid/dns"
	"supd/raftstore/state"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/unixsock"
)

// ErrAbsent is returned by Dial if no stand-in is running.
var ErrAbsent = errors.New("the standby DNS server is not running")

// Link is a daemon's connection to the stand-in, which answers DNS as soon as the Link is closed.
type Link struct{ conn *net.UnixConn }

// Dial connects to the stand-in of the daemon whose API is at apiSocket, and returns copies of the sockets that it is
// serving. The stand-in continues to answer until it gets the daemon's sockets.
func Dial(apiSocket string) (*Link, dns.Descriptors, error) {
	conn, err := dial(socketPath(apiSocket))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, nil, ErrAbsent
	}
	if err != nil {
		return nil, nil, fmt.Errorf("cannot connect to the standby DNS server: %w", err)
	}
	var m message
	if err = errors.Join(checkPeer(conn), conn.SetReadDeadline(time.Now().Add(peerTimeout))); err == nil {
		m, err = receive(conn)
	}
	if err = errors.Join(err, conn.SetReadDeadline(time.Time{})); err != nil {
		m.sockets.Close()
		return nil, nil, errors.Join(fmt.Errorf("the standby DNS server is not responding: %w", err), conn.Close())
	}
	return &Link{conn}, m.sockets, nil
}

func dial(path string) (*net.UnixConn, error) {
	short, done, err := unixsock.ShortPath(path)
	if err != nil {
		return nil, err
	}
	defer done()
	return net.DialUnix("unix", nil, &net.UnixAddr{Name: short, Net: "unix"})
}

// Close ends the connection. l may be nil.
func (l *Link) Close() {
	if l != nil {
		_ = l.conn.Close() // all that was sent is already with the peer
	}
}

// Send gives the stand-in the sockets of s and a View to answer from.
func (l *Link) Send(s *dns.Server, v *state.View) error {
	if err := sendSockets(l.conn, s); err != nil {
		return err
	}
	return l.sendView(v)
}

func (l *Link) sendView(v *state.View) error {
	var b bytes.Buffer
	if v != nil {
		if err := v.WriteSnapshot(&b); err != nil {
			return err
		}
	}
	return send(l.conn, message{kind: kindView, body: b.Bytes()})
}

// Feed keeps a stand-in supplied with a daemon's sockets and View.
type Feed struct {
	APISocket string
	Server    *dns.Server
	// View returns the newest View, or nil if the stand-in must not answer. Changed returns a channel that is closed
	// at the next change.
	View    func() *state.View
	Changed func() <-chan struct{}
	// Behind reports whether the View is too old to answer from. The stand-in keeps the one that it has meanwhile.
	Behind func() bool
	// Report is called after each attempt to connect. Its error is nil if the stand-in responds, or if none runs.
	Report func(error)
	Logger *slog.Logger
}

const (
	// redialEvery is how often a Feed looks for a stand-in while it has none.
	redialEvery = 2 * time.Second
	// After sending a View, a Feed rests for restFactor times as long as that took, between minRest and maxRest. So a
	// busy cluster spends about 2% of one core on it.
	restFactor = 50
	minRest    = 100 * time.Millisecond
	maxRest    = 10 * time.Second
)

// Run feeds the stand-in until ctx ends, sends the last View and closes the link. link is the result of an earlier
// Dial, or nil.
func (f Feed) Run(ctx context.Context, link *Link) {
	for {
		if link != nil {
			if err := f.supply(ctx, link); err != nil && ctx.Err() == nil {
				f.Logger.Info("lost the connection to the standby DNS server (supd-names), reconnecting", "err", err)
			}
		}
		if !retry.Pause(ctx, redialEvery) {
			return
		}
		var sockets dns.Descriptors
		var err error
		if link, sockets, err = Dial(f.APISocket); errors.Is(err, ErrAbsent) {
			err = nil
		}
		f.Report(err)
		sockets.Close()
	}
}

// supply sends each change until ctx ends or the link fails, and closes the link.
func (f Feed) supply(ctx context.Context, link *Link) (err error) {
	var readErr error
	gone := make(chan struct{})
	go func() { // the stand-in sends nothing more, so this returns when either end closes
		defer close(gone)
		_, readErr = link.conn.Read(make([]byte, 1))
	}()
	defer func() { link.Close(); <-gone }()

	next := f.Changed()
	changed := next // nil during a rest
	var rested, retry <-chan time.Time
	sendView := func() error {
		if retry = nil; f.Behind() {
			retry = time.After(minRest)
			return nil
		}
		return link.sendView(f.View())
	}
	if err = sendSockets(link.conn, f.Server); err == nil {
		err = sendView()
	}
	for err == nil {
		select {
		case <-ctx.Done():
			return sendView()
		case <-retry:
			err = sendView()
		case <-gone:
			return readErr
		case <-f.Server.Rebound():
			err = sendSockets(link.conn, f.Server)
		case <-changed:
			began := time.Now()
			changed, next = nil, f.Changed()
			err = sendView()
			rested = time.After(min(max(minRest, restFactor*time.Since(began)), maxRest))
		case <-rested:
			changed = next
		}
	}
	return err
}
