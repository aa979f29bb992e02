package dns_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	miekg "github.com/miekg/dns"

	"supd/netid/dns"
)

// upstream starts a fake upstream DNS server and returns its address.
func upstream(t *testing.T, answer func(w miekg.ResponseWriter, m *miekg.Msg)) string {
	t.Helper()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := &miekg.Server{PacketConn: udp, Handler: miekg.HandlerFunc(answer)}
	started, ended := make(chan struct{}), make(chan error, 1)
	srv.NotifyStartedFunc = func() { close(started) }
	go func() { ended <- srv.ActivateAndServe() }()
	<-started
	t.Cleanup(func() {
		if err := errors.Join(srv.Shutdown(), <-ended); err != nil {
			t.Error(err)
		}
	})
	return udp.LocalAddr().String()
}

func answerWith(ip string, rcode int) func(miekg.ResponseWriter, *miekg.Msg) {
	return func(w miekg.ResponseWriter, m *miekg.Msg) {
		r := new(miekg.Msg)
		r.SetRcode(m, rcode)
		if ip != "" {
			r.Answer = []miekg.RR{&miekg.A{Hdr: miekg.RR_Header{Name: m.Question[0].Name, Rrtype: miekg.TypeA, Class: miekg.ClassINET, Ttl: 60}, A: net.ParseIP(ip)}}
		}
		_ = w.WriteMsg(r)
	}
}

func TestOtherNamesGoUpstream(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	good := upstream(t, func(w miekg.ResponseWriter, m *miekg.Msg) {
		asked.Add(1)
		answerWith("192.0.2.1", miekg.RcodeSuccess)(w, m)
	})
	bad := upstream(t, answerWith("", miekg.RcodeServerFailure))
	// Closing this socket leaves a port without a listener.
	dead, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := dead.Close(); err != nil {
		t.Fatal(err)
	}
	s := start(t, dns.Options{Views: serving(story(t).view), Upstreams: those(dead.LocalAddr().String(), bad, good)})
	for range 2 {
		m := question("Example.com.", miekg.TypeA)
		r := ask(t, "udp", s.Addr(), m)
		if got := addresses(r); len(got) != 1 || got[0] != "192.0.2.1" || r.Authoritative || !r.RecursionAvailable || r.Id != m.Id {
			t.Errorf("got %v, want the working upstream's answer with the query's ID", r)
		}
	}
	if r := ask(t, "udp", s.Addr(), question("web-0.web.default.svc.cluster.local.", miekg.TypeA)); len(r.Answer) != 1 {
		t.Errorf("a member's name: got %v, want one answer", r)
	}
	if r := ask(t, "udp", s.Addr(), question("nosuch.cluster.local.", miekg.TypeA)); r.Rcode != miekg.RcodeNameError {
		t.Errorf("an unknown cluster name: got %v, want NXDOMAIN", r)
	}
	if n := asked.Load(); n != 2 {
		t.Errorf("the upstream received %d queries, want 2", n)
	}
	m := question("example.com.", miekg.TypeA)
	m.RecursionDesired = false
	if r := ask(t, "udp", s.Addr(), m); r.Rcode != miekg.RcodeRefused {
		t.Errorf("a query without recursion: got %v, want REFUSED", r)
	}
	failing := start(t, dns.Options{Views: serving(story(t).view), Upstreams: those(bad, dead.LocalAddr().String())})
	if r := ask(t, "udp", failing.Addr(), question("example.com.", miekg.TypeA)); r.Rcode != miekg.RcodeServerFailure {
		t.Errorf("all upstreams fail: got %v, want SERVFAIL", r)
	}
}

func TestForgedAnswersAreIgnored(t *testing.T) {
	t.Parallel()
	up := upstream(t, func(w miekg.ResponseWriter, m *miekg.Msg) {
		forged := m.Copy()
		forged.Id++
		answerWith("192.0.2.66", miekg.RcodeSuccess)(w, forged)
		forged = m.Copy()
		forged.Question[0].Name = "evil.example."
		answerWith("192.0.2.66", miekg.RcodeSuccess)(w, forged)
		answerWith("192.0.2.1", miekg.RcodeSuccess)(w, m)
	})
	s := start(t, dns.Options{Views: serving(story(t).view), Upstreams: those(up)})
	if got := addresses(ask(t, "udp", s.Addr(), question("example.com.", miekg.TypeA))); len(got) != 1 || got[0] != "192.0.2.1" {
		t.Errorf("got %v, want only the genuine answer 192.0.2.1", got)
	}
}

// TestSearchedNamesAreNotForwarded covers resolvers that append the host's search domains to a cluster name before they try the
// name itself. These queries must be answered immediately, even while the host's DNS server is down.
func TestSearchedNamesAreNotForwarded(t *testing.T) {
	t.Parallel()
	s := start(t, dns.Options{Views: serving(story(t).view), Upstreams: those(upstream(t, answerWith("192.0.2.7", miekg.RcodeSuccess)))})
	for name, want := range map[string]int{
		"db-0.db.default.svc.cluster.local.example.org.": miekg.RcodeNameError,
		"DB.default.SVC.Cluster.Local.corp.":             miekg.RcodeNameError,
		"cluster.local.example.org.":                     miekg.RcodeSuccess, // not a cluster name
	} {
		if got := ask(t, "udp", s.Addrs()[0], question(name, miekg.TypeA)); got.Rcode != want {
			t.Errorf("%s: got %s, want %s", name, miekg.RcodeToString[got.Rcode], miekg.RcodeToString[want])
		}
	}
}

// TestStopsWhileAskingUpstream checks that an upstream that never responds does not delay shutdown.
func TestStopsWhileAskingUpstream(t *testing.T) {
	t.Parallel()
	got := make(chan struct{}, 10)
	up := upstream(t, func(miekg.ResponseWriter, *miekg.Msg) { got <- struct{}{} })
	s, err := dns.New(dns.Options{Listen: []string{"127.0.0.1:0"}, Views: serving(story(t).view), Upstreams: those(up)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	c, err := miekg.Dial("udp", s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.WriteMsg(question("example.com.", miekg.TypeA)); err != nil {
		t.Fatal(err)
	}
	<-got
	cancel()
	began := time.Now()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if d := time.Since(began); d > time.Second {
		t.Errorf("shutdown took %v, want at most 1s", d)
	}
}

func TestServerDoesNotForwardToItself(t *testing.T) {
	t.Parallel()
	first, err := dns.New(dns.Options{Listen: []string{"127.0.0.1:0"}, Views: serving(nil)})
	if err != nil {
		t.Fatal(err)
	}
	addr := first.Addr()
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	s := start(t, dns.Options{Listen: []string{addr}, Views: serving(story(t).view), Upstreams: those(addr)})
	if r := ask(t, "udp", s.Addr(), question("example.com.", miekg.TypeA)); r.Rcode != miekg.RcodeRefused {
		t.Errorf("got %v, want REFUSED", r)
	}
}

func TestStartLogsUpstreams(t *testing.T) {
	t.Parallel()
	up := upstream(t, answerWith("192.0.2.1", miekg.RcodeSuccess))
	var logged bytes.Buffer
	t.Cleanup(func() { // runs after the server has stopped
		if !strings.Contains(logged.String(), up) {
			t.Errorf("the log does not name %s: %s", up, &logged)
		}
	})
	start(t, dns.Options{Views: serving(nil), Upstreams: those(up), Logger: slog.New(slog.NewTextHandler(&logged, nil))})
}
