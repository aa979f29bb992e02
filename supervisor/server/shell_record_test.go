package server_test

import (
	"reflect"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func containerApp(more string) string { return app(`volume "data" {}`+"\n"+more, `image = "debian"`) }

func TestStatusNamesASetWhoseShellIsUnknown(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	_, hs := serve(t, g.n)
	wantListed := func(when string, want bool) {
		t.Helper()
		if _, b := httpGet(t, hs.URL+"/v1/problems"); strings.Contains(string(b), "statefulset app gets bash") != want {
			t.Errorf("%s: got %s, want the set listed: %t", when, b, want)
		}
	}

	g.taken(g.apply(g.admin, containerApp(""))) // its members report no shell, like those of an earlier version
	wantListed("while its node can tell", false)
	g.taken(g.scale(g.admin, 0))
	wantListed("without members", true)
	g.taken(g.apply(g.admin, containerApp(`annotations = { "supd/shell" = "dash" }`)))
	wantListed("with the annotation", false)
}

func TestSetKeepsItsShellWithItsVolumes(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.admin, containerApp("")))
	member := g.n.View().Member("shop", "app", 0)
	seen := member.Seen
	seen.Shells = state.Shells{Definition: "digest", ByContainer: map[string]string{"main": spec.ShellBash}}
	g.n.See(member, seen)

	g.taken(g.scale(g.admin, 0))
	g.deleteApp()
	g.taken(g.apply(g.admin, containerApp("")))
	v := g.n.View()
	if set := v.Set("shop", "app"); !reflect.DeepEqual(set.Shells, seen.Shells) || v.ShellIsUnknown(set) {
		t.Errorf("the recreated set has the shells %+v, want %+v", set.Shells, seen.Shells)
	}
}

func TestASetThatIsNewerThanAlwaysBashGetsTheShellOfItsScripts(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.reports(g.admin, "service \"app\" {}\n")
	g.taken(g.apply(g.admin, containerApp("")))
	g.taken(g.scale(g.admin, 0))
	if v := g.n.View(); v.ShellIsUnknown(v.Set("shop", "app")) {
		t.Error("the set gets bash, although it was created after a service that release c4f07b1 cannot have stored")
	}
}
