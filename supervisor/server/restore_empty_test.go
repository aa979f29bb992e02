package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
)

// refuseEmptyStart plays nodes that create volumes and stop members, and that find backups before each start.
func (s archivedWeb) refuseEmptyStart() {
	for range 6 {
		s.Settle()
		for _, m := range s.View().SetMembers("shop", "web") {
			seen := state.Observation{Phase: spec.MemberStarting}
			switch {
			case m.Stopping():
				seen = state.Observation{Phase: spec.MemberStopped}
			case s.View().DutyOf(s.set(), m).Initialize && s.View().GuardsEmptyStart(s.set()):
				seen = state.Observation{Phase: spec.MemberFailed, Reason: spec.ReasonInitFailed, Log: spec.InitProcess(spec.RestoreStep), AwaitsRestore: true}
			}
			s.See(m, seen)
			for _, vol := range s.View().MemberVolumes("shop", "web", m.Ordinal) {
				s.Do(ideal.Report(s.View().Node(vol.Node), ideal.VolumeEvent(vol, state.VolumeMade, "/data")))
			}
		}
	}
}

// setNodesAsleep can keep the nodes from acting, so that a test can play them.
func (s archivedWeb) setNodesAsleep(asleep bool) {
	for node := range s.View().Nodes() {
		s.Sleep(node.Name, asleep)
	}
}

func (s archivedWeb) releaseVolumes() {
	for vol := range s.View().SetVolumes("shop", "web") {
		if vol.Phase == spec.VolumeRetained {
			s.Do(&state.ReleaseVolume{Namespace: "shop", Name: vol.Name(), At: s.Now()})
		}
	}
	s.rest()
}

// loseDataAndStart gives the set new volumes, whose first start is refused.
func (s archivedWeb) loseDataAndStart(remove func(archivedWeb)) {
	remove(s)
	s.rest()
	s.releaseVolumes()
	s.setNodesAsleep(true)
	s.apply(ordinaryFile)
	s.refuseEmptyStart()
}

func deleteWeb(s archivedWeb) {
	s.Do(&state.DeleteSet{Namespace: "shop", Name: "web", Retention: state.Retention{Keep: spec.Duration(time.Hour), Bytes: 1}})
}

func scaleWebToZero(s archivedWeb) {
	s.apply(func(set *spec.StatefulSetSpec) { set.Replicas = new(0) })
}

func (s archivedWeb) abandon() {
	s.t.Helper()
	s.restore(spec.AbandonRestore, "")
}

func TestAnEmptySetCanBeRestoredWithoutAConfirmation(t *testing.T) {
	t.Parallel()
	byCommand := func(s archivedWeb) { s.restore(spec.RunRestore, restoreTime) }
	for name, c := range map[string]struct{ remove, restore func(archivedWeb) }{
		"a recreated set":           {deleteWeb, byCommand},
		"a set that has served":     {scaleWebToZero, byCommand},
		"a block in the set's file": {deleteWeb, func(s archivedWeb) { s.apply(restoreTo(restoreTime)) }},
		"a set that is recreated while it waits": {deleteWeb, func(s archivedWeb) {
			deleteWeb(s)
			s.refuseEmptyStart()
			s.apply(ordinaryFile)
			s.refuseEmptyStart()
			byCommand(s)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFilledWeb(t)
			lineage := s.status().Lineage
			s.loseDataAndStart(c.remove)

			problems, err := s.api.Problems(t.Context(), "shop")
			if text := fmt.Sprintf("%+v", problems); err != nil || !strings.Contains(text, "supctl restore web --wait") || !strings.Contains(text, "--abandon") {
				t.Errorf("got the problems %s and %v, want one that offers a restore and an empty start", text, err)
			}
			if got, _, err := client.Get[spec.StatefulSet](t.Context(), s.api, client.StatefulSets, "shop", "web", client.ReadOptions{}); err != nil {
				t.Fatal(err)
			} else if got.Status.Restore == nil || !got.Status.Restore.Awaited {
				t.Errorf("got the restore status %+v, want an awaited restore", got.Status.Restore)
			}

			c.restore(s)
			s.failRestore()
			if got := s.set(); !got.RestorePending() || got.HasServed() || got.AwaitsRestore() || got.Archive.Lineage == lineage {
				t.Errorf("got the set %+v, want a pending restore, and another lineage than %s", got, lineage)
			}
			if got := s.View().DutyOf(s.set(), s.member("web-0")); !got.Initialize {
				t.Errorf("web-0 has the duty %+v, want it to fill its volume", got)
			}
		})
	}
}

func TestAnAcceptedEmptyStartDoesNotCoverALaterLoss(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	s.loseDataAndStart(deleteWeb)
	s.abandon()
	s.apply(ordinaryFile)
	if s.View().GuardsEmptyStart(s.set()) {
		t.Fatal("the set still waits, although its empty start was accepted")
	}

	s.setNodesAsleep(false)
	s.rest()
	if !s.member("web-2").Ready() || !s.View().HasData(s.set(), 0) {
		t.Fatalf("got the member %+v, want a ready set with data", s.member("web-2"))
	}
	s.loseDataAndStart(scaleWebToZero)
	if !s.set().AwaitsRestore() {
		t.Error("after a second loss, the set does not wait")
	}
}

func TestASetWithDataCannotAcceptAnEmptyStartInAdvance(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	for _, prepare := range []func(){func() {}, s.stop} {
		prepare()
		s.abandon()
		if !s.View().GuardsEmptyStart(s.set()) {
			t.Fatalf("got the set %+v, want one that would still wait after a loss", s.set())
		}
	}
}

func TestNoMemberWaitsBesideANodeThatCannotRecordAnAcceptance(t *testing.T) {
	t.Parallel()
	s := newFilledWeb(t)
	older := *s.View().Node("node-3")
	older.Level = state.LevelWithout(state.HeldEmptyStarts)
	s.Do(&state.RegisterNode{Node: older})
	if s.View().GuardsEmptyStart(s.set()) {
		t.Error("an empty member would wait, although no command could let it start")
	}
}
