package failoversim

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func (w *world) assess(voters ...string) state.Assessment {
	return w.view().Assess(w.set(), state.Circumstances{Now: w.clusterTime(), Voters: voters})
}

func TestTheAssessmentFollowsTheReports(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		ordinals            []int
		found               state.Findings
		protected, possible bool
		writes              state.WriteVerdict
		cause               string
	}{
		{nil, state.Findings{}, true, true, state.WritesYes, ""},
		{[]int{0}, state.Findings{Notice: "slots"}, true, true, state.WritesYes, ""},
		{[]int{0}, state.Findings{Weakened: "synchronous_standby_names"}, false, false, state.WritesYes, ""},
		{[]int{0}, state.Findings{Blocked: "disk"}, true, true, state.WritesNo, "disk"},
		{[]int{0}, state.Findings{Blocked: "read-only"}, true, true, state.WritesNo, "read-only"},
		{[]int{0}, state.Findings{Role: spec.RoleReplica}, true, true, state.WritesNo, state.CauseDemoted},
		{[]int{0}, state.Findings{Refusing: "password"}, false, true, state.WritesUnknown, "password"},
		{[]int{1}, state.Findings{Refusing: "connections"}, true, false, state.WritesYes, ""},
		{[]int{1}, state.Findings{Role: spec.RolePrimary}, true, false, state.WritesYes, ""},
		{[]int{1}, state.Findings{Broken: "error-1950"}, true, false, state.WritesYes, ""},
		{[]int{1, 2}, state.Findings{Broken: "error-1950"}, false, false, state.WritesNo, state.CauseReplicas},
		{[]int{1, 2}, state.Findings{Unsaved: true}, false, false, state.WritesNo, state.CauseReplicas},
	} {
		w := formed(t, setup{members: 3})
		for _, ordinal := range c.ordinals {
			w.hostOf(ordinal).database().found = c.found
		}
		w.wait(t, 3*time.Second)

		got := w.assess()
		if got.Protected() != c.protected || got.Possible() != c.possible || got.Writes.Accepted != c.writes || got.Writes.Cause != c.cause {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}
}

func TestAFailoverNeedsASecondStreamingReplica(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(2).database().source = ""
	w.wait(t, 3*time.Second)

	w.wantNoFailover(t, "only db-1 is streaming")
}

func TestAForcedFailoverWaitsUntilThePrimarysNodeIsLost(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.powerOff(w.hostOf(0))
	w.wait(t, 3*time.Second)

	if err := w.request(state.PrimaryRequest{To: new(2), AcceptDataLoss: true}); err == nil || !strings.Contains(err.Message, "marked Lost") {
		t.Errorf("got %v, want the advice to wait", err)
	}
}

func TestAFailoverNeedsAQuorumWithoutThePrimarysHost(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	primary, replica, spare := w.hostOf(0), w.hostOf(1), w.hosts[3]
	if got := w.assess(primary.name, replica.name, spare.name); !got.Possible() {
		t.Errorf("with three voters, no failover is possible: %s", got.WhyNoFailover)
	}

	w.powerOff(spare)
	w.wait(t, 3*time.Second)
	for _, voters := range [][]string{{primary.name, replica.name, spare.name}, {primary.name}} {
		if got := w.assess(voters...); !got.OnlyHostLoss || !strings.Contains(got.WhyNoFailover, "quorum") {
			t.Errorf("with the voters %v, got %+v, want a missing quorum", voters, got)
		}
	}
}

func TestAPrimaryThatRefusesSessionsIsKept(t *testing.T) {
	t.Parallel()
	for _, ordinals := range [][]int{{0}, {0, 1, 2}} {
		w := formed(t, setup{members: 3})
		term, newest := w.record().Term, w.view().Cluster.Epoch
		for _, ordinal := range ordinals {
			w.hostOf(ordinal).database().found.Refusing = "connections"
		}

		w.wait(t, 2*time.Minute)
		if w.record().Term != term || w.view().Cluster.Epoch != newest || !w.acked[w.writes] {
			t.Errorf("members %v refused sessions, and that interrupted the set: %s", ordinals, w.describe())
		}
	}
}

func TestAWorkingPrimaryIsStoppedOnlyForASuccessor(t *testing.T) {
	t.Parallel()
	for cause, hinder := range map[string]func(*database){
		"behind in applying":   (*database).stall,
		"refuses new sessions": func(db *database) { db.found.Refusing = "password" },
	} {
		w := formed(t, setup{members: 3})
		primary := w.hostOf(0).database()
		hinder(w.hostOf(1).database())
		hinder(w.hostOf(2).database())
		w.wait(t, time.Minute)

		w.must(t, &state.DrainNode{Name: w.hostOf(0).name})
		w.wait(t, 30*time.Second)
		if why := w.assess().WhyNoSuccessor; w.hostOf(0).database() != primary || !strings.Contains(why, cause) {
			t.Fatalf("got the objection %q, want %q and a running primary: %s", why, cause, w.describe())
		}
		if why := w.assess().WhyNoFailover; !strings.Contains(why, cause) {
			t.Errorf("got %q as the obstacle to a failover, want %q", why, cause)
		}

		for _, ordinal := range []int{1, 2} {
			db := w.hostOf(ordinal).database()
			db.stalled, db.found.Refusing = false, ""
		}
		w.until(t, "a replica has taken over", func() bool { return w.record().Last != 0 })
	}
}

func TestAPrimaryThatNoReplicaReachesIsReplaced(t *testing.T) {
	t.Parallel()
	for _, s := range []setup{{members: 3}, {members: 5, volatile: true}} {
		w := withFloor(t, s)
		for ordinal := 1; ordinal < s.members; ordinal++ {
			w.hostOf(ordinal).database().source = ""
		}

		w.wait(t, 3*time.Second)
		if got := w.assess(); got.Writes.Cause != state.CauseReplicas || got.Possible() || got.FailoverAt.IsZero() {
			t.Errorf("got %+v, want blocked writes and a pending failover", got)
		}
		if gap := w.untilWrites(t); gap > 12*time.Second {
			t.Errorf("writes resumed after another %s, want at most 12s", gap)
		}
		w.wantPrimary(t, 1)
	}
}

func TestAPrimaryThatWasTurnedIntoAReplicaIsPromotedAgain(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	db, term := w.hostOf(0).database(), w.record().Term

	db.writable, db.found.Role = false, spec.RoleReplica
	w.until(t, "the promote command has run", func() bool { return db.writable })
	db.found.Role = spec.RolePrimary

	w.wait(t, 20*time.Second)
	if w.record().Term != term || !w.protected() {
		t.Errorf("the primary did not keep its role: %s", w.describe())
	}
}

func TestAPrimaryThatStaysAReplicaIsReplaced(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(0).database().found.Role = spec.RoleReplica

	if took := w.until(t, "a replica is promoted", func() bool { return w.record().Last != 0 }); took > 13*time.Second {
		t.Errorf("the primary was replaced after %s, want at most 13s", took)
	}
}

func TestASynchronizationIsRepairedOnlyOnceItStalls(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	h := w.hostOf(1)
	db := h.database()
	db.found.Syncing = "copying"
	runFor := func(minutes int, progress int64) {
		for range minutes * 30 {
			db.copied += progress
			w.round(2 * time.Second)
		}
	}

	if runFor(12, 1); h.database() != db {
		t.Fatalf("a copy that makes progress was interrupted: %s", w.describe())
	}
	if notes := strings.Join(w.replicationStatus().Notes, "\n"); strings.Contains(notes, "no progress") {
		t.Errorf("got the notes %q for a copy that makes progress", notes)
	}

	runFor(2, 0)
	w.wantNote(t, "has reported no progress since")
	if runFor(9, 0); h.database() == db {
		t.Errorf("a stalled copy was not repaired: %s", w.describe())
	}
}

// An older node would compute another state from the same log.
func TestTheNewerRulesWaitForTheLastUpgrade(t *testing.T) {
	t.Parallel()
	w := withFloor(t, setup{members: 3, oldNodes: true})
	for _, h := range w.hosts[1:] {
		w.must(t, h.registration(state.OwnLevel()))
	}
	w.hostOf(2).database().stall()
	w.wait(t, 11*time.Second)
	w.hostOf(2).database().stalled = false
	w.switchTo(t, 1)

	for _, v := range w.views {
		if r := state.ReplicationOf(v.Set(ns, name)); r != nil && usesNewerFields(r) {
			t.Fatalf("at index %d, the record has fields that an older node lacks: %+v", v.Index, r)
		}
	}

	term := w.record().Term
	w.must(t, w.hosts[0].registration(state.OwnLevel()))
	w.wait(t, 21*time.Second)
	if r := w.record(); r.Floor == nil || r.Term != term {
		t.Errorf("after the last upgrade, want a floor and no election: %s", w.describe())
	}
}

func usesNewerFields(r *state.Replication) bool {
	for _, x := range r.Replicas {
		if !x.ProgressAt.IsZero() || x.Backlog != (state.Backlog{}) {
			return true
		}
	}
	if p := r.Primary; p != nil && *p != (state.Primary{IP: p.IP, Port: p.Port, Serving: p.Serving, AloneSince: p.AloneSince}) {
		return true
	}
	return r.Floor != nil || r.Unsaved || r.Behind || r.Halt != nil
}
