package plan_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

func TestConvertedDataLeavesItsHostOnlyAfterAnAcknowledgement(t *testing.T) {
	t.Parallel()
	converted := func(s *spec.StatefulSetSpec) {
		s.SystemdDefaults = true
		s.Volumes = []spec.VolumeSpec{{Name: "data", MountPath: "/srv/data"}, {Name: "wal", MountPath: "/srv/wal"}}
	}
	for unread, mayLeave := range map[string]bool{"": false, "true": false, "/srv/data": false, "/srv/wal/, /srv/data": true} {
		b := spreadOut(t, 3, converted)
		smaller := b.definition(2, "a", converted)
		smaller.Annotations = map[string]string{spec.AnnotationUnreadPaths: unread}
		b.do(smaller)
		b.settle()
		b.report(spec.MemberStopped, 2)
		b.settle()

		refusals := map[string]string{}
		_, refusals["move"] = plan.MoveTarget(b.v, b.member(0), state.Move{}, plan.Facts{})
		_, refusals["rebuild"] = plan.MoveTarget(b.v, b.member(0), state.Move{To: "n3", Rebuild: true}, plan.Facts{})
		_, refusals["retained move"] = plan.RetainedTarget(b.v, b.v.Volume("default", "data-web-2"), state.Move{}, plan.Facts{})
		for verb, why := range refusals {
			if (why == "") != mayLeave || strings.Contains(why, `"supd/unread-paths" = "/srv/data,/srv/wal"`) == mayLeave {
				t.Errorf("with the unread paths %q, a %s gets the refusal %q", unread, verb, why)
			}
		}
		if _, why := plan.MoveTarget(b.v, b.member(0), state.Move{To: "n1", Rebuild: true}, plan.Facts{}); why != "" {
			t.Errorf("a rebuild in place keeps the old paths, but is refused: %s", why)
		}

		b.do(&state.DrainNode{Name: "n1", Move: &oneMinuteDown})
		b.settle()
		if isMoving := b.member(0).Move != nil; isMoving != mayLeave {
			t.Errorf("with the unread paths %q, a drain moves the member: %v, want %v", unread, isMoving, mayLeave)
		}
	}
}

func TestReplacementOfAnImportedMemberWaitsForAnImport(t *testing.T) {
	t.Parallel()
	converted := func(s *spec.StatefulSetSpec) {
		s.SystemdDefaults = true
		s.Volumes = []spec.VolumeSpec{{Name: "data", MountPath: "/srv/data"}}
	}
	claim := func(value string) map[string]string {
		return map[string]string{spec.UnitNodeLabel("default", "web"): value}
	}

	for name, c := range map[string]struct {
		labels         map[string]string
		unread, wantOn string
	}{
		"never imported":      {wantOn: "n2"},
		"imported elsewhere":  {labels: claim("1.ab"), wantOn: "n1"},
		"paths acknowledged":  {labels: claim("1.ab"), unread: "/srv/data", wantOn: "n2"},
		"imported for itself": {labels: claim("0.ab"), wantOn: "n5"},
	} {
		b := spreadOut(t, 1, converted)
		b.addNode("n5", c.labels)
		definition := b.definition(1, "a", converted)
		definition.Annotations = map[string]string{spec.AnnotationUnreadPaths: c.unread}
		b.do(definition)
		b.abandonsAll()
		b.settle()

		if got := b.places(); got != c.wantOn {
			t.Errorf("%s: the member is on %q, want %q", name, got, c.wantOn)
		}
		if waits := b.plan().Waits; c.wantOn == "n1" && !strings.Contains(waits[0].Sentence(), "--member web-0") {
			t.Errorf("%s: got the waits %v, want the command for the import", name, waits)
		}
	}
}
