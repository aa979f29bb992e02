package engine

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"supd/supervisor/keeper"
)

// conn is one client's connection, used by one goroutine.
type conn struct {
	*net.UnixConn
	worker *worker
	in     fileReader
	ahead  []byte // read before the keeper was quiesced or replaced
	reader *bufio.Reader
}

func (k *Keeper) newConn(u *net.UnixConn, ahead []byte) *conn {
	c := &conn{UnixConn: u, ahead: ahead, in: fileReader{conn: u}}
	c.reader = bufio.NewReader(c)
	c.worker = k.quiescer.enter(c)
	return c
}

// Read implements io.Reader. It returns c.ahead first.
func (c *conn) Read(p []byte) (int, error) {
	if len(c.ahead) > 0 {
		n := copy(p, c.ahead)
		c.ahead = c.ahead[n:]
		return n, nil
	}
	return c.in.Read(p)
}

// unread returns line and all bytes that were buffered after it.
func (c *conn) unread(line []byte) []byte {
	more, _ := c.reader.Peek(c.reader.Buffered()) // cannot fail: the bytes are buffered
	b := append([]byte(nil), line...)
	b = append(b, more...)
	return append(b, c.ahead...)
}

// park pauses a connection during an upgrade. If the upgrade succeeds, h is handed over. Otherwise h.Unread is read
// again. It returns false if the keeper is shutting down.
func (k *Keeper) park(c *conn, h handedConn) bool {
	h.conn = c
	ok := k.quiescer.park(c.worker, &h)
	c.ahead = h.Unread
	c.reader.Reset(c)
	return ok
}

// interruptReads makes reads fail from the end of ctx until stop is called.
func (c *conn) interruptReads(ctx context.Context) (stop func()) {
	done := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(done)
		_ = c.SetReadDeadline(time.Unix(1, 0)) // fails only if already closed
	})
	return func() {
		if !cancel() {
			<-done
			_ = c.SetReadDeadline(time.Time{}) // on failure the next read reports the error
		}
	}
}

// readLine reads one request. It returns nil if the client has gone, and the partial line with errQuiesced if ctx has
// ended.
func (c *conn) readLine(ctx context.Context) ([]byte, error) {
	defer c.interruptReads(ctx)()
	var line []byte
	for {
		part, err := c.reader.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case err == nil:
			return line, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return line, errQuiesced
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, nil // closed, by one end or the other
		case len(line) > keeper.MaxLine:
			return nil, fmt.Errorf("the request exceeds the limit of %d bytes", keeper.MaxLine)
		}
	}
}

// watchHangup returns a context that ends with ctx, or when the client hangs up during its call. The caller must call
// leave before it reads the connection again.
func (c *conn) watchHangup(ctx context.Context) (here context.Context, leave func()) {
	here, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() { // ends when leave is called, which waits for it
		defer close(done)
		if _, err := c.reader.Peek(1); err != nil {
			cancel()
		}
	}()
	return here, func() {
		_ = c.SetReadDeadline(time.Unix(1, 0)) // fails only if already closed
		<-done
		cancel()
		_ = c.SetReadDeadline(time.Time{}) // on failure the next read reports the error
	}
}
