package state_test

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// deletedSet returns a View in which a set of one member has been deleted completely. Its retention policy has released
// the member's directory.
func deletedSet(t *testing.T, keep state.Retention) *state.View {
	t.Helper()
	one := 1
	tpl := spec.Template{Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"sleep", "inf"}}}}}
	v := state.New()
	for _, c := range []func() state.Command{
		func() state.Command {
			return &state.InitCluster{ID: "c", Incarnation: "1", Plan: "none", Zone: spec.ClusterZone}
		},
		func() state.Command {
			return &state.RegisterNode{Node: state.Node{Name: "n1", ID: "n1.id", Run: "r", HostIP: "127.0.0.1", Level: state.OwnLevel()}}
		},
		func() state.Command {
			return &state.PutSet{Namespace: "default", Name: "web", UID: "u", Template: tpl, Spec: spec.StatefulSetSpec{
				Replicas: &one, ServiceName: "web", Processes: tpl.Processes, Volumes: []spec.VolumeSpec{{Name: "data"}},
				VolumeRetention: spec.VolumeRetention{WhenDeleted: spec.Delete},
			}}
		},
		func() state.Command {
			return &state.Reserve{Namespace: "default", Set: "web", IfGeneration: 1, Slots: []state.Slot{
				{UID: "m0", Node: "n1", IP: "127.0.0.1", VolumeUIDs: map[string]string{"data": "v0"}},
			}}
		},
		func() state.Command {
			return &state.Report{Node: "n1", Run: "r", Seq: 1, Volumes: []state.VolumeReport{{Namespace: "default", Name: "data-web-0", UID: "v0", Event: state.VolumeMade}}}
		},
		func() state.Command { return &state.DeleteSet{Namespace: "default", Name: "web", Retention: keep} },
		func() state.Command {
			return &state.StopMember{Namespace: "default", Set: "web", Gone: true, IfGeneration: v.Member("default", "web", 0).Generation}
		},
		func() state.Command {
			return &state.DropMember{Namespace: "default", Set: "web", IfGeneration: v.Member("default", "web", 0).Generation, ReleaseAt: at(3600)}
		},
		func() state.Command {
			return &state.DropSet{Namespace: "default", Name: "web", IfGeneration: v.Set("default", "web").Meta.Generation}
		},
	} {
		v = apply(t, v, c())
	}
	return v
}

func TestADeletedSetComesBackWithItsDirectories(t *testing.T) {
	t.Parallel()
	v := deletedSet(t, state.Retention{Keep: spec.Duration(time.Hour), Bytes: 1})
	back := apply(t, v, &state.Undelete{Kind: spec.KindStatefulSet, Namespace: "default", Name: "web"})
	s := back.Set("default", "web")
	if s == nil || s.Deleting || s.Replicas() != 1 || back.Revision("default", "web", s.Revision) == nil || back.Service("default", "web") == nil {
		t.Fatalf("the set is %+v, want it restored with its revision and its service", s)
	}
	if vol := back.Volume("default", "data-web-0"); vol == nil || !vol.Undo {
		t.Errorf("the volume is %+v, want it returning from the trash", vol)
	}
	if d := back.LastDeleted(spec.KindStatefulSet, "default", "web", "", at(0)); d != nil {
		t.Errorf("the set is still listed as deleted: %+v", d)
	}
	late := &state.Undelete{Kind: spec.KindStatefulSet, Namespace: "default", Name: "web"}
	if _, res := v.Apply(v.Index+1, state.Entry{At: v.Cluster.Now.Add(time.Hour), Cmd: late}); res.Err == nil || res.Err.Reason != "NotFound" {
		t.Errorf("Undelete after the deadline: got %v, want NotFound", res.Err)
	}
}

// A deletion from an older version has no Retention. It must keep its result, so no definition is stored.
func TestOldDeletionsKeepNothing(t *testing.T) {
	t.Parallel()
	v := deletedSet(t, state.Retention{})
	for d := range v.Deleted("", at(0)) {
		t.Errorf("the definition %+v is kept, want none", d)
	}
}

// Deleted definitions are limited by number and by size.
func TestDeletedDefinitionsAreBounded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ bytes, want int }{{1, state.MaxDeleted}, {state.MaxDeletedBytes / 4, 4}, {state.MaxDeletedBytes + 1, 0}} {
		v := deletedSet(t, state.Retention{})
		for range state.MaxDeleted + 5 {
			uid := string(rune('a' + v.Index%26))
			v = apply(t, v, &state.PutProgram{Namespace: "default", Name: "p" + at(int(v.Index)).Format("150405"), UID: uid})
			for p := range v.Programs("") {
				v = apply(t, v, &state.DeleteProgram{Namespace: "default", Name: p.Meta.Name, Retention: state.Retention{Keep: spec.Duration(time.Hour), Bytes: c.bytes}})
			}
		}
		n := 0
		for range v.Deleted("", v.Cluster.Now) {
			n++
		}
		if n != c.want {
			t.Errorf("with %d bytes each, %d definitions are kept, want %d", c.bytes, n, c.want)
		}
	}
}
