package engine_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/engine"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/test/waittest"
)

// patience limits how long a test waits for a condition.
const patience = waittest.Patience

func TestMain(m *testing.M) {
	engine.PanicOnIllegalMove()
	if len(os.Args) > 1 && slices.Contains([]string{"run", "stage", "pid1", "guard", "halt", "version", "check-state"}, os.Args[1]) {
		os.Exit(engine.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	if mode := os.Getenv("KEEPER_TEST_CHILD"); mode != "" {
		os.Exit(testChild(mode))
	}
	goleak.VerifyTestMain(m)
}

// testChild runs this binary as one of the helper programs that the tests start.
func testChild(mode string) int {
	switch mode {
	case "in-process": // a keeper in this process, from New to the end of Run
		if err := runKeeperInProcess(os.Getenv("KEEPER_TEST_DIR")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return 0
	case "init":
		return initChild()
	case "teller":
		return teller()
	case "writer":
		return writerChild()
	case "stamp": // prints the time at which it began to run
		fmt.Println(time.Now().UnixNano())
		return untilKilled()
	case "closer":
		return closeAndExec()
	case "hog":
		return hog()
	case "bomb":
		return bomb()
	case "spin":
		return spin()
	}
	return 2
}

// fixture is a keeper that runs in a separate process.
type fixture struct {
	t      testing.TB
	dir    string // the keeper's directory
	logs   string
	cgroup string   // name, "" = none
	soft   int      // the keeper's soft limit of descriptors; 0 = the test's own
	binary string   // the path that the keeper is started from
	flags  []string // added to the keeper's arguments
	cmd    *exec.Cmd
	out    *bytes.Buffer
	*keeper.Client
}

var fixtures atomic.Int64

// both runs a test without cgroups and, where the host permits it, with cgroups. make test runs only the variant that this
// user's keeper would choose.
func both(t *testing.T, f func(t *testing.T, r *fixture)) {
	t.Helper()
	isRoot := os.Geteuid() == 0
	if !isRoot || waittest.Thorough() {
		t.Run("groups", func(t *testing.T) { t.Parallel(); f(t, newFixture(t, "")) })
	}
	if isRoot || waittest.Thorough() {
		t.Run("cgroups", func(t *testing.T) { t.Parallel(); f(t, newCgroupFixture(t)) })
	}
}

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
}

func newCgroupFixture(t *testing.T) *fixture {
	t.Helper()
	needRoot(t)
	r := newFixture(t, fmt.Sprintf("test-%d-%d", os.Getpid(), fixtures.Add(1)))
	i, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if i.Cgroup == "" {
		t.Skip("no writable cgroup v2 here")
	}
	return r
}

func newFixture(t testing.TB, cgroup string) *fixture {
	t.Helper()
	return startFixture(t, cgroup, "/proc/self/exe")
}

func startedAs(t testing.TB, binary string) *fixture {
	t.Helper()
	return startFixture(t, "", binary)
}

func startFixture(t testing.TB, cgroup, binary string) *fixture {
	t.Helper()
	dir := t.TempDir()
	return (&fixture{t: t, dir: filepath.Join(dir, "keeper"), logs: filepath.Join(dir, "logs"), cgroup: cgroup, binary: binary}).begin()
}

// fixtureAt returns a fixture whose keeper uses the given directories.
func fixtureAt(t testing.TB, dir, logs string) *fixture {
	t.Helper()
	return (&fixture{t: t, dir: dir, logs: logs}).begin()
}

func (r *fixture) begin() *fixture {
	r.t.Helper()
	r.out = new(bytes.Buffer)
	r.Client = keeper.Dial(filepath.Join(r.dir, "keeper.sock"))
	r.up()
	r.t.Cleanup(r.tearDown)
	return r
}

// up starts a keeper and waits until it answers.
func (r *fixture) up() {
	r.t.Helper()
	r.spawn("")
	r.answer()
}

// spawn starts a keeper, or this binary in a mode of testChild that gets the keeper's arguments.
func (r *fixture) spawn(mode string) {
	r.t.Helper()
	args := append([]string{"run", "--dir", r.dir}, r.flags...)
	switch root := os.Getenv("KEEPER_TEST_CGROUP_ROOT"); {
	case r.cgroup != "" && root != "":
		root = filepath.Join(root, r.cgroup)
		if err := os.MkdirAll(root, 0o755); err != nil {
			r.t.Fatal(err)
		}
		args = append(args, "--cgroup-root", root)
	case r.cgroup != "":
		args = append(args, "--cgroup", r.cgroup)
	}
	if r.binary == "" {
		r.binary = "/proc/self/exe"
	}
	r.cmd = exec.Command(r.binary, args...)
	if r.soft != 0 {
		self, err := os.Executable()
		if err != nil {
			r.t.Fatal(err)
		}
		script := fmt.Sprintf(`ulimit -Sn %d; exec "$0" "$@"`, r.soft)
		r.cmd = exec.Command("/bin/sh", append([]string{"-c", script, self}, args...)...)
	}
	if mode != "" {
		r.cmd = exec.Command("/proc/self/exe", append([]string{mode}, args...)...)
		r.cmd.Env = append(os.Environ(), "KEEPER_TEST_CHILD="+mode)
	}
	r.cmd.Stdout, r.cmd.Stderr = r.out, r.out
	r.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := r.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *fixture) answer() {
	r.t.Helper()
	eventually(r.t, "the keeper answers", func() bool {
		i, err := r.Hello(r.t.Context())
		return err == nil && i.PID == r.cmd.Process.Pid
	})
}

// crash kills the keeper with kill -9.
func (r *fixture) crash() {
	r.t.Helper()
	if err := r.cmd.Process.Kill(); err != nil {
		r.t.Fatal(err)
	}
	_ = r.cmd.Wait() // "signal: killed"
}

// tearDown stops all members and then the keeper. It starts a new keeper for that if the test has killed the last one.
func (r *fixture) tearDown() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if r.cmd.ProcessState != nil {
		r.up()
	}
	tab, err := r.List(ctx, 0)
	if err != nil {
		r.t.Errorf("cannot list the processes during teardown: %v", err)
	}
	for _, s := range tab.Processes {
		fast := keeper.Settings{StopTimeout: 0}
		_ = r.Update(ctx, s.Member, s.Process, fast) // fails for a damaged record, whose process can still be stopped
		if err := r.Stop(ctx, s.Member, s.Process); err != nil {
			r.t.Errorf("cannot stop a process during teardown: %v", err)
		}
	}
	for err == nil && !allGone(tab) {
		tab, err = r.List(ctx, tab.Version)
	}
	if err != nil {
		r.t.Errorf("some processes did not stop during teardown: %v: %+v", err, tab)
	}
	if err := errors.Join(r.Close(), r.cmd.Process.Signal(unix.SIGTERM)); err != nil {
		r.t.Error(err)
	}
	if err := r.cmd.Wait(); err != nil {
		r.t.Errorf("the keeper did not exit cleanly: %v", err)
	}
	if strings.Contains(r.out.String(), "illegal state transition") { // the output includes that of keepers that the test has killed
		r.t.Error("the keeper logged an illegal state transition")
	}
	if r.t.Failed() {
		r.t.Logf("keeper's log:\n%s", r.out)
	}
	if r.cgroup != "" {
		for _, root := range []string{"/sys/fs/cgroup/unified/supd", "/sys/fs/cgroup/supd"} {
			if _, err := os.Stat(filepath.Join(root, r.cgroup)); err == nil {
				r.t.Errorf("the keeper left its cgroup %s in %s", r.cgroup, root)
			}
		}
		if root := os.Getenv("KEEPER_TEST_CGROUP_ROOT"); root != "" {
			_ = os.Remove(filepath.Join(root, r.cgroup)) // the keeper does not remove a delegated cgroup
		}
	}
}

func allGone(tab keeper.Table) bool {
	for _, s := range tab.Processes {
		if !s.Gone() {
			return false
		}
	}
	return true
}

// eventually polls until ok is true. Some conditions read all of /proc, so it pauses for longer after a slow check.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	late := time.After(patience)
	for began := time.Now(); !ok(); began = time.Now() {
		pause := min(5*time.Millisecond+40*time.Since(began), 200*time.Millisecond)
		select {
		case <-time.After(pause):
		case <-late:
			t.Fatalf("timed out waiting for this condition: %s", what)
		}
	}
}

// see waits until the status of the member's main process satisfies ok.
func (r *fixture) see(member string, what string, ok func(keeper.Status) bool) keeper.Status {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	var last keeper.Status
	for after := uint64(0); ; {
		tab, err := r.List(ctx, after)
		if err != nil {
			r.t.Fatalf("%s: timed out waiting for %s: %v; the last status was %+v", member, what, err, last)
		}
		after = tab.Version
		s, found := tab.Find(member, "main")
		if found && ok(s) {
			return s
		}
		last = s
	}
}

func (r *fixture) seeState(member string, want keeper.State) keeper.Status {
	r.t.Helper()
	return r.see(member, string(want), func(s keeper.Status) bool { return s.State == want })
}

// shell returns a Start that runs a shell script.
func (r *fixture) shell(member string, script string, args ...string) keeper.Start {
	return keeper.Start{
		Member: member, Process: "main", Epoch: 1,
		Exec:     keeper.Exec{Argv: append([]string{"/bin/sh", "-c", script, "sh"}, args...), Env: []string{"PATH=/usr/bin:/bin"}, Umask: -1},
		LogDir:   r.logs,
		Settings: keeper.Settings{StopTimeout: 5 * time.Second, BackoffFirst: 10 * time.Millisecond, BackoffMax: 40 * time.Millisecond},
	}
}

func (r *fixture) mustStart(s keeper.Start) keeper.Status {
	r.t.Helper()
	if err := r.Start(r.t.Context(), s); err != nil {
		r.t.Fatalf("start %s: %v", s.Member, err)
	}
	tab, err := r.List(r.t.Context(), 0)
	if err != nil {
		r.t.Fatal(err)
	}
	st, ok := tab.Find(s.Member, s.Process)
	if !ok {
		r.t.Fatalf("%s is not listed after its start", s.Member)
	}
	return st
}

// logHas waits for a line in the log.
func (r *fixture) logHas(want string) {
	r.t.Helper()
	eventually(r.t, fmt.Sprintf("%q in the log", want), func() bool { return strings.Contains(r.log(keeper.LogOptions{}), want) })
}

func (r *fixture) log(o keeper.LogOptions) string {
	r.t.Helper()
	return logOf(r.t, r.logs, o)
}

func logIn(t testing.TB, dir string) string { t.Helper(); return logOf(t, dir, keeper.LogOptions{}) }

func logOf(t testing.TB, dir string, o keeper.LogOptions) string {
	t.Helper()
	l, err := keeper.OpenLog(dir, "main", o)
	if errors.Is(err, os.ErrNotExist) {
		return ""
	}
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	b, err := io.ReadAll(l)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func alive(pid int) bool {
	s, err := proc.Read(pid)
	return err == nil && !s.Dead()
}

// copies returns the live processes that have this word among their arguments.
func copies(t *testing.T, word string) (pids []int) {
	t.Helper()
	return copiesOf(t, word)[word]
}

// copiesOf is copies for several words, in one pass over /proc.
func copiesOf(t *testing.T, words ...string) map[string][]int {
	t.Helper()
	found := map[string][]int{}
	for _, pid := range hostPIDs(t) {
		for _, word := range keeper.Arguments(pid) {
			if slices.Contains(words, word) && alive(pid) {
				found[word] = append(found[word], pid)
			}
		}
	}
	return found
}

func hostPIDs(t *testing.T) []int {
	t.Helper()
	pids, err := proc.PIDs()
	if err != nil {
		t.Fatal(err)
	}
	return pids
}

// uniqueWord marks the processes of one test among the host's.
func uniqueWord() string { return fmt.Sprintf("word-%d-%d", os.Getpid(), fixtures.Add(1)) }

// untilKilled blocks forever. Without cgo, the runtime would report an empty select as a deadlock.
func untilKilled() int {
	for {
		_ = unix.Pause() // returns after any signal
	}
}
