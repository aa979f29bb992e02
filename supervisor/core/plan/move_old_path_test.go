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
