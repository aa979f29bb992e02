package system

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

// longestSilence is the longest time for which writes may fail. It allows for one leader change on a busy machine.
const longestSilence = time.Minute

// TestLongRollingUpgrade upgrades three nodes from each release, one at a time. Members must keep their processes, and writes must
// continue. An unchanged apply must restart nothing. The test then restarts every member and downgrades the nodes. If the log has
// entries that the release does not know, the release must report that, and nothing may be lost.
func TestLongRollingUpgrade(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for _, commit := range releases() {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			upgradeFrom(t, buildEarlier(t, commit))
		})
	}
}

// startRolling starts three nodes with the programs of a release.
func startRolling(t *testing.T, from earlier) *rolling {
	t.Helper()
	u := &rolling{T: t, bin: openDir(t), dir: openDir(t)}
	u.install(from.bin)
	u.start()
	return u
}

func (u *rolling) start() {
	u.Helper()
	u.dev = startDevOf(u.T, u.bin, 0, u.dir, "--nodes", "3")
	u.Cleanup(u.end)
	for k := range 3 {
		u.apis = append(u.apis, dial(u.T, "unix://"+filepath.Join(u.dir, nodeName(k+1), "supd.sock")))
	}
}

func upgradeFrom(t *testing.T, from earlier) {
	newer := currentBuild(t)
	u := startRolling(t, from)
	u.applySets()
	team := u.newTeam()
	waittest.Until(t, "the team applies", func() error { return u.applyAsTeam(team) })
	memberPids(t, u.apis[0], 6)
	u.before = u.members()
	u.writes = count(t, u.apis)

	began := time.Now()
	u.install(newer)
	for k := range 3 {
		if err := u.replace(k); err != nil {
			t.Fatalf("upgrading %s: %v", nodeName(k+1), err)
		}
	}
	u.teamGoesOn(team)
	u.same()
	t.Logf("upgraded from %.7s in %s", from.commit, time.Since(began).Round(time.Millisecond))

	c := console{t, newer, u.dev.ready}
	u.applySets()
	c.run("rollout status web")
	c.run("rollout status plain")
	u.same()

	c.restartAll(spec.DefaultNS, "web")
	c.restartAll(spec.DefaultNS, "plain")
	c.restartAll("shop", "theirs")
	u.before = u.members()

	began = time.Now()
	u.install(from.bin)
	for k := range 3 {
		err := u.replace(k)
		if err != nil && (from.sameLog || !errors.Is(err, errTooOld)) {
			t.Fatalf("downgrading %s: %v", nodeName(k+1), err)
		}
		if err != nil {
			t.Logf("cannot downgrade, because the log has entries that the release does not know: %v", err)
			u.install(newer)
			for k := range k + 1 {
				if err := u.replace(k); err != nil {
					t.Fatalf("upgrading %s again: %v", nodeName(k+1), err)
				}
			}
			u.restrict(team)
			break
		}
	}
	u.same()
	t.Logf("the downgrade took %s", time.Since(began).Round(time.Millisecond))
	n, longest := u.writes.end()
	t.Logf("%d conditional writes, none lost; the longest pause between acknowledgements was %s", n, longest.Round(time.Millisecond))
	u.statesEqual()
	if longest > longestSilence {
		t.Errorf("no write was acknowledged for %s", longest)
	}
}

// applySets applies the same two sets at every call.
func (u *rolling) applySets() {
	u.Helper()
	for _, s := range []*spec.StatefulSet{set(3), keptSet("plain", false)} {
		s.Spec.OnNodeLoss = spec.Keep // a busy machine may take longer than a lease to start a daemon
		if _, _, err := u.apis[0].PutStatefulSet(u.Context(), s, client.WriteOptions{}); err != nil {
			u.Fatal(err)
		}
	}
}

// rolling is a cluster whose programs are replaced. Nodes are numbered from 0.
type rolling struct {
	*testing.T
	bin, dir string // the directories of the installed programs and of the cluster
	dev      *devProcess
	apis     []*client.Client
	daemons  []*daemon // the daemons that the test has started
	before   map[string]string
	writes   *counter
}

// daemon is a supd process that the test has started.
type daemon struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has exited
}

// install replaces the nodes' programs with those of another build. Like a package manager, it renames new files into place and does not
// write to the running ones.
func (u *rolling) install(from string) {
	u.Helper()
	for _, name := range []string{"supd", "supd-keeper"} {
		b, err := os.ReadFile(filepath.Join(from, name))
		if err == nil {
			err = buildtest.WriteProgram(filepath.Join(u.bin, name+".new"), b)
		}
		if err == nil {
			err = os.Rename(filepath.Join(u.bin, name+".new"), filepath.Join(u.bin, name))
		}
		if err != nil {
			u.Fatal(err)
		}
	}
}

// errTooOld means that a build is too old for the cluster's log or for the keeper's state.
var errTooOld = errors.New("too old")

// replace switches a node's programs, and checks that writes continue and that no member has restarted.
func (u *rolling) replace(k int) error {
	u.Helper()
	if err := u.switchPrograms(k); err != nil {
		return err
	}
	u.writes.moves(5)
	u.same()
	return nil
}

// switchPrograms makes a node run the installed programs. It upgrades the keeper in place, and then restarts supd.
func (u *rolling) switchPrograms(k int) error {
	u.Helper()
	keeper := u.dev.pid(u, k+1, "keeper.pid")
	var up client.KeeperUpgrade
	var refused error
	waittest.Until(u, "the keeper answers the upgrade request", func() (err error) {
		up, err = u.apis[(k+1)%3].UpgradeKeeper(u.Context(), nodeName(k+1)) // through another node
		if spec.CodeOf(err) == spec.CodeRefused {
			refused, err = err, nil
		}
		return err
	})
	if refused != nil {
		return fmt.Errorf("the keeper: %w: %w", errTooOld, refused)
	}
	if up.PID != keeper || u.dev.pid(u, k+1, "keeper.pid") != keeper {
		return fmt.Errorf("the keeper's pid changed from %d to %d", keeper, up.PID)
	}
	return u.restart(k)
}

// restart stops a node's supd, and starts the installed one.
func (u *rolling) restart(k int) error {
	u.Helper()
	pid := u.dev.pid(u, k+1, "supd.pid")
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		u.Fatal(err)
	}
	waittest.Until(u, "supd has exited", func() error {
		if alive(pid) {
			return fmt.Errorf("process %d is still running", pid)
		}
		return nil
	})
	logged, err := os.OpenFile(filepath.Join(u.dir, nodeName(k+1), "supd.log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		u.Fatal(err)
	}
	defer logged.Close()
	info, err := logged.Stat()
	if err != nil {
		u.Fatal(err)
	}
	c := exec.Command(filepath.Join(u.bin, "supd"), "run", "--config", filepath.Join(u.dir, nodeName(k+1), "supd.yaml"))
	c.Stdout, c.Stderr = logged, logged
	if err := c.Start(); err != nil {
		u.Fatal(err)
	}
	d := &daemon{cmd: c, done: make(chan struct{})}
	go func() { _ = c.Wait(); close(d.done) }() // the test checks the daemon's behavior instead of its exit status
	u.daemons = append(u.daemons, d)
	var old error
	waittest.Until(u, nodeName(k+1)+" is back", func() error {
		select {
		case <-d.done:
			u.Fatalf("%s has exited: %s", nodeName(k+1), u.log(k))
		default:
		}
		said, err := os.ReadFile(logged.Name())
		if err != nil {
			return err
		}
		if err = u.apis[k].Ready(u.Context()); err == nil {
			err = u.ready(k, d)
		}
		if err != nil && (strings.Contains(err.Error(), "too old") || bytes.Contains(said[info.Size():], []byte("too old"))) {
			old = fmt.Errorf("%w: %w", errTooOld, err)
			return nil
		}
		return err
	})
	return old
}

// ready returns nil once d is node k's daemon, and another node reports that all three nodes are healthy voters.
func (u *rolling) ready(k int, d *daemon) error {
	if pid := u.dev.pid(u, k+1, "supd.pid"); pid != d.cmd.Process.Pid {
		return fmt.Errorf("supd.pid still contains %d", pid)
	}
	st, err := u.apis[(k+1)%3].Cluster(u.Context())
	if err != nil {
		return err
	}
	for _, n := range st.Nodes {
		if !n.Status.Alive || n.Status.Trouble == nil || *n.Status.Trouble != "" {
			trouble := n.Status.TroubleReason
			if n.Status.Trouble != nil {
				trouble = *n.Status.Trouble
			}
			return fmt.Errorf("%s is %s, trouble: %q", n.Metadata.Name, n.Status.State, trouble)
		}
	}
	if len(st.Voters) != 3 || st.CanLose != 1 {
		return fmt.Errorf("voters %v, can lose %d", st.Voters, st.CanLose)
	}
	return nil
}

// members returns each member's pid, epoch and number of restarts.
func (u *rolling) members() map[string]string {
	u.Helper()
	out := map[string]string{}
	ms, _, err := client.List[spec.Member](u.Context(), u.apis[0], client.Members, client.ReadOptions{})
	if err != nil {
		u.Fatal(err)
	}
	for _, m := range ms {
		for _, p := range m.Status.Processes {
			out[m.Metadata.Name] = fmt.Sprintf("pid %d, epoch %d, %d restarts", p.PID, m.Spec.Epoch, m.Status.Restarts)
		}
	}
	return out
}

// same checks that all members are ready, and still have the processes in u.before.
func (u *rolling) same() {
	u.Helper()
	memberPids(u.T, u.apis[0], len(u.before))
	if now := u.members(); !maps.Equal(now, u.before) {
		u.Fatalf("the members changed from %v to %v", u.before, now)
	}
	for _, s := range u.before {
		var pid int
		if _, err := fmt.Sscanf(s, "pid %d,", &pid); err != nil || !alive(pid) {
			u.Errorf("%s: its process is gone (%v)", s, err)
		}
	}
}

// statesEqual waits until all nodes, which now run the same build, have the same state.
func (u *rolling) statesEqual() {
	u.Helper()
	waittest.Until(u, "the states are the same", func() error {
		var first *spec.ClusterStatus
		for _, api := range u.apis {
			st, err := api.Cluster(u.Context())
			if err != nil {
				return err
			}
			if first == nil {
				first = st
			}
			if st.Index != first.Index || st.Hash != first.Hash {
				return fmt.Errorf("one node is at index %d with hash %s, and another at index %d with hash %s", first.Index, first.Hash, st.Index, st.Hash)
			}
		}
		return nil
	})
}

func (u *rolling) log(k int) string {
	b, err := os.ReadFile(filepath.Join(u.dir, nodeName(k+1), "supd.log"))
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(string(b), "\n")
	return strings.Join(lines[max(0, len(lines)-20):], "\n")
}

// end stops the cluster, and waits for the daemons that the test has started.
func (u *rolling) end() {
	if u.Failed() {
		for k := range 3 {
			u.Logf("%s:\n%s", nodeName(k+1), u.log(k))
		}
	}
	u.dev.end(u)
	for _, d := range slices.Backward(u.daemons) {
		select {
		case <-d.done:
		case <-time.After(waittest.Patience):
			u.Errorf("daemon %d is still running", d.cmd.Process.Pid)
			_ = d.cmd.Process.Kill()
			<-d.done
		}
	}
}
