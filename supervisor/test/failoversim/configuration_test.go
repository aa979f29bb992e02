package failoversim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

func TestAPrimaryThatLowersALimitRestartsFirstAndKeepsItsRole(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	before := w.member(2).Epoch
	for ordinal := range 3 {
		w.hostOf(ordinal).database().pendingRestart = []string{"max_connections" + state.LoweredMark}
	}
	w.wait(t, 3*time.Second)

	w.must(t, &state.Restart{Namespace: ns, Set: name})
	w.until(t, "all members were restarted", w.protected)
	w.wantPrimary(t, 0)
	if first := w.member(0).Epoch; first <= before || first > w.member(1).Epoch || first > w.member(2).Epoch {
		t.Errorf("got %s, want the primary to have restarted before both replicas", w.describe())
	}
}

func TestFilesThatDifferFromThePrimarysAreReported(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	report := func(ordinal int, digests string) []string {
		w.hostOf(ordinal).database().notices = state.NoticeList("").With(state.FilesNotice, digests)
		w.wait(t, 3*time.Second)
		return explain.DriftWarnings(w.view(), ns, name)
	}

	report(0, "a b")
	if got := report(1, "a b"); len(got) > 0 {
		t.Errorf("got %q, want no warning for an equal replica and a silent one", got)
	}
	if got := report(2, "a c"); len(got) != 1 || !strings.Contains(got[0], "other settings from ALTER SYSTEM than db-2.") {
		t.Errorf("got %q, want one warning about the settings of db-2", got)
	}
	if got := report(0, "d b"); len(got) != 2 || !strings.Contains(got[0], "pg_ident.conf than db-1 and db-2.") {
		t.Errorf("got %q, want a further warning about the rules of both replicas", got)
	}
	w.wantProblem(t, api.SeverityWarning, "have different access rules")
}

const loweredLimit = "max_worker_processes" + state.LoweredMark

// restartWith requests a restart of three members on which these settings are pending.
func restartWith(t *testing.T, pending ...string) *world {
	t.Helper()
	w := formed(t, setup{members: 3})
	for ordinal := range 3 {
		w.hostOf(ordinal).database().pendingRestart = pending
	}
	w.wait(t, 3*time.Second)
	w.must(t, &state.Restart{Namespace: ns, Set: name})
	return w
}

func TestReplicasRaiseALimitBeforeThePrimaryAndLowerOneAfterIt(t *testing.T) {
	t.Parallel()
	w := restartWith(t, "max_connections", loweredLimit)
	var order []int
	latest := w.view().Cluster.Epoch
	w.until(t, "all members were restarted", func() bool {
		for ordinal := range 3 {
			if epoch := w.member(ordinal).Epoch; epoch > latest {
				order, latest = append(order, ordinal), epoch
			}
		}
		return w.protected()
	})

	w.wantPrimary(t, 0)
	if want := []int{2, 1, 0, 2, 1}; !slices.Equal(order, want) {
		t.Errorf("the members restarted in the order %v, want %v", order, want)
	}
}

func TestAPrimaryThatRestartsInItsRoleMayStartSlowly(t *testing.T) {
	t.Parallel()
	w := restartWith(t, loweredLimit)
	w.until(t, "the primary stops", func() bool { return w.member(0).Stopping() })
	w.diskOf(0).recovering = true
	w.wait(t, 2*time.Minute)
	w.diskOf(0).recovering = false

	w.until(t, "all members were restarted", w.protected)
	if step, failovers := w.member(0).LimitStep, w.record().Failovers; step != "" || len(failovers) > 0 {
		t.Errorf("got the step %q and the failovers %v, want neither", step, failovers)
	}
}

func TestARestartThatCostThePrimaryItsRoleIsNotRepeated(t *testing.T) {
	t.Parallel()
	w := restartWith(t, loweredLimit)
	before := w.member(0).Epoch
	w.diskOf(0).stopsSlowly = true
	w.until(t, "the primary stops", func() bool { return w.member(0).Stopping() })
	w.diskOf(0).stopsSlowly, w.diskOf(0).recovering = false, true
	w.until(t, "the primary starts", func() bool { return w.member(0).Epoch > before })
	w.powerOff(w.hostOf(0))
	w.untilWrites(t)
	successor := w.view().PrimaryOf(w.set())
	w.hostOf(0).off, w.diskOf(0).recovering = false, false

	w.wait(t, 2*time.Minute)
	if w.member(successor.Ordinal).Epoch != successor.Epoch || !w.waitsFor(spec.ReasonRestartFailed) {
		t.Fatalf("got %s, want a halted restart", w.describe())
	}
	w.must(t, &state.Restart{Namespace: ns, Set: name})
	w.until(t, "the second request has restarted all members", w.protected)
}

func TestADeadHostDoesNotHoldBackASwitchoverOfFive(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 5})
	w.powerOff(w.hostOf(4))
	w.until(t, "the replica is excluded", func() bool { return len(w.record().Replicas) == 3 && w.record().Protection == state.Protected })

	w.must(t, &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{Switchover: true, To: new(1)}})
	w.wait(t, 20*time.Second)
	w.wantPrimary(t, 1)
	w.untilWrites(t)
}

func TestAnUndoRestartsAPrimaryThatAdmitsNoReplica(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3, failover: spec.FailoverSpec{Automatic: new(false)}})
	wrong := w.rollOut(t, "/bin/locks-out", false)
	w.until(t, "the rollout is complete", func() bool { return w.set().Current == wrong })
	w.hostOf(w.view().PrimaryOf(w.set()).Ordinal).database().senderHangs = true
	w.wait(t, 30*time.Second)

	w.rollOut(t, "/bin/db", false)
	w.wait(t, time.Minute)
	w.until(t, "the rollout is undone", w.protected)
	w.untilWrites(t)
}
