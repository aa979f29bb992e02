package pki

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The labels of the key that encrypts members' secrets, and of an earlier such key in a lineage. They must never change.
const (
	labelSecretsKey = "supd/v1 secrets key"
	labelEarlierKey = "supd/v1 earlier secrets key"
)

// earlierKeyLine begins the line of a lineage that holds the secrets key of one CA, encrypted with that of the next.
// PEM parsers skip such lines.
const earlierKeyLine = "earlier-key: "

// ErrNoKey means that a value was encrypted with a key that the keyring lacks, or has been altered.
var ErrNoKey = errors.New("no key is available that decrypts the value")

// Keyring encrypts and decrypts the values of members' secrets with AES-256-GCM. The first key encrypts.
type Keyring struct{ keys []cipher.AEAD }

func newAEAD(key []byte) cipher.AEAD {
	block, err := aes.NewCipher(key)
	var aead cipher.AEAD
	if err == nil {
		aead, err = cipher.NewGCMWithRandomNonce(block)
	}
	if err != nil {
		panic("pki: cannot use a derived key: " + err.Error())
	}
	return aead
}

func (s Seed) secretsKey() []byte { return derive(s.bytes[:], labelSecretsKey) }

// Keyring returns the key of the seed, and the earlier keys that the seed unlocks in the lineages. It is empty for the zero Seed.
func (s Seed) Keyring(lineages ...string) (k Keyring) {
	if s.IsZero() {
		return k
	}
	k.keys = []cipher.AEAD{newAEAD(s.secretsKey())}
	for _, text := range lineages {
		for _, line := range slices.Backward(strings.Split(text, "\n")) { // each key unlocks the one before it
			sealed, ok := strings.CutPrefix(line, earlierKeyLine)
			if !ok {
				continue
			}
			if key, err := k.Unseal(labelEarlierKey, sealed); err == nil { // otherwise it is from before a lost seed
				k.keys = append(k.keys, newAEAD(key))
			}
		}
	}
	return k
}

// Keyring returns the keys of the store's seed and of the next one during a rotation, with all earlier keys.
// clusterLineage is the one in the log, which a node that has just joined has not saved yet.
func (s *Store) Keyring(clusterLineage string) Keyring {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.seed.Keyring(s.lineageText, clusterLineage)
	if s.next != nil {
		k.keys = append(k.keys, s.next.seed.Keyring(s.next.lineageText).keys...)
	}
	return k
}

// ReadKeyring is Store.Keyring for a directory that may be a read-only backup, or in use. It needs only the files seed
// and lineage.pem.
func ReadKeyring(dir, clusterLineage string) (Keyring, error) {
	text, err := os.ReadFile(filepath.Join(dir, fileSeed))
	var seed Seed
	if err == nil {
		seed, err = ParseSeed(string(text))
	}
	if err != nil {
		return Keyring{}, fmt.Errorf("cannot read the cluster's secret: %w", err)
	}
	own, err := os.ReadFile(filepath.Join(dir, fileLineage))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Keyring{}, err
	}
	return seed.Keyring(string(own), clusterLineage), nil
}

// Inherit appends the secrets key of the earlier seed to a lineage, encrypted so that only holders of s can read it.
func (s Seed) Inherit(earlier Seed, lineagePEM []byte) ([]byte, error) {
	sealed, err := s.Keyring().Seal(labelEarlierKey, earlier.secretsKey())
	return slices.Concat(lineagePEM, []byte(earlierKeyLine+sealed+"\n")), err
}

// Inherits reports whether the last CA of a lineage has received the secrets key of its predecessor.
func Inherits(lineagePEM string) bool {
	text := strings.TrimSpace(lineagePEM)
	return strings.HasPrefix(text[strings.LastIndexByte(text, '\n')+1:], earlierKeyLine)
}

// Seal encrypts a value. The result can be decrypted only with the same label, so it cannot be passed off as another value.
func (k Keyring) Seal(label string, value []byte) (string, error) {
	if len(k.keys) == 0 {
		return "", errors.New("no key is available to encrypt the value")
	}
	return base64.StdEncoding.EncodeToString(k.keys[0].Seal(nil, nil, value, []byte(label))), nil
}

// Unseal decrypts a result of Seal. It fails with ErrNoKey.
func (k Keyring) Unseal(label, sealed string) ([]byte, error) {
	b, err := base64.StdEncoding.DecodeString(sealed)
	if err != nil {
		return nil, ErrNoKey
	}
	for _, key := range k.keys {
		if value, err := key.Open(nil, nil, b, []byte(label)); err == nil {
			return value, nil
		}
	}
	return nil, ErrNoKey
}
