package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"supd/raftstore/state"
	"supd/supervisor/sys/durable"
)

// ErrDamaged is returned by Open when the log or the newest snapshot is corrupt or incomplete. Open never attempts a
// repair, because the other nodes have the state.
var ErrDamaged = errors.New("the Raft store is damaged")

// ErrForeign is returned by Open when the store belongs to another server.
var ErrForeign = errors.New("the Raft store belongs to another server")

// ErrInUse is returned by Open when another process has the store open.
var ErrInUse = errors.New("the data directory is in use by another supd process")

// lockWait limits the wait for another process to release the store.
const lockWait = 2 * time.Second

// openFiles opens and checks the log and the snapshots, and restores the View.
func (s *Store) openFiles() (err error) {
	if err := durable.MkdirAll(s.opts.Dir, 0o700); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			s.closeFiles()
		}
	}()
	return guarded(s.openAll)
}

// guarded calls f, and converts a panic to ErrDamaged. Reading the memory mapping of a torn file can cause a fault.
func guarded(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, p)
		}
	}()
	return f()
}

func (s *Store) openAll() error {
	options := &bbolt.Options{Timeout: lockWait, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}
	if err := createBolt(s.path("raft.db"), options); err != nil {
		return err
	}
	inBolt, err := walkBolt(s.path("raft.db"))
	if err != nil {
		return err
	}

	bolt, err := raftboltdb.New(raftboltdb.Options{Path: s.path("raft.db"), BoltOptions: options})
	if err != nil {
		return openError(err)
	}
	s.bolt, s.stableDB = bolt, checksummed{bolt}
	s.opened, err = s.openEntries(inBolt)
	if err != nil {
		return err
	}
	s.stable = &retryingStore{StableStore: s.stableDB, retrier: s.retrier, disk: s.disk}

	snaps, err := raft.NewFileSnapshotStoreWithLogger(s.opts.Dir, 2, adaptLogger(s.log))
	if err != nil {
		return err
	}
	s.snaps = &snapshotStore{snaps, s.path("snapshots")}
	if err := durable.SyncDir(s.opts.Dir); err != nil { // persists the directory entries of the log and the snapshots
		return err
	}

	s.hadRaft, err = raft.HasExistingState(s.entries(), unfinishedBootstrap{s.stableDB, s.entries()}, s.snaps)
	if err != nil {
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	if err := s.checkStable(); err != nil {
		return err
	}
	if err := s.checkOwner(); err != nil {
		return err
	}
	return s.restore(s.opened)
}

// openError distinguishes a store that is in use or inaccessible from a damaged one.
func openError(err error) error {
	switch {
	case errors.Is(err, ErrDamaged):
		return err
	case errors.Is(err, berrors.ErrTimeout):
		return ErrInUse
	case errors.Is(err, berrors.ErrInvalid), errors.Is(err, berrors.ErrChecksum), errors.Is(err, berrors.ErrVersionMismatch):
		return fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return err
	}
	return fmt.Errorf("%w (%w)", err, ErrDamaged)
}

// restore builds the View from the newest snapshot and the later entries that are known to be committed, so that reads
// work without a quorum. It reads every entry, and refuses a gap after the snapshot.
func (s *Store) restore(indexes []uint64) error {
	v, from, err := s.readSnapshot()
	if err != nil {
		return err
	}

	known := s.readApplied()
	last := from
	var entries []*raft.Log
	reached := false // the log has the entry that the file `applied` names
	for _, i := range indexes {
		l := new(raft.Log)
		if err := s.entries().GetLog(i, l); err != nil {
			return fmt.Errorf("%w: log entry %d: %v", ErrDamaged, i, err)
		}
		if i <= from {
			continue
		}
		if i != last+1 {
			return fmt.Errorf("%w: Raft log entries %d to %d are missing", ErrDamaged, last+1, i-1)
		}
		last = i
		if l.Type == raft.LogCommand {
			entries = append(entries, l)
		}
		reached = reached || (i == known.Index && l.Term == known.Term)
	}

	if last < known.Index {
		return fmt.Errorf("%w: Raft log entry %d was applied, but the log ends at entry %d", ErrDamaged, known.Index, last)
	}
	if reached {
		s.applied = known
	}

	for _, l := range entries {
		switch {
		case l.Index <= v.Index:
		case l.Index <= s.applied.Index:
			v, _ = s.apply(v, l)
		default:
			s.noteUnapplied(l)
		}
	}
	s.view.Store(v)
	return nil
}

// readSnapshot returns the newest snapshot's View and the index it covers.
func (s *Store) readSnapshot() (*state.View, uint64, error) {
	newest, err := newestSnapshot(s.path("snapshots"))
	if err != nil {
		return nil, 0, err
	}
	list, err := s.snaps.List()
	if err != nil {
		return nil, 0, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	if newest == "" {
		return state.New(), 0, nil
	}

	known := false
	for _, m := range list {
		known = known || m.ID == newest
	}
	if !known || list[0].ID != newest {
		return nil, 0, fmt.Errorf("%w: cannot read snapshot %s", ErrDamaged, newest)
	}
	if err := s.snaps.check(newest); err != nil {
		return nil, 0, err
	}

	meta, r, err := s.snaps.Open(newest)
	if err != nil {
		return nil, 0, fmt.Errorf("%w: snapshot %s: %v", ErrDamaged, newest, err)
	}
	v, err := state.ReadSnapshot(r)
	if err != nil {
		return nil, 0, errors.Join(fmt.Errorf("%w: snapshot %s: %v", ErrDamaged, newest, err), r.Close())
	}
	return v, meta.Index, r.Close()
}

// newestSnapshot finds the finished snapshot with the greatest term and index by
// its name, TERM-INDEX-TIME, whether or not it can be read.
func newestSnapshot(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}

	var newest string
	var best [3]uint64
	for _, e := range entries {
		var at [3]uint64
		if strings.HasSuffix(e.Name(), ".tmp") {
			continue
		}
		if n, err := fmt.Sscanf(e.Name(), "%d-%d-%d", &at[0], &at[1], &at[2]); n != 3 || err != nil {
			continue
		}
		if newest == "" || slices.Compare(at[:], best[:]) > 0 {
			newest, best = e.Name(), at
		}
	}
	return newest, nil
}

// appliedNote is the content of the file `applied`.
type appliedNote struct {
	position
	Sum uint32 `json:"sum,omitempty"`
	// Made is the birth time of the file that the note was written to. See checkCopy.
	Made uint64 `json:"made,omitempty"`
}

func (p position) sum() uint32 {
	return crc32.Checksum(fmt.Appendf(nil, "%d %d", p.Index, p.Term), castagnoli)
}

// readApplied returns how far the log was applied, or zero if the note is missing or damaged. An intact log never ends
// before that position.
func (s *Store) readApplied() position { return s.readAppliedNote().position }

func (s *Store) readAppliedNote() appliedNote {
	var n appliedNote
	b, err := os.ReadFile(s.path("applied"))
	if err != nil || json.Unmarshal(b, &n) != nil || n.Sum != n.sum() {
		return appliedNote{}
	}
	return n
}

// writeApplied records how far the log was applied. The record is only a hint and is checked against the log when it
// is read, so it needs no sync, and a full disk does no harm.
func (s *Store) writeApplied() {
	s.mu.Lock()
	p := s.applied
	s.mu.Unlock()
	if err := s.noteApplied(p); err != nil {
		s.log.Debug("failed to record the applied index", "err", err)
	}
}

// noteApplied replaces the file `applied` with a new one, unless p is zero.
func (s *Store) noteApplied(p position) error {
	if p.Index == 0 {
		return nil
	}
	f, err := os.OpenFile(s.path("applied.tmp"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = json.NewEncoder(f).Encode(appliedNote{p, p.sum(), birthTime(f.Name())})
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), s.path("applied"))
}

func (s *Store) closeFiles() {
	s.mu.Lock()
	done := s.filesClosed
	s.filesClosed = true
	s.mu.Unlock()
	if done || s.bolt == nil {
		return
	}
	var err error
	if s.wal != nil {
		err = s.wal.Close()
	}
	if err := errors.Join(err, s.bolt.Close()); err != nil {
		s.log.Warn("failed to close the Raft log cleanly", "err", err)
	}
}

// retryingStore stores terms and votes, and retries a write until it succeeds or the store stops. Raft would panic on
// the error. With a full or read-only disk, the node should instead stop participating in Raft and keep serving reads.
type retryingStore struct {
	raft.StableStore
	retrier *retrier
	disk    *diskTrouble
}

// Set retries the write until it succeeds.
func (p *retryingStore) Set(k, v []byte) error {
	return p.retry(func() error { return p.StableStore.Set(k, v) })
}

// SetUint64 retries the write until it succeeds.
func (p *retryingStore) SetUint64(k []byte, v uint64) error {
	return p.retry(func() error { return p.StableStore.SetUint64(k, v) })
}

func (p *retryingStore) retry(write func() error) error {
	err := p.retrier.retry("term or vote", func() error {
		err := p.disk.timed(write)
		p.disk.wrote(&p.disk.votes, err)
		return err
	})
	if err != nil {
		// Raft must neither panic nor continue without the write, so its goroutine exits.
		runtime.Goexit()
	}
	return nil
}
