package system

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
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
	"supd/supervisor/test/registertest"
	"supd/supervisor/test/waittest"
)

const (
	chaosLength  = 3 * time.Minute // the default for SUPD_CHAOS_FOR
	chaosSettle  = 5 * time.Minute // time limit for the cluster to become healthy, which is generous for a busy machine
	chaosUsers   = 3
	chaosWriters = 4
	// The writers switch to a new register after this time, because the cost of checking a history grows faster than its length.
	registerTime = 20 * time.Second
)

// TestLabChaos runs a cluster of five hosts, each in its own namespaces on this machine, and injects faults for SUPD_CHAOS_FOR (three
// minutes). It cuts links, kills, stops and restarts daemons and keepers, cuts power, fills and breaks disks, clones hosts and restores
// backups in place. Meanwhile, users scale, update and delete sets, move and rebuild members, release directories, and make conditional
// writes. The test checks that:
//
//   - across all hosts, a member never has two instances and a directory never has two users. Each member holds
//     two locks that all hosts share and records its heartbeats, and an observer scans all processes;
//   - epochs only increase, and a directory neither disappears nor passes to another member unless it was released;
//   - the history of the conditional writes is linearizable;
//   - a stopped member stays stopped across an undelete, a set is repaired while its stop is pending, and directories
//     that were abandoned together are adopted together;
//   - once the faults are repaired, every set becomes healthy without help, all nodes hold the same state, and
//     deleting the sets leaves no process behind.
//
// SUPD_CHAOS_SEED repeats a schedule. The faults are a pure function of the seed, but the state that they meet is not. With
// SUPD_CHAOS_CLOCKS=1, the daemons are built with a clock that the schedule offsets by up to 400 days. SUPD_CHAOS_KEEP names a directory
// for the evidence of a failed run: the daemons' logs, the members' records, and all objects as each node reports them.
//
// The test has limits. A power cut keeps the kernel's page cache (package powertest loses it). CLOCK_BOOTTIME and CLOCK_MONOTONIC jump
// only when a host boots. A keeper or a host is never frozen for longer than the lease allows. All hosts share one kernel, and so one
// process table.
//
// chaos_mutation_test.go lists the planted bugs that this test must find.
func TestLabChaos(t *testing.T) {
	waittest.Long(t)
	if why := chaosSkip(); why != "" {
		t.Skip("TestLabChaos is NOT run: " + why)
	}
	length := durationFrom(t, "SUPD_CHAOS_FOR", chaosLength)
	seed := seedFrom(t, "SUPD_CHAOS_SEED", "SUPD_CHAOS_FOR", 1)
	t.Parallel()
	t.Logf("SUPD_CHAOS_SEED=%d SUPD_CHAOS_FOR=%s", seed, length)
	bin, err := chaosDaemons(t)
	if err != nil {
		t.Fatal(err)
	}
	c := &chaos{t: t, said: map[string]bool{}, seed: seed, length: length, lab: newLab(t, bin)}
	c.run()
}

// chaosDaemons returns the directory of the daemons under test.
func chaosDaemons(t *testing.T) (string, error) {
	if dir := os.Getenv("SUPD_CHAOS_BIN"); dir != "" {
		return dir, nil
	}
	if os.Getenv("SUPD_CHAOS_CLOCKS") != "" {
		return buildDaemons(t.TempDir(), true, nil)
	}
	return binaries()
}

// chaos is one run of TestLabChaos.
type chaos struct {
	t      *testing.T
	seed   uint64
	length time.Duration
	lab    *lab
	work   *labour
	words  *registertest.History
	said   map[string]bool // the violations that have been reported
}

func (c *chaos) run() {
	c.work, c.words = newLabour(c.lab), registertest.NewHistory()
	c.lab.watch = newObserver(chaosMark, 16)
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	var watching sync.WaitGroup
	watching.Go(func() { c.lab.watch.run(ctx) })
	defer watching.Wait()
	defer cancel()

	c.form(ctx)
	stormEnd := make(chan struct{})
	operators := c.startInterventions(ctx, stormEnd)
	defer operators.abort()
	c.storm(ctx)
	close(stormEnd)
	if !c.t.Failed() {
		c.clear(ctx, operators)
	}
	c.judge()
	if c.t.Failed() {
		c.explain()
		return
	}
	c.leave(ctx)
}

// must ends the run if err is not nil, and logs the errors of the hosts' init processes.
func (c *chaos) must(what string, err error) {
	c.t.Helper()
	if err == nil {
		return
	}
	for _, h := range c.lab.hosts {
		h.saidMu.Lock()
		if len(h.said) > 0 {
			c.t.Logf("%s: %s", h.name, strings.Join(h.said, "\n"))
		}
		h.saidMu.Unlock()
	}
	c.explain()
	c.t.Fatalf("%s: %v", what, err)
}

// explain saves the objects that each node reports.
func (c *chaos) explain() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	var out []byte
	for _, h := range c.lab.hosts {
		api := h.api()
		if api == nil {
			continue
		}
		for _, r := range []client.Resource{client.Nodes, client.StatefulSets, client.Members, client.Volumes, client.Events} {
			b, _, err := api.ListRaw(ctx, r, client.ReadOptions{Namespace: spec.DefaultNS})
			out = fmt.Appendf(out, "%s of %s: %s %v\n", r, h.name, b, err)
		}
	}
	if err := os.WriteFile(filepath.Join(c.lab.keepDir(), "objects.json"), out, 0o644); err != nil {
		c.t.Error(err)
	}
}

// form boots all hosts and creates the sets.
func (c *chaos) form(ctx context.Context) {
	c.must("boot", c.lab.each(func(h *host) error { return h.boot(time.Duration(h.n) * 20 * time.Second) }))
	c.must("the cluster forms", waittest.Retry(waittest.Patience, func() error {
		st, err := c.lab.hosts[0].api().Cluster(ctx)
		if err == nil && (len(st.Nodes) != chaosHosts || len(st.Voters) != chaosHosts) {
			err = fmt.Errorf("there are %d nodes, voters %v", len(st.Nodes), st.Voters)
		}
		return err
	}))
	for i := range c.registers() {
		c.must("register", waittest.Retry(waittest.Patience, func() error { return c.words.Create(ctx, c.lab.hosts[0].api(), registerName(i)) }))
	}
	c.must("sets", c.work.applyAll(ctx, c.lab.hosts[0].api(), 3))
	c.must("all sets are ready", waittest.Retry(chaosSettle, func() error { return c.well(ctx) }))
}

func (c *chaos) registers() int { return 1 + int(c.length/registerTime) }

func registerName(i int) string { return fmt.Sprintf("register-%d", i) }

// storm injects the faults while the users and writers work.
func (c *chaos) storm(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.length)
	defer cancel()
	began := time.Now()
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range chaosUsers {
		wg.Go(func() { c.work.user(ctx, rand.New(rand.NewPCG(c.seed, 100+uint64(i)))) })
	}
	wg.Go(func() { c.work.keeperOfVolumes(ctx, rand.New(rand.NewPCG(c.seed, 200))) })
	for i := range chaosWriters {
		wg.Go(func() {
			c.words.Client(ctx, i, rand.New(rand.NewPCG(c.seed, 300+uint64(i))), c.lab.anyAPI, func() string {
				return registerName(min(c.registers()-1, int(time.Since(began)/registerTime)))
			})
		})
	}
	wg.Go(func() {
		for pause(ctx, time.Second) {
			c.compareDisks()
			c.compareStates(ctx)
			if c.judgeLives(); c.t.Failed() {
				cancel() // stop as soon as possible after the violation
			}
		}
	})
	c.lab.strike(ctx, c.t, schedule(c.seed, c.length), c.seed)
	<-ctx.Done()
}

// judgeLives reports new violations in the members' records, and returns the number of records.
func (c *chaos) judgeLives() int {
	lives, err := readLives(filepath.Join(c.lab.dir, "lives"))
	if err != nil {
		c.t.Error(err)
	}
	for _, w := range slices.Concat(judgeLives(lives, c.work.ledger.hasParted), c.lab.watch.breaches("")) {
		if !c.said[w] {
			c.t.Error(w)
		}
		c.said[w] = true
	}
	n := 0
	for _, rs := range lives {
		n += len(rs)
		c.work.ledger.setUsed(rs)
	}
	return n
}

// compareStates reports nodes that hold different states at the same index.
func (c *chaos) compareStates(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var told sync.Map // maps an index to its hash
	_ = c.lab.each(func(h *host) error {
		api := h.api()
		if api == nil {
			return nil
		}
		st, err := api.Cluster(ctx)
		if err != nil {
			return nil // the node is cut off or down
		}
		if other, known := told.LoadOrStore(st.Index, st.Hash); known && other != st.Hash {
			c.t.Errorf("at index %d, the state of %s has hash %s, but another node's has %s", st.Index, h.name, st.Hash, other)
		}
		return nil
	})
}

// compareDisks reports directories that have disappeared.
func (c *chaos) compareDisks() {
	for _, h := range c.lab.hosts {
		missing := c.work.ledger.compare(h.name, h.containers())
		for tries := 0; len(missing) > 0 && tries < 5; tries++ { // a directory may have been renamed during the scan
			missing = c.work.ledger.compare(h.name, h.containers())
		}
		for _, m := range missing {
			c.t.Error(m)
		}
	}
}

// clear repairs all faults and waits until the cluster is healthy.
func (c *chaos) clear(ctx context.Context, operators *interventions) {
	began := time.Now()
	c.must("repairing all faults", c.lab.calm())
	c.work.fixTemplates()
	api := c.lab.hosts[0].api()
	c.must("applying the final desired state", waittest.Retry(chaosSettle, func() error {
		if err := c.work.atEase(ctx, api); err != nil {
			return err
		}
		return c.work.applyAll(ctx, api, 3)
	}))
	operators.finish(chaosSettle)
	c.must("all sets are healthy", waittest.Retry(chaosSettle, func() error { return errors.Join(c.work.startAll(ctx, api), c.well(ctx)) }))
	c.t.Logf("healthy %.1fs after the end of all faults", time.Since(began).Seconds())
	c.must("all nodes hold the same state", waittest.Retry(waittest.Patience, func() error { return c.same(ctx) }))
	c.compareDisks()
}

// well returns nil if all nodes and sets are in their desired state, and only the sets' members are running.
func (c *chaos) well(ctx context.Context) error {
	api := c.lab.hosts[0].api()
	nodes, _, err := client.List[spec.Node](ctx, api, client.Nodes, client.ReadOptions{})
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if n.Status.State != spec.NodeReady {
			return fmt.Errorf("node %s is %s", n.Metadata.Name, n.Status.State)
		}
	}
	sets, _, err := client.List[spec.StatefulSet](ctx, api, client.StatefulSets, client.ReadOptions{Namespace: spec.DefaultNS, Consistent: true})
	if err != nil {
		return err
	}
	for _, s := range sets {
		if s.Status.ObservedGeneration != s.Metadata.Generation || s.Status.Replicas != *s.Spec.Replicas || s.Status.ReadyReplicas != *s.Spec.Replicas ||
			s.Status.UpdatedReplicas != *s.Spec.Replicas {
			return fmt.Errorf("set %s wants %d, has %d, %d ready, %d updated; it waits for %v",
				s.Metadata.Name, *s.Spec.Replicas, s.Status.Replicas, s.Status.ReadyReplicas, s.Status.UpdatedReplicas, s.Status.WaitsFor)
		}
	}
	members, _, err := client.List[spec.Member](ctx, api, client.Members, client.ReadOptions{Namespace: spec.DefaultNS})
	if err != nil {
		return err
	}
	lives := c.lab.watch.now()
	for _, m := range members {
		if err := moveEnded(&m); err != nil {
			return err
		}
		l := lives[c.lab.id+"/"+m.Metadata.Name]
		if !m.Status.Ready || len(m.Status.Processes) != 1 || len(l) != 1 || len(l[strconv.Itoa(m.Status.Processes[0].PID)]) == 0 {
			return fmt.Errorf("member %s is %s (%s) with the processes %+v, and the observer sees %v", m.Metadata.Name, m.Status.Phase, m.Status.Message, m.Status.Processes, l)
		}
	}
	if len(lives) != len(members) {
		return fmt.Errorf("there are %d members, but the observer sees processes of %d", len(members), len(lives))
	}
	return nil
}

// same returns nil if all nodes hold the same state at the same index.
func (c *chaos) same(ctx context.Context) error {
	var first *spec.ClusterStatus
	for _, h := range c.lab.hosts {
		st, err := h.api().Cluster(ctx)
		if err != nil {
			return err
		}
		if first == nil {
			first = st
		}
		if st.Hash == "" || st.Index != first.Index || st.Hash != first.Hash {
			return fmt.Errorf("%s has hash %q at index %d, but %s has %q at index %d", h.name, st.Hash, st.Index, c.lab.hosts[0].name, first.Hash, first.Index)
		}
	}
	return nil
}

// judge checks the members' records and the history of the conditional writes.
func (c *chaos) judge() {
	n := c.judgeLives()
	if n < 15 {
		c.t.Errorf("got %d records of member instances, want at least 15: the recording does not work", n)
	}
	c.lab.watch.mu.Lock()
	looks := c.lab.watch.looks
	c.lab.watch.mu.Unlock()
	c.t.Logf("%d member instances, %d scans of all processes", n, looks)
	c.t.Log(c.work.tally())
	c.t.Log(c.words)
	if err := c.words.Check(3*time.Minute, func() string { return filepath.Join(c.lab.keepDir(), "history.html") }); err != nil {
		c.t.Error(err)
	}
}

// leave deletes all sets, and checks that no member keeps running.
func (c *chaos) leave(ctx context.Context) {
	c.must("all sets are deleted", waittest.Retry(waittest.Patience, func() error {
		api := c.lab.hosts[0].api()
		sets, _, err := client.List[spec.StatefulSet](ctx, api, client.StatefulSets, client.ReadOptions{Namespace: spec.DefaultNS})
		if err != nil {
			return err
		}
		for _, s := range sets {
			if _, err := api.Delete(ctx, client.StatefulSets, spec.DefaultNS, s.Metadata.Name, client.WriteOptions{}); err != nil && spec.CodeOf(err) != spec.CodeNotFound {
				return err
			}
		}
		if l := c.lab.watch.now(); len(l) > 0 {
			return fmt.Errorf("these members are still running: %v", l)
		}
		if len(sets) > 0 {
			return fmt.Errorf("%d sets are left", len(sets))
		}
		return nil
	}))
	for _, b := range c.lab.watch.breaches("") {
		c.t.Error(b)
	}
	c.compareDisks()
}
