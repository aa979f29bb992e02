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
	followUnlisted bug = "a member replicates before it is listed"
	stayProtected  bug = "a promotion leaves the set Protected"
	silentLeave    bug = "a replica leaves the list and the set stays Protected"
	silentRestart  bug = "a volatile replica restarts and the set stays Protected"
	earlyMark      bug = "the mark is read before synchronous commit is on"
	earlyAsync     bug = "the primary stops waiting before the log says Async"
	emptyPrimary   bug = "the last primary is promoted on a new directory"
)

var bugs = []bug{
	noDetach, forgetDetach, forgetSync, oneMissing, anyCandidate, noRejoin, staleRejoin, followUnlisted, stayProtected, silentLeave,
	silentRestart, earlyMark, earlyAsync, emptyPrimary,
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
	case *state.SetReplication:
		if r := w.record(); w.bug == silentLeave && c.Unlist != nil {
			r.Protection = was.Protection
		}
	case *state.StartMember:
		if d := w.diskOf(c.Ordinal); w.bug == emptyPrimary && d != nil && c.Ordinal == was.Last && was.Primary == nil {
			d.data, d.durable = nil, 0
		}
	}
}

// move is one kind of step of a walk. It gets a random ordinal and a random host, which is usually that ordinal's.
type move struct {
	weight float64
	// rough moves can leave a set that needs an operator.
	rough bool
	do    func(w *world, h *host, ordinal int)
}

var moves = []move{
	{10, false, func(w *world, h *host, _ int) { w.write(h) }},
	{10, false, func(w *world, h *host, _ int) { w.replicate(h, w.rand.IntN(4)) }},
	{30, false, func(w *world, h *host, _ int) {
		w.act(h, len(w.views)-1-w.rand.IntN(2)*w.rand.IntN(len(w.views)-h.view))
	}},
	{16, false, func(w *world, h *host, _ int) { w.report(h) }},
	{6, false, func(w *world, _ *host, _ int) { w.lead() }},
	{5, false, func(w *world, _ *host, _ int) { w.pass(time.Duration(w.rand.IntN(1500)) * time.Millisecond) }},
	{1, false, func(w *world, _ *host, _ int) { w.round(200 * time.Millisecond) }},

	// Faults.
	{0.8, false, func(w *world, h *host, _ int) { w.crash(h) }},
	{0.1, false, func(w *world, h *host, _ int) { w.powerOff(h) }},
	{0.1, false, func(_ *world, h *host, _ int) { h.cut = true }},
	{0.4, false, func(_ *world, h *host, _ int) { h.supdDown = true; h.forget() }},
	{2, false, func(_ *world, h *host, _ int) { h.off, h.cut, h.supdDown = false, false, false }},
	{2, false, (*world).overtakeRejoin},

	// A leader that proposes anything at any time.
	{0.5, false, func(w *world, _ *host, _ int) {
		w.attempt(&state.StartElection{InTerm: w.inTerm(), Cause: state.Requested})
	}},
	{4, false, func(w *world, _ *host, ordinal int) {
		if m := w.member(ordinal); m != nil && (ordinal != w.record().Last || w.chance(0.2)) {
			w.attempt(&state.Promote{InTerm: w.inTerm(), Ordinal: ordinal, IfEpoch: m.Epoch})
		}
	}},
	{2, false, func(w *world, _ *host, ordinal int) {
		w.attempt(&state.SetReplication{InTerm: w.inTerm(), Unlist: &ordinal})
	}},
	{0.2, false, func(w *world, _ *host, _ int) {
		w.attempt(&state.SetReplication{InTerm: w.inTerm(), Protection: state.Async})
	}},
	{2, false, func(w *world, _ *host, _ int) {
		w.attempt(&state.SetReplication{InTerm: w.inTerm(), Protection: state.CatchingUp})
	}},

	// Operators.
	{0.5, false, func(w *world, _ *host, ordinal int) {
		w.attempt(&state.DeleteMember{Namespace: ns, Set: name, Ordinal: ordinal})
	}},
	{0.05, false, func(w *world, _ *host, _ int) { w.attempt(&state.Restart{Namespace: ns, Set: name}) }},
	{0.1, false, func(w *world, _ *host, ordinal int) {
		w.attempt(&state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{To: &ordinal, Switchover: w.chance(0.5)}})
	}},
	{0.1, false, func(w *world, h *host, _ int) { w.attempt(&state.DrainNode{Name: h.name}) }},
	{1, false, func(w *world, h *host, _ int) { w.attempt(&state.CordonNode{Name: h.name}) }},
	{0.1, true, func(w *world, _ *host, _ int) {
		w.attempt(&state.ScaleSet{Namespace: ns, Name: name, Replicas: 1 + w.rand.IntN(w.size)})
	}},
	{0.05, true, func(w *world, _ *host, ordinal int) {
		if d := w.diskOf(ordinal); d != nil {
			d.broken = true
		}
	}},
	{0.5, true, func(w *world, _ *host, ordinal int) {
		if h := w.hostOf(ordinal); h != nil && h.off {
			w.attempt(&state.AbandonVolume{Namespace: ns, Name: spec.VolumeName("data", name, ordinal)})
		}
	}},
	{0.05, true, func(w *world, _ *host, _ int) { w.recoverLog() }},
	{0.05, true, func(_ *world, h *host, _ int) {
		if db := h.database(); db != nil && db.source != "" {
			db.found.Broken = "error"
		}
	}},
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

// walk returns the world after a random walk, or after its first violation. Every fourth walk is rough.
func walk(t *testing.T, seed uint64, b bug) (w *world, rough bool) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 2))
	s := setup{members: []int{1, 2, 2, 3, 3, 3, 3, 3, 4, 5}[r.IntN(10)], volatile: r.IntN(5) < 2}
	s.failover.Synchronous = []string{"", spec.SyncRequired, spec.SyncPreferred}[r.IntN(3)]
	w, rough = newWorld(t, seed, b, s), seed%4 == 0
	for i := 0; i < 100 && !w.protected(); i++ {
		w.round(200 * time.Millisecond)
	}
	allowed := slices.DeleteFunc(slices.Clone(moves), func(m move) bool { return m.rough && !rough })
	total := 0.0
	for _, m := range allowed {
		total += m.weight
	}
	for i := 0; i < 2000 && w.failure == ""; i++ {
		ordinal, h := r.IntN(w.size), w.hosts[r.IntN(len(w.hosts))]
		if own := w.hostOf(ordinal); own != nil && r.IntN(10) > 0 {
			h = own
		}
		left := r.Float64() * total
		for _, m := range allowed {
			if left -= m.weight; left < 0 {
				m.do(w, h, ordinal)
				break
			}
		}
	}
	return w, rough
}

// checkWalks also checks that the set recovers without an operator, once the faults of an ordinary walk have ended.
func checkWalks(t *testing.T, from, to uint64) {
	t.Helper()
	failovers, acked := 0, 0
	for seed := from; seed < to; seed++ {
		w, rough := walk(t, seed, "")
		for _, h := range w.hosts {
			h.off, h.cut, h.supdDown = false, false, false
			w.attempt(&state.CordonNode{Name: h.name})
		}
		for i := 0; i < 300 && !rough && (i < 3 || !w.protected()); i++ {
			w.round(time.Second)
		}
		if w.failure != "" {
			t.Errorf("seed %d: %s", seed, w.failure)
		} else if !rough && !w.protected() {
			t.Errorf("seed %d: the set did not recover: %s", seed, w.describe())
		}
		failovers, acked = failovers+w.failovers, acked+len(w.acked)
	}
	if t.Logf("%d failovers, %d acknowledged writes", failovers, acked); failovers == 0 || acked == 0 {
		t.Error("the walks no longer reach what they are to check")
	}
}

func TestWalks(t *testing.T) {
	t.Parallel()
	checkWalks(t, 0, 16)
}

func TestSoakManyWalks(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	checkWalks(t, 16, 400)
}

func TestSoakSimulationFindsPlants(t *testing.T) {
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
