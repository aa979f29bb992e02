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
	chaosLength  = 3 * time.Minute // without SUPD_CHAOS_FOR
	chaosSettle  = 5 * time.Minute // afterwards, for all to be well; a busy machine takes long
	chaosUsers   = 3
	chaosWriters = 4
	// A register is written for so long, then the next: checking takes more than in proportion to the length.
	registerTime = 20 * time.Second
)

// TestLabChaos runs a cluster of five hosts, each in namespaces of its own on this machine, and for SUPD_CHAOS_FOR (three minutes)
// cuts and heals links, kills, stops and restarts daemons and keepers, takes power, fills and breaks disks, clones hosts and
// restores backups in place, while sets are scaled, rolled, deleted, their members moved and rebuilt, their directories
// released, and some clients write conditionally. What is judged:
//
//   - at every instant at most one live copy of a member and one user of a directory, over all hosts: each member
//     holds two locks that are the same for all hosts and keeps a record of its beats; an observer looks at all processes;
//   - epochs only grow; no directory that nobody released goes away or is another's;
//   - what conditional writers see is linearizable;
//   - a stopped member stays stopped across an undelete, a set is repaired while its stop is pending, and directories
//     that were abandoned together are adopted together;
//   - afterwards, all faults healed: every set gets well with no help, all nodes hold the same state, and after the sets
//     were deleted no process is left.
//
// SUPD_CHAOS_SEED repeats a schedule: its faults are a pure function of it, what they hit at that moment is not. With
// SUPD_CHAOS_CLOCKS=1 the daemons are built with a time of day that the schedule makes wrong by up to 400 days. SUPD_CHAOS_KEEP
// names a directory for what is kept of a failed run: the daemons' logs, the members' lives, all objects as each node tells them.
//
// What it does not do: a power cut keeps what the host's kernel had in its cache (package powertest loses that); CLOCK_BOOTTIME
// and CLOCK_MONOTONIC jump only where a host boots; a keeper, or a whole host, never stands still for longer than the lease
// allows it to; all hosts have one kernel, and so one process table.
//
// Bugs put into the daemons on purpose are in chaos_plant_test.go: each must be found.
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

// chaosDaemons is where the daemons are that are tried.
func chaosDaemons(t *testing.T) (string, error) {
	if dir := os.Getenv("SUPD_CHAOS_BIN"); dir != "" {
		return dir, nil
	}
	if os.Getenv("SUPD_CHAOS_CLOCKS") != "" {
		return buildDaemons(t.TempDir(), true, nil)
	}
	return binaries()
}

// chaos is one run.
type chaos struct {
	t      *testing.T
	seed   uint64
	length time.Duration
	lab    *lab
	work   *labour
	words  *registertest.History
	said   map[string]bool // what was found wrong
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

// must ends the run on an error, with what the hosts' inits said.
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

// explain saves what the cluster says about itself.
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

// form boots all hosts and makes the sets.
func (c *chaos) form(ctx context.Context) {
	c.must("boot", c.lab.each(func(h *host) error { return h.boot(time.Duration(h.n) * 20 * time.Second) }))
	c.must("the cluster forms", waitFor(waittest.Patience, func() error {
		st, err := c.lab.hosts[0].api().Cluster(ctx)
		if err == nil && (len(st.Nodes) != chaosHosts || len(st.Voters) != chaosHosts) {
			err = fmt.Errorf("there are %d nodes, voters %v", len(st.Nodes), st.Voters)
		}
		return err
	}))
	for i := range c.registers() {
		c.must("register", waitFor(waittest.Patience, func() error { return c.words.Create(ctx, c.lab.hosts[0].api(), registerName(i)) }))
	}
	c.must("sets", c.work.applyAll(ctx, c.lab.hosts[0].api(), 3))
	c.must("all sets are ready", waitFor(chaosSettle, func() error { return c.well(ctx) }))
}

func (c *chaos) registers() int { return 1 + int(c.length/registerTime) }

func registerName(i int) string { return fmt.Sprintf("register-%d", i) }

// storm is the time of faults.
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
				cancel() // as near to what went wrong as can be
			}
		}
	})
	c.lab.strike(ctx, c.t, schedule(c.seed, c.length), c.seed)
	<-ctx.Done()
}

// judgeLives tells what is wrong with the lives so far, and returns how many there are.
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

// compareStates tells of nodes that hold different states at the same index.
func (c *chaos) compareStates(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var told sync.Map // index to hash
	_ = c.lab.each(func(h *host) error {
		api := h.api()
		if api == nil {
			return nil
		}
		st, err := api.Cluster(ctx)
		if err != nil {
			return nil // it is cut off, or down
		}
		if other, known := told.LoadOrStore(st.Index, st.Hash); known && other != st.Hash {
			c.t.Errorf("at index %d %s has a state with hash %s, another node %s", st.Index, h.name, st.Hash, other)
		}
		return nil
	})
}

// compareDisks tells of directories that are gone.
func (c *chaos) compareDisks() {
	for _, h := range c.lab.hosts {
		missing := c.work.ledger.compare(h.name, h.containers())
		for tries := 0; len(missing) > 0 && tries < 5; tries++ { // one was being moved at that moment
			missing = c.work.ledger.compare(h.name, h.containers())
		}
		for _, m := range missing {
			c.t.Error(m)
		}
	}
}

// clear ends all faults and waits until all is well.
func (c *chaos) clear(ctx context.Context, operators *interventions) {
	began := time.Now()
	c.must("the end of all faults", c.lab.calm())
	c.work.mend()
	api := c.lab.hosts[0].api()
	c.must("what is wanted afterwards", waitFor(chaosSettle, func() error {
		if err := c.work.atEase(ctx, api); err != nil {
			return err
		}
		return c.work.applyAll(ctx, api, 3)
	}))
	operators.finish(chaosSettle)
	c.must("all sets are well", waitFor(chaosSettle, func() error { return errors.Join(c.work.startAll(ctx, api), c.well(ctx)) }))
	c.t.Logf("all well %.1fs after the end of all faults", time.Since(began).Seconds())
	c.must("all nodes hold the same state", waitFor(waittest.Patience, func() error { return c.same(ctx) }))
	c.compareDisks()
}

// well reports whether all sets and nodes are as wanted, and the processes that run are exactly theirs.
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
			return fmt.Errorf("member %s is %s (%s), processes %+v; seen are %v", m.Metadata.Name, m.Status.Phase, m.Status.Message, m.Status.Processes, l)
		}
	}
	if len(lives) != len(members) {
		return fmt.Errorf("there are %d members, and processes of %d", len(members), len(lives))
	}
	return nil
}

// same reports whether all nodes hold the same state at the same index.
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
			return fmt.Errorf("%s has hash %q at index %d, %s %q at %d", h.name, st.Hash, st.Index, c.lab.hosts[0].name, first.Hash, first.Index)
		}
	}
	return nil
}

// judge judges what was recorded.
func (c *chaos) judge() {
	n := c.judgeLives()
	if n < 15 {
		c.t.Errorf("%d lives were recorded: the members' records don't work", n)
	}
	c.lab.watch.mu.Lock()
	looks := c.lab.watch.looks
	c.lab.watch.mu.Unlock()
	c.t.Logf("%d lives, %d looks at all processes", n, looks)
	c.t.Log(c.work.tally())
	c.t.Log(c.words)
	if err := c.words.Check(3*time.Minute, func() string { return filepath.Join(c.lab.keepDir(), "history.html") }); err != nil {
		c.t.Error(err)
	}
}

// leave deletes all sets; nothing may run afterwards.
func (c *chaos) leave(ctx context.Context) {
	c.must("all sets are deleted", waitFor(waittest.Patience, func() error {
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
			return fmt.Errorf("%v run", l)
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
