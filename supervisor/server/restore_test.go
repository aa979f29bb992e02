package server_test

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
)

const restoreTime, otherRestoreTime = "2020-03-01T14:00:00Z", "2020-03-01T15:00:00Z"

func ordinaryFile(*spec.StatefulSetSpec) {}

func restoreTo(at string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) { s.Restore = &spec.RestoreSpec{From: s.Archive.To, Set: "web", Time: at} }
}

func (s archivedWeb) tryRestore(action spec.RestoreAction, at string) error {
	item := client.ApplyItem{StatefulSet: archivedDefinition(restoreTo(at)), Restore: action}
	_, err := s.api.Apply(s.t.Context(), client.ApplyRequest{Items: []client.ApplyItem{item}}, client.WriteOptions{})
	return err
}

func (s archivedWeb) restore(action spec.RestoreAction, at string) {
	s.t.Helper()
	if err := s.tryRestore(action, at); err != nil {
		s.t.Fatal(err)
	}
}

// failRestore plays nodes that create volumes and stop members, but never get past the restore step.
func (s archivedWeb) failRestore() {
	for range 6 {
		s.Settle()
		for _, m := range s.View().SetMembers("shop", "web") {
			seen := state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonInitFailed, Log: spec.InitProcess(spec.RestoreStep)}
			if m.Stopping() {
				seen = state.Observation{Phase: spec.MemberStopped}
			}
			for _, vol := range s.View().MemberVolumes("shop", "web", m.Ordinal) {
				s.Do(ideal.Report(s.View().Node(vol.Node), ideal.VolumeEvent(vol, state.VolumeMade, "/data")))
			}
			s.See(m, seen)
		}
	}
}

func (s archivedWeb) deleteDuringRestore(keep time.Duration) {
	s.Do(&state.DeleteSet{Namespace: "shop", Name: "web", Retention: state.Retention{Keep: spec.Duration(keep), Bytes: 1}})
	s.failRestore()
}

// newRestoringWeb returns a set whose restore in place keeps failing, and the View from before that restore.
func newRestoringWeb(t *testing.T) (archivedWeb, *state.View) {
	t.Helper()
	s := newFilledWeb(t)
	before := s.View()
	s.stop()
	for node := range s.View().Nodes() {
		s.Sleep(node.Name, true)
	}
	s.restore(spec.ReplaceData, restoreTime)
	s.failRestore()
	return s, before
}

func TestAnUnfinishedRestoreSurvivesOtherChanges(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(archivedWeb, *state.View){
		"the ordinary file":          func(s archivedWeb, _ *state.View) { s.apply(ordinaryFile) },
		"a file with an older block": func(s archivedWeb, _ *state.View) { s.apply(restoreTo(otherRestoreTime)) },
		"a snapshot of the cluster":  archivedWeb.restoreCluster,
		"a deletion and the ordinary file": func(s archivedWeb, _ *state.View) {
			s.deleteDuringRestore(time.Hour)
			s.apply(ordinaryFile)
		},
		"a deletion and a file with an older block": func(s archivedWeb, _ *state.View) {
			s.deleteDuringRestore(time.Hour)
			s.apply(restoreTo(otherRestoreTime))
			s.apply(restoreTo(otherRestoreTime))
		},
		"the permanent loss of the host": func(s archivedWeb, _ *state.View) {
			s.lose(s.member("web-0").Node)
			s.Do(&state.AbandonVolume{Namespace: "shop", Name: "data-web-0"})
			s.apply(func(set *spec.StatefulSetSpec) { set.Placement.MaxPerNode = 2 }) // there is no spare node
		},
		"a deletion that is undone": func(s archivedWeb, _ *state.View) {
			s.deleteDuringRestore(time.Hour)
			s.Do(&state.Undelete{Kind: spec.KindStatefulSet, Namespace: "shop", Name: "web"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, before := newRestoringWeb(t)
			change(s, before)
			s.failRestore()

			first := s.member("web-0")
			if got := s.View().Revision("shop", "web", s.set().Revision).Template.Restore; got == nil || got.Time != restoreTime {
				t.Errorf("got the restore %+v, want one to %s", got, restoreTime)
			}
			if got := s.View().DutyOf(s.set(), first); !got.Initialize {
				t.Errorf("web-0 has the duty %+v, want it to fill its volume", got)
			}
			if got := s.set().Replication.Protection; got != state.Async {
				t.Errorf("the set is %s, want Async, so that commits do not wait for the replicas' first copy", got)
			}
		})
	}
}

func TestTheLogRefusesEntriesThatWouldUndoARestore(t *testing.T) {
	t.Parallel()
	s, before := newRestoringWeb(t)
	ordinary, uncorrected := before.Set("shop", "web"), s.set()
	s.restore(spec.RunRestore, otherRestoreTime)

	for name, cmd := range map[string]state.Command{
		"a rollback":                          &state.UndoRollout{Namespace: "shop", Name: "web", Revision: ordinary.Revision},
		"a rollback of the correction":        &state.UndoRollout{Namespace: "shop", Name: "web", Revision: uncorrected.Revision},
		"an apply from before the restore":    &state.PutSet{Namespace: "shop", Name: "web", Spec: ordinary.Spec},
		"an apply from before the correction": &state.PutSet{Namespace: "shop", Name: "web", Spec: uncorrected.Spec, Restore: spec.KeepRestore},
	} {
		if _, got := s.View().Apply(s.View().Index+1, state.Entry{Cmd: cmd}); got.Err == nil || !strings.Contains(got.Err.Message, "the restore of") {
			t.Errorf("%s: got %v, want a refusal because of the restore", name, got.Err)
		}
	}
}

func TestUnfilledVolumesOutlastTheDefinitionOfTheirRestore(t *testing.T) {
	t.Parallel()
	s, _ := newRestoringWeb(t)
	s.deleteDuringRestore(0)
	_, _, err := s.api.PutStatefulSet(t.Context(), archivedDefinition(ordinaryFile), client.WriteOptions{})
	if err == nil || !strings.Contains(err.Error(), "would start empty") {
		t.Errorf("got %v, want a refusal", err)
	}
	s.restore(spec.RunRestore, restoreTime)
}

func TestARepeatedRestoreForgetsThePreviousFailure(t *testing.T) {
	t.Parallel()
	s, _ := newRestoringWeb(t)
	s.restore(spec.RunRestore, restoreTime)
	got, _, err := client.Get[spec.StatefulSet](t.Context(), s.api, client.StatefulSets, "shop", "web", client.ReadOptions{})
	if err != nil || got.Status.Failure != nil {
		t.Errorf("got %+v and %v, want a set without a failure", got, err)
	}
}

func TestACorrectionDoesNotGetTheResultOfTheEarlierRestore(t *testing.T) {
	t.Parallel()
	s, _ := newRestoringWeb(t)
	s.restore(spec.RunRestore, otherRestoreTime)
	s.See(s.member("web-0"), state.Observation{Phase: spec.MemberStarting, Restored: new("the last commit was at noon")})
	if got := s.set().Restored; got != nil {
		t.Errorf("got the result %+v, want none", got)
	}
}

func TestAnAbandonedRestoreDoesNotReturn(t *testing.T) {
	t.Parallel()
	s, _ := newRestoringWeb(t)
	s.restore(spec.AbandonRestore, "")
	s.apply(ordinaryFile)
	if got := s.set().Spec.Restore; got != nil {
		t.Errorf("got the restore %+v, want none", got)
	}
}

func TestARecoveredClusterAssumesThatARestoreHasWrittenData(t *testing.T) {
	t.Parallel()
	s, _ := newRestoringWeb(t)
	if !s.View().Recovered("2", "root", s.Now()).HasData(s.set(), 1) {
		t.Error("web-1 counts as empty, although it may have become the primary in the lost part of the log")
	}
}

func TestARestoreInPlaceReplacesOnlyTheData(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	before := s.View()
	if err := s.tryRestore(spec.ReplaceData, restoreTime); spec.CodeOf(err) != spec.CodeRefused {
		t.Fatalf("for a running set, got %v, want a refusal", err)
	}
	s.stop()
	if err := s.tryRestore(spec.RunRestore, restoreTime); spec.CodeOf(err) != spec.CodeRefused {
		t.Fatalf("without a confirmation, got %v, want a refusal", err)
	}
	s.restore(spec.ReplaceData, restoreTime)
	s.rest()

	for _, was := range before.SetMembers("shop", "web") {
		if is := s.member(was.Name()); !is.Ready() || is.Node != was.Node || is.IP != was.IP || !s.View().HasData(s.set(), is.Ordinal) {
			t.Errorf("got the member %+v, want it to be ready with data on %s at %s", is, was.Node, was.IP)
		}
	}
	for was := range before.SetVolumes("shop", "web") {
		if is := s.View().Volume("shop", was.AsideName()); is == nil || is.Phase != spec.VolumeAbandoned {
			t.Errorf("got %+v for the replaced %s, want an abandoned volume", is, was.Name())
		}
	}
	if got := s.status().Earlier; len(got) != 1 {
		t.Errorf("got the earlier lineages %+v, want one", got)
	}

	restored := s.set()
	s.apply(ordinaryFile)
	if got := s.set(); !got.HasServed() || got.Meta.Generation != restored.Meta.Generation {
		t.Errorf("after the ordinary file, got %+v, want an unchanged set that has served", got)
	}
}

func TestARestoreInPlaceWaitsForAMemberThatMayStillRun(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.lose(s.member("web-2").Node)
	s.Do(&state.SetStopped{Namespace: "shop", Set: "web", Stopped: true, AcceptUnhealthy: []string{"web-2"}})
	s.rest()
	if err := s.tryRestore(spec.ReplaceData, restoreTime); err == nil || !strings.Contains(err.Error(), "has not stopped") {
		t.Fatalf("got %v, want a refusal", err)
	}

	s.Do(&state.AbandonVolume{Namespace: "shop", Name: "data-web-2"})
	s.rest()
	s.restore(spec.ReplaceData, restoreTime)
}

func TestARestoreInPlaceServesWithoutTheNodeOfItsFirstMember(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.stop()
	s.lose(s.member("web-0").Node)
	s.restore(spec.ReplaceData, restoreTime)
	s.rest()

	for ordinal := range 2 {
		if m := s.View().Member("shop", "web", ordinal); m == nil || !m.Ready() {
			t.Errorf("got %+v for ordinal %d, want a ready member", m, ordinal)
		}
	}
}

func TestARestoreIsKeptBesideAnOlderNode(t *testing.T) {
	t.Parallel()
	s, _ := newRestoringWeb(t)
	older := *s.View().Node("node-3")
	older.Level = state.LevelWithout(state.LastingRestores)
	s.Do(&state.RegisterNode{Node: older})
	if _, err := s.View().Fit(&state.PutSet{Restore: spec.ReplaceData}); err == nil {
		t.Errorf("for a replacement, got %v, want a refusal", err)
	}

	s.restore(spec.RunRestore, otherRestoreTime)
	s.apply(ordinaryFile)
	if got := s.set().Spec.Restore; got == nil || got.Time != otherRestoreTime {
		t.Errorf("got the restore %+v, want the corrected one", got)
	}
}
