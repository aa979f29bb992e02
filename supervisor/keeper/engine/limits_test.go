package engine_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// newLimitRig starts a keeper that has the given cgroup controllers. If the host lacks one, the test is skipped, or
// fails if KEEPER_TEST_NEED_LIMITS is set, as in the virtual machine. KEEPER_TEST_CGROUP_ROOT names a delegated cgroup.
func newLimitRig(t *testing.T, controllers ...string) *fixture {
	t.Helper()
	skip := t.Skipf
	if os.Getenv("KEEPER_TEST_NEED_LIMITS") != "" {
		skip = t.Fatalf
	}
	if os.Geteuid() != 0 {
		skip("needs root")
	}
	r := newFixture(t, fmt.Sprintf("test-%d-%d", os.Getpid(), fixtures.Add(1)))
	i, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range controllers {
		if !slices.Contains(i.Controllers, c) {
			skip("the controller %s is not offered (cgroup %q offers %v): boot with systemd.unified_cgroup_hierarchy=1 cgroup_no_v1=all",
				c, i.Cgroup, i.Controllers)
		}
	}
	return r
}

// limited returns a Start that runs this binary with limits, in a mode of testChild.
func (r *fixture) limited(member string, l keeper.Limits, mode string, env ...string) keeper.Start {
	self, err := os.Executable()
	if err != nil {
		r.t.Fatal(err)
	}
	s := r.shell(member, "")
	s.Argv = []string{self}
	s.Env = append(env, "PATH=/usr/bin:/bin", "KEEPER_TEST_CHILD="+mode)
	s.Limits = &l
	return s
}

// hog allocates memory until it is killed, and prints its progress.
func hog() int {
	for i := 1; ; i++ {
		b, err := syscall.Mmap(-1, 0, 1<<20, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
		if err != nil {
			return 1
		}
		for j := 0; j < len(b); j += 4096 {
			b[j] = 1
		}
		fmt.Println("has", i, "MiB")
	}
}

// bomb forks until a fork fails, prints the number of forks, and waits.
func bomb() int {
	for n := 0; ; n++ {
		if _, err := syscall.ForkExec("/bin/sleep", []string{"sleep", "1000"}, &syscall.ProcAttr{}); err != nil {
			fmt.Println("forks:", n, err)
			return untilKilled()
		}
	}
}

// spin keeps two CPUs busy forever.
func spin() int {
	fmt.Println("spins")
	var n [2]uint
	for i := range n {
		go func() {
			for n[i] = 0; ; n[i]++ {
			}
		}()
	}
	return untilKilled()
}

func TestLimitsMemory(t *testing.T) {
	t.Parallel()
	r := newLimitRig(t, "memory")
	word := "oom-" + strconv.Itoa(os.Getpid())
	s := r.limited("a", keeper.Limits{MemoryMax: 64 << 20}, "hog")
	// The main process only waits, and its child allocates the memory. The OOM killer must kill both.
	s.Argv = []string{"/bin/sh", "-c", `"$0" & wait; echo survived; exec sleep 1000`, s.Argv[0], word}
	r.mustStart(s)
	got := r.see("a", "two OOM kills", func(s keeper.Status) bool { return s.OOMKills >= 2 })
	if !got.LastExit.OOMKilled || got.LastExit.Signal != "SIGKILL" || got.Restarts < 1 {
		t.Errorf("got %+v, want an OOM kill and a restart", got)
	}
	got = r.see("a", "a pause", func(s keeper.Status) bool { return s.State == keeper.Backoff && s.OOMKills >= 3 })
	if !strings.Contains(got.Message, "out of memory") || !strings.Contains(got.Message, strconv.Itoa(64<<20)) {
		t.Errorf("the message is %q, want it to name the memory limit", got.Message)
	}
	if l := r.log(keeper.LogOptions{Previous: true}); strings.Contains(l, "survived") || !strings.Contains(l, "has 40 MiB") || strings.Contains(l, "has 65 MiB") {
		t.Errorf("the log ends with %q, want both processes killed between 40 and 64 MiB", l[max(0, len(l)-200):])
	}
}

// The next keeper learns from the cgroup of an OOM kill that happened while no keeper was running.
func TestLimitsMemoryNoKeeper(t *testing.T) {
	t.Parallel()
	r := newLimitRig(t, "memory")
	s := r.limited("a", keeper.Limits{MemoryMax: 64 << 20}, "hog")
	begin := filepath.Join(t.TempDir(), "go")
	s.Argv = []string{"/bin/sh", "-c", `while ! [ -e "$1" ]; do sleep 0.01; done; exec "$0"`, s.Argv[0], begin}
	st := r.mustStart(s)
	r.crash()
	if err := os.WriteFile(begin, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the kernel kills it", func() bool { return !alive(st.PID) })
	r.up()
	got := r.see("a", "a hold after an OOM kill", func(s keeper.Status) bool { return s.Held && s.OOMKills >= 1 })
	if !got.LastExit.OOMKilled {
		t.Errorf("got %+v, want an OOM kill as the last exit", got)
	}
	if err := r.Restart(t.Context(), "a", "main", 0, ""); err != nil { // the member is still assigned to this node
		t.Fatal(err)
	}
	// The limit is written at every restart, so the process keeps running into it.
	r.see("a", "more OOM kills", func(s keeper.Status) bool { return s.OOMKills >= 3 })
}

// The limits still apply after a restart through cgroup.kill and after a crash of the keeper.
func TestLimitsSurvive(t *testing.T) {
	t.Parallel()
	r := newLimitRig(t, "memory", "cpu", "pids")
	s := r.shell("default/web-0", `trap "" TERM; echo up; while :; do sleep 0.05; done`)
	s.Limits = &keeper.Limits{MemoryMax: 256 << 20, CPUMilli: 700, PidsMax: 50}
	r.mustStart(s)
	i, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	has := func(when string) {
		t.Helper()
		for file, want := range map[string]string{
			"memory.max": strconv.Itoa(256 << 20), "memory.oom.group": "1", "cpu.max": "70000 100000", "pids.max": "50", "cgroup.subtree_control": "",
		} {
			b, err := os.ReadFile(filepath.Join(i.Cgroup, "default_web-0", "main", file))
			if err != nil || strings.TrimSpace(string(b)) != want {
				t.Errorf("%s: %s is %q, %v; want %q", when, file, b, err, want)
			}
		}
	}
	has("at first")
	r.logHas("up")
	if err := r.Restart(t.Context(), "default/web-0", "main", 10*time.Millisecond, "test"); err != nil {
		t.Fatal(err)
	}
	r.see("default/web-0", "the first restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
	has("after a kill of the cgroup")
	r.crash()
	r.up()
	st := r.seeState("default/web-0", keeper.Running)
	has("adopted")
	if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	r.see("default/web-0", "the second restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 2 })
	has("restarted in place by the next keeper")
	if st := r.see("default/web-0", "the status", func(keeper.Status) bool { return true }); st.LastExit.OOMKilled {
		t.Errorf("the test's SIGKILL was reported as an OOM kill: %+v", st)
	}
}

func TestLimitsPids(t *testing.T) {
	t.Parallel()
	r := newLimitRig(t, "pids")
	r.mustStart(r.limited("a", keeper.Limits{PidsMax: 40}, "bomb"))
	r.logHas("forks:")
	var n int
	if _, err := fmt.Sscanf(r.log(keeper.LogOptions{}), "forks: %d", &n); err != nil || n < 1 || n >= 40 {
		t.Errorf("got %d forks, %v, want fewer than 40, because threads count too", n, err)
	}
	if err := r.Stop(t.Context(), "a", "main"); err != nil {
		t.Fatal(err)
	}
	r.seeState("a", keeper.Stopped) // the forked processes are gone too
}

func TestLimitsCPU(t *testing.T) {
	t.Parallel()
	r := newLimitRig(t, "cpu")
	r.mustStart(r.limited("a", keeper.Limits{CPUMilli: 200}, "spin"))
	r.logHas("spins")
	i, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// CPU time alone proves nothing on a busy host. So check that the process was throttled and stayed within its
	// quota.
	eventually(t, "the process is throttled", func() bool {
		periods, throttled, used := cpuStat(t, filepath.Join(i.Cgroup, "a", "main"))
		if periods < 10 || throttled < 5 {
			return false
		}
		if most := (periods + 3) * 20_000 * 3 / 2; used > most {
			t.Fatalf("the process has used %d us in %d periods, want at most %d", used, periods, most)
		}
		return true
	})
}

func cpuStat(t *testing.T, dir string) (periods, throttled, used int64) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "cpu.stat"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		switch name {
		case "nr_periods":
			periods = n
		case "nr_throttled":
			throttled = n
		case "usage_usec":
			used = n
		}
	}
	return periods, throttled, used
}

func TestLimitsIO(t *testing.T) {
	t.Parallel()
	r := newLimitRig(t, "io")
	s := r.shell("a", "exec sleep 1000")
	s.Limits = &keeper.Limits{IOWeight: 300}
	err := r.Start(t.Context(), s)
	if errors.Is(err, os.ErrNotExist) {
		t.Skip("this kernel has no io.weight:", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	i, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(i.Cgroup, "a", "main", "io.weight"))
	if err != nil || !strings.HasPrefix(string(b), "default 300") {
		t.Errorf("io.weight is %q, %v, want default 300", b, err)
	}
}

// A process whose limits cannot be applied is not started, and leaves neither a cgroup nor a record.
func TestLimitsRefused(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", "exec sleep 1000")
		s.Limits = &keeper.Limits{PidsMax: 50, MemoryMax: 64 << 20}
		i, err := r.Hello(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(i.Controllers, "memory") {
			t.Skip("they can be limited here")
		}
		err = r.Start(t.Context(), s)
		var ex *keeper.ErrExec
		if !errors.As(err, &ex) || ex.Step != "limits" || !strings.Contains(err.Error(), "memory") {
			t.Fatalf("got %v, want an ErrExec in the step limits", err)
		}
		if i.Cgroup != "" {
			if !strings.Contains(err.Error(), filepath.Dir(filepath.Dir(i.Cgroup))) {
				t.Errorf("got %v, want an error that names the cgroup", err)
			}
			if _, err := os.Stat(filepath.Join(i.Cgroup, "a")); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("stat of the member's cgroup: got %v, want ErrNotExist", err)
			}
		}
		if tab, err := r.List(t.Context(), 0); err != nil || len(tab.Processes) != 0 {
			t.Errorf("got %+v, %v, want no processes", tab, err)
		}
		s.Limits = nil
		r.mustStart(s)
	})
}

// An init step runs under its limits, or not at all where the host cannot set them. The next one is free of them.
func TestLimitsOfAnInitStep(t *testing.T) {
	t.Parallel()
	r := newLimitRig(t)
	info, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := r.limited("default/web-0", keeper.Limits{MemoryMax: 64 << 20}, "")
	file := filepath.Join(info.Cgroup, keeper.FileName(s.Member), keeper.FileName(s.Process), "memory.max")
	s.Argv = []string{"/bin/cat", file}
	run := keeper.Run{Member: s.Member, Process: s.Process, Epoch: s.Epoch, Exec: s.Exec, Limits: s.Limits}
	const limit = "67108864\n"
	res, err := r.Run(t.Context(), run)
	if !slices.Contains(info.Controllers, "memory") {
		if ex, ok := errors.AsType[*keeper.ErrExec](err); !ok || ex.Step != "limits" {
			t.Errorf("without the controller: got %v, want an ErrExec in the step limits", err)
		}
	} else if err != nil || string(res.Output) != limit {
		t.Errorf("the step's memory.max is %q, %v, want 64 MiB", res.Output, err)
	}
	run.Limits = nil
	if res, err = r.Run(t.Context(), run); err != nil || string(res.Output) == limit {
		t.Errorf("the next step's memory.max is %q, %v, want no limit", res.Output, err)
	}
}

// A Run with a Cgroup is outside the cgroup of its process, and runs under its own limits or not at all.
func TestLimitsOfARunInItsOwnCgroup(t *testing.T) {
	t.Parallel()
	r := newLimitRig(t)
	info, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := r.shell("default/web-0", "cat /proc/self/cgroup")
	run := keeper.Run{Member: s.Member, Process: s.Process, Exec: s.Exec, Cgroup: "backup.b"}
	if res, err := r.Run(t.Context(), run); err != nil || !strings.Contains(string(res.Output), "/default_web-0/backup.b/aux/") {
		t.Errorf("the Run's cgroups are %q, %v, want one below backup.b", res.Output, err)
	}
	dir := filepath.Join(info.Cgroup, keeper.FileName(s.Member), run.Cgroup)
	run.Argv, run.Limits = []string{"/bin/cat", filepath.Join(dir, "memory.max")}, &keeper.Limits{MemoryMax: 64 << 20}
	res, err := r.Run(t.Context(), run)
	if !slices.Contains(info.Controllers, "memory") {
		if ex, ok := errors.AsType[*keeper.ErrExec](err); !ok || ex.Step != "limits" {
			t.Errorf("without the controller: got %v, want an ErrExec in the step limits", err)
		}
	} else if err != nil || string(res.Output) != "67108864\n" {
		t.Errorf("the Run's memory.max is %q, %v, want 64 MiB", res.Output, err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("stat of the Run's cgroup: got %v, want ErrNotExist", err)
	}
	run.Cgroup = run.Process
	if _, err := r.Run(t.Context(), run); !errors.Is(err, keeper.ErrInvalid) {
		t.Errorf("a Cgroup named like the process: got %v, want ErrInvalid", err)
	}
}
