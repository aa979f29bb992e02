package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/durable"
)

// walPrefix is the name prefix of a segment directory.
const walPrefix = "wal-"

// walIndex records where the entries are stored. It is the value of keyWAL.
type walIndex struct {
	// Dir is the name of the directory of segments, or "" if the entries are in raft.db.
	Dir   string                `json:"dir,omitempty"`
	State types.PersistentState `json:"state"`
}

func readWALIndex(stable checksummed) (index walIndex, err error) {
	b, err := stable.Get([]byte(keyWAL))
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return index, nil
	}
	if err != nil {
		return index, err
	}
	return index, json.Unmarshal(b, &index)
}

func (i walIndex) write(stable checksummed) error {
	b, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return stable.Set([]byte(keyWAL), b)
}

// removeUnused removes the directories of segments that raft.db does not name.
func (o walOptions) removeUnused() error {
	index, err := readWALIndex(o.stable)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(o.dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), walPrefix) && e.Name() != index.Dir {
			err = errors.Join(err, os.RemoveAll(filepath.Join(o.dir, e.Name())))
		}
	}
	return err
}

// walFiles is the storage layer for raft-wal. The default layer lists a segment before it creates the file, so it cannot
// distinguish a lost last segment from a new one. Here a segment is complete and durable before the index names it.
type walFiles struct {
	dir string

	mu     sync.Mutex // guards the fields below
	index  walIndex
	stable *checksummed // where index is stored, or nil while the segments are only a copy
}

var (
	_ types.MetaStore = (*walFiles)(nil)
	_ types.VFS       = (*walFiles)(nil)
)

// check returns ErrDamaged if a segment is missing or truncated.
func (f *walFiles) check() error {
	for _, s := range f.index.State.Segments {
		info, err := os.Stat(filepath.Join(f.dir, segment.FileName(s)))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("%w: %v", ErrDamaged, err)
		case err != nil:
			return err
		case info.Size() < int64(s.SizeLimit):
			return fmt.Errorf("%w: %s is truncated", ErrDamaged, filepath.Join(f.dir, info.Name()))
		}
	}
	return nil
}

// keepIn writes the index to stable, now and at each change.
func (f *walFiles) keepIn(stable checksummed) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stable = &stable
	return f.index.write(stable)
}

// Load returns the list of segments.
func (f *walFiles) Load(string) (types.PersistentState, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.index.State, nil
}

// CommitState creates the files of new segments, and then stores the list.
func (f *walFiles) CommitState(state types.PersistentState) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range state.Segments {
		if s.ID >= f.index.State.NextSegmentID {
			if err := writeZeros(filepath.Join(f.dir, segment.FileName(s)), int64(s.SizeLimit)); err != nil {
				return err
			}
		}
	}
	next := walIndex{Dir: f.index.Dir, State: state}
	if f.stable != nil {
		if err := next.write(*f.stable); err != nil {
			return err
		}
	}
	f.index = next
	return nil
}

// writeZeros creates a durable file of zeros. A later write into it changes no metadata, so its sync is one request to the
// disk. Writing page by page keeps the cache from using large pages, which each sync would have to walk.
func writeZeros(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	page := make([]byte, os.Getpagesize())
	for left := size; left > 0 && err == nil; left -= int64(len(page)) {
		_, err = f.Write(page)
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return durable.SyncDir(filepath.Dir(path))
}

// GetStable is unsupported, because Raft reads terms and votes from raft.db.
func (f *walFiles) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// SetStable is unsupported, because Raft writes terms and votes to raft.db.
func (f *walFiles) SetStable(_, _ []byte) error { return errors.ErrUnsupported }

// Close does nothing, because the Store owns raft.db.
func (f *walFiles) Close() error { return nil }

// ListDir returns the names of the files in dir.
func (f *walFiles) ListDir(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

// Create opens a segment that CommitState has created.
func (f *walFiles) Create(dir, name string, _ uint64) (types.WritableFile, error) {
	return f.OpenWriter(dir, name)
}

// Delete removes a segment that the index no longer names. If a power cut brings it back, raft-wal removes it again.
func (f *walFiles) Delete(dir, name string) error { return os.Remove(filepath.Join(dir, name)) }

// OpenReader opens a finished segment.
func (f *walFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return os.Open(filepath.Join(dir, name))
}

// OpenWriter opens the last segment. It syncs any data that a killed supd left unsynced, because Raft will treat that
// data as stored.
func (f *walFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err := (segmentFile{file}).Sync(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return segmentFile{file}, nil
}

type segmentFile struct{ *os.File }

// Sync does not sync the file's timestamps, which would cost a commit of the file system's journal.
func (f segmentFile) Sync() error {
	if err := unix.Fdatasync(int(f.Fd())); err != nil {
		return &fs.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}
