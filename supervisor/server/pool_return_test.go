package server_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func (g *teams) deleteApp() {
	g.Helper()
	_, err := g.team.Delete(g.Context(), client.StatefulSets, "shop", "app", client.WriteOptions{})
	g.taken(err)
	g.n.Settle()
}

func TestADeletedSetComesBackAfterAPoolWasAdded(t *testing.T) {
	t.Parallel()
	set := app(`volume "data" {}`, "")
	for way, wantPool := range map[string]bool{"undelete": false, "apply": true} {
		g := newTeams(t)
		g.taken(g.apply(g.team, set))
		volume := g.n.View().Volume("shop", "data-app-0").UID
		g.deleteApp()
		g.addPool()
		g.refused(g.apply(g.team, app("volume \"data\" {}\nnetwork { mode = \"Node\" }", "")), "hostNetwork rule")
		if way == "undelete" {
			_, err := g.team.Undelete(g.Context(), "shop", client.UndeleteRequest{Name: "app"}, client.WriteOptions{})
			g.taken(err)
		}
		g.taken(g.apply(g.team, set))
		v := g.n.View()
		if m := v.Member("shop", "app", 0); m == nil || !m.Ready() || v.Cluster.Pool.Contains(m.IP) != wantPool || v.Volume("shop", "data-app-0").UID != volume {
			t.Errorf("%s: the member is %+v, want it ready on its volume, in the pool: %t", way, m, wantPool)
		}
	}
}

func TestRefusalToChangeThePoolNamesTheHolder(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addPool()
	change := func() error {
		_, err := g.admin.SetAddressPool(t.Context(), spec.AddressPool{IPv4: "198.18.1.0/24"}, client.WriteOptions{})
		return err
	}
	g.taken(g.apply(g.team, app(`volume "data" {}`, "")))
	g.refused(change(), "Member shop/app-0 uses the address")
	g.taken(g.scale(g.team, 0))
	g.refused(change(), "StatefulSet shop/app is scaled down")
	g.deleteApp()
	g.refused(change(), "run: supctl volume release data-app-0 -n shop --now")
}

func TestStatusNamesMembersOfAForgottenPool(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	n.Put(servertest.Web(1))
	n.Settle()
	v, m := n.View(), n.View().Member(spec.DefaultNS, "web", 0)
	apply := func(c state.Command) string {
		t.Helper()
		var res state.Result
		if v, res = v.Apply(v.Index+1, state.Entry{At: n.Now(), Cmd: c}); res.Err != nil {
			t.Fatal(res.Err)
		}
		rd := explain.Reading{View: v, Now: n.Now()}
		return fmt.Sprint(explain.Problems(rd, explain.Scope{}, explain.Checkup{}))
	}
	running := state.RunningMember{Namespace: m.Namespace, Set: m.Set, Epoch: v.Cluster.Epoch + 1, UID: m.UID, Revision: "lost", IP: "10.77.0.141"}
	for _, vol := range v.MemberVolumes(m.Namespace, m.Set, 0) {
		running.Volumes = append(running.Volumes, state.FoundVolume{Template: vol.Template, UID: vol.UID})
	}
	v = v.RecoveredFromFile("again", "test", n.Now())
	const title = "web-0 has an address outside the pool"
	if got := apply(&state.Report{Node: m.Node, Run: v.Node(m.Node).Run, Seq: 1 << 20, Running: []state.RunningMember{running}}); !strings.Contains(got, title) {
		t.Errorf("after the recovery: got %s, want a problem about the address outside the pool", got)
	}
	if got := apply(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "10.77.0.128/27"}, Adopted: true}); strings.Contains(got, title) {
		t.Errorf("after the pool was configured again: got %s, want no problem about the address", got)
	}
}
