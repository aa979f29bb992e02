package state_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

// story returns a log in which every command occurs. The comments say why an entry is refused.
func story() []state.Command {
	three, two := 3, 2
	tpl := func(word string) spec.Template {
		return spec.Template{Processes: []spec.Process{{
			Name: "main", Exec: spec.Exec{Command: []string{"/bin/" + word}},
			Ports: []spec.Port{{Name: "client", Port: 2379}},
		}}}
	}
	set := spec.StatefulSetSpec{
		Replicas: &three, ServiceName: "web", PodManagementPolicy: spec.OrderedReady,
		Network:   spec.Network{Mode: spec.NetworkMember},
		Volumes:   []spec.VolumeSpec{{Name: "data", Size: "1Gi"}},
		Processes: tpl("a").Processes,
	}
	set2 := set
	set2.Replicas = &two
	node := func(name string) state.Node {
		return state.Node{Name: name, ID: name + ".1", API: "127.0.0.1:1", Raft: "127.0.0.1:2", HostIP: "127.0.0.1", Machine: "m", Run: "r1"}
	}
	slot := func(o int) state.Slot {
		return state.Slot{
			Ordinal: o, UID: fmt.Sprintf("u%d", o), Node: "n1", IP: fmt.Sprintf("127.64.0.1%d", o),
			Ports: map[string]int{"client": 2379}, VolumeUIDs: map[string]string{"data": fmt.Sprintf("v%d", o)},
		}
	}
	seen := func(o int, epoch uint64, phase string) state.MemberReport {
		run := phase == spec.MemberRunning
		return state.MemberReport{Namespace: "default", Set: "web", Ordinal: o, Seen: state.Observation{Epoch: epoch, Phase: phase, Ready: run, Started: run, Steady: run}}
	}
	made := func(o int, event string) state.VolumeReport {
		return state.VolumeReport{Namespace: "default", Name: spec.VolumeName("data", "web", o), UID: fmt.Sprintf("v%d", o), Event: event, Path: "/d"}
	}
	all := []state.Command{
		&state.InitCluster{ID: "c1", Incarnation: "i1", Plan: "loopback", PlanCIDR: "127.64.0.0/20", Zone: "cluster.local"},
		&state.RegisterNode{Node: node("n1")},
		&state.RegisterNode{Node: node("n2")},
		&state.SetNode{Name: "n2", State: spec.NodeSuspect, Reason: "silent", IfGeneration: 1},
		&state.CordonNode{Name: "n2", Cordon: true},
		&state.PutProgram{Namespace: "default", Name: "mysql:5.7", UID: "p1", Spec: spec.ProgramSpec{Command: []string{"mariadbd"}}},
		&state.PutService{Namespace: "default", Name: "web", UID: "s1"},
		&state.PutSet{Namespace: "default", Name: "web", UID: "w1", Spec: set, Template: tpl("a")},
		&state.Reserve{Namespace: "default", Set: "web", IfGeneration: 1, Slots: []state.Slot{slot(0), slot(1), slot(2)}},
		&state.StartMember{Namespace: "default", Set: "web", Ordinal: 0, Revision: tpl("a").Hash(), Bootstrap: true, IfGeneration: 9},
		&state.Report{Node: "n1", Run: "r1", Seq: 1, Members: []state.MemberReport{seen(0, 1, spec.MemberRunning)}, Volumes: []state.VolumeReport{made(0, state.VolumeMade), made(2, state.VolumeMade)}},
		&state.StartMember{Namespace: "default", Set: "web", Ordinal: 1, Revision: tpl("a").Hash(), IfGeneration: 9},
		&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2},                                         // refused: web-1 is still starting
		&state.ReleaseVolume{Namespace: "default", Name: "data-web-0"},                                          // refused: the volume is in use
		&state.StartMember{Namespace: "default", Set: "web", Ordinal: 2, Revision: tpl("a").Hash(), IfEpoch: 9}, // refused: stale
		&state.StartMember{Namespace: "default", Set: "web", Ordinal: 2, Revision: tpl("a").Hash(), IfGeneration: 9},
		&state.Report{Node: "n1", Run: "r1", Seq: 2, Members: []state.MemberReport{seen(1, 2, spec.MemberRunning), seen(2, 3, spec.MemberRunning)}},
		&state.Report{Node: "n1", Run: "r1", Seq: 2}, // refused: the sequence number was already used
		&state.MarkFormed{Namespace: "default", Name: "web", IfGeneration: 1},
		&state.PutSet{Namespace: "default", Name: "web", UID: "x", Spec: set2, Template: tpl("b"), Silent: []string{"web-1"}}, // refused: the node of web-1 is silent
		&state.PutSet{Namespace: "default", Name: "web", UID: "x", Spec: set2, Template: tpl("b")},
		&state.StopMember{Namespace: "default", Set: "web", Ordinal: 2, Gone: true, Why: "ScaleDown", IfEpoch: 3, IfGeneration: 16},
		&state.DropMember{Namespace: "default", Set: "web", Ordinal: 2, IfEpoch: 3, IfGeneration: 22}, // refused: the member is still running
		&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 3},
		&state.KeepMember{Namespace: "default", Set: "web", Ordinal: 2, IfEpoch: 3, IfGeneration: 22},
		&state.Report{Node: "n1", Run: "r1", Seq: 3, Members: []state.MemberReport{seen(2, 3, spec.MemberStopped)}},
		&state.StartMember{Namespace: "default", Set: "web", Ordinal: 2, Revision: tpl("b").Hash(), IfEpoch: 3, IfGeneration: 25},
		&state.Report{Node: "n1", Run: "r1", Seq: 4, Members: []state.MemberReport{seen(2, 4, spec.MemberRunning)}},
		&state.StopMember{Namespace: "default", Set: "web", Ordinal: 1, Why: "Rollout", Budget: 1, IfEpoch: 2, IfGeneration: 12},
		&state.StopMember{Namespace: "default", Set: "web", Ordinal: 0, Why: "Rollout", Budget: 1, IfEpoch: 1, IfGeneration: 10}, // refused: the budget is used up
		&state.Report{Node: "n1", Run: "r1", Seq: 5, Members: []state.MemberReport{seen(1, 2, spec.MemberStopped)}},
		&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{2}},
		&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 0},
		&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 2},
		&state.Report{Node: "n1", Run: "r1", Seq: 6, Members: []state.MemberReport{seen(0, 1, spec.MemberStopped), seen(2, 4, spec.MemberStopped)}},
		&state.StartMember{Namespace: "default", Set: "web", Ordinal: 0, Revision: tpl("b").Hash(), IfEpoch: 1, IfGeneration: 33},
		&state.StartMember{Namespace: "default", Set: "web", Ordinal: 1, Revision: tpl("b").Hash(), IfEpoch: 2, IfGeneration: 29},
		&state.StartMember{Namespace: "default", Set: "web", Ordinal: 2, Revision: tpl("b").Hash(), IfEpoch: 4, IfGeneration: 34},
		&state.SetCurrent{Namespace: "default", Name: "web", Revision: tpl("b").Hash(), IfGeneration: 3},
		&state.Report{Node: "n1", Run: "r1", Seq: 7, Members: []state.MemberReport{seen(0, 5, spec.MemberRunning), seen(1, 6, spec.MemberRunning), seen(2, 7, spec.MemberRunning)}},
		&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2},
		&state.StopMember{Namespace: "default", Set: "web", Ordinal: 2, Gone: true, Why: "ScaleDown", IfEpoch: 7, IfGeneration: 38},
		&state.Report{Node: "n1", Run: "r1", Seq: 8, Members: []state.MemberReport{seen(2, 7, spec.MemberStopped)}},
		&state.DropMember{Namespace: "default", Set: "web", Ordinal: 2, IfEpoch: 7, IfGeneration: 42},
		&state.ReleaseVolume{Namespace: "default", Name: "data-web-2", At: at(45 + 3600)},
		&state.EmptyVolume{Namespace: "default", Name: "data-web-2", UID: "v2", IfGeneration: 45}, // refused: the directory is not in the trash yet
		&state.UndoRelease{Namespace: "default", Name: "data-web-2"},
		&state.Report{Node: "n1", Run: "r1", Seq: 9, Volumes: []state.VolumeReport{made(2, state.VolumeRestored)}},
		&state.ReleaseVolume{Namespace: "default", Name: "data-web-2", At: at(0)},
		&state.Report{Node: "n1", Run: "r1", Seq: 10, Volumes: []state.VolumeReport{made(2, state.VolumeTrashed)}},
		&state.EmptyVolume{Namespace: "default", Name: "data-web-2", UID: "v2", IfGeneration: 49},
		&state.Report{Node: "n1", Run: "r1", Seq: 11, Volumes: []state.VolumeReport{made(2, state.VolumeEmptied)}},
		&state.SetStopping{Stopping: true},
		&state.SetStopping{Stopping: false},
		&state.DeleteService{Namespace: "default", Name: "web"}, // refused: the service governs a set
		&state.DeleteProgram{Namespace: "default", Name: "mysql:5.7"},
		&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 3},
		&state.Reserve{Namespace: "default", Set: "web", IfGeneration: 5, Slots: []state.Slot{slot(2)}},
		&state.Place{Namespace: "default", Set: "web", IfGeneration: 58, Slot: slot(2)},
		&state.DeleteSet{Namespace: "default", Name: "web"},
		&state.DropSet{Namespace: "default", Name: "web", IfGeneration: 6}, // refused: the set still has members
		&state.LabelNode{Name: "n1", Set: map[string]string{"zone": "a", "disk": "slow"}},
		&state.LabelNode{Name: "n1", Remove: []string{"disk"}},
		&state.DrainNode{Name: "n1"},
		&state.StopMember{Namespace: "default", Set: "web", Ordinal: 1, Why: state.WhyDrain, Budget: 1, IfEpoch: 6, IfGeneration: 37},
		&state.StopMember{Namespace: "default", Set: "web", Ordinal: 0, Why: state.WhyDrain, Budget: 1, IfEpoch: 5, IfGeneration: 36}, // refused: the budget is used up
		&state.SetFrozen{Frozen: true},
		&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 0}, // refused: the cluster is frozen
		&state.SetFrozen{},
		&state.CordonNode{Name: "n1"},
		// Join tokens admit nodes.
		&state.AddJoinToken{ID: "t1", Hash: "h1", Uses: 1, Expires: at(36000)},
		&state.AddJoinToken{ID: "t2", Hash: "h2", Uses: 2, Expires: at(36000)},
		&state.AddJoinToken{ID: "t2", Hash: "h3", Uses: 2, Expires: at(36000)},  // refused: the token exists
		&state.AddJoinToken{ID: "t4", Hash: "h4", Uses: 1, Expires: at(0)},      // refused: expired
		&state.AdmitNode{Token: "t1", Hash: "h2", ID: "n7.77777777", Key: "k7"}, // refused: the secret belongs to another token
		&state.AdmitNode{Token: "t1", Hash: "h1", ID: "n7.77777777", Key: "k7"},
		&state.AdmitNode{Token: "t1", Hash: "h1", ID: "n7.77777777", Key: "k7"}, // again: nothing changes
		&state.AdmitNode{Token: "t1", Hash: "h1", ID: "n8.88888888", Key: "k8"}, // refused: the token is used up
		&state.AdmitNode{Token: "t2", Hash: "h2", ID: "n7.77777777", Key: "k9"}, // refused: the id has another key
		&state.AdmitNode{Token: "t2", Hash: "h2", ID: "n8.88888888", Key: "k8"},
		&state.RevokeJoinToken{ID: "t2"},
		&state.AdmitNode{Token: "t2", Hash: "h2", ID: "n9.99999999", Key: "k9"}, // refused: the token was revoked
		&state.RevokeJoinToken{ID: "t2"},                                        // refused: no such token
		// A node leaves the cluster.
		&state.RegisterNode{Node: node("n7")},
		&state.RemoveNode{Name: "n1", ID: "n1.1"}, // refused: the node has members
		&state.RemoveNode{Name: "n7", ID: "n7.2"}, // refused: the node has another ID
		&state.RemoveNode{Name: "n7", ID: "n7.1"},
		&state.RegisterNode{Node: node("n7")}, // refused: the node has left
		&state.PutAccount{Name: "ci", UID: "a1", Role: spec.RoleOperator, Namespaces: []string{"default", "web"}, Kind: spec.AccountToken, Token: "t1", Hash: "h1", Expires: at(3600)},
		&state.PutAccount{Name: "ci", UID: "a2", Role: spec.RoleAdmin, Kind: spec.AccountToken, Token: "t2", Hash: "h2"}, // refused: the name is taken
		&state.PutAccount{Name: "eve", UID: "a3", Role: "king", Kind: spec.AccountToken, Token: "t3", Hash: "h3"},        // refused: no such role
		&state.PutAccount{Name: "ops", UID: "a4", Role: spec.RoleAdmin, Kind: spec.AccountCertificate, Hash: "h4"},
		&state.PutAccount{Name: "old", UID: "a5", Role: spec.RoleViewer, Kind: spec.AccountToken, Token: "t5", Hash: "h5", Expires: at(1)}, // accepted, because Apply ignores expiry
		&state.RevokeAccount{Name: "ci"},
		&state.RevokeAccount{Name: "ci"}, // refused: no such account
		saved(),
		saved(), // refused: the incarnation has changed
		&state.NoteCA{CA: "a certificate"},
		&state.NoteCA{CA: "another"}, // refused: the cluster already has a CA
		&state.RotateGossipKey{},
		&state.RotateGossipKey{IfGeneration: 7}, // refused: stale
		&state.RotateGossipKey{IfGeneration: 1}, // refused: too soon
	}
	all = append(all, lossStory(uint64(len(all)), 1<<32+7)...)
	all = append(all, &state.NoteTransfer{From: "node-1", To: "node-2"}, &state.NoteTransfer{}) // the second is refused: it names no leader
	all = append(all, rollouts(uint64(len(all)), 1<<32+10)...)
	all = append(all, hookStory(uint64(len(all)), 1<<32+14)...)
	all = append(all,
		&state.NoteLease{Lease: seconds(40)},
		&state.NoteLease{Lease: seconds(5)}, // refused: stale
		&state.NoteLease{Lease: seconds(20), IfLease: seconds(40)},
		&state.NoteLease{IfLease: seconds(20)}, // refused: the lease is zero
		&state.PutProgram{Namespace: "default", Name: "redis:7", UID: "p7", Spec: spec.ProgramSpec{Command: []string{"redis-server"}}},
		&state.DeleteProgram{Namespace: "default", Name: "redis:7", Retention: state.Retention{Keep: spec.Duration(time.Hour), Bytes: 100}},
		&state.Undelete{Kind: spec.KindProgram, Namespace: "default", Name: "redis:7"},
		&state.Undelete{Kind: spec.KindProgram, Namespace: "default", Name: "redis:7"}, // refused: the program was already restored
		&state.Report{Node: "n4", Run: "r1", Seq: 1000, Strays: []state.StrayVolume{
			{Namespace: "default", Set: "kept", Template: "data", UID: "0123456789", Path: "/kept", Cluster: "before", Epoch: 7},
		}},
		&state.AdoptVolume{Namespace: "default", Name: "data-kept-0"}, // refused: no such volume
		&state.AdoptVolume{Namespace: "default", Name: "data-kept-0.01234567"},
		unnumbered("a"),
		&state.ScaleSet{Namespace: "default", Name: "many", Replicas: 4},
		unnumbered("b"), // the set keeps its four replicas
		&state.SetNode{Name: "n5", State: spec.NodeSuspect, IfGeneration: 1},
		&state.SetNode{Name: "n5", State: spec.NodeLost, IfGeneration: 2},
		&state.ForgetNode{Name: "n5", ID: "n5.1", Keep: spec.Duration(time.Hour)},
		&state.RegisterNode{Node: node("n5")}, // refused: the node was forgotten
		&state.UnforgetNode{Node: "n5"},
		&state.UnforgetNode{Node: "n5"}, // again: nothing changes
		&state.UnforgetNode{Node: "n7"}, // refused: the node has left
		&state.UnforgetNode{Node: "n3"}, // refused: the node's record was not kept
	)
	all = append(all, probeStory(uint64(len(all)), 1<<32+18)...)
	all = append(all,
		&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "10.9.0.1/24"}}, // refused: the address is not the start of a range
		&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "10.9.0.0/24", IPv6: "fd00::/64"}},
	)
	all = append(all, trustStory()...)
	all = append(all, namespaceStory()...)
	all = append(all, stopStory()...)
	all = append(all, backupStory(all)...)
	all = append(all, copyStory(all)...)
	all = append(all, secretStory()...)
	all = append(all, failoverStory(all)...)
	all = append(all, retainedMoveStory(all)...)
	all = append(all, upgradeStory()...)
	all = append(all, imageStory()...)
	all = append(all, slowMoveStory(all)...)
	all = append(all, reloadStory(all)...)
	all = append(all, webhookStory()...)
	all = append(all, &state.StepClock{To: at(100 * 24 * 3600)}, &state.StepClock{To: at(0)}) // the second changes nothing
	return append(all, &state.ConfirmMembers{Namespace: "default", Name: "hook"})
}

// unnumbered returns a definition that omits the number of replicas, and has a minReady of zero.
func unnumbered(word string) *state.PutSet {
	one := 1
	p := []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{word}}}}
	return &state.PutSet{
		Namespace: "default", Name: "many", UID: "m1", Rules: state.RulesNow, KeepReplicas: true, Template: spec.Template{Processes: p},
		Spec: spec.StatefulSetSpec{Replicas: &one, ServiceName: "many", MinReady: new(spec.Duration), Processes: p},
	}
}

func seconds(n int) spec.Duration { return spec.Duration(time.Duration(n) * time.Second) }

func at(seconds int) time.Time {
	return time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Add(time.Duration(seconds) * time.Second)
}

// TestStory pins the log format, what each command does, and the snapshot.
func TestStory(t *testing.T) {
	t.Parallel()
	var log, results strings.Builder
	v := state.New()
	covered := map[string]bool{}
	for i, c := range story() {
		index := uint64(i + 1)
		raw, err := state.Encode(state.Entry{At: at(i + 1), Who: "unix:root", Cmd: c})
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&log, "%s\n", raw)
		e, err := state.Decode(raw)
		if err != nil {
			t.Fatal(err)
		}
		covered[state.Kind(c)] = true
		before := v.Hash()
		next, res := v.Apply(index, e)
		if v.Hash() != before {
			t.Fatalf("entry %d (%s) changed the View it was applied to", index, state.Kind(c))
		}
		v = next
		fmt.Fprintf(&results, "%d %s changed=%v created=%v", index, state.Kind(c), res.Changed, res.Created)
		if res.Err != nil {
			fmt.Fprintf(&results, " %s %s: %s", res.Err.Code, res.Err.Reason, res.Err.Message)
		}
		fmt.Fprintln(&results)
	}
	for _, c := range state.Commands() {
		if !covered[state.Kind(c)] {
			t.Errorf("the story has no %s: add it", state.Kind(c))
		}
	}
	var snap bytes.Buffer
	if err := v.WriteSnapshot(&snap); err != nil {
		t.Fatal(err)
	}
	golden(t, "story.log", log.String())
	golden(t, "story.results", results.String())
	objects, _, _ := strings.Cut(snap.String(), `,"eventFacts":`) // what older versions read
	golden(t, "story.snapshot", objects+"}\n")
	back, err := state.ReadSnapshot(&snap)
	if err != nil {
		t.Fatal(err)
	}
	if back.Hash() != v.Hash() {
		t.Error("a View read from its snapshot has another hash")
	}
	if !slices.EqualFunc(slices.Collect(back.Events()), slices.Collect(v.Events()), func(a, b *state.Event) bool { return a.Facts == b.Facts }) {
		t.Error("a View read from its snapshot has other facts in its events")
	}
}
