package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"supd/supervisor/sys/unixsock"
)

// ShortSocketPath returns a path to the socket that fits into a socket address, however long path is.
// Call done when the dial or listen call has returned.
func ShortSocketPath(path string) (short string, done func(), err error) {
	return unixsock.ShortPath(path)
}

// connectTimeout bounds connecting, the handshake included.
const connectTimeout = 2 * time.Second

// maxIdle is how many idle connections to one node are kept. A node forwards many writes concurrently, and the leader
// responds to them together. Each connection beyond this number would need a new handshake, which costs more than the
// write. The value is below the API's limit per address.
const maxIdle = 128

// NewTransport returns a TCP transport that uses tc for TLS and server verification. If tc is nil, https:// requests
// fail. The transport has no overall timeout, so that it can carry streams.
func NewTransport(tc *tls.Config) *http.Transport {
	d := &net.Dialer{Timeout: connectTimeout, KeepAlive: 15 * time.Second}
	return &http.Transport{
		DialContext: d.DialContext,
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return dialTLS(ctx, d, tc, network, addr)
		},
		Proxy:               nil,
		MaxIdleConnsPerHost: maxIdle,
		IdleConnTimeout:     60 * time.Second,
		DisableCompression:  true,
	}
}

// dialTLS connects and completes the handshake. It reports every failure as a dial error, because nothing was sent.
func dialTLS(ctx context.Context, d *net.Dialer, tc *tls.Config, network, addr string) (net.Conn, error) {
	if tc == nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("an https:// address requires a TLS configuration to verify the server")}
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := d.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	c := tls.Client(raw, tc)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // no request was sent on it
		return nil, &net.OpError{Op: "dial", Net: network, Addr: raw.RemoteAddr(), Err: fmt.Errorf("TLS handshake failed: %w", err)}
	}
	return c, nil
}

// NotDone reports whether a failed request certainly had no effect: no connection was made, or the server rejected our
// certificate, which TLS 1.3 reports with the first response.
func NotDone(err error) bool {
	var op *net.OpError
	if !errors.As(err, &op) {
		return false
	}
	if op.Op == "dial" {
		return true
	}
	if op.Op != "remote error" {
		return false
	}
	switch op.Err.Error() {
	case "tls: bad certificate", "tls: certificate required", "tls: unknown certificate authority", "tls: unknown certificate":
		return true
	}
	return false
}

// parseAddr turns an address into a base URL and, for a socket, its path.
func parseAddr(addr string) (base, socket string, err error) {
	switch {
	case strings.HasPrefix(addr, "unix://"):
		socket = strings.TrimPrefix(addr, "unix://")
	case strings.HasPrefix(addr, "/"):
		socket = addr
	case strings.HasPrefix(addr, "http://"), strings.HasPrefix(addr, "https://"):
		return strings.TrimSuffix(addr, "/"), "", nil
	default:
		if _, _, err := net.SplitHostPort(addr); err != nil || strings.Contains(addr, "/") {
			return "", "", fmt.Errorf("invalid address %q: expected unix:///PATH or https://HOST:PORT", addr)
		}
		return "https://" + addr, "", nil
	}
	if socket == "" {
		return "", "", fmt.Errorf("invalid address %q: the socket path is missing", addr)
	}
	return "http://supd", socket, nil
}
