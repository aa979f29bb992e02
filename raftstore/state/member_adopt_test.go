package state_test

import (
	"math/rand/v2"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// orphan is what a node tells of store-0, started with an epoch of the lost part of the log.
func orphan(epoch uint64, uid string) state.RunningMember {
	return state.RunningMember{
		Namespace: "default", Set: "store", Epoch: epoch, UID: "again", Revision: "lost", IP: "127.64.0.31",
		Volumes: []state.FoundVolume{{Namespace: "default", Set: "store", Template: "data", UID: uid, Path: "/" + uid}},
	}
}

func heard(t *testing.T, v *state.View, node string, seq uint64, r state.Report) *state.View {
	t.Helper()
	r.Node, r.Run, r.Seq = node, "r1", seq
	next, res := v.Apply(v.Index+1, state.Entry{At: at(600), Cmd: &r})
	if res.Err != nil {
		t.Fatal(res.Err)
	}
	return next
}

// TestRunningMembersAreTakenUp: a member that was restarted since, where it was or on another node, runs on with its
// directory; nobody else is believed.
func TestRunningMembersAreTakenUp(t *testing.T) {
	t.Parallel()
	v := lostLog(t)
	log := v.Cluster.Epoch
	v = v.RecoveredFromFile("i2", "test", at(550))
	old := v.Member("default", "store", 0)
	taken := func(what string, got *state.View, node, uid string, epoch uint64) {
		t.Helper()
		m, vol := got.Member("default", "store", 0), got.Volume("default", "data-store-0")
		if m.Node != node || m.Epoch != epoch || vol == nil || vol.UID != uid || vol.Node != node || vol.Phase != spec.VolumeBound {
			t.Errorf("%s: it is %+v on %+v; want epoch %d on %s, %s", what, m, vol, epoch, node, uid)
		}
	}
	same := orphan(log+3, "store-v1")
	taken("where it was", heard(t, v, "n3", 2, state.Report{Running: []state.RunningMember{same}}), "n3", "store-v1", log+3)
	moved := heard(t, v, "n4", 1, state.Report{Running: []state.RunningMember{orphan(log+5, "newer-uid")}})
	taken("on another node", moved, "n4", "newer-uid", log+5)
	if kept := moved.Volume("default", "data-store-0.store-v1"); kept == nil || kept.Node != "n3" || kept.Phase != spec.VolumeAbandoned || !kept.Marked {
		t.Errorf("the older directory is %+v, want it kept", kept)
	}
	taken("an older life beside it", heard(t, moved, "n3", 2, state.Report{Running: []state.RunningMember{same}}), "n4", "newer-uid", log+5)
	taken("an epoch that the log knows", heard(t, v, "n4", 1, state.Report{Running: []state.RunningMember{orphan(log, "newer-uid")}}), "n3", "store-v1", old.Epoch)
	taken("an epoch that nobody gave", heard(t, v, "n4", 1, state.Report{Running: []state.RunningMember{orphan(v.Cluster.Epoch+1, "newer-uid")}}), "n3", "store-v1", old.Epoch)

	// Down, it goes on where its newest directory is.
	f := state.FoundVolume{Namespace: "default", Set: "store", Template: "data", UID: "newer-uid", Path: "/x", Epoch: log + 5}
	down := heard(t, v, "n4", 1, state.Report{Found: []state.FoundVolume{f}, Rules: state.FoundRulesNow})
	taken("found", down, "n4", "newer-uid", old.Epoch)
	if m := down.Member("default", "store", 0); !m.MayStart() {
		t.Errorf("it is %+v, want it down", m)
	}
}

// TestTheNewestWins: in whatever order nodes tell of a member's lives and directories, it ends with the newest, and no
// directory is forgotten.
func TestTheNewestWins(t *testing.T) {
	t.Parallel()
	base := lostLog(t)
	log := base.Cluster.Epoch
	base = base.RecoveredFromFile("i2", "test", at(550))
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 2))
		v, seq := base, map[string]uint64{"n3": 1, "n4": 0}
		uids := []string{"store-v1", "bbbbbbbb", "cccccccc", "dddddddd"} // in the order in which the ordinal got them
		nodes := []string{"n3", "n4", "n3", "n4"}
		last := 1 + rng.IntN(3)
		order := rng.Perm(last + 1)
		for _, i := range order {
			seq[nodes[i]]++
			epoch := log + uint64(i)*10 + 1
			f := state.FoundVolume{Namespace: "default", Set: "store", Template: "data", UID: uids[i], Path: "/x", Epoch: epoch}
			r := state.Report{Found: []state.FoundVolume{f}, Rules: state.FoundRulesNow}
			if rng.IntN(2) == 0 {
				r.Running = []state.RunningMember{orphan(epoch, uids[i])}
			}
			v = heard(t, v, nodes[i], seq[nodes[i]], r)
		}
		if vol, m := v.Volume("default", "data-store-0"), v.Member("default", "store", 0); vol.UID != uids[last] || m.Node != nodes[last] {
			t.Errorf("seed %d, told %v: it is on %s with %s, want %s with %s", seed, order, m.Node, vol.UID, nodes[last], uids[last])
		}
		have := 0
		for vol := range v.Volumes("default") {
			if vol.Ordinal == 0 && vol.Made {
				have++
			}
		}
		if have != last+1 {
			t.Errorf("seed %d, told %v: %d directories are known, want %d", seed, order, have, last+1)
		}
	}
}
