package raftstore

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"supd/supervisor/sys/retry"
)

const (
	// hungAfter is how long a single write may take before the disk counts as hung.
	hungAfter = 4 * time.Second
	// refuseAfter is how long a disk may hang before the store refuses new connections. The leader opens one for each
	// retry, and Raft keeps each of them until the write returns.
	refuseAfter = 30 * time.Second
	// probeEvery is the pause between two probes of the disk.
	probeEvery = time.Second
)

// writeTimer times the writes to the store's disk, including those that have not returned.
type writeTimer struct {
	// before runs at the start of each write. Only tests set it.
	before atomic.Pointer[func()]

	mu      sync.Mutex  // guards the fields below
	pending []time.Time // when each unfinished write began, the oldest first
	last    time.Duration
}

// timed calls write, and returns its result.
func (w *writeTimer) timed(write func() error) error {
	defer w.end(w.begin())
	if before := w.before.Load(); before != nil {
		(*before)()
	}
	return write()
}

func (w *writeTimer) begin() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.pending = append(w.pending, now)
	return now
}

func (w *writeTimer) end(began time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.pending, began.Equal)
	w.pending = slices.Delete(w.pending, i, i+1)
	w.last = time.Since(began)
}

func (w *writeTimer) delays() (waiting, last time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.pending) > 0 {
		waiting = time.Since(w.pending[0])
	}
	return waiting, w.last
}

// DiskDelay returns how long a write currently takes. That is the age of the oldest unfinished write, or the duration of
// the last finished one if that is longer. hung means that a write has been unfinished for hungAfter.
func (s *Store) DiskDelay() (delay time.Duration, hung bool) {
	waiting, last := s.disk.delays()
	return max(waiting, last), waiting >= hungAfter
}

// probeDisk reveals a disk that hangs while the log is idle. A lone server does not probe, because no other node could
// take over its work.
func (s *Store) probeDisk(ctx context.Context) error {
	for retry.Pause(ctx, probeEvery) {
		if len(s.Servers()) < 2 {
			continue
		}
		if err := s.disk.timed(s.writeProbe); err != nil { // the disk has answered, and the log may still have room
			s.log.Debug("failed to probe the disk of the Raft store", "err", err)
		}
	}
	return nil
}

// writeProbe overwrites one byte in place, which needs neither free space nor a commit of the file system's journal.
func (s *Store) writeProbe() error {
	f, err := os.OpenFile(s.path("probe"), os.O_WRONLY|os.O_CREATE|syscall.O_DSYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n")
	return errors.Join(err, f.Close())
}
