package system

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"supd/configs"
	"supd/supervisor/client"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

// repository is the top of the source tree.
const repository = "../../.."

// nodeName returns the name that supd dev gives its k-th node.
func nodeName(k int) string { return "node-" + strconv.Itoa(k) }

// withoutSupd removes the variables that would override a node's configuration file.
func withoutSupd(env []string) []string {
	return slices.DeleteFunc(env, func(e string) bool { return strings.HasPrefix(e, "SUPD_") || strings.HasPrefix(e, "NOTIFY_SOCKET=") })
}

// builtIn is the directory into which binaries has copied the programs, or "" if no test has needed them.
var builtIn string

// binaries returns a directory with the programs, which all tests share.
var binaries = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "supd-test-")
	builtIn = dir
	if err != nil {
		return "", err
	}
	if err := os.Chmod(dir, 0o755); err != nil { // other users run them too
		return dir, err
	}
	return dir, buildtest.Copy(dir)
})

func TestMain(m *testing.M) {
	if len(os.Args) > 4 && os.Args[1] == matrixMark {
		os.Exit(matrixMain(os.Args[2:]))
	}
	if len(os.Args) == 3 && os.Args[1] == initMark {
		os.Exit(chaosInit(os.Args[2]))
	}
	if len(os.Args) > 4 && os.Args[1] == walkMark {
		os.Exit(walkMember(os.Args[2:]))
	}
	if len(os.Args) > 4 && os.Args[1] == chaosMark {
		os.Exit(chaosMember(os.Args[2:]))
	}
	code := m.Run()
	if builtIn != "" {
		if err := os.RemoveAll(builtIn); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	os.Exit(code)
}

// devProcess is a supd dev under test.
type devProcess struct {
	cmd    *exec.Cmd
	dir    string
	ready  string // the address from the ready line
	stderr *bytes.Buffer
}

func startDev(t testing.TB, dir string, args ...string) *devProcess {
	t.Helper()
	return startDevAs(t, 0, dir, args...)
}

// startDevAs starts supd dev as another user. A uid of 0 means the current user, even if that is not root.
func startDevAs(t testing.TB, uid uint32, dir string, args ...string) *devProcess {
	t.Helper()
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	return startDevOf(t, bin, uid, dir, args...)
}

// startDevOf starts the supd dev of the build in bin.
func startDevOf(t testing.TB, bin string, uid uint32, dir string, args ...string) *devProcess {
	t.Helper()
	p := &devProcess{dir: dir, stderr: new(bytes.Buffer)}
	p.cmd = exec.Command(filepath.Join(bin, "supd"), append([]string{"dev", "--address-plan", "loopback", "--dir", dir}, args...)...)
	p.cmd.Stderr = p.stderr
	if uid != 0 {
		p.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.end(t) })
	s := bufio.NewScanner(out)
	for s.Scan() {
		if addr, ok := strings.CutPrefix(s.Text(), "ready: export SUPCTL_ADDR="); ok {
			p.ready = addr
			return p
		}
	}
	t.Fatalf("supd dev never became ready: %s", p.stderr)
	return nil
}

// end sends SIGINT, as Ctrl-C does, and waits for supd dev to exit.
func (p *devProcess) end(t testing.TB) {
	t.Helper()
	if p.cmd.ProcessState != nil {
		return
	}
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	if err := p.cmd.Wait(); err != nil {
		t.Errorf("supd dev: %v: %s", err, p.stderr)
	}
}

// pid reads a pid file of node k. It returns 0 if the file does not exist.
func (p *devProcess) pid(t testing.TB, k int, name string) int {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(p.dir, nodeName(k), name))
	if errors.Is(err, os.ErrNotExist) {
		return 0
	}
	if err != nil {
		t.Fatal(err)
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// alive reports whether a process is running. A zombie does not count.
func alive(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, ok := strings.Cut(string(b), ") ")
	return err == nil && ok && !strings.HasPrefix(rest, "Z") && !strings.HasPrefix(rest, "X")
}

// set returns a set whose members only run sleep.
func set(replicas int) *spec.StatefulSet {
	s := &spec.StatefulSet{
		APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet,
		Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "web"},
	}
	s.Spec.Replicas, s.Spec.MinReady = &replicas, new(spec.Duration)
	s.Spec.Volumes = []spec.VolumeSpec{{Name: "data"}}
	s.Spec.Processes = []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"sleep", "3600"}}}}
	spec.Default(s)
	return s
}

func memberPids(t *testing.T, api *client.Client, n int) []int {
	t.Helper()
	var pids []int
	waittest.Until(t, "members run", func() error {
		ms, _, err := client.List[spec.Member](t.Context(), api, client.Members, client.ReadOptions{})
		if err != nil {
			return err
		}
		pids = nil
		for _, m := range ms {
			if m.Status.Ready && len(m.Status.Processes) == 1 && m.Status.Processes[0].PID > 0 {
				pids = append(pids, m.Status.Processes[0].PID)
			}
		}
		if len(pids) != n {
			return fmt.Errorf("%d of %d members are ready", len(pids), n)
		}
		return nil
	})
	return pids
}

func dial(t testing.TB, addr string) *client.Client {
	t.Helper()
	api, err := client.New(addr, client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	return api
}

func TestDevLifecycle(t *testing.T) {
	t.Parallel()
	// Use a path that is too long for a socket address, as a home directory can be.
	dir := filepath.Join(t.TempDir(), strings.Repeat("long-", 20))
	p := startDev(t, dir, "--nodes", "3")
	if want := "unix://" + filepath.Join(dir, "node-1", "supd.sock"); p.ready != want {
		t.Errorf("got the address %s, want %s", p.ready, want)
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o711 {
		t.Errorf("the directory has the mode %v (error %v), want 0711", info.Mode(), err)
	}
	api := dial(t, p.ready)
	if _, _, err := api.PutStatefulSet(t.Context(), set(3), client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	pids := memberPids(t, api, 3)

	t.Log("a second supd dev on the same directory is refused")
	bin, err := binaries()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(filepath.Join(bin, "supd"), "dev", "--dir", dir).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "is in use by another supd dev") {
		t.Errorf("got %v: %s, want a refusal because the directory is in use", err, out)
	}

	t.Log("a killed keeper is restarted immediately")
	old := p.pid(t, 2, "keeper.pid")
	if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "a new keeper is running", func() error {
		now := p.pid(t, 2, "keeper.pid")
		if now == old || !alive(now) {
			return fmt.Errorf("keeper.pid holds %d", now)
		}
		k := keeper.Dial(filepath.Join(dir, "node-2", "keeper", "keeper.sock"))
		defer k.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := k.Hello(ctx)
		return err
	})

	t.Log("a killed daemon is not restarted, and its members keep running")
	dead := p.pid(t, 3, "supd.pid")
	if err := syscall.Kill(dead, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "the daemon is dead", func() error {
		if alive(dead) {
			return errors.New("the daemon is still running")
		}
		return nil
	})
	by := exec.Command(filepath.Join(bin, "supd"), "run", "--config", filepath.Join(dir, "node-3", "supd.yaml"))
	if err := by.Start(); err != nil {
		t.Fatal(err)
	}
	third := dial(t, "unix://"+filepath.Join(dir, "node-3", "supd.sock"))
	waittest.Until(t, "the manually restarted daemon is ready", func() error { return third.Ready(t.Context()) })
	if got := memberPids(t, third, 3); fmt.Sprint(got) != fmt.Sprint(pids) {
		t.Errorf("got the member pids %v, want %v as before", got, pids)
	}

	t.Log("Ctrl-C stops members, daemons and keepers, including those that were started manually")
	var keepers, daemons []int
	for k := 1; k <= 3; k++ {
		keepers = append(keepers, p.pid(t, k, "keeper.pid"))
		daemons = append(daemons, p.pid(t, k, "supd.pid"))
	}
	p.end(t)
	if err := by.Wait(); err != nil {
		t.Errorf("the manually restarted daemon failed: %v", err)
	}
	for what, list := range map[string][]int{"member": pids, "keeper": keepers, "daemon": daemons} {
		for _, pid := range list {
			if alive(pid) {
				t.Errorf("%s %d still runs", what, pid)
			}
		}
	}

	t.Log("the same directory resumes with the same number of nodes, and the members start again")
	again := startDev(t, dir, "--detach-members")
	if again.ready != p.ready {
		t.Errorf("got the address %s, want %s as before", again.ready, p.ready)
	}
	pids = memberPids(t, api, 3)

	t.Log("--detach-members leaves members and keepers running")
	again.end(t)
	for _, pid := range pids {
		if !alive(pid) {
			t.Errorf("member %d was stopped", pid)
		}
	}
	last := startDev(t, dir)
	if got := memberPids(t, api, 3); fmt.Sprint(got) != fmt.Sprint(pids) {
		t.Errorf("got the member pids %v, want %v as before", got, pids)
	}
	last.end(t)
	for _, pid := range pids {
		if alive(pid) {
			t.Errorf("member %d still runs", pid)
		}
	}
}

// TestDevReadyLineIsForAShell checks that users can paste the ready line into a shell, whatever characters the path contains.
func TestDevReadyLineIsForAShell(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "it's a dir")
	p := startDev(t, dir, "--nodes", "1")
	out, err := exec.CommandContext(t.Context(), "/bin/sh", "-c", "export SUPCTL_ADDR="+p.ready+`; printf %s "$SUPCTL_ADDR"`).CombinedOutput()
	if want := "unix://" + filepath.Join(dir, "node-1", "supd.sock"); err != nil || string(out) != want {
		t.Errorf("the shell reads the address as %q (error %v), want %q", out, err, want)
	}
}

func TestDevStopsMembersWithoutQuorum(t *testing.T) {
	t.Parallel()
	p := startDev(t, t.TempDir(), "--nodes", "3")
	api := dial(t, p.ready)
	if _, _, err := api.PutStatefulSet(t.Context(), set(3), client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	pids := memberPids(t, api, 3)
	for k := 2; k <= 3; k++ {
		if err := syscall.Kill(p.pid(t, k, "supd.pid"), syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	p.end(t)
	for _, pid := range pids {
		if alive(pid) {
			t.Errorf("member %d still runs", pid)
		}
	}
}

func TestDevThatFailsToStartLeavesNoKeeper(t *testing.T) {
	t.Parallel()
	p := startDev(t, t.TempDir(), "--nodes", "2")
	p.end(t)
	t.Cleanup(func() {
		if t.Failed() {
			startDev(t, p.dir).end(t)
		}
	})
	cfg, err := configs.LoadDaemon(configs.DaemonSources{File: filepath.Join(p.dir, "node-2", "supd.yaml")})
	if err != nil {
		t.Fatal(err)
	}
	taken, err := net.Listen("tcp", cfg.API)
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	out, err := exec.Command(p.cmd.Path, "dev", "--dir", p.dir).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "node-2 exited during startup") {
		t.Fatalf("got %v: %s, want an error that node-2 exited during startup", err, out)
	}
	for k := 1; k <= 2; k++ {
		if pid := p.pid(t, k, "keeper.pid"); alive(pid) {
			t.Errorf("the keeper of node %d (PID %d) is still running", k, pid)
		}
	}
}
