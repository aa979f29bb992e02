package raftstore_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/raftstore"
)

// copyOf copies a store that is not open, and returns the new directory.
func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}

// openOnce opens and closes the store of a node that has recorded this generation count, and returns the new count.
func openOnce(dir, id string, count uint64) (uint64, error) {
	o := options(dir, id)
	o.Stream, o.GenerationCount = silent{}, count
	s, err := raftstore.Open(o)
	if err != nil {
		return 0, err
	}
	return s.Generation().Count, s.Close()
}

func TestCopiesAreNotUsed(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	initCluster(t, leader(t, nodes...))
	for _, n := range nodes {
		n.end()
	}
	dir, id := nodes[0].dir, nodes[0].id
	count, err := openOnce(dir, id, nodes[0].Generation().Count)
	if err != nil || count != nodes[0].Generation().Count+1 {
		t.Fatalf("opening the node's own store: got the count %d after %d, %v, want an increment", count, nodes[0].Generation().Count, err)
	}
	old := copyOf(t, dir)
	if !raftstore.ReportsBirthTime(old) {
		t.Skip("this file system does not tell when a file was made")
	}
	if _, err := openOnce(old, id, count); !errors.Is(err, raftstore.ErrMoved) {
		t.Errorf("opening a copy: got %v, want ErrMoved", err)
	}
	if err := raftstore.Accept(raftstore.Options{Dir: old, ID: id}); err != nil {
		t.Fatal(err)
	}
	if _, err := openOnce(old, id, count); err != nil {
		t.Errorf("opening an accepted copy: got %v, want no error", err)
	}
	// The original store now lacks a generation that the node has recorded.
	if _, err := openOnce(dir, id, count+1); !errors.Is(err, raftstore.ErrCopied) || errors.Is(err, raftstore.ErrMoved) {
		t.Errorf("opening a store that lacks a generation: got %v, want ErrCopied but not ErrMoved", err)
	}
}

// A copy of a single server's store is accepted, because no other server relies on its vote.
func TestCopyOfOneServerIsUsed(t *testing.T) {
	t.Parallel()
	a := alone(t, t.TempDir())
	a.end()
	if _, err := openOnce(copyOf(t, a.dir), "a", a.Generation().Count); err != nil {
		t.Error(err)
	}
}

// overwrite writes the files of from over those of to, and keeps their inodes, as rsync --inplace does.
func overwrite(t *testing.T, from, to string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(from), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		}
		b, err := os.ReadFile(filepath.Join(from, name))
		return errors.Join(err, os.WriteFile(filepath.Join(to, name), b, 0o600))
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestBackupWrittenInPlaceIsRefused(t *testing.T) {
	t.Parallel()
	for _, backend := range backends {
		t.Run(string(backend), func(t *testing.T) {
			t.Parallel()
			a := aloneWith(t, t.TempDir(), backend)
			if !raftstore.ReportsBirthTime(a.dir) {
				t.Skip("this file system does not tell when a file was made")
			}
			if err := a.AddNonvoter(testContext(t), "b", "127.0.0.1:1"); err != nil {
				t.Fatal(err)
			}
			a.end()
			backup, o := copyOf(t, a.dir), options(a.dir, "a")
			o.Backend, o.Heartbeat = backend, 50*time.Millisecond
			overwrite(t, backup, a.dir) // harmless, because the backup is still current
			later := start(t, o, "127.0.0.1:0")
			leader(t, later).fill(t, 0, 1)
			later.end()
			overwrite(t, backup, a.dir)
			o.Stream, o.GenerationCount = silent{}, a.Generation().Count
			if _, err := raftstore.Open(o); !errors.Is(err, raftstore.ErrCopied) {
				t.Errorf("got %v, want ErrCopied", err)
			}
		})
	}
}
