package raftstore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/raftstore"
	"supd/supervisor/test/powertest"
)

func TestMigrationKeepsEverything(t *testing.T) {
	t.Parallel()
	for _, from := range backends {
		t.Run(string(from), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			a := filled(t, dir, from)
			o := options(dir, "a")
			o.Backend, o.Stream = otherBackend(from), silent{}
			if _, _, err := raftstore.Migrate(o); !errors.Is(err, raftstore.ErrInUse) {
				t.Errorf("Migrate beside a running store: %v, want ErrInUse", err)
			}
			a.end()
			want, err := keptIn(dir, "a")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := raftstore.Open(o); !errors.Is(err, raftstore.ErrOtherBackend) {
				t.Fatalf("Open with the other backend: %v, want ErrOtherBackend", err)
			}
			for _, was := range []raftstore.Backend{from, o.Backend} {
				if got, n, err := raftstore.Migrate(o); err != nil || got != was || n < 15 {
					t.Fatalf("Migrate = %s, %d, %v; want %s and the entries after the snapshot", got, n, err, was)
				}
				if got, err := keptIn(dir, "a"); err != nil || got != want {
					t.Fatalf("the store has %+v (%v), want %+v", got, err, want)
				}
			}
			dirs, err := filepath.Glob(filepath.Join(dir, "wal-*"))
			if err != nil || (len(dirs) == 1) != (o.Backend == raftstore.WAL) {
				t.Errorf("with the backend %s: got the segment directories %v, %v, want one only for WAL", o.Backend, dirs, err)
			}
			o.Heartbeat = 50 * time.Millisecond
			leader(t, start(t, o, "127.0.0.1:0")).fill(t, 200, 5)
		})
	}
}

// The segments survive the loss of raft.db, because an operator may bring that file back.
func TestSegmentsOutlastALostIndex(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	aloneWith(t, dir, raftstore.WAL).end()
	want, err := keptIn(dir, "a")
	db, away := filepath.Join(dir, "raft.db"), filepath.Join(t.TempDir(), "raft.db")
	if err := errors.Join(err, os.Rename(db, away), os.Remove(filepath.Join(dir, "applied"))); err != nil {
		t.Fatal(err)
	}
	o := options(dir, "a")
	o.Backend, o.Stream = raftstore.WAL, silent{}
	s, err := raftstore.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Close(), os.Rename(away, db)); err != nil {
		t.Fatal(err)
	}
	if got, err := keptIn(dir, "a"); err != nil || got != want {
		t.Errorf("the store has %+v (%v), want %+v", got, err, want)
	}
}

// TestPowerMigrating is the program whose power is cut. Its node alternates between writing and being migrated.
func TestPowerMigrating(t *testing.T) {
	dir, say := powertest.Child(t)
	o := options(filepath.Join(dir, "n0", "raft"), "n0")
	o.Heartbeat = 50 * time.Millisecond
	for _, o.Backend = range []raftstore.Backend{raftstore.Bolt, raftstore.WAL, raftstore.Bolt} {
		if _, err := raftstore.Inspect(o); err == nil {
			if _, _, err := raftstore.Migrate(o); err != nil {
				t.Fatal(err)
			}
		}
		n := start(t, o, "127.0.0.1:0")
		if !n.HasState() {
			if err := n.Bootstrap(testContext(t), []raftstore.Server{{ID: n.id, Addr: n.addr, Voter: true}}); err != nil {
				t.Fatal(err)
			}
		}
		if leader(t, n).View().Cluster.ID == "" {
			initCluster(t, n)
		}
		proposeMany(t, n, fmt.Sprintf("m%x", rand.Uint32()), 8, say)
		n.end()
	}
}

func TestPowerCutInAMigration(t *testing.T) {
	t.Parallel()
	powertest.Lives(t, powertest.Life{
		Child: "TestPowerMigrating", Cuts: 200, PerLife: 50, KillWithin: 200,
		Check: func(dir string, said []string) error { return heard(said).check(dir, 1) },
	})
}
