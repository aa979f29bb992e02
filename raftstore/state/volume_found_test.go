package state_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// lostLog returns a View as a snapshot file might hold it. The set store has two members on n3, and only store-0 has run.
func lostLog(t *testing.T) *state.View {
	t.Helper()
	v := state.New()
	story := append([]state.Command{&state.InitCluster{ID: "c1", Incarnation: "i1", Plan: "loopback", PlanCIDR: "127.64.0.0/20", Zone: "cluster.local"}}, lossStory(1, 0)[:9]...)
	two, ok := story[6].(*state.Reserve)
	if !ok {
		t.Fatalf("entry 6 of the story is a %T, want a Reserve", story[6])
	}
	second := two.Slots[0]
	second.Ordinal, second.IP, second.UID, second.VolumeUIDs = 1, "127.64.0.40", "store-u1", map[string]string{"data": "store-w1"}
	two.Slots = append(two.Slots, second)
	story = append(story, &state.AddJoinToken{ID: "t", Hash: "h", Uses: 1, Expires: at(9999)})
	for i, c := range story {
		var res state.Result
		if v, res = v.Apply(uint64(i+1), state.Entry{At: at(i), Cmd: c}); res.Err != nil {
			t.Fatalf("%s: %v", state.Kind(c), res.Err)
		}
	}
	return v
}

func found(v *state.View, node string, seq uint64, f ...state.FoundVolume) *state.View {
	for i := range f {
		f[i].Namespace, f[i].Set, f[i].Template = "default", "store", "data"
		f[i].Path = "/" + f[i].UID
	}
	v, _ = v.Apply(v.Index+1, state.Entry{At: at(int(seq) + 100), Cmd: &state.Report{Node: node, Run: "r1", Seq: seq, Found: f, Rules: state.FoundRulesNow}})
	return v
}

// After a recovery from a file, no epoch or resourceVersion is issued twice, and no join token can be used again.
func TestRecoveryFromFileReusesNothing(t *testing.T) {
	t.Parallel()
	v := lostLog(t)
	r := v.RecoveredFromFile("i2", "test", time.Time{})
	switch {
	case r.Cluster.Epoch < v.Cluster.Epoch+state.EpochLeap, r.Index < v.Index+state.IndexLeap:
		t.Errorf("got epoch %d and index %d, want a leap from %d and %d", r.Cluster.Epoch, r.Index, v.Cluster.Epoch, v.Index)
	case r.Cluster.Frozen == nil, r.Cluster.Recovered != "i2", r.Cluster.Incarnation != "i2", len(r.Cluster.JoinTokens) != 0:
		t.Errorf("the recovered cluster is %+v, want it frozen in incarnation i2 without join tokens", r.Cluster)
	case len(v.Cluster.JoinTokens) != 1:
		t.Error("the recovery modified the original View")
	}
}

// A second recovery from the same file, or from an older one, continues above everything that was issued after the
// first. If the clock stands still, it at least continues from a different number.
func TestSecondRecoveryReusesNothing(t *testing.T) {
	t.Parallel()
	v := lostLog(t)
	now := time.Date(2026, 12, 19, 20, 0, 0, 0, time.UTC)
	for what, recover := range map[string]func(incarnation string, now time.Time) *state.View{
		"from a log":  func(i string, now time.Time) *state.View { return v.Recovered(i, "test", now) },
		"from a file": func(i string, now time.Time) *state.View { return v.RecoveredFromFile(i, "test", now) },
	} {
		first, second := recover("i2", now), recover("i3", now.Add(time.Minute))
		if given := first.Cluster.Epoch + 1e7; second.Cluster.Epoch <= given {
			t.Errorf("%s: the second recovery continues from epoch %d, which may have been issued after the first", what, second.Cluster.Epoch)
		}
		if first.Cluster.Epoch >= 1<<53 || first.Index >= 1<<53 {
			t.Errorf("%s: epoch %d or index %d is too large for a JSON number", what, first.Cluster.Epoch, first.Index)
		}
		if still := recover("i3", now); still.Cluster.Epoch == first.Cluster.Epoch {
			t.Errorf("%s: both recoveries continue from epoch %d", what, still.Cluster.Epoch)
		}
	}
	if a, b := v.RecoveredFromFile("i2", "test", now), v.RecoveredFromFile("i3", "test", now.Add(time.Minute)); b.Index < a.Index+1e7 {
		t.Errorf("resourceVersions may be issued twice: got index %d after %d", b.Index, a.Index)
	}
}

// The log never issues an epoch that a node has already seen, and the counter never decreases.
func TestNodesRaiseTheEpoch(t *testing.T) {
	t.Parallel()
	v := lostLog(t)
	seq := uint64(10)
	report := func(epoch uint64) uint64 {
		seq++
		next, res := v.Apply(v.Index+1, state.Entry{At: at(500), Cmd: &state.Report{Node: "n3", Run: "r1", Seq: seq, Epoch: epoch}})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		v = next
		return v.Cluster.Epoch
	}
	last := v.Cluster.Epoch
	for _, c := range []struct{ reported, want uint64 }{{0, last}, {last + 70, last + 70}, {last + 3, last + 70}, {1<<64 - 1, last + 70}} {
		if got := report(c.reported); got != c.want {
			t.Errorf("after a node reported epoch %d, the counter is %d, want %d", c.reported, got, c.want)
		}
	}
}

// A directory that was created in a lost part of the log returns to its ordinal. If the ordinal already has a directory,
// the found one is kept but not used.
func TestFoundDirectoriesAreRetained(t *testing.T) {
	t.Parallel()
	v := lostLog(t)
	if got := found(v, "n4", 1, state.FoundVolume{Ordinal: 7, UID: "x7"}); got.Volume("default", "data-store-7") != nil {
		t.Error("a directory was found in a cluster that lost nothing")
	}
	v = v.RecoveredFromFile("i2", "test", time.Time{})
	v = found(v, "n4", 1, state.FoundVolume{Ordinal: 7, UID: "x7"}, state.FoundVolume{Ordinal: 1, UID: "x1"},
		state.FoundVolume{Ordinal: 0, UID: "x0"}, state.FoundVolume{Ordinal: 8, UID: "x8", Abandoned: true}, state.FoundVolume{Ordinal: 0, UID: "store-v1"})
	for _, c := range []struct{ name, uid, node, phase string }{
		{"data-store-7", "x7", "n4", spec.VolumeRetained},
		{"data-store-1", "x1", "n4", spec.VolumeRetained}, // the log had only a reservation, on another node
		{"data-store-0", "store-v1", "n3", spec.VolumeBound},
		{"data-store-0.x0", "x0", "n4", spec.VolumeAbandoned},
		{"data-store-8.x8", "x8", "n4", spec.VolumeAbandoned},
	} {
		got := v.Volume("default", c.name)
		if got == nil || got.UID != c.uid || got.Node != c.node || got.Phase != c.phase || !got.Made {
			t.Errorf("%s is %+v, want uid %s on %s, %s", c.name, got, c.uid, c.node, c.phase)
		}
	}
	if m := v.Member("default", "store", 1); m != nil {
		t.Errorf("store-1 is still reserved on %s", m.Node)
	}
	if m := v.Member("default", "store", 0); m == nil || m.Node != "n3" {
		t.Errorf("store-0 is %+v, want it on n3", m)
	}
	if again := found(v, "n4", 1, state.FoundVolume{Ordinal: 9, UID: "x9"}); again.Volume("default", "data-store-9") != nil {
		t.Error("a report that was replayed changed something")
	}
	if bad := found(v, "n4", 2, state.FoundVolume{Ordinal: -1, UID: "y"}); bad.Volume("default", "data-store--1") != nil {
		t.Error("a directory with an invalid name was recorded")
	}
	var reported []string
	for e := range v.Events() {
		if e.Reason == "Found" {
			reported = append(reported, e.Message)
		}
	}
	if len(reported) != 4 || !strings.Contains(strings.Join(reported, "\n"), "may be newer") {
		t.Errorf("got the events %q, want four, with a warning that a directory may be newer", reported)
	}
}

// reshaped applies the definition of set store with other volumes.
func reshaped(t *testing.T, v *state.View, names ...string) *state.View {
	t.Helper()
	s := v.Set("default", "store")
	def := s.Spec
	def.Volumes = nil
	for _, n := range names {
		def.Volumes = append(def.Volumes, spec.VolumeSpec{Name: n})
	}
	next, res := v.Apply(v.Index+1, state.Entry{At: at(200), Cmd: &state.PutSet{
		Namespace: "default", Name: "store", UID: "d2", Spec: def, Template: v.Revision("default", "store", s.Revision).Template, Rules: state.RulesNow,
	}})
	if res.Err != nil {
		t.Fatalf("volumes %v: %v", names, res.Err)
	}
	return next
}

// The lost part of the log had changed the set's volumes. A directory that was added then is retained, and is bound when
// the definition names it again. A directory that the definition no longer names is retained like any dropped volume.
func TestFoundWhereVolumesChanged(t *testing.T) {
	t.Parallel()
	lost := lostLog(t).RecoveredFromFile("i2", "test", time.Time{})
	log := state.FoundVolume{Namespace: "default", Set: "store", Template: "log", UID: "log-uid", Path: "/log"}
	find := func(v *state.View, seq uint64, node string, f state.FoundVolume) *state.View {
		next, _ := v.Apply(v.Index+1, state.Entry{At: at(300 + int(seq)), Cmd: &state.Report{Node: node, Run: "r1", Seq: seq, Found: []state.FoundVolume{f}, Rules: state.FoundRulesNow}})
		return next
	}
	is := func(what string, v *state.View, name, uid, node, phase string, returned bool) {
		t.Helper()
		got := v.Volume("default", name)
		if got == nil || got.UID != uid || got.Node != node || got.Phase != phase || !got.Made || got.Returned != returned {
			t.Errorf("%s: %s is %+v, want uid %s on %s, %s, returned %v", what, name, got, uid, node, phase, returned)
		}
	}

	// The directory is found before the definition names it. The member gets it with its next start.
	v := find(lost, 2, "n3", log)
	is("found before it is defined", v, "log-store-0", "log-uid", "n3", spec.VolumeRetained, false)
	v = reshaped(t, v, "data", "log")
	is("defined after it was found", v, "log-store-0", "log-uid", "n3", spec.VolumeBound, true)
	if got := v.Volume("default", "log-store-1"); got == nil || got.Made {
		t.Errorf("the log volume of store-1 is %+v, want a new one without a directory", got)
	}

	// The definition names the volume before the directory is found. The frozen cluster starts no member, so the new
	// record has no directory. The found directory is kept beside it, and an event reports that.
	v = reshaped(t, lost, "data", "log")
	before := v.Volume("default", "log-store-0")
	v = find(v, 2, "n3", log)
	is("found after it was defined", v, "log-store-0.log-uid", "log-uid", "n3", spec.VolumeAbandoned, false)
	if got := v.Volume("default", "log-store-0"); got == nil || got.UID != before.UID {
		t.Errorf("the defined volume is %+v, want it unchanged", got)
	}

	// If the member is only reserved, the reservation is removed together with all its volumes.
	one := log
	one.Ordinal = 1
	v = find(reshaped(t, lost, "data", "log"), 1, "n4", one)
	is("found on another node", v, "log-store-1", "log-uid", "n4", spec.VolumeRetained, false)
	if m, data := v.Member("default", "store", 1), v.Volume("default", "data-store-1"); m != nil || data != nil {
		t.Errorf("store-1 is still reserved: %+v, %+v", m, data)
	}

	// A directory that no definition names is retained, and still belongs to its ordinal.
	gone := log
	gone.Template, gone.Ordinal = "scratch", 0
	v = find(lost, 2, "n3", gone)
	is("dropped from the definition", v, "scratch-store-0", "log-uid", "n3", spec.VolumeRetained, false)
	v = reshaped(t, v, "data", "log")
	is("dropped, after another change of the definition", v, "scratch-store-0", "log-uid", "n3", spec.VolumeRetained, false)
}

// Nodes report random found directories, in any order and repeatedly. No directory that the log knows may change, each new
// one must get exactly one record on its node, and no member that has run may lose its assignment.
func TestFoundDirectoriesDisplaceNothing(t *testing.T) {
	t.Parallel()
	base := lostLog(t).RecoveredFromFile("i2", "test", time.Time{})
	shapes := []*state.View{base, reshaped(t, base, "data", "log")}
	for seed := range uint64(waittest.Seeds(300)) {
		rng := rand.New(rand.NewPCG(seed, 1))
		v := shapes[rng.IntN(len(shapes))]
		seqs := map[string]uint64{"n3": 1, "n4": 0}
		reported := map[string]string{} // nodes by uid
		for range 1 + rng.IntN(8) {
			node := []string{"n3", "n4"}[rng.IntN(2)]
			seqs[node]++
			r := &state.Report{Node: node, Run: "r1", Seq: seqs[node], Rules: state.FoundRulesNow}
			for range 1 + rng.IntN(3) {
				f := state.FoundVolume{
					Namespace: "default", Set: "store", Template: []string{"data", "log", "x"}[rng.IntN(3)], Ordinal: rng.IntN(4),
					UID: fmt.Sprintf("%08d", rng.IntN(12)), Path: "/x", Abandoned: rng.IntN(4) == 0,
				}
				if on := reported[f.UID]; on == "" || on == node { // a directory is on one node
					reported[f.UID] = node
					r.Found = append(r.Found, f)
				}
			}
			before := v
			next, res := v.Apply(v.Index+1, state.Entry{At: at(400), Cmd: r})
			if res.Err != nil {
				t.Fatalf("seed %d: %v", seed, res.Err)
			}
			v = next
			for old := range before.Volumes("") {
				now := v.Volume(old.Namespace, old.Name())
				if old.Made && (now == nil || now.UID != old.UID || now.Node != old.Node || now.Phase != old.Phase) {
					t.Errorf("seed %d: %s was %+v and is %+v after %+v", seed, old.Name(), old, now, r.Found)
				}
			}
			for m := range before.Members("") {
				if now := v.Member(m.Namespace, m.Set, m.Ordinal); m.Epoch != 0 && (now == nil || now.Node != m.Node || now.Epoch != m.Epoch) {
					t.Errorf("seed %d: %s was %+v and is %+v after %+v", seed, m.Name(), m, now, r.Found)
				}
			}
		}
		count := map[string]int{}
		for vol := range v.Volumes("") {
			count[vol.UID]++
			if on := reported[vol.UID]; on != "" && (vol.Node != on || !vol.Made || (vol.Phase != spec.VolumeRetained && vol.Phase != spec.VolumeAbandoned)) {
				t.Errorf("seed %d: the directory that was found on %s is %+v, want it retained or abandoned there", seed, on, vol)
			}
		}
		for uid := range reported {
			if count[uid] != 1 {
				t.Errorf("seed %d: directory %s has %d records, want 1", seed, uid, count[uid])
			}
		}
	}
}

// A retained directory keeps its record, even if the definition does not name its volume. A second directory that is
// found for the same volume is kept beside it.
func TestSecondFoundDirectory(t *testing.T) {
	t.Parallel()
	v := lostLog(t).RecoveredFromFile("i2", "test", time.Time{})
	want := map[string]string{"log-store-7": "x1", "log-store-7.x2": "x2"}
	for i, f := range []struct{ node, uid string }{{"n3", "x1"}, {"n4", "x2"}} {
		v, _ = v.Apply(v.Index+1, state.Entry{At: at(300 + i), Cmd: &state.Report{Node: f.node, Run: "r1", Seq: 2, Rules: state.FoundRulesNow, Found: []state.FoundVolume{
			{Namespace: "default", Set: "store", Template: "log", Ordinal: 7, UID: f.uid, Path: "/" + f.uid},
		}}})
	}
	got := map[string]string{}
	for vol := range v.Volumes("default") {
		if vol.Ordinal == 7 {
			got[vol.Name()] = vol.UID
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
