package engine_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/waittest"
)

// fresh returns a client with a new connection.
func (r *fixture) fresh() *keeper.Client { return keeper.Dial(filepath.Join(r.dir, "keeper.sock")) }

// awaitNewConnection waits until the running keeper accepts new connections.
func (r *fixture) awaitNewConnection() {
	r.t.Helper()
	eventually(r.t, "the same keeper answers on a new connection", func() bool {
		c := r.fresh()
		i, err := c.Hello(r.t.Context())
		return err == nil && i.PID == r.cmd.Process.Pid && c.Close() == nil
	})
}

// secondKeeper starts another keeper on the same directory, and returns its output and exit status.
func (r *fixture) secondKeeper() (string, error) {
	c := exec.Command("/proc/self/exe", "run", "--dir", r.dir)
	var out bytes.Buffer
	c.Stdout, c.Stderr = &out, &out
	err := c.Run()
	return out.String(), err
}

func tree(t *testing.T, dir string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !strings.Contains(path, "/notify/") {
			names = append(names, strings.TrimPrefix(path, dir))
		}
		return err
	})
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return names
}

// A user removes some or all files from the directory of a running keeper. The keeper recreates them, stays reachable
// and keeps a second keeper out. A later kill -9 loses nothing.
func TestRemovedFilesAreRecreated(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for name, remove := range map[string]func(dir string) error{
		"socket": func(dir string) error { return os.Remove(filepath.Join(dir, "keeper.sock")) },
		"socket replaced": func(dir string) error {
			other := filepath.Join(dir, "other")
			return errors.Join(os.WriteFile(other, nil, 0o600), os.Rename(other, filepath.Join(dir, "keeper.sock")))
		},
		"lock":    func(dir string) error { return os.Remove(filepath.Join(dir, "keeper.lock")) },
		"records": func(dir string) error { return os.RemoveAll(filepath.Join(dir, "records")) },
		"a record and the epochs": func(dir string) error {
			return errors.Join(os.Remove(filepath.Join(dir, "records", "a@main.json")), os.Remove(filepath.Join(dir, "epochs", "b.json")))
		},
		"all": func(dir string) (err error) {
			for range 100 { // the keeper recreates files while RemoveAll runs
				if err = os.RemoveAll(dir); err == nil {
					return nil
				}
			}
			return err
		},
		"moved": func(dir string) error { return os.Rename(dir, dir+".away") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newFixture(t, "")
			s := r.shell("a", "exec sleep 1000")
			s.Lock = filepath.Join(t.TempDir(), "lock")
			st := r.mustStart(s)
			if err := r.GiveUp(t.Context(), "b", 3); err != nil {
				t.Fatal(err)
			}
			want := tree(t, r.dir)
			if err := remove(r.dir); err != nil {
				t.Fatal(err)
			}
			eventually(t, "all files are recreated", func() bool {
				return strings.Join(tree(t, r.dir), " ") == strings.Join(want, " ")
			})
			r.awaitNewConnection()
			if out, err := r.secondKeeper(); err == nil || !strings.Contains(out, "another keeper is using") {
				t.Errorf("a second keeper: got %v: %s, want it to be refused", err, out)
			}
			r.crash()
			r.up()
			if got := r.seeState("a", keeper.Running); got.PID != st.PID || !got.Adopted {
				t.Errorf("got %+v, want process %d adopted", got, st.PID)
			}
			b := r.shell("b", "exec sleep 1000")
			b.Epoch = 3
			if err := r.Start(t.Context(), b); !errors.Is(err, keeper.ErrStaleEpoch) {
				t.Errorf("Start in an abandoned epoch: got %v, want ErrStaleEpoch", err)
			}
		})
	}
}

// A second keeper takes over the directory while the first is stopped. The first keeper then exits with an error, and
// its members keep running.
func TestSupersededKeeperExits(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		s := r.shell("a", "while :; do sleep 1000; done", word)
		s.Lock = filepath.Join(t.TempDir(), "lock")
		st := r.mustStart(s)
		first := r.cmd
		if err := first.Process.Signal(unix.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(r.dir); err != nil {
			t.Fatal(err)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		r.Client, r.out = r.fresh(), new(bytes.Buffer) // the first keeper still writes to the old buffer
		r.up()
		if err := first.Process.Signal(unix.SIGCONT); err != nil {
			t.Fatal(err)
		}
		if err := first.Wait(); err == nil {
			t.Error("the first keeper exited with status 0, want an error")
		}
		if !alive(st.PID) {
			t.Error("the member died with the first keeper")
		}
		if _, err := os.Stat(filepath.Join(r.dir, "keeper.sock")); err != nil {
			t.Errorf("the second keeper's socket is missing: %v", err)
		}
		s.Epoch = 2
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrBusy) && !errors.Is(err, keeper.ErrLocked) {
			t.Errorf("Start while the process runs: got %v, want ErrBusy or ErrLocked", err)
		}
		if err := r.GiveUp(t.Context(), "a", 1, s.Lock); !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("GiveUp while the process runs: got %v, want ErrBusy", err)
		}
		if got := copies(t, word); len(got) != 1 {
			t.Errorf("got processes %v, want one", got)
		}
		if err := unix.Kill(-st.PID, unix.SIGKILL); err != nil { // kill the whole group, because the shell has a child
			t.Fatal(err)
		}
		eventually(t, "Start succeeds after the process has exited", func() bool { return r.Start(t.Context(), s) == nil })
	})
}
