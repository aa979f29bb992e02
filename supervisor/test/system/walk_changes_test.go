package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// TestLongWalkChanges applies a series of random definitions to sets of three members with default settings. Most definitions are bad: the
// program exits after a while or never becomes ready, on one ordinal or on all, or the liveness probe is wrong. Daemons and members are
// killed in the meantime. An observer that reads only /proc checks that:
//
//   - a bad revision reaches one member, or as many as can each be ready for 10 s before the first one exits;
//   - after an undo or a good revision, all three members run again without manual help.
//
// Two more sets reload wrong files into nginx and into a program that loads slowly. See reloading.
//
// SUPD_WALK_SEED and SUPD_WALK_FOR have the same meaning as for TestLongWalk.
func TestLongWalkChanges(t *testing.T) {
	waittest.Long(t)
	if os.Geteuid() != 0 {
		t.Skip("NOT TESTED: random changes of definitions: not root")
	}
	t.Parallel()
	length := durationFrom(t, "SUPD_WALK_FOR", walkLength)
	seed := seedFrom(t, "SUPD_WALK_SEED", "SUPD_WALK_FOR", 1)

	var err error
	bin := os.Getenv("SUPD_WALK_BIN")
	if bin == "" {
		bin, err = binaries()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("SUPD_WALK_SEED=%d SUPD_WALK_FOR=%s", seed, length)
	world := newWalkProcesses(t, bin, 10*time.Second)
	watch := newObserver(walkMark, 8)
	watch.pace = 20 * time.Millisecond
	defer goOn(t.Context(), watch.run)()
	end := time.Now().Add(length)
	var sets sync.WaitGroup
	for i := range 6 {
		c := &changing{
			t: t, world: world, watch: watch, api: dial(t, world.dev.ready), rand: rand.New(rand.NewPCG(seed, uint64(i))),
			id: filepath.Base(filepath.Dir(world.dev.dir)), name: fmt.Sprintf("set%d", i),
		}
		sets.Go(func() {
			if err := c.walk(end); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		})
	}
	for i, program := range reloaders {
		r := &reloading{reloader: program, t: t, world: world, api: dial(t, world.dev.ready), rand: rand.New(rand.NewPCG(seed, uint64(50+i)))}
		sets.Go(func() {
			if err := r.walk(end); err != nil {
				t.Errorf("%s: %v", r.name, err)
			}
		})
	}
	defer sets.Wait()
	for r := rand.New(rand.NewPCG(seed, 100)); time.Now().Before(end) && !t.Failed(); {
		<-time.After(time.Duration(5+r.IntN(15)) * time.Second)
		n := 1 + r.IntN(3)
		t.Logf("killing supd on node %d", n)
		if err := errors.Join(world.end(n, partSupd, true), world.begin(n, partSupd)); err != nil {
			t.Error(err)
		}
	}
}

// changing is a set that receives a series of definitions.
type changing struct {
	t        *testing.T
	world    *walkProcesses
	watch    *observer
	api      *client.Client
	rand     *rand.Rand
	id, name string

	generation int
}

// badly describes how a revision fails.
type badly struct {
	after    int // seconds until the program exits, or 0 if it keeps running
	only     int // the only ordinal that fails, or 3 if all do
	unready  bool
	liveness string
}

func (b badly) String() string {
	who := fmt.Sprintf("on member %d", b.only)
	if b.only == 3 {
		who = "on all members"
	}
	switch {
	case b.liveness != "":
		return "a wrong liveness probe"
	case b.unready:
		return "never ready " + who
	}
	return fmt.Sprintf("dies after %d s %s", b.after, who)
}

// reaches returns the lowest ordinal that the rollout may reach. It advances by one ordinal for each 10 s that the first bad member stays
// ready.
func (b badly) reaches() int { return min(b.only, 2) - b.after/10 }

// draw returns the next random bad revision.
func (c *changing) draw() badly {
	b := badly{only: c.rand.IntN(4)}
	switch c.rand.IntN(6) {
	case 0:
		return badly{liveness: "1", only: 3}
	case 1:
		b.unready = true
	default:
		b.after = []int{1, 1, 2, 3, 5, 8, 12, 25}[c.rand.IntN(8)]
	}
	return b
}

// define returns the set's definition with the defect b. The zero value of b yields a good definition.
func (c *changing) define(b badly) *spec.StatefulSet {
	s := &spec.StatefulSet{APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet, Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: c.name}}
	s.Spec.Replicas = new(3)
	second, timeout := spec.Duration(time.Second), spec.Duration(2*time.Second)
	// On a busy machine, a slow probe or a lapsed lease would restart a good member, which looks like the bad revision.
	patient := spec.Duration(time.Minute)
	s.Spec.OnNodeLoss = spec.Keep
	on := func(bad, good string) string { // selects the bad value on the ordinals that fail
		if b.only == 3 {
			return bad
		}
		return fmt.Sprintf(`${member.ordinal == %d ? "%s" : "%s"}`, b.only, bad, good)
	}
	life, ready := "100000", "0"
	if b.after > 0 {
		life = on(strconv.Itoa(b.after), life)
	}
	if b.unready {
		ready = on("1", ready)
	}
	p := spec.Process{Name: "main"}
	p.Command = []string{"/bin/sh", "-c", fmt.Sprintf("sleep %s; exit %d", life, c.generation%200+1), walkMark, c.id + "/${member.name}", "start", "0"}
	p.Readiness = &spec.Probe{Exec: []string{"sh", "-c", "exit " + ready}, Period: &second, Timeout: &patient, FailureThreshold: 1}
	p.Liveness = &spec.Probe{Exec: []string{"sh", "-c", "exit " + cmp.Or(b.liveness, "0")}, Period: &second, Timeout: &patient, FailureThreshold: 1}
	p.Stop.Timeout = &timeout
	s.Spec.Processes = []spec.Process{p}
	return s
}

// walk changes the set until end.
func (c *changing) walk(end time.Time) error {
	if err := c.good(); err != nil {
		return fmt.Errorf("the first revision: %w", err)
	}
	for time.Now().Before(end) && !c.t.Failed() {
		b := c.draw()
		if b.liveness == "" {
			c.generation++
		}
		good, err := c.revision()
		if err != nil {
			return err
		}
		before := c.lives()
		c.t.Logf("%s: revision %d: %v", c.name, c.generation, b)
		if err := c.put(c.define(b)); err != nil {
			return err
		}
		if err := c.bear(b, before, time.Duration(10+c.rand.IntN(25))*time.Second); err != nil {
			return fmt.Errorf("revision %d, %v: %w", c.generation, b, err)
		}
		if err := c.leave(good); err != nil {
			return fmt.Errorf("after revision %d, %v: %w", c.generation, b, err)
		}
	}
	return nil
}

// bear watches for the duration d how many members a bad revision reaches. A member that the walk kills does not count.
func (c *changing) bear(b badly, before map[string]string, d time.Duration) error {
	struck := ""
	if c.rand.IntN(3) == 0 && b.liveness == "" { // a member of the good revision crashes meanwhile
		struck = spec.MemberName(c.name, 0)
		if pid, err := strconv.Atoi(before[struck]); err == nil {
			c.t.Logf("killing %s", struck)
			if err := hit(9, pid); err != nil {
				return err
			}
		}
	}
	for until := time.Now().Add(d); time.Now().Before(until); {
		for name, life := range c.lives() {
			_, ordinal, _ := spec.SplitMember(name)
			if name != struck && life != before[name] && ordinal < b.reaches() {
				return fmt.Errorf("it reached %s, and should have stopped at %d", name, b.reaches())
			}
		}
		<-time.After(50 * time.Millisecond)
	}
	return nil
}

// leave rolls the set back to a good revision, or applies a new good one.
func (c *changing) leave(good uint64) error {
	if c.rand.IntN(2) == 0 {
		return c.good()
	}
	bad, err := c.revision()
	if err != nil {
		return err
	}
	err = waittest.Retry(waittest.Patience, func() error { // the daemon may be down
		_, _, err := c.api.UndoRollout(c.t.Context(), spec.DefaultNS, c.name, client.UndoRequest{ToRevision: good}, client.WriteOptions{})
		if err != nil { // an undo whose response was lost has given the revision a new number
			if now, nowErr := c.revision(); nowErr == nil && now > bad {
				return nil
			}
		}
		return err
	})
	return errors.Join(err, c.well())
}

// good applies a good revision and waits until all members run it.
func (c *changing) good() error {
	c.generation++
	return errors.Join(c.put(c.define(badly{})), c.well())
}

// revision returns the number of the revision that the set is rolling out.
func (c *changing) revision() (n uint64, err error) {
	err = waittest.Retry(waittest.Patience, func() error {
		r, err := c.api.Rollout(c.t.Context(), spec.DefaultNS, c.name)
		if err != nil {
			return err
		}
		for _, rev := range r.Revisions {
			if rev.Update {
				n = rev.Revision
			}
		}
		return nil
	})
	return n, err
}

func (c *changing) put(s *spec.StatefulSet) error {
	return waittest.Retry(waittest.Patience, func() error {
		_, _, err := c.api.PutStatefulSet(c.t.Context(), s, client.WriteOptions{})
		return err
	})
}

// well waits until the rollout is complete and all three members run.
func (c *changing) well() error {
	return waittest.Retry(walkHeal, func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		defer cancel()
		s, _, err := client.Get[spec.StatefulSet](ctx, c.api, client.StatefulSets, spec.DefaultNS, c.name, client.ReadOptions{Consistent: true})
		if err != nil {
			return err
		}
		if lives := c.lives(); len(lives) != 3 || isTrue(s, spec.ConditionProgressing) || s.Status.AvailableReplicas != 3 || s.Status.UpdatedReplicas != 3 {
			var why []string
			for _, w := range s.Status.WaitsFor {
				why = append(why, w.Subject+" "+w.Message)
			}
			return fmt.Errorf("the set is not healthy: running %v, %d available, %d updated: %s", lives, s.Status.AvailableReplicas, s.Status.UpdatedReplicas, strings.Join(why, "; "))
		}
		return nil
	})
}

// lives maps each running member to the ID of its current instance.
func (c *changing) lives() map[string]string {
	out := map[string]string{}
	for word, lives := range c.watch.now() {
		if name, ok := strings.CutPrefix(word, c.id+"/"); ok && strings.HasPrefix(name, c.name+"-") {
			for life := range lives {
				out[name] = life
			}
		}
	}
	return out
}
