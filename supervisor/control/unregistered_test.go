package control

import (
	"testing"

	"supd/supervisor/spec"
)

func TestServerThatCannotRegisterIsNotKept(t *testing.T) {
	t.Parallel()
	v := *withMember(t, "")
	v.Cluster.Pool = spec.AddressPool{IPv4: "10.0.0.128/27"}
	leader := Standing{Server: Server{ID: original.ID, Addr: "a:1", Voter: true}, Self: true, Alive: true, Fit: true}
	b := Server{ID: "b.1", Addr: "b:1"}
	at := func(ip string) []Peer {
		return []Peer{{ID: b.ID, Name: "b", Raft: b.Addr, Machine: "m", HostIP: ip, Alive: true}}
	}
	for name, c := range map[string]struct {
		added []Standing
		peers []Peer
		want  string
	}{
		"outside the pool":                  {nil, at("10.0.0.2"), doAdd},
		"in the pool":                       {nil, at("10.0.0.130"), ""},
		"in the pool, and was added":        {[]Standing{{Server: b}}, at("10.0.0.130"), doRemove},
		"about to register":                 {[]Standing{{Server: b, Dead: true}}, at("10.0.0.2"), ""},
		"absent for a moment":               {[]Standing{{Server: b}}, nil, ""},
		"switched off before it registered": {[]Standing{{Server: b, Dead: true}}, nil, doRemove},
	} {
		servers := []Server{leader.Server}
		for _, s := range c.added {
			servers = append(servers, s.Server)
		}
		if ch, _ := membership(&v, "m", servers, c.peers, append([]Standing{leader}, c.added...)); ch.Do != c.want {
			t.Errorf("%s: got %+v, want %q", name, ch, c.want)
		}
	}
}
