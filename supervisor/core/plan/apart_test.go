package plan_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// An ordinal gets a new volume on another node while one of its old volumes is retained. When the definition names both
// again, they are on two nodes. The other members start, and the wait explains how to choose between the volumes.
func TestMemberWithVolumesOnTwoNodesWaits(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{spec.OrderedReady, spec.Parallel} {
		b := newFixture(t, "n1", "n2", "n3")
		with := func(names ...string) {
			b.mustSet(3, "a", func(s *spec.StatefulSetSpec) {
				s.PodManagementPolicy, s.Volumes = policy, nil
				for _, n := range names {
					s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: n})
				}
			})
			b.converge()
		}
		remove := func() {
			b.do(&state.DeleteSet{Namespace: "default", Name: "web"})
			b.converge()
		}
		with("data", "log")
		remove()
		log := b.v.Volume("default", "log-web-0")
		b.release("data-web-0")
		b.do(&state.CordonNode{Name: log.Node, Cordon: true})
		with("data")
		b.do(&state.CordonNode{Name: log.Node})
		b.converge()
		remove()
		data := b.v.Volume("default", "data-web-0")
		if data.Node == log.Node {
			t.Fatalf("both volumes are on %s, want different nodes", data.Node)
		}
		with("data", "log")
		for o := 1; o < 3; o++ {
			if m := b.member(o); m == nil || !m.Ready() {
				t.Errorf("%s: web-%d is %+v, want it running", policy, o, m)
			}
		}
		waits := b.plan().Waits
		if len(waits) != 1 || waits[0].Subject != "web-0" || waits[0].Reason != "VolumesApart" {
			t.Fatalf("%s: got the waits %+v, want only VolumesApart for web-0", policy, waits)
		}
		for _, want := range []string{
			"data-web-0 is on node " + data.Node, "log-web-0 is on node " + log.Node,
			"supctl volume release data-web-0", "supctl volume release log-web-0",
		} {
			if !strings.Contains(waits[0].Message, want) {
				t.Errorf("%s: got the message %q, want it to contain %q", policy, waits[0].Message, want)
			}
		}
		b.release("log-web-0")
		b.converge()
		if m := b.member(0); m == nil || m.Node != data.Node || !m.Ready() {
			t.Errorf("%s: after the choice web-0 is %+v, want it running on %s", policy, m, data.Node)
		}
	}
}

// release releases a volume, and reports its node's steps until it is deleted.
func (b *fixture) release(name string) {
	b.t.Helper()
	v := b.v.Volume("default", name)
	b.do(&state.ReleaseVolume{Namespace: "default", Name: name, At: b.now})
	b.seeVolume(v, state.VolumeTrashed, "")
	b.settle()
	b.seeVolume(v, state.VolumeEmptied, "")
}
