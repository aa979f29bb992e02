package state_test

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A directory that was never in the cluster's log is listed as Found. Its ordinal does not start on an empty volume
// until a user has adopted or abandoned the directory.
func TestStrayDirectoriesAwaitAChoice(t *testing.T) {
	t.Parallel()
	base := lostLog(t)
	do := func(v *state.View, c state.Command) (*state.View, *spec.Error) {
		next, res := v.Apply(v.Index+1, state.Entry{At: at(300), Cmd: c})
		return next, res.Err
	}
	withStray := func(ordinal int, uid string) *state.View {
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

	// The directory belongs to a member that is only reserved, on another node.
	v := withStray(1, "x1")
	set := v.Set("default", "store")
	found := v.Volume("default", "data-store-1.x1")
	if found == nil || found.Phase != spec.VolumeFound || len(v.FoundFor(set, 1)) != 1 || len(v.FoundFor(set, 0)) != 0 {
		t.Fatalf("got the volume %+v, with FoundFor %v for store-1 and %v for store-0, want it Found for store-1 only", found, v.FoundFor(set, 1), v.FoundFor(set, 0))
	}
	taken, err := adopt(v, "data-store-1.x1")
	if got := taken.Volume("default", "data-store-1"); err != nil || got == nil || got.UID != "x1" || got.Phase != spec.VolumeRetained || got.From != "before" ||
		taken.Member("default", "store", 1) != nil || taken.Volume("default", "data-store-1.x1") != nil {
		t.Errorf("after the adoption the volume is %+v, %v, want x1 retained and the reservation removed", got, err)
	}
	without, err := do(v, &state.AbandonVolume{Namespace: "default", Name: "data-store-1.x1"})
	if got := without.Volume("default", "data-store-1.x1"); err != nil || got == nil || got.Phase != spec.VolumeAbandoned || len(without.FoundFor(set, 1)) != 0 {
		t.Errorf("after the abandonment the volume is %+v, %v, want it Abandoned and no longer awaiting a choice", got, err)
	}

	// The directory belongs to a running member, which does not wait. An adoption stops the member and then reassigns it.
	v = withStray(0, "x0")
	if len(v.FoundFor(set, 0)) != 0 {
		t.Error("a member that has its own directory waits for a choice")
	}
	if _, err := adopt(v, "data-store-0"); err == nil {
		t.Error("a volume that is in use was adopted")
	}
	was, ran := v.Volume("default", "data-store-0"), v.Member("default", "store", 0)
	v, err = adopt(v, "data-store-0.x0")
	if m := v.Member("default", "store", 0); err != nil || m.Desired != state.DesiredStop || m.Node != ran.Node || v.Volume("default", "data-store-0").UID != was.UID {
		t.Fatalf("after the adoption the member is %+v, %v, want it stopping and still on its old directory", m, err)
	}
	v = stopped(t, v, ran)
	own, kept := v.Volume("default", "data-store-0"), v.Volume("default", "data-store-0."+was.UID[:8])
	if m := v.Member("default", "store", 0); own == nil || own.UID != "x0" || own.Phase != spec.VolumeBound || m.Node != "n4" || kept == nil || kept.Phase != spec.VolumeAbandoned {
		t.Fatalf("after the stop the member is on %s with %+v, and the old volume is %+v, want n4 with x0 and the old one Abandoned", m.Node, own, kept)
	}
	// The member has not started since, so adopting the old directory again takes effect immediately.
	v, err = adopt(v, kept.Name())
	own = v.Volume("default", "data-store-0")
	if m := v.Member("default", "store", 0); err != nil || own.UID != was.UID || !own.Revived || m.Node != ran.Node {
		t.Errorf("after the second adoption the member is on %s with %+v, %v, want its old node and directory", m.Node, own, err)
	}

	// The ordinal has no member yet. A second adoption turns the first directory into a found one again.
	v, err = adopt(withStray(7, "x7"), "data-store-7.x7")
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
		t.Errorf("got the volumes %+v and %+v, %v, want y7 current and x7 Found", own, other, err)
	}
}

// stopped reports from a member's node that its present epoch has ended.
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
