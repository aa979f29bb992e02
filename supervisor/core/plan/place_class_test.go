package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func TestMemberWaitsForANodeWithAllOfItsClasses(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	offer := func(node string, classes []string, unavailable ...string) {
		n := *b.v.Node(node)
		n.StorageClasses, n.UnavailableClasses = classes, unavailable
		b.do(state.Register(n))
	}
	offer("n1", []string{"default"})
	offer("n2", []string{"default", "fast"}, "default")
	b.mustSet(1, "good", func(s *spec.StatefulSetSpec) {
		s.Volumes = []spec.VolumeSpec{{Name: "data", StorageClass: "fast"}, {Name: "logs"}}
	})

	b.expect()
	for _, want := range []string{"n1: storage class fast is not configured", "n2: the disk of storage class default is unavailable", "{fast: DIR}"} {
		if got := fmt.Sprintf("%+v", b.plan().Waits); !strings.Contains(got, want) {
			t.Errorf("got the waits %s, want %q in them", got, want)
		}
	}

	offer("n2", []string{"default", "fast"})
	b.settle()
	got := xslices.Map(slices.Collect(b.v.Volumes("")), func(v *state.Volume) string { return v.Node + " " + v.StorageClass })
	if want := []string{"n2 fast", "n2 default"}; !slices.Equal(got, want) {
		t.Errorf("got the volumes %q, want %q", got, want)
	}
}

func TestVolumeFollowsItsDiskFromAForgottenNode(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	n := *b.v.Node("n1")
	n.StorageClasses = []string{"default"}
	b.do(state.Register(n))
	b.running(1)

	old := b.v.Volume("default", "data-web-0")
	b.addNode("n2", nil)
	find := func() {
		report := ideal.Report(b.v.Node("n2"))
		report.Strays = []state.StrayVolume{{
			Namespace: "default", Set: "web", Template: "data", UID: old.UID, Cluster: b.v.Cluster.ID, StorageClass: "default",
		}}
		b.do(report)
	}

	b.lose("n1")
	find()
	if got := b.v.Volume("default", old.Name()); got == nil || got.Node != "n1" {
		t.Fatalf("while its member may still run, got the volume %+v, want it on n1", got)
	}

	b.do(&state.ForgetNode{Name: "n1", ID: n.ID})
	find()
	b.expect() // the member does not start empty
	b.do(&state.AdoptVolume{Namespace: "default", Name: old.AsideName(), Together: true})
	b.expect("start 0")
	if got, want := b.directories(), "on n2, "+old.UID+"@n2 Bound"; got != want {
		t.Errorf("got the member %s, want it %s", got, want)
	}
}
