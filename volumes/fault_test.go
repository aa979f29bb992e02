package volumes_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"supd/supervisor/test/waittest"
	"supd/volumes"
)

// faults makes the nth change on disk fail. With crash, all later changes fail too.
type faults struct {
	err   error
	crash bool
	at    int64 // 0: none
	n     atomic.Int64
	op    atomic.Value
}

func (f *faults) fault(op, path string) error {
	n := f.n.Add(1)
	if f.at == 0 || n < f.at || (n > f.at && !f.crash) {
		return nil
	}
	if n == f.at {
		f.op.Store(op + " " + filepath.Base(path))
	}
	return f.err
}

var errCrash = errors.New("the machine went away")

// operation is a change on disk that is tested with a fault at each step. before prepares it, and do performs it. held
// checks what must be true after any fault. Repeating do must then succeed, and after checks the result.
type operation struct {
	before func(t *testing.T, p *volumes.Pool)
	do     func(t *testing.T, p *volumes.Pool) error
	held   func(t *testing.T, p *volumes.Pool, dir string)
	after  func(t *testing.T, p *volumes.Pool, dir string)
	// slow makes it a long test, and excludes it from TestDiskErrorAnywhere, where other operations make the same calls.
	slow bool
}

var sample = claim(0, "aaaaaaaa")

func withRow(t *testing.T, p *volumes.Pool) {
	write(t, ensure(t, p, sample).Data+"/row", "1")
	must(t, p.Take(sample, 3, "n1"))
	must(t, p.OnceDone(sample, "first"))
}

func trashedRow(t *testing.T, p *volumes.Pool) {
	withRow(t, p)
	must(t, p.Trash(sample))
}

// rowSomewhere checks that the row exists in exactly one place.
func rowSomewhere(t *testing.T, _ *volumes.Pool, dir string) {
	t.Helper()
	found, err := filepath.Glob(dir + "/*/*/data/row")
	must(t, err)
	trash, err := filepath.Glob(dir + "/.trash/*/*/data/row")
	must(t, err)
	if all := append(found, trash...); len(all) != 1 || read(t, all[0]) != "1" {
		t.Fatalf("the row is in %q, want exactly one intact copy", all)
	}
}

var operations = map[string]operation{
	"Import": importing("pgdata"),
	"Ensure": {
		do: func(t *testing.T, p *volumes.Pool) error {
			_, err := p.Ensure(t.Context(), sample)
			return err
		},
		held: func(t *testing.T, p *volumes.Pool, dir string) {
			// A partly created volume directory must never be listed.
			for _, f := range listed(t, p) {
				if f.Foreign || f.Why != "" || !exists(t, f.Path+"/data") {
					t.Fatalf("got the partly created volume %+v", f)
				}
			}
		},
		after: func(t *testing.T, p *volumes.Pool, dir string) {
			must(t, p.Take(made(sample), 1, "n1"))
			ensure(t, p, made(sample))
		},
	},
	"Take": {
		before: withRow,
		do:     func(t *testing.T, p *volumes.Pool) error { return p.Take(sample, 9, "n1") },
		held: func(t *testing.T, p *volumes.Pool, dir string) {
			if f := listed(t, p)[0]; f.Epoch != 3 && f.Epoch != 9 {
				t.Fatalf("got %+v, want the old epoch 3 or the new epoch 9", f)
			}
		},
		after: func(t *testing.T, p *volumes.Pool, dir string) {
			wants(t, p.Take(sample, 8, "n1"), volumes.ErrOldEpoch)
		},
	},
	"OnceDone": {
		before: withRow,
		do:     func(t *testing.T, p *volumes.Pool) error { return p.OnceDone(sample, "second") },
		held: func(t *testing.T, p *volumes.Pool, dir string) {
			if l, err := p.UseRecord(sample); err != nil || len(l.Once) == 0 || l.Once[0] != "first" {
				t.Fatalf("got the steps %q and %v, want the first step kept", l.Once, err)
			}
		},
		after: func(t *testing.T, p *volumes.Pool, dir string) {
			if l, err := p.UseRecord(sample); err != nil || len(l.Once) != 2 {
				t.Fatalf("got the steps %q and %v, want both steps", l.Once, err)
			}
		},
	},
	"Begin": {
		before: withRow,
		do:     func(t *testing.T, p *volumes.Pool) error { return p.Begin(sample, []string{"data", "log"}) },
		held: func(t *testing.T, p *volumes.Pool, dir string) {
			if l, err := p.UseRecord(sample); err != nil || l.Used != (len(l.Beside) == 2) || len(l.Once) != 1 {
				t.Fatalf("got the use record %+v and %v, want Used and Beside to change together", l, err)
			}
		},
		after: func(t *testing.T, p *volumes.Pool, dir string) {
			if l, err := p.UseRecord(sample); err != nil || !l.Used {
				t.Fatalf("got the use record %+v and %v, want it used", l, err)
			}
		},
	},
	"Adopt": {
		before: func(t *testing.T, p *volumes.Pool) {
			withRow(t, p)
			must(t, p.Begin(sample, []string{"data"}))
			change(t, ensure(t, p, sample).VolumeDir+"/marker", "cluster", "c0")
		},
		do: func(t *testing.T, p *volumes.Pool) error {
			c := made(sample)
			c.From = "c0"
			_, err := p.Ensure(t.Context(), c)
			return err
		},
		held: func(t *testing.T, p *volumes.Pool, dir string) {
			if f := listed(t, p)[0]; !f.Used || (!f.Foreign && f.Epoch != 0) {
				t.Fatalf("got %+v, want a used volume that is either foreign or has epoch 0", f)
			}
		},
		after: func(t *testing.T, p *volumes.Pool, dir string) {
			must(t, p.Take(sample, 1, "n1"))
			if l, err := p.UseRecord(sample); err != nil || !l.Used || len(l.Once) != 1 {
				t.Fatalf("got the use record %+v and %v, want it used, with one once step", l, err)
			}
			rowSomewhere(t, p, dir)
		},
	},
	"Trash": {
		before: withRow,
		do:     func(t *testing.T, p *volumes.Pool) error { return p.Trash(made(sample)) },
		held:   rowSomewhere,
		after:  rowSomewhere,
	},
	"Restore": {
		before: trashedRow,
		do:     func(t *testing.T, p *volumes.Pool) error { return p.Restore(sample) },
		held:   rowSomewhere,
		after: func(t *testing.T, p *volumes.Pool, dir string) {
			ensure(t, p, made(sample))
		},
	},
	"Empty": {
		before: trashedRow,
		do:     func(t *testing.T, p *volumes.Pool) error { return p.Empty(t.Context(), made(sample)) },
		held: func(t *testing.T, p *volumes.Pool, dir string) {
			for _, f := range listed(t, p) {
				if f.Place == volumes.PlaceLive {
					t.Fatalf("got %+v, want no volume back in place", f)
				}
			}
		},
		after: func(t *testing.T, p *volumes.Pool, dir string) {
			if left := listed(t, p); len(left) != 0 {
				t.Fatalf("got %+v, want no volumes", left)
			}
		},
	},
}

func listed(t *testing.T, p *volumes.Pool) []volumes.Found {
	t.Helper()
	found, err := p.List()
	must(t, err)
	return found
}

// The test simulates a crash before each change on disk, and then repeats the operation.
func TestCrashAnywhere(t *testing.T) {
	t.Parallel()
	crashAnywhere(t, false)
}

// TestLongCrashAnywhere covers the operations that make many changes.
func TestLongCrashAnywhere(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	crashAnywhere(t, true)
}

func crashAnywhere(t *testing.T, slow bool) {
	for name, op := range operations {
		if op.slow != slow {
			continue
		}
		t.Run(name, func(t *testing.T) {
			if name != "Take" && name != "Trash" {
				waittest.Extra(t)
			}
			t.Parallel()
			sweep(t, op, func(at int64) *faults { return &faults{err: errCrash, crash: true, at: at} },
				func(t *testing.T, err error) {
					if !errors.Is(err, errCrash) {
						t.Fatalf("got %v, want the injected crash", err)
					}
				})
		})
	}
}

// The test makes each single change on disk fail, while the others succeed.
func TestDiskErrorAnywhere(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for errno, want := range map[syscall.Errno]volumes.Reason{
		syscall.ENOSPC: volumes.ErrFull, syscall.EDQUOT: volumes.ErrFull, syscall.EROFS: volumes.ErrReadOnly,
		syscall.EIO: volumes.ErrDisk, syscall.EACCES: volumes.ErrPermission,
	} {
		for name, op := range operations {
			if op.slow || (errno != syscall.ENOSPC && name != "Take" && name != "Trash") {
				continue // all errors take the same path, and syncs are slow
			}
			t.Run(fmt.Sprintf("%s/%s", name, errno), func(t *testing.T) {
				t.Parallel()
				sweep(t, op, func(at int64) *faults { return &faults{err: errno, at: at} },
					func(t *testing.T, err error) { wants(t, err, want) })
			})
		}
	}
}

// After a crash at any step of giving the pool its ID, the next start recognizes the pool.
func TestCrashWhileThePoolGetsItsID(t *testing.T) {
	t.Parallel()
	for at := int64(1); ; at++ {
		home := t.TempDir()
		f := &faults{err: errCrash, crash: true, at: at}
		o := volumes.Options{Dir: filepath.Join(home, "volumes"), Home: home, Fault: f.fault}
		_, err := open(t, o).Ensure(t.Context(), sample)
		o.Fault = nil
		p := open(t, o)
		ensure(t, p, sample)
		if p.Trouble() != "" {
			t.Fatalf("after a crash at %v: %s", f.op.Load(), p.Trouble())
		}
		if f.n.Load() < at {
			must(t, err)
			return
		}
	}
}

func sweep(t *testing.T, op operation, make func(at int64) *faults, check func(*testing.T, error)) {
	for at := int64(1); ; at++ {
		dir := filepath.Join(t.TempDir(), "volumes")
		good := open(t, volumes.Options{Dir: dir})
		if op.before != nil {
			op.before(t, good)
		}
		f := make(at)
		err := op.do(t, open(t, volumes.Options{Dir: dir, Fault: f.fault}))
		if f.n.Load() < at {
			must(t, err)
			if at < 3 {
				t.Fatalf("the operation made only %d changes on disk, want at least 3", at)
			}
			return
		}
		where := f.op.Load().(string)
		t.Logf("fault at %d: %s: %v", at, where, err)
		check(t, err)
		if strings.Contains(err.Error(), "cannot :") {
			t.Errorf("got %v, want an error that names its operation", err)
		}
		op.held(t, good, dir)
		if err := op.do(t, good); err != nil {
			t.Fatalf("after a fault at %s: %v", where, err)
		}
		op.after(t, good, dir)
		if left, _ := filepath.Glob(dir + "/*/.*"); len(left) > 0 && !strings.Contains(dir, ".trash") {
			for _, l := range left {
				if !strings.HasSuffix(l, "/.gone") {
					t.Errorf("a fault at %s left %s behind", where, l)
				}
			}
		}
	}
}
