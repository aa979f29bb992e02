package plan_test

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// scenario is a small cluster, with the commands and faults that the search combines in every order.
type scenario struct {
	name           string
	replicas       int
	sizes          []int // the targets of supctl scale
	options        []func(*spec.StatefulSetSpec)
	strategy       string   // it applies once the set has its history. The default is RollingUpdate
	hooks          []string // they change the program's list of voters
	addsLeaveHooks bool     // the original version has neither onLeave nor afterLeave
	needsQuorum    bool     // a member is ready only while most of them run
	reloads        bool     // the versions differ in a reloaded file
	isFresh        bool     // the search begins with the creation of the set
	hasSecondSet   bool
	hasOlderNode   bool // the spare node runs 0.8.0
	patchesHosts   bool // each drain is a patch job
	commands       []source
	faults         []source
	most           bounds // of a narrow scenario

	// bug alters each plan, to show that the search finds the result.
	bug      func(*world, []state.Command) []state.Command
	versions map[string]version // by revision
}

func inParallel(s *spec.StatefulSetSpec)   { s.PodManagementPolicy = spec.Parallel }
func withMinReady(s *spec.StatefulSetSpec) { s.MinReady = new(spec.Duration(time.Minute)) }
func withFence(s *spec.StatefulSetSpec)    { s.OnNodeLoss = spec.Fence }

func shaped(changes ...func(*spec.StatefulSetSpec)) []func(*spec.StatefulSetSpec) { return changes }

var scenarios = []scenario{
	{
		name: "quorum", replicas: 3, needsQuorum: true, options: shaped(inParallel),
		commands: []source{applies, undos, drains},
		faults:   []source{failingProbes, outages, lostHosts, powerFailures},
	},
	{
		name: "repair", replicas: 3, needsQuorum: true, options: shaped(inParallel),
		commands: []source{applies, undos, restarts, memberDeletions},
		faults:   []source{brokenPrograms, crashLoops, failingProbes},
	},
	{
		name: "min_ready", replicas: 3, options: shaped(withMinReady),
		commands: []source{applies, undos, drains},
		faults:   []source{crashes, powerFailures},
	},
	{
		name: "delays", replicas: 3, needsQuorum: true, sizes: []int{2}, options: shaped(inParallel),
		commands: []source{applies, undos, drains, scales, memberDeletions},
		faults:   []source{lateReports, oldPlans, leaderChanges, failingProbes},
	},
	{
		name: "lifecycle", replicas: 3, sizes: []int{1, 3, 4}, isFresh: true,
		commands: []source{mistakes, scales, setStops, memberStops, setDeletions, releases},
		faults:   []source{failingProbes, partitions, lateReports, oldPlans},
	},
	{
		name: "moves", replicas: 3, needsQuorum: true, sizes: []int{2}, options: shaped(inParallel),
		commands: []source{mistakes, moves, drains, scales, releases},
		faults:   []source{failingProbes, lostHosts, oldPlans},
	},
	{
		name: "no_volumes", replicas: 2, sizes: []int{1, 4}, options: shaped(inParallel, noVolumes, withFence),
		commands: []source{applies, drains, scales, restarts},
		faults:   []source{partitions, lostHosts, lateReports, leaderChanges},
	},
	{
		name: "reloads", replicas: 2, reloads: true,
		commands: []source{applies, undos, reloads, restarts},
		faults:   []source{crashes, outages, lostHosts},
	},
	{
		name: "five_members", replicas: 5, needsQuorum: true, options: shaped(inParallel, unavailable("2")),
		commands: []source{applies, undos, drains},
		faults:   []source{outages, lostHosts},
	},
}

// narrowScenarios have few kinds of events, and their own bounds.
var narrowScenarios = []scenario{
	{
		name: "failed_scale_up", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{3},
		options: shaped(inParallel), most: bounds{3, 1},
		commands: []source{failedScaleUps, acceptedLosses, undos},
		faults:   []source{lateHookFailures, wrongScripts},
	},
	{
		name: "slow_leave", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{2, 3},
		options: shaped(inParallel), most: bounds{3, 0},
		commands: []source{scales, drains, updates},
	},
	{
		name: "skipped_hook", replicas: 3, hooks: []string{spec.HookOnJoin, spec.HookOnLeave}, needsQuorum: true, sizes: []int{3},
		options: shaped(inParallel), most: bounds{3, 0},
		commands: []source{failedScaleUps, acceptedLosses, drains, manualCorrections},
		faults:   []source{lostHosts},
	},
	{
		name: "scale_down", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{2},
		options: shaped(inParallel), most: bounds{2, 1},
		commands: []source{scales, acceptedLosses, updates, mistakes},
		faults:   []source{wrongScripts, lateHookFailures, failingProbes, oldPlans},
	},
	{
		name: "hooks_and_drains", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{2},
		options: shaped(inParallel, withMinReady), most: bounds{2, 1},
		commands: []source{scales, acceptedLosses, mistakes, drains},
		faults:   []source{wrongScripts, lostHosts},
	},
	{
		name: "drained_leaver", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{2}, patchesHosts: true,
		options: shaped(inParallel), most: bounds{2, 1},
		commands: []source{scales, patchJobs},
		faults:   []source{wrongScripts, lateHookFailures},
	},
	{
		name: "after_leave", replicas: 4, hooks: []string{spec.HookAfterLeave}, sizes: []int{3}, most: bounds{2, 1},
		commands: []source{scales, updates},
		faults:   []source{wrongScripts, lateHookFailures},
	},
	{
		name: "cancelled_leave", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{2, 3},
		options: shaped(inParallel), most: bounds{2, 1},
		commands: []source{scales},
		faults:   []source{wrongScripts, lateHookFailures, failingProbes},
	},
	{
		name: "unnoticed_leave", replicas: 3, hooks: allHooks, sizes: []int{2, 3}, most: bounds{2, 1},
		commands: []source{scales},
		faults:   []source{wrongScripts, lateHookFailures},
	},
	{
		name: "added_hooks", replicas: 3, hooks: allHooks, addsLeaveHooks: true, needsQuorum: true, sizes: []int{2},
		options: shaped(inParallel), most: bounds{2, 1},
		commands: []source{resizingUpdates, acceptedLosses, drains},
		faults:   []source{lateHookFailures, failingProbes},
	},
	{
		name: "undone_hooks", replicas: 3, hooks: allHooks, addsLeaveHooks: true, needsQuorum: true, sizes: []int{2},
		options: shaped(inParallel, withAutoRollback), most: bounds{2, 1},
		commands: []source{resizingUpdates, undos},
		faults:   []source{failingProbes, crashLoops},
	},
	{
		name: "added_after_leave", replicas: 4, hooks: []string{spec.HookAfterLeave}, addsLeaveHooks: true, sizes: []int{2}, most: bounds{1, 1},
		commands: []source{resizingUpdates},
		faults:   []source{lateHookFailures, failingProbes},
	},
	{
		name: "on_delete", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{2},
		options: shaped(inParallel), strategy: spec.OnDelete, most: bounds{2, 1},
		commands: []source{resizingUpdates, scales, mistakes},
		faults:   []source{wrongScripts, lateHookFailures},
	},
	{
		name: "on_delete_added_hooks", replicas: 3, hooks: allHooks, addsLeaveHooks: true, needsQuorum: true, sizes: []int{2},
		options: shaped(inParallel), strategy: spec.OnDelete, most: bounds{1, 1},
		commands: []source{resizingUpdates},
		faults:   []source{lateHookFailures, failingProbes},
	},
	{
		name: "recreate", replicas: 3, sizes: []int{1, 4}, options: shaped(inParallel), strategy: spec.Recreate, most: bounds{2, 1},
		commands: []source{resizingUpdates, scales, mistakes, undos},
		faults:   []source{powerFailures, lateReports},
	},
	{
		name: "recreate_with_hooks", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{2, 3},
		options: shaped(inParallel), strategy: spec.Recreate, most: bounds{2, 1},
		commands: []source{resizingUpdates, scales},
		faults:   []source{wrongScripts, powerFailures},
	},
	{
		name: "recreate_added_hooks", replicas: 3, hooks: allHooks, addsLeaveHooks: true, needsQuorum: true, sizes: []int{2},
		options: shaped(inParallel), strategy: spec.Recreate, most: bounds{2, 1},
		commands: []source{resizingUpdates, drains},
		faults:   []source{lateHookFailures},
	},
	{
		name: "undelete", replicas: 3, hooks: allHooks, needsQuorum: true, sizes: []int{1},
		options: shaped(inParallel), most: bounds{3, 1},
		commands: []source{undoableDeletions, scales, drains},
		faults:   []source{lostHosts},
	},
	{
		name: "late_undelete", replicas: 3, hooks: allHooks, needsQuorum: true, options: shaped(inParallel), most: bounds{2, 1},
		commands: []source{undoableDeletions},
		faults:   []source{oldPlans},
	},
	{
		name: "recreated_smaller", replicas: 4, hooks: []string{spec.HookOnJoin, spec.HookOnLeave}, needsQuorum: true,
		options: shaped(inParallel), most: bounds{3, 0},
		commands: []source{undoableDeletions, recreations, drains, confirmations},
	},
	{
		name: "recreated_incomplete", replicas: 3, hooks: allHooks, needsQuorum: true, options: shaped(inParallel), most: bounds{3, 1},
		commands: []source{undoableDeletions, incompleteRecreations},
		faults:   []source{oldPlans, lostHosts},
	},
	{
		name: "early_scale_up", replicas: 3, hooks: allHooks, needsQuorum: true,
		options: shaped(inParallel, onePerNode, unavailable("40%")), most: bounds{3, 0},
		commands: []source{earlyScaleUps, drains, mistakes},
	},
	{
		name: "no_on_join", replicas: 3, hooks: []string{spec.HookOnLeave}, sizes: []int{2, 4}, most: bounds{3, 1},
		commands: []source{scales, drains, confirmations},
		faults:   []source{lateHookFailures, failingProbes},
	},
	{
		name: "two_sets", replicas: 3, hasSecondSet: true, patchesHosts: true, options: shaped(inParallel, asking), most: bounds{3, 1},
		commands: []source{patchJobs},
		faults:   []source{failingProbes, refusals, crashLoops},
	},
	{
		name: "may_stop", replicas: 3, sizes: []int{2}, options: shaped(inParallel, asking), most: bounds{2, 1},
		commands: []source{updates, drains, scales, acceptedLosses},
		faults:   []source{refusals, failingProbes},
	},
	{
		name: "holds", replicas: 3, needsQuorum: true, options: shaped(inParallel, withAutoRollback), most: bounds{2, 1},
		commands: []source{updates, mistakes, canaries, pauses},
		faults:   []source{failingProbes, powerFailures},
	},
}

// bounds is the number of commands and faults in a sequence. All other events are unlimited.
type bounds struct{ commands, faults int }

func TestSearch(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("the search has no concurrency for the race detector to check")
	}
	searchScenarios(t, bounds{commands: 1, faults: 1})
}

func TestLongSearch(t *testing.T) {
	waittest.Long(t)
	searchScenarios(t, bounds{commands: 2, faults: 1})
}

func TestLongSearchOfNarrowScenarios(t *testing.T) {
	waittest.Long(t)
	for _, s := range narrowScenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.search(t, s.most, time.Time{}).report(t, s.most)
		})
	}
}

// These scenarios reach cases that take more events than TestLongSearch has.
func TestLongSearchOfCoincidences(t *testing.T) {
	waittest.Long(t)
	for _, c := range []struct {
		most bounds
		scenario
	}{
		{bounds{2, 2}, scenario{
			name: "a host leaves twice", replicas: 2, options: shaped(inParallel, noVolumes, withFence),
			commands: []source{applies}, faults: []source{partitions},
		}},
		{bounds{1, 2}, scenario{
			name: "a quorum ends before a commit", replicas: 2, needsQuorum: true, options: shaped(inParallel),
			commands: []source{applies, drains}, faults: []source{oldPlans, failingProbes},
		}},
		{bounds{1, 2}, scenario{
			name: "a host is lost during a trial", replicas: 2, reloads: true,
			commands: []source{applies}, faults: []source{outages, lostHosts},
		}},
		{bounds{2, 2}, scenario{
			name: "a host returns during a reload", replicas: 2, reloads: true,
			commands: []source{mistakes, reloads}, faults: []source{crashes, lostHosts},
		}},
		{bounds{3, 1}, scenario{
			name: "a repair has passed before", replicas: 3, needsQuorum: true, options: shaped(inParallel),
			commands: []source{applies, undos}, faults: []source{brokenPrograms},
		}},
		{bounds{3, 1}, scenario{
			name: "a serving member returns during a repair", replicas: 2, options: shaped(inParallel, noVolumes, withFence),
			commands: []source{applies}, faults: []source{partitions},
		}},
		{bounds{2, 1}, scenario{
			name: "a repair has the budget for all members", replicas: 2, needsQuorum: true, options: shaped(inParallel, unavailable("2")),
			commands: []source{applies}, faults: []source{brokenPrograms},
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.search(t, c.most, time.Time{}).report(t, c.most)
		})
	}
}

func searchScenarios(t *testing.T, most bounds) {
	for _, s := range scenarios[:waittest.Seeds(len(scenarios))] {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.search(t, most, time.Time{}).report(t, most)
		})
	}
}

// TestSoakSearch raises the bounds until each scenario has used its share of SUPD_SEARCH_FOR.
func TestSoakSearch(t *testing.T) {
	waittest.Long(t)
	total, err := time.ParseDuration(cmp.Or(os.Getenv("SUPD_SEARCH_FOR"), "30m"))
	if err != nil {
		t.Fatalf("SUPD_SEARCH_FOR: %v", err)
	}

	all := slices.Concat(scenarios, narrowScenarios)
	batches := (len(all)-1)/runtime.GOMAXPROCS(0) + 1
	for _, s := range all {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			deadline := time.Now().Add(total / time.Duration(batches))
			states := map[bounds]int{}
			for depth := 1; ; depth++ {
				for _, most := range []bounds{{depth, depth + 1}, {depth + 1, depth + 1}, {depth + 2, depth}} {
					found := s.search(t, most, deadline)
					if found.report(t, most); !found.isComplete {
						return
					}
					states[most] = found.states
				}

				if states[bounds{depth + 1, depth + 1}] == states[bounds{depth, depth}] {
					t.Log("another command or fault reaches no new state, so the scenario is exhausted")
					return
				}
			}
		})
	}
}

// outcome is the result of one search.
type outcome struct {
	states     int
	isComplete bool
	failed     *world
}

func (o outcome) report(t *testing.T, most bounds) {
	t.Helper()
	if o.failed != nil {
		t.Fatal(o.failed.story())
	}
	t.Logf("%+v: %d states, complete: %v", most, o.states, o.isComplete)
}

// search visits the states breadth first, so the first failure has the shortest sequence. A zero deadline means none.
func (s scenario) search(t *testing.T, most bounds, deadline time.Time) outcome {
	first := s.begin(t)
	first.left = most
	seen, recovers := map[uint64][]bounds{}, map[uint64]bool{}

	for queue := []*world{first}; len(queue) > 0; queue[0], queue = nil, queue[1:] {
		if !deadline.IsZero() && time.Now().After(deadline) {
			return outcome{states: len(seen)}
		}
		for _, w := range queue[0].successors() {
			if w.violation != nil {
				return outcome{failed: w}
			}

			key := w.key()
			hadAsMuchLeft := func(b bounds) bool { return b.commands >= w.left.commands && b.faults >= w.left.faults }
			if slices.ContainsFunc(seen[key], hadAsMuchLeft) {
				continue
			}
			w.checkReport()
			if failed := w.checkRecovery(key, recovers); failed != nil {
				return outcome{failed: failed}
			}
			seen[key] = append(seen[key], w.left)
			queue = append(queue, w)
		}
	}
	return outcome{states: len(seen), isComplete: true}
}

// begin returns the first state. The cluster has a spare node, and the set's history has an older version and a mistake.
func (s scenario) begin(t *testing.T) *world {
	bug := s.bug
	s.bug, s.versions = nil, map[string]version{}
	defer func() { s.bug = bug }()

	w := &world{fixture: *newFixture(t), scenario: &s}
	for host := range s.replicas + 1 {
		w.registerAt(nodeOf(host), state.OwnLevel())
	}
	if s.hasOlderNode {
		w.registerAt(nodeOf(s.replicas), state.LevelWithout(state.DefinedDepartures))
	}
	for ordinal := range s.replicas {
		w.voters[ordinal] = true
	}
	if s.isFresh {
		return w.after(applying(original))
	}

	strategy := s.strategy
	s.strategy = ""
	for _, v := range []version{older, crashing, original} {
		w = w.after(applying(v))
		for range 4 * s.replicas {
			w = w.after(progress(w)[0])
		}
	}
	if strategy != "" {
		s.strategy = strategy
		w = w.after(applying(original))
	}
	if s.hasSecondSet {
		w = w.withSecondSet()
	}
	if w.violation != nil || !w.hasRecovered() {
		t.Fatalf("the set has not started: %v, %s", w.violation, w.waits())
	}
	w.path = nil
	return w
}

func (w *world) successors() (next []*world) {
	add := func(sources []source, left bounds) {
		if left.commands < 0 || left.faults < 0 {
			return
		}
		for _, events := range sources {
			for _, e := range events(w) {
				after := w.recovering
				if after == nil || w.recoveringBy != e.name {
					after = w.after(e)
				}
				after.left = left
				next = append(next, after)
			}
		}
	}
	add([]source{progress, recoveries}, w.left)
	add(w.commands, bounds{w.left.commands - 1, w.left.faults})
	add(w.faults, bounds{w.left.commands, w.left.faults - 1})
	return next
}

// after returns the state after an event and the reactions to it.
func (w *world) after(e event) *world {
	next := *w
	next.recovering = nil
	next.path = &step{before: w.path, event: e.name}
	e.happen(&next)
	next.react()
	next.checkDirectories()
	return &next
}

// step is an event or a planned command, at the end of a sequence.
type step struct {
	before  *step
	event   string
	command state.Command
}

// story describes the violation, and the sequence that has led to it.
func (w *world) story() string {
	var lines []string
	for s := w.path; s != nil; s = s.before {
		if s.command == nil {
			lines = append(lines, s.event)
		} else {
			lines = append(lines, "    supd "+w.describe(s.command))
		}
	}
	slices.Reverse(lines)
	return fmt.Sprintf("want that %s, but %s:\n%s", w.violation.property, w.violation.message, strings.Join(lines, "\n"))
}

func (w *world) describe(c state.Command) string {
	switch c := c.(type) {
	case *state.StartMember:
		return fmt.Sprintf("starts %s with the %s version", w.nameOf(c.Ordinal), w.versionOf(c.Revision))
	case *state.FollowRevision:
		return fmt.Sprintf("reloads %s with the %s version", w.nameOf(c.Ordinal), w.versionOf(c.Revision))
	case *state.StopMember:
		return fmt.Sprintf("stops %s (%s)", w.nameOf(c.Ordinal), c.Why)
	case *state.DropMember:
		return "removes " + w.nameOf(c.Ordinal)
	case *state.AskHook:
		return fmt.Sprintf("requests the %s hook of %s", c.Hook, w.nameOf(c.Ordinal))
	case *state.SetCurrent:
		return "completes the rollout"
	}
	if traits := state.TraitsOf(c); traits.Ordinal != nil && traits.Step != "" {
		return "decides that " + w.nameOf(*traits.Ordinal) + " " + traits.Step
	}
	return "records: " + line(c)
}
