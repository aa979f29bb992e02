// Package pki holds a cluster's credentials: the seed, the certificates derived from it, and the tokens of nodes and
// accounts that have no certificate.
//
// A cluster has one secret, its Seed. The key of the certificate authority (CA), its self-signed certificate (the same
// bytes at every holder) and the gossip keys derive from it. A holder of the seed can sign for any node, so only voters
// get it. The log and the View hold only public data: the CA's certificate, generations, hashes.
//
// A certificate identifies a node by its id and an account by its name, never by an address, because addresses may
// change.
package pki

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
)

// seedSize is a seed's length in bytes.
const seedSize = 32

// MinSecret is the minimum length of a bootstrap secret. It must not be guessable, because guesses can be checked offline
// against the CA's public key.
const MinSecret = 32

// Seed is a cluster's root secret. It prints as a placeholder, whatever prints it.
type Seed struct{ bytes [seedSize]byte }

// The labels of the key derivation. They must never change.
const (
	labelSeed   = "supd/v1 bootstrap secret"
	labelCAKey  = "supd/v1 ca key"
	labelGossip = "supd/v1 gossip key "
)

// NewSeed generates a seed for a new cluster.
func NewSeed() (s Seed) {
	_, _ = rand.Read(s.bytes[:]) // it never fails
	return s
}

// NewSecret generates a bootstrap secret, which the user saves in a file.
func NewSecret() string { return NewSeed().Text() }

// SeedFrom derives the seed from a bootstrap secret. White space around the secret is ignored.
func SeedFrom(secret string) (Seed, error) {
	secret = strings.TrimSpace(secret)
	if len(secret) < MinSecret {
		return Seed{}, fmt.Errorf("the bootstrap secret is too short: its length is %d, but at least %d random characters are required. "+
			"To generate a secret, run: supd secret", len(secret), MinSecret)
	}
	var s Seed
	copy(s.bytes[:], derive([]byte(secret), labelSeed))
	return s, nil
}

// ParseSeed reads a seed as Text writes it.
func ParseSeed(text string) (Seed, error) {
	b, err := hex.DecodeString(strings.TrimSpace(text))
	if err != nil || len(b) != seedSize {
		return Seed{}, errors.New("invalid seed: expected 64 hexadecimal digits") // must not reveal the seed
	}
	return Seed{[seedSize]byte(b)}, nil
}

// Text encodes the seed for its file and for another voter. It is secret.
func (s Seed) Text() string { return hex.EncodeToString(s.bytes[:]) }

// IsZero reports whether there is no seed.
func (s Seed) IsZero() bool { return s == Seed{} }

// String hides the seed.
func (s Seed) String() string { return "(secret)" }

// GoString hides the seed.
func (s Seed) GoString() string { return "(secret)" }

// LogValue hides the seed.
func (s Seed) LogValue() slog.Value { return slog.StringValue("(secret)") }

// MarshalText hides the seed, so that it cannot leak into JSON.
func (s Seed) MarshalText() ([]byte, error) { return []byte("(secret)"), nil }

// GossipKey derives the AES-256 gossip key of a generation.
func (s Seed) GossipKey(generation uint64) []byte {
	return derive(s.bytes[:], labelGossip+strconv.FormatUint(generation, 10))
}

// CA derives the certificate authority from the seed.
func (s Seed) CA() (*CA, error) {
	return newCA(ed25519.NewKeyFromSeed(derive(s.bytes[:], labelCAKey)))
}

// derive derives a 32-byte key from a secret for the purpose named by label.
func derive(secret []byte, label string) []byte {
	b, err := hkdf.Key(sha256.New, secret, nil, label, 32)
	if err != nil {
		panic("pki: key derivation failed, possibly because Go is in FIPS mode: " + err.Error())
	}
	return b
}
