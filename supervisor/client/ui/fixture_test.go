package ui_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/client/ui"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// markup is user-supplied text that contains HTML and control characters.
const markup = `<img src=x onerror=alert(1)>"'</bdi><script>alert(2)</script>` + "\x1b[31m\u202e\nend"

var ann = server.Caller{Who: "unix:ann", Role: spec.RoleAdmin}

// site is supctl ui in front of an API.
type site struct {
	t         testing.TB
	api       *httptest.Server
	gone      atomic.Bool // the API aborts every request
	login     string      // the first login address
	home      string
	addresses chan string // the later login addresses
	http      *http.Client
	stop      func()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// apiOf serves the real API of a fake cluster to one caller.
func apiOf(t testing.TB, n *servertest.Node, caller server.Caller) http.Handler {
	o := n.Options()
	o.Limits.Rate = 1 << 20 // the fake clock does not advance, so the rate limiter never refills
	for _, name := range []string{"node-2", "node-3"} {
		other := o
		other.Node = name
		peer := httptest.NewServer(servertest.Trusting(server.New(other).Handler()))
		t.Cleanup(peer.Close)
		n.SetAPI(name, peer.Listener.Addr().String())
	}
	return servertest.As(caller, server.New(o).Handler())
}

func serve(t testing.TB, api http.Handler, now func() time.Time) *site {
	s := &site{t: t, addresses: make(chan string, 8)}
	s.api = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.gone.Load() {
			panic(http.ErrAbortHandler)
		}
		api.ServeHTTP(w, r)
	}))
	c := must(client.New(s.api.URL, client.Options{RequestTimeout: waittest.Patience, NoRetry: true}))
	page := ui.New(ui.Options{Client: c, Listener: must(net.Listen("tcp", "127.0.0.1:0")), Now: now, Announce: func(a string) { s.addresses <- a }})
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- page.Run(ctx) }()
	s.stop, s.login = stop, <-s.addresses
	s.home, _, _ = strings.Cut(s.login, "?")
	s.http = &http.Client{Jar: must(cookiejar.New(nil)), Transport: &http.Transport{DisableKeepAlives: true}}
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
		c.Close()
		s.api.Close()
	})
	return s
}

func serveCluster(t testing.TB, n *servertest.Node) *site { return serve(t, apiOf(t, n, ann), n.Now) }

// enter logs in with the site's HTTP client.
func (s *site) enter() *site {
	s.get(strings.TrimPrefix(s.login, s.home))
	return s
}

// request builds a request as the page would send it. It is a POST if it has a form.
func (s *site) request(path string, form url.Values) *http.Request {
	r := must(http.NewRequestWithContext(waittest.Context(s.t), http.MethodGet, s.home+path, strings.NewReader(form.Encode())))
	if form != nil {
		r.Method = http.MethodPost
		r.Header = http.Header{"Origin": {"http://" + r.Host}, "Sec-Fetch-Site": {"same-origin"}, "Content-Type": {"application/x-www-form-urlencoded"}}
	}
	return r
}

func (s *site) do(r *http.Request) (*http.Response, string) {
	resp := must(s.http.Do(r))
	defer resp.Body.Close()
	return resp, string(must(io.ReadAll(resp.Body)))
}

func (s *site) get(path string) string {
	s.t.Helper()
	resp, body := s.do(s.request(path, nil))
	if resp.StatusCode != http.StatusOK {
		s.t.Fatalf("GET %s: %s\n%s", path, resp.Status, body)
	}
	return body
}

// lacks returns an error unless text contains all of wants.
func lacks(text string, wants ...string) error {
	for _, want := range wants {
		if !strings.Contains(text, want) {
			return fmt.Errorf("want %q in:\n%s", want, text)
		}
	}
	return nil
}

// healthy returns a cluster with web-0 and web-1 in their second revision, and the retained volume of web-2.
func healthy() *servertest.Node {
	n := servertest.New("node-1")
	n.Form(3)
	n.Put(servertest.Web(3))
	n.Settle()
	n.Do(&state.ScaleSet{Namespace: spec.DefaultNS, Name: "web", Replicas: 2})
	n.Put(webVersion("2"))
	for range 4 {
		n.Advance(time.Minute)
		n.Settle()
	}
	return n
}

func webVersion(v string) *spec.StatefulSet {
	s := servertest.Web(2)
	s.Spec.Processes[0].Env = spec.Env{{Name: "VERSION", Value: v}}
	return s
}

func loseLeader(n *servertest.Node) {
	n.SetStatus(func(st *explain.NodeReport) { st.Leader, st.Leading = "", false })
	n.SetKnown(known.Facts{Confirmed: n.Now().Add(-time.Minute)})
}

// logged reports whether any event of the cluster contains the text.
func logged(n *servertest.Node, text string) bool {
	for e := range n.View().Events() {
		if strings.Contains(e.Message, text) {
			return true
		}
	}
	return false
}
