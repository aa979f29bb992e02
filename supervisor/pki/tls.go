package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrNoCertificate is returned while a node has no certificate, such as before it is admitted to a cluster.
var ErrNoCertificate = errors.New("this node has no certificate yet")

// Peer is the holder of the certificate at the other end of a connection.
type Peer struct {
	// Node is a node's id, Account an account's name; one of them is "".
	Node, Account string
	// Worker is set for a node that only runs members.
	Worker bool
	// From and Until are the certificate's validity period. PeerOf does not check them.
	From, Until time.Time
	// Cert is the certificate itself.
	Cert *x509.Certificate
}

// Expired reports whether now is outside the certificate's validity period.
func (p Peer) Expired(now time.Time) bool { return now.Before(p.From) || now.After(p.Until) }

// Check decides by its ID whether a node is accepted. It returns nil to accept the node.
type Check func(nodeID string) error

// ErrNotPinned is returned by a handshake with a server whose CA does not match the pin.
var ErrNotPinned = errors.New("the server does not belong to the expected cluster")

// Is returns a Check that accepts only the node id.
func Is(id string) Check {
	return func(got string) error {
		if got != id {
			return fmt.Errorf("expected node %s, but connected to %s", id, got)
		}
		return nil
	}
}

// AnyNode accepts every node of the cluster. It is for tests: a daemon also refuses forgotten nodes.
func AnyNode(string) error { return nil }

// base is what all configurations share. There are no session tickets: a resumed session
// would skip the other side's certificate, and connections are kept open anyway.
func base() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true}
}

// NodeServer is for listeners that only nodes may connect to. They must present a currently valid certificate from
// the cluster's CA.
func (s *Store) NodeServer(check Check) *tls.Config {
	c := s.server()
	c.ClientAuth = tls.RequireAnyClientCert
	c.VerifyConnection = func(cs tls.ConnectionState) error { return s.node(cs, check) }
	return c
}

// APIServer returns the configuration of the API's listener. A client certificate is optional. If there is one it is
// verified, except for its dates, because a node renews an expired certificate by showing it. The handler must check
// PeerOf and Expired.
func (s *Store) APIServer() *tls.Config {
	c := s.server()
	c.ClientAuth = tls.RequestClientCert
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if len(cs.PeerCertificates) == 0 {
			return nil
		}
		_, err := s.PeerOf(cs)
		return err
	}
	return c
}

func (s *Store) server() *tls.Config {
	c := base()
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.current() }
	return c
}

// Client is for connections from this node to other nodes. It presents the node's certificate, and requires the
// certificate of a node that passes check.
func (s *Store) Client(check Check) *tls.Config {
	c := base()
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return s.current() }
	c.ServerName = ServerName
	c.InsecureSkipVerify = true // the CA may be received later, so VerifyConnection does all verification
	c.VerifyConnection = func(cs tls.ConnectionState) error { return s.node(cs, check) }
	return c
}

// node verifies that a node of the cluster is at the other end, now.
func (s *Store) node(cs tls.ConnectionState, check Check) error {
	p, err := s.PeerOf(cs)
	if err != nil {
		return err
	}
	if p.Node == "" {
		return fmt.Errorf("expected a node certificate, but the peer presented the certificate of account %s", p.Account)
	}
	if now := time.Now(); p.Expired(now) {
		return fmt.Errorf("the certificate of node %s is valid from %s to %s, but the current time is %s. "+
			"Renew the certificate, or check the clocks on both hosts",
			p.Node, p.From.UTC().Format(time.RFC3339), p.Until.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return check(p.Node)
}

// PeerOf returns the holder of the other end's certificate, if the cluster's CA signed it. It does not check the dates.
func (s *Store) PeerOf(cs tls.ConnectionState) (Peer, error) {
	s.mu.Lock()
	known := s.ca != nil
	cas := append(s.nodeCAsLocked(), s.lineage...)
	s.mu.Unlock()
	if !known {
		return Peer{}, errors.New("this node does not have the cluster's CA certificate yet")
	}
	if _, err := peerOf(cs, x509.ExtKeyUsageClientAuth, cas...); err != nil {
		return Peer{}, err
	}
	return s.Recheck(cs)
}

// ErrRetiredCA refuses a node's certificate from a CA that the cluster has replaced.
var ErrRetiredCA = errors.New("the peer's certificate was issued by a CA that this cluster has replaced")

// Recheck is a fast PeerOf for a connection whose handshake has verified the certificate. An account's certificate
// outlives its CA, because the log holds the hash of its key. A node's does not.
func (s *Store) Recheck(cs tls.ConnectionState) (Peer, error) {
	if len(cs.PeerCertificates) == 0 {
		return Peer{}, errNoPeer
	}
	p, err := Holder(cs.PeerCertificates[0])
	if err != nil || p.Node == "" {
		return p, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.nodeCAsLocked(), func(ca *x509.Certificate) bool { return bytes.Equal(p.Cert.RawIssuer, ca.RawSubject) }) {
		return p, nil
	}
	return Peer{}, ErrRetiredCA
}

var errNoPeer = errors.New("the peer did not present a certificate")

// nodeCAsLocked returns the CAs whose nodes are accepted.
func (s *Store) nodeCAsLocked() []*x509.Certificate {
	if s.next != nil {
		return []*x509.Certificate{s.ca, s.next.ca}
	}
	return []*x509.Certificate{s.ca}
}

// NoWorkers makes a configuration of NodeServer or Client refuse workers, and returns it.
func NoWorkers(c *tls.Config) *tls.Config {
	verify := c.VerifyConnection
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if err := verify(cs); err != nil {
			return err
		}
		p, err := Holder(cs.PeerCertificates[0])
		if err == nil && p.Worker {
			err = fmt.Errorf("node %s is %w", p.Node, ErrWorker)
		}
		return err
	}
	return c
}

// ErrWorker refuses a worker where a node with all rights is needed.
var ErrWorker = errors.New("a worker, which only runs members")

// peerOf verifies the peer's certificate against the CAs, ignoring its validity period.
func peerOf(cs tls.ConnectionState, usage x509.ExtKeyUsage, cas ...*x509.Certificate) (Peer, error) {
	if len(cs.PeerCertificates) == 0 {
		return Peer{}, errNoPeer
	}
	leaf := cs.PeerCertificates[0]
	roots := x509.NewCertPool()
	for _, ca := range cas {
		roots.AddCert(ca)
	}
	if _, err := leaf.Verify(x509.VerifyOptions{
		Roots: roots, CurrentTime: leaf.NotAfter, KeyUsages: []x509.ExtKeyUsage{usage},
	}); err != nil {
		return Peer{}, fmt.Errorf("the peer's certificate was not issued by this cluster: %w", err)
	}
	return Holder(leaf)
}

// Holder returns the holder of a certificate that the caller has verified.
func Holder(leaf *x509.Certificate) (Peer, error) {
	p := Peer{From: leaf.NotBefore, Until: leaf.NotAfter, Cert: leaf}
	name := leaf.Subject.CommonName
	switch {
	case name != "" && slices.Equal(leaf.Subject.Organization, []string{orgNode}):
		p.Node, p.Worker = name, slices.Contains(leaf.Subject.OrganizationalUnit, unitWorker)
	case name != "" && slices.Equal(leaf.Subject.Organization, []string{orgAccount}):
		p.Account = name
	default:
		return Peer{}, fmt.Errorf("the peer's certificate does not belong to a node or an account (subject %s)", leaf.Subject)
	}
	return p, nil
}

// current returns the certificate to present now.
func (s *Store) current() (*tls.Certificate, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.credentials
	if s.switchedLocked() {
		c = &s.next.credentials
	}
	if c.cert == nil {
		return nil, ErrNoCertificate
	}
	cert := *c.cert
	cert.Certificate = slices.Concat(cert.Certificate, c.lineage.shown())
	return &cert, nil
}

// Pinned returns the configuration of a client that knows only the CA's pin, as from a token. A node of that cluster
// must answer. own is the client's certificate, or nil.
func Pinned(pin string, own *tls.Certificate) *tls.Config {
	return externalClient(own, func(cs tls.ConnectionState) (*x509.Certificate, error) {
		for _, c := range cs.PeerCertificates { // a node sends its CA's too
			if c.IsCA && pinOf(c) == pin {
				return c, nil
			}
		}
		return nil, fmt.Errorf("%w (expected CA pin %s)", ErrNotPinned, pin)
	})
}

// Trusting is for clients that hold the CA's certificate: a node of that cluster must
// answer. Own is the client's certificate, or nil.
func Trusting(caPEM []byte, own *tls.Certificate) (*tls.Config, error) {
	ca, err := parseCA(caPEM)
	if err != nil {
		return nil, err
	}
	return externalClient(own, func(tls.ConnectionState) (*x509.Certificate, error) { return ca, nil }), nil
}

// externalClient is the configuration of a client that is not a node. It rejects workers, which must not learn its token.
func externalClient(own *tls.Certificate, find func(tls.ConnectionState) (*x509.Certificate, error)) *tls.Config {
	c := base()
	c.ServerName = ServerName
	c.InsecureSkipVerify = true // VerifyConnection does all verification
	if own != nil {
		c.Certificates = []tls.Certificate{*own}
	}

	c.VerifyConnection = func(cs tls.ConnectionState) error {
		ca, err := find(cs)
		if err != nil {
			return err
		}
		p, err := peerOf(cs, x509.ExtKeyUsageServerAuth, latest(ca, cs.PeerCertificates))
		if err != nil {
			return err
		}
		if p.Node == "" {
			return errors.New("the server is not a node of the cluster")
		}
		if now := time.Now(); p.Expired(now) {
			return fmt.Errorf("the certificate of node %s is valid only from %s to %s. Renew the certificate on that node, or check the clocks on both hosts",
				p.Node, p.From.UTC().Format(time.RFC3339), p.Until.UTC().Format(time.RFC3339))
		}
		return nil
	}
	return NoWorkers(c)
}
