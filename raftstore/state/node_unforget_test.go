package state_test

import (
	"bytes"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// lostWithData returns a View in which store-0 and store-1 run on n3, each with a directory. That node is labeled,
// cordoned and Lost. A third directory on it has been released.
func lostWithData(t *testing.T) *state.View {
	t.Helper()
	two := 2
	tpl := spec.Template{Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"sleep", "inf"}}}}}
	node := func(name string) state.Node {
		return state.Node{Name: name, ID: name + ".1", Run: "r", HostIP: "127.0.0.1", Level: state.OwnLevel()}
	}
	v := state.New()
	do := func(c state.Command) { v = apply(t, v, c) }
	do(&state.InitCluster{ID: "c", Incarnation: "1", Plan: "none", Zone: spec.ClusterZone})
	do(&state.RegisterNode{Node: node("n3")})
	do(&state.RegisterNode{Node: node("n4")})
	do(&state.PutSet{Namespace: "default", Name: "store", UID: "u", Template: tpl, Spec: spec.StatefulSetSpec{
		Replicas: &two, ServiceName: "store", PodManagementPolicy: spec.Parallel, Processes: tpl.Processes, Volumes: []spec.VolumeSpec{{Name: "data"}}, OnNodeLoss: spec.Keep,
	}})
	slots := []state.Slot{
		{Ordinal: 0, UID: "m0", Node: "n3", IP: "127.0.0.1", VolumeUIDs: map[string]string{"data": "volume-0"}},
		{Ordinal: 1, UID: "m1", Node: "n3", IP: "127.0.0.1", VolumeUIDs: map[string]string{"data": "volume-1"}},
	}
	do(&state.Reserve{Namespace: "default", Set: "store", IfGeneration: 1, Slots: slots})
	report := state.Report{Node: "n3", Run: "r", Seq: 1}
	for i := range slots {
		do(&state.StartMember{Namespace: "default", Set: "store", Ordinal: i, Revision: tpl.Hash(), IfGeneration: v.Member("default", "store", i).Generation})
		report.Members = append(report.Members, state.MemberReport{Namespace: "default", Set: "store", Ordinal: i, Seen: state.Observation{
			Epoch: uint64(i + 1), Phase: spec.MemberRunning, Ready: true, Started: true, Steady: true,
		}})
		report.Volumes = append(report.Volumes, state.VolumeReport{
			Namespace: "default", Name: spec.VolumeName("data", "store", i), UID: slots[i].VolumeUIDs["data"], Event: state.VolumeMade, Path: "/d",
		})
	}
	do(&report)
	do(&state.Report{Node: "n3", Run: "r", Seq: 2, Strays: []state.StrayVolume{{Namespace: "default", Set: "old", Template: "data", UID: "volume-old", Path: "/old", Cluster: "c"}}})
	do(&state.ReleaseVolume{Namespace: "default", Name: "data-old-0.volume-o", At: at(1 << 20)})
	do(&state.LabelNode{Name: "n3", Set: map[string]string{"rack": "r1"}})
	do(&state.CordonNode{Name: "n3", Cordon: true})
	for _, s := range []string{spec.NodeSuspect, spec.NodeLost} {
		do(&state.SetNode{Name: "n3", State: s, IfGeneration: v.Node("n3").Generation})
	}
	return v
}

func forget(keep time.Duration) *state.ForgetNode {
	return &state.ForgetNode{Name: "n3", ID: "n3.1", Keep: spec.Duration(keep)}
}

func TestUnforgetRestoresTheNode(t *testing.T) {
	t.Parallel()
	lost := lostWithData(t)
	gone := apply(t, lost, forget(time.Hour))
	if m := gone.Member("default", "store", 0); m.Node != "n3.1" || m.Seen.Phase != spec.MemberStopped {
		t.Fatalf("store-0 of a forgotten node is %+v, want it stopped on n3.1", m)
	}
	var snap bytes.Buffer
	if err := gone.WriteSnapshot(&snap); err != nil {
		t.Fatal(err)
	}
	gone, err := state.ReadSnapshot(&snap)
	if err != nil {
		t.Fatal(err)
	}
	back := apply(t, gone, &state.UnforgetNode{Node: "n3"})
	n, was := back.Node("n3"), lost.Node("n3")
	if n == nil || n.ID != "n3.1" || n.State != spec.NodeLost || !n.Cordoned || n.Labels["rack"] != "r1" || n.Run != was.Run || back.Cluster.Forgot("n3.1") != nil {
		t.Fatalf("the node is %+v, want it as it was", n)
	}
	for i := range 2 {
		m, before := back.Member("default", "store", i), lost.Member("default", "store", i)
		if m.Node != "n3" || m.Epoch != before.Epoch || !m.Ready() || m.Before != nil {
			t.Errorf("store-%d is %+v, want it still running on n3", i, m)
		}
		if vol := back.Volume("default", spec.VolumeName("data", "store", i)); vol.Node != "n3" || vol.Phase != spec.VolumeBound || !vol.Revived {
			t.Errorf("the member's volume is %+v, want it bound and revived on n3", vol)
		}
	}
	if vol := back.Volume("default", "data-old-0.volume-o"); vol == nil || vol.Node != "n3" || vol.Phase != spec.VolumeReleasing {
		t.Errorf("the released volume is %+v, want it still Releasing on n3", vol)
	}
	if res := try(back, &state.UnforgetNode{Node: "n3"}); res.Err != nil || res.Changed {
		t.Errorf("a repeated UnforgetNode gave %+v, want no error and no change", res)
	}
}

// While the node was forgotten, store-0 was taken over by another node, and store-1 only had its volume abandoned.
// UnforgetNode returns only store-1.
func TestUnforgetKeepsReplacements(t *testing.T) {
	t.Parallel()
	v := apply(t, lostWithData(t), forget(time.Hour))
	for i := range 2 {
		v = apply(t, v, &state.AbandonVolume{Namespace: "default", Name: spec.VolumeName("data", "store", i)})
	}
	m := v.Member("default", "store", 0)
	v = apply(t, v, &state.TakeOver{Namespace: "default", Set: "store", IfEpoch: m.Epoch, IfGeneration: m.Generation, Slot: state.Slot{
		UID: "m0", Node: "n4", IP: "127.0.0.2", VolumeUIDs: map[string]string{"data": "volume-new"},
	}})
	back := apply(t, v, &state.UnforgetNode{Node: "n3.1"})
	if m := back.Member("default", "store", 0); m.Node != "n4" || m.Seen.Phase != spec.MemberStopped || m.Before != nil {
		t.Errorf("store-0 is %+v, want it to stay on n4", m)
	}
	if vol := back.Volume("default", "data-store-0"); vol.Node != "n4" || vol.UID != "volume-new" {
		t.Errorf("the volume of store-0 is %+v, want the new one on n4", vol)
	}
	if old := back.Volume("default", "data-store-0.volume-0"); old == nil || old.Node != "n3" || old.Phase != spec.VolumeAbandoned {
		t.Errorf("the old volume of store-0 is %+v, want it kept on n3", old)
	}
	if m := back.Member("default", "store", 1); m.Node != "n3" || !m.Ready() {
		t.Errorf("store-1 is %+v, want it back on n3", m)
	}
	if vol := back.Volume("default", "data-store-1"); vol == nil || vol.Node != "n3" || vol.Phase != spec.VolumeBound || !vol.AbandonedAt.IsZero() || !vol.Revived {
		t.Errorf("the volume of store-1 is %+v, want it in use again", vol)
	}
}

func TestUnforgetIsRefused(t *testing.T) {
	t.Parallel()
	lost := lostWithData(t)
	other := state.Node{Name: "n3", ID: "n3.2", Run: "r", HostIP: "127.0.0.1"}
	for _, c := range []struct {
		name, reason string
		v            *state.View
		late         time.Duration
		node         string
	}{
		{"the node was never forgotten", "NotFound", lost, 0, "n9"},
		{"the deadline has passed", "TooLate", apply(t, lost, forget(time.Hour)), time.Hour, "n3"},
		{"an older version forgot the node", "TooLate", apply(t, lost, forget(0)), 0, "n3"},
		{"another machine has the node's name", "NameTaken", apply(t, apply(t, lost, forget(time.Hour)), &state.RegisterNode{Node: other}), 0, "n3"},
		{"the node left the cluster", "NodeLeft", apply(t, lost, &state.RemoveNode{Name: "n4", ID: "n4.1"}), 0, "n4"},
	} {
		_, res := c.v.Apply(c.v.Index+1, state.Entry{At: c.v.Cluster.Now.Add(c.late), Cmd: &state.UnforgetNode{Node: c.node}})
		if res.Err == nil || res.Err.Reason != c.reason {
			t.Errorf("%s: got %v, want %s", c.name, res.Err, c.reason)
		}
	}
}

// A member whose start had not been reported when its node was forgotten may still be running there after UnforgetNode.
func TestUnreportedMemberMayRunAfterUnforget(t *testing.T) {
	t.Parallel()
	lost := lostWithData(t)
	m := *lost.Member("default", "store", 0)
	m.Seen = state.Observation{}
	*lost.Member("default", "store", 0) = m
	back := apply(t, apply(t, lost, forget(time.Hour)), &state.UnforgetNode{Node: "n3"})
	if got := back.Member("default", "store", 0); back.Over(back.Set("default", "store"), got) {
		t.Errorf("store-0 counts as ended: %+v", got.Seen)
	}
}

// A ForgetNode from an older version has no Keep. It must keep its result, so nothing is stored for UnforgetNode.
func TestForgetWithoutKeepStoresNothing(t *testing.T) {
	t.Parallel()
	v := apply(t, lostWithData(t), forget(0))
	if f := v.Cluster.Forgot("n3.1"); f.Node != nil || f.Released != nil || !f.Until.IsZero() {
		t.Errorf("the forgotten node is %+v, want no record, released volumes or deadline", f)
	}
	if m := v.Member("default", "store", 0); m.Before != nil {
		t.Errorf("Member.Before is %+v, want nil", m.Before)
	}
}

// An older node that returns does not lower the cluster's level, because the log may already use the newer commands.
func TestUnforgottenNodeKeepsTheClusterLevel(t *testing.T) {
	t.Parallel()
	v := lostWithData(t)
	gone := apply(t, v, forget(time.Hour))
	older := *gone.Cluster.Forgotten[0].Node
	older.Level.Commands = state.FirstCommands
	gone.Cluster.Forgotten[0].Node = &older
	back := apply(t, gone, &state.UnforgetNode{Node: "n3"})
	if least, _, _ := back.Level(); least != state.OwnLevel() {
		t.Errorf("the cluster's level is %+v, want that of this version", least)
	}
}

func try(v *state.View, c state.Command) state.Result {
	_, res := v.Apply(v.Index+1, entry(c))
	return res
}
