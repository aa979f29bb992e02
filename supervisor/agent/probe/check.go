package probe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/spec"
)

type execCheck struct {
	argv    []string
	timeout time.Duration
	read    answerReader
	runner  Runner
}

func (c *execCheck) Check(ctx context.Context) Result {
	exit, err := c.runner.RunProbe(ctx, c.argv, c.timeout)
	switch {
	case err != nil:
		return Result{Message: "cannot run the probe: " + firstLine([]byte(err.Error())), Void: true}
	case exit.TimedOut:
		return Result{Message: fmt.Sprintf("probe timed out after %v", c.timeout), Output: c.read.shown(exit.Output)}
	case exit.Signal != "":
		return Result{Message: "probe was killed by signal " + exit.Signal, Output: c.read.shown(exit.Output)}
	case exit.Code != 0:
		return c.read.failed(fmt.Sprintf("probe exited with status %d", exit.Code), exit.Output)
	}
	return c.read.result("probe output", exit.Output)
}

type tcpCheck struct{ addr string }

func (c *tcpCheck) Check(ctx context.Context) Result {
	conn, err := dialer.DialContext(ctx, "tcp", c.addr)
	if err == nil {
		err = conn.Close() // close gracefully, because a reset crashes some servers
	}
	if err != nil {
		return Result{Message: dialMessage(c.addr, err)}
	}
	return Result{OK: true}
}

func dialMessage(addr string, err error) string {
	if ue, ok := errors.AsType[*url.Error](err); ok {
		err = ue.Err
	}
	var ne net.Error
	if (errors.As(err, &ne) && ne.Timeout()) || errors.Is(err, context.DeadlineExceeded) {
		return addr + " timed out"
	}
	var oe *net.OpError
	if errors.As(err, &oe) && oe.Err != nil {
		err = oe.Err
	}

	cause := firstLine([]byte(err.Error()))
	if i := strings.Index(cause, ` "`); i >= 0 { // net/http quotes an answer that it cannot parse
		cause = cause[:i] + spec.QuoteOutput(cause[i+1:])
	}
	return addr + ": " + cause
}

type httpCheck struct {
	url     string
	host    string
	headers http.Header
	read    answerReader
	client  *http.Client
}

func newHTTP(g *spec.HTTPGet, read answerReader, r Resolve) (*httpCheck, error) {
	port, host, err := target(g.Port, g.Host, r)
	if err != nil {
		return nil, err
	}
	path, err := r.Text(g.Path)
	if err != nil {
		return nil, fmt.Errorf("path: %w", err)
	}

	scheme := cmp.Or(strings.ToLower(g.Scheme), "http")
	if scheme != "http" && scheme != "https" {
		return nil, fmt.Errorf("invalid scheme %q: expected HTTP or HTTPS", g.Scheme)
	}
	ref, err := url.Parse("/" + strings.TrimPrefix(path, "/"))
	if err != nil {
		// The parser's error quotes a piece of the path, which may be a piece of a variable's value.
		return nil, fmt.Errorf("invalid URL path %q: write %% as %%25 and remove any control characters", path)
	}
	u := &url.URL{Scheme: scheme, Host: hostPort(host, port), Path: ref.Path, RawPath: ref.RawPath, RawQuery: ref.RawQuery}

	c := &httpCheck{url: u.String(), headers: http.Header{}, read: read}
	for k, v := range g.Headers {
		text, err := r.Text(v)
		if err != nil {
			return nil, fmt.Errorf("header %s: %w", k, err)
		}
		if strings.EqualFold(k, "host") {
			c.host = text
			continue
		}
		c.headers.Set(k, text)
	}
	c.client = newClient(host)
	return c, nil
}

// Check sends the request over a new connection. A reused one would not show whether the server accepts connections.
func (c *httpCheck) Check(ctx context.Context) Result {
	req, err := c.request(ctx)
	if err != nil {
		return Result{Message: "cannot create a request for " + c.url + ": " + firstLine([]byte(err.Error()))}
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return Result{Message: dialMessage("GET "+c.url, err)}
	}
	body, readErr := io.ReadAll(io.LimitReader(resp.Body, MaxBody))
	closeErr := resp.Body.Close()
	if resp.StatusCode < 200 || resp.StatusCode > 399 {
		return c.read.failed(fmt.Sprintf("GET %s returned status %d", c.url, resp.StatusCode), body)
	}
	res := c.read.result("the response to GET "+c.url, body)
	if cut := errors.Join(readErr, closeErr); !res.OK && cut != nil {
		res.Message = dialMessage("GET "+c.url, cut)
	}
	return res
}

func (c *httpCheck) request(ctx context.Context) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil)
	if err != nil {
		return nil, err
	}
	req.Header = c.headers.Clone()
	if req.Header.Get("User-Agent") == "" {
		req.Header.Set("User-Agent", "supd-probe")
	}
	req.Host = c.host
	return req, nil
}

// PlainGet returns the address and the bytes of a request, for a sender that has no HTTP client. It refuses https.
func PlainGet(g *spec.HTTPGet, r Resolve) (to string, request []byte, err error) {
	check, err := newHTTP(g, answerReader{}, r)
	if err != nil {
		return "", nil, err
	}
	req, err := check.request(context.Background())
	if err != nil {
		return "", nil, err
	}
	if req.URL.Scheme != "http" {
		return "", nil, fmt.Errorf("%s requires TLS", check.url)
	}
	var b bytes.Buffer
	req.Close = true
	err = req.Write(&b)
	return req.URL.Host, b.Bytes(), err
}

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
