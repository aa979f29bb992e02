package plan_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// shape applies web with the given service and volumes.
func (b *fixture) shape(service string, volumes ...string) *spec.Error {
	b.t.Helper()
	return b.set(3, "a", func(s *spec.StatefulSetSpec) {
		s.ServiceName, s.Volumes = service, nil
		for _, v := range volumes {
			s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: v, Size: "1Gi"})
		}
	})
}

func (b *fixture) mustShape(service string, volumes ...string) {
	b.t.Helper()
	if err := b.shape(service, volumes...); err != nil {
		b.t.Fatal(err)
	}
}

// phases returns the phase of a volume, followed by "held" if its member has it.
func (b *fixture) phases(name string) string {
	b.t.Helper()
	v := b.v.Volume("default", name)
	if v == nil {
		return "none"
	}
	out := v.Phase
	for _, own := range b.v.MemberVolumes(v.Namespace, v.Set, v.Ordinal) {
		if own == v {
			out += " held"
		}
	}
	return out
}

func (b *fixture) wantPhase(name, want string) {
	b.t.Helper()
	if got := b.phases(name); got != want {
		b.t.Errorf("%s is %s, want %s", name, got, want)
	}
}

// A member uses an added volume from its next start on. A dropped volume is retained at that start, and returns as the same
// directory. Both changes restart the members one at a time.
func TestVolumesAreAddedAndDropped(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustShape("web", "data")
	b.converge()
	first, data := b.v.Set("default", "web").Revision, b.v.Volume("default", "data-web-1").UID

	b.mustShape("web", "data", "logs")
	b.wantPhase("logs-web-1", "Pending held")
	b.expect("stop 2 Rollout")
	b.converge()
	b.all("a")
	logs := b.v.Volume("default", "logs-web-1")
	if m := b.v.Member("default", "web", 1); logs.Node != m.Node || !logs.Added || m.Fresh || m.Joining || m.VolumesState != "returned" {
		t.Errorf("got the volume %+v and the member %+v, want an added volume on the node of a returning member", logs, m)
	}
	if b.v.Volume("default", "data-web-1").UID != data {
		t.Error("adding a volume replaced the data directory")
	}

	b.mustShape("web", "data")
	if got := b.v.Set("default", "web").Revision; got != first {
		t.Errorf("revision %s, want the first, %s, again", got, first)
	}
	b.expect("stop 2 Rollout")
	b.report(spec.MemberStopped, 2)
	b.wantPhase("logs-web-2", "Bound held") // a stopped member may still start on its old revision
	b.expect("start 2")
	b.wantPhase("logs-web-2", "Retained")
	b.wantPhase("logs-web-1", "Bound held") // the member is running and may write to it
	if err := b.apply(&state.ReleaseVolume{Namespace: "default", Name: "logs-web-1", At: b.now}); err == nil || err.Reason != "VolumeInUse" {
		t.Errorf("releasing a volume in use returned %v, want the reason VolumeInUse", err)
	}
	b.converge()
	b.wantPhase("logs-web-1", "Retained")

	b.mustShape("web", "logs", "data")
	b.wantPhase("logs-web-1", "Bound held")
	b.converge()
	b.all("a")
	if again := b.v.Volume("default", "logs-web-1"); again.UID != logs.UID || !again.Returned {
		t.Errorf("volume %+v, want %+v again", again, logs)
	}
}

// Undoing the drop of a volume returns the directories, also to the members that had already restarted without them.
func TestUndoBringsVolumesBack(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustShape("web", "data", "logs")
	b.converge()
	uids := [2]string{b.v.Volume("default", "logs-web-0").UID, b.v.Volume("default", "logs-web-2").UID}
	b.mustShape("web", "data")
	b.settle()
	b.report(spec.MemberStopped, 2)
	b.settle()
	b.report(spec.MemberRunning, 2)
	b.wantPhase("logs-web-2", "Retained")
	b.do(&state.UndoRollout{Namespace: "default", Name: "web", Revision: b.v.Set("default", "web").Current, UID: "x"})
	if stops := b.converge(); len(stops) == 0 || len(stops) > 2 {
		t.Errorf("the undo stopped %v, want only the updated members", stops)
	}
	b.all("a")
	if got := [2]string{b.v.Volume("default", "logs-web-0").UID, b.v.Volume("default", "logs-web-2").UID}; got != uids {
		t.Errorf("directories %v, want %v", got, uids)
	}
	if s := b.v.Set("default", "web"); len(s.Spec.Volumes) != 2 || s.Spec.Volumes[1].Size != "1Gi" {
		t.Errorf("the definition has the volumes %+v, want data and logs of 1Gi", s.Spec.Volumes)
	}
}

// Members below the partition keep the volumes that their revision names, also across restarts.
func TestDroppedVolumeBelowThePartition(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	part := func(volumes ...string) func(*spec.StatefulSetSpec) {
		return func(s *spec.StatefulSetSpec) {
			s.UpdateStrategy = spec.UpdateStrategy{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{Partition: 2}}
			s.Volumes = nil
			for _, v := range volumes {
				s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: v})
			}
		}
	}
	b.mustSet(3, "a", part("data", "logs"))
	b.converge()
	uid := b.v.Volume("default", "logs-web-1").UID
	b.mustSet(3, "a", part("data"))
	b.converge()
	b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 1})
	b.converge()
	b.wantPhase("logs-web-1", "Bound held")
	b.wantPhase("logs-web-2", "Retained")
	if b.v.Volume("default", "logs-web-1").UID != uid {
		t.Error("the restart replaced the directory of logs-web-1")
	}
	// The member gets the volume again after a scale-down and a scale-up.
	for _, n := range []int{1, 3} {
		b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: n})
		b.converge()
	}
	b.all("a")
	b.wantPhase("logs-web-1", "Bound held")
}

// No member starts on a revision that needs a volume which was dropped and released. The member keeps running, and its wait
// explains why.
func TestRevisionWithAReleasedVolumeIsRefused(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustShape("web", "data", "logs")
	b.converge()
	b.mustShape("web", "data")
	b.settle()
	b.report(spec.MemberStopped, 2)
	b.settle()
	b.report(spec.MemberRunning, 2)
	b.do(&state.ReleaseVolume{Namespace: "default", Name: "logs-web-2", At: b.now})
	old := b.v.Set("default", "web").Current
	if err := b.apply(&state.UndoRollout{Namespace: "default", Name: "web", Revision: old, UID: "x"}); err == nil || err.Reason != "VolumeReleasing" {
		t.Errorf("the undo returned %v, want the reason VolumeReleasing", err)
	}
	if err := b.set(3, "a", func(s *spec.StatefulSetSpec) {
		s.UpdateStrategy = spec.UpdateStrategy{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{Partition: 3}}
		s.Volumes = []spec.VolumeSpec{{Name: "data"}}
	}); err != nil {
		t.Fatal(err)
	}
	b.do(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{2}})
	b.expect()
	if got := b.waits(); !strings.Contains(got, "web-2 VolumeDropped") {
		t.Errorf("got the waits %q, want them to include web-2 VolumeDropped", got)
	}
}

// A volume can grow but not shrink, and the network mode cannot change from Member to Node.
func TestWhatCannotBeChanged(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustShape("web", "data")
	b.converge()
	size := func(q spec.Quantity) func(*spec.StatefulSetSpec) {
		return func(s *spec.StatefulSetSpec) { s.Volumes[0].Size = q }
	}
	b.mustSet(3, "a", size("2Gi"))
	b.expect()
	if got := b.v.Volume("default", "data-web-1").Size; got != "2Gi" {
		t.Errorf("got the size %s, want 2Gi", got)
	}
	if err := b.set(3, "a", size("1Gi")); err == nil || err.Reason != "FixedField" || !strings.Contains(err.Message, "cannot shrink") {
		t.Errorf("shrinking a volume returned %v, want the reason FixedField", err)
	}
	if err := b.set(3, "a", func(s *spec.StatefulSetSpec) { s.Network.Mode = spec.NetworkNode }); err == nil || err.Reason != "FixedField" || !strings.Contains(err.Message, "a new address") {
		t.Errorf("changing the network mode returned %v, want the reason FixedField", err)
	}
}

// A changed service name is rolled out. Both services govern the set until all members are updated.
func TestServiceIsChanged(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustShape("web", "data")
	b.converge()
	b.mustShape("front", "data")
	b.expect("stop 2 Rollout")
	b.report(spec.MemberStopped, 2)
	b.settle()
	b.report(spec.MemberRunning, 2)
	b.settle()
	for name, want := range map[string]int{"web": 1, "front": 1, "other": 0} {
		if got := len(b.v.Governs("default", name)); got != want {
			t.Errorf("%s governs %d sets, want %d", name, got, want)
		}
	}
	if a, z := b.v.FQDN(b.v.Member("default", "web", 0)), b.v.FQDN(b.v.Member("default", "web", 2)); !strings.HasPrefix(a, "web-0.web.") || !strings.HasPrefix(z, "web-2.front.") {
		t.Errorf("got the names %s and %s, want web-0 in service web and web-2 in service front", a, z)
	}
	b.converge()
	b.all("a")
	if len(b.v.Governs("default", "web")) != 0 || b.v.Service("default", "web") != nil || b.v.Service("default", "front") == nil {
		t.Error("the old service is still there, or the new one is not")
	}
}

// Changes to the pod management policy and the retention take effect without a restart.
func TestPolicyAndRetentionNeedNoRestart(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	if err := b.set(3, "a", func(s *spec.StatefulSetSpec) {
		s.PodManagementPolicy, s.VolumeRetention.WhenScaled = spec.Parallel, spec.Delete
		s.MinReady, s.OnNodeLoss = new(spec.Duration(1)), spec.Fence
	}); err != nil {
		t.Fatal(err)
	}
	b.expect()
}
