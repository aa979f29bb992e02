package pki

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"supd/supervisor/sys/durable"
)

// fileRotation holds the next credentials while the CA is being changed. It is one file, so that each step is atomic.
const fileRotation = "rotation"

// Next is what a node is given for a new CA. Each field has the text of the file that it replaces. Seed and GossipKeys
// are secret.
type Next struct {
	CA          string `json:"ca"`
	Lineage     string `json:"lineage"`
	GossipKeys  string `json:"gossipKeys"`
	Seed        string `json:"seed,omitempty"`
	Certificate string `json:"certificate,omitempty"`
}

// rotationFile is the content of fileRotation.
type rotationFile struct {
	Next
	// Key is new too. Certificates are public, so a stolen copy of the old key would otherwise remain usable.
	Key string `json:"key"`
	// Switched means that the node shows the next certificate.
	Switched bool `json:"switched,omitempty"`
	// Retired means that the other files are being replaced. Open completes that after a crash.
	Retired bool `json:"retired,omitempty"`
}

// rotation is a rotationFile, parsed.
type rotation struct {
	credentials
	file rotationFile
}

func (f rotationFile) parse() (*rotation, error) {
	r := &rotation{file: f}
	var err error
	r.gossip, err = ParseGossipKeys(f.GossipKeys)
	if err := errors.Join(err, r.loadCA([]byte(f.CA)), r.loadLineage([]byte(f.Lineage)), r.loadKey([]byte(f.Key))); err != nil {
		return nil, err
	}

	if f.Certificate != "" {
		if err := r.loadCertificate([]byte(f.Certificate)); err != nil {
			return nil, err
		}
	} else if f.Switched || f.Retired {
		return nil, ErrNoCertificate
	}

	if f.Seed == "" {
		return r, nil
	}
	if err := r.loadSeed([]byte(f.Seed)); err != nil {
		return nil, err
	}
	if ca, err := r.seed.CA(); err != nil || ca.Pin() != pinOf(r.ca) {
		return nil, cmp.Or(err, ErrOtherCA)
	}
	return r, nil
}

func (s *Store) loadRotation(b []byte) (err error) {
	var f rotationFile
	if json.Unmarshal(b, &f) != nil {
		return errors.New("the file is damaged") // must not reveal its content
	}
	if s.next, err = f.parse(); err != nil || !f.Retired {
		return err
	}
	return s.replaceFilesLocked()
}

func (s *Store) saveRotationLocked(f rotationFile) error {
	if s.next != nil && s.next.file == f {
		return nil
	}
	r, err := f.parse()
	if err != nil {
		return fmt.Errorf("cannot use the new credentials: %w", err)
	}
	b, err := json.Marshal(f)
	if err != nil {
		return err
	}
	if err := s.write(fileRotation, b); err != nil {
		return err
	}
	s.next = r
	s.notifyLocked()
	return nil
}

// preparedLocked reports whether Prepare was called for this CA.
func (s *Store) preparedLocked(caPEM string) bool { return s.next != nil && s.next.file.CA == caPEM }

// Prepare saves the next credentials, with a new key. The store accepts both CAs from then on. A later call for the same
// CA may add the seed and the certificate; one for another CA starts over.
func (s *Store) Prepare(n Next) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.preparedLocked(n.CA) {
		key, err := generateKey()
		if err != nil {
			return err
		}
		return s.saveRotationLocked(rotationFile{Next: n, Key: string(key)})
	}
	f := s.next.file
	n.Seed, n.Certificate = cmp.Or(n.Seed, f.Seed), cmp.Or(n.Certificate, f.Certificate)
	f.Next = n
	return s.saveRotationLocked(f)
}

// SeedOf returns the seed of the current or the next CA, or the zero value if the store does not hold it.
func (s *Store) SeedOf(caPEM string) Seed {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.preparedLocked(caPEM):
		return s.next.seed
	case s.ca != nil && string(encode(typeCertificate, s.ca.Raw)) == caPEM:
		return s.seed
	}
	return Seed{}
}

// NextRequest returns a certificate request for the next key of the node id, or nil if no certificate is Due for it.
func (s *Store) NextRequest(id string, now time.Time, hosts ...string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil || (s.next.cert != nil && !Due(s.next.cert.Leaf, id, now)) {
		return nil, nil
	}
	return NewRequest(s.next.key, hosts...)
}

// errNotPrepared refuses a step of a rotation that the store has not begun.
var errNotPrepared = errors.New("this node has no credentials for the new CA")

// Switch makes new connections show the certificate of the prepared CA. All nodes must accept that CA by now.
func (s *Store) Switch(caPEM string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.preparedLocked(caPEM) {
		return errNotPrepared
	}
	f := s.next.file
	f.Switched = true
	return s.saveRotationLocked(f)
}

// Switched reports whether the node presents the next certificate instead of its current one.
func (s *Store) Switched() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.switchedLocked()
}

// switchedLocked falls back to the current certificate when the next has expired, because only the current one can be
// renewed without a leader.
func (s *Store) switchedLocked() bool {
	return s.next != nil && s.next.file.Switched && time.Now().Before(s.next.cert.Leaf.NotAfter)
}

// Retire replaces the store's credentials with those of the prepared CA. All nodes must have switched by now.
func (s *Store) Retire(caPEM string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.preparedLocked(caPEM) {
		return errNotPrepared
	}
	f := s.next.file
	f.Retired = true
	if err := s.saveRotationLocked(f); err != nil {
		return err
	}
	return s.replaceFilesLocked()
}

// replaceFilesLocked writes the next credentials over the current ones, and removes fileRotation last.
func (s *Store) replaceFilesLocked() error {
	f := s.next.file
	for _, file := range []struct{ name, text string }{
		{fileSeed, f.Seed},
		{fileCA, f.CA},
		{fileLineage, f.Lineage},
		{fileKey, f.Key},
		{fileCertificate, f.Certificate},
		{fileGossip, f.GossipKeys},
		{fileRotation, ""},
	} {
		if err := s.writeOrRemove(file.name, file.text); err != nil {
			return fmt.Errorf("cannot install the new credentials: %w", err)
		}
	}
	s.credentials, s.next = s.next.credentials, nil
	s.notifyLocked()
	return nil
}

// writeOrRemove durably replaces a file, or removes it if text is empty.
func (s *Store) writeOrRemove(name, text string) error {
	if text != "" {
		return s.write(name, []byte(text))
	}
	if err := os.Remove(filepath.Join(s.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(s.dir)
}

// WithNextGossipKey adds the next CA's gossip key to a ring, if there is one. After Switch it comes first, and encrypts.
func (s *Store) WithNextGossipKey(ring [][]byte) [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.next == nil:
		return ring
	case s.next.file.Switched:
		return slices.Concat(s.next.gossip.keys, ring)
	}
	return slices.Concat(ring, s.next.gossip.keys)
}
