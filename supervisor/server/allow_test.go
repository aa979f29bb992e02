package server_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
)

// restrictedApp returns set app in mode Node. allow is a list in HCL.
func restrictedApp(allow string) string {
	return app("network {\nmode = \"Node\"\nallow = "+allow+"\n}", `port "http" { port = 80 }`)
}

func TestAllowIsRefusedWhereItCannotBeEnforced(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	refuses := func(definition, want string) {
		t.Helper()
		if _, err := g.applyTogether(g.admin, definition); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
	refuses(app(`network { allow = ["cluster"] }`, ""), "cannot be enforced in mode Member")
	refuses(app("network {\nmode = \"Node\"\nallow = [\"cluster\"]\n}", ""), "the set declares none")

	g.changeNodes(func(n *state.Node) { n.Level.Fields = state.FieldsWithServices })
	refuses(nativeService("a", "", "node_port = 30080")+restrictedApp(`["cluster"]`), "does not support PutSet.spec.network.allow")

	g.changeNodes(func(n *state.Node) { n.Level, n.Root = state.OwnLevel(), false })
	refuses(restrictedApp(`["cluster"]`), "supd does not run as root on any node")
}

func TestChangeOfAllowIsDescribedAndKeepsTheRevision(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.reports(g.admin, restrictedApp("null"))
	revision := g.n.View().Set("shop", "app").Revision

	for _, step := range []struct{ allow, want string }{
		{`["10.0.0.0/24"]`, "clients in 10.0.0.0/24. Other clients lose their open connections"},
		{`["10.0.0.0/16", "fd00::/8"]`, "the declared ports of statefulset app are open to nodes, members and clients in 10.0.0.0/16 and fd00::/8"},
		{`["cluster"]`, "nodes and members only. Other clients lose"},
		{"null", "the members of statefulset app accept all clients"},
	} {
		got := g.reports(g.admin, restrictedApp(step.allow), step.want)
		if strings.Contains(got, "lose") != strings.Contains(step.want, "lose") {
			t.Errorf("%s: got %q, want %q", step.allow, got, step.want)
		}
		if now := g.n.View().Set("shop", "app").Revision; now != revision {
			t.Errorf("%s: got the revision %s, want %s", step.allow, now, revision)
		}
	}
}

func TestServiceAndMembersWithDifferentClientsGetAWarning(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	for _, c := range []struct{ service, members, want string }{
		{`["10.0.0.0/24"]`, "null", "all clients can still connect to the members' own addresses"},
		{`["10.0.0.0/24"]`, `["10.0.0.5", "10.0.0.0/16"]`, "so clients in 10.0.0.0/16 can connect to the members' own addresses"},
		{"null", `["cluster"]`, "all private addresses can reach statefulset app through it"},
		{`["10.0.0.0/24"]`, `["cluster"]`, ""},
		{`["10.0.0.0/24"]`, `["10.0.0.0/24"]`, ""},
		{"null", "null", ""},
	} {
		service := nativeService("a", "allow = "+c.service, "node_port = 30080")
		inOneRequest := g.reports(g.admin, service+restrictedApp(c.members), c.want)
		g.reports(g.admin, restrictedApp(`["192.0.2.1"]`))
		setAlone := g.reports(g.admin, restrictedApp(c.members), c.want)

		if got := fmt.Sprint(inOneRequest, setAlone); c.want == "" && (strings.Contains(got, "narrower") || strings.Contains(got, "despite")) {
			t.Errorf("service %s, members %s: got %q, want no warning", c.service, c.members, got)
		}
	}
}
