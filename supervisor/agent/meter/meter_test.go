package meter

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/keeper"
)

// fakeKeeper runs one process for member a/db-0, or never answers if pid is 0.
type fakeKeeper struct {
	pid      int
	cgroups  string
	old      bool
	outdated []keeper.OutdatedProcess
}

func (k fakeKeeper) Hello(ctx context.Context) (keeper.Info, error) {
	if k.pid == 0 {
		<-ctx.Done()
	}
	return keeper.Info{Cgroup: k.cgroups}, nil
}

func (k fakeKeeper) List(context.Context, uint64) (keeper.Table, error) {
	return keeper.Table{Processes: []keeper.Status{
		{Member: "a/db-0", PID: k.pid, State: keeper.Running}, {Member: "a/db-1", PID: k.pid, State: keeper.Stopped},
	}}, nil
}

func (k fakeKeeper) Outdated(context.Context) ([]keeper.OutdatedProcess, error) {
	if k.old {
		return nil, keeper.ErrInvalid
	}
	return k.outdated, nil
}

func TestSlowMeasurementsDelayNoOthers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var counts atomic.Int64
		m := New(Options{
			Keeper: fakeKeeper{}, DataDir: dir, VolumesDir: filepath.Join(dir, "not-made-yet"),
			Volumes: func() []Volume { return []Volume{{Namespace: "a", Name: "data", Path: dir}} },
			Usage: func(context.Context, string, string) (int64, error) {
				time.Sleep(time.Minute)
				return counts.Add(1), nil
			},
		})
		go func() { _ = m.Run(t.Context()) }()
		began := time.Now()
		got := m.Measure(t.Context())
		if time.Since(began) > patience || got.MembersReason == "" || len(got.Volumes) > 0 || got.Node.MemoryBytes <= 0 || got.Node.Disks[0].SizeBytes <= 0 {
			t.Errorf("after %s: got %+v, want only the host and its disks", time.Since(began), got)
		}
		for _, step := range []struct {
			after time.Duration
			want  int64
			why   string
		}{
			{2 * time.Minute, 1, "the first measurement has finished"},
			{10 * time.Minute, 1, "a long measurement is followed by a long pause"},
			{time.Hour, 1, "a measurement starts only on request, and the old result is returned meanwhile"},
			{2 * time.Minute, 2, "the second measurement has finished"},
		} {
			time.Sleep(step.after)
			if got := m.Measure(t.Context()).Volumes["a/data"].UsedBytes; got != step.want {
				t.Errorf("used = %d, want %d: %s", got, step.want, step.why)
			}
		}
	})
}

func TestHost(t *testing.T) {
	t.Parallel()
	const meminfo = "MemTotal:   1000 kB\nMemFree:  10 kB\nMemAvailable:  400 kB\n"
	var h host
	_, _ = h.parse("cpu  100 0 100 500 7 0 0 0\ncpu0 1\ncpu1 1\n", meminfo, time.Unix(10, 0))
	got, err := h.parse("cpu  300 0 200 590 17 0 0 0\ncpu0 1\ncpu1 1\n", meminfo, time.Unix(12, 0))
	if err != nil || got.CPUs != 2 || got.CPUMilli != 1500 || got.MemoryBytes != 600<<10 || got.MemoryTotalBytes != 1000<<10 {
		t.Errorf("got %+v (error %v), want 2 CPUs, 1500 millicores, and 600 of 1000 kB", got, err)
	}
	if _, err := h.parse("", "", time.Unix(13, 0)); err == nil {
		t.Error("parsing empty files succeeded, want an error")
	}
}

func TestCPUTimeNeverDecreases(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	write := func(name, text string) {
		_ = os.Mkdir(filepath.Join(root, "a_db-0"), 0o700)
		if err := os.WriteFile(filepath.Join(root, "a_db-0", name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("cgroup.procs", strconv.Itoa(os.Getpid()))
	m := members{keeper: fakeKeeper{pid: os.Getpid(), cgroups: root, old: true}}
	for _, step := range []struct{ reading, want int }{{50, 0}, {53, 3}, {1, 3}, {2, 4}} {
		write("cpu.stat", "usage_usec "+strconv.Itoa(step.reading)+"000000\nuser_usec 1\n")
		all, err := m.measure(t.Context())
		if got := all["a/db-0"]; err != nil || len(all) != 1 || got.CPUSeconds != float64(step.want) || got.MemoryBytes <= 0 || !got.ProgramUnknown {
			t.Errorf("at a reading of %d s: %+v, %v; want %d s", step.reading, all, err, step.want)
		}
	}
}

func TestProcessWithoutCgroup(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("/bin/sh", "-c", `x=$(printf %8000000s .); echo; read -r y`)
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Wait() }()
	defer in.Close()
	_, _ = bufio.NewReader(out).ReadString('\n')
	m := members{keeper: fakeKeeper{pid: cmd.Process.Pid}}
	if got, err := m.measure(t.Context()); err != nil || got["a/db-0"].MemoryBytes < 4e6 || got["a/db-0"].ProgramOutdated {
		t.Errorf("a shell with a variable of 8 MB: got %+v (error %v), want at least 4 MB and a current program", got, err)
	}
	m.keeper = fakeKeeper{pid: cmd.Process.Pid, outdated: []keeper.OutdatedProcess{{Member: "a/db-0", Files: []keeper.OutdatedFile{{Path: "/bin/sh"}}}}}
	if got, err := m.measure(t.Context()); err != nil || !got["a/db-0"].ProgramOutdated {
		t.Errorf("after the shell's file was replaced: got %+v (error %v), want an outdated program", got, err)
	}
}
