package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/unixsock"
)

// Options configure a Client. The zero value is valid.
type Options struct {
	// RequestTimeout limits every call except streams. It is also how long a write is retried while there is no leader
	// or daemon. The default is 5 seconds.
	RequestTimeout time.Duration
	// Transport is used for TCP addresses. If it is nil, a transport is created from TLS.
	Transport http.RoundTripper
	// TLS verifies the server at an https:// address when Transport is nil.
	TLS *tls.Config
	// Token authenticates an account. It is sent over TLS only.
	Token string
	// RetryUnknown retries unconditional, idempotent writes (such as PUT and cordon) even if the outcome of the first
	// attempt is unknown. That suits interactive use, but not a program that checks linearizability.
	RetryUnknown bool
	// Warn, if set, receives warnings about reads, such as that the response may be out of date.
	Warn func(text string)
	// NoRetry makes writes fail immediately when there is no leader.
	NoRetry bool
}

// Client calls the API of one daemon. It is safe for concurrent use.
type Client struct {
	addr string
	base string
	http *http.Client
	opts Options
}

// New returns a client for the daemon at addr, which is unix:///PATH, https://HOST:PORT or HOST:PORT (also HTTPS).
// Plain http:// is for tests. The client connects on first use.
func New(addr string, o Options) (*Client, error) {
	base, socket, err := parseAddr(addr)
	if err != nil {
		return nil, &spec.Error{Code: spec.CodeInvalid, Message: err.Error()}
	}
	if o.RequestTimeout <= 0 {
		o.RequestTimeout = 5 * time.Second
	}
	rt := o.Transport
	if socket != "" {
		t := NewTransport(nil)
		t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return unixsock.Dial(ctx, socket)
		}
		rt = t
	} else if rt == nil {
		rt = NewTransport(o.TLS)
	}
	return &Client{addr: addr, base: base, http: &http.Client{Transport: rt, CheckRedirect: noRedirect}, opts: o}, nil
}

// noRedirect disables redirects. The API never sends one, and a token must not leak to another server.
func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// Addr returns the address that was passed to New.
func (c *Client) Addr() string { return c.addr }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// call is one request. Path segments are already escaped.
type call struct {
	method string
	path   string
	query  url.Values
	body   any
	// archive is sent instead of body, unless it is nil.
	archive io.Reader
	head    http.Header // additional headers
	// ifVersion goes into If-Match when not 0.
	ifVersion uint64
	// idempotent means that repeating the call has no further effect.
	idempotent bool
	// readOnly means that the call changes nothing, so its outcome is never in doubt.
	readOnly bool
	// longer is added to the request timeout.
	longer time.Duration
}

// answer is a response whose body has been read.
type answer struct {
	status int
	header http.Header
	body   []byte
	// repeated means that the outcome of an earlier attempt is unknown.
	repeated bool
}

func (a answer) index() uint64 {
	n, err := strconv.ParseUint(a.header.Get(HeaderIndex), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// do sends a call and decodes the response into out, unless out is nil. Writes are retried while there is no leader.
func (c *Client) do(ctx context.Context, k call, out any) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout+k.longer)
	defer cancel()

	var a answer
	var err, before error
	for wait := 25 * time.Millisecond; ; wait = min(2*wait, 100*time.Millisecond) {
		lost, _ := errors.AsType[*spec.Error](before)
		repeated := a.repeated || (lost != nil && lost.Reason == ReasonUnknown)
		a, err = c.once(ctx, k)
		a.repeated = repeated
		if later, ok := tooMany(err); ok && !c.opts.NoRetry {
			wait = later
		}
		if err == nil || !c.shouldRetry(k, err) {
			err = finalError(k, err, before)
			break
		}

		t := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			t.Stop()
			return a, finalError(k, err, before) // the last error is more useful than "deadline exceeded"
		case <-t.C:
			before = err
		}
	}

	if err != nil || out == nil {
		return a, err
	}
	return a, decodeInto(a, out)
}

// finalError returns the error of a retried call. If the last attempt got no response, the previous error is more
// informative.
func finalError(k call, err, before error) error {
	var e *spec.Error
	switch {
	case before == nil || !errors.As(err, &e):
		return err
	case k.readOnly && e.Reason == ReasonNoDaemon:
		return before
	case e.Reason != ReasonUnknown:
		return err
	}
	out := *e
	out.Message += ". The previous attempt failed with: " + before.Error()
	return &out
}

// getJSON reads path and decodes the response.
func getJSON[T any](ctx context.Context, c *Client, path string, q url.Values) (out T, err error) {
	_, err = c.do(ctx, call{method: http.MethodGet, path: path, query: q}, &out)
	return out, err
}

// doOnce sends a call without retries or a timeout, and decodes the response.
func doOnce[T any](ctx context.Context, c *Client, k call) (out T, err error) {
	a, err := c.once(ctx, k)
	if err == nil {
		err = decodeInto(a, &out)
	}
	return out, err
}

func decodeInto(a answer, out any) error {
	if err := json.Unmarshal(a.body, out); err != nil {
		return spec.Errorf(spec.CodeInternal, "invalid response from the daemon: %v", err)
	}
	return nil
}

// RetryAfter is the prefix of the error detail that gives the number of seconds to wait before retrying.
const RetryAfter = "retryAfter="

// tooMany reports whether err means that a limit was exceeded, and how long to wait.
func tooMany(err error) (time.Duration, bool) {
	var e *spec.Error
	if !errors.As(err, &e) || e.Reason != ReasonTooMany {
		return 0, false
	}
	for _, d := range e.Details {
		if n, ok := strings.CutPrefix(d, RetryAfter); ok {
			if s, err := strconv.Atoi(n); err == nil && s > 0 && s < 3600 {
				return time.Duration(s) * time.Second, true
			}
		}
	}
	return time.Second, true
}

func (c *Client) shouldRetry(k call, err error) bool {
	if _, ok := tooMany(err); ok { // nothing was done
		return !c.opts.NoRetry
	}
	if c.opts.NoRetry || k.method == http.MethodGet {
		return false
	}
	var e *spec.Error
	if !errors.As(err, &e) || e.Code != spec.CodeNoLeader {
		return false
	}
	if e.Reason == ReasonUnknown {
		return c.opts.RetryUnknown && k.idempotent && k.ifVersion == 0
	}
	return true
}

func (c *Client) once(ctx context.Context, k call) (answer, error) {
	resp, err := c.send(ctx, k)
	if err != nil {
		return answer{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 256<<20))
	if err != nil {
		return answer{}, c.transportError(k, err)
	}
	a := answer{status: resp.StatusCode, header: resp.Header, body: b}
	if resp.StatusCode >= 300 {
		return a, decodeError(c.addr, resp.StatusCode, b)
	}
	return a, nil
}

// newRequest builds the request of a call, with its own headers and its body.
func (c *Client) newRequest(ctx context.Context, k call) (*http.Request, error) {
	body, mediaType := k.archive, api.ImageArchiveType
	if k.body != nil {
		b, err := json.Marshal(k.body)
		if err != nil {
			return nil, spec.Errorf(spec.CodeInternal, "cannot encode the request: %v", err)
		}
		body, mediaType = bytes.NewReader(b), "application/json"
	}

	u := c.base + k.path
	if len(k.query) > 0 {
		u += "?" + k.query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, k.method, u, body)
	if err != nil {
		return nil, spec.Errorf(spec.CodeInvalid, "cannot create a request for %s: %v", u, err)
	}
	maps.Copy(req.Header, k.head)
	if body != nil {
		req.Header.Set("Content-Type", mediaType)
	}
	return req, nil
}

// send sends the request and returns the response with its body unread.
func (c *Client) send(ctx context.Context, k call) (*http.Response, error) {
	req, err := c.newRequest(ctx, k)
	if err != nil {
		return nil, err
	}

	if k.ifVersion != 0 {
		req.Header.Set("If-Match", strconv.Quote(strconv.FormatUint(k.ifVersion, 10)))
	}
	req.Header.Set("User-Agent", UserAgent)
	c.authorize(req)

	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.transportError(k, err)
	}

	if c.opts.Warn != nil && k.method == http.MethodGet {
		for _, text := range resp.Header.Values(HeaderWarning) {
			c.opts.Warn(text)
		}
	}
	return resp, nil
}

// UserAgent distinguishes this client from earlier ones. Release 0.3.0 sends "supd-client", and those before it send
// Go's default. The server infers from it which fields of a definition the client knows, so new fields need a new number.
const UserAgent = "supd-client/5"

// authorize adds the token to a request, but only over TLS.
func (c *Client) authorize(req *http.Request) {
	if c.opts.Token != "" && req.URL.Scheme == "https" {
		req.Header.Set("Authorization", "Bearer "+c.opts.Token)
	}
}

// transportError classifies a request that got no response. A failed dial changed nothing. Any later failure leaves the
// outcome of a write unknown.
func (c *Client) transportError(k call, err error) error {
	var op *net.OpError
	var e *spec.Error
	switch {
	case errors.As(err, &e): // TLS verification has already described the problem
		return e
	case errors.As(err, &op) && op.Op == "remote error" && NotDone(err):
		return &spec.Error{
			Code: spec.CodeRefused, Reason: ReasonUntrusted, Cause: causeOf(err),
			Message: fmt.Sprintf("supd at %s rejected the TLS connection (%v). "+
				"The client certificate may be from another cluster or may not belong to an account. "+
				"Also check that you are connecting to the API port (7950 by default)", c.addr, op.Err),
		}
	}
	if NotDone(err) && errors.As(err, &op) {
		return &spec.Error{
			Code: spec.CodeNoLeader, Reason: ReasonNoDaemon, Cause: causeOf(err),
			Message: fmt.Sprintf("cannot reach supd at %s: %v. %s", c.addr, op.Err, dialAdvice(c.addr, op.Err)),
		}
	}
	if errors.Is(err, context.Canceled) {
		return err
	}

	what := "no response from"
	if errors.Is(err, context.DeadlineExceeded) {
		what = "timed out waiting for"
	}
	e = &spec.Error{
		Code: spec.CodeNoLeader, Reason: ReasonUnknown, Cause: causeOf(err),
		Message: fmt.Sprintf("the outcome of %s %s is unknown: %s %s (%v). Check the current state with supctl get before you try again",
			k.method, k.path, what, c.addr, unwrapURL(err)),
	}
	if k.method == http.MethodGet || k.readOnly {
		e.Reason = ReasonNoDaemon
		e.Message = fmt.Sprintf("cannot read %s: %s %s (%v)", k.path, what, c.addr, unwrapURL(err))
	}
	return e
}

// causeOf returns err as the cause of a failed request, or nil if callers would mistake it for the regular end of a
// stream or for the end of their own context.
func causeOf(err error) error {
	for _, end := range []error{io.EOF, io.ErrUnexpectedEOF, context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, end) {
			return nil
		}
	}
	return err
}

func unwrapURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

func decodeError(addr string, status int, b []byte) error {
	var body errorBody
	if err := json.Unmarshal(b, &body); err != nil || body.Error.Code == "" {
		text := strings.TrimSpace(string(b))
		return spec.Errorf(codeOfStatus(status), "%s returned HTTP status %d: %s", addr, status, text)
	}
	return &spec.Error{
		Code: body.Error.Code, Message: body.Error.Message,
		Details: body.Error.Details, Reason: body.Error.Reason,
	}
}

func codeOfStatus(status int) spec.Code {
	switch status {
	case http.StatusBadRequest, http.StatusMethodNotAllowed:
		return spec.CodeInvalid
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests:
		return spec.CodeRefused
	case http.StatusNotFound:
		return spec.CodeNotFound
	case http.StatusConflict, http.StatusPreconditionFailed:
		return spec.CodeConflict
	case http.StatusServiceUnavailable, http.StatusBadGateway:
		return spec.CodeNoLeader
	case http.StatusGatewayTimeout:
		return spec.CodeTimeout
	}
	return spec.CodeInternal
}

// seg escapes one path segment.
func seg(s string) string { return url.PathEscape(s) }
