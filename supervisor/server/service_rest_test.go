package server_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// closeElsewhere opens a service in another namespace with the first choices of auto, and then closes it.
func (g *teams) closeElsewhere(closing state.Command) {
	g.n.Do(&state.PutService{Namespace: "blog", Name: "db", UID: "db", Spec: spec.ServiceSpec{
		Address: spec.AddressAuto, Type: spec.ServiceLoadBalancer, Ports: []spec.Port{{Name: "sql", Port: 5432}},
	}})
	g.n.Do(closing)
}

func TestWhatAServiceFreesRests(t *testing.T) {
	t.Parallel()
	for name, closing := range map[string]state.Command{
		"closed":  &state.PutService{Namespace: "blog", Name: "db"},
		"deleted": &state.DeleteService{Namespace: "blog", Name: "db"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newTeams(t)
			g.addPool()
			g.closeElsewhere(closing)

			taking := nativeService("taker", `address = "198.18.0.254"`, "")
			g.refuses(g.team, taking, "another namespace has just freed it")
			g.reports(g.team, nativeService("auto", "address = \"auto\"\ntype = \"NodePort\"", ""), "opens 198.18.0.253:80", "opens port 32766")
			g.reports(g.team, nativeService("port", "", "node_port = 32767"), "had the node port 32767 within the last hour")

			g.n.Advance(state.ServiceRest)
			if got := g.reports(g.team, taking, "opens 198.18.0.254:80"); strings.Contains(got, "last hour") {
				t.Errorf("got %q after the rest, want no warning", got)
			}
		})
	}
}

func TestAServiceRegainsItsRestingAddress(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addPool()
	for _, address := range []string{"auto", "", "auto"} {
		g.reports(g.team, nativeService("a", `address = "`+address+`"`, ""), "198.18.0.254:80")
	}
}

func TestAnAdminMayReassignARestingAddress(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addPool()
	g.closeElsewhere(&state.DeleteService{Namespace: "blog", Name: "db"})
	g.reports(g.admin, nativeService("a", `address = "198.18.0.254"`, ""), "opens 198.18.0.254:80", "had the address 198.18.0.254 within the last hour")
}

func TestAMemberTakesAServicesFormerAddressLast(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.addPool()
	for _, address := range []string{"198.18.0.1", "198.18.0.2", ""} {
		g.reports(g.admin, nativeService("a", `address = "`+address+`"`, ""))
	}

	g.taken(g.apply(g.admin, app("", "")))
	if got := g.n.View().Member("shop", "app", 0).IP; got != "198.18.0.3" {
		t.Errorf("the member has the address %s, want the first one that no service has had", got)
	}
}
