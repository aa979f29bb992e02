package wire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// Caller is a manager's end of a connection. It is safe for concurrent use.
type Caller struct {
	mu   sync.Mutex // guards writes to conn
	conn net.Conn
}

// Handler runs a command and returns its exit status. ctx ends when the caller disconnects.
type Handler func(ctx context.Context, request Request, caller *Caller) int

// Answer serves the request on a connection, and closes the connection. It fails only if there is no valid request.
func Answer(ctx context.Context, conn net.Conn, handle Handler) error {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer conn.Close()

	var line requestLine
	conn.SetReadDeadline(time.Now().Add(transferLimit))
	if err := json.NewDecoder(io.LimitReader(conn, maxLine)).Decode(&line); err != nil {
		return fmt.Errorf("cannot read a request: %w", err)
	}
	conn.SetReadDeadline(time.Time{})

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	caller := &Caller{conn: conn}
	helpers.Go(func() { caller.pulse(cancel) })

	request := Request{Command: line.Command, Env: strings.Split(string(line.Env), "\x00"), Input: line.Input}
	exit := handle(ctx, request, caller)
	_ = caller.send(replyLine{Exit: &exit}) // a caller that has gone needs no status
	return nil
}

// pulse sends a line in each period, and calls gone when the connection has closed.
func (c *Caller) pulse(gone func()) {
	defer gone()
	var rest [16]byte // the line break after the request
	for {
		c.conn.SetReadDeadline(time.Now().Add(pulsePeriod))
		_, err := c.conn.Read(rest[:])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = c.Confirm()
		}
		if err != nil {
			return
		}
	}
}

// Confirm fails if the caller has disconnected. Unlike the handler's context, it never lags.
func (c *Caller) Confirm() error { return c.send(replyLine{}) }

// Stdout returns the caller's standard output.
func (c *Caller) Stdout() io.Writer {
	return writer(func(p []byte) error { return c.send(replyLine{Stdout: p}) })
}

// Stderr returns the caller's standard error.
func (c *Caller) Stderr() io.Writer {
	return writer(func(p []byte) error { return c.send(replyLine{Stderr: p}) })
}

func (c *Caller) send(line replyLine) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conn.SetWriteDeadline(time.Now().Add(transferLimit))
	return json.NewEncoder(c.conn).Encode(line)
}

type writer func([]byte) error

func (w writer) Write(p []byte) (int, error) {
	if err := w(p); err != nil {
		return 0, err
	}
	return len(p), nil
}
