package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/lease"
	"supd/supervisor/core/plan"
	"supd/supervisor/test/clocktest"
)

// Machine is what is under test: the real functions, or (to prove the checker)
// the same with a bug planted.
type Machine struct {
	Plan  func(v *state.View, now time.Time, f plan.Facts) plan.Plan
	Apply func(v *state.View, index uint64, e state.Entry) (*state.View, state.Result)
	// Resolve answers a name with addresses as the DNS server would; nil: not checked.
	Resolve func(v *state.View, name string) []string
}

// Real is the machine as it ships.
func Real() Machine {
	return Machine{
		Plan:  plan.Make,
		Apply: func(v *state.View, i uint64, e state.Entry) (*state.View, state.Result) { return v.Apply(i, e) },
	}
}

// Timings of the cluster, as the daemon's defaults are.
const (
	heartbeat    = 500 * time.Millisecond
	suspectAfter = lease.SuspectAfter
	silentAfter  = time.Second
	resend       = 2 * time.Second
)

// Planted switches on bugs in the simulated agents, keepers and leaders, to prove that the checker finds them.
type Planted struct {
	ActsOnOldView      bool // agents act on the View that they find on disk
	ReportsFalseFence  bool // agents report the fence that the set asks for, whatever the keeper has
	LeaseFromAnswer    bool // agents count a lease from the answer, not from the request
	StartsBesideStale  bool // agents start members without stopping stale ones first
	HidesRestarts      bool // agents do not report that a member was unready during a restart
	RunsEmptyProbe     bool // agents run a changed probe without its definition
	TrustsUntriedProbe bool // agents count a changed probe as passed before it ran
	KeeperEndsNothing  bool // fenced members outlive the lease
	FenceNeedsKeeper   bool // fenced members end only while a keeper runs
	KeeperRevivesDead  bool // a new keeper restarts members that died while none ran
	LeaderUsesOwnLease bool // leaders ignore that an earlier leader's leases may be longer
	UsesOldConsent     bool // leaders plan with old mayStop answers, and agents report no change
	IgnoresLocks       bool // agents remove a released directory although a process uses it
	TrialEndsByTime    bool // agents run no check at the end of a trial
	SignalsAtOnce      bool // agents signal a process that is still starting
	SkipsHookOfUndo    bool // agents restore earlier files without running the hook
	TrustsHostClocks   bool // nodes take their times from single hosts, as 0.6.0 does
	SkipsSync          bool // agents report a copy as complete without syncing it
}

// World is a whole cluster and its operators. It is not for concurrent use.
type World struct {
	machine Machine
	seed    uint64
	rng     *rand.Rand
	// now is the true time since the world began; clocks of hosts may differ.
	now            time.Duration
	step           int
	faultsOver     bool // no more faults
	planted        Planted
	slow           bool // messages take longer
	noVolumes      bool // sets have no volumes
	simpleRollouts bool // operators neither undo, pause nor ask for autoRollback
	hasMayStop     bool // all sets ask their members before they are stopped
	// faultRate scales how often faults come. commandRate is how often operators send commands.
	faultRate, commandRate float64
	log                    [][]byte
	hosts                  []*host
	lead                   *leader
	terms                  uint64
	net                    []*message
	// late holds old planned commands, which reach the log much later, or twice.
	late []state.Command
	ops  []*operated
	// keep draws snapshots, in a third of the worlds. Each optional feature has its own source, so that it does not
	// change the other walks.
	keep *rand.Rand
	// disks draws disks that go away, in a quarter of the worlds.
	disks *rand.Rand
	// keeperFaults draws keepers that go away and leases that differ, in another quarter.
	keeperFaults *rand.Rand
	// returns draws forgotten hosts that are taken back.
	returns *rand.Rand
	// probing draws changes of liveness probes, in another quarter.
	probing *rand.Rand
	// reloads makes those changes through a file, in half of these worlds.
	reloads bool
	// loaders describes the program of the scenario Mistakes.
	loaders loaderTraits
	// interventions draws stops, starts, undeletes and adoptions, in three of seven worlds.
	interventions *rand.Rand
	// copies draws moves, rebuilds, snapshots and restores, in two of seven worlds.
	copies *rand.Rand
	// forecasts draws the forecasts of moves and their new limits. It is nil unless enableForecasts was called.
	forecasts *rand.Rand
	writes    uint64 // the number of the latest write of any process
	// artifacts draws the outcomes of downloads. It is nil unless EnableArtifacts was called.
	artifacts *rand.Rand
	// backups is nil unless EnableBackups was called.
	backups *backupWorld
	// secrets is nil unless EnableSecrets was called.
	secrets *rand.Rand
	saved   []*saved          // snapshots that operators keep
	asked   map[string]*saved // those that were to be restored, by the incarnation
	uids    int
	check   *checker
	trace   trace
	waits   []plan.Wait
	booted  bool

	retainedMoves *rand.Rand        // see enableRetainedMoves
	clocks        *clocktest.Clocks // see enableClocks
}

// birth is the wall clock's time when the world begins.
var birth = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// NewWorld makes a cluster of one to five hosts.
func NewWorld(seed uint64, m Machine) *World {
	w := &World{
		machine: m,
		seed:    seed,
		rng:     rand.New(rand.NewPCG(seed, 0x5bd1e995)),
		asked:   map[string]*saved{},
		keep:    rand.New(rand.NewPCG(seed, 1)),
		returns: rand.New(rand.NewPCG(seed, 4)),
	}

	if seed%4 == 3 {
		w.disks = rand.New(rand.NewPCG(seed, 2))
	}
	if seed%4 == 1 {
		w.enableKeeperFaults()
	}
	if seed%4 == 2 {
		w.enableProbeChanges()
		w.reloads = seed%8 == 6
	}
	if seed%7 < 3 {
		w.enableInterventions()
	}
	if seed%7 == 2 || seed%7 == 3 {
		w.enableCopies()
	}
	if seed%7 == 3 {
		w.enableRetainedMoves()
	}

	w.check = newChecker(w)
	w.faultRate = []float64{0.1, 0.5, 1, 1, 2}[w.rng.IntN(5)]
	w.commandRate = []float64{0.05, 0.12, 0.25}[w.rng.IntN(3)]
	n := []int{1, 3, 3, 3, 5}[w.rng.IntN(5)]
	for i := range n {
		w.hosts = append(w.hosts, newHost(w, fmt.Sprintf("n%d", i+1)))
	}
	for i := range 3 {
		w.ops = append(w.ops, &operated{name: string(rune('a' + i)), hooked: (seed+uint64(i))%5 < 2})
	}
	return w
}

// chance is true with probability p.
func (w *World) chance(p float64) bool { return w.rng.Float64() < p }

// among returns a duration between lo and hi.
func (w *World) among(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(w.rng.Int64N(int64(hi-lo)+1))
}

func (w *World) uid(prefix string) string {
	w.uids++
	return fmt.Sprintf("%s%06d", prefix, w.uids)
}

func (w *World) say(format string, args ...any) { w.trace.add(w, format, args...) }

// Walk runs steps with faults, then runs without faults until the cluster is in the desired state, and then checks
// that nothing changes any more. It returns the first violation, or nil.
func (w *World) Walk(steps int) *Violation {
	if w.copies != nil && !w.populate() {
		return w.check.broken
	}
	for range steps {
		w.turn()
		if v := w.check.broken; v != nil {
			return v
		}
	}

	w.endFaults()
	// Commands that are still in flight when the faults end also change the desired state.
	const jumpAt = recoveryRounds / 3
	var beforeJump time.Time
	least := settling
	for round := 0; round < least || !w.check.arrived(); round++ {
		w.turn()
		switch {
		case round == jumpAt:
			beforeJump = w.check.logNow
			w.now += 2 * time.Hour // what was released is now gone, and so is every lease
			if w.clocks != nil {
				w.now += 2 * state.StepHold
			}
			least = round + settling
		case round == 2*jumpAt: // the end of the leases was one more fault
			w.repeatBackups(beforeJump)
		case round%40 == 10:
			w.repair()
		}
		if v := w.check.broken; v != nil {
			return v
		}
		if round > recoveryRounds {
			w.check.fail("S7", "the desired state is not reached %d rounds after the last fault: %s", round, w.check.missing())
			return w.check.broken
		}
	}

	w.idleTurns()
	return w.check.broken
}

const settling = 8

// recoveryRounds bounds recovery: a round is 250 ms of the world's time.
const recoveryRounds = 1200

// idleTurns checks that without faults and commands nothing happens, across elections and restarts of daemons (S6,
// S13).
func (w *World) idleTurns() {
	for range 12 {
		w.turn() // what was reached may still be noted (formed, rolled out)
	}
	w.check.expectIdle()
	for i := range len(w.hosts) + 2 {
		if i < len(w.hosts) {
			w.killDaemon(w.hosts[i])
			w.startDaemon(w.hosts[i])
		} else {
			w.depose("an election")
		}
		for range 5 {
			w.turn()
		}
	}
	for range 50 { // longer than a lease
		w.turn()
		if w.check.broken != nil {
			return
		}
	}
}

// turn advances the time, and lets every part of the world take a step.
func (w *World) turn() {
	w.step++
	if w.faultsOver {
		w.now += 250 * time.Millisecond
	} else {
		w.now += w.among(10*time.Millisecond, 400*time.Millisecond)
		if w.chance(0.02) {
			w.now += w.among(time.Second, 20*time.Second)
		}
		w.fault()
		if w.chance(w.commandRate) {
			w.operate()
		}
		w.snapshots()
		w.intervene()
		w.requestBackup()
		w.requestCopies()
		w.changeDowntimes()
		w.changeSecrets()
		w.manageImages()
	}

	for _, h := range w.hosts {
		h.tickProcesses()
	}
	w.deliver()
	w.elect()
	w.commit()
	for _, h := range w.hosts {
		h.follow()
		if w.faultsOver || w.chance(0.7) {
			h.tickAgent()
		}
	}
	if w.faultsOver || w.chance(0.6) {
		w.tickLeader()
	}
	w.check.everyTurn()
}
