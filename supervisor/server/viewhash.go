package server

import (
	"crypto/sha256"
	"fmt"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// viewHash caches the hash of the last requested View, which costs as much as a snapshot. Callers wait while it is
// computed.
type viewHash struct {
	mu    sync.Mutex // guards what follows, and is held while a hash is computed
	index uint64     // identifies the View, which need not be kept
	hash  string     // empty until the first hash is computed
	made  int        // how many hashes were computed, for tests
}

func (h *viewHash) get(v *state.View) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.hash == "" || h.index != v.Index {
		h.index, h.hash = v.Index, hashOf(v.Digest())
		h.made++
	}
	return h.hash
}

// hashOf combines the parts of a digest into one checksum.
func hashOf(d spec.Digest) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, d.Parts))) // fmt sorts a map by key
}
