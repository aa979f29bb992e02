package failoversim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// These bugs cost no commit, so only checkSuccessor can notice them.
const (
	ignoreReplicaFaults bug = "a primary is replaced although a replica has a fault too"
	ignoreLoneSuccessor bug = "a working primary is replaced by a successor that cannot commit"
	ignoreRecovery      bug = "a recovering primary is replaced by a successor that cannot commit"
)

// overruled gives each of those bugs the beginning of the objection that it ignores.
var overruled = map[bug]string{ignoreReplicaFaults: "replica ", ignoreLoneSuccessor: "a new primary ", ignoreRecovery: "its server "}

// plantInPlan returns the election that a planner with the world's bug would begin.
func (w *world) plantInPlan() []state.Command {
	objection, planted := overruled[w.bug]
	if !planted {
		return nil
	}
	if a := w.assess(); !strings.HasPrefix(a.WhyKept, objection) || w.now.Before(a.DownSince.Add(a.After)) {
		return nil
	}
	return []state.Command{&state.StartElection{InTerm: w.inTerm(), Cause: state.PrimaryFailed}}
}

// reportDelay is the longest time that the log needs to learn of a fault.
const reportDelay = 3 * time.Second

// checkSuccessor checks a command of the planner against the hosts, and not against their reports. An automatic failover
// must not replace a committing primary unless every replica is fit, or a recovering one unless its successor can commit.
func (w *world) checkSuccessor(c state.Command) {
	h := w.hostOf(w.record().Last)
	if !w.replacesPrimary(c) || h == nil || h.database() == nil || w.now.Sub(w.disturbedAt) < reportDelay {
		return
	}

	primary := h.database()
	commits, unfit := false, ""
	for _, x := range w.record().Replicas {
		replica := w.hostOf(x.Ordinal)
		commits = commits || (w.sourceOf(replica) == primary && primary.accepts(replica.database()))
		if db := replica.database(); db == nil || db.failsProbe || db.failsCommands || replica.firewalled {
			unfit = spec.MemberName(name, x.Ordinal)
		}
	}
	commits = commits && h.commits() && primary.writable && primary.found.Blocked == ""
	successorCommits := len(w.record().Replicas) > 1 || w.set().Spec.Failover.AllowsAsync(w.set().Replicas())

	switch {
	case commits && unfit != "":
		w.violate("a committing primary was replaced, although %s is unfit", unfit)
	case commits && !successorCommits:
		w.violate("a committing primary was replaced by a successor that cannot commit")
	case primary.recovering && h.connected() && !successorCommits && primary.crashes < 2:
		w.violate("a recovering primary was replaced by a successor that cannot commit")
	}
}

// replacesPrimary reports whether c takes the role from the present or last primary without a user's request.
func (w *world) replacesPrimary(c state.Command) bool {
	switch r := w.record(); c := c.(type) {
	case *state.StartElection:
		return c.Cause == state.PrimaryFailed
	case *state.Promote:
		return c.Ordinal != r.Last && r.Cause == state.PrimaryEnded && r.Request == nil
	}
	return false
}

func enableFirewall(_ *world, h *host) { h.firewalled = true }

func breakProbe(_ *world, h *host) {
	if db := h.database(); db != nil {
		db.failsProbe = true
	}
}

// breakSessions makes all new sessions of supd fail, as after a change that the replicas have copied.
func breakSessions(_ *world, h *host) {
	if db := h.database(); db != nil {
		db.failsProbe, db.failsCommands = true, true
	}
}

func stopSupd(_ *world, h *host) {
	h.supdDown = true
	h.forget()
}

// crashSlowly restarts the host's server in place, with a recovery that lasts until the test ends it.
func crashSlowly(w *world, h *host) {
	w.crash(h)
	for i := range h.slots {
		if s := &h.slots[i]; s.db != nil {
			s.db.recovering = true
			s.db.crashes++
			s.record.Restarts, s.record.StartedAt = s.db.crashes, w.now
		}
	}
}

// rebootSlowly is crashSlowly for the whole host.
func rebootSlowly(w *world, h *host) {
	if db := h.database(); db != nil {
		db.recovering = true
	}
	w.powerOff(h)
	h.off = false
}

// lastingWalk applies a few faults to the primary's host and to some others, and gives the planner time to act on each.
func lastingWalk(t *testing.T, seed uint64, b bug) *world {
	t.Helper()
	s := setup{members: 2 + int(seed%3), failover: spec.FailoverSpec{After: new(spec.Duration(5 * time.Second))}}
	s.failover.Synchronous = []string{spec.SyncRequired, spec.SyncPreferred}[seed/3%2]
	w := newWorld(t, seed, b, s)
	w.until(t, "the set is protected", w.protected)

	faults := []func(*world, *host){enableFirewall, breakProbe, breakSessions, stopSupd, crashSlowly, rebootSlowly, (*world).powerOff}
	for range 2 {
		fault, spread := faults[w.rand.IntN(len(faults))], float64(w.rand.IntN(3))/2
		for _, h := range w.hosts {
			if h == w.hostOf(w.record().Last) || w.chance(spread) {
				fault(w, h)
			}
		}
		w.disturbedAt = w.now
		for range 14 {
			w.round(time.Second)
		}
	}
	return w
}

func checkLastingWalks(t *testing.T, from, to uint64) {
	t.Helper()
	for seed := from; seed < to; seed++ {
		w := lastingWalk(t, seed, "")
		if w.failure != "" {
			t.Fatalf("seed %d: %s\n%s", seed, w.failure, w.describe())
		}
		w.endFaults()
		w.disturbedAt = w.now
		w.until(t, "the set has recovered", w.protected)
	}
}

func TestWalksWithLastingFaults(t *testing.T) {
	t.Parallel()
	checkLastingWalks(t, 0, 24)
}

func TestSoakManyWalksWithLastingFaults(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	checkLastingWalks(t, 24, 1000)
}

func TestSoakSimulationFindsWorseSuccessors(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for b := range overruled {
		wantNoticed(t, b, 1000, lastingWalk)
	}
}

// waitLong is wait with fewer rounds.
func (w *world) waitLong(t *testing.T, d time.Duration) {
	t.Helper()
	for end := w.now.Add(d); w.now.Before(end); {
		if w.round(time.Second); w.failure != "" {
			t.Fatalf("%s\n%s", w.failure, w.describe())
		}
	}
}

func (w *world) wantWait(t *testing.T, text string) {
	t.Helper()
	if !slices.ContainsFunc(w.plan().Waits, func(wait plan.Wait) bool { return strings.Contains(wait.Sentence(), text) }) {
		t.Errorf("no wait contains %q: %s", text, w.describe())
	}
}

func TestACommittingPrimaryIsKeptWhileAReplicaSharesItsFault(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		fault    func(*world, *host)
		ordinals []int
		supdDown bool // on the primary's host
		why      string
	}{
		"a firewall on all hosts":         {fault: enableFirewall, ordinals: []int{0, 1, 2}, why: "db-1 cannot be reached at its address"},
		"a firewall on two hosts":         {fault: enableFirewall, ordinals: []int{0, 2}, why: "db-2 cannot be reached at its address"},
		"a probe that fails everywhere":   {fault: breakProbe, ordinals: []int{0, 1, 2}, why: "db-1 fails its readiness probe"},
		"sessions that fail everywhere":   {fault: breakSessions, ordinals: []int{0, 1, 2}, why: "db-1 does not report its position"},
		"such sessions and a silent node": {fault: breakSessions, ordinals: []int{0, 1, 2}, supdDown: true, why: "db-1 does not report its position"},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			w := formed(t, setup{members: 3})
			term := w.record().Term
			for _, ordinal := range c.ordinals {
				c.fault(w, w.hostOf(ordinal))
			}
			w.hostOf(0).supdDown = c.supdDown

			w.waitLong(t, 30*time.Second)
			w.wantWait(t, c.why)
			w.wantNoFailover(t, "")

			// The primary's host is the last to be repaired.
			for _, ordinal := range []int{2, 1, 0} {
				h := w.hostOf(ordinal)
				h.firewalled, h.supdDown = false, false
				h.database().failsProbe, h.database().failsCommands = false, false
				w.waitLong(t, 3*time.Second)
			}
			if w.record().Term != term || len(w.acked) != w.writes {
				t.Errorf("%d of %d writes were acknowledged, want all and no election: %s", len(w.acked), w.writes, w.describe())
			}
		})
	}
}

func TestPlannedWorkSparesACommittingPrimaryWhoseFaultIsShared(t *testing.T) {
	t.Parallel()
	for title, begin := range map[string]func(*testing.T, *world){
		"a drain":   func(t *testing.T, w *world) { w.must(t, &state.DrainNode{Name: w.hostOf(0).name}) },
		"a rollout": func(t *testing.T, w *world) { w.rollOut(t, "/bin/next", false) },
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			w := formed(t, setup{members: 3})
			epoch := w.member(0).Epoch
			for _, h := range w.hosts {
				enableFirewall(w, h)
			}
			w.waitLong(t, 10*time.Second)

			begin(t, w)
			w.waitLong(t, 3*time.Minute)
			if m := w.member(0); m.Epoch != epoch || m.Desired != state.DesiredRun {
				t.Fatalf("the primary was stopped: %s", w.describe())
			}

			for _, h := range w.hosts {
				h.firewalled = false
			}
			w.until(t, "the work continues", func() bool { return w.record().Last != 0 })
		})
	}
}

func TestAPrimaryWhoseReplicasAreFitIsReplacedInTime(t *testing.T) {
	t.Parallel()
	for title, fault := range map[string]func(*world, *host){
		"a firewall": enableFirewall, "a failing probe": breakProbe, "failing sessions": breakSessions, "a slow recovery": crashSlowly,
	} {
		w := formed(t, setup{members: 3})
		fault(w, w.hostOf(0))
		if took := w.until(t, "a replica is promoted", func() bool { return w.record().Last != 0 }); took > 12*time.Second {
			t.Errorf("with %s, the primary was replaced after %s, want at most 12s", title, took)
		}
	}
}

func TestADeadHostIsReplacedInTimeByTheBestThatIsLeft(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		setup   setup
		prepare func(*world)
		want    int
	}{
		"a successor that cannot commit": {setup{members: 2, failover: spec.FailoverSpec{Synchronous: spec.SyncRequired}}, func(*world) {}, 1},
		"one replica behind a firewall":  {setup{members: 3}, func(w *world) { enableFirewall(w, w.hostOf(1)) }, 2},
	} {
		w := formed(t, c.setup)
		c.prepare(w)
		w.powerOff(w.hostOf(0))
		if took := w.until(t, "a replica is promoted", func() bool { return w.record().Last != 0 }); took > 12*time.Second {
			t.Errorf("with %s, the primary was replaced after %s, want at most 12s", title, took)
		}
		w.wantPrimary(t, c.want)
	}
}

// withOneReplica returns a set of three whose first primary has died. Member 1 has replaced it.
func withOneReplica(t *testing.T) *world {
	t.Helper()
	w := formed(t, setup{members: 3})
	w.powerOff(w.hostOf(0))
	w.until(t, "the set is protected again", func() bool { return w.record().Last == 1 && w.record().Protection == state.Protected })
	return w
}

func TestARecoveryIsPreferredToASuccessorThatCannotCommit(t *testing.T) {
	t.Parallel()
	for _, crash := range []func(*world, *host){crashSlowly, rebootSlowly} {
		w := withOneReplica(t)
		crash(w, w.hostOf(1))
		w.waitLong(t, time.Minute)
		w.wantWait(t, "its server is recovering")

		w.diskOf(1).recovering = false
		w.untilWrites(t)
		w.wantPrimary(t, 1)
	}
}

func TestARecoveryThatKeepsStartingOverIsNotAwaited(t *testing.T) {
	t.Parallel()
	w := withOneReplica(t)
	for range 2 {
		crashSlowly(w, w.hostOf(1))
		w.waitLong(t, 30*time.Second)
	}
	w.wantPrimary(t, 2)
}

func TestAUserCanReplaceAPrimaryThatIsKept(t *testing.T) {
	t.Parallel()
	for _, fault := range []func(*world, *host){breakProbe, crashSlowly, rebootSlowly} {
		w := withOneReplica(t)
		fault(w, w.hostOf(1))
		w.waitLong(t, 30*time.Second)
		w.wantWait(t, "anyway, run: supctl failover db")

		if err := w.request(state.PrimaryRequest{}); err != nil {
			t.Fatal(err)
		}
		w.until(t, "the replica is promoted", func() bool { return w.record().Last == 2 })
	}
}

func TestAFormerPrimaryThatNeverFinishesItsStartRejoins(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, "", setup{members: 3})
	w.until(t, "the set is protected", w.protected)
	rebootSlowly(w, w.hostOf(0))
	w.until(t, "a replica is promoted", func() bool { return w.record().Last != 0 })
	w.waitLong(t, time.Minute)

	epoch := w.member(0).Epoch
	crashSlowly(w, w.hostOf(0))
	w.waitLong(t, 10*time.Second)
	if w.member(0).Epoch == epoch {
		t.Errorf("the former primary was not restarted for its rejoin: %s", w.describe())
	}
}
