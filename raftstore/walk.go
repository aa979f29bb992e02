package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// walkBolt reads every reachable page to detect damage early, and returns the indexes of the entries. It opens the log
// read-only. When opened for writing, bbolt scans for free pages in a background goroutine, whose panic on a damaged
// page cannot be recovered.
func walkBolt(path string) (entries []uint64, err error) {
	if info, serr := os.Stat(path); errors.Is(serr, fs.ErrNotExist) || (serr == nil && info.Size() == 0) {
		return nil, nil
	}

	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockWait, ReadOnly: true})
	if err != nil {
		return nil, openError(err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if err := checkPages(path, db.Info().PageSize); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrDamaged, err)
	}

	err = db.View(func(tx *bbolt.Tx) error {
		buckets := 0
		err := tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			buckets++
			switch string(name) {
			case "logs":
				return inOrder(b, func(k []byte) error {
					if len(k) != 8 {
						return fmt.Errorf("invalid log entry key %q", k)
					}
					entries = append(entries, binary.BigEndian.Uint64(k))
					return nil
				})
			case "conf":
				return inOrder(b, known)
			}
			return fmt.Errorf("unknown bucket %q in raft.db", name)
		})
		if err == nil && buckets == 1 {
			err = errors.New("one of the two buckets in raft.db is missing")
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	return entries, nil
}

// Owner returns the server ID that is recorded in the store in dir. The store must not be in use.
func Owner(dir string) (owner string, err error) {
	err = guarded(func() error {
		owner, err = readOwner(dir)
		return err
	})
	return owner, err
}

func readOwner(dir string) (string, error) {
	path := filepath.Join(dir, "raft.db")
	if _, err := os.Stat(path); err != nil {
		return "", err
	}
	if _, err := walkBolt(path); err != nil {
		return "", err
	}
	b, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: lockWait, ReadOnly: true}})
	if err != nil {
		return "", openError(err)
	}
	owner, err := checksummed{b}.Get([]byte(keyOwner))
	return string(owner), errors.Join(err, b.Close())
}

// inOrder reads a bucket, whose keys must ascend.
func inOrder(b *bbolt.Bucket, key func([]byte) error) error {
	last := ""
	return b.ForEach(func(k, v []byte) error {
		if v == nil || string(k) <= last {
			return fmt.Errorf("key %q is out of order or has no value", k)
		}
		last = string(k)
		return key(k)
	})
}

// known rejects keys that neither Raft nor this package writes, because a flipped bit in a key would hide its value.
func known(k []byte) error {
	switch name := string(k); {
	case name == keyOwner, name == keyTerm, name == keyWAL, name == keyVoteTerm, name == keyVoteFor:
		return nil
	}
	return fmt.Errorf("unknown key %q in raft.db", k)
}
