package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/test/waittest"
)

// plant is a bug for the checker to find. A bug in Apply wraps the real function. It changes the command or the View so
// that Apply accepts what it would refuse, as if a rule were missing.
type plant struct {
	name string
	// by lists the properties that the bug may violate first.
	by      []string
	apply   func(v *state.View, i uint64, e state.Entry) (*state.View, state.Result)
	plan    func(v *state.View, out plan.Plan) plan.Plan
	resolve func(was resolver) resolver
	world   func(w *World)
	// from is the first seed to walk, because some bugs show only under a rare combination of events.
	from uint64
	// hooks gives the sets hooks, which most bugs do not need.
	hooks bool
	// wide lets operators also pause, undo and reshape. Most bugs show sooner without that.
	wide bool
}

type resolver = func(*state.View, string) []string

// plantSeeds is the number of walks within which each bug must be found.
const plantSeeds = 100

func TestLongPlantedBugsAreFound(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for _, p := range plants() {
		t.Run(strings.ReplaceAll(p.name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			for seed := max(1, p.from); seed < max(1, p.from)+plantSeeds; seed++ {
				w := NewWorld(seed, p.machine())
				for _, o := range w.ops {
					o.hooked = p.hooks
				}
				w.retainedMoves, w.reloads = nil, false
				w.simpleRollouts, w.probing, w.interventions, w.copies = !p.wide, nil, nil, nil // bugs of probes, stops and copies have their own worlds
				if p.world != nil {
					p.world(w)
				}
				if v := w.Walk(walkSteps); v != nil {
					if !slices.Contains(p.by, v.Property) {
						t.Errorf("the bug violated %s, want one of %v: %v", v.Property, p.by, v)
					}
					t.Logf("seed %d, step %d, %s: %s", seed, v.Step, v.Property, v.Message)
					return
				}
			}
			t.Errorf("the checker did not find the planted bug in %d walks", plantSeeds)
		})
	}
}

func (p plant) machine() Machine {
	m := real()
	if p.resolve != nil {
		m.Resolve = p.resolve(m.Resolve)
	}
	if p.apply != nil {
		m.Apply = p.apply
	}
	if p.plan != nil {
		make := m.Plan
		m.Plan = func(v *state.View, now time.Time, f plan.Facts) plan.Plan { return p.plan(v, make(v, now, f)) }
	}
	return m
}

func plants() []plant {
	return slices.Concat(plantsInApply(), plantsInPlan(), plantsInInterventions(), plantsInCopies())
}
