package server_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"supd/configs/definition"
	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// teams is a restricted cluster. team is limited to namespace shop.
type teams struct {
	*testing.T
	n                             *servertest.Node
	admin, operator, team, viewer *client.Client
}

func newTeams(t *testing.T) *teams {
	t.Helper()
	n := servertest.New("node-1")
	n.Form(3)
	n.Do(&state.SetRestricted{Restricted: true})
	as := func(role spec.Role, namespaces ...string) *client.Client {
		c, _ := serveBehind(t, n, func(h http.Handler) http.Handler {
			return servertest.As(server.Caller{Who: "unix:" + string(role), Role: role, Namespaces: namespaces}, h)
		})
		return c
	}
	return &teams{t, n, as(spec.RoleAdmin), as(spec.RoleOperator), as(spec.RoleAdmin, "shop"), as(spec.RoleViewer)}
}

// app is a set in HCL, with more fields of the set and of its process.
func app(set, process string) string {
	return "statefulset \"app\" {\n" + set + "\nprocess \"main\" {\ncommand = [\"app\"]\n" + process + "\n}\n}\n"
}

func shop(rules string) string { return "namespace \"shop\" {\n" + rules + "\n}\n" }

// apply applies definitions in namespace shop, and lets the cluster settle.
func (g *teams) apply(c *client.Client, text string) (err error) {
	g.Helper()
	name := "test.hcl"
	if strings.HasPrefix(text, "apiVersion") {
		name = "test.yaml"
	}
	objects, diags := definition.Decode([]definition.Source{{Name: name, Data: []byte(text)}})
	if definition.HasErrors(diags) {
		g.Fatalf("%s: %v", text, diags)
	}
	for _, o := range objects {
		switch o := o.(type) {
		case *spec.Namespace:
			_, _, err = c.PutNamespace(g.Context(), o, client.WriteOptions{})
		case *spec.Program:
			o.Metadata.Namespace = "shop"
			_, _, err = c.PutProgram(g.Context(), o, client.WriteOptions{})
		case *spec.StatefulSet:
			o.Metadata.Namespace, o.Spec.MinReady = "shop", new(spec.Duration)
			_, planned := c.Preview(g.Context(), client.PreviewRequest{StatefulSet: o}, client.WriteOptions{})
			if _, _, err = c.PutStatefulSet(g.Context(), o, client.WriteOptions{}); (planned == nil) != (err == nil) {
				g.Errorf("plan returned %v, but apply returned %v", planned, err)
			}
		}
		if err != nil {
			return err
		}
	}
	g.n.Settle()
	return nil
}

func (g *teams) scale(c *client.Client, replicas int) error {
	_, _, err := c.Scale(g.Context(), "shop", "app", client.ScaleRequest{Replicas: &replicas}, client.WriteOptions{})
	g.n.Settle()
	return err
}

func (g *teams) undo() error {
	_, _, err := g.team.UndoRollout(g.Context(), "shop", "app", client.UndoRequest{}, client.WriteOptions{})
	return err
}

func (g *teams) deleteAndUndelete() error {
	_, err := g.team.Delete(g.Context(), client.StatefulSets, "shop", "app", client.WriteOptions{})
	g.taken(err)
	g.n.Settle()
	_, err = g.team.Undelete(g.Context(), "shop", client.UndeleteRequest{Name: "app"}, client.WriteOptions{})
	return err
}

func (g *teams) addPool() {
	g.n.Do(&state.SetAddressPool{Pool: spec.AddressPool{IPv4: "198.18.0.0/24"}})
}

func (g *teams) taken(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func (g *teams) refused(err error, text string) {
	g.Helper()
	if e, ok := errors.AsType[*spec.Error](err); !ok || e.Code != spec.CodeRefused || !strings.Contains(e.Message, text) {
		g.Errorf("got %v, want a refusal with %q", err, text)
	}
}

func (g *teams) runsAs(want string) {
	g.Helper()
	v := g.n.View()
	if got := v.Revision("shop", "app", v.Set("shop", "app").Revision).Template.Processes[0].User; got != want {
		g.Errorf("the set runs as %q, want %q", got, want)
	}
}

// shopUser is written out, because directories on disk belong to it.
const shopUser = "1989073725"

func TestATeamsSetKeepsItsNamespacesUser(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.team, app("", "")))
	g.runsAs(shopUser)
	g.taken(g.apply(g.admin, app("", `args = ["a"]`)))
	g.runsAs(shopUser)
	g.refused(g.apply(g.admin, app("", `user = "root"`)), "users rule")
	g.taken(g.apply(g.admin, shop("privileged = true")+app("", "")))
	g.runsAs(shopUser)
	g.taken(g.apply(g.team, app("", `user = "root"`)))
}

func TestTeamCannotEnterARootSet(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.admin, app("replicas = 2", "")))
	g.runsAs("")
	own := `user = "` + shopUser + `"`
	g.refused(g.apply(g.team, app("", "")), "runs as user root")
	g.refused(g.apply(g.team, app("", own+"\nmay_stop { exec = [\"true\"] }")), "cannot change or run commands in")
	g.refused(g.scale(g.team, 3), "runs as user root")
	_, err := g.team.Exec(t.Context(), "shop", "app-0", client.ExecOptions{Command: []string{"true"}})
	g.refused(err, "cannot change or run commands in")
	g.taken(g.scale(g.team, 1))
	g.refused(g.deleteAndUndelete(), "runs as user root")

	g.taken(g.apply(g.admin, app("", "")))
	g.taken(g.apply(g.admin, app("", own)))
	g.taken(g.scale(g.team, 2))
	g.refused(g.undo(), "runs as user root")
}

func TestTeamProgramObeysTheRulesInAnAdminsSet(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.team, "program \"db\" {\ninit \"first\" {\nuser = \"root\"\ncommand = [\"true\"]\n}\n}"))
	g.refused(g.apply(g.admin, app("", `image = "db"`)), "first runs as user root")
}

func TestOnlyAdminsSetRulesAndAllObeyThem(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.refused(g.apply(g.team, shop("privileged = true")), "is cluster-wide")
	g.refused(g.apply(g.operator, shop("privileged = true")), "requires the admin role")
	g.taken(g.apply(g.admin, shop(`users = ["games"]`)+`namespace "blog" {}`))
	g.refused(g.apply(g.operator, app("", `user = "root"`)), "users rule allows only games")
	g.taken(g.apply(g.team, app("", `user = "games"`)))
	seen, _, err := client.List[spec.Namespace](t.Context(), g.team, client.Namespaces, client.ReadOptions{})
	if err != nil || len(seen) != 1 || seen[0].Metadata.Name != "shop" {
		t.Errorf("the team sees %+v, %v, want only namespace shop", seen, err)
	}
	g.taken(g.apply(g.admin, shop("")))
	_, err = g.admin.RestartSet(t.Context(), "shop", "app", client.RestartRequest{}, client.WriteOptions{})
	g.refused(err, "runs as user games")
	if st, err := g.admin.Cluster(t.Context()); err != nil || len(st.Open) != 1 || !strings.Contains(st.Open[0].What, "shop/app") {
		t.Errorf("got the cluster status %+v, %v, want it to list shop/app as violating its rules", st, err)
	}
}

func TestANamespaceHasItsNodes(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	_, err := g.admin.LabelNode(t.Context(), "node-2", client.Labels{Set: map[string]string{"team": "shop"}}, client.WriteOptions{})
	g.taken(err)
	g.taken(g.apply(g.admin, shop(`node_selector = { team = "shop" }`)))
	g.refused(g.apply(g.team, app(`placement { node_selector = { team = "blog" } }`, "")), "nodeSelector rule allows only team=shop")
	g.taken(g.apply(g.team, app("replicas = 3", "")))
	for ordinal := range 3 {
		if m := g.n.View().Member("shop", "app", ordinal); m == nil || m.Node != "node-2" {
			t.Errorf("member %d is %+v, want it on node-2", ordinal, m)
		}
	}
}

func TestTeamSetOlderThanThePoolKeepsWorking(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.team, app(`network { mode = "Node" }`, "")))
	g.addPool()
	g.taken(g.apply(g.team, app(`network { mode = "Node" }`, `args = ["a"]`)))
	g.taken(g.scale(g.team, 2))
	g.taken(g.apply(g.team, app(`network { mode = "Pool" }`, "")))
	g.refused(g.undo(), "hostNetwork rule")
}

func TestQuotas(t *testing.T) {
	t.Parallel()
	set := app(`volume "data" { size = "1Gi" }`, "limits {\ncpu = \"500m\"\nmemory = \"1Gi\"\n}")
	for quota, refusal := range map[string]string{
		`members = 2`:     "quota.members is 2, but the sets request 3",
		`cpu = "1"`:       "quota.cpu is 1, but the sets request 1500m",
		`memory = "2Gi"`:  "quota.memory is 2Gi, but the sets request 3Gi",
		`storage = "2Gi"`: "quota.storage is 2Gi, but the sets request 3Gi",
	} {
		g := newTeams(t)
		g.taken(g.apply(g.admin, shop("quota { "+quota+" }")))
		if !strings.HasPrefix(quota, "members") {
			g.refused(g.apply(g.team, app(`volume "data" {}`, "")), "has no ")
		}
		g.taken(g.apply(g.team, set))
		g.taken(g.scale(g.team, 2))
		g.refused(g.scale(g.team, 3), refusal)
		other := strings.Replace(set, "app", "other", 1)
		g.refused(g.apply(g.team, other), refusal)
		g.taken(g.scale(g.team, 1))
		if err := g.apply(g.team, other); strings.HasPrefix(quota, "storage") {
			g.refused(err, refusal) // the retained volume counts
		} else {
			g.taken(err)
		}
	}
}

func TestANamespaceAboveItsQuotaOnlyShrinks(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.team, app("replicas = 3", `limits { memory = "2Gi" }`)))
	g.taken(g.apply(g.admin, shop(`quota { memory = "1Gi" }`)))
	g.taken(g.apply(g.team, app("", `limits { memory = "1Gi" }`)))
	g.taken(g.scale(g.team, 2))
	g.refused(g.undo(), "quota.memory")
	g.refused(g.apply(g.team, app("replicas = 16", `limits { memory = "1Ei" }`)), "quota.memory") // 2^64
	g.refused(g.deleteAndUndelete(), "quota.memory")
}

func TestViewersCannotSeeEnvValues(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	const env = "env = { PASSWORD = \"sesame\" }\n"
	step := func(name string) string { return "init \"" + name + "\" {\ncommand = [\"true\"]\n" + env + "}\n" }
	g.taken(g.apply(g.team, "program \"db\" {\n"+env+step("a")+"}\n"+app(step("b"), env+`image = "db"`)))
	for _, r := range []client.Resource{client.StatefulSets, client.Programs, client.Revisions} {
		for _, c := range []*client.Client{g.viewer, g.team} {
			list, _, err := c.ListRaw(t.Context(), r, client.ReadOptions{})
			g.taken(err)
			w, err := c.Watch(t.Context(), r, "", 0, client.ReadOptions{})
			g.taken(err)
			first, err := w.Next()
			w.Close()
			g.taken(err)
			for _, got := range []json.RawMessage{list, first.Object} {
				if strings.Contains(string(got), "sesame") != (c == g.team) {
					t.Errorf("%s (viewer: %v): got %s, want the value shown to the team and hidden from a viewer", r, c == g.viewer, got)
				}
			}
		}
	}
	seen, _, err := client.Get[spec.StatefulSet](t.Context(), g.viewer, client.StatefulSets, "shop", "app", client.ReadOptions{})
	g.taken(err)
	if _, _, err := g.team.PutStatefulSet(t.Context(), seen, client.WriteOptions{}); spec.CodeOf(err) != spec.CodeInvalid {
		t.Errorf("applying a definition with hidden values: got %v, want Invalid", err)
	}
}
