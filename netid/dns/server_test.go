package dns_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	miekg "github.com/miekg/dns"
	"go.uber.org/goleak"

	"supd/netid/dns"
	"supd/raftstore/state"
	"supd/supervisor/test/benchtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// views holds the latest View.
type views struct{ atomic.Pointer[state.View] }

func (v *views) View() *state.View { return v.Load() }

func serving(v *state.View) *views {
	s := &views{}
	s.Store(v)
	return s
}

// those returns an Upstreams function for a fixed list of servers.
func those(servers ...string) func() []string { return func() []string { return servers } }

// start runs a server until the test ends, and checks that it stops without an error.
func start(t testing.TB, o dns.Options) *dns.Server {
	t.Helper()
	if o.Listen == nil {
		o.Listen = []string{"127.0.0.1:0"}
	}
	s, err := dns.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	return s
}

func question(name string, qtype uint16) *miekg.Msg {
	m := new(miekg.Msg)
	m.SetQuestion(name, qtype)
	return m
}

// ask sends one query and returns the response.
func ask(t testing.TB, network, addr string, m *miekg.Msg) *miekg.Msg {
	t.Helper()
	c := &miekg.Client{Net: network, Timeout: 10 * time.Second, UDPSize: 4096}
	r, _, err := c.Exchange(m, addr)
	if err != nil {
		t.Fatalf("%s %v: %v", network, m.Question, err)
	}
	return r
}

func addresses(m *miekg.Msg) []string {
	var out []string
	for _, rr := range m.Answer {
		if a, ok := rr.(*miekg.A); ok {
			out = append(out, a.A.String())
		}
	}
	return out
}

func TestServesUDPAndTCPOnEveryAddress(t *testing.T) {
	t.Parallel()
	s := start(t, dns.Options{Listen: []string{"127.0.0.1:0", "127.0.0.3:0"}, Views: serving(story(t).view)})
	if len(s.Addrs()) != 2 || s.Addr() != s.Addrs()[0] {
		t.Fatalf("got the addresses %q, want two, with Addr returning the first", s.Addrs())
	}
	for _, addr := range s.Addrs() {
		for _, network := range []string{"udp", "tcp"} {
			r := ask(t, network, addr, question("WEB-0.Web.default.svc.cluster.local.", miekg.TypeA))
			if got := addresses(r); len(got) != 1 || got[0] != "127.64.0.1" {
				t.Errorf("%s %s: got %v, want 127.64.0.1", network, addr, r)
			}
			if !r.Authoritative || r.RecursionAvailable || r.Truncated || !r.RecursionDesired {
				t.Errorf("got the flags %v, want only AA and RD", r.MsgHdr)
			}
			for _, name := range []string{r.Question[0].Name, r.Answer[0].Header().Name} {
				if name != "WEB-0.Web.default.svc.cluster.local." {
					t.Errorf("got the name %s, want the letter case of the query", name)
				}
			}
		}
	}
}

func TestFollowsTheView(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.node("n1", "127.0.0.1:7953")
	w.set("web", "web", 1, nil, planIP(0), "n1")
	v := serving(nil)
	s := start(t, dns.Options{Views: v})
	q := func() *miekg.Msg { return question("web.default.svc.cluster.local.", miekg.TypeA) }
	if r := ask(t, "udp", s.Addr(), q()); r.Rcode != miekg.RcodeServerFailure {
		t.Errorf("without a View: got %v, want SERVFAIL", r)
	}
	v.Store(w.view)
	if r := ask(t, "udp", s.Addr(), q()); r.Rcode != miekg.RcodeServerFailure {
		t.Errorf("no member is ready: got %v, want SERVFAIL", r)
	}
	w.ready("web", 0, true)
	v.Store(w.view)
	if r := ask(t, "udp", s.Addr(), q()); len(r.Answer) != 1 {
		t.Errorf("one member is ready: got %v, want one answer", r)
	}
	w.nodeState("n1", "Suspect")
	v.Store(w.view)
	if r := ask(t, "udp", s.Addr(), q()); len(r.Answer) != 1 {
		t.Errorf("the only ready member is on a Suspect node: got %v, want one answer", r)
	}
}

// TestOutdatedViewIsNotServed checks that a server with an outdated View fails queries for cluster names, and still forwards other names.
func TestOutdatedViewIsNotServed(t *testing.T) {
	t.Parallel()
	var behind atomic.Bool
	behind.Store(true)
	s := start(t, dns.Options{
		Views: serving(story(t).view), Behind: behind.Load, Upstreams: those(upstream(t, answerWith("192.0.2.7", miekg.RcodeSuccess))),
	})
	for name, want := range map[string]int{
		"web-0.web.default.svc.cluster.local.": miekg.RcodeServerFailure, "new.default.svc.cluster.local.": miekg.RcodeServerFailure,
		"1.0.64.127.in-addr.arpa.": miekg.RcodeServerFailure, "example.com.": miekg.RcodeSuccess,
	} {
		if r := ask(t, "udp", s.Addr(), question(name, miekg.TypeA)); r.Rcode != want || (want != miekg.RcodeSuccess && len(r.Answer)+len(r.Ns) > 0) {
			t.Errorf("%s: got %v, want %s", name, r, miekg.RcodeToString[want])
		}
	}
	behind.Store(false)
	if r := ask(t, "udp", s.Addr(), question("web-0.web.default.svc.cluster.local.", miekg.TypeA)); len(r.Answer) != 1 {
		t.Errorf("after the View has caught up: got %v, want one answer", r)
	}
}

func TestAQuestionWaitsForTheView(t *testing.T) {
	t.Parallel()
	views, current := serving(newFixture(t).view), story(t).view
	var checks atomic.Int32
	behind := func() bool {
		if checks.Add(1) < 3 {
			return true
		}
		views.Store(current)
		return false
	}
	s := start(t, dns.Options{Views: views, Behind: behind, Patience: time.Hour})
	if r := ask(t, "udp", s.Addr(), question("web-0.web.default.svc.cluster.local.", miekg.TypeA)); len(r.Answer) != 1 {
		t.Errorf("got %v, want an answer from the View that arrived while the query waited", r)
	}
}

func TestLostMembersAreTheLastResort(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, n := range []string{"n1", "n2", "n3"} {
		w.node(n, "127.0.0.1:7953")
	}
	w.set("db", "db", 3, nil, planIP(0), "n1", "n2", "n3")
	start := func(ordinal int, ready bool) {
		w.ready("db", ordinal, ready)
		w.role("db", ordinal, "reader")
	}
	want := func(when, ip string) {
		t.Helper()
		for _, name := range []string{"db", "reader.db"} {
			r, _ := dns.Answer(w.view, question(name+".default.svc.cluster.local.", miekg.TypeA).Question[0])
			if got := strings.Join(addresses(&miekg.Msg{Answer: r.Answer}), " "); got != ip {
				t.Errorf("%s: %s resolves to %q, want %q", when, name, got, ip)
			}
		}
	}
	start(0, true)
	w.nodeState("n1", "Suspect", "Lost")
	want("no other member runs", "127.64.0.1")
	start(1, false)
	want("another member runs but is not ready", "127.64.0.2")
	start(2, true)
	w.nodeState("n3", "Suspect")
	want("a member on a Suspect node is ready", "127.64.0.3")
}

// TestEachIsFirstEquallyOften checks that each address comes first equally often, even for a client that follows every A
// query with an AAAA query, as the C library does.
func TestEachIsFirstEquallyOften(t *testing.T) {
	t.Parallel()
	s := start(t, dns.Options{Views: serving(story(t).view)})
	first := map[string]int{}
	for range 200 {
		got := addresses(ask(t, "udp", s.Addr(), question("web.default.svc.cluster.local.", miekg.TypeA)))
		if len(got) != 2 {
			t.Fatalf("got %v, want two addresses", got)
		}
		first[got[0]]++
		ask(t, "udp", s.Addr(), question("web.default.svc.cluster.local.", miekg.TypeAAAA))
	}
	for ip, n := range first {
		if n < 50 || n > 150 { // this happens by chance once in 10^12 runs
			t.Errorf("%s came first in %d of 200 answers, want about 100", ip, n)
		}
	}
}

func TestSharedAddressIsGivenOnce(t *testing.T) {
	t.Parallel()
	s := start(t, dns.Options{Views: serving(story(t).view)})
	if r := ask(t, "udp", s.Addr(), question("host.default.svc.cluster.local.", miekg.TypeA)); len(r.Answer) != 1 {
		t.Errorf("got %v, want one record", r.Answer)
	}
}

func TestResponsesFitTheSizeLimit(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.node("n1", "127.0.0.1:7953")
	const members = 150
	w.set("web", "web", members, nil, planIP(0), "n1")
	for i := range members {
		w.ready("web", i, true)
	}
	s := start(t, dns.Options{Views: serving(w.view)})
	for _, c := range []struct {
		network   string
		edns      uint16 // 0 means no EDNS0
		truncated bool
		limit     int
	}{
		{"udp", 0, true, 512},
		{"udp", 100, true, 512},
		{"udp", 512, true, 512},
		{"udp", 1000, true, 1000},
		{"udp", 65535, true, 1232},
		{"tcp", 0, false, 65535},
		{"tcp", 512, false, 65535},
	} {
		m := question("web.default.svc.cluster.local.", miekg.TypeA)
		if c.edns > 0 {
			m.SetEdns0(c.edns, true)
		}
		r := ask(t, c.network, s.Addr(), m)
		b, err := r.Pack()
		if err != nil {
			t.Fatal(err)
		}
		r.Compress = true
		if r.Truncated != c.truncated || r.Len() > c.limit || len(r.Answer) == 0 {
			t.Errorf("%+v: TC %v, %d bytes (%d unpacked), %d answers", c, r.Truncated, r.Len(), len(b), len(r.Answer))
		}
		if !c.truncated && len(r.Answer) != members {
			t.Errorf("%+v: got %d answers, want %d", c, len(r.Answer), members)
		}
		opt := r.IsEdns0()
		if (opt != nil) != (c.edns > 0) {
			t.Errorf("%+v: got the OPT record %v, want one only if the query has one", c, opt)
		}
		if opt != nil && (opt.UDPSize() != 1232 || !opt.Do() || opt.Version() != 0) {
			t.Errorf("%+v: got the OPT record %v, want size 1232, the DO bit and version 0", c, opt)
		}
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	s := start(t, dns.Options{Views: serving(story(t).view)})
	name := "web.default.svc.cluster.local."
	for what, c := range map[string]struct {
		change func(*miekg.Msg)
		rcode  int
	}{
		"external name without an upstream": {func(m *miekg.Msg) { m.Question[0].Name = "example.com." }, miekg.RcodeRefused},
		"CHAOS class":                       {func(m *miekg.Msg) { m.Question[0].Qclass = miekg.ClassCHAOS }, miekg.RcodeRefused},
		"zone transfer":                     {func(m *miekg.Msg) { m.Question[0].Qtype = miekg.TypeAXFR }, miekg.RcodeRefused},
		"NOTIFY opcode":                     {func(m *miekg.Msg) { m.Opcode = miekg.OpcodeNotify }, miekg.RcodeNotImplemented},
		"UPDATE opcode":                     {func(m *miekg.Msg) { m.Opcode = miekg.OpcodeUpdate }, miekg.RcodeNotImplemented},
		"no question":                       {func(m *miekg.Msg) { m.Question = nil }, miekg.RcodeFormatError},
		"two OPT records":                   {func(m *miekg.Msg) { m.SetEdns0(512, false); m.SetEdns0(512, false) }, miekg.RcodeFormatError},
		"unknown EDNS version":              {func(m *miekg.Msg) { m.SetEdns0(512, false); m.IsEdns0().SetVersion(7) }, miekg.RcodeBadVers},
	} {
		m := question(name, miekg.TypeA)
		c.change(m)
		if r := ask(t, "udp", s.Addr(), m); r.Rcode != c.rcode || len(r.Answer) > 0 {
			t.Errorf("%s: got %v, want rcode %d and no answers", what, r, c.rcode)
		}
	}
}

func TestBadOptions(t *testing.T) {
	t.Parallel()
	for what, o := range map[string]dns.Options{
		"no listen address":      {Views: serving(nil)},
		"no view":                {Listen: []string{"127.0.0.1:0"}},
		"address without a port": {Listen: []string{"127.0.0.1"}, Views: serving(nil)},
	} {
		if _, err := dns.New(o); err == nil {
			t.Errorf("%s: New succeeded, want an error", what)
		}
	}
}

// TestGarbage checks that the server keeps answering after it receives malformed messages.
func TestGarbage(t *testing.T) {
	t.Parallel()
	s := start(t, dns.Options{Views: serving(story(t).view)})
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 1))
	good, err := question("web.default.svc.cluster.local.", miekg.TypeSRV).Pack()
	if err != nil {
		t.Fatal(err)
	}
	udp, err := net.Dial("udp", s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for i := range 2000 {
		b := append([]byte(nil), good...)
		if i%3 == 0 {
			b = make([]byte, r.IntN(600))
		}
		for range 1 + r.IntN(8) {
			if len(b) > 0 {
				b[r.IntN(len(b))] = byte(r.Uint32())
			}
		}
		b = b[:r.IntN(len(b)+1)]
		if _, err := udp.Write(b); err != nil {
			t.Fatal(err)
		}
		if i%100 == 0 {
			tcp, err := net.Dial("tcp", s.Addr())
			if err != nil {
				t.Fatal(err)
			}
			_, _ = tcp.Write(append([]byte{byte(len(b) >> 8), byte(len(b))}, b...)) // the server may close the connection
			_ = tcp.Close()
		}
	}
	if got := addresses(ask(t, "tcp", s.Addr(), question("web-0.web.default.svc.cluster.local.", miekg.TypeA))); len(got) != 1 {
		t.Errorf("after the malformed messages: got %v, want one address", got)
	}
}

// BenchmarkServer compares the server with the DNS library answering from a plain map. It uses UDP and one client per
// processor.
func BenchmarkServer(b *testing.B) {
	v := big(b).view
	names := make([]string, 10000)
	records := map[string]miekg.RR{}
	for i := range names {
		set := fmt.Sprintf("set-%d", i/10)
		names[i] = fmt.Sprintf("%s-%d.%s.default.svc.cluster.local.", set, i%10, set)
		records[names[i]] = &miekg.A{Hdr: miekg.RR_Header{Name: names[i], Rrtype: miekg.TypeA, Class: miekg.ClassINET, Ttl: 5}, A: net.ParseIP(planIP(0)(i)).To4()}
	}
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	srv := &miekg.Server{PacketConn: udp, Handler: miekg.HandlerFunc(func(w miekg.ResponseWriter, m *miekg.Msg) {
		r := new(miekg.Msg)
		r.SetReply(m)
		r.Authoritative = true
		if rr, ok := records[strings.ToLower(m.Question[0].Name)]; ok {
			r.Answer = []miekg.RR{rr}
		}
		_ = w.WriteMsg(r)
	})}
	started := make(chan struct{})
	srv.NotifyStartedFunc = func() { close(started) }
	go func() { _ = srv.ActivateAndServe() }()
	<-started
	defer func() { _ = srv.Shutdown() }()
	addr, bare := start(b, dns.Options{Views: serving(v)}).Addr(), benchtest.Series{Name: "bare miekg/dns"}
	var ours []float64
	for range 5 {
		bare.Values, ours = append(bare.Values, load(b, udp.LocalAddr().String(), names)), append(ours, load(b, addr, names))
	}
	benchtest.Compare(b, "DNS responses with 10,000 names", "per second", ours, bare)
}

// load makes each client query all names, and returns the number of responses per second.
func load(b *testing.B, addr string, names []string) float64 {
	packed := make([][]byte, len(names))
	for i, n := range names {
		p, err := question(n, miekg.TypeA).Pack()
		if err != nil {
			b.Fatal(err)
		}
		packed[i] = p
	}
	ask := func() {
		c, err := net.Dial("udp", addr)
		if err != nil {
			b.Error(err)
			return
		}
		defer c.Close()
		buf := make([]byte, 1500)
		for _, i := range rand.Perm(len(names)) {
			if _, err := c.Write(packed[i]); err != nil {
				b.Error(err)
				return
			}
			if _, err := c.Read(buf); err != nil {
				b.Error(err)
				return
			}
		}
	}
	var askers sync.WaitGroup
	n, began := runtime.GOMAXPROCS(0), time.Now()
	for range n {
		askers.Go(ask)
	}
	askers.Wait()
	return float64(n*len(names)) / time.Since(began).Seconds()
}
