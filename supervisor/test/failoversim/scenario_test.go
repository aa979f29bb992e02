package failoversim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

const tick = 200 * time.Millisecond

func (w *world) describe() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%+v", *w.record())
	for _, m := range w.view().SetMembers(ns, name) {
		fmt.Fprintf(&b, "\n%s on %s: %s, %s %s %+v", m.Name(), m.Node, m.Desired, m.Seen.Phase, m.Seen.Reason, m.Report())
	}
	for _, wait := range w.plan().Waits {
		b.WriteString("\n" + wait.Sentence())
	}
	return b.String()
}

// until runs rounds until a condition holds, and returns how long that took.
func (w *world) until(t *testing.T, what string, holds func() bool) time.Duration {
	t.Helper()
	began := w.now
	for !holds() {
		if w.round(tick); w.failure != "" || w.now.Sub(began) > 3*time.Minute {
			t.Fatalf("waiting until %s: %s\n%s", what, w.failure, w.describe())
		}
	}
	return w.now.Sub(began)
}

func (w *world) wait(t *testing.T, d time.Duration) {
	t.Helper()
	end := w.now.Add(d)
	w.until(t, "time has passed", func() bool { return !w.now.Before(end) })
}

// untilWrites waits for a new acknowledged write.
func (w *world) untilWrites(t *testing.T) time.Duration {
	t.Helper()
	before := w.writes
	return w.until(t, "a write is acknowledged", func() bool { return w.writes > before && w.acked[w.writes] })
}

func (w *world) waitsFor(reason string) bool {
	for _, wait := range w.plan().Waits {
		if wait.Reason == reason {
			return true
		}
	}
	return false
}

func (w *world) wantPrimary(t *testing.T, ordinal int) {
	t.Helper()
	if m := w.view().PrimaryOf(w.set()); m == nil || m.Ordinal != ordinal {
		t.Fatalf("the primary is not member %d: %s", ordinal, w.describe())
	}
}

// formed returns a healthy set whose primary is member 0.
func formed(t *testing.T, s setup) *world {
	t.Helper()
	w := newWorld(t, 1, "", s)
	w.until(t, "the set is protected", w.protected)
	w.wantPrimary(t, 0)
	w.untilWrites(t)
	return w
}

func (w *world) switchTo(t *testing.T, ordinal int) {
	t.Helper()
	if err := w.request(state.PrimaryRequest{To: &ordinal, Switchover: true}); err != nil {
		t.Fatal(err)
	}
	w.until(t, "the switchover is complete", func() bool { return w.record().Request == nil && w.protected() })
	w.wantPrimary(t, ordinal)
}

func TestADeadHostIsReplacedInTime(t *testing.T) {
	t.Parallel()
	for _, members := range []int{2, 3, 5} {
		w := formed(t, setup{members: members})
		old := w.hostOf(0)
		w.powerOff(old)
		if gap := w.untilWrites(t); gap < 9*time.Second || gap > 12*time.Second {
			t.Errorf("%d members: writes paused for %s, want 9s to 12s", members, gap)
		}
		old.off = false
		w.until(t, "the old primary has rejoined", func() bool { return w.protected() && len(w.record().Replicas) == members-1 })
		w.wantPrimary(t, 1)
	}
}

func TestAFailureOfSupdAloneChangesNothing(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	term, db := w.record().Term, w.hostOf(0).database()
	for _, hosts := range [][]*host{{w.hostOf(0)}, w.hosts} {
		for _, h := range hosts {
			h.supdDown = true
			h.forget()
		}
		w.wait(t, 30*time.Second)
		for _, h := range hosts {
			h.supdDown = false
		}
		w.wait(t, 2*time.Second)
	}
	if w.record().Term != term || w.hostOf(0).database() != db || len(w.acked) != w.writes {
		t.Errorf("%d of %d writes were acknowledged, and the primary should be the same: %s", len(w.acked), w.writes, w.describe())
	}
}

func TestAnIsolatedPrimaryIsKilled(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	old := w.hostOf(0)
	old.cut = true
	if took := w.until(t, "the primary is killed", func() bool { return old.database() == nil }); took < 10*time.Second || took > 13*time.Second {
		t.Errorf("the primary was killed after %s, want 10s to 13s", took)
	}
}

func TestAManualSetWaitsForTheOperator(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3, failover: spec.FailoverSpec{Automatic: new(false)}})
	w.powerOff(w.hostOf(0))
	w.wait(t, 15*time.Second)
	if w.wantPrimary(t, 0); !w.waitsFor(spec.ReasonNoPrimary) {
		t.Errorf("no wait names the dead primary: %s", w.describe())
	}
	if err := w.request(state.PrimaryRequest{To: new(2)}); err != nil {
		t.Fatal(err)
	}
	w.untilWrites(t)
	w.wantPrimary(t, 2)
}

func TestThePrimaryIsRestartedLast(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.switchTo(t, 2)
	w.must(t, &state.Restart{Namespace: ns, Set: name})
	w.until(t, "all members were restarted", w.protected)
	if last := w.member(2).Epoch; last < w.member(0).Epoch || last < w.member(1).Epoch || w.failovers != 2 {
		t.Errorf("%d changes of the primary, want 2, with member 2 restarted last: %s", w.failovers, w.describe())
	}
}

func TestScalingSwitchesOverFirst(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.switchTo(t, 2)
	w.must(t, &state.ScaleSet{Namespace: ns, Name: name, Replicas: 1})
	w.until(t, "one member is left", w.protected)
	w.untilWrites(t)
	w.wantPrimary(t, 0)
	w.must(t, &state.ScaleSet{Namespace: ns, Name: name, Replicas: 3})
	w.until(t, "the set has grown", w.protected)
	w.wantPrimary(t, 0)
}

func TestAColdStartWithOneHostMissingChoosesASafePrimary(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		missing  int
		volatile bool
		primary  int // -1: none
	}{{0, false, 1}, {1, false, 0}, {2, true, 0}, {0, true, -1}} {
		w := formed(t, setup{members: 3, volatile: c.volatile})
		for _, h := range w.hosts {
			w.powerOff(h)
			h.off = h == w.hostOf(c.missing)
		}
		if c.primary < 0 {
			w.until(t, "the set waits for an operator", func() bool { return w.waitsFor(spec.ReasonNoPrimary) })
			w.wantForceAdvice(t)
			continue
		}
		w.untilWrites(t)
		w.wantPrimary(t, c.primary)
	}
}

func TestAForcedFailoverKeepsTheSkippedData(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(2).cut = true
	w.wait(t, time.Second)
	w.powerOff(w.hostOf(0))
	w.powerOff(w.hostOf(1))
	w.hostOf(2).cut = false
	kept := [][]int{slices.Clone(w.diskOf(0).data), slices.Clone(w.diskOf(1).data)}
	w.wait(t, 15*time.Second)
	if err := w.request(state.PrimaryRequest{To: new(2)}); err == nil || err.Reason != spec.ReasonNoFailover {
		t.Fatalf("a failover that could lose commits: %v, want a refusal", err)
	}
	if err := w.request(state.PrimaryRequest{To: new(2), AcceptDataLoss: true}); err != nil {
		t.Fatal(err)
	}
	w.until(t, "the survivor is ready", func() bool { return w.set().IsPrimary(w.member(2)) && w.member(2).Ready() })
	acked := len(w.acked)
	w.hostOf(0).off, w.hostOf(1).off = false, false
	if w.wait(t, 5*time.Second); len(w.acked) != acked {
		t.Error("the survivor acknowledged writes without a replica, although one is required")
	}
	for ordinal, data := range kept {
		if reason := w.member(ordinal).Seen.Reason; reason != spec.ReasonDiverged || !slices.Equal(w.diskOf(ordinal).data, data) {
			t.Errorf("member %d has the reason %q, want Diverged and its data unchanged", ordinal, reason)
		}
		m := w.member(ordinal)
		w.must(t, &state.BeginMove{Namespace: ns, Set: name, Ordinal: ordinal, Operation: w.uid(), To: m.Node, Rebuild: true, Limits: state.MoveLimits{MaxDowntime: spec.Duration(time.Minute)}})
	}
	w.until(t, "the members are rebuilt", w.protected)
	w.untilWrites(t)
}

func TestAFailoverIsNotForcedWhileThePrimaryProvablyRuns(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.hostOf(0).supdDown = true
	w.wait(t, 15*time.Second)
	if err := w.request(state.PrimaryRequest{To: new(2), AcceptDataLoss: true}); err == nil || !strings.Contains(err.Message, "still streaming") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestDataThatCannotBeRewoundIsRebuiltOnce(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	old := w.diskOf(0)
	old.broken = true
	w.switchTo(t, 1)
	if w.diskOf(0) == old {
		t.Fatal("the member kept its directory")
	}
	w.switchTo(t, 0)
	w.diskOf(0).broken = true
	if err := w.request(state.PrimaryRequest{Switchover: true}); err != nil {
		t.Fatal(err)
	}
	w.until(t, "the second rebuild waits", func() bool { return w.waitsFor(spec.ReasonNeedsRebuild) })
}

func TestClaimsNameThePrimaryAfterALostLog(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.switchTo(t, 2)
	db := w.hostOf(2).database()
	for vol := range w.view().SetVolumes(ns, name) { // as in a log from before the switchover
		vol.Role = state.VolumeRole{Term: 1, Primary: vol.Ordinal == 0}
	}
	w.recoverLog()
	w.until(t, "the set is protected again", w.protected)
	if w.wantPrimary(t, 2); w.hostOf(2).database() != db {
		t.Error("the recovery restarted the primary")
	}
}

func TestAMemberThatOnlyTheLostLogKnewMayHaveBeenThePrimary(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.must(t, &state.ScaleSet{Namespace: ns, Name: name, Replicas: 1})
	w.until(t, "one member is left", w.protected)
	w.recoverLog()
	found := w.view().Volume(ns, spec.VolumeName("data", name, 2)) // as its node reports it after a recovery
	found.Role, found.LastEpoch = state.VolumeRole{}, w.view().Cluster.Lost.UpTo
	w.until(t, "the set waits for an operator", func() bool { return w.waitsFor(spec.ReasonNoPrimary) })
}

func TestFailoverCannotBeRemovedFromSeveralMembers(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 2})
	without := w.set().Spec.Clone()
	without.Failover, without.Processes[0].Replication = nil, nil
	err := w.propose(&state.PutSet{Namespace: ns, Name: name, Spec: without, Template: spec.Template{Processes: without.Processes}, Rules: state.RulesNow})
	if err == nil || err.Reason != "FixedField" {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestAForcedFailoverKeepsTheDataOfAForgottenNode(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	lost, volume := w.view().Node(w.hostOf(0).name), spec.VolumeName("data", name, 0)
	for _, h := range w.hosts { // including the spare ones, so that the member gets no new directory
		if h != w.hostOf(2) {
			w.powerOff(h)
		}
	}
	w.wait(t, 15*time.Second)
	w.must(t, &state.ForgetNode{Name: lost.Name, ID: lost.ID, Keep: spec.Duration(time.Hour)})
	w.hosts = slices.DeleteFunc(w.hosts, func(h *host) bool { return h.name == lost.Name })
	w.must(t, &state.AbandonVolume{Namespace: ns, Name: volume})
	if err := w.request(state.PrimaryRequest{To: new(2), AcceptDataLoss: true}); err != nil {
		t.Fatal(err)
	}
	w.until(t, "the survivor is promoted", func() bool { return w.set().IsPrimary(w.member(2)) })
	w.must(t, &state.UnforgetNode{Node: lost.Name})
	if got := w.view().Volume(ns, volume); got == nil || !got.Role.Diverged {
		t.Errorf("the old primary's directory returned as %+v, so it would be rewound", got)
	}
}

func TestADirectoryThatIsFoundAfterAPromotionIsNotRewound(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.recoverLog()
	w.until(t, "the set is protected again", w.protected)
	n := w.view().Node(w.hostOf(0).name)
	w.must(t, &state.Report{Node: n.Name, Run: n.Run, Seq: n.Seq + 1, Rules: state.FoundRulesNow, Found: []state.FoundVolume{
		{Namespace: ns, Set: name, Template: "data", Ordinal: 3, UID: w.uid(), Path: "/data"},
	}})
	if got := w.view().Volume(ns, spec.VolumeName("data", name, 3)); got == nil || !got.Role.Diverged {
		t.Errorf("the directory was recorded as %+v, so it would be rewound", got)
	}
}
