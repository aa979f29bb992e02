package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/buildtest"
	"supd/supervisor/test/waittest"
)

const (
	walkLength = 45 * time.Second // the default for SUPD_WALK_FOR
	walkLease  = 4 * time.Second  // for a walk of the default length; other walks use the product's default lease
	walkTrash  = 30 * time.Second
	walkHeal   = 4 * time.Minute // time limit for the cluster to become healthy, which is generous for a busy machine
)

// TestLongWalk runs random operator commands against a cluster of three processes, while one, two or three parts of a node are down. Most
// failures last longer than a lease, so other nodes take over the members. An observer that trusts nothing that the cluster reports, and
// reads only /proc and the disks, checks that:
//
//   - two instances of a member never run at the same time;
//   - no row that a member has synced is gone, left behind in a directory that was not abandoned, or missing after a move;
//   - a snapshot has the rows of its stopped members, and restored members continue exactly those;
//   - a backup that is shown as successful has finished, and one succeeds again after every failure;
//   - no directory is refused as outdated unless it is an older copy;
//   - no dead member is shown as running and healthy for long;
//   - a stopped member stays stopped, a set is repaired while its stop is pending, and directories are adopted together;
//   - the cluster becomes healthy again after the last failure.
//
// SUPD_WALK_SEED repeats a schedule. The schedule is a pure function of the seed, but the state that each step meets is not. SUPD_WALK_FOR
// sets the walk's length. SUPD_WALK_BIN names a directory with other builds of supd, supctl and supd-keeper.
func TestLongWalk(t *testing.T) {
	waittest.Long(t)
	if os.Geteuid() != 0 {
		t.Skip("NOT TESTED: a random walk: not root")
	}
	t.Parallel()
	w := newWalk(t)
	if w.bin == "" {
		w.bin = filepath.Join(w.dir, "bin")
		if err := buildtest.Copy(w.bin); err != nil {
			t.Fatal(err)
		}
	}
	w.world = newWalkProcesses(t, w.bin, w.lease)
	w.run(false)
}

// walk is one run of a random walk.
type walk struct {
	t       *testing.T
	seed    uint64
	length  time.Duration
	lease   time.Duration
	longest time.Duration // the longest lease that any node has had
	bin     string        // directory of the programs under test, or "" to build them from this source
	exe     string        // the members' program, on the nodes
	id      string        // prefix of the members' words
	dir     string
	world   walkWorld
	watch   *observer
	books   *walkBooks
	users   *walkUsers
	// swapping is locked while an older copy stands in for a directory. The checks of rows and refusals pause meanwhile.
	swapping sync.RWMutex

	mu    sync.Mutex         // guards the fields below
	shown map[string]*untrue // by node and member
	wrong []string
	// classes are the storage classes of the volumes that name one.
	classes map[string]string
}

// untrue tracks a member that is shown as running and healthy although it has no process.
type untrue struct {
	since time.Time
	looks int // counted as well, because scans and the daemons' reports are both rare on a busy machine
}

// forLong reports whether the status has been wrong for longer than a delayed report can explain.
func (u *untrue) forLong() bool { return time.Since(u.since) > 12*time.Second && u.looks > 8 }

// newWalk creates a walk with the settings from the environment.
func newWalk(t *testing.T) *walk {
	t.Helper()
	w := &walk{t: t, lease: walkLease, shown: map[string]*untrue{}, books: newWalkBooks()}
	w.length = durationFrom(t, "SUPD_WALK_FOR", walkLength)
	w.seed = seedFrom(t, "SUPD_WALK_SEED", "SUPD_WALK_FOR", 1)
	if os.Getenv("SUPD_WALK_FOR") != "" {
		w.lease = 10 * time.Second
	}
	w.longest = w.lease
	t.Logf("SUPD_WALK_SEED=%d SUPD_WALK_FOR=%s, lease %s", w.seed, w.length, w.lease)
	w.dir = openDir(t)
	w.id = filepath.Base(filepath.Dir(w.dir))
	w.exe = matrixBinary(t)
	w.bin = os.Getenv("SUPD_WALK_BIN")
	return w
}

func (w *walk) run(hosts bool) {
	w.watch = newObserver(walkMark, 8)
	w.watch.pace = 20 * time.Millisecond
	defer goOn(w.t.Context(), w.watch.run)()
	defer goOn(w.t.Context(), w.judge)() // the judge uses the observer, so it stops first

	w.users = newWalkUsers(w)
	w.must("the first sets", w.heal())
	w.must("the first rows", waittest.Retry(waittest.Patience, w.books.hasRows)) // otherwise the first step could destroy them unnoticed
	w.must("a snapshot", w.users.save(w.first()))
	began, steps := time.Now(), 0
	if os.Getenv("SUPD_WALK_FOR") == "" {
		if hosts {
			w.must("an older copy", w.copyAcross(walkStep{node: 1}, 0))
		}
		w.open()
	}
	for _, s := range walkSchedule(w.seed, 10000, hosts) {
		if time.Since(began) > w.length || w.t.Failed() {
			break
		}
		steps++
		w.t.Logf("%4.0fs step %d: %v", time.Since(began).Seconds(), steps, s)
		w.must("step", w.intervene(s))
		healed := time.Now()
		if err := w.heal(); err != nil {
			w.fail("not healed: %s after the end of all failures: %v%s", time.Since(healed).Round(time.Second), err, w.explain())
			break
		}
		w.t.Logf("      healthy after %.1fs", time.Since(healed).Seconds())
		w.checkBackups()
		if slices.Contains(s.down, partMachine) { // a recovery needs a snapshot that knows the new node
			w.must("a snapshot", w.users.save(w.first()))
		}
	}
	w.changePrimaries(hosts)
	w.t.Logf("%d steps; %s", steps, w.users.tally())
}

// goOn runs f in a goroutine. The returned function cancels f and waits for it.
func goOn(ctx context.Context, f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

// first returns the path of the cluster snapshot that is taken before the first step, and again after a machine is replaced.
func (w *walk) first() string { return filepath.Join(w.dir, "first.supd") }

// fail reports a violation, unless the same one has been reported before.
func (w *walk) fail(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.wrong, text) {
		w.wrong = append(w.wrong, text)
		w.t.Error(time.Now().Format("15:04:05 "), text)
	}
}

func (w *walk) must(what string, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("%s: %v%s", what, err, w.explain())
	}
}

// lost returns the longest time that can pass before a silent node is declared Lost.
func (w *walk) lost() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.longest + w.longest/5 + time.Second
}

// step runs one round, but does not wait for the cluster to heal.
func (w *walk) step(s walkStep) error {
	others := slices.DeleteFunc([]int{1, 2, 3}, func(n int) bool { return n == s.node })
	for _, d := range s.first {
		w.users.do(d, others[0], s.node)
	}
	if s.lease > 0 {
		if err := w.lead(s.node, time.Duration(s.lease)*w.lease); err != nil {
			return err
		}
	}
	switch {
	case slices.Contains(s.down, partStores):
		return w.loseStores(s.node)
	case slices.Contains(s.down, partMachine):
		return w.replace(s.node, others[0])
	}
	for _, part := range s.down {
		if err := w.end(s.node, part, s.kill); err != nil {
			return err
		}
	}
	if s.lease > 0 {
		defer func() { w.must("restoring the previous lease", w.relet(s.node, w.lease)) }()
	}
	over := time.After(time.Duration(s.lasts * float64(w.lease)))
	if s.lasts > 1.2 && slices.ContainsFunc(s.down, func(p string) bool { return p != partKeeper && p != partMembers }) {
		w.awaitLost(others[0], s.node)
	}
	for _, d := range s.while {
		if d.do != "abandon" || s.ends() {
			w.users.do(d, others[0], s.node)
		}
	}
	<-over
	for i, part := range s.back {
		if i > 0 {
			<-time.After(s.gap)
		}
		if part == partMembers {
			continue // the keeper or supd starts the members
		}
		if err := w.world.begin(s.node, part); err != nil {
			return err
		}
	}
	return nil
}

// end takes a part of a node down. In every world, it kills the members directly, as ordinary processes.
func (w *walk) end(n int, part string, kill bool) error {
	if part != partMembers {
		return w.world.end(n, part, kill)
	}
	var pids []int
	for word, lives := range w.watch.now() {
		for _, ps := range lives {
			for _, p := range ps {
				env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.pid))
				if err == nil && strings.HasPrefix(word, w.id+"/") && strings.Contains("\x00"+string(env), "\x00SUP_NODE="+w.world.name(n)+"\x00") {
					pids = append(pids, p.pid)
				}
			}
		}
	}
	return hit(9, pids...)
}

// lead gives node n a different lease, and makes it the leader for a while.
func (w *walk) lead(n int, lease time.Duration) error {
	w.mu.Lock()
	w.longest = max(w.longest, lease)
	w.mu.Unlock()
	err := w.relet(n, lease)
	if err != nil {
		return err
	}
	w.users.try(n, "cluster", "transfer-leader", w.world.name(n))
	<-time.After(w.lease / 2) // let the node grant leases
	return nil
}

// relet restarts a node's supd with another lease.
func (w *walk) relet(n int, lease time.Duration) error {
	err := errors.Join(w.world.end(n, partSupd, false), w.world.setLease(n, lease), w.world.begin(n, partSupd))
	if err != nil {
		return err
	}
	return waittest.Retry(walkHeal, func() error {
		return w.ask(n, func(ctx context.Context, api *client.Client) error { return api.Ready(ctx) })
	})
}

// ask calls a node's API.
func (w *walk) ask(n int, f func(context.Context, *client.Client) error) error {
	return askDaemon(w.world, n, f)
}

func askDaemon(world walkWorld, n int, f func(context.Context, *client.Client) error) error {
	at := world.socket(n)
	if at == "" {
		return fmt.Errorf("node %d is off", n)
	}
	api, err := client.New("unix://"+at, client.Options{RequestTimeout: 5 * time.Second, NoRetry: true})
	if err != nil {
		return err
	}
	defer api.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return f(ctx, api)
}

// awaitLost waits until the node asked reports node n as Lost, or until it has had enough time to do so.
func (w *walk) awaitLost(asked, n int) {
	_ = waittest.Retry(2*w.lost(), func() error { // the walk continues whatever the answer is
		return w.ask(asked, func(ctx context.Context, api *client.Client) error {
			node, _, err := client.Get[spec.Node](ctx, api, client.Nodes, "", w.world.name(n), client.ReadOptions{})
			if err == nil && node.Status.State != spec.NodeLost {
				err = fmt.Errorf("the node is %s, want Lost", node.Status.State)
			}
			return err
		})
	})
}

// heal repairs any remaining failure and waits until the cluster is healthy.
func (w *walk) heal() error {
	for n := 1; n <= 3; n++ {
		for _, part := range w.world.machine() {
			if err := w.world.begin(n, part); err != nil {
				return err
			}
		}
	}
	deadline := time.Now().Add(walkHeal)
	wanted := false
	for {
		err := errors.New("the desired state has not been applied")
		if !wanted {
			if e := w.users.wantAll(); e != nil {
				err = e
			} else {
				wanted = true
			}
		}
		if wanted {
			if err = w.users.startAfterSetCopy(); err == nil {
				err = w.ask(1, w.well)
			}
			if err == nil {
				return nil
			}
		}
		if time.Now().After(deadline) || w.t.Failed() {
			return err
		}
		<-time.After(200 * time.Millisecond)
	}
}

// well returns nil if all nodes and sets are in their desired state, and only the sets' members are running.
func (w *walk) well(ctx context.Context, api *client.Client) error {
	nodes, _, err := client.List[spec.Node](ctx, api, client.Nodes, client.ReadOptions{Consistent: true})
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if n.Status.State != spec.NodeReady {
			return fmt.Errorf("node %s is %s", n.Metadata.Name, n.Status.State)
		}
	}
	if len(nodes) != 3 {
		return fmt.Errorf("got %d nodes, want 3", len(nodes))
	}
	sets, _, err := client.List[spec.StatefulSet](ctx, api, client.StatefulSets, client.ReadOptions{Consistent: true})
	if err != nil {
		return err
	}
	for _, s := range sets {
		if s.Status.ObservedGeneration != s.Metadata.Generation || s.Status.Replicas != *s.Spec.Replicas ||
			s.Status.ReadyReplicas != *s.Spec.Replicas || s.Status.UpdatedReplicas != *s.Spec.Replicas {
			return fmt.Errorf("set %s wants %d, has %d, %d ready, %d updated; it waits for %v",
				s.Metadata.Name, *s.Spec.Replicas, s.Status.Replicas, s.Status.ReadyReplicas, s.Status.UpdatedReplicas, s.Status.WaitsFor)
		}
	}
	members, _, err := client.List[spec.Member](ctx, api, client.Members, client.ReadOptions{Consistent: true})
	if err != nil {
		return err
	}
	lives := w.lives()
	for _, m := range members {
		if err := moveEnded(&m); err != nil {
			return err
		}
		if !m.Status.Ready || len(lives[m.Metadata.Name]) != 1 {
			return fmt.Errorf("member %s is %s (%s), and the observer sees %v", m.Metadata.Name, m.Status.Phase, m.Status.Message, lives[m.Metadata.Name])
		}
	}
	if len(lives) != len(members) {
		return fmt.Errorf("there are %d members, but the observer sees processes of %d", len(members), len(lives))
	}
	return nil
}

// lives returns the running instances of this walk's members, by member name.
func (w *walk) lives() map[string]map[string][]lifeProcess {
	out := map[string]map[string][]lifeProcess{}
	for word, l := range w.watch.now() {
		if name, ok := strings.CutPrefix(word, w.id+"/"); ok {
			out[name] = l
		}
	}
	return out
}

// judge checks the invariants once a second, until ctx ends.
func (w *walk) judge(ctx context.Context) {
	for pause(ctx, time.Second) {
		for n := 1; n <= 3; n++ {
			w.readBooks(n)
			w.compareShown(n)
		}
		w.checkRefusals()
		for _, b := range w.watch.breaches(w.id + "/") {
			w.fail("overlapping instances: %s", b)
		}
	}
}

// readBooks checks the rows on a node's disks.
func (w *walk) readBooks(n int) {
	if !w.swapping.TryRLock() {
		return
	}
	defer w.swapping.RUnlock()

	if data := w.world.data(n); data != "" {
		for _, wrong := range w.books.look(n, data, w.world.whole(n)) {
			w.fail("%s", wrong)
		}
	}
}

// compareShown reports dead members that a node has shown as running and healthy for too long.
func (w *walk) compareShown(n int) {
	var members []spec.Member
	_ = w.ask(n, func(ctx context.Context, api *client.Client) (err error) { // a daemon that does not answer shows nothing
		members, _, err = client.List[spec.Member](ctx, api, client.Members, client.ReadOptions{})
		return err
	})
	lives := w.lives()
	dead := map[string]bool{}
	for _, m := range members {
		if m.Status.Phase == spec.MemberRunning && m.Status.Healthy && len(lives[m.Metadata.Name]) == 0 {
			dead[m.Metadata.Name] = true
		}
	}
	var late []string
	w.mu.Lock()
	for key := range w.shown {
		if at, name, _ := strings.Cut(key, " "); at == strconv.Itoa(n) && !dead[name] {
			delete(w.shown, key)
		}
	}
	for name := range dead {
		key := fmt.Sprintf("%d %s", n, name)
		if w.shown[key] == nil {
			w.shown[key] = &untrue{since: time.Now()}
		}
		if w.shown[key].looks++; w.shown[key].forLong() {
			late = append(late, name)
		}
	}
	w.mu.Unlock()
	for _, name := range late {
		w.fail("wrong status: node %d shows %s as running and healthy, but the member has no process", n, name)
	}
}

// explain returns the cluster's own account of its state, to be added to a failure message.
func (w *walk) explain() string {
	out := "\n"
	for n := 1; n <= 3; n++ {
		if w.world == nil || w.world.socket(n) == "" {
			continue
		}
		for _, args := range [][]string{{"get", "nodes"}, {"get", "members", "-o", "wide"}, {"volume", "list"}, {"explain", "keep"}, {"explain", "fence"}} {
			b, err := w.world.command(n, "supctl", args...).CombinedOutput()
			out += fmt.Sprintf("$ supctl %s    (on %s, %v)\n%s", strings.Join(args, " "), w.world.name(n), err, b)
		}
		if n == 1 {
			break
		}
	}
	return out
}
