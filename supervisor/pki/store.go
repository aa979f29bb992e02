package pki

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"supd/supervisor/sys/durable"
)

// The files of a store.
const (
	fileSeed        = "seed"
	fileCA          = "ca.pem"
	fileKey         = "node.key"
	fileCertificate = "node.pem"
)

// ErrOtherCA rejects credentials that belong to a different cluster than the store.
var ErrOtherCA = errors.New("the credentials belong to a different cluster")

// Store is the directory DATA/pki of one node: seed (not on workers), ca.pem, node.key, node.pem, gossip, lineage.pem
// and rotation. It is safe for concurrent use. New TLS connections use saved credentials immediately.
type Store struct {
	dir string

	mu sync.Mutex // guards what follows
	credentials
	next    *rotation     // nil unless the CA is being changed
	changed chan struct{} // closed when one of these changes
}

// credentials are a node's credentials for one CA.
type credentials struct {
	seed    Seed
	ca      *x509.Certificate
	lineage lineage
	// lineageText is the lineage as it was saved, with the encrypted keys between its certificates.
	lineageText string
	key         ed25519.PrivateKey
	cert        *tls.Certificate // the certificate for key, or nil
	gossip      GossipKeys       // zero until they are received
}

// Open reads a node's credentials, or initializes a new directory with a new key. A damaged file is reported as an
// error and is not replaced automatically.
func Open(dir string) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", dir, err)
	}
	if err := errors.Join(os.Chmod(dir, 0o700), durable.SyncDir(filepath.Dir(dir))); err != nil { // dir must survive a power cut
		return nil, fmt.Errorf("cannot use %s: %w", dir, err)
	}

	s := &Store{dir: dir, changed: make(chan struct{})}
	leftovers, err := filepath.Glob(filepath.Join(dir, ".*.*"))
	if err != nil {
		return nil, err
	}
	for _, f := range leftovers { // temporary files that a crash left
		if err := os.Remove(f); err != nil {
			return nil, fmt.Errorf("cannot use %s: %w", dir, err)
		}
	}
	if err := durable.SyncDir(dir); err != nil { // a killed process may have renamed a file without a sync
		return nil, fmt.Errorf("cannot use %s: %w", dir, err)
	}

	for _, step := range []struct {
		name string
		load func([]byte) error
		none func() error
	}{
		{fileRotation, s.loadRotation, nil}, // first, because it may replace the others
		{fileSeed, s.loadSeed, nil},
		{fileCA, s.loadCA, nil},
		{fileLineage, s.loadLineage, nil},
		{fileKey, s.loadKey, s.newKey},
		{fileCertificate, s.loadCertificate, nil},
		{fileGossip, s.loadGossip, nil},
	} {
		b, err := s.read(step.name)
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
			if step.none != nil {
				err = step.none()
			}
		} else if err == nil {
			if err = step.load(b); err != nil {
				err = fmt.Errorf("cannot use %s: %w. Restore the file from a backup. Alternatively, %s",
					filepath.Join(dir, step.name), err, HowToRestore(dir))
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// HowToRestore explains how to restore damaged or missing credentials. The node keeps its ID and its members.
func HowToRestore(dir string) string {
	return "empty " + dir + " and securely copy the files seed, ca.pem, gossip and lineage.pem (if it exists) " +
		"into it from DATA/pki on a voter, with mode 0600. supd recreates the other files automatically"
}

func (c *credentials) loadSeed(b []byte) (err error) {
	c.seed, err = ParseSeed(string(b))
	return err
}

func (c *credentials) loadCA(b []byte) (err error) {
	c.ca, err = parseCA(b)
	return err
}

func (c *credentials) loadKey(b []byte) error {
	der, err := decode(typeKey, b)
	if err != nil {
		return err
	}
	k, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return err
	}
	key, ok := k.(ed25519.PrivateKey)
	if !ok {
		return errors.New("the key is not an Ed25519 key")
	}
	c.key = key
	return nil
}

// newKey creates the key of a new directory. It fails if a certificate exists, because the key has then been lost.
func (s *Store) newKey() error {
	if _, err := os.Stat(filepath.Join(s.dir, fileCertificate)); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot use %s: %w. Restore %s from a backup. Alternatively, %s",
			s.dir, cmp.Or(err, fmt.Errorf("%s exists, but its key is missing", fileCertificate)), fileKey, HowToRestore(s.dir))
	}
	key, err := generateKey()
	if err != nil {
		return err
	}
	return errors.Join(s.loadKey(key), s.write(fileKey, key))
}

// generateKey generates a node's key, as PEM.
func generateKey() ([]byte, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("cannot generate the node's key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("cannot generate the node's key: %w", err)
	}
	return encode(typeKey, der), nil
}

// loadCertificate loads a certificate if it matches the key and was signed by the CA.
func (c *credentials) loadCertificate(b []byte) error {
	leaf, err := parseCertificate(b)
	if err != nil {
		return err
	}
	pub, ok := leaf.PublicKey.(ed25519.PublicKey)
	switch {
	case !ok || !pub.Equal(c.key.Public()):
		return errors.New("the certificate does not match this node's key")
	case c.ca == nil:
		return fmt.Errorf("%s is missing from the same directory", fileCA)
	case leaf.CheckSignatureFrom(c.ca) != nil:
		return ErrOtherCA
	}
	c.cert = &tls.Certificate{Certificate: [][]byte{leaf.Raw, c.ca.Raw}, PrivateKey: c.key, Leaf: leaf}
	return nil
}

// Seed returns the cluster's root secret, or the zero value on a node that has not received it.
func (s *Store) Seed() Seed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seed
}

// SaveSeed saves the cluster's seed and its CA. It returns ErrOtherCA if the store has another CA.
func (s *Store) SaveSeed(seed Seed) error {
	ca, err := seed.CA()
	if err != nil {
		return err
	}
	if err := s.SaveCA(ca.Certificate()); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seed == seed {
		return nil
	}
	if err := s.write(fileSeed, []byte(seed.Text()+"\n")); err != nil {
		return err
	}
	s.seed = seed
	s.notifyLocked()
	return nil
}

// CA returns the cluster's CA certificate as PEM, or nil if the node does not have it yet.
func (s *Store) CA() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ca == nil {
		return nil
	}
	return encode(typeCertificate, s.ca.Raw)
}

// Pin is the pin of CA, or "".
func (s *Store) Pin() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ca == nil {
		return ""
	}
	return pinOf(s.ca)
}

// SaveCA saves the cluster's CA certificate. It returns ErrOtherCA if the store has one with another key.
func (s *Store) SaveCA(caPEM []byte) error {
	ca, err := parseCA(caPEM)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ca != nil {
		if !bytes.Equal(s.ca.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo) {
			return fmt.Errorf("cannot use the CA %s: %w (%s)", pinOf(ca), ErrOtherCA, pinOf(s.ca))
		}
		return nil
	}
	if err := s.write(fileCA, encode(typeCertificate, ca.Raw)); err != nil {
		return err
	}
	s.ca = ca
	s.notifyLocked()
	return nil
}

// Public is the node's public key. It changes with the CA.
func (s *Store) Public() ed25519.PublicKey { return s.private().Public().(ed25519.PublicKey) }

func (s *Store) private() ed25519.PrivateKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.key
}

// Request is a certificate request of the node's key; see NewRequest.
func (s *Store) Request(hosts ...string) ([]byte, error) { return NewRequest(s.private(), hosts...) }

// SaveCertificate saves a new node certificate. New connections use it, and open connections are not affected.
func (s *Store) SaveCertificate(certPEM []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.cert
	if err := s.loadCertificate(certPEM); err != nil {
		return fmt.Errorf("cannot use the new certificate: %w", err)
	}
	if err := s.write(fileCertificate, certPEM); err != nil {
		s.cert = old
		return err
	}
	s.notifyLocked()
	return nil
}

// Sign issues and saves the node's certificate with the store's seed. See SignNode.
func (s *Store) Sign(id string, v Validity, hosts ...string) error {
	seed := s.Seed()
	if seed.IsZero() {
		return errors.New("cannot sign the node certificate: this node does not have the cluster's secret")
	}
	ca, err := seed.CA()
	if err != nil {
		return err
	}
	name, _, _ := strings.Cut(id, ".")
	p, err := ca.SignNode(s.Public(), id, name, v, hosts...)
	if err != nil {
		return err
	}
	return s.SaveCertificate(p)
}

// Certificate is the node's certificate; nil without one.
func (s *Store) Certificate() *x509.Certificate {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cert == nil {
		return nil
	}
	return s.cert.Leaf
}

// Changed is closed when the store holds something new.
func (s *Store) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *Store) notifyLocked() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// Due reports whether the node id needs a new certificate, because c:
//   - is nil, or names another node;
//   - has passed a third of its lifetime; or
//   - is not valid yet, as after a jump of the clock.
func Due(c *x509.Certificate, id string, now time.Time) bool {
	return c == nil || c.Subject.CommonName != id || now.Before(c.NotBefore) || !now.Before(RenewAt(c))
}

// RenewAt returns when a third of a certificate's lifetime has passed.
func RenewAt(c *x509.Certificate) time.Time {
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 3)
}

// write replaces a file of the store durably.
func (s *Store) write(name string, b []byte) error {
	return durable.WriteFile(filepath.Join(s.dir, name), b, 0o600)
}

// read reads a file of the store. It refuses a secret file that other users may read, because the secret may have
// leaked.
func (s *Store) read(name string) ([]byte, error) {
	path := filepath.Join(s.dir, name)
	st, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if st.Mode().Perm()&0o077 != 0 && name != fileCA && name != fileLineage && name != fileCertificate {
		return nil, fmt.Errorf("cannot use %s: it is accessible to other users (mode %04o). "+
			"If you are sure that no other user has read it, run: chmod 600 %s", path, st.Mode().Perm(), path)
	}
	return os.ReadFile(path)
}
