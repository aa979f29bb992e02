package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"supd/supervisor/spec"
)

// Session is a command that is running in a member. Several goroutines may send input, but only one may call Copy.
type Session struct {
	conn   io.ReadWriteCloser
	reader *bufio.Reader

	mu sync.Mutex // guards writing
}

// Exec runs a command in a member and returns once it has started. ctx applies to the whole session. The caller must
// close the session, which terminates the command if it is still running.
func (c *Client) Exec(ctx context.Context, ns, member string, o ExecOptions) (*Session, error) {
	conn, err := c.session(ctx, call{method: http.MethodPost, path: Members.ObjectPath(ns, member) + "/exec", body: o})
	if err != nil && !o.Command.IsText() && strings.Contains(err.Error(), "cannot unmarshal object") {
		return nil, spec.Errorf(spec.CodeRefused, "cannot pass an argument that is not valid UTF-8. "+
			"Upgrade supd on this node and on the node that runs member %s", member)
	}
	if err != nil {
		return nil, err
	}
	return &Session{conn: conn, reader: bufio.NewReader(conn)}, nil
}

// NodeExec runs a command on the member's node on behalf of the user who, and returns the raw connection.
func (c *Client) NodeExec(ctx context.Context, ns, member string, o ExecOptions, node, who string) (io.ReadWriteCloser, error) {
	q := url.Values{"namespace": {ns}, "member": {member}}
	head := http.Header{HeaderForwarded: {node}, HeaderWho: {who}}
	return c.session(ctx, call{method: http.MethodPost, path: "/v1/internal/exec", query: q, body: o, head: head})
}

// session is like upgrade, but closes the connection when ctx is done or the daemon hangs.
func (c *Client) session(ctx context.Context, k call) (io.ReadWriteCloser, error) {
	if err := c.Ping(ctx); err != nil {
		return nil, err
	}
	quiet := c.watchSilence(ctx, sessionPings)
	conn, err := c.upgrade(quiet.ctx, k)
	if err != nil {
		defer quiet.stop()
		return nil, quiet.note(0, err)
	}
	closeOnce := sync.OnceValue(conn.Close)
	context.AfterFunc(quiet.ctx, func() { _ = closeOnce() }) // pending reads then fail
	return &sessionConn{conn, closeOnce, quiet}, nil
}

type sessionConn struct {
	io.ReadWriter
	close func() error
	quiet *silence
}

func (s *sessionConn) Read(p []byte) (int, error) {
	n, err := s.ReadWriter.Read(p)
	return n, s.quiet.note(n, err)
}

func (s *sessionConn) Close() error {
	s.quiet.stop()
	return s.close()
}

// upgrade sends a call and takes over its connection. It never retries, because the command may have run.
func (c *Client) upgrade(ctx context.Context, k call) (io.ReadWriteCloser, error) {
	req, err := c.newRequest(ctx, k)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", ExecProtocol)
	c.authorize(req)

	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.transportError(k, err)
	}
	if conn, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return conn, nil
	}

	// The daemon did not upgrade the connection, so the body should hold an error.
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, c.transportError(k, err)
	}
	if resp.StatusCode < 300 {
		return nil, spec.Errorf(spec.CodeInternal, "%s returned HTTP status %d instead of upgrading the connection", c.addr, resp.StatusCode)
	}
	return nil, decodeError(c.addr, resp.StatusCode, text)
}

// Stdin sends input to the command.
func (s *Session) Stdin(b []byte) error {
	for len(b) > 0 {
		n := min(len(b), MaxFrame)
		if err := s.send(Frame{FrameStdin, b[:n]}); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// CloseStdin signals the end of input to the command.
func (s *Session) CloseStdin() error { return s.send(Frame{Kind: FrameStdinEnd}) }

// Resize sets the size of the command's terminal.
func (s *Session) Resize(rows, cols uint16) error { return s.send(resizeFrame(rows, cols)) }

func (s *Session) send(f Frame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return WriteFrame(s.conn, f)
}

// Copy copies the command's output until the command exits, and returns its result.
func (s *Session) Copy(stdout, stderr io.Writer) (ExecResult, error) {
	for {
		f, err := ReadFrame(s.reader)
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = errors.New("the connection was closed")
			}
			return ExecResult{}, spec.Errorf(spec.CodeNoLeader, "the session was interrupted: %v. The command is terminated when its session ends", err)
		}

		switch f.Kind {
		case FrameStdout:
			_, err = stdout.Write(f.Data)
		case FrameStderr:
			_, err = stderr.Write(f.Data)
		case FrameExit:
			var res ExecResult
			if err := json.Unmarshal(f.Data, &res); err != nil {
				return res, spec.Errorf(spec.CodeInternal, "cannot read the command's exit status: %v", err)
			}
			return res, nil
		case FrameError:
			return ExecResult{}, decodeError("the daemon", http.StatusInternalServerError, f.Data)
		case FrameStdin, FrameStdinEnd, FrameResize: // only clients send these
		}
		if err != nil {
			return ExecResult{}, fmt.Errorf("cannot write the command's output: %w", err)
		}
	}
}

// Close ends the session.
func (s *Session) Close() error {
	return s.conn.Close()
}
