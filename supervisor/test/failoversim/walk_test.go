package failoversim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// bug is a safeguard that a walk leaves out.
type bug string

const (
	noDetach       bug = "a replica reports its position but keeps replicating"
	forgetDetach   bug = "a restart in place reconnects a detached replica"
	forgetSync     bug = "a restart in place turns synchronous commit off"
	oneMissing     bug = "an election does without one replica"
	anyCandidate   bug = "the highest position need not win"
	noRejoin       bug = "a former primary is listed without being rewound"
	staleRejoin    bug = "a rejoin from an earlier term counts"
	forgetFinal    bug = "a stopped primary's final position is not reported"
	followUnlisted bug = "a member replicates before it is listed"
	stayProtected  bug = "a promotion leaves the set Protected"
	silentLeave    bug = "a replica leaves the list and the set stays Protected"
	silentRestart  bug = "a volatile replica restarts and the set stays Protected"
	earlyMark      bug = "the mark is read before synchronous commit is on"
	earlyAsync     bug = "the primary stops waiting before the log says Async"
	emptyPrimary   bug = "the last primary is promoted on a new directory"
	forgetReceived bug = "a replica that has discarded its backlog reports the lower position"
	compareApplied bug = "an election compares the applied positions"
	followEarly    bug = "the replicas follow a primary whose promotion can still be reverted"
	forgetUnsaved  bug = "a primary that has not saved its data keeps its role after a restart"
	forgetShutdown bug = "the log forgets that a host is shutting down"

	unlistEarly      bug = "an excluded replica leaves the list before the primary has confirmed"
	promotionForgets bug = "a promotion forgets the exclusions"
	keepOldMark      bug = "an excluded replica leaves the list and the set is Protected without a new mark"
	restartReadmits  bug = "a restart in place forgets the exclusions"

	forwardDirectly  bug = "a node forwards to the member of another node"
	forwardToRetired bug = "a node keeps forwarding to a member that starts in another role"
)

var bugs = []bug{
	noDetach, forgetDetach, forgetSync, oneMissing, anyCandidate, noRejoin, staleRejoin, followUnlisted, stayProtected, silentLeave, forgetFinal,
	silentRestart, earlyMark, earlyAsync, emptyPrimary, forgetReceived, compareApplied, followEarly, forgetUnsaved, forwardDirectly, forwardToRetired,
	forgetShutdown,
}

// plantInLog changes the record that c has just written, as a bug in Apply would. No other View has that record yet.
func (w *world) plantInLog(c state.Command, was *state.Replication) {
	switch c := c.(type) {
	case *state.StartElection:
		if r := w.record(); w.bug == oneMissing && len(r.Replicas) > 1 {
			r.Replicas = r.Replicas[1:]
		}
	case *state.Promote:
		if r := w.record(); w.bug == stayProtected {
			r.Protection = was.Protection
		}
		if w.bug == followEarly {
			w.record().Primary.Tentative = false
		}
		if w.bug == promotionForgets {
			w.record().Excluded = nil
		}
	case *state.Report:
		if w.bug == forgetUnsaved {
			w.record().Unsaved = false
		}
		if r := w.record(); w.bug == keepOldMark && listedExclusions(r) < listedExclusions(was) {
			r.Protection, r.Mark = was.Protection, was.Mark
		}
	case *state.SetReplication:
		if r := w.record(); w.bug == silentLeave && c.Unlist != nil {
			r.Protection = was.Protection
		}
		if r := w.record(); w.bug == unlistEarly && c.Exclude != nil {
			r.Replicas = slices.DeleteFunc(slices.Clone(r.Replicas), func(x state.Replica) bool { return x.Ordinal == *c.Exclude })
		}
	case *state.RegisterNode:
		if w.bug == forgetShutdown {
			w.view().Node(c.Node.Name).ShutdownAt = time.Time{}
		}
	case *state.StartMember:
		if d := w.diskOf(c.Ordinal); w.bug == emptyPrimary && d != nil && c.Ordinal == was.Last && was.Primary == nil {
			d.data, d.durable = nil, 0
		}
	}
}

// severity selects the moves of a walk. Every walk has the mild ones. The others can leave a set that needs an operator.
type severity int

const (
	mild severity = iota
	rough
	// lossy moves make a primary lose data. Rough moves would erase the log's record of that.
	lossy
)

// move is one kind of step of a walk. It gets a random ordinal and a random host, which is usually that ordinal's.
type move struct {
	weight   float64
	severity severity
	do       func(w *world, h *host, ordinal int)
}

var moves = []move{
	{10, mild, func(w *world, h *host, _ int) { w.write(h) }},
	{10, mild, func(w *world, h *host, _ int) { w.replicate(h, w.rand.IntN(4)) }},
	{30, mild, func(w *world, h *host, _ int) {
		w.act(h, len(w.views)-1-w.rand.IntN(2)*w.rand.IntN(len(w.views)-h.view))
	}},
	{16, mild, func(w *world, h *host, _ int) { w.report(h) }},
	{6, mild, func(w *world, _ *host, _ int) { w.lead() }},
	{5, mild, func(w *world, _ *host, _ int) { w.pass(time.Duration(w.rand.IntN(1500)) * time.Millisecond) }},
	{1, mild, func(w *world, _ *host, _ int) { w.round(200 * time.Millisecond) }},

	// Faults.
	{0.8, mild, func(w *world, h *host, _ int) { w.crash(h) }},
	{0.1, mild, func(w *world, h *host, _ int) { w.powerOff(h) }},
	{0.1, mild, func(_ *world, h *host, _ int) { h.cut = true }},
	{0.4, mild, func(_ *world, h *host, _ int) { h.supdDown = true; h.forget() }},
	{2, mild, func(_ *world, h *host, _ int) { h.off, h.cut, h.supdDown = false, false, false }},
	{2, mild, (*world).overtakeRejoin},

	// Faults of the database.
	{0.3, mild, func(w *world, h *host, _ int) { hangs[hangNames[w.rand.IntN(len(hangNames))]](w, h) }},
	{1.5, mild, func(_ *world, h *host, _ int) { h.endHangs() }},
	{0.5, mild, onDatabase(func(_ *world, db *database) {
		if !db.writable {
			db.stall()
		}
	})},
	{0.3, mild, onDatabase((*world).discardBacklog)},
	{0.3, mild, onDatabase(func(_ *world, db *database) { db.failsPromote = true })},
	{0.1, mild, onDatabase(func(_ *world, db *database) { db.found.Refusing = "connections" })},
	{1.5, mild, onDatabase(func(_ *world, db *database) { db.stalled, db.failsPromote, db.found.Refusing = false, false, "" })},
	{0.2, lossy, onDatabase(func(_ *world, db *database) { db.found.Unsaved = db.writable })},

	// A leader that proposes anything at any time.
	{0.5, mild, func(w *world, _ *host, _ int) {
		w.attempt(&state.StartElection{InTerm: w.inTerm(), Cause: state.PromotionFailed})
	}},
	{0.5, mild, func(w *world, _ *host, _ int) {
		w.attempt(&state.StartElection{InTerm: w.inTerm(), Cause: state.Requested})
	}},
	{4, mild, func(w *world, _ *host, ordinal int) {
		if m := w.member(ordinal); m != nil && (ordinal != w.record().Last || w.chance(0.2)) {
			w.attempt(&state.Promote{InTerm: w.inTerm(), Ordinal: ordinal, IfEpoch: m.Epoch})
		}
	}},
	{2, mild, func(w *world, _ *host, ordinal int) {
		w.attempt(&state.SetReplication{InTerm: w.inTerm(), Unlist: &ordinal})
	}},
	{0.2, mild, func(w *world, _ *host, ordinal int) {
		w.attempt(&state.SetReplication{InTerm: w.inTerm(), Exclude: &ordinal})
	}},
	{0.2, mild, func(w *world, _ *host, _ int) {
		w.attempt(&state.SetReplication{InTerm: w.inTerm(), Protection: state.Async})
	}},
	{2, mild, func(w *world, _ *host, _ int) {
		w.attempt(&state.SetReplication{InTerm: w.inTerm(), Protection: state.CatchingUp})
	}},

	// Operators.
	{0.5, mild, func(w *world, h *host, _ int) {
		if h.connected() && w.view().Node(h.name).Level != state.OwnLevel() {
			w.attempt(h.registration(state.OwnLevel()))
			w.outdated = !w.view().Supports(state.ReplicaExclusion)
		}
	}},
	{0.5, mild, func(w *world, _ *host, ordinal int) {
		w.attempt(&state.DeleteMember{Namespace: ns, Set: name, Ordinal: ordinal})
	}},
	{0.05, mild, func(w *world, _ *host, _ int) { w.attempt(&state.Restart{Namespace: ns, Set: name}) }},
	{0.1, mild, func(w *world, _ *host, ordinal int) {
		w.attempt(&state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{To: &ordinal, Switchover: w.chance(0.5)}})
	}},
	{0.2, mild, func(w *world, h *host, _ int) { w.announceShutdown(h) }},
	{0.02, mild, func(w *world, _ *host, _ int) {
		for _, h := range w.hosts {
			w.announceShutdown(h)
		}
	}},
	{0.1, mild, func(w *world, h *host, _ int) { w.attempt(&state.DrainNode{Name: h.name}) }},
	{1, mild, func(w *world, h *host, _ int) { w.attempt(&state.CordonNode{Name: h.name}) }},
	{0.1, rough, func(w *world, _ *host, _ int) {
		w.attempt(&state.ScaleSet{Namespace: ns, Name: name, Replicas: 1 + w.rand.IntN(w.size)})
	}},
	{0.05, rough, func(w *world, _ *host, ordinal int) {
		if d := w.diskOf(ordinal); d != nil {
			d.broken = true
		}
	}},
	{0.5, rough, func(w *world, _ *host, ordinal int) {
		if h := w.hostOf(ordinal); h != nil && h.off {
			w.attempt(&state.AbandonVolume{Namespace: ns, Name: spec.VolumeName("data", name, ordinal)})
		}
	}},
	{0.05, rough, func(w *world, _ *host, _ int) { w.recoverLog() }},
	{0.05, rough, func(_ *world, h *host, _ int) {
		if db := h.database(); db != nil && db.source != "" {
			db.found.Broken = "error"
		}
	}},
}

// onDatabase returns a step that applies to the host's database, if one is running.
func onDatabase(do func(*world, *database)) func(*world, *host, int) {
	return func(w *world, h *host, _ int) {
		if db := h.database(); db != nil {
			do(w, db)
		}
	}
}

// overtakeRejoin lets a member copy a write that no replica has, and holds an election before the member can report.
// Single steps almost never form that sequence.
func (w *world) overtakeRejoin(h *host, ordinal int) {
	m, primary := w.member(ordinal), w.hostOf(w.record().Last)
	if m == nil || primary == nil || m.Node != h.name || w.view().DutyOf(w.set(), m).Standing != state.MustRejoin {
		return
	}
	w.write(primary)
	w.act(h, len(w.views)-1)
	h.cut = true
	w.attempt(&state.StartElection{InTerm: w.inTerm(), Cause: state.Requested})
	for range 10 {
		w.round(tick)
	}
}

func (w *world) request(r state.PrimaryRequest) *spec.Error {
	return w.propose(&state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: r})
}

// walk returns the world after a random walk, or after its first violation.
func walk(t *testing.T, seed uint64, b bug) (*world, severity) {
	t.Helper()
	r, lags := rand.New(rand.NewPCG(seed, 2)), rand.New(rand.NewPCG(seed, 3))
	s := setup{members: []int{1, 2, 2, 3, 3, 3, 3, 3, 4, 5}[r.IntN(10)], volatile: r.IntN(5) < 2}
	s.failover.Synchronous = []string{"", spec.SyncRequired, spec.SyncPreferred}[r.IntN(3)]
	s.oldNodes = r.IntN(6) == 0 || b == stayProtected // the floor makes that bug harmless
	if s.volatile && seed%2 == 1 && (b == "" || b == forgetFinal) {
		s.history = "like that of Redis"
	}

	w := newWorld(t, seed, b, s)
	kind := []severity{rough, mild, mild, lossy, rough, mild, mild, mild}[seed%8]
	for i := 0; i < 100 && !w.protected(); i++ {
		w.round(200 * time.Millisecond)
	}
	if seed%3 == 2 && b == "" {
		w.enableClocks(seed)
	}
	allowed := slices.DeleteFunc(slices.Clone(moves), func(m move) bool { return m.severity != mild && m.severity != kind })
	total := 0.0
	for _, m := range allowed {
		total += m.weight
	}
	for i := 0; i < 2000 && w.failure == ""; i++ {
		if i%100 == 0 {
			w.hosts[lags.IntN(len(w.hosts))].rulesLag = lags.IntN(2) == 0
		}
		ordinal, h := r.IntN(w.size), w.hosts[r.IntN(len(w.hosts))]
		if own := w.hostOf(ordinal); own != nil && r.IntN(10) > 0 {
			h = own
		}
		if w.clocks != nil && i%100 == 50 {
			w.stepClock(h)
		}
		left := r.Float64() * total
		for _, m := range allowed {
			if left -= m.weight; left < 0 {
				w.disturbedAt = w.now.Add(time.Hour) // until the move has ended
				m.do(w, h, ordinal)
				w.disturbedAt = w.now
				break
			}
		}
	}
	return w, kind
}

// endFaults repairs everything that the mild moves have broken, except for lost data.
func (w *world) endFaults() {
	for _, d := range w.disks {
		d.failsPromote, d.recovering = false, false
	}
	for _, h := range w.hosts {
		h.off, h.cut, h.supdDown, h.firewalled = false, false, false, false
		h.shutdownAt = time.Time{}
		h.endHangs()
		w.attempt(&state.CordonNode{Name: h.name})
		if db := h.database(); db != nil {
			db.stalled, db.found.Refusing = false, ""
			db.failsProbe, db.failsCommands = false, false
		}
	}
}

// checkWalks also checks that the set recovers without an operator, once the faults of a mild walk have ended.
func checkWalks(t *testing.T, from, to uint64) {
	t.Helper()
	failovers, acked := 0, 0
	for seed := from; seed < to; seed++ {
		w, kind := walk(t, seed, "")
		w.endFaults()
		for i := 0; i < 300 && kind == mild && (i < 3 || !w.protected()); i++ {
			w.round(time.Second)
		}
		if w.failure != "" {
			t.Errorf("seed %d: %s", seed, w.failure)
		} else if kind == mild && !w.protected() {
			t.Errorf("seed %d: the set did not recover: %s", seed, w.describe())
		}
		failovers, acked = failovers+w.failovers, acked+len(w.acked)
	}
	if t.Logf("%d failovers, %d acknowledged writes", failovers, acked); failovers == 0 || acked == 0 {
		t.Error("the walks had no failover or no acknowledged write, want both")
	}
}

func TestWalks(t *testing.T) {
	t.Parallel()
	checkWalks(t, 0, uint64(waittest.Rounds(6, 16)))
}

func TestSoakManyWalks(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	checkWalks(t, 16, 400)
}

func TestSoakSimulationFindsMutations(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for _, b := range bugs {
		t.Run(string(b), func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(20000) {
				if w, _ := walk(t, seed, b); w.failure != "" {
					t.Logf("seed %d: %s", seed, w.failure)
					return
				}
			}
			t.Error("no walk noticed the bug")
		})
	}
}
