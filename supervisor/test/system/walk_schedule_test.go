package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// walkStep is one round of a walk. It says which parts of a node fail and for how long, what operators do in the meantime, and how the
// parts come back.
type walkStep struct {
	node  int
	lease int           // if not 0, the node first becomes the leader, with a lease this many times as long as the others'
	down  []string      // the parts that fail, in this order
	kill  bool          // whether the parts are killed instead of stopped cleanly
	lasts float64       // length of the failure in leases; a node is Lost after 1.2
	back  []string      // the parts that come back, in this order
	gap   time.Duration // pause between two parts that come back
	first []walkAction  // actions before the failure
	while []walkAction  // actions during the failure, after the node is Lost if the failure lasts long enough
	// intervention spans the whole step. Its field do is "" if the step has none.
	intervention walkAction
}

// walkAction is one thing that an operator does. Its target depends on pick and on the cluster's state at that time.
type walkAction struct {
	do   string
	pick int
}

func (s walkStep) String() string {
	out := fmt.Sprintf("node %d", s.node)
	if s.lease > 0 {
		out += fmt.Sprintf(" leads with a lease %d times as long;", s.lease)
	}
	how := "stopped"
	if s.kill {
		how = "killed"
	}
	if len(s.down) > 0 {
		out += fmt.Sprintf(" %s %s for %.1f leases, back %s with %s between;", strings.Join(s.down, "+"), how, s.lasts, strings.Join(s.back, "+"), s.gap)
	}
	if s.intervention.do != "" {
		return fmt.Sprintf("%s with %v", out, s.intervention)
	}
	return fmt.Sprintf("%s first %v, meanwhile %v", out, s.first, s.while)
}

// ends reports whether an operator can be sure that no member runs on the node, and that none will start there.
func (s walkStep) ends() bool {
	return slices.Contains(s.down, partHost) || (slices.Contains(s.down, partKeeper) && slices.Contains(s.down, partMembers))
}

func (d walkAction) String() string { return fmt.Sprintf("%s/%d", d.do, d.pick) }

// These are the parts that a node can lose. Only a host with systemd can lose its link, its power or its disks.
const (
	partSupd    = "supd"
	partKeeper  = "keeper"
	partMembers = "members"
	partLink    = "link"
	partHost    = "host"
	partDisk    = "disk"    // one member's disk is missing at boot
	partPool    = "pool"    // the disk with all volumes is missing at boot
	partStores  = "stores"  // the Raft stores of all nodes are lost, and recovered from the walk's first snapshot
	partMachine = "machine" // the machine and its disk are lost permanently, and a new machine takes the node's name
)

// walkKind is a kind of failure, with its weight in the random choice. The heaviest kinds are those that do harm only in combination: a
// takeover while a member still runs on the node, or is restarted there.
type walkKind struct {
	weight int
	down   []string
	lease  bool
	hosts  bool // only for walks whose nodes are hosts
}

var walkKinds = []walkKind{
	{weight: 2},
	{weight: 2, down: []string{partSupd}},
	{weight: 2, down: []string{partKeeper}},
	{weight: 2, down: []string{partMembers}},
	{weight: 6, down: []string{partSupd, partKeeper}},
	{weight: 1, down: []string{partSupd, partMembers}},
	{weight: 1, down: []string{partKeeper, partMembers}},
	{weight: 6, down: []string{partSupd, partKeeper, partMembers}},
	{weight: 3, down: []string{partSupd}, lease: true},
	{weight: 3, down: []string{partStores}},
	{weight: 1, down: []string{partMachine}},
	{weight: 3, down: []string{partLink}, hosts: true},
	{weight: 3, down: []string{partKeeper, partLink}, hosts: true},
	{weight: 2, down: []string{partKeeper, partMembers, partLink}, hosts: true},
	{weight: 3, down: []string{partHost}, hosts: true},
	{weight: 4, down: []string{partDisk}, hosts: true},
	{weight: 2, down: []string{partPool}, hosts: true},
}

// walkActions lists the operators' actions, with their weights in the random choice.
var walkActions = []struct {
	weight int
	do     string
}{
	{4, "scale"},
	{4, "roll"},
	{2, "restart"},
	{2, "restart-member"},
	{2, "delete-member"},
	{6, "remake"},
	{3, "release"},
	{2, "undo-release"},
	{1, "drain"},
	{1, "cordon"},
	{1, "restore"},
	{2, "transfer-leader"},
	{1, "freeze"},
	{4, "abandon"},
	{3, "kill-supd"},
	{5, "move"},
	{2, "move-retained"},
	{3, "rebuild"},
	{3, "cancel-move"},
	{1, "drain-move"},
	{3, "snapshot-volumes"},
	{4, "restore-volumes"},
	{3, "backup"},
}

// walkSchedule returns the first n steps of the walk for a seed.
func walkSchedule(seed uint64, n int, hosts bool) []walkStep {
	r := rand.New(rand.NewPCG(seed, 1))
	interventions := rand.New(rand.NewPCG(seed, 7))
	var out []walkStep
	for len(out) < n {
		s := aWalkStep(r, hosts)
		if again := slices.ContainsFunc(out, func(b walkStep) bool { return slices.Contains(b.down, partStores) }); again && r.IntN(6) == 0 {
			s.down, s.lease = []string{partStores}, 0 // a second loss after the first
		}
		out = append(out, withIntervention(interventions, s, hosts))
	}
	return out
}

func aWalkStep(r *rand.Rand, hosts bool) walkStep {
	kind := walkKinds[byWeight(r, len(walkKinds), func(i int) int {
		if walkKinds[i].hosts && !hosts {
			return 0
		}
		return walkKinds[i].weight
	})]
	s := walkStep{node: 1 + r.IntN(3), down: slices.Clone(kind.down), kill: r.IntN(2) == 0, lasts: 1.6 + 0.8*r.Float64()}
	if r.IntN(6) == 0 {
		s.lasts = r.Float64() // too short for a takeover
	}
	if kind.lease {
		s.lease, s.lasts = 4, 3 // a keeper stops fenced members in the last third of a lease
	}
	s.back = slices.Clone(s.down)
	r.Shuffle(len(s.back), func(i, j int) { s.back[i], s.back[j] = s.back[j], s.back[i] })
	s.gap = time.Duration(r.IntN(6)) * time.Second
	s.first, s.while = someActions(r, r.IntN(3)), someActions(r, r.IntN(3))
	if r.IntN(2) == 0 {
		s.while = append([]walkAction{{"abandon", r.IntN(100)}}, s.while...)
	}
	return s
}

func someActions(r *rand.Rand, n int) []walkAction {
	var out []walkAction
	for range n {
		i := byWeight(r, len(walkActions), func(i int) int { return walkActions[i].weight })
		out = append(out, walkAction{walkActions[i].do, r.IntN(100)})
	}
	return out
}

// byWeight returns a random index below n, with a probability in proportion to its weight.
func byWeight(r *rand.Rand, n int, weight func(int) int) int {
	sum := 0
	for i := range n {
		sum += weight(i)
	}
	at := r.IntN(sum)
	for i := range n {
		if at -= weight(i); at < 0 {
			return i
		}
	}
	panic("the weights changed during the choice")
}

func TestWalkScheduleIsDeterministic(t *testing.T) {
	t.Parallel()
	for _, hosts := range []bool{false, true} {
		for seed := range uint64(20) {
			a, b := walkSchedule(seed, 400, hosts), walkSchedule(seed, 150, hosts)
			if fmt.Sprint(a[:150]) != fmt.Sprint(b) {
				t.Errorf("seed %d: got two different schedules, want the same one twice", seed)
			}
			kinds, actions, interventions := map[string]int{}, map[string]int{}, map[string]bool{}
			for _, s := range a {
				interventions[s.intervention.do] = true
				kinds[strings.Join(s.down, "+")]++
				for _, d := range append(s.first, s.while...) {
					actions[d.do]++
				}
			}
			delete(interventions, "")
			if want := map[bool]int{false: 4, true: 5}[hosts]; len(interventions) != want {
				t.Errorf("seed %d: interventions %v, want %d", seed, interventions, want)
			}
			if want := len(walkActions); len(actions) != want {
				t.Errorf("seed %d: %d actions, want %d: %v", seed, len(actions), want, actions)
			}
			if want := map[bool]int{false: 9, true: 14}[hosts]; len(kinds) < want {
				t.Errorf("seed %d: %d kinds of steps, want %d: %v", seed, len(kinds), want, kinds)
			}
		}
	}
}
