package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/waittest"
)

func (r *fixture) cgroupDir(member string) string {
	r.t.Helper()
	i, err := r.Hello(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return filepath.Join(i.Cgroup, member, "main")
}

func put(t *testing.T, path, value string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(value), 0); err != nil {
		t.Fatal(err)
	}
}

func kill9(t testing.TB, pid int) {
	t.Helper()
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the process is dead", func() bool { return !alive(pid) })
}

// A member whose cgroup is frozen can still be stopped and restarted. A frozen parent cgroup delays starts, but does
// not make the keeper hang.
func TestFrozenCgroup(t *testing.T) {
	t.Parallel()
	r := newCgroupFixture(t)
	s := r.shell("a", "exec sleep 1000")
	s.StopTimeout = 50 * time.Millisecond
	st := r.mustStart(s)
	dir := r.cgroupDir("a")
	put(t, filepath.Join(dir, "cgroup.freeze"), "1")
	if _, err := r.tryExec(keeper.Session{Member: "a", Process: "main", Argv: []string{"/bin/true"}}, ""); err == nil || !strings.Contains(err.Error(), "frozen") {
		t.Errorf("a session in the frozen cgroup: got %v, want an error that says frozen", err)
	}
	run := keeper.Run{Member: "a", Process: "main", Exec: keeper.Exec{Argv: []string{"/bin/true"}, Umask: -1}, Timeout: time.Second}
	if _, err := r.Run(t.Context(), run); err == nil || !strings.Contains(err.Error(), "frozen") {
		t.Errorf("a Run in the frozen cgroup: got %v, want an error that says frozen", err)
	}
	kill9(t, st.PID)
	r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
	put(t, filepath.Join(dir, "cgroup.freeze"), "1")
	if err := r.Stop(t.Context(), "a", "main"); err != nil {
		t.Fatal(err)
	}
	r.seeState("a", keeper.Stopped)

	s.Epoch = 2
	st = r.mustStart(s)
	root := filepath.Dir(filepath.Dir(dir))
	put(t, filepath.Join(root, "cgroup.freeze"), "1")
	thaw := func() { put(t, filepath.Join(root, "cgroup.freeze"), "0") }
	t.Cleanup(thaw)
	kill9(t, st.PID)
	r.see("a", "a message about the frozen cgroup", func(s keeper.Status) bool { return strings.Contains(s.Message, root+" is frozen") })
	if err := r.Start(t.Context(), r.shell("b", "exec sleep 1000")); !errors.Is(err, keeper.ErrBusy) || !strings.Contains(err.Error(), "frozen") {
		t.Errorf("Start below the frozen cgroup: got %v, want ErrBusy that says frozen", err)
	}
	r.crash()
	r.up() // a new keeper first tests a fork into a cgroup, which must not hang
	thaw()
	r.resume(t, "a")
	r.seeState("a", keeper.Running)
}

// The next keeper uses another cgroup root than the previous one, or none. It still finds and kills all processes of an
// adopted member in their original place.
func TestCgroupRootChanges(t *testing.T) {
	t.Parallel()
	needRoot(t)
	const script = `(exec 731>&-; exec setsid sh -c 'echo up; while :; do sleep 1000; done' "$1") & while :; do sleep 1000; done`
	for name, change := range map[string][2]bool{"another": {true, true}, "none": {true, false}, "now some": {false, true}} {
		for _, end := range []string{"stopped", "dies", "dies before"} {
			t.Run(name+" "+end, func(t *testing.T) {
				t.Parallel()
				r := newCgroupFixture(t)
				was, now := r.cgroup, r.cgroup+"-now"
				if !change[0] {
					r = newFixture(t, "")
				}
				word := uniqueWord()
				text := script
				if name != "another" { // in these cases only the lock leads to the child
					text = strings.Replace(script, "exec 731>&-; ", "", 1)
				}
				s := r.shell("a", text, word)
				s.Argv[0], s.StopTimeout = "/bin/bash", 300*time.Millisecond // plain sh cannot close a descriptor with such a high number
				st := r.mustStart(s)
				r.logHas("up")
				r.crash()
				if r.cgroup = now; !change[1] {
					r.cgroup = ""
				}
				t.Cleanup(func() {
					for _, root := range []string{"/sys/fs/cgroup/unified/supd", "/sys/fs/cgroup/supd"} {
						_ = os.Remove(filepath.Join(root, was, "a", "main"))
						_ = os.Remove(filepath.Join(root, was, "a"))
						_ = os.Remove(filepath.Join(root, was))
					}
				})
				old := copies(t, word)
				if end == "dies before" {
					kill9(t, st.PID)
				}
				r.up()
				if end != "dies before" {
					if got := r.seeState("a", keeper.Running); got.PID != st.PID {
						t.Errorf("got %+v, want %d adopted", got, st.PID)
					}
				}
				switch end {
				case "stopped":
					if err := r.Stop(t.Context(), "a", "main"); err != nil {
						t.Fatal(err)
					}
					r.seeState("a", keeper.Stopped)
				case "dies":
					kill9(t, st.PID)
				case "dies before":
					r.resume(t, "a")
				}
				if end != "stopped" {
					r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
				}
				for _, pid := range old {
					if alive(pid) {
						t.Errorf("process %d of the previous execution still runs", pid)
					}
				}
			})
		}
	}
}

// Without cgroups, the keeper does not signal unrelated processes whose group ID equals the PID of the dead process.
func TestUnrelatedGroupIsSpared(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	st := r.mustStart(r.shell("a", "exec sleep 1000"))
	r.crash()
	kill9(t, st.PID)
	c := exec.Command("/bin/sh", "-c", "sleep 1000 >&- 2>&- & echo $!")
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := c.Output()
	if err != nil {
		t.Fatal(err)
	}
	other, err := strconv.Atoi(strings.TrimSpace(string(out)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if alive(other) {
			kill9(t, other)
		}
	})
	edit(t, filepath.Join(r.dir, "records", "a@main.life"), func(m map[string]any) { m["pid"], m["ticks"] = c.Process.Pid, 1 })
	r.up()
	r.see("a", "a message that names the unrelated process", func(s keeper.Status) bool {
		return strings.Contains(s.Message, fmt.Sprintf("may belong to the member's process group are still running (PID %d)", other))
	})
	if err := r.Stop(t.Context(), "a", "main"); err != nil {
		t.Fatal(err)
	}
	r.see("a", "a stop that waits for the unrelated process", func(s keeper.Status) bool {
		return s.State == keeper.Stopping && strings.Contains(s.Message, "may belong to the member's process group")
	})
	if !alive(other) {
		t.Fatal("the unrelated process was killed")
	}
	kill9(t, other)
	r.seeState("a", keeper.Stopped)
}

// After a reboot, an unrelated process with exactly the recorded PID and start time is neither adopted nor killed.
func TestSamePIDAfterReboot(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", "exec sleep 1000"))
		r.crash()
		kill9(t, st.PID)
		other := stranger(t)
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", other.Process.Pid))
		if err != nil {
			t.Fatal(err)
		}
		ticks, err := strconv.Atoi(strings.Fields(string(stat))[21])
		if err != nil {
			t.Fatal(err)
		}
		for _, ext := range []string{".json", ".life"} {
			edit(t, filepath.Join(r.dir, "records", "a@main"+ext), func(m map[string]any) {
				m["boot"] = "00000000-0000-0000-0000-000000000000"
				if ext == ".life" {
					m["pid"], m["ticks"] = other.Process.Pid, ticks
				}
			})
		}
		for range 2 { // the second keeper sees only the files that the first has left
			r.up()
			if got := r.seeState("a", keeper.Stopped); got.Message != "host rebooted" || got.PID != 0 {
				t.Errorf("got %+v, want no PID and the message about the reboot", got)
			}
			if err := errors.Join(r.Stop(t.Context(), "a", "main"), r.GiveUp(t.Context(), "a", 1)); err != nil {
				t.Error(err)
			}
			if err := r.Signal(t.Context(), "a", "main", "TERM"); !errors.Is(err, keeper.ErrNotFound) {
				t.Errorf("Signal: got %v, want ErrNotFound", err)
			}
			r.crash()
		}
		r.up()
		s := r.shell("a", "exec sleep 1000")
		s.Epoch = 2
		r.mustStart(s)
		if !alive(other.Process.Pid) {
			t.Error("the unrelated process was killed")
		}
	})
}

// initChild acts as a well-behaved init: it starts a keeper and immediately reaps every orphan.
func initChild() int {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	c := exec.Command("/proc/self/exe", os.Args[2:]...)
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "KEEPER_TEST_CHILD=") {
			c.Env = append(c.Env, kv)
		}
	}
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	if err := c.Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	for {
		if _, err := unix.Wait4(-1, nil, 0, nil); errors.Is(err, unix.ECHILD) {
			return 0
		}
	}
}

// upBelowInit replaces the keeper with one whose orphans are reaped immediately. crash kills the new keeper.
func (r *fixture) upBelowInit() (crash func()) {
	r.t.Helper()
	r.crash()
	r.spawn("init")
	init := r.cmd
	var pid int
	eventually(r.t, "the keeper below init answers", func() bool {
		i, err := r.Hello(r.t.Context())
		pid = i.PID
		return err == nil
	})
	r.t.Cleanup(func() { // by then, none of the keeper's processes is a child of init
		_ = init.Process.Kill()
		_ = init.Wait()
	})
	return func() {
		kill9(r.t, pid)
		r.out = new(bytes.Buffer) // init still writes to the old buffer
		eventually(r.t, "it is reaped, with all its threads", func() bool { return errors.Is(unix.Kill(pid, 0), unix.ESRCH) })
	}
}

// knowsExit reports whether the kernel provides the exit status of processes other than children (Linux 6.15).
func knowsExit(t *testing.T) bool {
	t.Helper()
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		t.Fatal(err)
	}
	var major, minor int
	if _, err := fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.%d", &major, &minor); err != nil {
		t.Fatal(err)
	}
	return major > 6 || (major == 6 && minor >= 15)
}

// An adopted process supports the same operations as one that the keeper started itself.
func TestAdoptedIsControllable(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		crash := r.upBelowInit()
		s := r.shell("a", `trap "echo usr1" USR1; trap "exit 42" TERM
sh -c 'trap "echo bye; exit" TERM; echo child; while :; do sleep 0.01; done' &
while :; do sleep 0.01; done`)
		r.mustStart(s)
		r.logHas("child")
		follow, err := keeper.OpenLog(r.logs, "main", keeper.LogOptions{Follow: true})
		if err != nil {
			t.Fatal(err)
		}
		defer follow.Close()
		crash()
		r.up()
		r.see("a", "adopted", func(s keeper.Status) bool { return s.Adopted })
		if err := r.Signal(t.Context(), "a", "main", "USR1"); err != nil {
			t.Fatal(err)
		}
		seen := ""
		for b := make([]byte, 100); !strings.Contains(seen, "usr1"); {
			n, err := follow.Read(b)
			if err != nil {
				t.Fatal(err)
			}
			seen += string(b[:n])
		}
		if e, err := r.tryExec(keeper.Session{Member: "a", Process: "main", Argv: []string{"/bin/sh", "-c", "echo beside; exit 3"}}, ""); err != nil || e.Code != 3 || e.out != "beside\n" {
			t.Errorf("session: got %+v, %v, want status 3 and its output", e, err)
		}
		if err := r.Restart(t.Context(), "a", "main", 5*time.Second, "asked"); err != nil {
			t.Fatal(err)
		}
		got := r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
		if e := got.LastExit; knowsExit(t) && (e.Unknown || e.Code != 42) {
			t.Errorf("exit is %+v, want 42", e)
		}
		l, err := keeper.OpenLog(r.logs, "main", keeper.LogOptions{Previous: true})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		b := make([]byte, 1<<16)
		if n, _ := l.Read(b); !strings.Contains(string(b[:n]), "bye\n") {
			t.Errorf("log is %q, want it to contain the child's bye", b[:n])
		}
	})
}

// The exec record has absurd values, as after the clock was set by years. They cause neither a long pause nor a start
// time in the future.
func TestAbsurdTimes(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	for i, at := range []string{"2199-01-01T00:00:00Z", "1971-01-01T00:00:00Z"} {
		for _, lives := range []bool{true, false} {
			m := fmt.Sprintf("a-%d-%t", i, lives)
			s := r.shell(m, "exec sleep 1000")
			s.LogDir = filepath.Join(r.logs, m)
			st := r.mustStart(s)
			r.crash()
			if !lives {
				kill9(t, st.PID)
			}
			edit(t, filepath.Join(r.dir, "records", m+"@main.life"), func(l map[string]any) {
				l["started"], l["pause"], l["streak"] = at, int64(1)<<60, []int{1 << 40, -7}[i]
				l["exit"] = map[string]any{"code": 1, "at": at}
				if !lives {
					l["state"] = []string{"Backoff", "Running"}[i]
				}
			})
			r.up()
			if !lives {
				r.resume(t, m)
			}
			got := r.seeState(m, keeper.Running)
			if got.StartedAt.After(time.Now()) || (lives && got.PID != st.PID) || (!lives && got.Restarts != 1) {
				t.Errorf("%s: got %+v, want a past start time and the process adopted or restarted once", m, got)
			}
			for n := got.Restarts + 1; n < got.Restarts+3; n++ {
				kill9(t, r.seeState(m, keeper.Running).PID)
				r.see(m, "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == n })
			}
		}
	}
}

// When the keeper's disk is full or read-only, running processes are still supervised and can be stopped permanently.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, kind := range []string{"full", "read-only"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			small := t.TempDir()
			if err := unix.Mount("tmpfs", small, "tmpfs", 0, "size=128k"); err != nil {
				t.Skip(err)
			}
			t.Cleanup(func() {
				if err := unix.Unmount(small, 0); err != nil {
					t.Error(err)
				}
			})
			r := fixtureAt(t, filepath.Join(small, "keeper"), t.TempDir())
			s := r.shell("a", "exec sleep 1000")
			st := r.mustStart(s)
			filler := filepath.Join(small, "filler")
			repair := func() {
				if err := errors.Join(unix.Mount("", small, "", unix.MS_REMOUNT, "size=128k"), os.RemoveAll(filler)); err != nil {
					t.Error(err)
				}
			}
			t.Cleanup(repair)
			if kind == "full" {
				if err := os.WriteFile(filler, make([]byte, 1<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
					t.Fatal(err)
				}
			} else if err := unix.Mount("", small, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
				t.Fatal(err)
			}
			b := r.shell("b", "exec sleep 1000")
			b.Lock = filepath.Join(t.TempDir(), "lock")
			if err := r.Start(t.Context(), b); err == nil || !strings.Contains(err.Error(), "cannot write the record of process main of b") {
				t.Errorf("Start: got %v, want an error about writing the record", err)
			}
			kill9(t, st.PID)
			st = r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
			if kind == "full" {
				r.crash()
				r.up()
				if got := r.seeState("a", keeper.Running); got.PID != st.PID || !got.Adopted {
					t.Errorf("got %+v, want %d adopted", got, st.PID)
				}
			}
			if err := r.Stop(t.Context(), "a", "main"); err != nil {
				t.Fatal(err)
			}
			r.seeState("a", keeper.Stopped)
			if kind == "full" {
				r.crash()
				r.up()
				if got := r.seeState("a", keeper.Stopped); got.Restarts != 1 {
					t.Errorf("got %+v, want it to stay stopped", got)
				}
			}
			repair()
			s.Epoch = 2
			r.mustStart(s)
		})
	}
}

// The keeper is killed at random moments during requests. At most one copy of the member ever runs, a start can be
// repeated, and an abandoned epoch stays abandoned.
func TestKeeperKilledAtAnyMoment(t *testing.T) {
	t.Parallel()
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	both(t, func(t *testing.T, r *fixture) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		word, epoch := uniqueWord(), uint64(1)
		s := r.shell("a", "")
		s.Argv = []string{"tail", "-f", "/dev/null", word} // no forks: a child would look like a second copy before its exec
		s.StopTimeout = time.Second
		given := uint64(0)
		for i := range waittest.Rounds(10, 40) {
			s.Epoch = epoch
			ask := map[string]func() error{
				"start":   func() error { return r.Start(t.Context(), s) },
				"stop":    func() error { return r.Stop(t.Context(), "a", "main") },
				"restart": func() error { return r.Restart(t.Context(), "a", "main", time.Second, "asked") },
				"give up": func() error {
					err := r.GiveUp(t.Context(), "a", epoch)
					if err == nil {
						given = epoch
					}
					return err
				},
			}
			for _, what := range [][]string{{"start"}, {"start", "restart"}, {"stop"}, {"stop", "give up"}, {"start", "stop", "start"}}[rnd.IntN(5)] {
				done := make(chan error, 1)
				go func() { done <- ask[what]() }()
				if rnd.IntN(3) > 0 {
					<-done // only the state after a kill matters, not the response
					continue
				}
				<-time.After(time.Duration(rnd.IntN(6000)) * time.Microsecond) // chooses the moment of the kill, and synchronizes nothing
				r.crash()
				<-done
				if got := copies(t, word); len(got) > 1 {
					t.Fatalf("round %d, %s: got processes %v, want at most one", i, what, got)
				}
				r.up()
			}
			if given == epoch {
				if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrStaleEpoch) {
					t.Fatalf("round %d: Start in the abandoned epoch %d: got %v, want ErrStaleEpoch", i, epoch, err)
				}
				epoch++
				s.Epoch = epoch
			}
			if rnd.IntN(2) == 0 {
				eventually(t, "a repeated start succeeds", func() bool {
					err := r.Start(t.Context(), s)
					if errors.Is(err, keeper.ErrStaleEpoch) { // the interrupted GiveUp had taken effect
						epoch++
						s.Epoch = epoch
					}
					return err == nil
				})
				r.seeState("a", keeper.Running)
				// An adopted process may have received the signal of an interrupted restart, and be about to exit.
				eventually(t, "one copy", func() bool {
					got := copies(t, word)
					if len(got) > 1 {
						t.Fatalf("round %d: got processes %v, want at most one", i, got)
					}
					return len(got) == 1
				})
			}
		}
	})
}
