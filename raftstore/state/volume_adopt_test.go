package state_test

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// TestStrays: a directory that no log of the cluster has known is listed, nobody starts empty in its place, and a
// command chooses.
func TestStrays(t *testing.T) {
	t.Parallel()
	base := lostLog(t)
	do := func(v *state.View, c state.Command) (*state.View, *spec.Error) {
		next, res := v.Apply(v.Index+1, state.Entry{At: at(300), Cmd: c})
		return next, res.Err
	}
	told := func(ordinal int, uid string) *state.View {
		v, err := do(base, &state.Report{Node: "n4", Run: "r1", Seq: 1, Strays: []state.StrayVolume{{
			Namespace: "default", Set: "store", Template: "data", Ordinal: ordinal, UID: uid, Path: "/" + uid, Cluster: "before", Epoch: 7,
		}}})
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	adopt := func(v *state.View, name string) (*state.View, *spec.Error) {
		return do(v, &state.AdoptVolume{Namespace: "default", Name: name})
	}

	// Of one that was only reserved, on another node.
	v := told(1, "x1")
	set := v.Set("default", "store")
	found := v.Volume("default", "data-store-1.x1")
	if found == nil || found.Phase != spec.VolumeFound || len(v.FoundFor(set, 1)) != 1 || len(v.FoundFor(set, 0)) != 0 {
		t.Fatalf("found %+v; for 1 %v, for 0 %v", found, v.FoundFor(set, 1), v.FoundFor(set, 0))
	}
	taken, err := adopt(v, "data-store-1.x1")
	if got := taken.Volume("default", "data-store-1"); err != nil || got == nil || got.UID != "x1" || got.Phase != spec.VolumeRetained || got.From != "before" ||
		taken.Member("default", "store", 1) != nil || taken.Volume("default", "data-store-1.x1") != nil {
		t.Errorf("adopted it is %+v, %v", got, err)
	}
	without, err := do(v, &state.AbandonVolume{Namespace: "default", Name: "data-store-1.x1"})
	if got := without.Volume("default", "data-store-1.x1"); err != nil || got == nil || got.Phase != spec.VolumeAbandoned || len(without.FoundFor(set, 1)) != 0 {
		t.Errorf("given up it is %+v, %v", got, err)
	}

	// Of one that runs: nobody waits; when somebody chooses it, the member is stopped, and then has it on its node.
	v = told(0, "x0")
	if len(v.FoundFor(set, 0)) != 0 {
		t.Error("a member that has its directory waits")
	}
	if _, err := adopt(v, "data-store-0"); err == nil {
		t.Error("one that was not found was adopted")
	}
	was, ran := v.Volume("default", "data-store-0"), v.Member("default", "store", 0)
	v, err = adopt(v, "data-store-0.x0")
	if m := v.Member("default", "store", 0); err != nil || m.Desired != state.DesiredStop || m.Node != ran.Node || v.Volume("default", "data-store-0").UID != was.UID {
		t.Fatalf("the directory in use gave way before its member had stopped: %+v, %v", m, err)
	}
	v = stopped(t, v, ran)
	own, kept := v.Volume("default", "data-store-0"), v.Volume("default", "data-store-0."+was.UID[:8])
	if m := v.Member("default", "store", 0); own == nil || own.UID != "x0" || own.Phase != spec.VolumeBound || m.Node != "n4" || kept == nil || kept.Phase != spec.VolumeAbandoned {
		t.Fatalf("stopped, it is on %s with %+v; kept: %+v", m.Node, own, kept)
	}
	// And back: the member has not started since, so that it goes at once.
	v, err = adopt(v, kept.Name())
	own = v.Volume("default", "data-store-0")
	if m := v.Member("default", "store", 0); err != nil || own.UID != was.UID || !own.Revived || m.Node != ran.Node {
		t.Errorf("taken back, it is on %s with %+v, %v", m.Node, own, err)
	}

	// Of nobody's yet; and the two may change places.
	v, err = adopt(told(7, "x7"), "data-store-7.x7")
	if err != nil {
		t.Fatal(err)
	}
	v, err = do(v, &state.Report{Node: "n4", Run: "r1", Seq: 2, Strays: []state.StrayVolume{{
		Namespace: "default", Set: "store", Template: "data", Ordinal: 7, UID: "y7", Path: "/y7", Cluster: "c1",
	}}})
	if err != nil {
		t.Fatal(err)
	}
	v, err = adopt(v, "data-store-7.y7")
	own, other := v.Volume("default", "data-store-7"), v.Volume("default", "data-store-7.x7")
	if err != nil || own == nil || own.UID != "y7" || other == nil || other.Phase != spec.VolumeFound || other.From != "before" {
		t.Errorf("after the change %+v and %+v, %v", own, other, err)
	}
}

// stopped has the node of a member tell that its present epoch is over.
func stopped(t *testing.T, v *state.View, m *state.Member) *state.View {
	t.Helper()
	n := v.Node(m.Node)
	next, res := v.Apply(v.Index+1, state.Entry{At: at(301), Cmd: &state.Report{Node: n.Name, Run: n.Run, Seq: n.Seq + 1, Members: []state.MemberReport{
		{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Seen: state.Observation{Epoch: m.Epoch, Phase: spec.MemberStopped}},
	}}})
	if res.Err != nil {
		t.Fatal(res.Err)
	}
	return next
}
