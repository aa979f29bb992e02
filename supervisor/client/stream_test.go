package client_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// hanging is a daemon that hangs on demand. Its connections stay open, but it sends nothing.
type hanging struct {
	hangs     atomic.Bool
	afterPing atomic.Bool  // the daemon hangs after its next response
	asked     atomic.Int64 // requests that hang
}

func (h *hanging) RoundTrip(r *http.Request) (*http.Response, error) {
	if h.hangs.Load() {
		h.asked.Add(1)
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	if h.afterPing.Swap(false) {
		h.hangs.Store(true)
	}
	resp := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Request: r, Body: io.NopCloser(strings.NewReader("{}"))}
	if r.URL.Path != "/healthz" {
		resp.Body = silent{r.Context()}
	}
	if r.Header.Get("Upgrade") != "" {
		resp.StatusCode = http.StatusSwitchingProtocols
	}
	return resp, nil
}

// silent is a response body that stays open and never delivers data.
type silent struct{ ctx context.Context }

func (s silent) Read([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

func (silent) Write(p []byte) (int, error) { return len(p), nil }

func (silent) Close() error { return nil }

// A request without a timeout fails if the daemon hangs, whether before or during the response. If the daemon is only idle,
// the client keeps waiting.
func TestHangingDaemon(t *testing.T) {
	t.Parallel()
	logs := func(ctx context.Context, c *client.Client) (io.Closer, func() error, error) {
		body, err := c.Logs(ctx, "default", "web-0", client.LogOptions{Follow: true, Tail: -1})
		return body, func() error { _, err := io.Copy(io.Discard, body); return err }, err
	}
	watch := func(ctx context.Context, c *client.Client) (io.Closer, func() error, error) {
		w, err := c.Watch(ctx, client.Members, "", 0, client.ReadOptions{})
		return closer{w}, func() error { _, err := w.Next(); return err }, err
	}
	exec := func(ctx context.Context, c *client.Client) (io.Closer, func() error, error) {
		s, err := c.Exec(ctx, "default", "web-0", client.ExecOptions{Command: []string{"true"}})
		return s, func() error { _, err := s.Copy(io.Discard, io.Discard); return err }, err
	}
	for what, open := range map[string]func(context.Context, *client.Client) (io.Closer, func() error, error){"logs": logs, "a watch": watch, "exec": exec} {
		synctest.Test(t, func(t *testing.T) {
			h := &hanging{}
			c, err := client.New("http://127.0.0.1:1", client.Options{Transport: h, RequestTimeout: 5 * time.Second})
			if err != nil {
				t.Fatal(err)
			}
			h.hangs.Store(true)
			began := time.Now()
			if _, _, err := open(t.Context(), c); spec.CodeOf(err) != spec.CodeNoLeader || !strings.Contains(err.Error(), "did not respond within 5s") {
				t.Errorf("%s: the daemon hangs from the start: got %v, want a timeout", what, err)
			}
			if took := time.Since(began); took != 5*time.Second || h.asked.Load() != 1 {
				t.Errorf("%s: failed after %v and %d requests, want 5s and 1 request", what, took, h.asked.Load())
			}
			h.hangs.Store(false)
			h.afterPing.Store(true)
			if _, _, err := open(t.Context(), c); spec.CodeOf(err) != spec.CodeNoLeader {
				t.Errorf("%s: the daemon hangs after the ping: got %v, want NoLeader", what, err)
			}
			h.hangs.Store(false)
			began = time.Now()
			stream, read, err := open(t.Context(), c)
			if err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(10*time.Minute, func() { h.hangs.Store(true) })
			if err := read(); spec.CodeOf(err) != spec.CodeNoLeader || !strings.Contains(err.Error(), "did not respond within 5s") {
				t.Errorf("%s: the daemon hangs during the stream: got %v, want a timeout", what, err)
			}
			if took := time.Since(began); took < 10*time.Minute || took > 12*time.Minute {
				t.Errorf("%s: the stream failed after %v, want 10 to 12 minutes", what, took)
			}
			if err := stream.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// closer adapts a Watcher to io.Closer.
type closer struct{ w *client.Watcher }

func (c closer) Close() error { c.w.Close(); return nil }
