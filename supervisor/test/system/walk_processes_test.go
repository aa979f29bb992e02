package system

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"supd/configs"
	"supd/netid"
	"supd/supervisor/keeper"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// walkWorld is the environment of a walk: three nodes, numbered from 1.
type walkWorld interface {
	// name returns the node's name in the cluster.
	name(n int) string
	// data and socket return the paths under which this process reaches a node's data directory and API socket. Both return "" while the
	// node has no power.
	data(n int) string
	socket(n int) string
	// home returns the path of the data directory as programs on the node see it.
	home(n int) string
	// whole reports whether none of the node's disks is missing.
	whole(n int) bool
	// machine lists the parts that make up a whole node.
	machine() []string
	// command returns a command that runs on the node, as if an operator had typed it there.
	command(n int, name string, args ...string) *exec.Cmd
	// end takes a part of a node down, and begin brings it back. Each does nothing if the part is already in that state.
	end(n int, part string, kill bool) error
	begin(n int, part string) error
	// setLease changes the node's configuration, for supd's next start.
	setLease(n int, lease time.Duration) error
	// empty replaces a stopped machine with a new one, which has only its configuration.
	empty(n int) error
}

// walkProcesses is a cluster that supd dev --nodes 3 runs.
type walkProcesses struct {
	t       *testing.T
	bin     string
	dev     *devProcess
	keepers map[int][]string // command line of the node's keeper, program first

	started sync.WaitGroup // the processes that begin has restarted
}

var _ walkWorld = (*walkProcesses)(nil)

// configureWalkNodes writes the files from which supd dev starts its nodes, with a short lease and a short trash retention.
func configureWalkNodes(t *testing.T, dir string, nodes int, lease time.Duration) {
	t.Helper()
	secret := filepath.Join(dir, "secret")
	addrs, err := netid.ClaimPorts(4 * nodes)
	if err = errors.Join(err, os.WriteFile(secret, []byte(pki.NewSecret()+"\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	gossip := addrs[:nodes]
	for i, own := range slices.Collect(slices.Chunk(addrs[nodes:], 3)) {
		c := configs.DefaultDaemon()
		c.Name, c.DataDir = nodeName(i+1), filepath.Join(dir, nodeName(i+1))
		c.Socket, c.SocketGroup, c.HiddenPaths = filepath.Join(c.DataDir, "supd.sock"), "", []string{filepath.Join(dir, "node-*")}
		c.AddressPlan, c.RaftLog, c.SecretFile, c.HostIP = spec.PlanLoopback, "wal", secret, "127.0.0.1"
		c.API, c.Raft, c.DNS, c.Gossip = own[0], own[1], own[2], gossip[i]
		c.BootstrapExpect, c.Join = nodes, slices.Concat(gossip[:i], gossip[i+1:])
		c.Lease, c.TrashKeep = spec.Duration(lease), spec.Duration(walkTrash)
		text, err := c.YAML()
		if err = errors.Join(err, os.Mkdir(c.DataDir, 0o711), os.WriteFile(filepath.Join(c.DataDir, "supd.yaml"), []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}

func newWalkProcesses(t *testing.T, bin string, lease time.Duration) *walkProcesses {
	t.Helper()
	dir := openDir(t)
	configureWalkNodes(t, dir, 3, lease)
	w := &walkProcesses{t: t, bin: bin, keepers: map[int][]string{}}
	t.Cleanup(w.started.Wait) // runs after Ctrl-C has stopped every process
	w.dev = startDevOf(t, bin, 0, dir)
	return w
}

func (w *walkProcesses) name(n int) string   { return nodeName(n) }
func (w *walkProcesses) data(n int) string   { return filepath.Join(w.dev.dir, nodeName(n)) }
func (w *walkProcesses) home(n int) string   { return w.data(n) }
func (w *walkProcesses) whole(int) bool      { return true }
func (w *walkProcesses) machine() []string   { return []string{partKeeper, partSupd} }
func (w *walkProcesses) socket(n int) string { return filepath.Join(w.data(n), "supd.sock") }
func (w *walkProcesses) config(n int) string { return filepath.Join(w.data(n), "supd.yaml") }

func (w *walkProcesses) command(n int, name string, args ...string) *exec.Cmd {
	if name == "supd" {
		args = append(args, "--config", w.config(n))
	}
	c := exec.Command(filepath.Join(w.bin, name), args...)
	c.Env = append(withoutSupd(os.Environ()), "SUPCTL_ADDR=unix://"+w.socket(n))
	return c
}

// pids returns the processes of one part of a node.
func (w *walkProcesses) pids(n int, part string) []int {
	if part == partSupd {
		return slices.DeleteFunc([]int{w.dev.pid(w.t, n, "supd.pid")}, func(pid int) bool { return pid == 0 || !alive(pid) })
	}
	var found []int
	for _, pid := range allPids() {
		args := keeper.Arguments(pid)
		if len(args) < 4 || args[1] != "run" || !slices.Contains(args, filepath.Join(w.data(n), "keeper")) {
			continue
		}
		if exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); err == nil {
			w.keepers[n] = append([]string{exe}, args...)
			found = append(found, pid)
		}
	}
	return found
}

func (w *walkProcesses) end(n int, part string, kill bool) error {
	sig := syscall.SIGTERM
	if kill {
		sig = syscall.SIGKILL
	}
	pids := w.pids(n, part)
	if err := hit(sig, pids...); err != nil {
		return err
	}
	return waittest.Retry(waittest.Patience, func() error {
		for _, pid := range pids {
			if alive(pid) {
				return fmt.Errorf("%s of node %d (process %d) has not exited", part, n, pid)
			}
		}
		return nil
	})
}

func (w *walkProcesses) begin(n int, part string) error {
	if len(w.pids(n, part)) > 0 {
		return nil
	}
	c := w.command(n, "supd", "run")
	if part == partKeeper {
		line := w.keepers[n]
		if len(line) == 0 {
			return nil // the node had no keeper, so supd starts one
		}
		c = exec.Command(line[0], line[2:]...)
		c.Args[0] = line[1]
		c.Env = withoutSupd(os.Environ())
	}
	log, err := os.OpenFile(filepath.Join(w.data(n), "supd.log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	c.Dir, c.Stderr = "/", log
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := c.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	w.started.Go(func() {
		_ = c.Wait() // the walk may kill the process again
		close(ended)
	})
	return waittest.Retry(waittest.Patience, func() error { // wait until the process is visible, so that it is not started twice
		select {
		case <-ended:
			return nil
		default:
		}
		if len(w.pids(n, part)) == 0 {
			return fmt.Errorf("%s of node %d has not started", part, n)
		}
		return nil
	})
}

func (w *walkProcesses) setLease(n int, lease time.Duration) error {
	c, err := configs.LoadDaemon(configs.DaemonSources{File: w.config(n)})
	if err != nil {
		return err
	}
	c.Lease = spec.Duration(lease)
	text, err := c.YAML()
	if err != nil {
		return err
	}
	return os.WriteFile(w.config(n), []byte(text), 0o644)
}

// empty deletes a node's files. It retries, because unlike on a real machine, the children of a killed process may still write.
func (w *walkProcesses) empty(n int) error {
	return waittest.Retry(waittest.Patience, func() error {
		entries, err := os.ReadDir(w.data(n))
		for _, e := range entries {
			if e.Name() != "supd.yaml" {
				err = errors.Join(err, os.RemoveAll(filepath.Join(w.data(n), e.Name())))
			}
		}
		return err
	})
}
