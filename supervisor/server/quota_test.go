package server_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

func named(name, set string) string { return strings.Replace(set, `"app"`, `"`+name+`"`, 1) }

func (g *teams) smallPool() {
	g.n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "198.18.0.0/28"}}) // 14 addresses
}

func (g *teams) deleteSet(name string) {
	g.Helper()
	_, err := g.team.Delete(g.Context(), client.StatefulSets, "shop", name, client.WriteOptions{})
	g.taken(err)
	g.n.Settle()
}

func (g *teams) release(volume string, req client.ReleaseRequest) {
	g.Helper()
	_, _, err := g.team.ReleaseVolume(g.Context(), "shop", volume, req, client.WriteOptions{})
	g.taken(err)
	g.n.Settle()
}

func (g *teams) applyServices(c *client.Client, ns string, n int) error {
	var req client.ApplyRequest
	for i := range n {
		req.Items = append(req.Items, client.ApplyItem{Service: &spec.Service{Metadata: spec.Meta{Namespace: ns, Name: fmt.Sprint("s", i)}}})
	}
	_, err := c.Apply(g.Context(), req, client.WriteOptions{})
	return err
}

// addOldNode registers a node of the first release.
func (g *teams) addOldNode() {
	g.n.Do(&state.RegisterNode{Node: state.Node{Name: "old", ID: "old.00000009", Run: "r", Machine: "m", HostIP: "127.0.0.1"}})
}

func TestScaledDownSetsCannotTakeThePool(t *testing.T) {
	t.Parallel()
	for _, rules := range []string{"", shop("quota { members = 3 }"), shop("quota { members = 100 }")} {
		g := newTeams(t)
		g.smallPool()
		if rules != "" {
			g.taken(g.apply(g.admin, rules))
		}
		for _, name := range []string{"a", "b", "c"} {
			g.taken(g.apply(g.team, named(name, app("replicas = 2", ""))))
			g.taken(g.apply(g.team, named(name, app("replicas = 0", ""))))
		}
		next := named("d", app("replicas = 2", ""))
		g.refused(g.apply(g.team, next), "quota.addresses is 7")
		g.refused(g.apply(g.team, next), "supctl delete sts a -n shop")
		g.taken(g.apply(g.team, named("b", app("replicas = 2", "")))) // b still has its addresses
		g.taken(g.apply(g.team, named("b", app("replicas = 0", ""))))
		g.deleteSet("a")
		g.taken(g.apply(g.team, next))
	}
}

func TestDeletedSetsCannotTakeThePool(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.smallPool()
	g.taken(g.apply(g.team, named("a", app("replicas = 7\nvolume \"v\" {}", ""))))
	g.deleteSet("a")
	g.refused(g.apply(g.team, app("", "")), "supctl volume release v-a-0 --now -n shop")
	g.release("v-a-0", client.ReleaseRequest{Now: true, Confirm: "v-a-0"})
	g.taken(g.apply(g.team, app("", "")))
	g.refused(g.scale(g.team, 2), "quota.addresses")
	g.taken(g.apply(g.admin, shop("quota { addresses = 8 }")))
	g.taken(g.scale(g.team, 2))
}

func TestAFullPoolNamesItsHoldersToAdminsOnly(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.smallPool()
	for _, replicas := range []int{14, 0} { // an admin may fill the pool
		_, _, err := g.admin.PutStatefulSet(t.Context(), &spec.StatefulSet{
			Metadata: spec.Meta{Namespace: "other", Name: "hoard"},
			Spec:     spec.StatefulSetSpec{Replicas: &replicas, MinReady: new(spec.Duration), Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"app"}}}}},
		}, client.WriteOptions{})
		g.taken(err)
		g.n.Settle()
	}
	g.taken(g.apply(g.team, app("", "")))
	seenBy := func(c *client.Client) string {
		problems, err := c.Problems(t.Context(), "shop")
		g.taken(err)
		x, err := c.Explain(t.Context(), client.StatefulSets, "shop", "app")
		g.taken(err)
		sets, _, err := c.ListRaw(t.Context(), client.StatefulSets, client.ReadOptions{Namespace: "shop"})
		g.taken(err)
		namespace, _, err := c.GetRaw(t.Context(), client.Namespaces, "", "shop", client.ReadOptions{})
		g.taken(err)
		return fmt.Sprintf("%+v %+v %s %s", problems, x, sets, namespace)
	}
	if got := seenBy(g.admin); !strings.Contains(got, "other/hoard holds 14 (14 idle)") || !strings.Contains(got, "supctl delete sts hoard -n other") {
		t.Errorf("the admin sees neither the holder nor the command: %s", got)
	}
	if got := seenBy(g.team); strings.Contains(got, "hoard") || !strings.Contains(got, "Other namespaces use 14 of the addresses") {
		t.Errorf("the team sees %s, want the number of used addresses without their holder", got)
	}
	st, err := g.admin.Cluster(t.Context())
	g.taken(err)
	if got := fmt.Sprintf("%+v", st); !strings.Contains(got, "Size:14 Held:14 Holders:[other/hoard holds 14") {
		t.Errorf("got the cluster status %s, want it to name the holder of the addresses", got)
	}
}

func TestATeamsObjectsAreBounded(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.refused(g.applyServices(g.team, "shop", 2100), "quota.objects is 2000")
	g.refused(g.apply(g.team, app("replicas = 2001", "")), "quota.members is 2000")
	g.taken(g.applyServices(g.admin, "default", 2100))
}

func TestLongATeamsBytesAreBounded(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	g := newTeams(t)
	var err error
	for i := 0; i < 40 && err == nil; i++ {
		p := &spec.Program{Metadata: spec.Meta{Namespace: "shop", Name: fmt.Sprint("p", i)}}
		p.Spec.Command = []string{"app"}
		for range 9 {
			p.Spec.Command = append(p.Spec.Command, strings.Repeat("x", 100_000))
		}
		_, _, err = g.team.PutProgram(t.Context(), p, client.WriteOptions{})
	}
	g.refused(err, "quota.definitions is 32Mi")
}

func TestRevisionsAndVolumesAreBounded(t *testing.T) {
	t.Parallel()
	version := func(i int) string {
		return app("revision_history_limit = 100\nvolume \"v\" {}", fmt.Sprintf(`env = { V = "%d%s" }`, i, strings.Repeat("x", 10_000)))
	}
	for _, quota := range []string{"revisions = 3", `definitions = "35Ki"`} {
		g := newTeams(t)
		g.taken(g.apply(g.admin, shop("quota {\nvolumes = 2\n"+quota+"\n}")))
		for i := range 3 {
			g.taken(g.apply(g.team, version(i)))
		}
		g.refused(g.apply(g.team, version(3)), "quota."+strings.Fields(quota)[0])
		g.taken(g.undo())
		g.taken(g.scale(g.team, 2))
		g.taken(g.scale(g.team, 0))
		g.refused(g.apply(g.team, named("b", app(`volume "v" {}`, ""))), "quota.volumes is 2")
	}
}

func TestPortsOfTheNodesAreBounded(t *testing.T) {
	t.Parallel()
	withPorts := func(mode string, ports int) string {
		var blocks strings.Builder
		for i := range ports {
			fmt.Fprintf(&blocks, "\nport \"p%d\" { port = 0 }", i)
		}
		return app(`network { mode = "`+mode+`" }`, blocks.String())
	}
	g := newTeams(t)
	g.taken(g.apply(g.team, withPorts("Node", 100)))
	g.refused(g.scale(g.team, 61), "quota.ports is 6000")
	g.taken(g.apply(g.admin, shop("quota { ports = 101 }")))
	g.refused(g.apply(g.team, withPorts("Node", 102)), "quota.ports is 101")
	g.refused(g.apply(g.team, named("b", withPorts("Node", 2))), "quota.ports is 101")
	g.taken(g.apply(g.team, named("b", withPorts("Member", 2))))
}

func TestANamespaceAboveItsBoundsKeepsWorking(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.smallPool()
	version := func(v string) string { return app(`volume "v" {}`, `env = { V = "`+v+`" }`) }
	g.taken(g.apply(g.team, version("9")))
	g.taken(g.scale(g.team, 3))
	g.taken(g.apply(g.admin, shop("quota {\nmembers = 1\naddresses = 1\nvolumes = 1\nobjects = 1\nrevisions = 0\ndefinitions = \"1\"\n}")))
	g.taken(g.apply(g.team, version("10")))
	g.taken(g.undo())
	for _, do := range []func() (client.Written, error){
		func() (client.Written, error) {
			return g.team.RestartSet(t.Context(), "shop", "app", client.RestartRequest{}, client.WriteOptions{})
		},
		func() (client.Written, error) {
			return g.team.Stop(t.Context(), client.StatefulSets, "shop", "app", client.WriteOptions{Reason: "maintenance"})
		},
		func() (client.Written, error) {
			return g.team.Start(t.Context(), client.StatefulSets, "shop", "app", client.WriteOptions{})
		},
	} {
		g.n.Settle()
		_, err := do()
		g.taken(err)
	}
	g.n.Settle()
	g.refused(g.apply(g.team, version(strings.Repeat("x", 10_000))), "quota.definitions")
	g.refused(g.applyServices(g.team, "shop", 1), "quota.objects")
	g.refused(g.scale(g.team, 4), "quota.addresses")
	g.deleteSet("app")
	g.release("v-app-0", client.ReleaseRequest{})
}

func TestUndoReleaseIsCheckedAgainstTheQuota(t *testing.T) {
	t.Parallel()
	for _, mixed := range []bool{false, true} {
		g := newTeams(t)
		g.taken(g.apply(g.admin, shop(`quota { storage = "10Gi" }`)))
		set := app(`volume "v" { size = "9Gi" }`, "")
		g.taken(g.apply(g.team, named("a", set)))
		g.deleteSet("a")
		g.release("v-a-0", client.ReleaseRequest{})
		g.taken(g.apply(g.team, named("b", set)))
		if mixed {
			g.addOldNode()
		}
		_, _, err := g.team.UndoRelease(t.Context(), "shop", "v-a-0", client.WriteOptions{})
		g.refused(err, "volume v-a-0 would exceed the quota of namespace shop: quota.storage is 10Gi")
	}
}

// The node has not restored the directory yet when the next request arrives.
func TestAReturningVolumeCounts(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.admin, shop(`quota { storage = "10Gi" }`)))
	set := app(`volume "v" { size = "9Gi" }`, "")
	g.taken(g.apply(g.team, named("a", set)))
	g.deleteSet("a")
	g.release("v-a-0", client.ReleaseRequest{})
	_, _, err := g.team.UndoRelease(t.Context(), "shop", "v-a-0", client.WriteOptions{})
	g.taken(err)
	g.refused(g.apply(g.team, named("b", set)), "quota.storage")
}

func TestAdoptIsCheckedAgainstTheQuota(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.admin, shop(`quota { storage = "10Gi" }`)))
	set := app(`volume "v" { size = "9Gi" }`, "")
	g.taken(g.apply(g.team, named("a", set)))
	g.deleteSet("a")
	vol := g.n.View().Volume("shop", "v-a-0")
	setState := func(to string) {
		g.n.Do(&state.SetNode{Name: vol.Node, State: to, IfGeneration: g.n.View().Node(vol.Node).Generation})
	}
	setState(spec.NodeSuspect)
	setState(spec.NodeLost)
	g.n.Do(&state.AbandonVolume{Namespace: "shop", Name: "v-a-0"})
	setState(spec.NodeReady)
	g.taken(g.apply(g.team, named("b", set)))
	_, _, err := g.team.AdoptVolume(t.Context(), "shop", "v-a-0."+vol.UID[:8], client.WriteOptions{})
	g.refused(err, "quota.storage is 10Gi")
}
