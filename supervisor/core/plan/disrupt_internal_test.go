package plan

import (
	"reflect"
	"slices"
	"testing"

	"supd/raftstore/state"
)

func TestGatesAreComplete(t *testing.T) {
	t.Parallel()
	checked := map[disruptionKind]bool{}
	for i, g := range gates {
		for kind, format := range g.waits {
			checked[kind] = true
			if (format == "") != (g.reason == "") {
				t.Errorf("gate %d has the message %q and the reason %q, want both or neither", i, format, g.reason)
			}
		}
	}
	for kind := restart; kind <= stopOneMember; kind++ {
		if !checked[kind] {
			t.Errorf("no gate applies to kind %d", kind)
		}
	}
}

// A large set's plan skips quiet members, so it would miss a condition that isQuiet and classOf do not know.
func TestSkimmingConsidersEveryMemberField(t *testing.T) {
	t.Parallel()
	considered := slices.Concat(
		// isQuiet or classOf reads these, directly or through a method of the View.
		[]string{
			"Ordinal", "Node", "IP", "Ports", "Revision", "Epoch", "Desired", "Stopped", "RestartUpTo", "Held", "Asked", "Trying",
			"WasAvailable", "Seen", "ReadySince", "Move", "Reload", "ReloadRequested", "SecretsChanged", "LeaveCancelled",
		},
		// These never make the planner act on a member that is otherwise quiet.
		[]string{
			"KeepsMembership", "Namespace", "Set", "UID", "Why", "Bootstrap", "Joining", "VolumesState", "Fence", "Isolated", "Fresh", "Probes", "Promoted",
			"Before", "UnreadySince", "Checked", "Starts", "CreatedAt", "Index", "Generation", "LastMove", "LimitStep", "Passed", "RestartAsked",
		},
	)
	for _, f := range reflect.VisibleFields(reflect.TypeFor[state.Member]()) {
		if !slices.Contains(considered, f.Name) {
			t.Errorf("Member.%s is new. If it can make the planner act or wait, check it in isQuiet. Then list it here.", f.Name)
		}
	}
}
