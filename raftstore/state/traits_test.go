package state_test

import (
	"reflect"
	"slices"
	"testing"

	"supd/raftstore/state"
)

func TestEveryCommandHasItsTraits(t *testing.T) {
	t.Parallel()
	for _, c := range state.Commands() {
		typ, traits := reflect.TypeOf(c).Elem(), state.TraitsOf(c)
		if traits.Kind != typ.Name() || traits.WhenFrozen == 0 || traits.Scope == 0 {
			t.Errorf("%s needs its name as Kind, a WhenFrozen and a Scope: %+v", typ.Name(), traits)
		}
		// The planner skips a member of a large set unless it knows that a command is about that member.
		_, planned := typ.FieldByName("IfGeneration")
		_, ordinal := typ.FieldByName("Ordinal")
		_, slot := typ.FieldByName("Slot")
		if (planned && (ordinal || slot) && traits.Ordinal == nil) || (slot && len(traits.Slots) != 1) {
			t.Errorf("the traits of %s lack its member or its slot: %+v", typ.Name(), traits)
		}
	}
}

// All versions must agree on this list, because it decides the results of log entries.
func TestCommandsThatAFrozenClusterRefuses(t *testing.T) {
	t.Parallel()
	var got []string
	for _, c := range append(state.Commands(), &state.StopMember{Why: state.WhyShutdown}, &state.UndoRollout{Auto: true}, &state.CancelCopy{Failure: "the disk is full"}) {
		if state.TraitsOf(c).WhenFrozen == state.Refused {
			got = append(got, state.Kind(c))
		}
	}
	slices.Sort(got)
	want := []string{
		"AskHook", "BeginMove", "BeginRestore", "BeginRetainedMove", "BeginSnapshot", "CancelCopy", "ChooseOrigin", "DeleteMember", "DropMember", "DropSet", "EmptyVolume",
		"FollowRevision", "KeepMember", "LetGo", "MarkFormed", "Place", "Promote", "ReleaseVolume", "RequestPrimary", "Reserve", "SetCurrent",
		"SetReplication", "StartElection", "StartHeld", "StartMember", "StopMember", "SwitchVolumes", "TakeOver", "UndoReload", "UndoRollout", "UpgradeDatabase",
	}
	if !slices.Equal(got, want) {
		t.Errorf("a frozen cluster refuses %q, want %q", got, want)
	}
}
