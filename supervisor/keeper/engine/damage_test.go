package engine_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/waittest"
)

// Records and exec records are truncated or corrupted at random. No member is killed or started twice. If only the exec
// record is damaged, the process is still adopted, because the lock leads to it.
func TestRandomlyDamagedRecords(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	both(t, func(t *testing.T, r *fixture) {
		const members = 24
		rnd := rand.New(rand.NewPCG(seed, 0))
		name := func(i int) string { return fmt.Sprintf("m-%d", i) }
		pids := map[string]int{}
		words := map[string]string{}
		for i := range members {
			words[name(i)] = uniqueWord()
			s := r.shell(name(i), "while :; do sleep 1000; done", words[name(i)])
			s.LogDir = filepath.Join(r.logs, name(i))
			pids[name(i)] = r.mustStart(s).PID
		}
		r.crash()
		whole := func(path string) []byte {
			b, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
		harmed := map[string]bool{} // the members whose record is damaged
		for i := range members {
			ext := []string{".json", ".life"}[i%2]
			path := filepath.Join(r.dir, "records", name(i)+"@main"+ext)
			b := whole(path)
			line := strings.IndexByte(string(b), '\n')
			switch (i / 2) % 4 {
			case 0: // truncate the line
				b = b[:rnd.IntN(line+1)]
			case 1: // change a digit, so that the JSON stays valid
				for {
					at := rnd.IntN(line)
					if c := b[at]; c >= '0' && c <= '9' {
						b[at] = '0' + (c-'0'+1+byte(rnd.IntN(9)))%10
						break
					}
				}
			case 2:
				for range 1 + rnd.IntN(8) {
					b[rnd.IntN(line)] ^= byte(1 + rnd.IntN(255))
				}
			case 3: // substitute the file of a newer keeper or of another member
				if ext == ".json" && rnd.IntN(2) == 0 {
					b = whole(filepath.Join(r.dir, "records", name((i+2)%members)+"@main"+ext))
				} else {
					b = append([]byte(`{"version":99,"what":[]}`), '\n')
				}
			}
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
			harmed[name(i)] = ext == ".json"
		}
		r.up()
		for i := range members {
			m := name(i)
			if !harmed[m] {
				if got := r.seeState(m, keeper.Running); got.PID != pids[m] || !got.Adopted {
					t.Errorf("%s, exec record damaged (case %d): got %+v, want process %d adopted", m, (i/2)%4, got, pids[m])
				}
				continue
			}
			got := r.seeState(m, keeper.Failed)
			if !strings.Contains(got.Message, "cannot read the process record") {
				t.Errorf("%s, record damaged (case %d): got %+v, want a message about the unreadable record", m, (i/2)%4, got)
			}
			s := r.shell(m, "while :; do sleep 1000; done", words[m])
			s.Epoch = 2
			if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrBusy) && !errors.Is(err, keeper.ErrLocked) {
				t.Errorf("%s: Start while the process runs: got %v, want ErrBusy or ErrLocked", m, err)
			}
			if err := r.GiveUp(t.Context(), m, 1); !errors.Is(err, keeper.ErrBusy) {
				t.Errorf("%s: GiveUp while the process runs: got %v, want ErrBusy", m, err)
			}
		}
		run := copiesOf(t, slices.Collect(maps.Values(words))...)
		for m, pid := range pids {
			if got := run[words[m]]; len(got) != 1 || got[0] != pid {
				t.Errorf("%s: got processes %v, want only %d", m, got, pid)
			}
			if harmed[m] && r.cgroup == "" { // the teardown cannot stop these
				if err := unix.Kill(-pid, unix.SIGKILL); err != nil {
					t.Error(err)
				}
				eventually(t, "GiveUp succeeds after the process has exited", func() bool { return r.GiveUp(t.Context(), m, 1) == nil })
				if err := r.Forget(t.Context(), m, "main"); err != nil {
					t.Errorf("%s: Forget after the process has exited: %v", m, err)
				}
			}
		}
	})
}

// If the record of a member's abandoned epochs is damaged, the keeper refuses to start the member.
func TestDamagedEpochs(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	if err := r.GiveUp(t.Context(), "a", 7); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(r.dir, "epochs", "a.json")
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{
		strings.Replace(string(good), `"epoch":7`, `"epoch":1`, 1), string(good[:10]), "", strings.Replace(string(good), `"a"`, `"b"`, 1),
	} {
		r.crash()
		if err := os.WriteFile(path, []byte(bad), 0o600); err != nil {
			t.Fatal(err)
		}
		r.up()
		s := r.shell("a", "exec sleep 1000")
		s.Epoch = 9
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrStaleEpoch) {
			t.Errorf("Start with the epoch file %q: got %v, want ErrStaleEpoch", bad, err)
		}
	}
	r.crash()
	if err := os.WriteFile(path, []byte(strings.SplitAfter(string(good), "\n")[0]), 0o600); err != nil { // without a checksum, as older keepers wrote it
		t.Fatal(err)
	}
	r.up()
	s := r.shell("a", "exec sleep 1000")
	if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrStaleEpoch) {
		t.Errorf("Start in an abandoned epoch: got %v, want ErrStaleEpoch", err)
	}
	s.Epoch = 8
	r.mustStart(s)
}

// No second copy starts when the lock file is removed while it is held, even if the records are removed too.
func TestLockRemoved(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string][]string{
		"lock only": {"locks"}, "lock and exec record": {"locks", "records/a@main.life"}, "lock and record": {"locks", "records"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				word := uniqueWord()
				s := r.shell("a", "while :; do sleep 1000; done", word)
				st := r.mustStart(s)
				r.crash()
				for _, f := range remove {
					if err := os.RemoveAll(filepath.Join(r.dir, f)); err != nil {
						t.Fatal(err)
					}
				}
				r.up()
				s.Epoch = 2
				if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrBusy) && !errors.Is(err, keeper.ErrLocked) {
					t.Errorf("Start while the process runs: got %v, want ErrBusy or ErrLocked", err)
				}
				err := r.GiveUp(t.Context(), "a", 1, filepath.Join(r.dir, "locks", "a@main.lock"))
				if !errors.Is(err, keeper.ErrBusy) {
					t.Errorf("GiveUp while the process runs: got %v, want ErrBusy", err)
				}
				if got := copies(t, word); len(got) != 1 || got[0] != st.PID {
					t.Errorf("got processes %v, want only %d", got, st.PID)
				}
				if _, err := os.Stat(filepath.Join(r.dir, "records", "a@main.json")); err == nil {
					if got := r.seeState("a", keeper.Running); got.PID != st.PID {
						t.Errorf("got %+v, want %d adopted", got, st.PID)
					}
					return
				}
				if !strings.Contains(fmt.Sprint(err), fmt.Sprint(st.PID)) {
					t.Errorf("got %v, want an error that names the running process", err)
				}
				if err := unix.Kill(-st.PID, unix.SIGKILL); err != nil {
					t.Fatal(err)
				}
				eventually(t, "Start succeeds after the process has exited", func() bool { return r.Start(t.Context(), s) == nil })
			})
		})
	}
}

// A process whose record is damaged can still be stopped after an upgrade of the keeper.
func TestUpgradeWatchesProcessWithDamagedRecord(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	r.mustStart(r.shell("a", "exec sleep 1000"))
	r.crash()
	if err := os.WriteFile(filepath.Join(r.dir, "records", "a@main.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.up()
	r.seeState("a", keeper.Failed)
	r.mustUpgrade()
	if err := r.Stop(t.Context(), "a", "main"); err != nil {
		t.Fatal(err)
	}
	r.seeState("a", keeper.Stopped)
}
