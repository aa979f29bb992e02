package dns

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// TTL is the time in seconds for which a client may cache a record or a negative answer.
const TTL = 5

// briefTTL replaces TTL for the names that follow a failover.
const briefTTL = 1

// schemaVersion is the version of Kubernetes' DNS specification that the names follow.
const schemaVersion = "1.1.0"

// Reply is the response to a query for which this server is authoritative.
type Reply struct {
	Rcode  int
	Answer []dns.RR
	Ns     []dns.RR // the zone's SOA when there is no answer
	Extra  []dns.RR
}

// Answer answers one question from a View. It is pure: records come in the order of names and ordinals. ours reports
// whether the name is one of these:
//   - a name in the cluster's zone
//   - such a name followed by another domain
//   - the reverse name of a member's address, or of another address in the address plan
func Answer(v *state.View, q dns.Question) (r Reply, ours bool) {
	return answer(v, q, v.Governs, nil)
}

// governs finds the sets of a service.
type governs func(namespace, service string) []*state.Set

// inDoubt is Options.PrimaryInDoubt.
type inDoubt func(*state.View, *state.Set) bool

func answer(v *state.View, q dns.Question, g governs, doubt inDoubt) (r Reply, ours bool) {
	name := strings.ToLower(q.Name)
	zone := cmp.Or(v.Cluster.Zone, spec.ClusterZone)
	if host, ok := under(name, zone); ok {
		if v.Cluster.ID == "" {
			// No cluster is formed yet: answer "try again", not "no such name".
			return Reply{Rcode: dns.RcodeServerFailure}, true
		}
		a := query{view: v, governs: g, inDoubt: doubt, name: q.Name, qtype: q.Qtype, zone: zone}
		return a.reply(a.forward(host), zone), true
	}

	for _, arpa := range []string{"in-addr.arpa", "ip6.arpa"} {
		if reverse, ok := under(name, arpa); ok {
			a := query{view: v, name: q.Name, qtype: q.Qtype, zone: zone}
			return a.reverse(reverse, arpa)
		}
	}

	if strings.Contains(name, ".svc."+strings.ToLower(zone)+".") {
		// A cluster name with one of the host's search domains after it, which resolvers try first. It is not
		// forwarded, so that members find each other while the host's DNS server is down.
		return Reply{Rcode: dns.RcodeNameError}, true
	}
	return Reply{}, false
}

// under removes the suffix ".zone." from a lower-case name. It returns "" for the zone itself.
func under(name, zone string) (host string, ok bool) {
	name = strings.TrimSuffix(name, ".")
	if name == zone {
		return "", true
	}
	host, ok = strings.CutSuffix(name, zone)
	if !ok || !strings.HasSuffix(host, ".") {
		return "", false
	}
	return host[:len(host)-1], true
}

// query is one question being answered.
type query struct {
	view *state.View
	governs
	inDoubt
	name  string // as in the question, so that records preserve its case
	qtype uint16
	zone  string
}

// found is the result of a lookup.
//
// A name that has no records for the time being must be unsure, or not exist. c-ares 1.31 and later cache an empty NOERROR response for
// an hour, whatever its SOA says, but they honor the SOA of NXDOMAIN.
type found struct {
	exists bool
	unsure bool // the client should ask again
	brief  bool // the result, even a negative one, has briefTTL
	answer []dns.RR
	extra  []dns.RR
}

// reply converts a lookup result to a Reply. A negative reply includes the SOA.
func (a query) reply(f found, zone string) Reply {
	if f.unsure {
		return Reply{Rcode: dns.RcodeServerFailure}
	}

	r := Reply{Answer: f.answer, Extra: f.extra}
	if !f.exists {
		r.Rcode = dns.RcodeNameError
	}
	if len(r.Answer) == 0 {
		r.Ns = []dns.RR{a.soa(dns.Fqdn(zone))}
	}
	if f.brief {
		for _, rr := range slices.Concat(r.Answer, r.Ns) { // a negative answer is cached no longer than its SOA
			rr.Header().Ttl = briefTTL
		}
	}
	return r
}

func (a query) wants(t uint16) bool { return a.qtype == t || a.qtype == dns.TypeANY }

// forward looks up a name in the zone. From the right, its labels are svc, the namespace, the service, and then either
// a member or a protocol and a port.
func (a query) forward(host string) found {
	switch host {
	case "":
		return a.apex()
	case "dns", "svc":
		return found{exists: true}
	case "dns-version":
		f := found{exists: true}
		if a.wants(dns.TypeTXT) {
			f.answer = []dns.RR{&dns.TXT{Hdr: header(a.name, dns.TypeTXT), Txt: []string{schemaVersion}}}
		}
		return f
	case "ns.dns":
		return found{exists: true, answer: a.nameServers(a.name)}
	}

	rest, ok := strings.CutSuffix(host, ".svc")
	if !ok {
		return found{}
	}
	rest, namespace := cutLast(rest)
	if rest == "" {
		return found{exists: a.hasNamespace(namespace)}
	}
	rest, service := cutLast(rest)
	if rest == "" {
		return a.service(namespace, service)
	}
	if !strings.HasPrefix(rest, "_") {
		return a.member(namespace, service, rest)
	}

	port, proto := cutLast(rest)
	proto, ok = strings.CutPrefix(proto, "_")
	if !ok || port == "_" || (port != "" && port[0] != '_') {
		return found{}
	}
	return a.ports(namespace, service, strings.TrimPrefix(port, "_"), proto)
}

// cutLast splits off the last label, so "a.b.c" gives "a.b" and "c".
func cutLast(s string) (rest, last string) {
	if i := strings.LastIndexByte(s, '.'); i >= 0 {
		return s[:i], s[i+1:]
	}
	return "", s
}

func (a query) apex() found {
	f := found{exists: true}
	if a.wants(dns.TypeSOA) {
		f.answer = append(f.answer, a.soa(a.name))
	}
	if a.wants(dns.TypeNS) {
		host := "ns.dns." + a.zone + "."
		f.answer = append(f.answer, &dns.NS{Hdr: header(a.name, dns.TypeNS), Ns: host})
		f.extra = query{view: a.view, qtype: dns.TypeANY}.nameServers(host)
	}
	return f
}

func (a query) hasNamespace(ns string) bool {
	if spec.CheckLabel(ns) != nil {
		return false
	}
	for range a.view.Services(ns) {
		return true
	}
	for range a.view.Sets(ns) {
		return true
	}
	return false
}

// member looks up a name such as "web-0" below its governing service. The name exists while the member is reserved and
// has an address. Any other name is looked up as a role.
func (a query) member(namespace, service, name string) found {
	m := a.view.MemberNamed(namespace, name)
	if m == nil || m.Name() != name {
		return a.role(namespace, service, name)
	}
	if s := a.view.Set(namespace, m.Set); s == nil || !slices.Contains(a.view.ServicesOf(s), service) {
		return a.role(namespace, service, name)
	}
	return a.addressesOf([]*state.Member{m})
}

// reverse looks up the name of an address.
func (a query) reverse(host, arpa string) (Reply, bool) {
	ip, ok := reverseAddr(host)
	if !ok || ip.Is6() != (arpa == "ip6.arpa") {
		return Reply{}, false
	}
	f := found{}
	pool := a.view.Cluster.Pool
	at := cmp.Or(pool.IPv4Of(ip), ip.String())
	for m := range a.view.MemberAt(at) {
		f.exists = true
		if a.wants(dns.TypePTR) {
			f.answer = append(f.answer, &dns.PTR{Hdr: header(a.name, dns.TypePTR), Ptr: a.fqdn(m)})
		}
	}
	if !f.exists && !inPlan(a.view.Cluster.PlanCIDR, ip) && !pool.Contains(at) {
		return Reply{}, false
	}
	_, net, _ := strings.Cut(host, ".")
	return a.reply(f, net+"."+arpa), true
}
