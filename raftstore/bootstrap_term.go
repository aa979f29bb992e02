package raftstore

import "github.com/hashicorp/raft"

// bootstrapTerm is the term that Raft writes before the first entry of a new cluster. Elections begin above it.
const bootstrapTerm = 1

// unfinishedBootstrap hides the term of a bootstrap that a crash interrupted before its entry was written. Raft would
// mistake that term for an existing cluster, refuse another bootstrap, and wait forever for a membership. A server in that
// state has neither voted nor acknowledged anything.
type unfinishedBootstrap struct {
	raft.StableStore

	log raft.LogStore
}

func (u unfinishedBootstrap) GetUint64(key []byte) (uint64, error) {
	n, err := u.StableStore.GetUint64(key)
	if err != nil || string(key) != keyTerm || n != bootstrapTerm {
		return n, err
	}
	if last, err := u.log.LastIndex(); err != nil || last == 0 {
		return 0, err
	}
	return n, nil
}

// SetUint64 does not write the hidden term back, so the term on disk never decreases.
func (u unfinishedBootstrap) SetUint64(key []byte, n uint64) error {
	if string(key) == keyTerm && n == 0 {
		return nil
	}
	return u.StableStore.SetUint64(key, n)
}
