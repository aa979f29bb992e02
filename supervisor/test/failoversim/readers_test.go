package failoversim

import (
	"slices"
	"strings"
	"testing"
	"time"

	miekg "github.com/miekg/dns"

	"supd/netid/dns"
	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
)

// resolve returns the addresses of a role, and checks that no part of the answer may be cached for long.
func (w *world) resolve(t *testing.T, role string) (addresses []string) {
	t.Helper()
	reply, _ := dns.Answer(w.view(), miekg.Question{Name: role + "." + spec.ServiceFQDN(name, ns, spec.ClusterZone) + ".", Qtype: miekg.TypeA, Qclass: miekg.ClassINET})
	if len(reply.Answer) == 0 && reply.Rcode != miekg.RcodeNameError {
		t.Errorf("the empty answer for %s is %s, want NXDOMAIN", role, miekg.RcodeToString[reply.Rcode])
	}
	for _, rr := range slices.Concat(reply.Answer, reply.Ns) {
		if rr.Header().Ttl != 1 {
			t.Errorf("%s has a TTL other than 1", rr)
		}
		if a, ok := rr.(*miekg.A); ok {
			addresses = append(addresses, a.A.String())
		}
	}
	return addresses
}

func TestNamesFollowTheLog(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	want := func(role string, addresses ...string) {
		t.Helper()
		if got := w.resolve(t, role); !slices.Equal(got, addresses) {
			t.Errorf("%s resolves to %v, want %v", role, got, addresses)
		}
	}
	want(spec.RoleReplica, w.hostOf(1).ip, w.hostOf(2).ip)
	w.hostOf(0).supdDown = true
	w.wait(t, 15*time.Second)
	want(spec.RolePrimary, w.hostOf(0).ip)
	w.must(t, &state.StartElection{InTerm: w.inTerm(), Cause: state.Requested})
	want(spec.RolePrimary)
	w.until(t, "a replica is chosen", func() bool {
		w.lead() // before its node can run the promote command
		return w.record().Primary != nil
	})
	want(spec.RolePrimary)
	want(spec.RoleReplica)
	w.until(t, "the promotion has finished", func() bool { return w.record().Primary.Serving })
	want(spec.RolePrimary, w.hostOf(w.record().Last).ip)
}

// doubtsPrimary reports whether a host that last heard from a leader a minute ago would refuse to name the primary.
func (w *world) doubtsPrimary(h *host, last *state.View) bool {
	facts := known.Facts{Self: h.name, Now: w.now, Confirmed: w.now.Add(-time.Minute), Own: map[string]state.Observation{}}
	for ordinal, s := range h.slots {
		facts.Own[ns+"/"+spec.MemberName(name, ordinal)] = s.seen
	}
	return facts.PrimaryInDoubt(last, last.Set(ns, name), func(node string) bool {
		other := w.hosts[slices.IndexFunc(w.hosts, func(other *host) bool { return other.name == node })]
		return !other.off && other.cut == h.cut
	})
}

func TestAnIsolatedNodeDoubtsThePrimary(t *testing.T) {
	t.Parallel()
	const spare = 3
	for title, isolated := range map[string][]int{
		"the primary's host":                          {0},
		"a replica's host":                            {1},
		"a host without a member":                     {spare},
		"the primary's host and one without a member": {0, spare},
	} {
		w := formed(t, setup{members: 3})
		last := w.view()
		for _, i := range isolated {
			w.hosts[i].cut = true
		}
		w.wait(t, 20*time.Second)

		for _, i := range isolated {
			if !w.doubtsPrimary(w.hosts[i], last) {
				t.Errorf("after isolating %s, node %s still names the primary: %s", title, w.hosts[i].name, w.describe())
			}
		}
	}
}

// The majority can promote a replica before the isolated node kills its primary.
func TestThePrimarysOwnNodeDoubtsItBeforeItIsReplaced(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	last, isolated := w.view(), w.hostOf(0)

	isolated.cut = true
	w.until(t, "a replica is promoted", func() bool { return w.record().Primary != nil && w.record().Last != 0 })
	if !w.doubtsPrimary(isolated, last) {
		t.Errorf("node %s still names the primary that has been replaced: %s", isolated.name, w.describe())
	}
}

func TestALossOfQuorumAloneCastsNoDoubtOnThePrimary(t *testing.T) {
	t.Parallel()
	for _, members := range []int{1, 2, 3} {
		w := newWorld(t, 1, "", setup{members: members})
		w.untilWrites(t)
		w.wait(t, 20*time.Second)

		for _, h := range w.hosts {
			if w.doubtsPrimary(h, w.view()) {
				t.Errorf("with %d members, node %s doubts a working primary", members, h.name)
			}
		}
	}
}

func TestTheStatusReportsWhetherAFailoverIsPossible(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	status := func() *spec.ReplicationStatus {
		return explain.StatefulSet(w.view(), w.set(), known.Facts{Now: w.now}, nil).Status.Replication
	}
	if got := status(); got.Primary != "db-0" || !got.Possible || len(got.Replicas) != 2 || !got.Replicas[0].Streaming || got.Replicas[0].Lag == nil {
		t.Errorf("a healthy set has the status %+v, want the primary db-0, two replicas and a possible failover", got)
	}
	w.powerOff(w.hostOf(2))
	w.wait(t, 3*time.Second)
	if got := status(); got.Possible {
		t.Errorf("without a replica, the status is %+v, want no possible failover", got)
	}
}

// wantForceAdvice checks that supctl status names the forced failover, and does not claim that supd continues alone.
func (w *world) wantForceAdvice(t *testing.T) {
	t.Helper()
	advised := false
	for _, p := range explain.Problems(explain.Reading{View: w.view(), Now: w.now, Known: known.Facts{Now: w.now}}, explain.Scope{}, explain.Checkup{}).Items {
		advised = advised || (p.Reason == spec.ReasonNoPrimary && strings.Contains(p.Message, "--accept-data-loss"))
		if strings.Contains(p.Next, "continues automatically") {
			t.Errorf("%s: %s", p.Title, p.Next)
		}
	}
	if !advised {
		t.Errorf("no problem names the forced failover: %s", w.describe())
	}
}

func TestTheLossOfThePrimaryAndAReplicaNamesTheForcedFailover(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.powerOff(w.hostOf(0))
	w.powerOff(w.hostOf(1))
	w.until(t, "the set waits for an operator", func() bool { return w.waitsFor(spec.ReasonNoPrimary) })
	w.wantForceAdvice(t)
}

func TestNamesOfServicesWithARole(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.must(t, &state.PutService{Namespace: ns, Name: "plain", UID: "plain", Spec: spec.ServiceSpec{
		Selector: map[string]string{spec.SelectSet: name, spec.SelectRole: spec.RolePrimary},
	}})
	want := func(prefix, service string, qtype uint16, data string) {
		t.Helper()
		question := miekg.Question{Name: prefix + spec.ServiceFQDN(service, ns, spec.ClusterZone) + ".", Qtype: qtype, Qclass: miekg.ClassINET}
		if reply, _ := dns.Answer(w.view(), question); len(reply.Answer) != 1 || !strings.HasSuffix(reply.Answer[0].String(), "\t"+data) {
			t.Errorf("%s has the records %v, want only %s", question.Name, reply.Answer, data)
		}
	}

	want("", "plain", miekg.TypeA, w.hostOf(0).ip)
	want("_sql._tcp.", primaryService, miekg.TypeSRV, "0 100 5432 "+spec.ServiceFQDN(primaryService, ns, spec.ClusterZone)+".")

	// The name of a service with an address does not change, even while there is no primary.
	w.powerOff(w.hostOf(0))
	w.until(t, "an election has begun", func() bool { return w.record().Primary == nil })
	want("", primaryService, miekg.TypeA, "192.0.2.254")

	w.untilWrites(t)
	w.until(t, "the new primary is serving", func() bool { return w.record().Primary.Serving })
	want("", "plain", miekg.TypeA, w.hostOf(w.record().Last).ip)
}
