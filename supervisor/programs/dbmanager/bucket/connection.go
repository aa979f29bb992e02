package bucket

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"os"
	"time"
)

const (
	connectLimit    = 15 * time.Second
	idleConnections = 16
)

func (c *Client) newTransport(options Options) *http.Transport {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: connectLimit}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return watchedConn{Conn: conn, patience: options.Patience}, nil
	}
	return &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, VerifyConnection: c.verify},
		DialContext:     dial, Proxy: options.Proxy, TLSHandshakeTimeout: connectLimit,
		MaxIdleConnsPerHost: idleConnections, DisableCompression: true,
	}
}

// verify replaces the standard verification. Like pgBackRest, it accepts the common name of a certificate that has no other names.
func (c *Client) verify(state tls.ConnectionState) error {
	host := cmp.Or(state.ServerName, c.root.Hostname()) // the peer can be a proxy, and an IP address is not sent as a name
	options := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
	for _, certificate := range state.PeerCertificates[1:] {
		options.Intermediates.AddCert(certificate)
	}
	if c.location.CAFile != "" {
		text, err := os.ReadFile(c.location.CAFile)
		if err != nil {
			return err
		}
		options.Roots = x509.NewCertPool()
		options.Roots.AppendCertsFromPEM(text)
	}

	leaf := *state.PeerCertificates[0]
	if len(leaf.DNSNames) == 0 && len(leaf.IPAddresses) == 0 {
		leaf.DNSNames, leaf.IPAddresses = []string{leaf.Subject.CommonName}, []net.IP{net.ParseIP(leaf.Subject.CommonName)}
	}
	if _, err := leaf.Verify(options); err != nil {
		return &tls.CertificateVerificationError{Err: err}
	}
	return nil
}

// watchedConn fails once neither direction makes progress. A large transfer can have no fixed deadline.
type watchedConn struct {
	net.Conn
	patience time.Duration
}

func (c watchedConn) Read(p []byte) (int, error) {
	c.SetDeadline(time.Now().Add(c.patience))
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	c.SetDeadline(time.Now().Add(c.patience))
	return c.Conn.Write(p)
}
