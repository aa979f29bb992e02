package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// position reports what a held member's hook has printed.
func (b *fixture) position(o int, n int64) {
	b.t.Helper()
	m := b.member(o)
	b.see(m, state.Observation{Epoch: m.Epoch, Phase: spec.MemberStarting, Position: &n})
}

// holds expects the plan to consist of these steps, in any order.
func (b *fixture) holds(want ...string) {
	b.t.Helper()
	got := b.settle()
	slices.Sort(got)
	if !slices.Equal(got, want) {
		b.t.Fatalf("the plan did %q, want %q", got, want)
	}
}

func TestTheNewestDataGoesFirst(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookPosition)
	// While another member runs, members that go down restart normally and do not bootstrap.
	b.report(spec.MemberStopped, 0)
	b.expect("start 0")
	if b.member(0).Bootstrap {
		t.Error("web-0 bootstraps while other members are running")
	}
	b.report(spec.MemberRunning, 0)
	b.report(spec.MemberStopped, 0, 1)
	b.holds("start 0", "start 1")
	b.report(spec.MemberRunning, 0, 1)
	// Once all members are down, each reports its position before any starts.
	b.report(spec.MemberStopped, 0, 1, 2)
	b.holds("hold 0", "hold 1", "hold 2")
	if got := b.waits(); !strings.Contains(got, "web-0 PositionWaits") {
		t.Errorf("got the waits %q, want them to include web-0 PositionWaits", got)
	}
	b.position(0, 5)
	b.position(2, 9)
	b.expect()
	b.position(1, 9)
	b.expect("let go [0 1 2], first 1")
	for o, want := range []bool{false, true, false} {
		if m := b.member(o); m.Bootstrap != want || m.Held {
			t.Errorf("web-%d has bootstrap=%v and held=%v, want none held and only web-1 to bootstrap", o, m.Bootstrap, m.Held)
		}
	}
	b.report(spec.MemberRunning, 0, 1, 2)
	b.expect()
}

// restoredAt returns a stopped set that had size members when its snapshot of three members was restored.
func restoredAt(t *testing.T, size int) *fixture {
	t.Helper()
	b := hookedSet(t, 3, spec.HookPosition)
	b.stopAll()
	b.do(b.snapshotOf("before"))
	b.finishCopiesOf(0, 1, 2)

	b.do(startOf("web"))
	b.holds("hold 0", "hold 1", "hold 2")
	for ordinal := range 3 {
		b.position(ordinal, 1)
	}
	b.followPlans()
	b.scale(size)
	b.followPlans()
	b.stopAll()

	restore := b.restoreOf("before")
	restore.Resize = true
	b.do(restore)
	for _, vol := range slices.Collect(b.v.Copies()) {
		report, _ := ideal.CopyEvent(b.v, vol, "/copy")
		b.do(ideal.Report(b.v.Node(vol.Node), report))
	}
	b.settle()
	b.lastCopyEnded("")
	return b
}

func TestMembersThatARestoreBringsBackReportTheirPositions(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2, 1, 0} {
		b := restoredAt(t, size)
		b.do(startOf("web"))
		b.settle()
		for ordinal := range 3 {
			if m := b.member(ordinal); m == nil || !m.Held || m.Joining {
				t.Fatalf("after a restore at %d replicas, member %d is %+v, want it held and not joining", size, ordinal, m)
			}
			b.position(ordinal, int64(ordinal))
		}
		b.expect("let go [0 1 2], first 2")
	}
}

func TestAColdStartWaitsForARestoredMemberThatCannotReturn(t *testing.T) {
	t.Parallel()
	b := restoredAt(t, 2)
	b.lose(b.v.Volume("default", "data-web-2").Node)
	b.do(startOf("web"))
	b.settle()
	b.position(0, 1)
	b.position(1, 1)

	b.expect()
	if got := b.waits(); !strings.Contains(got, "PositionWaits") {
		t.Errorf("the waits are %q, want PositionWaits", got)
	}
}

// A cold start waits for a member on a lost node until the node is back or the member's data is abandoned.
func TestColdStartWaitsForALostMember(t *testing.T) {
	t.Parallel()
	lost := func(t *testing.T) *fixture {
		b := hookedSet(t, 3, spec.HookPosition)
		b.lose("n3")
		b.report(spec.MemberStopped, 0, 1)
		b.holds("hold 0", "hold 1")
		b.position(0, 5)
		b.position(1, 4)
		b.expect()
		p := b.plan()
		if i := slices.IndexFunc(p.Waits, func(w plan.Wait) bool { return w.Reason == "PositionWaits" }); i < 0 || p.Waits[i].Subject != "web-2" || !strings.Contains(p.Waits[i].Message, "n3 is Lost") {
			t.Errorf("got the waits %+v, want PositionWaits for web-2 on the Lost n3", p.Waits)
		}
		return b
	}
	back := func(b *fixture) {
		b.do(&state.SetNode{Name: "n3", State: spec.NodeReady, IfGeneration: b.v.Node("n3").Generation})
	}
	t.Run("the node returns and the member is down", func(t *testing.T) {
		t.Parallel()
		b := lost(t)
		back(b)
		b.report(spec.MemberStopped, 2)
		b.expect("hold 2")
		b.position(2, 6)
		b.expect("let go [0 1 2], first 2")
	})
	t.Run("the node returns and the member is running", func(t *testing.T) {
		t.Parallel()
		b := lost(t)
		back(b)
		b.expect("let go [0 1]")
	})
	t.Run("the node is forgotten", func(t *testing.T) {
		t.Parallel()
		b := lost(t)
		b.do(&state.ForgetNode{Name: "n3", ID: "n3.1"})
		b.expect("let go [0 1], first 0")
	})
	t.Run("the volume is abandoned", func(t *testing.T) {
		t.Parallel()
		b := lost(t)
		b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-2"})
		did := b.settle()
		if !slices.Contains(did, "let go [0 1], first 0") {
			t.Errorf("the plan did %q, want it to release web-0 and web-1, with web-0 first", did)
		}
		b.report(spec.MemberRunning, 0, 1)
		b.settle()
		if m := b.member(2); !m.Joining || m.Bootstrap {
			t.Errorf("got web-2 as %+v, want it joining with its new volume", m)
		}
	})
}

// After a power cut, the log shows all members as running until their nodes report. A member that started normally meanwhile
// would wait for the others forever.
func TestColdStartDistrustsUnsettledNodes(t *testing.T) {
	t.Parallel()
	cut := func(t *testing.T) *fixture {
		b := newFixture(t, "n1", "n2", "n3")
		b.hooked(3, spec.HookPosition)
		b.unsettled["n1"], b.unsettled["n2"], b.unsettled["n3"] = true, true, true
		b.report(spec.MemberStopped, 1)
		delete(b.unsettled, "n2")
		b.holds("hold 1")
		b.position(1, 4)
		b.expect()
		if got := b.waits(); !strings.Contains(got, "web-0 PositionWaits") {
			t.Errorf("got the waits %q, want them to include web-0 PositionWaits", got)
		}
		return b
	}
	t.Run("all hosts lost power", func(t *testing.T) {
		t.Parallel()
		b := cut(t)
		b.report(spec.MemberStopped, 0, 2)
		b.unsettled = map[string]bool{}
		b.holds("hold 0", "hold 2")
		b.position(0, 3)
		b.position(2, 9)
		b.expect("let go [0 1 2], first 2")
	})
	t.Run("one member is still running", func(t *testing.T) {
		t.Parallel()
		b := cut(t)
		delete(b.unsettled, "n3")
		b.expect("let go [1]")
		if b.member(1).Bootstrap {
			t.Error("web-1 bootstraps while another member is running")
		}
	})
}

// Members report that they wait for the one that bootstraps. If none bootstraps any more, the set's wait explains what to
// do.
func TestMembersReportTheirWaitForTheBootstrap(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.hooked(3, spec.HookPosition)
	b.report(spec.MemberStopped, 0, 1, 2)
	b.holds("hold 0", "hold 1", "hold 2")
	for o := range 3 {
		b.position(o, int64(o))
	}
	b.expect("let go [0 1 2], first 2")
	b.report(spec.MemberStarting, 0, 1, 2)
	b.waitsFor("web-0 BootstrapWaits, web-1 BootstrapWaits")
	// The bootstrapping member exits. It may have accepted writes, so no other member bootstraps automatically.
	b.report(spec.MemberStopped, 2)
	b.expect("start 2")
	if b.member(2).Bootstrap {
		t.Error("web-2 bootstraps while other members are running")
	}
	b.report(spec.MemberStarting, 2)
	if got := b.waits(); got != "" {
		t.Errorf("immediately after the restart, the waits are %q, want none", got)
	}
	b.now = b.now.Add(time.Minute)
	b.waitsFor("web NobodyFirst")
	b.report(spec.MemberRunning, 1)
	if got := b.waits(); got != "" {
		t.Errorf("with a ready member, the waits are %q, want none", got)
	}
}

// A definition without the position hook releases the held members.
func TestRemovingPositionHookReleasesMembers(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.hooked(2, spec.HookPosition)
	b.report(spec.MemberStopped, 0, 1)
	b.holds("hold 0", "hold 1")
	b.mustSet(2, "a", nil)
	b.expect("let go [0 1], first 0")
}

// When all data has been abandoned, no position can decide which member starts first, so an operator must.
func TestSetWithoutDataNeedsAnOperatorToStart(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookPosition)
	for o, name := range []string{"data-web-0", "data-web-1", "data-web-2"} {
		b.report(spec.MemberStopped, o)
		b.seeVolume(b.v.Volume("default", name), state.VolumeTrouble, spec.ReasonVolumeMissing)
	}
	for _, name := range []string{"data-web-0", "data-web-1", "data-web-2"} {
		b.do(&state.AbandonVolume{Namespace: "default", Name: name, Missing: true})
	}
	b.settle()
	if got := b.waits(); !strings.Contains(got, "web PositionWaits") {
		t.Fatalf("got the waits %q, want them to include web PositionWaits", got)
	}
	b.do(&state.Restart{Namespace: "default", Set: "web", Reform: true})
	b.settle()
	if m := b.member(0); !m.MayRun() || b.v.Set("default", "web").Formed {
		t.Errorf("got web-0 as %+v, want it started in a set that is not formed", m)
	}
}

// A set that is scaled to zero retains its volumes, so no wait claims that its data is lost.
func TestEmptySetReportsNoLostData(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 1, spec.HookPosition)
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 0})
	for range 3 {
		for _, w := range b.plan().Waits {
			if w.Reason == "PositionWaits" {
				t.Errorf("got the wait \"%s %s\", want no PositionWaits", w.Subject, w.Message)
			}
		}
		for _, c := range b.plan().Commands {
			b.do(c)
		}
		if b.v.Member("default", "web", 0) != nil && b.member(0).Stopping() {
			b.report(spec.MemberStopped, 0)
		}
	}
}
