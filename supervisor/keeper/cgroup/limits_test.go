package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
	"supd/supervisor/test/waittest"
)

func TestCPUMax(t *testing.T) {
	for milli, want := range map[int64]string{
		1: "1000 1000000", 5: "5000 1000000", 9: "9000 1000000", 10: "1000 100000", 500: "50000 100000", 1500: "150000 100000",
		128000: "12800000 100000",
	} {
		if got := cpuMax(milli); got != want {
			t.Errorf("%d: got %q, want %q", milli, got, want)
		}
	}
}

func TestBFQWeight(t *testing.T) {
	for w, want := range map[int]int{1: 1, 100: 100, 101: 100, 1200: 200, 10000: 1000} {
		if got := bfqWeight(w); got != want {
			t.Errorf("%d: got %d, want %d", w, got, want)
		}
	}
}

// fakeTree is a tree of plain files that imitates cgroups.
type fakeTree struct {
	t    *testing.T
	root string
}

func (f fakeTree) make(dir string, files map[string]string) string {
	f.t.Helper()
	path := filepath.Join(f.root, dir)
	if err := os.MkdirAll(path, 0o755); err != nil {
		f.t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(path, name), []byte(text), 0o644); err != nil {
			f.t.Fatal(err)
		}
	}
	return path
}

func (f fakeTree) read(file string) string {
	f.t.Helper()
	b, err := os.ReadFile(filepath.Join(f.root, file))
	if err != nil {
		f.t.Fatal(err)
	}
	return string(b)
}

// offer returns the control files of a cgroup that has all controllers, and enables those in on for its children.
func offer(on string) map[string]string {
	return map[string]string{"cgroup.controllers": "cpuset cpu io memory pids\n", "cgroup.subtree_control": on}
}

func TestLimitWritesAndEnablesFromTheTop(t *testing.T) {
	f := fakeTree{t, t.TempDir()}
	f.make("", offer("")) // above the keeper's tree, so it must stay unchanged
	f.make("slice", offer(""))
	f.make("slice/web-0", offer("cpu memory\n"))
	dir := f.make("slice/web-0/main", map[string]string{
		"cgroup.controllers": "", "cgroup.subtree_control": "", "memory.max": "max\n", "memory.oom.group": "0\n", "cpu.max": "max 100000\n",
		"pids.max": "max\n", "io.weight": "default 100\n",
	})
	root := filepath.Join(f.root, "slice")
	c := &Tree{Mount: f.root, top: root, Root: root}
	if err := c.Limit(dir, &Limits{MemoryMax: 64 << 20, CPUMilli: 1500, PidsMax: 20, IOWeight: 500}); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"cgroup.subtree_control":                  "",
		"slice/cgroup.subtree_control":            "+memory +cpu +pids +io",
		"slice/web-0/cgroup.subtree_control":      "+pids +io",
		"slice/web-0/main/cgroup.subtree_control": "", // a cgroup with processes cannot enable controllers
		"slice/web-0/main/memory.max":             "67108864",
		"slice/web-0/main/memory.oom.group":       "1",
		"slice/web-0/main/cpu.max":                "150000 100000",
		"slice/web-0/main/pids.max":               "20",
		"slice/web-0/main/io.weight":              "default 500",
	} {
		// Unlike a control file, a plain file keeps the end of a longer previous value.
		if got := f.read(file); !strings.HasPrefix(got, want) || (want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
	for _, spare := range []string{"memory.swap.max", "io.bfq.weight"} { // some kernels lack these files, and Limit must not create them
		if _, err := os.Stat(filepath.Join(dir, spare)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("stat of %s: got %v, want ErrNotExist", spare, err)
		}
	}
}

// Kernels without CONFIG_BLK_CGROUP_IOCOST have a weight for the BFQ scheduler only.
func TestIOWeightOfEitherKind(t *testing.T) {
	for _, c := range []struct {
		file string
		ok   bool
	}{{"io.weight", true}, {"io.bfq.weight", true}, {"io.max", false}} {
		f := fakeTree{t, t.TempDir()}
		f.make("", offer("io\n"))
		f.make("web-0", offer("io\n"))
		dir := f.make("web-0/main", map[string]string{c.file: ""})
		err := (&Tree{top: f.root, Root: f.root}).Limit(dir, &Limits{IOWeight: 50})
		if c.ok && (err != nil || f.read("web-0/main/"+c.file) != "default 50") {
			t.Errorf("%s: got %v, want the weight to be written", c.file, err)
		}
		if !c.ok && (err == nil || !strings.Contains(err.Error(), "cannot limit io")) {
			t.Errorf("without a weight file: got %v, want an error that names io", err)
		}
	}
}

func TestNoLimitTouchesNothing(t *testing.T) {
	c := &Tree{top: "/nowhere", Root: "/nowhere"}
	for _, l := range []*Limits{nil, {}} {
		if err := c.Limit("/nowhere/web-0/main", l); err != nil {
			t.Error(err)
		}
	}
}

func TestLimitNamesControllerAndCgroup(t *testing.T) {
	f := fakeTree{t, t.TempDir()}
	f.make("", map[string]string{"cgroup.controllers": "pids\n", "cgroup.subtree_control": ""})
	dir := f.make("web-0/main", nil)
	f.make("web-0", offer(""))
	c := &Tree{top: f.root, Root: f.root}
	err := c.Limit(dir, &Limits{MemoryMax: 1, PidsMax: 5})
	if err == nil || !strings.Contains(err.Error(), "cannot limit memory") || !strings.Contains(err.Error(), f.root) {
		t.Errorf("got %v, want an error that names the controller and the cgroup", err)
	}
	if got := f.read("cgroup.subtree_control"); got != "" {
		t.Errorf("cgroup.subtree_control is %q, want it unchanged after the error", got)
	}
	f.make("", offer(""))
	if err := c.Limit(dir, &Limits{PidsMax: 5}); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "pids.max") {
		t.Errorf("with a missing control file: got %v, want ErrNotExist that names it", err)
	}
}

func TestControllerAt(t *testing.T) {
	const text = "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpu\t0\t9\t1\nmemory\t5\t9\t1\nblkio\t0\t1\t0\n"
	for name, want := range map[string]string{"cpu": "", "memory": "in use by cgroup v1", "io": "disabled on the kernel command line", "pids": ""} {
		if got := controllerAt(text, name); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestPlace(t *testing.T) {
	for _, c := range []struct {
		name, root string
		systemd    bool
		want       Tree
	}{
		{"n", "", false, Tree{"/cg", "/cg", "/cg/supd/n"}},
		{"n", "", true, Tree{"/cg", "/cg/supd", "/cg/supd/n"}},
		{"", "/cg/supd.slice/m.scope/", true, Tree{"/cg", "/cg/supd.slice/m.scope", "/cg/supd.slice/m.scope"}},
	} {
		if got := placeTree("/cg", c.name, c.root, c.systemd); *got != c.want {
			t.Errorf("%+v: got %+v", c, *got)
		}
	}
}

// ownCgroup creates a cgroup for a test.
func ownCgroup(t *testing.T) string {
	t.Helper()
	mount, err := cgroup2Mount("/proc/self/mountinfo")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and a writable cgroup v2:", err)
	}
	dir := filepath.Join(mount, "supd", "test-"+strconv.Itoa(os.Getpid())+"-"+strings.ToLower(t.Name()))
	if err := Make(dir); err != nil {
		t.Skip("cgroup v2 can't be written:", err)
	}
	t.Cleanup(func() {
		if err := errors.Join(Kill(dir), WaitEmpty(dir), Remove(dir)); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// await polls until ok is true.
func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(3 * time.Millisecond)
	defer tick.Stop()
	late := time.After(waittest.Patience)
	for !ok() {
		select {
		case <-tick.C:
		case <-late:
			t.Fatalf("timed out waiting for this condition: %s", what)
		}
	}
}

// killFrozen, the fallback for kernels without cgroup.kill, kills processes that keep forking and exiting to change
// their PID.
func TestKillFrozen(t *testing.T) {
	t.Parallel()
	dir := ownCgroup(t)
	script := `echo $$ > "$1/cgroup.procs"; walk='sh -c "$0" "$0" & exit'; for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do sh -c "$walk" "$walk" & done; exec sleep 1000`
	pid, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", script, "sh", dir}, &syscall.ProcAttr{Env: []string{"PATH=/bin:/usr/bin"}})
	if err != nil {
		t.Fatal(err)
	}
	first := 0
	await(t, "the processes change their PIDs", func() bool {
		procs, err := Procs(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range procs {
			if first == 0 && p.PID != pid {
				first = p.PID
			}
		}
		return first != 0 && !slices.ContainsFunc(procs, func(p proc.Stat) bool { return p.PID == first })
	})
	if err := errors.Join(killFrozen(dir), WaitEmpty(dir)); err != nil {
		t.Error(err)
	}
	if ws, err := awaitChild(pid); err != nil || ws.Signal() != unix.SIGKILL {
		t.Errorf("got %v, %v, want SIGKILL", ws, err)
	}
	if b, err := os.ReadFile(filepath.Join(dir, "cgroup.freeze")); err != nil || strings.TrimSpace(string(b)) != "0" {
		t.Errorf("cgroup.freeze is %q, %v, want 0", b, err)
	}
}

func awaitChild(pid int) (syscall.WaitStatus, error) {
	var ws syscall.WaitStatus
	for {
		if _, err := syscall.Wait4(pid, &ws, 0, nil); !errors.Is(err, unix.EINTR) {
			return ws, err
		}
	}
}

func TestMemoryEvents(t *testing.T) {
	e := parseMemoryEvents("low 0\nhigh 0\nmax 12\noom 3\noom_kill 2\noom_group_kill 1\n")
	if e != (MemoryEvents{3, 2}) {
		t.Errorf("got %+v, want 3 OOM events and 2 kills", e)
	}
}

func TestCgroup2Mount(t *testing.T) {
	path := filepath.Join(t.TempDir(), "mountinfo")
	for _, c := range []struct{ text, want string }{
		{"31 23 0:28 / /sys/fs/cgroup rw - tmpfs tmpfs rw\n41 31 0:38 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw\n", "/sys/fs/cgroup/unified"},
		{"41 31 0:38 / /sys/fs/cgroup ro,nosuid - cgroup2 cgroup2 rw\n", ""},
		{"41 31 0:38 / /a\\040b rw shared:9 - cgroup2 cgroup rw\n", "/a b"},
		{"", ""},
	} {
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := cgroup2Mount(path); got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%q: got %q, %v, want %q", c.text, got, err, c.want)
		}
	}
}

// The exit of a process removes its session's cgroup, possibly while the session is killing the processes in it.
func TestKillWhileRemoved(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(ownCgroup(t), "aux")
	for range 1000 {
		if err := Make(dir); err != nil {
			t.Fatal(err)
		}
		removed := make(chan error)
		go func() { removed <- Remove(dir) }()
		var err error
		for there := true; there && err == nil; there = unix.Access(dir, unix.F_OK) == nil {
			err = errors.Join(Kill(dir), WaitEmpty(dir))
		}
		if err := errors.Join(err, <-removed); err != nil {
			t.Fatal(err)
		}
	}
}
