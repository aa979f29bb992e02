package plan_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// A Memory skips parts of a large set, but must produce the same plan as Make, which reads every member.
func TestLongLargeSetIsPlannedAsAWhole(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			w := largeWalk{fixture: newFixtureIn(t, "127.64.0.0/20", "n1", "n2", "n3"), random: rand.New(rand.NewPCG(seed, 1))}
			w.policy = []string{spec.OrderedReady, spec.Parallel, spec.OrderedStarted}[seed%3]
			w.define(6*state.BlockSize+10, "a")
			for w.step() {
				w.checkRoster()
			}
			for range 25 {
				w.disturb()
				for left := w.random.IntN(90); left > 0 && w.step(); left-- {
				}
				w.checkRoster()
				w.repair()
			}
		})
	}
}

// largeWalk acts as the operator and the agents for one large set.
type largeWalk struct {
	*fixture
	random *rand.Rand
	memory plan.Memory
	policy string
}

func (w *largeWalk) define(replicas int, program string) {
	strategy := spec.RollingUpdateOptions{MaxUnavailable: []spec.IntOrString{"1", "3", "40%"}[w.random.IntN(3)], Partition: w.random.IntN(2) * w.random.IntN(replicas)}
	w.try(w.set(replicas, program, func(s *spec.StatefulSetSpec) {
		s.PodManagementPolicy, s.MinReady, s.UpdateStrategy.RollingUpdate = w.policy, nil, &strategy
	}))
}

// try accepts the refusals that an operator meets in an unhealthy or stopped set.
func (w *largeWalk) try(err *spec.Error) {
	if err != nil && err.Code == spec.CodeInvalid {
		w.t.Fatal(err)
	}
}

func (w *largeWalk) disturb() {
	s, members := w.v.Set("default", "web"), w.v.SetMembers("default", "web")
	m := members[w.random.IntN(len(members))]
	switch w.random.IntN(14) {
	case 0, 1:
		w.define(s.Replicas(), fmt.Sprint("p", w.random.IntN(3)))
	case 2, 3:
		w.try(w.apply(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 4*state.BlockSize + w.random.IntN(5*state.BlockSize)}))
	case 4:
		w.try(w.apply(&state.Restart{Namespace: "default", Set: "web", Ordinals: [][]int{nil, {m.Ordinal}}[w.random.IntN(2)]}))
	case 5:
		w.try(w.apply(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: m.Ordinal}))
	case 6:
		if m.Ready() {
			w.report(spec.MemberFailed, m.Ordinal)
		}
	case 7:
		w.silent[m.Node] = true
	case 8:
		w.try(w.apply(&state.SetStopped{Namespace: "default", Set: "web", Stopped: s.Stopped == nil}))
	case 9:
		w.try(w.apply(&state.DrainNode{Name: m.Node}))
	case 10:
		w.try(w.apply(&state.AbandonVolume{Namespace: "default", Name: "data-" + m.Name(), Missing: true}))
	case 11, 12:
		w.try(w.apply(w.moveOf(m.Ordinal, fmt.Sprint("n", 1+w.random.IntN(3)))))
	case 13:
		w.try(w.apply(&state.DrainNode{Name: m.Node, Move: &oneMinuteDown}))
	}
}

func (w *largeWalk) repair() {
	clear(w.silent)
	for n := range w.v.Nodes() {
		if n.Cordoned {
			w.do(&state.CordonNode{Name: n.Name})
		}
	}
}

// step compares the two plans, carries one out, and lets the agents answer. It reports whether anything is left to do.
func (w *largeWalk) step() bool {
	w.t.Helper()
	w.now = w.now.Add([]time.Duration{time.Millisecond, time.Second, 11 * time.Second}[w.random.IntN(3)])
	facts := plan.Facts{Silent: func(n string) bool { return w.silent[n] }, UID: func() string { return fmt.Sprint("uid", w.v.Index) }}
	got, want := w.memory.Make(w.v, w.now, facts), plan.Make(w.v, w.now, facts)
	if !reflect.DeepEqual(got.Commands, want.Commands) || !slices.Equal(got.Waits, want.Waits) || (!want.Next.IsZero() && (got.Next.IsZero() || got.Next.After(want.Next))) {
		w.t.Fatalf("index %d: with memory there are %d commands, %d waits and next %v; without %d, %d and %v",
			w.v.Index, len(got.Commands), len(got.Waits), got.Next, len(want.Commands), len(want.Waits), want.Next)
	}
	for _, c := range want.Commands {
		w.try(w.apply(c))
	}
	busy := len(want.Commands) > 0 || !want.Next.IsZero()
	for _, m := range w.v.SetMembers("default", "web") {
		phase := spec.MemberRunning
		if m.Stopping() {
			phase = spec.MemberStopped
		}
		if m.Epoch != 0 && m.Seen.Phase != phase && m.Seen.Phase != spec.MemberStopped {
			if busy = true; w.random.IntN(8) > 0 {
				w.report(phase, m.Ordinal)
			}
		}
	}
	for vol := range w.v.Copies() {
		task, due := w.v.CopyTaskOf(vol)
		if busy = busy || due; due && task.Final {
			w.seeCopies(vol.Ordinal, state.VolumeCopied, "")
		} else if due {
			w.seeCopies(vol.Ordinal, state.VolumePrimed, "")
		}
	}
	return busy
}

// checkRoster compares the View's index of the set with its table of members.
func (w *largeWalk) checkRoster() {
	w.t.Helper()
	all := slices.Collect(w.v.Members("default"))
	loads := map[string]int{}
	for _, m := range all {
		loads[m.Node]++
	}
	if !slices.Equal(w.v.SetMembers("default", "web"), all) || !reflect.DeepEqual(w.v.Loads(), loads) {
		w.t.Fatalf("index %d: the set's blocks have %v members, the table %v", w.v.Index, w.v.Loads(), loads)
	}
}
