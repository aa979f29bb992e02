package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"supd/supervisor/sys/retry"
)

// transport connects memberlist to the other nodes through a UDP and a TCP socket on the same port. Incoming messages
// must be encrypted with a cluster key and pass the filter in filter.go before memberlist sees them. memberlist encrypts
// outgoing messages itself.
type transport struct {
	addr    netip.AddrPort
	keys    *keys
	dropLog *dropLog
	udp     *net.UDPConn
	tcp     *net.TCPListener
	packets chan *memberlist.Packet
	streams chan net.Conn

	ctx  context.Context // cancelled at shutdown. memberlist's calls have no context
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu   sync.Mutex // guards open
	open map[net.Conn]struct{}
	end  func() error
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

const (
	streamTimeout = 2 * time.Second
	maxStreams    = 128
	maxPacket     = 65536
	readBuffer    = 2 << 20
)

// bind opens both sockets on the same port.
func bind(addr string, log *slog.Logger) (*transport, error) {
	k, err := newKeys()
	if err != nil {
		return nil, err
	}
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("invalid gossip listen address %q: expected IP:port: %w", addr, err)
	}

	// If the kernel chooses the UDP port, the same TCP port may be in use, so several ports are tried.
	for range 32 {
		udp, uerr := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
		if uerr != nil {
			return nil, fmt.Errorf("cannot listen for gossip: %w", uerr)
		}
		port := netip.MustParseAddrPort(udp.LocalAddr().String()).Port()
		full := netip.AddrPortFrom(at.Addr(), port)
		tcp, terr := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(full))
		if terr == nil {
			t := newTransport(full, udp, tcp)
			t.keys, t.dropLog = k, newDropLog(log)
			return t, nil
		}
		err = errors.Join(terr, udp.Close())
		if at.Port() != 0 {
			break
		}
	}
	return nil, fmt.Errorf("cannot listen for gossip: %w", err)
}

func newTransport(addr netip.AddrPort, udp *net.UDPConn, tcp *net.TCPListener) *transport {
	t := &transport{
		addr: addr, udp: udp, tcp: tcp,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
		open: map[net.Conn]struct{}{},
	}
	t.ctx, t.stop = context.WithCancel(context.Background())
	t.end = sync.OnceValue(t.shutdown)
	return t
}

// start starts the readers. Failing to enlarge the read buffer is not an error, because it only risks packet loss.
func (t *transport) start() {
	_ = t.udp.SetReadBuffer(readBuffer)
	t.wg.Go(t.readPackets)
	t.wg.Go(t.acceptStreams)
}

// Shutdown closes the sockets and all connections, and waits for the readers.
func (t *transport) Shutdown() error { return t.end() }

func (t *transport) shutdown() error {
	t.stop()
	err := errors.Join(t.udp.Close(), t.tcp.Close())
	t.mu.Lock()
	for c := range t.open {
		_ = c.Close() // the connection is being aborted anyway
	}
	t.mu.Unlock()
	t.wg.Wait()
	return err
}

func (t *transport) readPackets() {
	buf := make([]byte, maxPacket)
	for {
		n, from, err := t.udp.ReadFrom(buf)
		now := time.Now()
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			continue // the kernel is reporting an error from an earlier send
		}

		plain, err := t.keys.open(buf[:n], nil)
		if err != nil {
			t.dropLog.dropped(from, err, now)
			continue
		}
		if !packetOK(plain, 0) {
			continue
		}

		p := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: from, Timestamp: now}
		select {
		case t.packets <- p:
		case <-t.ctx.Done():
			return
		}
	}
}

func (t *transport) acceptStreams() {
	for {
		c, err := t.tcp.Accept()
		if err != nil {
			if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			if !retry.Pause(t.ctx, 100*time.Millisecond) { // most likely out of file descriptors
				return
			}
			continue
		}

		conn, ok := t.track(c)
		if !ok {
			continue
		}
		select {
		case t.streams <- conn:
		case <-t.ctx.Done():
			_ = conn.Close()
			return
		}
	}
}

// track wraps a connection in the filter and records it until it is closed. It accepts at most maxStreams connections.
func (t *transport) track(c net.Conn) (net.Conn, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil || len(t.open) >= maxStreams {
		_ = c.Close()
		return nil, false
	}
	t.open[c] = struct{}{}
	return &stream{Conn: c, keys: t.keys, dropLog: t.dropLog, done: func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.open, c)
	}}, true
}

// allowed keeps a node on loopback from sending elsewhere, which a packet could cause by naming a reply address.
func (t *transport) allowed(addr string) error {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return fmt.Errorf("cannot gossip with %q: %w", addr, err)
	}
	if t.addr.Addr().IsLoopback() && !to.Addr().IsLoopback() {
		return fmt.Errorf("cannot gossip with %s: this node listens only on a loopback address", addr)
	}
	return nil
}

// FinalAdvertiseAddr returns the configured address.
func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	parsed := net.ParseIP(ip)
	if parsed == nil {
		return nil, 0, fmt.Errorf("cannot advertise %q for gossip", ip)
	}
	if v4 := parsed.To4(); v4 != nil {
		parsed = v4
	}
	return parsed, port, nil
}

// WriteTo sends one packet.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	if err := t.allowed(addr); err != nil {
		return time.Time{}, err
	}
	_, err := t.udp.WriteToUDPAddrPort(b, netip.MustParseAddrPort(addr))
	return time.Now(), err
}

// WriteToAddress is WriteTo.
func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

// DialTimeout opens a connection.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if err := t.allowed(addr); err != nil {
		return nil, err
	}
	d := net.Dialer{Timeout: timeout}
	c, err := d.DialContext(t.ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	conn, ok := t.track(c)
	if !ok {
		return nil, errors.New("cannot open a gossip connection: too many connections, or gossip is shutting down")
	}
	return conn, nil
}

// DialAddressTimeout is DialTimeout.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}

// PacketCh returns the channel of incoming packets.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh returns the channel of incoming connections.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }
