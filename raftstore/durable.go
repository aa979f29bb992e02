package raftstore

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/flock"
)

// A file's name becomes durable only when its directory is synced. Neither bbolt nor Raft's snapshot store syncs every
// directory that it changes.

// createBolt creates the log if it does not exist. It does so atomically, because the next Open would report a partial
// file as damage. It locks the directory meanwhile to exclude a second supd.
func createBolt(path string, options *bbolt.Options) (err error) {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, flock.Release(dir)) }()
	err = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrInUse
	}
	if err != nil {
		return fmt.Errorf("cannot lock %s: %w", dir.Name(), err)
	}

	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	fresh := path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) { // left by a crash
		return err
	}
	db, err := bbolt.Open(fresh, 0o600, options)
	if err != nil {
		return openError(err)
	}
	return errors.Join(db.Close(), os.Rename(fresh, path))
}

// snapshotStore wraps Raft's snapshot store, and syncs a snapshot's directory before it gets its final name. Otherwise a
// power cut could leave the newest snapshot unreadable after the entries that it covers have been removed.
type snapshotStore struct {
	*raft.FileSnapshotStore

	dir string
}

// Create starts a snapshot, and makes the names of its two files durable.
func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, ci uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(v, index, term, c, ci, t)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncDir(filepath.Join(s.dir, sink.ID()+".tmp")); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot create a snapshot: %w", err), sink.Cancel())
	}
	return &snapshotSink{sink, filepath.Join(s.dir, sink.ID())}, nil
}

// Raft has no checksum for a snapshot's metadata, which holds the membership, so this package adds one.
const (
	snapshotMeta = "meta.json"
	snapshotSum  = "meta.sum"
)

// snapshotSink wraps Raft's sink, and writes the metadata checksum when the snapshot is finished.
type snapshotSink struct {
	raft.SnapshotSink

	dir string
}

// Close finishes the snapshot. A crash can leave a finished snapshot without a checksum.
func (s *snapshotSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	sum, err := sumFile(filepath.Join(s.dir, snapshotMeta))
	if err != nil {
		return fmt.Errorf("cannot finish a snapshot: %w", err)
	}
	if err := durable.WriteFile(filepath.Join(s.dir, snapshotSum), sum, 0o600); err != nil {
		return fmt.Errorf("cannot finish a snapshot: %w", err)
	}
	return nil
}

// check verifies a snapshot's metadata against its checksum, if it has one.
func (s *snapshotStore) check(id string) error {
	want, err := os.ReadFile(filepath.Join(s.dir, id, snapshotSum))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // see snapshotSink.Close
	}
	if err != nil {
		return err
	}
	got, err := sumFile(filepath.Join(s.dir, id, snapshotMeta))
	if err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("%w: checksum mismatch in the metadata of snapshot %s", ErrDamaged, id)
	}
	return nil
}

func sumFile(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	sum := sha256.Sum256(b)
	return fmt.Appendf(nil, "%x\n", sum), err
}
