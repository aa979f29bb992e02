package plan_test

import (
	"testing"

	"supd/supervisor/spec"
)

func TestPlacementFollowsNodeAffinity(t *testing.T) {
	t.Parallel()
	zone := func(operator string, values ...string) spec.NodeTerm {
		return spec.NodeTerm{Match: []spec.LabelRule{{Key: "zone", Operator: operator, Values: values}}}
	}
	for want, placement := range map[string]spec.Placement{
		"n4 n4 n4": {NodeAffinity: []spec.NodeTerm{zone("Gt", "1")}},
		"n1 n4 n1": {NodeAffinity: []spec.NodeTerm{zone("NotIn", "1")}},
		"n1 n2 n3": {NodeAffinity: []spec.NodeTerm{zone("In", "1"), zone("DoesNotExist")}},
		"n2 n4":    {NodeAffinity: []spec.NodeTerm{zone("Exists")}, OnePer: "zone"},
	} {
		b := onOneNode(t, 0, func(*spec.StatefulSetSpec) {})
		for node, zone := range map[string]string{"n2": "1", "n3": "1", "n4": "2"} {
			b.addNode(node, map[string]string{"zone": zone})
		}
		b.mustSet(3, "a", func(s *spec.StatefulSetSpec) { s.Placement = placement })
		b.settle()
		if got := b.places(); got != want {
			t.Errorf("with %+v the members are on %s, want %s", placement, got, want)
		}
	}
}

func TestEitherNameOfTheZoneCounts(t *testing.T) {
	t.Parallel()
	const long = "topology.kubernetes.io/zone"
	for _, c := range []struct {
		placement spec.Placement
		want      string
	}{
		{spec.Placement{NodeSelector: map[string]string{long: "1"}}, "n2 n3 n2"},
		{spec.Placement{NodeSelector: map[string]string{"zone": "1"}}, "n2 n3 n2"},
		{spec.Placement{NodeSelector: map[string]string{"zone": "1"}, OnePer: "zone"}, "n2"},
	} {
		b := onOneNode(t, 0, func(*spec.StatefulSetSpec) {})
		b.addNode("n2", map[string]string{"zone": "1"})
		b.addNode("n3", map[string]string{long: "1"})
		b.addNode("n4", map[string]string{long: "2"})
		b.mustSet(3, "a", func(s *spec.StatefulSetSpec) { s.Placement = c.placement })
		b.settle()
		if got := b.places(); got != c.want {
			t.Errorf("with %+v the members are on %s, want %s", c.placement, got, c.want)
		}
	}
}
