package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// Session is a command that is running in a member on this node.
type Session interface {
	// Files returns the command's standard streams. stdin is nil if the command reads nothing. With a terminal, stderr
	// is nil and the other two are one file.
	Files() (stdin, stdout, stderr *os.File)
	Resize(rows, cols uint16) error
	// Wait returns the command's exit status. After Hangup it returns an error.
	Wait() (api.ExecResult, error)
	// Hangup terminates the command. It may be called at any time and more than once.
	Hangup()
	// Close ends the session and closes its files.
	Close()
}

// exec runs a command in a member, either locally or through the member's node.
func (s *Server) exec(w http.ResponseWriter, r *http.Request) error {
	o, err := execOptions(r)
	if err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	m, err := s.memberOf(ns, name, &o.Process)
	if err != nil {
		return err
	}
	v := s.opts.Store.View()
	if err := policy.MayEnter(v, v.Set(ns, m.Set), authorOf(r)); err != nil {
		return err
	}

	if m.Node == s.opts.Node {
		return s.serveExec(w, r, ns, name, o)
	}
	if m.Node == "" {
		return refused("NotRunning", "cannot run %s in member %s: the member is not assigned to a node yet. For details, run: supctl explain %s",
			o.Command[0], name, name)
	}

	c, err := s.nodeClient(m.Node)
	if err != nil {
		return err
	}
	leave, err := s.sessions.enter()
	if err != nil {
		return err
	}
	defer leave()
	owner, err := c.NodeExec(r.Context(), ns, name, o, s.opts.Node, who(r))
	if err != nil {
		if e := asError(err); e.Code == spec.CodeNoLeader {
			return spec.Errorf(spec.CodeNoLeader, "cannot run %s in member %s because node %s is not responding: %v", o.Command[0], name, m.Node, err)
		}
		return err
	}

	conn, in, err := s.hijack(w)
	if err != nil {
		return errors.Join(err, owner.Close())
	}
	s.relay(r.Context(), conn, in, owner)
	return nil
}

// nodeExec runs a command in a member of this node.
func (s *Server) nodeExec(w http.ResponseWriter, r *http.Request) error {
	o, err := execOptions(r)
	if err != nil {
		return err
	}
	q := r.URL.Query()
	return s.serveExec(w, r, q.Get("namespace"), q.Get("member"), o)
}

func execOptions(r *http.Request) (api.ExecOptions, error) {
	var o api.ExecOptions
	if !strings.EqualFold(r.Header.Get("Upgrade"), api.ExecProtocol) {
		return o, spec.Errorf(spec.CodeInvalid, "exec requires a connection upgrade. Send the headers Connection: Upgrade and Upgrade: %s", api.ExecProtocol)
	}
	if err := decode(r, &o); err != nil {
		return o, err
	}
	switch {
	case len(o.Command) == 0 || o.Command[0] == "":
		return o, spec.Errorf(spec.CodeInvalid, "a command is required")
	case o.Copy && (o.TTY || (o.Command[0] != "pack" && o.Command[0] != "unpack")):
		return o, spec.Errorf(spec.CodeInvalid, "a copy request must use the command pack or unpack, and cannot use a terminal")
	}
	return o, nil
}

// serveExec runs a command on this node and serves its client until the command exits.
func (s *Server) serveExec(w http.ResponseWriter, r *http.Request, ns, member string, o api.ExecOptions) error {
	leave, err := s.sessions.enter()
	if err != nil {
		return err
	}
	defer leave()

	x, err := s.opts.Agent.Exec(r.Context(), ns, member, o)
	if err != nil {
		return err
	}
	defer x.Close()

	// Arguments may hold secrets.
	s.log.Info("started a command in a member", "who", who(r), "member", ns+"/"+member, "process", o.Process, "command", o.Command[0], "tty", o.TTY)

	conn, in, err := s.hijack(w)
	if err != nil {
		return err
	}
	e := &execution{session: x, conn: conn, tty: o.TTY}
	e.run(r.Context(), s.ending, in)
	return nil
}

// hijack takes over the connection from net/http. After that, no error response can be sent.
func (s *Server) hijack(w http.ResponseWriter) (net.Conn, io.Reader, error) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, nil, spec.Errorf(spec.CodeInternal, "cannot upgrade the connection: %v", err)
	}
	_, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+api.ExecProtocol+"\r\n\r\n")
	if err != nil {
		s.log.Debug("client disconnected", "err", err) // the first read reports it too
	}
	return conn, rw.Reader, nil
}

// relay copies between a client and the member's node until either hangs up. If the client's access ends first, the
// client gets an error frame.
func (s *Server) relay(ctx context.Context, conn net.Conn, in io.Reader, owner io.ReadWriteCloser) {
	end := sync.OnceFunc(func() {
		_, _ = conn.Close(), owner.Close() // both are discarded, so errors do not matter
	})

	var wg sync.WaitGroup
	stop := make(chan struct{})
	wg.Go(func() {
		untilHangup(ctx, s.ending, conn, stop)
		if accessEnded(ctx) == nil {
			end()
			return
		}
		setLingerDeadline(conn)
		_ = owner.Close() // the client gets the reason below
	})

	inputDone := make(chan struct{})
	wg.Go(func() {
		defer close(inputDone)
		_, _ = io.Copy(owner, in)
		if accessEnded(ctx) != nil {
			_, _ = io.Copy(io.Discard, in) // until the client has read the error frame and closes
		}
		end()
	})

	if !copyFrames(conn, owner) { // returns when the session ends
		if why := accessEnded(ctx); why != nil && client.WriteFrame(conn, errorFrame(why)) == nil {
			<-inputDone
		}
	}

	close(stop)
	end()
	wg.Wait()
}

// copyFrames copies frames until there are no more, and reports whether the final one (exit or error) was among them.
func copyFrames(to io.Writer, from io.Reader) (last bool) {
	r := bufio.NewReader(from)
	for {
		f, err := client.ReadFrame(r)
		if err != nil || client.WriteFrame(to, f) != nil {
			return last
		}
		last = last || f.Kind == client.FrameExit || f.Kind == client.FrameError
	}
}

// setLingerDeadline bounds how long the client may take to read the final frame and close. Closing first, with input
// unread, would reset the connection and lose that frame.
func setLingerDeadline(conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(linger)) // a closed connection needs no deadline
}

func errorFrame(e *spec.Error) client.Frame {
	return client.Frame{Kind: client.FrameError, Data: client.MarshalError(e)}
}

// hangupPoll is how often a connection is checked for a hang-up. Reading would not notice one while the command has not
// consumed earlier input.
const hangupPoll = time.Second

// untilHangup returns when the client disconnects, the server shuts down, or stop is closed.
func untilHangup(ctx context.Context, ending <-chan struct{}, conn net.Conn, stop <-chan struct{}) {
	t := time.NewTicker(hangupPoll)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ending:
			return
		case <-stop:
			return
		case <-t.C:
		}
		if hungUp(conn) {
			return
		}
	}
}

// hungUp asks the kernel whether the other end was closed, even if there is still unread data.
func hungUp(conn net.Conn) bool {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return true
	}

	p := []unix.PollFd{{Events: unix.POLLRDHUP}}
	err = raw.Control(func(fd uintptr) {
		p[0].Fd = int32(fd)
		if _, perr := unix.Poll(p, 0); perr != nil { // interrupted, so leave it to the next poll
			p[0].Revents = 0
		}
	})
	return err != nil || p[0].Revents != 0
}

// execution is a session with its client.
type execution struct {
	session Session
	conn    net.Conn
	tty     bool

	mu sync.Mutex // guards writing to conn
}

// drainOutput is how long to wait for output after the command and its children have exited. Only without cgroups can
// another process still hold the output open.
const drainOutput = 200 * time.Millisecond

// linger is how long a client may take to close the connection after the final frame.
const linger = 5 * time.Second

// run returns when the session has ended and all its goroutines have exited.
func (e *execution) run(ctx context.Context, ending <-chan struct{}, in io.Reader) {
	stdin, stdout, stderr := e.session.Files()
	end := sync.OnceFunc(func() {
		e.session.Hangup()
		_ = e.conn.Close() // the connection is discarded
	})

	stop := make(chan struct{})
	var wg, outs sync.WaitGroup
	wg.Go(func() {
		untilHangup(ctx, ending, e.conn, stop)
		if accessEnded(ctx) == nil {
			end()
			return
		}
		setLingerDeadline(e.conn)
		e.session.Hangup() // the client gets the reason below
	})

	inputDone := make(chan struct{})
	wg.Go(func() { defer close(inputDone); e.input(in, stdin) })
	wg.Go(func() { <-inputDone; end() })

	exited := make(chan struct{})
	outs.Go(func() { e.output(client.FrameStdout, stdout, exited, end) })
	if stderr != nil {
		outs.Go(func() { e.output(client.FrameStderr, stderr, exited, end) })
	}

	res, err := e.session.Wait()
	close(exited)
	for _, f := range []*os.File{stdout, stderr} {
		if f != nil {
			_ = f.SetReadDeadline(time.Now().Add(drainOutput)) // also applies to a pending read
		}
	}
	outs.Wait()

	if stdin != nil {
		_ = stdin.SetWriteDeadline(time.Unix(1, 0)) // unblock a write that the command will never read
	}

	if ended := accessEnded(ctx); ended != nil && err != nil {
		err = ended
	}
	e.sendResult(res, err)
	setLingerDeadline(e.conn)
	<-inputDone
	close(stop)
	end()
	wg.Wait()
}

// sendResult sends the command's exit status to the client.
func (e *execution) sendResult(res api.ExecResult, err error) {
	f := client.Frame{Kind: client.FrameExit}
	if err == nil {
		f.Data, err = json.Marshal(res)
	}
	if err != nil {
		f = errorFrame(asError(err))
	}
	_ = e.send(f) // fails only if the client has disconnected
}

func (e *execution) send(f client.Frame) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return client.WriteFrame(e.conn, f)
}

// output forwards the command's output. A client that reads slowly makes the command wait.
func (e *execution) output(kind client.FrameKind, from *os.File, exited <-chan struct{}, end func()) {
	buf := make([]byte, 32<<10)
	for {
		select {
		case <-exited:
			_ = from.SetReadDeadline(time.Now().Add(drainOutput)) // pipes and terminals have deadlines
		default:
		}
		n, err := from.Read(buf)
		if n > 0 {
			if e.send(client.Frame{Kind: kind, Data: buf[:n]}) != nil {
				end()
				return
			}
		}
		if err != nil { // the end: EOF of a pipe, EIO of a terminal
			return
		}
	}
}

// endOfInput is the terminal's EOF character.
const endOfInput = "\x04"

// input handles the client's frames until the client hangs up. to may be nil.
func (e *execution) input(in io.Reader, to *os.File) {
	closed := to == nil
	for {
		f, err := client.ReadFrame(in)
		if err != nil {
			return
		}
		switch f.Kind {
		case client.FrameStdin:
			if !closed {
				_, err := to.Write(f.Data)
				closed = err != nil // the command has stopped reading, so discard the rest, as a shell would
			}
		case client.FrameStdinEnd:
			if !closed {
				closed = !e.tty
				e.endInput(to)
			}
		case client.FrameResize:
			if rows, cols, ok := f.Size(); ok {
				_ = e.session.Resize(rows, cols) // fails only if the terminal is gone, which also ends the session
			}
		case client.FrameStdout, client.FrameStderr, client.FrameExit, client.FrameError:
			return // no client sends that
		}
	}
}

func (e *execution) endInput(to *os.File) {
	if e.tty {
		_, _ = to.WriteString(endOfInput) // as above
		return
	}
	_ = to.Close() // nothing is buffered
}
