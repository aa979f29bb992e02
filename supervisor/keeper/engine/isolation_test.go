package engine_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
)

func isolate(s *keeper.Start) { s.Isolated = true }

// isolated returns a Start that runs a shell script in an isolated member.
func (r *fixture) isolated(member, script string, args ...string) keeper.Start {
	s := r.shell(member, script, args...)
	isolate(&s)
	return s
}

// pid1 returns the host's pid of a member's pid 1; 0 if it has none.
func (r *fixture) pid1(member string) int {
	r.t.Helper()
	all, err := launch.FindPID1s()
	if err != nil {
		r.t.Fatal(err)
	}
	return all[filepath.Join(r.dir, "pid1", keeper.FileName(member))].PID
}

// probe runs a script alongside s, and returns its output.
func (r *fixture) probe(s keeper.Start, script string) string {
	r.t.Helper()
	s.Argv = []string{"/bin/sh", "-c", script}
	res, err := r.Run(r.t.Context(), keeper.Run{Member: s.Member, Process: s.Process, Exec: s.Exec})
	if err != nil {
		r.t.Fatalf("run %q: %v", script, err)
	}
	return string(res.Output)
}

func (r *fixture) mustStop(member string) keeper.Status {
	r.t.Helper()
	if err := r.Stop(r.t.Context(), member, "main"); err != nil {
		r.t.Fatal(err)
	}
	return r.seeState(member, keeper.Stopped)
}

// sleepers lists the arguments of the sleep programs that a script can see, except pid 1.
const sleepers = `for p in /proc/[0-9]*; do xargs -0 <$p/cmdline; done 2>/dev/null | sed -n 's/^sleep //p' | sort | xargs`

func TestIsolatedMemberSeesItselfOnly(t *testing.T) {
	t.Parallel()
	needRoot(t)
	both(t, func(t *testing.T, r *fixture) {
		const member = "default/web-0"
		main := r.isolated(member, `: >/dev/shm/mine; exec sleep 1001`)
		main.OOMScore = new(100)
		side := r.isolated(member, `exec sleep 1002`)
		side.Process, side.Rlimits = "side", map[string]uint64{"core": 0} // an rlimit forces a start through the stage
		side.ReadOnlyPaths = []string{"/"}
		other := r.isolated("default/web-1", `exec sleep 1003`)
		for _, s := range []keeper.Start{main, side, other} {
			r.mustStart(s)
		}
		const look, want = sleepers + `; ls /dev/shm`, "1001 1002\nmine\n"
		eventually(t, "a probe sees both processes", func() bool { return r.probe(side, look) == want })
		eventually(t, "the other sees itself", func() bool { return r.probe(other, look) == "1003\n" })
		if got := r.mustExec(session("sh", "-c", look), ""); got.out != want {
			t.Errorf("a session sees %+v, want %q", got, want)
		}
		if exit := r.mustStop(member).LastExit; exit.Signal != "SIGTERM" {
			t.Errorf("got exit %+v, want SIGTERM to end a program without handlers", exit)
		}
		if got := r.probe(side, `kill 1; `+sleepers); got != "1002\n" {
			t.Errorf("after the main process has stopped, a probe sees %q, want only the sidecar", got)
		}
		r.mustStop(other.Member)
		r.probe(other, "true") // a hook of a stopped member
		eventually(t, "its pid 1 has ended", func() bool { return r.pid1(other.Member) == 0 })
	})
}

func TestIsolatedOrphansAreReaped(t *testing.T) {
	t.Parallel()
	needRoot(t)
	r := newFixture(t, "")
	s := r.isolated("a", `p=$(sleep 1000 >&- & echo $!); kill $p; while [ -e /proc/$p ]; do sleep 0.01; done; exit 42`)
	s.NeverOn = []int{42}
	r.mustStart(s)
	if exit := r.seeState("a", keeper.Failed).LastExit; exit.Code != 42 {
		t.Errorf("got exit %+v, want status 42", exit)
	}
}

// A stale pid file must not name a process of the next start.
func TestIsolatedStartsGetOtherPIDs(t *testing.T) {
	t.Parallel()
	needRoot(t)
	if _, err := os.Stat("/proc/sys/kernel/ns_last_pid"); err != nil {
		t.Skip("this kernel counts from 1: ", err)
	}
	r := newFixture(t, "")
	hundreds := map[string]bool{}
	for range 5 {
		hundreds[r.probe(r.isolated("a", ""), `echo $(($$ / 100))`)] = true
	}
	if len(hundreds) == 1 {
		t.Errorf("five starts have pids close to each other: %v", hundreds)
	}
}

func TestIsolationOutlivesTheKeeper(t *testing.T) {
	t.Parallel()
	needRoot(t)
	both(t, func(t *testing.T, r *fixture) {
		s := r.isolated("a", `exec sleep 1001`)
		pid := r.mustStart(s).PID
		first := r.pid1("a")
		for _, replace := range []func(){r.mustUpgradeSoon, func() { r.crash(); r.up() }} {
			replace()
			eventually(t, "a probe sees the process", func() bool { return r.probe(s, sleepers) == "1001\n" })
			if now := r.status("a").PID; now != pid || r.pid1("a") != first {
				t.Fatalf("process %d and pid 1 %d have become %d and %d", pid, first, now, r.pid1("a"))
			}
		}
		for i, victim := range []int{pid, first} {
			kill9(t, victim)
			r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == i+1 })
			eventually(t, "a probe sees the new process", func() bool { return r.probe(s, sleepers) == "1001\n" })
		}
		r.mustStop("a")
		eventually(t, "its pid 1 has ended", func() bool { return r.pid1("a") == 0 })
	})
}

func TestIsolatedMemberIsFencedWithoutKeeper(t *testing.T) {
	t.Parallel()
	needRoot(t)
	both(t, func(t *testing.T, r *fixture) {
		r.good(t)
		s := r.fenced("a", `exec sleep 1000`)
		isolate(&s)
		pid := r.mustStart(s).PID
		r.crash()
		for _, guard := range guards(t, r) {
			kill9(t, guard)
		}
		eventually(t, "the tether has ended it", func() bool { return !alive(pid) })
		r.up()
		r.mustStop("a")
		eventually(t, "its pid 1 has ended", func() bool { return r.pid1("a") == 0 })
	})
}

func TestIsolatedMemberEndsWithTheLease(t *testing.T) {
	t.Parallel()
	r := newCgroupFixture(t)
	r.good(t)
	s := r.fenced("a", `exec sleep 1000`)
	isolate(&s)
	r.mustStart(s)
	r.shorten(t, 2*time.Second, 3*time.Second)
	r.seeFenced(t, "a")
	eventually(t, "its pid 1 has ended", func() bool { return r.pid1("a") == 0 })
}

func TestIsolatedMemberNotifies(t *testing.T) {
	t.Parallel()
	needRoot(t)
	r := newFixture(t, "")
	say := r.teller("a", func(s *keeper.Start) {
		s.Isolated, s.Mounts = true, []keeper.Mount{{Source: t.TempDir(), Target: r.dir}}
	})
	r.crash()
	r.up()
	say("tell READY=1")
	r.seeNotify("a", "ready", isReady)
}

func TestIsolatedMountNSIsRepaired(t *testing.T) {
	t.Parallel()
	needRoot(t)
	dir := t.TempDir()
	r := newFixture(t, "")
	own, target := filepath.Join(dir, "own"), filepath.Join(dir, "target")
	if err := errors.Join(os.WriteFile(own, []byte("own"), 0o644), os.WriteFile(target+".new", []byte("host"), 0o644)); err != nil {
		t.Fatal(err)
	}
	s := r.isolated("default/web-0", `exec sleep 1000`)
	s.Mounts = []keeper.Mount{{Source: own, Target: target}}
	r.mustStart(s)
	if err := os.Rename(target+".new", target); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the mount is back", func() bool { return r.mustExec(session("cat", target), "").out == "own" })
	r.crash()
	if log := r.out.String(); strings.Contains(log, "no such file") {
		t.Errorf("the keeper logged a missing file:\n%s", log)
	}
	r.up()
}

// BenchmarkIsolation measures a command from request to answer: on the host, in a running member's namespaces, and in
// new ones. It also reports the private memory of a pid 1.
func BenchmarkIsolation(b *testing.B) {
	if os.Geteuid() != 0 {
		b.Skip("needs root")
	}
	r := newFixture(b, "")
	r.mustStart(r.isolated("running", "exec sleep 1000"))
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.pid1("running")))
	var kib float64
	if _, rest, _ := strings.Cut(string(status), "RssAnon:"); err == nil {
		_, err = fmt.Sscan(rest, &kib)
	}
	if err != nil {
		b.Fatal(err)
	}
	for _, s := range []keeper.Start{r.shell("host", ""), r.isolated("running", ""), r.isolated("new", "")} {
		b.Run(s.Member, func(b *testing.B) {
			for b.Loop() {
				r.probe(s, "")
			}
			b.ReportMetric(kib, "pid1-KiB")
		})
	}
}
