package plan_test

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// withArtifact makes the set run a program that it downloads.
func withArtifact(s *spec.StatefulSetSpec) {
	s.Artifacts = []spec.Artifact{{Name: "app", URL: "https://files.invalid/" + s.Processes[0].Command[0]}}
}

// downloads reports the same outcome for the artifact of the newest revision on each node.
func (b *fixture) downloads(failure string, nodes ...string) {
	b.t.Helper()
	key := b.v.Set("default", "web").Spec.Artifacts[0].Key("default")
	for _, node := range nodes {
		r := ideal.Report(b.v.Node(node))
		r.Artifacts = []state.ArtifactReport{{Key: key, Download: &state.Download{Failure: failure}}}
		b.do(r)
	}
}

// losesProcesses stops a member as a reboot would, and returns the program that the planner starts it with.
func (b *fixture) losesProcesses(o int) string {
	b.t.Helper()
	b.report(spec.MemberStopped, o)
	b.settle()
	if b.member(o).MayStart() {
		b.t.Fatalf("web-%d stays down: %s", o, b.waits())
	}
	b.report(spec.MemberRunning, o)
	return b.program(b.member(o))
}

func TestAFirstStartWaitsForItsArtifacts(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.mustSet(1, "a", withArtifact)
	b.expect("reserve 0@n1")
	b.waitsFor("web-0 ArtifactDownloading")
	b.downloads("no such file", "n1")
	b.expect()
	b.waitsFor("web-0 ArtifactFailed")
	b.downloads("", "n1")
	b.expect("start 0")
}

func TestASlowDownloadDoesNotSkipTheBootstrap(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.mustSet(2, "a", func(s *spec.StatefulSetSpec) { withArtifact(s); s.PodManagementPolicy = spec.Parallel })
	b.settle()
	b.downloads("", b.member(1).Node)
	b.expect()
	b.downloads("", b.member(0).Node)
	b.expect("start 0", "start 1")
	if !b.member(0).Bootstrap {
		t.Error("web-0 does not bootstrap the set")
	}
}

func TestRecreateDoesNotScaleUpBesideTheOldRevision(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 2, nil)
	b.mustSet(3, "b", func(s *spec.StatefulSetSpec) { withArtifact(s); s.UpdateStrategy.Type = spec.Recreate })
	b.settle()
	b.downloads("", "n2", b.member(2).Node)
	b.downloads("the disk is full", "n1")
	b.expect()
	b.downloads("", "n1")
	b.converge()
	b.all("b")
}

func TestAStoppedSetDoesNotStartWithItsPreviousProgram(t *testing.T) {
	t.Parallel()
	for _, strategy := range []string{spec.RollingUpdate, spec.Recreate} {
		b := spreadOut(t, 2, nil)
		b.do(stopOf("web"))
		b.stopsInTurn(1, 0)
		b.mustSet(2, "b", func(s *spec.StatefulSetSpec) { withArtifact(s); s.UpdateStrategy.Type = strategy })
		b.do(startOf("web"))
		b.expect("start 0", "start 1")
		for o := range 2 {
			if got := b.program(b.member(o)); got != "b" {
				t.Errorf("%s: web-%d starts with program %s, want b", strategy, o, got)
			}
		}
	}
}

func TestAFailedDownloadIsShownWithOnDelete(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 2, nil)
	b.mustSet(2, "b", func(s *spec.StatefulSetSpec) { withArtifact(s); s.UpdateStrategy.Type = spec.OnDelete })
	b.expect()
	var memory plan.Memory
	for _, c := range []struct{ failure, want string }{
		{"", ""},
		{"no such file", "web cannot be updated because node n1 failed to download artifact app: no such file"},
		{"", ""},
	} {
		b.downloads(c.failure, "n1")
		got := ""
		for _, w := range memory.Make(b.v, b.now, plan.Facts{}).Waits {
			got += w.Sentence()
		}
		if got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestARolloutWaitsForTheDownloadsOfAllNodes(t *testing.T) {
	t.Parallel()
	for _, strategy := range []string{spec.RollingUpdate, spec.Recreate} {
		b := spreadOut(t, 3, nil)
		b.mustSet(3, "b", func(s *spec.StatefulSetSpec) { withArtifact(s); s.UpdateStrategy.Type = strategy })
		b.downloads("", "n3")
		b.expect()
		b.waitsFor("web-2 ArtifactDownloading")
		b.downloads("the disk is full", "n2")
		b.expect()
		b.waitsFor("web-2 ArtifactFailed")
		if got, want := b.plan().Waits[0].Sentence(), "web-2 cannot be restarted because node n2 failed to download artifact app: the disk is full"; got != want {
			t.Errorf("%s: got %q, want %q", strategy, got, want)
		}
		if got := b.losesProcesses(1); got != "a" {
			t.Errorf("%s: a member whose node lacks the artifact is repaired with program %s, want a", strategy, got)
		}
		b.downloads("", "n1", "n2")
		b.converge()
		b.all("b")
	}
}

func TestRecreateDoesNotMixRevisionsWhileADownloadFails(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 3, nil)
	b.mustSet(3, "b", func(s *spec.StatefulSetSpec) { withArtifact(s); s.UpdateStrategy.Type = spec.Recreate })
	b.downloads("", "n1", "n2")
	b.downloads("the disk is full", "n3")
	b.report(spec.MemberStopped, 0, 1, 2)
	b.converge()
	b.all("a")
}

func TestABrokenMemberNeedsOnlyItsOwnNodesDownload(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 2, nil)
	b.report(spec.MemberFailed, 0)
	b.now = b.now.Add(time.Minute)
	b.mustSet(2, "b", withArtifact)
	b.expect()
	b.downloads("", "n1")
	b.expect("stop 0 " + string(state.WhyRollout))
}

func TestAMoveWaitsForTheDestinationsDownload(t *testing.T) {
	t.Parallel()
	for _, rebuild := range []bool{false, true} {
		b := newFixture(t, "n1", "n2", "n3")
		b.mustSet(2, "a", withArtifact)
		b.downloads("", "n1", "n2")
		b.converge()
		move := b.moveOf(1, "n3")
		move.Rebuild = rebuild
		b.do(move)
		if needed := b.v.NeededArtifacts(b.v.Set("default", "web"), "n3"); len(needed) != 1 {
			t.Errorf("the destination needs %v, want the artifact", needed)
		}
		b.seeCopies(1, state.VolumePrimed, "")
		b.expect()
		b.waitsFor("web-1 ArtifactDownloading")
		b.downloads("no such file", "n3")
		b.expect()
		if waits := b.plan().Waits; len(waits) != 1 || waits[0].Reason != spec.ReasonArtifactFailed || strings.Contains(waits[0].Message, "n3") {
			t.Errorf("got %v, want a failed download that does not show the destination to limited accounts", waits)
		}
		b.downloads("", "n3")
		b.expect("stop 1 Move")
	}
}

func TestADrainWaitsForTheNodesThatCouldReceiveTheMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(1, "a", func(s *spec.StatefulSetSpec) { withArtifact(s); noVolumes(s) })
	b.downloads("", "n1")
	b.converge()
	needs := func(node string, want int) {
		t.Helper()
		if needed := b.v.NeededArtifacts(b.v.Set("default", "web"), node); len(needed) != want {
			t.Errorf("%s needs %v, want %d artifacts", node, needed, want)
		}
	}
	needs("n2", 0)
	b.do(&state.DrainNode{Name: "n1"})
	needs("n2", 1)
	b.expect()
	b.waitsFor("web-0 ArtifactDownloading")
	b.downloads("the disk is full", "n3")
	b.expect()
	b.waitsFor("web-0 ArtifactFailed")
	b.downloads("", "n2")
	b.expect()
	b.do(&state.CordonNode{Name: "n3", Cordon: true})
	needs("n3", 0)
	b.expect("stop 0 Drain")
	b.report(spec.MemberStopped, 0)
	b.expect("Place", "start 0")
}

func TestADrainDoesNotWaitForADownloadThatProtectsNothing(t *testing.T) {
	t.Parallel()
	for _, hasVolumes := range []bool{true, false} {
		b := newFixture(t, "n1", "n2")
		b.mustSet(1, "a", func(s *spec.StatefulSetSpec) {
			if withArtifact(s); !hasVolumes {
				noVolumes(s)
			}
		})
		b.downloads("", "n1")
		b.converge()
		if !hasVolumes {
			b.report(spec.MemberFailed, 0)
		}
		b.do(&state.DrainNode{Name: "n1"})
		b.expect("stop 0 Drain")
	}
}

func TestAFailedDownloadIsRolledBackAtTheDeadline(t *testing.T) {
	t.Parallel()
	b := spreadOut(t, 2, nil)
	b.mustSet(2, "b", func(s *spec.StatefulSetSpec) { withArtifact(s); s.AutoRollback = true })
	b.downloads("the checksum does not match", "n1")
	b.expect()
	b.now = b.now.Add(time.Hour)
	b.expect("UndoRollout")
	if why := b.v.Set("default", "web").Rollback.Why; !strings.Contains(why, "the checksum does not match") {
		t.Errorf("the rollback's reason is %q, want the checksum failure", why)
	}
}

func TestOnlyNewOnceStepsAreCheckedAgainstAnArtifact(t *testing.T) {
	t.Parallel()
	withSteps := func(names ...string) func(*spec.StatefulSetSpec) {
		return func(s *spec.StatefulSetSpec) {
			withArtifact(s)
			for _, name := range names {
				s.Init = append(s.Init, spec.InitStep{Name: name, Once: true, Exec: spec.Exec{Command: []string{"${artifact.app}/" + name}}})
			}
		}
	}
	b := newFixture(t, "n1")
	b.mustSet(1, "a", withSteps("create"))
	b.mustSet(1, "b", withSteps("create", "migrate"))

	s := b.v.Set("default", "web")
	checks := b.v.ArtifactChecks(s, s.Revision)
	if len(checks) != 1 || len(checks[0].Paths) != 1 || checks[0].Paths[0].Path != "migrate" {
		t.Errorf("got the checks %+v, want one of the path migrate", checks)
	}
}
