package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestRedundancyWarnings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		nodes, workers, voters int
		want                   string
	}{
		{1, 0, 1, ""},
		{2, 0, 1, "Warning NoSpareVoter;"},
		{1, 2, 1, "Warning NoSpareVoter;Warning SecretOnOneDisk;"},
		{3, 1, 3, ""},
	} {
		s := webShop{servertest.New("node-1")}
		s.Form(c.nodes)
		for i := range c.workers {
			n := *s.View().Node("node-1")
			n.Name, n.ID, n.Worker = fmt.Sprint("worker-", i), fmt.Sprintf("worker-%d.00000001", i), true
			s.Do(&state.RegisterNode{Node: n})
		}
		s.SetStatus(func(r *explain.NodeReport) { r.Voters = r.Voters[:c.voters] })
		s.put(func(*spec.StatefulSet) {})
		s.rest()
		got := ""
		rd := explain.Reading{View: s.View(), Now: s.Now(), Report: s.Status(), Known: s.Known(nil, s.Now())}
		for _, p := range explain.Problems(rd, explain.Scope{}, explain.Checkup{}).Items {
			got += p.Severity + " " + p.Reason + ";"
		}
		if got != c.want {
			t.Errorf("%+v: got %q, want %q", c, got, c.want)
		}
	}
}

func TestAbandonReportsTheMembersNewNode(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.lose("node-2")
	api, _ := serve(t, s.Node)
	for _, dryRun := range []bool{true, false} {
		_, res, err := api.AbandonVolume(t.Context(), "shop", "data-web-1", client.ConfirmRequest{Confirm: "data-web-1"}, client.WriteOptions{DryRun: dryRun})
		if want := "web-1 will start with an empty volume on node node-1, where web-0 is already running"; err != nil || !strings.Contains(fmt.Sprint(res.Warnings), want) {
			t.Fatalf("dry run %t: got %q, %v, want %q", dryRun, res.Warnings, err, want)
		}
	}
	if s.Settle(); s.member("web-1").Node != "node-1" {
		t.Errorf("web-1 is on %s, want node-1", s.member("web-1").Node)
	}
}

func TestAbandonWarnsIfTheNewVolumeLeavesADataDisk(t *testing.T) {
	t.Parallel()
	for _, withDisk := range [][]string{{"node-2"}, {"node-1", "node-2", "node-3"}, {}} {
		s := webShop{servertest.New("node-1")}
		s.Form(3)
		for _, name := range withDisk {
			n := *s.View().Node(name)
			n.StorageClasses = []string{spec.DefaultStorageClass}
			s.Do(state.Register(n))
		}
		s.put(func(*spec.StatefulSet) {})
		s.rest()
		s.lose("node-2")

		api, _ := serve(t, s.Node)
		_, res, err := api.AbandonVolume(t.Context(), "shop", "data-web-1", client.ConfirmRequest{Confirm: "data-web-1"}, client.WriteOptions{})
		hasWarned := strings.Contains(fmt.Sprint(res.Warnings), "supd init --storage-class default=")
		if want := len(withDisk) == 1; err != nil || hasWarned != want {
			t.Errorf("with data disks on %q: got %q, %v, want a warning: %t", withDisk, res.Warnings, err, want)
		}
	}
}

func TestFailoverAsksThePlanner(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.putPinned()
	api := s.clientOf(t, anyViewer)
	for movable := range 2 {
		sets, _, err := client.List[spec.StatefulSet](t.Context(), api, client.StatefulSets, client.ReadOptions{Failover: true})
		if err != nil {
			t.Fatal(err)
		}
		dump, web := sets[0].Status.Failover, sets[1].Status.Failover
		if len(web) != 0 || len(dump) != 1 || dump[0].Movable != movable || strings.Contains(dump[0].Reason, "missing label") != (movable == 0) {
			t.Errorf("got %+v and %+v, want %d movable", dump, web, movable)
		}
		s.Do(&state.LabelNode{Name: "node-3", Set: map[string]string{"zone": "b"}})
	}
}

func TestLostNodeKeepsItsAgeWithoutALeader(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.lose("node-2")
	lostAt := s.Now()
	s.Advance(3 * time.Minute)
	s.SetKnown(known.Facts{Confirmed: s.Now().Add(-28 * time.Second)})
	k := s.Known(nil, s.Now())
	node, member := explain.Node(s.View(), s.View().Node("node-2"), s.Status(), k), explain.Member(s.View(), s.member("web-1"), k)
	if !node.Status.Unconfirmed.Since.Equal(lostAt) || !member.Status.Unconfirmed.Since.Equal(lostAt) {
		t.Errorf("got %v and %v, want %v", node.Status.Unconfirmed.Since, member.Status.Unconfirmed.Since, lostAt)
	}
}

func TestListOfNodesMarksAVoterThatCannotVote(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.SetStatus(func(r *explain.NodeReport) { r.Trouble, r.NoVote = "its disk is full", true })
	nodes, _, err := client.List[spec.Node](t.Context(), s.clientOf(t, anyViewer), client.Nodes, client.ReadOptions{})
	if err != nil || nodes[0].Status.CanVote == nil || *nodes[0].Status.CanVote {
		t.Errorf("got %+v, %v, want node-1 marked as unable to vote", nodes, err)
	}
}

func TestExplainNamesAFullDisk(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.Sicken("shop", "web-0", "cannot write")
	full := client.NodeStats{Disks: []client.DiskStats{{Name: client.DiskVolumes, SizeBytes: 100 << 30}}}
	var x client.Explanation
	explain.NoteFullDisk(&x, explain.Reading{View: s.View()}, s.member("web-0"), func() explain.Checkup {
		return explain.Checkup{"node-1": {Measured: client.Measured{Node: full}}}
	})
	if !strings.Contains(fmt.Sprint(x.Details), "the disk used by node-1 is full") {
		t.Errorf("got %q, want a detail about the full disk", x.Details)
	}
}

func TestTeamLearnsWhatToAskAnAdminFor(t *testing.T) {
	t.Parallel()
	s := newShop()
	s.put(func(set *spec.StatefulSet) { set.Spec.Replicas, set.Spec.Placement.MaxPerNode = new(4), 1 })
	api := s.clientOf(t, server.Caller{Who: "bob", Role: spec.RoleViewer, Namespaces: []string{"shop"}})
	x, err := api.Explain(t.Context(), client.Members, "shop", "web-3")
	if err != nil || x.Command != "" || !strings.Contains(x.Next, "administrator to add, label or uncordon a node") {
		t.Errorf("got %+v, %v, want advice to ask an administrator and no command", x, err)
	}
}

func TestLeaveNamesOnlyTheStepsThatRemain(t *testing.T) {
	t.Parallel()
	s := newShop()
	remains := func(want ...string) {
		t.Helper()
		s.rest()
		refusal := s.View().MayRemove(s.View().Node("node-3")).Message
		var got []string
		for _, step := range []string{"node-3 --move", "release its volumes", "data-web-2 --now -n shop"} {
			if strings.Contains(refusal, step) {
				got = append(got, step)
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %q, want the steps %q", refusal, want)
		}
	}
	remains("node-3 --move", "release its volumes")
	s.Do(&state.ScaleSet{Namespace: "shop", Name: "web", Replicas: 2})
	remains("node-3 --move", "release its volumes") // the name data-web-2 will belong to the moved copy
	s.Do(&state.ReleaseVolume{Namespace: "shop", Name: "data-web-2", At: s.Now().Add(time.Hour)})
	remains("data-web-2 --now -n shop")
}
