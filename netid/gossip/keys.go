package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"
)

// keySize is the size of an AES-256 key.
const keySize = 32

// The encrypted format of memberlist v0.6.0. A packet is the version, a nonce and the ciphertext. A stream puts
// kindEncrypted and the length before that, and authenticates both. Version 0 is refused, because its padding can make
// the library panic.
const (
	sealVersion   = 1
	kindEncrypted = 10
	streamHead    = 5
)

// keys holds the gossip keys twice: in the library's keyring, and for the filter, which must decrypt a message before
// the library sees it. The library gets the same bytes, still encrypted, so it reads exactly what was checked. Nothing
// from a sender without a key reaches it.
type keys struct {
	ring *memberlist.Keyring
	have chan struct{} // closed once there is a key

	mu    sync.RWMutex // guards aeads, and is held for writing while ring is changed
	aeads []cipher.AEAD
}

func newKeys() (*keys, error) {
	ring, err := memberlist.NewKeyring(nil, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot create the gossip keyring: %w", err)
	}
	return &keys{ring: ring, have: make(chan struct{})}, nil
}

// set replaces all keys. The first encrypts outgoing messages, and any of them can decrypt incoming ones.
func (k *keys) set(all [][]byte) error {
	if len(all) == 0 {
		return errors.New("at least one gossip key is required")
	}

	var aeads []cipher.AEAD
	for _, key := range all {
		if len(key) != keySize {
			return fmt.Errorf("invalid gossip key: got %d bytes, expected %d", len(key), keySize)
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return fmt.Errorf("cannot use a gossip key: %w", err)
		}
		aead, err := cipher.NewGCM(block)
		if err != nil {
			return fmt.Errorf("cannot use a gossip key: %w", err)
		}
		aeads = append(aeads, aead)
	}

	// Add the new keys before removing the old ones, because the ring's primary key cannot be removed.
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, key := range all {
		if err := k.ring.AddKey(bytes.Clone(key)); err != nil {
			return fmt.Errorf("cannot use a gossip key: %w", err)
		}
	}
	if err := k.ring.UseKey(all[0]); err != nil {
		return fmt.Errorf("cannot use a gossip key: %w", err)
	}
	for _, old := range slices.Backward(k.ring.GetKeys()) { // RemoveKey shifts the later keys in place
		if !slices.ContainsFunc(all, func(key []byte) bool { return bytes.Equal(key, old) }) {
			if err := k.ring.RemoveKey(old); err != nil {
				return fmt.Errorf("cannot remove a gossip key: %w", err)
			}
		}
	}

	if len(k.aeads) == 0 {
		close(k.have)
	}
	k.aeads = aeads
	return nil
}

var errUnsealed = errors.New("the message is not encrypted with any of this cluster's keys")

// open decrypts b with any of the keys. head is the additional authenticated data.
func (k *keys) open(b, head []byte) ([]byte, error) {
	const nonce = 12
	if len(b) < 1+nonce || b[0] != sealVersion {
		return nil, errUnsealed
	}
	k.mu.RLock()
	aeads := k.aeads
	k.mu.RUnlock()
	for _, a := range aeads {
		if plain, err := a.Open(nil, b[1:1+nonce], b[1+nonce:], head); err == nil {
			return plain, nil
		}
	}
	return nil, errUnsealed
}

// sealedStream reads a stream's single message, and returns it both encrypted and decrypted.
func (k *keys) sealedStream(r io.Reader) (raw, plain []byte, err error) {
	var seen bytes.Buffer
	if n, err := io.CopyN(&seen, r, streamHead); err != nil {
		if n > 0 && seen.Bytes()[0] != kindEncrypted {
			return nil, nil, errUnsealed
		}
		return nil, nil, err
	}
	head := seen.Bytes()
	size := binary.BigEndian.Uint32(head[1:])
	if head[0] != kindEncrypted || size > maxState {
		return nil, nil, errUnsealed
	}
	if _, err := io.CopyN(&seen, r, int64(size)); err != nil {
		return nil, nil, err
	}
	raw = seen.Bytes()
	plain, err = k.open(raw[streamHead:], raw[:streamHead])
	return raw, plain, err
}
