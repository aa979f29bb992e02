package pki

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"supd/supervisor/sys/xslices"
)

// fileGossip holds the gossip keys. Voters have it too, so that one that has lost its log still knows the generation in
// use.
const fileGossip = "gossip"

// GossipKeySize is the length of a key.
const GossipKeySize = 32

// GossipKeys are the key of a generation and, after the first, the previous key. They print as a placeholder.
type GossipKeys struct {
	Generation uint64
	// At is when the log changed to the generation; zero for the first.
	At   time.Time
	keys [][]byte // the newest first
}

// GossipKeys derives the keys of a generation, which began at a time.
func (s Seed) GossipKeys(generation uint64, at time.Time) GossipKeys {
	k := GossipKeys{Generation: generation, At: at.UTC(), keys: [][]byte{s.GossipKey(generation)}}
	if generation > 0 {
		k.keys = append(k.keys, s.GossipKey(generation-1))
	}
	return k
}

// IsZero reports whether there are none.
func (k GossipKeys) IsZero() bool { return len(k.keys) == 0 }

// RotationPause is how long the nodes have to install a new key before any of them encrypts with it.
const RotationPause = time.Minute

// Ring returns the keys with the one that encrypts first. That is the previous key until pause has passed since k.At
// or, in case this node's clock is behind, since it first saw the keys. wait is when to call again; 0 means that the
// order is final.
func (k GossipKeys) Ring(seen, now time.Time, pause time.Duration) (keys [][]byte, wait time.Duration) {
	if len(k.keys) < 2 {
		return k.keys, 0
	}
	if since := max(now.Sub(k.At), now.Sub(seen)); since < pause {
		return [][]byte{k.keys[1], k.keys[0]}, pause - since
	}
	return k.keys, 0
}

// String hides the keys.
func (k GossipKeys) String() string { return "(secret)" }

// GoString hides the keys.
func (k GossipKeys) GoString() string { return "(secret)" }

// LogValue hides the keys.
func (k GossipKeys) LogValue() slog.Value { return slog.StringValue("(secret)") }

// MarshalText hides the keys.
func (k GossipKeys) MarshalText() ([]byte, error) { return []byte("(secret)"), nil }

type gossipText struct {
	Generation uint64    `json:"generation"`
	At         time.Time `json:"at,omitzero"`
	Keys       []string  `json:"keys"`
}

// Text encodes the keys for their file and for another node. It is secret.
func (k GossipKeys) Text() string {
	b, err := json.Marshal(gossipText{Generation: k.Generation, At: k.At, Keys: xslices.Map(k.keys, hex.EncodeToString)})
	if err != nil {
		panic("pki: cannot encode the gossip keys as JSON: " + err.Error())
	}
	return string(b)
}

// ParseGossipKeys reads keys as Text writes them.
func ParseGossipKeys(text string) (GossipKeys, error) {
	bad := errors.New("invalid gossip keys: expected a generation number and one or two keys") // must not reveal the keys
	var t gossipText
	if err := json.Unmarshal([]byte(text), &t); err != nil {
		return GossipKeys{}, bad
	}
	k := GossipKeys{Generation: t.Generation, At: t.At.UTC()}
	for _, s := range t.Keys {
		key, err := hex.DecodeString(s)
		if err != nil || len(key) != GossipKeySize {
			return GossipKeys{}, bad
		}
		k.keys = append(k.keys, key)
	}
	if want := 1 + int(min(t.Generation, 1)); len(k.keys) != want {
		return GossipKeys{}, bad
	}
	return k, nil
}

// GossipKeys returns the keys saved last, or the zero value.
func (s *Store) GossipKeys() GossipKeys {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gossip
}

// SaveGossipKeys saves the gossip keys durably.
func (s *Store) SaveGossipKeys(k GossipKeys) error {
	if k.IsZero() {
		return errors.New("cannot save an empty set of gossip keys")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	text := k.Text()
	if s.gossip.Text() == text {
		return nil
	}
	if err := s.write(fileGossip, []byte(text+"\n")); err != nil {
		return err
	}
	s.gossip = k
	s.notifyLocked()
	return nil
}

// loadGossip parses the keys' file. A damaged file is removed, because the keys can be fetched or derived again.
func (s *Store) loadGossip(b []byte) error {
	k, err := ParseGossipKeys(string(b))
	if err == nil {
		s.gossip = k
		return nil
	}
	path := filepath.Join(s.dir, fileGossip)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the gossip key file is damaged and cannot be removed: %w", err)
	}
	return nil
}
