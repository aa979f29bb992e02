package state_test

import (
	"math/rand/v2"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// orphan returns a node's report that store-0 runs with an epoch from the lost part of the log.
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

// After a recovery, a member that was restarted in the lost part of the log keeps running with its directory, on its
// old node or on another one. Reports with any other epoch are ignored.
func TestRunningMembersAreAdopted(t *testing.T) {
	t.Parallel()
	v := lostLog(t)
	log := v.Cluster.Epoch
	v = v.RecoveredFromFile("i2", "test", at(550))
	old := v.Member("default", "store", 0)
	taken := func(what string, got *state.View, node, uid string, epoch uint64) {
		t.Helper()
		m, vol := got.Member("default", "store", 0), got.Volume("default", "data-store-0")
		if m.Node != node || m.Epoch != epoch || vol == nil || vol.UID != uid || vol.Node != node || vol.Phase != spec.VolumeBound {
			t.Errorf("%s: got the member %+v on the volume %+v, want epoch %d on node %s with directory %s", what, m, vol, epoch, node, uid)
		}
	}
	same := orphan(log+3, "store-v1")
	taken("on its old node", heard(t, v, "n3", 2, state.Report{Running: []state.RunningMember{same}}), "n3", "store-v1", log+3)
	moved := heard(t, v, "n4", 1, state.Report{Running: []state.RunningMember{orphan(log+5, "newer-uid")}})
	taken("on another node", moved, "n4", "newer-uid", log+5)
	if kept := moved.Volume("default", "data-store-0.store-v1"); kept == nil || kept.Node != "n3" || kept.Phase != spec.VolumeAbandoned || !kept.Marked {
		t.Errorf("the older directory is %+v, want it kept", kept)
	}
	taken("with an older epoch on the old node", heard(t, moved, "n3", 2, state.Report{Running: []state.RunningMember{same}}), "n4", "newer-uid", log+5)
	taken("an epoch that the log knows", heard(t, v, "n4", 1, state.Report{Running: []state.RunningMember{orphan(log, "newer-uid")}}), "n3", "store-v1", old.Epoch)
	taken("an epoch that was never issued", heard(t, v, "n4", 1, state.Report{Running: []state.RunningMember{orphan(v.Cluster.Epoch+1, "newer-uid")}}), "n3", "store-v1", old.Epoch)

	// A member that is not running is assigned to the node of its newest directory.
	f := state.FoundVolume{Namespace: "default", Set: "store", Template: "data", UID: "newer-uid", Path: "/x", Epoch: log + 5}
	down := heard(t, v, "n4", 1, state.Report{Found: []state.FoundVolume{f}, Rules: state.FoundRulesNow})
	taken("only the directory was found", down, "n4", "newer-uid", old.Epoch)
	if m := down.Member("default", "store", 0); !m.MayStart() {
		t.Errorf("the member is %+v, want it stopped and ready to start", m)
	}
}

// In whatever order the nodes report a member's epochs and directories, the member ends up with the newest directory,
// and all directories keep their records.
func TestNewestDirectoryWinsInAnyOrder(t *testing.T) {
	t.Parallel()
	base := lostLog(t)
	log := base.Cluster.Epoch
	base = base.RecoveredFromFile("i2", "test", at(550))
	for seed := range uint64(waittest.Seeds(300)) {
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
			t.Errorf("seed %d, order %v: the member is on %s with %s, want %s with %s", seed, order, m.Node, vol.UID, nodes[last], uids[last])
		}
		have := 0
		for vol := range v.Volumes("default") {
			if vol.Ordinal == 0 && vol.Made {
				have++
			}
		}
		if have != last+1 {
			t.Errorf("seed %d, order %v: %d directories are known, want %d", seed, order, have, last+1)
		}
	}
}
