package system

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
)

// BenchmarkGrowth starts, updates and deletes idle members on one node, at each size in SUPD_BENCH_MEMBERS. It runs them as one set, and
// as sets of ten in which each member has a volume and a port.
func BenchmarkGrowth(b *testing.B) {
	for _, shape := range []string{"one set", "sets of ten"} {
		b.Run(shape, func(b *testing.B) {
			var lives [][]stepCost
			for size := range strings.SplitSeq(cmp.Or(os.Getenv("SUPD_BENCH_MEMBERS"), "200,600,2000"), ",") {
				members, err := strconv.Atoi(size)
				if err != nil || members < 10 {
					b.Fatalf("SUPD_BENCH_MEMBERS contains %q, want comma-separated numbers of at least 10", size)
				}
				b.Run(size, func(b *testing.B) {
					f := fleet{b: b, cluster: startCluster(b, 1), sets: 1, replicas: members, program: benchtest.Waiter(b), policy: spec.Parallel}
					if shape == "sets of ten" {
						f.sets, f.replicas, f.stateful = members/10, 10, true
					}
					lives = append(lives, f.costs())
				})
			}
			if len(lives) > 0 {
				reportGrowth(b, shape, lives)
			}
		})
	}
}

// stepCost is the cost of one step in a fleet's life cycle.
type stepCost struct {
	name             string
	seconds, cpuEach float64
	supd, keeper     memory // measured after the step
}

func (f fleet) costs() (steps []stepCost) {
	b := f.b
	pids := []int{f.pid(b, 1, "supd.pid"), f.pid(b, 1, "keeper.pid")}
	f.live(func(name string, do func()) {
		began, supd, keeper := time.Now(), cpuOf(b, pids[:1]), cpuOf(b, pids[1:])
		do()
		supd, keeper = cpuOf(b, pids[:1])-supd, cpuOf(b, pids[1:])-keeper
		s := stepCost{name, time.Since(began).Seconds(), ms(supd+keeper) / float64(f.sets*f.replicas), memoryOf(b, pids[0]), memoryOf(b, pids[1])}
		b.Logf("%-18s %6.2f s; CPU supd %6.3f s, keeper %6.3f s; MiB supd %.0f (%.0f anonymous), keeper %.0f",
			name, s.seconds, supd.Seconds(), keeper.Seconds(), s.supd.pss, s.supd.anonymous, s.keeper.pss)
		steps = append(steps, s)
	})
	return steps
}

// linearUpTo is the growth of the cost per member that still counts as linear.
const linearUpTo = 1.3

// reportGrowth prints a row for each step: its time at each size, how its processor time per member grew from the first
// size to the last, and the memory at the last.
func reportGrowth(b *testing.B, shape string, lives [][]stepCost) {
	for i, last := range lives[len(lives)-1] {
		var times []string
		for _, steps := range lives {
			times = append(times, benchtest.Short(steps[i].seconds))
		}
		growth := last.cpuEach / lives[0][i].cpuEach
		text := benchtest.Short(growth)
		if growth > linearUpTo {
			text = "**" + text + "**"
		}
		benchtest.Row(b, "growth", shape+": "+last.name, strings.Join(times, ", "), text, fmt.Sprintf("%.0f, %.0f", last.supd.pss, last.keeper.pss))
	}
}

// fleet is a number of equally sized sets on a cluster.
type fleet struct {
	*cluster
	b               *testing.B
	sets, replicas  int
	program, policy string
	stateful        bool // each member has a volume and a port
}

// live passes each step of the fleet's life cycle to measure.
func (f fleet) live(measure func(step string, do func())) {
	api, ctx := f.apis[0], f.b.Context()
	measure("start", func() { f.change(f.sets, f.replicas, "first", 0) })
	<-time.After(settleTime)
	measure("idle", func() { <-time.After(2 * time.Second) })
	measure("list members", func() {
		for range 20 { // the cost of a single list depends on whether it meets a garbage collection
			if all, _, err := client.List[spec.Member](ctx, api, client.Members, client.ReadOptions{}); err != nil || len(all) != f.sets*f.replicas {
				f.b.Fatalf("got %d members (error %v), want all of them", len(all), err)
			}
		}
	})
	measure("update one member", func() { f.change(1, f.replicas, "second", f.replicas-1) })
	measure("roll out", func() { f.change(f.sets, f.replicas, "third", 0) })
	<-time.After(3 * time.Second) // a scale-down is refused until all members are steady
	measure("scale down by half", func() { f.change(f.sets, f.replicas/2, "third", 0) })
	measure("delete", f.delete)
}

func (f fleet) delete() {
	f.each(f.sets, func(name string) error {
		_, err := f.apis[0].Delete(f.b.Context(), client.StatefulSets, spec.DefaultNS, name, client.WriteOptions{})
		return err
	}, func(event string, _ spec.StatefulSet) bool { return event == client.WatchDeleted })
}

// change applies a definition to the first sets, and waits until their members at or above partition run it.
func (f fleet) change(sets, replicas int, argument string, partition int) {
	f.each(sets, func(name string) error {
		s := set(replicas)
		s.Metadata.Name, s.Spec.ServiceName, s.Spec.PodManagementPolicy = name, name, f.policy
		if f.stateful {
			s.Spec.Processes[0].Ports = []spec.Port{{Name: "client"}}
		} else {
			s.Spec.Volumes = nil
		}
		s.Spec.Network.Mode = spec.NetworkNode // the loopback plan has too few addresses
		s.Spec.Processes[0].Command = []string{f.program, argument}
		s.Spec.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{Partition: partition, MaxUnavailable: "20%"}
		_, _, err := f.apis[0].PutStatefulSet(f.b.Context(), s, client.WriteOptions{})
		return err
	}, func(_ string, s spec.StatefulSet) bool {
		return s.Spec.Processes[0].Command[1] == argument && s.Status.Replicas == replicas && s.Status.ReadyReplicas == replicas &&
			s.Status.UpdatedReplicas >= replicas-partition
	})
}

// each writes to the first sets, and watches until all of them are done.
func (f fleet) each(sets int, write func(name string) error, done func(event string, s spec.StatefulSet) bool) {
	w, err := f.apis[0].Watch(f.b.Context(), client.StatefulSets, "", 0, client.ReadOptions{Namespace: spec.DefaultNS})
	if err != nil {
		f.b.Fatal(err)
	}
	defer w.Close()
	var writes errgroup.Group
	writes.Go(func() error {
		var g errgroup.Group
		g.SetLimit(16)
		for i := range sets {
			g.Go(func() error { return write(fmt.Sprintf("s%d", i)) })
		}
		err := g.Wait()
		if err != nil {
			w.Close()
		}
		return err
	})
	for finished := map[string]bool{}; len(finished) < sets; {
		ev, err := w.Next()
		if err != nil {
			f.b.Fatal(err, writes.Wait())
		}
		var s spec.StatefulSet
		if json.Unmarshal(ev.Object, &s) == nil && done(ev.Type, s) {
			finished[s.Metadata.Name] = true
		}
	}
	if err := writes.Wait(); err != nil {
		f.b.Fatal(err)
	}
}
