package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

const (
	walkLength = 45 * time.Second // without SUPD_WALK_FOR
	walkLease  = 4 * time.Second  // in such a short walk; else the lease is the product's default
	walkTrash  = 30 * time.Second
	walkHeal   = 4 * time.Minute // for all to be well; a busy machine takes long
)

// TestLongWalk walks at random over all that an operator can do with a cluster of three processes, while one, two or three
// parts of a node are away, mostly for longer than a lease: so members are taken over. An observer that believes nothing
// the cluster says, and reads /proc and the disks only, judges:
//
//   - never two lives of a member at one instant;
//   - no row that a member has synced is gone, left behind in a directory that nobody gave up, or missing after a move;
//   - a snapshot has the rows of its stopped members, and restored members continue exactly those;
//   - a backup that is shown as successful has finished, and one succeeds again after every failure;
//   - nobody is shown as running and healthy for long who is not;
//   - a stopped member stays stopped, a set is repaired while its stop is pending, and directories are adopted together;
//   - all is well again some time after the last disturbance.
//
// SUPD_WALK_SEED repeats a schedule: it is a pure function of the seed, what it hits at that moment is not. SUPD_WALK_FOR is how
// long it goes on. SUPD_WALK_BIN names a directory with other builds of supd, supctl and supd-keeper.
func TestLongWalk(t *testing.T) {
	waittest.Long(t)
	if os.Geteuid() != 0 {
		t.Skip("NOT TESTED: a random walk: not root")
	}
	t.Parallel()
	w := newWalk(t)
	if w.bin == "" {
		w.bin = filepath.Join(w.dir, "bin")
		if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", w.bin+"/", "supd/cmd/supd", "supd/cmd/supd-keeper", "supd/cmd/supctl").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	w.world = newWalkProcesses(t, w.bin, w.lease)
	w.run(false)
}

// walk is one run.
type walk struct {
	t       *testing.T
	seed    uint64
	length  time.Duration
	lease   time.Duration
	longest time.Duration // lease that any node has had
	bin     string        // "": what this source builds
	exe     string        // the members' program, on the nodes
	id      string        // begins their words
	dir     string
	world   walkWorld
	watch   *observer
	books   *walkBooks
	users   *walkUsers

	mu    sync.Mutex         // guards what follows
	shown map[string]*untrue // by node and member
	wrong []string
}

// untrue is a member that is shown as running and healthy and does not run.
type untrue struct {
	since time.Time
	looks int // a busy machine looks rarely, and its daemons speak rarely
}

// forLong reports whether that is no news on its way any more.
func (u *untrue) forLong() bool { return time.Since(u.since) > 12*time.Second && u.looks > 8 }

// newWalk reads what is asked for.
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
	defer goOn(w.t.Context(), w.judge)() // ends before the observer, whom it asks

	w.users = newWalkUsers(w)
	w.must("the first sets", w.heal())
	w.must("a snapshot", w.users.save(w.first()))
	began, steps := time.Now(), 0
	if os.Getenv("SUPD_WALK_FOR") == "" {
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
			w.fail("not well: %s after the end of all disturbances: %v%s", time.Since(healed).Round(time.Second), err, w.explain())
			break
		}
		w.t.Logf("      all well after %.1fs", time.Since(healed).Seconds())
		w.checkBackups()
		if slices.Contains(s.down, partMachine) { // no recovery goes on from a file that does not know the node
			w.must("a snapshot", w.users.save(w.first()))
		}
	}
	w.changePrimaries(hosts)
	w.t.Logf("%d steps; %s", steps, w.users.tally())
}

// goOn runs f beside the caller until what it returns is called.
func goOn(ctx context.Context, f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

// first is the snapshot that is taken before all steps, and again when a machine has taken the place of another.
func (w *walk) first() string { return filepath.Join(w.dir, "first.supd") }

// fail notes what is wrong, once.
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

// lost is when a node that is not heard of is lost, at the latest.
func (w *walk) lost() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.longest + w.longest/5 + time.Second
}

// step does one round but for the healing.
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
		defer func() { w.must("the lease of before", w.relet(s.node, w.lease)) }()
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
			continue // the keeper, or supd, starts them
		}
		if err := w.world.begin(s.node, part); err != nil {
			return err
		}
	}
	return nil
}

// end takes a part of a node; its members are processes like others in every world.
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

// lead has a node with a lease of its own lead the cluster for a while.
func (w *walk) lead(n int, lease time.Duration) error {
	w.mu.Lock()
	w.longest = max(w.longest, lease)
	w.mu.Unlock()
	err := w.relet(n, lease)
	if err != nil {
		return err
	}
	w.users.try(n, "cluster", "transfer-leader", w.world.name(n))
	<-time.After(w.lease / 2) // it grants leases
	return nil
}

// relet restarts a node's supd with another lease.
func (w *walk) relet(n int, lease time.Duration) error {
	err := errors.Join(w.world.end(n, partSupd, false), w.world.setLease(n, lease), w.world.begin(n, partSupd))
	if err != nil {
		return err
	}
	return waitFor(walkHeal, func() error {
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

// awaitLost waits until a node is taken for lost by another, or that has had the time.
func (w *walk) awaitLost(asked, n int) {
	_ = waitFor(2*w.lost(), func() error { // whatever is said then, the walk goes on
		return w.ask(asked, func(ctx context.Context, api *client.Client) error {
			node, _, err := client.Get[spec.Node](ctx, api, client.Nodes, "", w.world.name(n), client.ReadOptions{})
			if err == nil && node.Status.State != spec.NodeLost {
				err = fmt.Errorf("it is %s", node.Status.State)
			}
			return err
		})
	})
}

// heal ends what may still be wrong and waits until all is well.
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
		err := errors.New("not all is wanted")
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

// well reports whether all nodes and sets are as wanted, and exactly their members run.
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
		return fmt.Errorf("there are %d nodes", len(nodes))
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
			return fmt.Errorf("member %s is %s (%s); seen are %v", m.Metadata.Name, m.Status.Phase, m.Status.Message, lives[m.Metadata.Name])
		}
	}
	if len(lives) != len(members) {
		return fmt.Errorf("there are %d members, and processes of %d", len(members), len(lives))
	}
	return nil
}

// lives are those of this walk's members, by their names.
func (w *walk) lives() map[string]map[string][]lifeProcess {
	out := map[string]map[string][]lifeProcess{}
	for word, l := range w.watch.now() {
		if name, ok := strings.CutPrefix(word, w.id+"/"); ok {
			out[name] = l
		}
	}
	return out
}

// judge looks at all once a second, until ctx ends.
func (w *walk) judge(ctx context.Context) {
	for pause(ctx, time.Second) {
		for n := 1; n <= 3; n++ {
			w.readBooks(n)
			w.compareShown(n)
		}
		for _, b := range w.watch.breaches(w.id + "/") {
			w.fail("two lives: %s", b)
		}
	}
}

// readBooks checks the rows on a node's disks.
func (w *walk) readBooks(n int) {
	if data := w.world.data(n); data != "" {
		for _, wrong := range w.books.look(n, data, w.world.whole(n)) {
			w.fail("%s", wrong)
		}
	}
}

// compareShown tells of members that a node has shown for long as running and healthy, and that don't run.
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
		w.fail("not true: node %d shows %s as running and healthy, and no process of it is there", n, name)
	}
}

// explain is what the cluster says about itself, for the report of a failure.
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
