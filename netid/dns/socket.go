package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"supd/netid"
	"supd/supervisor/sys/wake"
)

// socket is one address, bound for UDP and TCP.
type socket struct {
	udp net.PacketConn
	tcp net.Listener

	// These are set by serve. err is why serving stopped, and may be read once done is closed.
	stop context.CancelFunc
	done chan struct{}
	err  error
}

// listen binds UDP and TCP on the same port.
func listen(at netip.AddrPort) (*socket, error) {
	host := at.Addr().String()
	var err error
	// A port that is free for UDP may be in use for TCP. In that case, try another.
	for range 32 {
		k := &socket{}
		if k.udp, err = netid.Listener(host).ListenPacket(context.Background(), "udp", at.String()); err != nil {
			break
		}
		if k.tcp, err = netid.Listener(host).Listen(context.Background(), "tcp", net.JoinHostPort(host, strconv.Itoa(int(k.addr().Port())))); err == nil {
			return k, nil
		}
		err = errors.Join(err, k.udp.Close())
		if at.Port() != 0 {
			break
		}
	}
	return nil, err
}

func (k *socket) addr() netip.AddrPort {
	udp, _ := k.udp.LocalAddr().(*net.UDPAddr) // nil gives an invalid address, which matches no listener
	return udp.AddrPort()
}

// serve answers questions in the background until ctx ends, close is called or the socket fails. It then signals ended.
func (k *socket) serve(ctx context.Context, s *Server, ended chan<- struct{}) {
	ctx, k.stop = context.WithCancel(ctx)
	k.done = make(chan struct{})
	g, ctx := errgroup.WithContext(ctx)
	h := handler{Server: s, ctx: ctx}
	runServer(ctx, g, &dns.Server{PacketConn: k.udp, Handler: h, UDPSize: 4096, ReadTimeout: time.Hour}) // an idle server wakes at each timeout
	runServer(ctx, g, &dns.Server{Listener: k.tcp, Handler: h})
	go func() { // close waits for it
		k.err = g.Wait()
		close(k.done)
		wake.Up(ended)
	}()
}

// ended reports whether the socket was served and no longer is.
func (k *socket) ended() bool {
	select {
	case <-k.done:
		return true
	default:
		return false
	}
}

// close stops serving and closes this process's descriptors.
func (k *socket) close() error {
	if k.done != nil {
		k.stop()
		<-k.done
	}
	var errs []error
	for _, err := range []error{k.udp.Close(), k.tcp.Close()} {
		if !errors.Is(err, net.ErrClosed) { // the library closes what it has served
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// runServer runs one of the library's servers until ctx ends.
func runServer(ctx context.Context, g *errgroup.Group, srv *dns.Server) {
	started, ended := make(chan struct{}), make(chan struct{})
	srv.NotifyStartedFunc = func() { close(started) }
	g.Go(func() error {
		defer close(ended)
		return srv.ActivateAndServe()
	})
	g.Go(func() error {
		select {
		case <-started:
		case <-ended:
			return nil
		}
		select {
		case <-ctx.Done():
			return srv.Shutdown()
		case <-ended:
			return nil
		}
	})
}

// Descriptors are the file descriptors of a Server's sockets, UDP and then TCP for each address. While any process has
// them open, the addresses stay bound and the kernel queues questions. They are not os.Files, because the runtime would
// poll those and wake up for each question that another process answers.
type Descriptors []int

// Close closes the descriptors.
func (d Descriptors) Close() {
	for _, fd := range d {
		_ = unix.Close(fd) // a socket has nothing to flush
	}
}

// descriptors appends copies of the socket's descriptors to d. On error, the result includes the copies so far.
func (k *socket) descriptors(d Descriptors) (Descriptors, error) {
	for _, c := range []any{k.udp, k.tcp} {
		conn, ok := c.(syscall.Conn)
		if !ok {
			return d, fmt.Errorf("%T has no file descriptor", c)
		}
		raw, err := conn.SyscallConn()
		if err != nil {
			return d, err
		}
		var copied int
		var dupErr error
		err = raw.Control(func(fd uintptr) { copied, dupErr = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
		if err := errors.Join(err, dupErr); err != nil {
			return d, err
		}
		d = append(d, copied)
	}
	return d, nil
}

// socketOf returns a socket with its own copies of two descriptors.
func socketOf(udp, tcp int) (k *socket, err error) {
	k = &socket{}
	if k.udp, err = openCopy(udp, net.FilePacketConn); err != nil {
		return nil, err
	}
	if k.tcp, err = openCopy(tcp, net.FileListener); err != nil {
		return nil, errors.Join(err, k.udp.Close())
	}
	return k, nil
}

// openCopy calls open with a temporary File for fd, which stays open.
func openCopy[T any](fd int, open func(*os.File) (T, error)) (conn T, err error) {
	copied, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return conn, err
	}
	f := os.NewFile(uintptr(copied), "DNS socket")
	defer f.Close()
	return open(f)
}
