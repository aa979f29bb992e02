package plan_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

const kubeMinReady = 10 * time.Second

// timePasses is the event that the minReady period elapses. All other events are ordinals.
const timePasses = -1

// comparison drives the planner, with Apply and ideal agents, and the model of Kubernetes through the same script.
type comparison struct {
	*fixture
	k      *kube
	pick   func(n int) int // chooses one of the n possible next events
	script []string        // the script so far, for failure messages
	did    []string        // what was started and stopped, as batches that began together
}

func newComparison(t *testing.T, w definition, pick func(n int) int) *comparison {
	b := &comparison{fixture: newFixture(t, "n1", "n2", "n3"), k: newKube(w), pick: pick}
	b.put(w)
	return b
}

// put applies a definition, and continues until nothing more happens.
func (b *comparison) put(w definition) {
	b.t.Helper()
	b.note("apply %s", w)
	err := b.set(w.replicas, w.template, func(s *spec.StatefulSetSpec) {
		s.PodManagementPolicy, s.Ordinals = w.policy, &spec.Ordinals{Start: w.start}
		s.UpdateStrategy = spec.UpdateStrategy{Type: w.strategy}
		if w.strategy == spec.RollingUpdate {
			s.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{
				Partition: w.partition, MaxUnavailable: spec.IntOrString(w.max),
			}
		}
		if w.minReady {
			s.MinReady = new(spec.Duration(kubeMinReady))
		}
	})
	if err != nil {
		b.fail("the definition was refused: %v", err)
	}
	b.k.want = w
	b.rest()
}

// delete deletes several members at the same moment, as a user would.
func (b *comparison) delete(ordinals ...int) {
	b.t.Helper()
	b.note("delete %v", ordinals)
	for _, o := range ordinals {
		b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: o})
		b.k.delete(o)
	}
	b.rest()
}

// rest compares the steps of supd and the model after each event, until no event is pending.
func (b *comparison) rest() {
	b.t.Helper()
	for range 1000 {
		var got []string
		for _, did := range b.settle() {
			var what string
			var o int
			switch n, _ := fmt.Sscan(did, &what, &o); {
			case n == 2 && what == "start":
				got = append(got, fmt.Sprintf("start %d of %s", o, b.program(b.v.Member("default", "web", o))))
			case n == 2 && what == "stop":
				got = append(got, fmt.Sprintf("stop %d", o))
			}
		}
		want := b.k.act()
		if batch := strings.Join(got, ", "); batch != "" {
			b.note("    supd does: %s", batch)
			b.did = append(b.did, batch)
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			b.fail("supd does %q, want %q as in Kubernetes", got, want)
		}
		if !b.next() {
			b.k.settled()
			return
		}
	}
	b.fail("the set has not settled after 1000 events")
}

// next lets one event happen. It returns false if none is pending.
func (b *comparison) next() bool {
	b.t.Helper()
	events := b.k.pending()
	if slices.ContainsFunc(slices.Collect(maps.Values(b.k.pods)), func(p *pod) bool { return p.phase == ready }) {
		events = append(events, timePasses)
	}
	if len(events) == 0 {
		return false
	}
	o := events[b.pick(len(events))]
	if o == timePasses {
		b.note("  minReady passes")
		b.now = b.now.Add(kubeMinReady)
		b.k.passes()
		return true
	}
	if b.k.pods[o].phase == stopping {
		b.note("  %d has stopped", o)
		b.report(spec.MemberStopped, o)
	} else {
		b.note("  %d is ready", o)
		b.report(spec.MemberRunning, o)
	}
	b.k.happens(o)
	return true
}

func (b *comparison) note(format string, args ...any) {
	b.script = append(b.script, fmt.Sprintf(format, args...))
}

func (b *comparison) fail(format string, args ...any) {
	b.t.Helper()
	b.t.Fatalf("%s\n%s\nwaits: %s", fmt.Sprintf(format, args...), strings.Join(b.script, "\n"), b.waits())
}

// The test runs random scripts of user actions. The set settles after each action, and its members stop and start in random
// order. Each start and stop must happen exactly when the Kubernetes documentation says. SUPD_KUBE_SEED repeats one script.
func TestAsKubernetes(t *testing.T) {
	t.Parallel()
	first, seeds := uint64(1), uint64(waittest.Seeds(400))
	if text := os.Getenv("SUPD_KUBE_SEED"); text != "" {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("SUPD_KUBE_SEED: %v", err)
		}
		first, seeds = n, 1
	}
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			kubeScript(t, rand.New(rand.NewPCG(seed, 0)))
		})
	}
}

// kubeScript runs one random script.
func kubeScript(t *testing.T, rng *rand.Rand) {
	w := definition{
		replicas: rng.IntN(6), policy: []string{spec.OrderedReady, spec.Parallel}[rng.IntN(2)],
		strategy: spec.RollingUpdate, max: "1", minReady: rng.IntN(4) == 0, template: "a",
	}
	b := newComparison(t, w, rng.IntN)
	for range 8 {
		if running := len(b.k.pods); running > 0 && rng.IntN(4) == 0 {
			var ordinals []int
			for o := range b.k.pods {
				ordinals = append(ordinals, o)
			}
			slices.Sort(ordinals)
			rng.Shuffle(running, func(i, j int) { ordinals[i], ordinals[j] = ordinals[j], ordinals[i] })
			b.delete(ordinals[:1+rng.IntN(running)]...)
			continue
		}
		w = b.k.want
		for range 1 + rng.IntN(2) { // one or two changes in one apply
			change(rng, &w)
		}
		b.put(w)
	}
}

func change(rng *rand.Rand, w *definition) {
	switch rng.IntN(6) {
	case 0, 1:
		w.replicas = rng.IntN(7)
	case 2:
		w.start = rng.IntN(4)
	case 3, 4:
		w.template = string(rune('a' + rng.IntN(3)))
	case 5:
		w.strategy, w.partition, w.max = spec.OnDelete, 0, ""
		if rng.IntN(3) > 0 {
			w.strategy, w.partition, w.max = spec.RollingUpdate, rng.IntN(7), []string{"1", "1", "2", "3", "30%", "50%"}[rng.IntN(6)]
		}
	}
}
