package dns_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	miekg "github.com/miekg/dns"

	"supd/netid/dns"
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestServiceOfOneMember(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		member   string
		notReady bool
		want     []string
	}{
		{"web-1", false, []string{"127.64.0.2"}},
		{"cold-0", false, nil},
		{"cold-0", true, []string{planIP(40)(0)}},
		{"web-99", true, nil},
		{"web", true, nil},
	} {
		w := story(t)
		w.apply(&state.PutService{Namespace: "default", Name: "one", UID: "one", Spec: spec.ServiceSpec{
			Selector: map[string]string{spec.SelectMember: c.member}, PublishNotReadyAddresses: c.notReady,
		}})
		answer := show(t, w.view, "one.default.svc.cluster.local.", "A")
		if got := regexp.MustCompile(`127\.64\.\d+\.\d+`).FindAllString(answer, -1); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got\n%swant the addresses %v", c, answer, c.want)
		}
	}
}

func TestNameWithoutReadyMembersIsNeverEmpty(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.node("n1", "127.0.0.1:7953")
	w.set("db", "db", 1, []spec.Port{{Name: "sql", Port: 5432}}, planIP(0), "n1")
	w.ready("db", 0, false)
	w.role("db", 0, "leader")

	w.apply(&state.PutService{Namespace: "default", Name: "headless", UID: "headless", Spec: spec.ServiceSpec{
		Selector: map[string]string{spec.SelectMember: "db-0"},
	}})

	for name, want := range map[string]string{
		"db": "SERVFAIL", "db-0.db": "NOERROR", "headless": "NXDOMAIN", "leader.db": "NXDOMAIN", "_sql._tcp.db": "NXDOMAIN", "unknown": "NXDOMAIN",
	} {
		for _, qtype := range []string{"A", "AAAA", "SRV"} {
			if got := show(t, w.view, name+".default.svc.cluster.local.", qtype); !strings.Contains(got, want) {
				t.Errorf("%s %s: got\n%swant %s", name, qtype, got, want)
			}
		}
	}
}

func TestTheRolesOfADoubtedPrimaryGetServerFailure(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.node("n1", "127.0.0.1:7953")
	w.set("db", "db", 1, nil, planIP(0), "n1")
	w.view.Set("default", "db").Spec.Failover = &spec.FailoverSpec{}
	s := start(t, dns.Options{Views: serving(w.view), PrimaryInDoubt: func(*state.View, *state.Set) bool { return true }})

	for name, want := range map[string]int{"primary": miekg.RcodeServerFailure, "replica": miekg.RcodeServerFailure, "db-0": miekg.RcodeSuccess} {
		if got := ask(t, "udp", s.Addr(), question(name+".db.default.svc.cluster.local.", miekg.TypeA)); got.Rcode != want {
			t.Errorf("%s: got %v, want %s", name, got, miekg.RcodeToString[want])
		}
	}
}
