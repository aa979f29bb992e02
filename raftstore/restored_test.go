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

// copyOf is a copy of a store that nobody has open.
func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}

// openOnce opens a store of a node that has started so often, closes it, and tells its life.
func openOnce(dir, id string, life uint64) (uint64, error) {
	o := options(dir, id)
	o.Stream, o.GenerationCount = silent{}, life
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
	life, err := openOnce(dir, id, nodes[0].Generation().Count)
	if err != nil || life != nodes[0].Generation().Count+1 {
		t.Fatalf("its own store: life %d after %d, %v", life, nodes[0].Generation().Count, err)
	}
	old := copyOf(t, dir)
	if !raftstore.TellsBirth(old) {
		t.Skip("this file system does not tell when a file was made")
	}
	if _, err := openOnce(old, id, life); !errors.Is(err, raftstore.ErrMoved) {
		t.Errorf("a copy: %v", err)
	}
	if err := raftstore.Accept(raftstore.Options{Dir: old, ID: id}); err != nil {
		t.Fatal(err)
	}
	if _, err := openOnce(old, id, life); err != nil {
		t.Errorf("a copy that was accepted: %v", err)
	}
	// The same store again, which lacks a life that the node has had.
	if _, err := openOnce(dir, id, life+1); !errors.Is(err, raftstore.ErrCopied) || errors.Is(err, raftstore.ErrMoved) {
		t.Errorf("a store that lacks a life: %v", err)
	}
}

// TestCopyOfOneServerIsUsed: nobody relies on the vote of one that is alone.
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
			if !raftstore.TellsBirth(a.dir) {
				t.Skip("this file system does not tell when a file was made")
			}
			if err := a.AddNonvoter(testContext(t), "b", "127.0.0.1:1"); err != nil {
				t.Fatal(err)
			}
			a.end()
			backup, o := copyOf(t, a.dir), options(a.dir, "a")
			o.Backend, o.Heartbeat = backend, 50*time.Millisecond
			overwrite(t, backup, a.dir) // nothing is older yet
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
