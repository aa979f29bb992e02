package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

// suggests expects a wait whose message ends with the command that overrides it.
func (b *fixture) suggests(command string) {
	b.t.Helper()
	names := func(w plan.Wait) bool { return w.Override == command && strings.HasSuffix(w.Message, "run: "+command) }
	if waits := b.plan().Waits; !slices.ContainsFunc(waits, names) {
		b.t.Errorf("got the waits %v, want one that names %q", waits, command)
	}
}

func failingProbe(seen *state.Observation) { seen.Ready, seen.Steady = false, false }

// repairFixture has three unready members. The highest has just started with a repair, and is not ready either.
func repairFixture(t *testing.T) *fixture {
	t.Helper()
	b := spreadOut(t, 3, nil)
	b.observe(failingProbe, 0, 1, 2)
	b.now = b.now.Add(time.Minute)

	before := b.v
	b.mustSet(3, "b", nil)
	if got := preview.RepairWarnings(before, b.v, "default", "web"); len(got) != 1 || !strings.HasSuffix(got[0], "delete member web-0 web-1 web-2") {
		t.Errorf("got the warnings %q, want one that names all members", got)
	}

	b.expect("stop 2 Rollout")
	b.report(spec.MemberStopped, 2)
	b.expect("start 2")
	b.observe(failingProbe, 2)
	return b
}

func TestARepairBeginsAtTheHighestOrdinal(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 3, nil)
	b.observe(failingProbe, 0, 1)
	b.now = b.now.Add(time.Minute)
	b.observe(failingProbe, 2)

	b.mustSet(3, "b", nil)
	b.expect()
	b.now = b.now.Add(10 * time.Second)
	b.expect("stop 2 Rollout")
}

func TestWhenARepairContinues(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name      string
		meanwhile func(*fixture)
		want      []string
	}{
		{"no member serves", func(*fixture) {}, []string{"stop 1 Rollout"}},
		{"the updated member has crashed once", func(b *fixture) {
			b.observe(func(seen *state.Observation) { seen.Ready, seen.Steady, seen.Restarts = false, false, 1 }, 2)
		}, nil},
		{"the host of the updated member is lost", func(b *fixture) { b.lose("n3") }, nil},
		{"a member has served between two outages", func(b *fixture) {
			b.report(spec.MemberRunning, 0)
			b.observe(failingProbe, 0)
		}, nil},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := repairFixture(t)
			c.meanwhile(b)
			b.now = b.now.Add(29 * time.Second)
			b.expect()
			b.now = b.now.Add(time.Second)
			b.expect(c.want...)
		})
	}
}

func TestAWaitingDrainNamesAStopThatIsAccepted(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 3, nil)
	b.observe(failingProbe, 0, 1)
	b.do(&state.DrainNode{Name: "n2"})
	b.expect()
	b.suggests("supctl stop web-1 --accept-unhealthy web-0")

	b.do(stopOf("web-1", "web-0"))
	b.expect("stop 1 Requested")
}

// Otherwise the last member would start with its old revision, and be restarted forever.
func TestARolloutPassesAMemberWithoutWhichItsPeersCrash(t *testing.T) {
	t.Parallel()
	for _, level := range []state.Level{state.OwnLevel(), state.LevelWithout(state.TrialRecords)} {
		b := spreadOut(t, 2, nil)
		b.registerAt("n4", level)
		b.mustSet(2, "b", nil)
		b.restarts(1, "Rollout")
		b.expect("stop 0 Rollout")
		b.report(spec.MemberFailed, 1)
		b.report(spec.MemberStopped, 0)
		b.expect("start 0")
		if got := b.program(b.member(0)); got != "b" {
			t.Errorf("with a node of level %v, web-0 starts with program %s, want b", level, got)
		}
	}
}

func TestAnUndoSkipsOnlyRevisionsThatHavePassedOnNoMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	undoesTo := func(want string, wantSuggested bool) {
		t.Helper()
		s := b.v.Set("default", "web")
		if got := b.v.Previous(s).Template.Processes[0].Command[0]; got != want || b.v.CanUndo(s) != wantSuggested {
			t.Errorf("got the target %s (suggested: %v), want %s (%v)", got, b.v.CanUndo(s), want, wantSuggested)
		}
	}
	rollsOut := func(programs ...string) {
		for _, program := range programs {
			b.mustSet(3, program, nil)
			b.converge()
		}
	}

	rollsOut("bad", "a")
	undoesTo("bad", false)
	rollsOut("bad", "b")
	undoesTo("a", true)

	b.mustSet(3, "partial", nil)
	b.restarts(2, "Rollout")
	rollsOut("c")
	undoesTo("partial", true)
}

func TestForcingAFailingRevisionWarns(t *testing.T) {
	t.Parallel()
	b := badRolloutFixture(t)
	warnings := func() string {
		isForced := func(m *state.Member) bool { return m.Ordinal == 0 }
		return strings.Join(preview.ForcedRevisionWarnings(b.v, b.v.Set("default", "web"), b.now, isForced), "\n")
	}

	b.report(spec.MemberFailed, 2)
	if got := warnings(); !strings.HasPrefix(got, "web-0 will start with the new revision") || !strings.Contains(got, "not working on web-2") {
		t.Errorf("got the warning %q, want one about web-0 and web-2", got)
	}
	b.report(spec.MemberRunning, 2)
	if got := warnings(); got != "" {
		t.Errorf("got the warning %q for a working revision, want none", got)
	}
}

func TestAHaltedRestartDoesNotSpreadThroughAnOutage(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 3, nil)
	restart := &state.Restart{Namespace: "default", Set: "web"}
	b.do(restart)
	b.restarts(2, "Restart")
	b.report(spec.MemberFailed, 2)

	b.now = b.now.Add(time.Minute)
	b.observe(failingProbe, 0, 1)
	b.now = b.now.Add(time.Minute)
	b.expect()

	b.do(restart)
	b.expect("stop 2 Restart", "stop 1 Restart", "stop 0 Restart")
}
