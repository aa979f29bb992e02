package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"syscall"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Logs opens a member's log, which the caller must close. ctx applies until then. A followed log ends with a
// *spec.Error if the caller loses access.
func (c *Client) Logs(ctx context.Context, ns, member string, o LogOptions) (io.ReadCloser, error) {
	return c.stream(ctx, Members.ObjectPath(ns, member)+"/logs", o.Query())
}

// stream opens a response of unlimited duration. It is canceled if the daemon stops responding.
func (c *Client) stream(ctx context.Context, path string, q url.Values) (io.ReadCloser, error) {
	if err := c.Ping(ctx); err != nil {
		return nil, err
	}

	quiet := c.watchSilence(ctx, streamPings)
	resp, err := c.send(quiet.ctx, call{method: http.MethodGet, path: path, query: q})
	if err != nil {
		defer quiet.stop()
		return nil, quiet.note(0, err)
	}
	body := &streamBody{resp: resp, addr: c.addr, quiet: quiet}
	lacksTimestamps := q.Has("timestamps") && resp.Header.Get(HeaderTimestamps) == ""
	lacksRedaction := q.Has("redacted") && resp.Header.Get(api.HeaderRedacted) == ""
	if resp.StatusCode < 300 && !lacksTimestamps && !lacksRedaction {
		return body, nil
	}

	defer body.Close()
	if resp.StatusCode < 300 && lacksRedaction {
		return nil, spec.Errorf(spec.CodeRefused, "supd at %s is too old to remove secrets from a log. Upgrade it, or use supctl logs", c.addr)
	}
	if resp.StatusCode < 300 {
		return nil, spec.Errorf(spec.CodeRefused, "cannot show timestamps: supd at %s is too old to support them. "+
			"Upgrade it, or request the log without timestamps", c.addr)
	}
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, c.transportError(call{method: http.MethodGet, path: path}, err)
	}
	return nil, decodeError(c.addr, resp.StatusCode, b)
}

// streamBody is the body of a stream. If the daemon sent an error trailer, Read returns that error instead of io.EOF.
type streamBody struct {
	resp  *http.Response
	addr  string
	quiet *silence
}

// Close ends the stream.
func (b *streamBody) Close() error {
	b.quiet.stop()
	return b.resp.Body.Close()
}

func (b *streamBody) Read(p []byte) (int, error) {
	n, err := b.resp.Body.Read(p)
	err = b.quiet.note(n, err)
	if errors.Is(err, io.EOF) {
		if why := b.resp.Trailer.Get(HeaderError); why != "" {
			err = decodeError(b.addr, http.StatusOK, []byte(why))
		}
	}
	return n, err
}

// Watcher is an open watch stream.
type Watcher struct {
	body   io.ReadCloser
	reader *bufio.Reader
}

// Watch streams the changes to a collection after the given index. If after is 0, the stream starts with the existing
// objects as ADDED events. A BOOKMARK follows the initial events. A non-empty name selects one object.
func (c *Client) Watch(ctx context.Context, r Resource, name string, after uint64, o ReadOptions) (*Watcher, error) {
	q := o.query()
	q.Set("watch", "1")
	q.Set("after", strconv.FormatUint(after, 10))
	path := r.Path(o.Namespace)
	if name != "" {
		path = r.ObjectPath(o.Namespace, name)
	}
	body, err := c.stream(ctx, path, q)
	if err != nil {
		return nil, err
	}
	return &Watcher{body: body, reader: bufio.NewReader(body)}, nil
}

// Next waits for the next event. After io.EOF, open a new stream from the last index seen. A *spec.Error means that
// reopening would not help.
func (w *Watcher) Next() (WatchEvent, error) {
	var ev WatchEvent
	line, err := w.reader.ReadBytes('\n')
	if err != nil {
		if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
			err = io.EOF
		}
		return ev, err
	}
	if err := json.Unmarshal(line, &ev); err != nil {
		return ev, spec.Errorf(spec.CodeInternal, "invalid event in the watch stream: %v", err)
	}
	return ev, nil
}

// Close ends the stream.
func (w *Watcher) Close() { _ = w.body.Close() }
