package spec

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSpellingsOfAllowedClients(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ written, clients, problem string }{
		{written: "10.0.0.0/24", clients: "[10.0.0.0/24]"},
		{written: " 10.0.0.5 ", clients: "[10.0.0.5/32]"},
		{written: "10.0.0.0/255.255.255.0", clients: "[10.0.0.0/24]"},
		{written: "::ffff:10.0.0.5", clients: "[10.0.0.5/32]"},
		{written: "::ffff:10.0.0.0/120", clients: "[10.0.0.0/24]"},
		{written: "FD00:0::5", clients: "[fd00::5/128]"},
		{written: "::/0", clients: "[::/0]"},
		{written: "Cluster", clients: "[]"},
		{written: "10.0.0.5/24", problem: "Specify 10.0.0.0/24 for the whole range"},
		{written: "10.0.0.0/255.0.255.0", problem: "is not an IP range"},
		{written: "10.0.0.0/0.0.0.255", problem: "is not an IP range"},
		{written: "10.0.0.0/", problem: "is not an IP range"},
		{written: "fe80::1%eth0", problem: "is not an IP range"},
		{written: "app.example.com", problem: "is not an IP range"},
		{written: "", problem: "is not an IP range"},
	} {
		s := &StatefulSet{Metadata: Meta{Name: "db"}, Spec: StatefulSetSpec{
			Network: Network{Allow: &[]string{c.written}}, Processes: []Process{{Name: "main", Exec: Exec{Command: []string{"db"}}}},
		}}
		Default(s)
		problems, clients := Errors(Validate(s)), fmt.Sprint(s.Spec.Network.Clients())

		if c.problem == "" && (len(problems) > 0 || clients != c.clients) {
			t.Errorf("%q: got the clients %s and the problems %v, want %s", c.written, clients, problems, c.clients)
		}
		isWanted := func(p Problem) bool {
			return p.Path == "spec.network.allow[0]" && strings.Contains(p.Message, c.problem)
		}
		if c.problem != "" && !slices.ContainsFunc(problems, isWanted) {
			t.Errorf("%q: got the problems %v, want %q", c.written, problems, c.problem)
		}
	}
}
