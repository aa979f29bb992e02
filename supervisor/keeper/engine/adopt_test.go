package engine_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

func TestKeeperKilledMemberAdopted(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		s := r.shell("default/web-0", `trap "exit 42" TERM; echo up; while :; do sleep 1000 & wait $!; done`, word)
		// Between fork and exec a child has its parent's arguments, so the test polls until it counts one copy.
		st := r.mustStart(s)
		r.logHas("up")
		r.crash()
		if !alive(st.PID) {
			t.Fatal("the member died with its keeper")
		}
		r.up()
		got := r.seeState("default/web-0", keeper.Running)
		if got.PID != st.PID || !got.Adopted || got.Restarts != 0 || !got.StartedAt.Equal(st.StartedAt) {
			t.Errorf("got %+v, want it adopted as %+v", got, st)
		}
		if err := r.Start(t.Context(), s); err != nil {
			t.Errorf("repeating the start of a running process: %v", err)
		}
		eventually(t, "one copy runs", func() bool { return len(copies(t, word)) == 1 })
		if err := r.Stop(t.Context(), "default/web-0", "main"); err != nil {
			t.Fatal(err)
		}
		end := r.seeState("default/web-0", keeper.Stopped)
		if e := end.LastExit; !e.Unknown && e.Code != 42 {
			t.Errorf("exit is %+v, want 42 or unknown", e)
		}
		if alive(st.PID) {
			t.Error("the process still runs after its stop")
		}
	})
}

func TestAdoptedIsRestartedInPlace(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", "exec sleep 1000"))
		r.crash()
		r.up()
		r.see("a", "adopted", func(s keeper.Status) bool { return s.Adopted })
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		s := r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
		if s.Adopted || s.PID == st.PID {
			t.Errorf("got %+v, want a new process that is not marked as adopted", s)
		}
	})
}

func TestMemberDiesWhileNoKeeperRuns(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", "exec sleep 1000"))
		r.crash()
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the process is dead", func() bool { return !alive(st.PID) })
		r.up()
		r.mustHold(t, "a")
		s := r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
		if !s.LastExit.Unknown || s.Epoch != 1 {
			t.Errorf("got %+v, want an unknown exit", s)
		}
	})
}

// mustHold checks that neither this keeper nor the next restarts a member that exited while no keeper was running. Then
// it requests the restart.
func (r *fixture) mustHold(t *testing.T, member string) {
	t.Helper()
	held := func(s keeper.Status) bool { return s.State == keeper.Backoff && s.Held }
	r.see(member, "a hold", held)
	r.crash()
	r.up()
	if s := r.see(member, "a hold by the next keeper too", held); s.PID != 0 || s.Restarts != 0 {
		t.Errorf("got %+v, want no process and no restart", s)
	}
	r.resume(t, member)
}

func TestARepeatedResumeRestartsNothing(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	first := r.mustStart(r.shell("a", "exec sleep 1000"))
	if err := r.Restart(t.Context(), "a", "main", 0, ""); err != nil {
		t.Fatal(err)
	}
	if now := r.seeState("a", keeper.Running); now.PID != first.PID || now.Restarts != 0 {
		t.Errorf("got %+v, want process %d without a restart", now, first.PID)
	}
}

// resume restarts a held member, as supd does once it knows that the member is still assigned to this node.
func (r *fixture) resume(t *testing.T, member string) {
	t.Helper()
	r.see(member, "a hold", func(s keeper.Status) bool { return s.Held })
	if err := r.Restart(t.Context(), member, "main", 0, ""); err != nil {
		t.Fatal(err)
	}
}

// If the keeper is killed between the fork and writing the exec record, the next keeper finds the process through its
// lock.
func TestAdoptionWithoutExecRecord(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", "setsid sleep 1000 & sleep 1000 & echo up; wait"))
		r.logHas("up")
		r.crash()
		if err := os.Remove(filepath.Join(r.dir, "records", "a@main.life")); err != nil {
			t.Fatal(err)
		}
		r.up()
		got := r.seeState("a", keeper.Running)
		if got.PID != st.PID || !got.Adopted {
			t.Errorf("got %+v, want process %d adopted", got, st.PID)
		}
	})
}

// The keeper and the main process are killed, while a child in another session keeps the lock. The child never runs
// alongside a new main process.
func TestOnlyAChildHoldsTheLock(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		script := `setsid sh -c 'echo up; while :; do sleep 1000; done' "$1" & while :; do sleep 1000; done`
		st := r.mustStart(r.shell("a", script, word))
		r.logHas("up")
		r.crash()
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		before := copies(t, word)
		r.up()
		if r.see("a", "a hold, or the adoption of the child", func(s keeper.Status) bool { return s.State == keeper.Running || s.Held }).Held {
			r.mustHold(t, "a")
		}
		for _, pid := range before {
			if s := r.seeState("a", keeper.Running); alive(pid) && s.PID != pid {
				t.Errorf("process %d of the first execution runs alongside %d", pid, s.PID)
			}
		}
	})
}

func TestNextKeeperContinuesAStop(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", `trap "" TERM; echo up; while :; do sleep 0.01; done`)
		s.StopTimeout = 300 * time.Millisecond
		st := r.mustStart(s)
		r.logHas("up")
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		r.crash()
		r.up()
		if got := r.seeState("a", keeper.Stopped); alive(st.PID) || got.Restarts != 0 {
			t.Errorf("got %+v, want it stopped", got)
		}
	})
}

// A stop is saved in the exec record alone. The record takes it only if the exec record cannot be written.
func TestStopRewritesTheRecordOnlyAsAFallback(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		blockExecRecord bool
		want            string
	}{
		"the exec record is writable":     {false, `"want":"run"`},
		"the exec record is not writable": {true, `"want":"stop"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := fixtureAt(t, filepath.Join(t.TempDir(), "keeper"), t.TempDir())
			s := r.shell("a", `trap "" TERM; echo up; exec sleep 1000`)
			s.StopTimeout = time.Hour
			st := r.mustStart(s)
			r.logHas("up")
			if c.blockExecRecord { // the keeper does not write through a link
				link := filepath.Join(r.dir, "link")
				if err := errors.Join(os.Symlink("missing", link), os.Rename(link, filepath.Join(r.dir, "records", "a@main.life"))); err != nil {
					t.Fatal(err)
				}
			}

			if err := r.Stop(t.Context(), "a", "main"); err != nil {
				t.Fatal(err)
			}
			record, err := os.ReadFile(filepath.Join(r.dir, "records", "a@main.json"))
			if err != nil || !strings.Contains(string(record), c.want) {
				t.Errorf("got record %s (error %v), want it to contain %s", record, err, c.want)
			}

			r.crash()
			r.up()
			r.seeState("a", keeper.Stopping)
			kill9(t, st.PID)
			r.seeState("a", keeper.Stopped)
		})
	}
}

// edit changes fields in one of the keeper's files.
func edit(t *testing.T, path string, change func(map[string]any)) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	d := json.NewDecoder(strings.NewReader(string(b)))
	d.UseNumber()
	m := map[string]any{}
	if err := d.Decode(&m); err != nil {
		t.Fatal(err)
	}
	change(m)
	if b, err = json.Marshal(m); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, append(b, '\n'), 0o600); err != nil {
		t.Fatal(err)
	}
}

// stranger starts a process that is unrelated to the keeper.
func stranger(t *testing.T) *exec.Cmd {
	t.Helper()
	c := exec.Command("sleep", "1000")
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a session leader, like a member
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Process.Kill(); err != nil {
			t.Errorf("the unrelated process was killed: %v", err)
		}
		_ = c.Wait() // "signal: killed"
	})
	return c
}

func TestHostRebooted(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", "exec sleep 1000"))
		r.crash()
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the process is dead", func() bool { return !alive(st.PID) })
		other := stranger(t)
		reboot := func(m map[string]any) {
			m["boot"] = "00000000-0000-0000-0000-000000000000"
			if _, ok := m["pid"]; ok {
				m["ticks"] = 1
				m["pid"] = other.Process.Pid
			}
		}
		edit(t, filepath.Join(r.dir, "records", "a@main.json"), reboot)
		edit(t, filepath.Join(r.dir, "records", "a@main.life"), reboot)
		r.up()
		got := r.seeState("a", keeper.Stopped)
		if got.Message != "host rebooted" || !alive(other.Process.Pid) {
			t.Errorf("got %+v, want the message about the reboot and the unrelated process alive", got)
		}
		r.mustStart(r.shell("a", "exec sleep 1000")) // the same epoch may start again, because it was not abandoned
	})
}

func TestReusedPIDIsNotAdopted(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", "exec sleep 1000"))
		r.crash()
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the process is dead", func() bool { return !alive(st.PID) })
		other := stranger(t)
		edit(t, filepath.Join(r.dir, "records", "a@main.life"), func(m map[string]any) {
			m["pid"], m["ticks"] = other.Process.Pid, 1
		})
		r.up()
		r.resume(t, "a")
		got := r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running })
		if got.PID == other.Process.Pid || got.Adopted {
			t.Errorf("got %+v, want a new process instead of the unrelated one", got)
		}
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		r.seeState("a", keeper.Stopped)
		if !alive(other.Process.Pid) {
			t.Error("the unrelated process was killed")
		}
	})
}

func TestDamagedRecord(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", "exec sleep 1000")
		st := r.mustStart(s)
		r.crash()
		path := filepath.Join(r.dir, "records", "a@main.json")
		if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		r.up()
		if got := r.seeState("a", keeper.Failed); !strings.Contains(got.Message, "cannot read the process record") {
			t.Errorf("got %+v, want a message about the unreadable record", got)
		}
		s.Epoch = 2
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrBusy) && !errors.Is(err, keeper.ErrLocked) {
			t.Errorf("Start while the process runs: got %v, want ErrBusy or ErrLocked", err)
		}
		if err := r.GiveUp(t.Context(), "a", 1); !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("GiveUp while the process runs: got %v, want ErrBusy", err)
		}
		if !alive(st.PID) {
			t.Error("the process with the damaged record was killed")
		}
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		eventually(t, "Start succeeds after the process has exited", func() bool { return r.Start(t.Context(), s) == nil })
	})
}

// A running process whose record is damaged is listed with its PID and can be stopped gracefully.
func TestDamagedRecordStops(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", `trap "echo bye; exit 3" TERM; echo up; while :; do sleep 0.05; done`))
		r.logHas("up")
		r.crash()
		if err := os.WriteFile(filepath.Join(r.dir, "records", "a@main.json"), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		r.up()
		if got := r.seeState("a", keeper.Failed); got.PID != st.PID || !strings.Contains(got.Message, fmt.Sprintf("PID %d is still running", st.PID)) {
			t.Errorf("got %+v, want the PID in the status and in the message", got)
		}
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		if r.seeState("a", keeper.Stopped); alive(st.PID) {
			t.Error("the process still runs after its stop")
		}
		r.logHas("bye")
		if err := r.GiveUp(t.Context(), "a", 1); err != nil {
			t.Error(err)
		}
	})
}
