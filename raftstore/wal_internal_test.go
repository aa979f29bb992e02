package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// fillingDisk fails the writes of raft.db while it is full.
type fillingDisk struct {
	raft.StableStore
	full *atomic.Bool
}

var errFull = errors.New("the disk is full")

func (d fillingDisk) Set(k, v []byte) error {
	if d.full.Load() {
		return errFull
	}
	return d.StableStore.Set(k, v)
}

// walWalk uses a walLog as Raft does, and records the entries that the log must hold.
type walWalk struct {
	t    *testing.T
	r    *rand.Rand
	s    *Store
	full atomic.Bool
	want []*raft.Log
	next uint64 // the index of the next entry
}

// insist repeats a write that failed because the disk was full, after freeing space.
func (w *walWalk) insist(write func() error) {
	err := write()
	if errors.Is(err, errFull) {
		w.full.Store(false)
		err = write()
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *walWalk) append() {
	var entries []*raft.Log
	for range 1 + w.r.IntN(5) {
		data := bytes.Repeat(fmt.Append(nil, w.r.Uint32()), 1+w.r.IntN(90))
		entries = append(entries, &raft.Log{Index: w.next, Term: w.r.Uint64N(9), Type: raft.LogNoop, Data: data})
		w.next++
	}
	w.insist(func() error { return w.s.entries().StoreLogs(entries) })
	w.want = append(w.want, entries...)
}

func (w *walWalk) check() error {
	indexes, err := indexesOf(w.s.entries())
	if err != nil || len(indexes) != len(w.want) {
		return fmt.Errorf("the log has the entries %v (%v), want %d entries", indexes, err, len(w.want))
	}
	for _, want := range w.want {
		var got raft.Log
		if err := w.s.entries().GetLog(want.Index, &got); err != nil || got.Term != want.Term || !bytes.Equal(got.Data, want.Data) {
			return fmt.Errorf("entry %d differs from the one that was stored (%v)", want.Index, err)
		}
	}
	if len(w.want) > 0 {
		if err := w.s.entries().GetLog(w.want[0].Index-1, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			return fmt.Errorf("the entry before the first: %v, want ErrLogNotFound", err)
		}
	}
	return nil
}

// The log holds what was stored, through truncations, gaps, a disk that fills when a segment ends, and restarts.
func TestWALHoldsWhatWasStored(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	t.Log("seed", seed)
	w := &walWalk{t: t, r: rand.New(rand.NewPCG(seed, 0)), next: 1}
	dir := t.TempDir()
	w.open(dir)
	defer func() { w.s.closeFiles() }()
	if err := w.s.toWAL(); err != nil {
		t.Fatal(err)
	}
	for step := range 600 {
		cut := w.r.IntN(len(w.want) + 1)
		what := "append"
		switch n := w.r.IntN(20); {
		case n < 2 && cut > 0:
			what = "compact"
			w.insist(func() error { return w.s.entries().DeleteRange(w.want[0].Index, w.want[cut-1].Index) })
			w.want = w.want[cut:]
		case n < 5 && cut < len(w.want):
			what = "truncate"
			w.next = w.want[cut].Index
			w.insist(func() error { return w.s.entries().DeleteRange(w.next, w.want[len(w.want)-1].Index) })
			w.want = w.want[:cut]
		case n == 5 && cut < len(w.want):
			what = "overwrite"
			w.next, w.want = w.want[cut].Index, w.want[:cut]
			w.append()
		case n == 6:
			what = "leave a gap"
			w.next, w.want = w.next+5, nil
			w.append()
		case n < 9:
			what = "fill the disk"
			w.full.Store(true)
		case n < 12:
			what = "restart"
			w.s.closeFiles()
			w.open(dir)
		default:
			w.append()
		}
		if err := w.check(); err != nil {
			t.Fatalf("step %d, %s: %v", step, what, err)
		}
	}
}

// open opens only the log, because the walk's store has no term and no snapshot.
func (w *walWalk) open(dir string) {
	w.s = closed(Options{Dir: dir, ID: "a", TrailingLogs: 8})
	var err error
	if w.s.bolt, err = raftboltdb.NewBoltStore(w.s.path("raft.db")); err != nil {
		w.t.Fatal(err)
	}
	w.s.stableDB = checksummed{fillingDisk{w.s.bolt, &w.full}}
	if _, err := w.s.openEntries(nil); err != nil {
		w.t.Fatal(err)
	}
}
