package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

func withVolumes(names ...string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		s.Volumes = nil
		for _, name := range names {
			s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: name})
		}
	}
}

func adopt(name string) *state.AdoptVolume {
	return &state.AdoptVolume{Namespace: "default", Name: name, Together: true}
}

// directories describes web-0: its node, and the uid, node and phase of each of its volumes.
func (b *fixture) directories() string {
	out := "on " + b.member(0).Node
	for _, v := range b.v.MemberVolumes("default", "web", 0) {
		out += fmt.Sprintf(", %s@%s %s", v.UID, v.Node, v.Phase)
	}
	return out
}

// abandonsAll loses the node of web-0 and abandons its directories there. It returns their new names.
func (b *fixture) abandonsAll() (names []string) {
	b.t.Helper()
	b.lose(b.member(0).Node)
	for _, v := range b.v.MemberVolumes("default", "web", 0) {
		b.now = b.now.Add(time.Second)
		b.do(&state.AbandonVolume{Namespace: "default", Name: v.Name()})
		names = append(names, v.Name()+"."+v.UID)
	}
	b.now = b.now.Add(time.Second)
	return names
}

func (b *fixture) regains(node string) {
	b.t.Helper()
	b.do(&state.SetNode{Name: node, State: spec.NodeReady, IfGeneration: b.v.Node(node).Generation})
}

func (b *fixture) runsAgain() {
	b.t.Helper()
	b.settle()
	b.report(spec.MemberRunning, 0)
	b.settle()
}

// twoVolumes returns web-0 running on n1 with the volumes data and log.
func twoVolumes(t *testing.T) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2")
	b.mustSet(1, "a", withVolumes("data", "log"))
	b.runsAgain()
	return b
}

// replaced returns twoVolumes after web-0 has moved to n2 and n1 is back. was describes the volumes that web-0 had on n1.
func replaced(t *testing.T) (b *fixture, was string, abandoned []string) {
	t.Helper()
	b = twoVolumes(t)
	was, abandoned = b.directories(), b.abandonsAll()
	b.runsAgain()
	b.regains("n1")
	return b, was, abandoned
}

func (b *fixture) restartsWith(want string) {
	b.t.Helper()
	b.report(spec.MemberStopped, 0)
	b.expect("start 0")
	if got := b.directories(); got != want {
		b.t.Errorf("web-0 is %s, want %s", got, want)
	}
}

func TestDirectoriesThatWereAbandonedTogetherAreAdoptedTogether(t *testing.T) {
	t.Parallel()
	b, was, abandoned := replaced(t)
	replacement, log := b.directories(), b.v.Volume("default", "log-web-0")
	got := preview.AdoptionWarnings(b.v, "default", abandoned[0])
	if len(got) != 2 || !strings.HasPrefix(got[0], "web-0 is running on node n2") || !strings.Contains(got[1], abandoned[1]+" is also adopted") {
		t.Errorf("warnings are %q, want one about the running member and one that names %s", got, abandoned[1])
	}
	b.do(adopt(abandoned[0]))
	b.do(adopt(abandoned[1])) // naming both still works, before the swap and after it
	b.restartsWith(was)
	b.do(adopt(abandoned[1]))

	b.report(spec.MemberRunning, 0)
	b.do(adopt(log.Name() + "." + log.UID))
	b.restartsWith(replacement)
}

// A partial adoption would cause no error here: the member would silently run on its old data with a new log.
func TestDirectoriesOnTheMembersOwnNodeAreAdoptedTogether(t *testing.T) {
	t.Parallel()
	b := twoVolumes(t)
	b.do(&state.CordonNode{Name: "n2", Cordon: true})
	var was, names []string
	for range 3 { // three generations of directories on n1
		was, names = append(was, b.directories()), append(names, b.abandonsAll()[1])
		b.regains("n1")
		b.runsAgain()
	}
	b.do(adopt(names[1]))
	b.restartsWith(was[1])
}

func TestAdoptionBeforeTheMemberHasNewDirectories(t *testing.T) {
	t.Parallel()
	for name, planned := range map[string]bool{"no new volumes are reserved": false, "the new volumes are reserved but not created": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := twoVolumes(t)
			was, abandoned := b.directories(), b.abandonsAll()
			if planned {
				b.do(b.plan().Commands[0])
			}
			b.regains("n1")
			b.do(adopt(abandoned[0]))
			b.expect("start 0")
			if got := b.directories(); got != was || b.member(0).Joining {
				t.Errorf("web-0 is %s, joining %v; want %s, not joining", got, b.member(0).Joining, was)
			}
		})
	}
}

func TestRetainedDirectoriesAreReplacedTogether(t *testing.T) {
	t.Parallel()
	b, was, abandoned := replaced(t)
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 0})
	b.settle()
	b.report(spec.MemberStopped, 0)
	b.settle()
	b.do(adopt(abandoned[1]))
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1})
	b.expect("reserve 0@n1", "start 0")
	if got := b.directories(); got != was {
		t.Errorf("web-0 is %s, want %s", got, was)
	}
}

func TestAnAdoptionThatWouldSplitAMemberIsRefused(t *testing.T) {
	t.Parallel()
	b, _, abandoned := replaced(t)
	b.do(&state.ReleaseVolume{Namespace: "default", Name: abandoned[1], At: b.now.Add(time.Hour)})
	b.refusesWith(adopt(abandoned[0]), abandoned[0]+": member web-0 also needs volume log-web-0, which is on node n2")
	if !b.member(0).Ready() {
		t.Error("web-0 was stopped by an adoption that was refused")
	}
}

func TestAnAdoptionIsCancelledAsAWhole(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(b *fixture, log string){
		"one volume is released": func(b *fixture, log string) {
			b.do(&state.ReleaseVolume{Namespace: "default", Name: log, At: b.now.Add(time.Hour)})
		},
		"one volume is abandoned again":   func(b *fixture, log string) { b.do(&state.AbandonVolume{Namespace: "default", Name: log}) },
		"the node of the volumes is lost": func(b *fixture, _ string) { b.lose("n1") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, _, abandoned := replaced(t)
			replacement := b.directories()
			b.do(adopt(abandoned[0]))
			meanwhile(b, abandoned[1])
			b.restartsWith(replacement)
			if b.v.Volume("default", abandoned[0]).Taken {
				t.Error("the adoption is still waiting for the member's next stop")
			}
		})
	}
}

func TestNoAdoptionWhileTheMemberIsBeingRemoved(t *testing.T) {
	t.Parallel()
	b := twoVolumes(t)
	b.deletes()
	abandoned := b.abandonsAll()
	b.regains("n1")
	b.refusesWith(adopt(abandoned[0]), "web-0 is being removed")
	b.settle()
	b.do(adopt(abandoned[0]))
}

func TestAReplacedDirectoryThatIsReportedWithTheStopIsKept(t *testing.T) {
	t.Parallel()
	b := twoVolumes(t)
	was, abandoned := b.directories(), b.abandonsAll()
	b.settle() // web-0 starts on n2, which has not reported its new directories yet
	replacement := b.v.Volume("default", "data-web-0")
	b.regains("n1")
	b.do(adopt(abandoned[0]))
	b.restartsWith(was)
	if b.v.Volume("default", replacement.Name()+"."+replacement.UID) == nil {
		t.Error("the record of the replaced directory is gone")
	}
}
