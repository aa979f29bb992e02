package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
)

// nasty holds names that no object has, as they appear in an unescaped path.
var nasty = []string{
	"..", ".", "", "../other", "a/../../b", "a//b", `a\b`, `..\..`, "a\x00b", "\x00", "a\nb", "\x7f", "\xff\xfe", strings.Repeat("a", 600),
	strings.Repeat("a/", 1200), "web-0%2f..", "web-0/..", " web", "wéb", "web\u202e0", "{name}", "*", "-1", "web-99999999999999999999", "web--1",
}

// No name in a path can break a route, reach another object, or reveal another namespace to a limited account.
func TestPathTricks(t *testing.T) {
	t.Parallel()
	g := newFixture(t, nil)
	before := g.n.View().Index
	for _, rt := range server.Routes() {
		if !strings.Contains(rt.Pattern, "{") {
			continue
		}
		for _, name := range nasty {
			for _, path := range []string{
				strings.NewReplacer("{ns}", "default", "{name}", name).Replace(rt.Pattern),
				strings.NewReplacer("{ns}", name, "{name}", "web-0").Replace(rt.Pattern),
			} {
				for _, id := range []identity{{bearer: g.tokens["admin"]}, {bearer: g.tokens["elsewhere"]}} {
					resp := g.ask(id, rt.Method, strings.ReplaceAll(path, "?", ""), "")
					if (resp.StatusCode >= 300 && resp.StatusCode < 400) || (resp.StatusCode >= 500 && resp.StatusCode != http.StatusServiceUnavailable) {
						t.Errorf("%s %q = %d, want neither a redirect nor an internal error", rt.Method, path, resp.StatusCode)
					}
					if id.bearer == g.tokens["elsewhere"] && resp.StatusCode < 300 && strings.Contains(rt.Pattern, "{ns}") {
						t.Errorf("%s %q by an account of another namespace = %d, want a refusal", rt.Method, path, resp.StatusCode)
					}
				}
			}
		}
	}
	for e := range g.n.View().Events() {
		if e.Index > before {
			t.Errorf("an invalid path caused an event: %s %s %s", e.Object, e.Reason, e.Message)
		}
	}
}

// The rate limit throttles the caller that floods the server, and no other caller.
func TestRates(t *testing.T) {
	t.Parallel()
	g := newFixture(t, func(o *server.Options) { o.Limits.Rate = 1 })
	viewer := identity{bearer: g.tokens["viewer"]}
	waits := 0
	for range 50 {
		resp := g.ask(viewer, "GET", "/v1/whoami", "")
		if resp.StatusCode == http.StatusTooManyRequests {
			waits++
			if s := resp.Header.Get("Retry-After"); s == "" || s == "0" {
				t.Errorf("Retry-After = %q, want a positive number", s)
			}
		}
	}
	if waits < 30 {
		t.Errorf("%d of 50 requests at a rate of 1 were refused, want most", waits)
	}
	for _, id := range []identity{
		{name: "another account", bearer: g.tokens["admin"]},
		{name: "a node", cert: g.node(g.ca, "node-2.00000002", 0)},
		{name: "root", peer: &server.Peer{UID: 0, Name: "root"}},
	} {
		path := "/v1/whoami"
		if id.name == "a node" {
			path = "/v1/internal/leases"
		}
		if resp := g.ask(id, "GET", path, ""); resp.StatusCode != http.StatusOK {
			t.Errorf("%s during the flood = %d, want 200", id.name, resp.StatusCode)
		}
	}
	node := identity{cert: g.node(g.ca, "node-2.00000002", 0)}
	for range 50 {
		forwarded := identity{cert: node.cert, header: map[string]string{
			client.HeaderForwarded: "node-2", client.HeaderWho: "unix:root", client.HeaderRole: "admin", client.HeaderNamespaces: "*",
		}}
		if resp := g.ask(forwarded, "GET", "/v1/whoami", ""); resp.StatusCode != http.StatusOK {
			t.Fatalf("root through another node = %d, want 200", resp.StatusCode)
		}
		if resp := g.ask(node, "GET", "/v1/internal/leases", ""); resp.StatusCode != http.StatusOK {
			t.Fatalf("a node's request = %d, want 200, because nodes have no rate limit", resp.StatusCode)
		}
	}
}

// An address that keeps sending invalid tokens is throttled. Valid tokens from that address still work, and the log does not
// fill up.
func TestBadTokens(t *testing.T) {
	t.Parallel()
	var log lines
	g := newFixture(t, func(o *server.Options) { o.Logger = log.logger() })
	ask := func(bearer string) int {
		g.asked = -1 // all come from one address
		return g.ask(identity{bearer: bearer}, "GET", "/v1/whoami", "").StatusCode
	}
	canary := "supd-auth-v1." + g.ca.Pin() + ".0000000000aa." + strings.Repeat("c", 64)
	seen := map[int]int{}
	for range 2000 {
		seen[ask(canary)]++
	}
	if seen[http.StatusUnauthorized] < 10 || seen[http.StatusTooManyRequests] < 1900 || len(seen) != 2 {
		t.Errorf("2000 invalid tokens got the statuses %v, want a few 401 and otherwise 429", seen)
	}
	if got := ask(g.tokens["viewer"]); got != http.StatusOK {
		t.Errorf("a valid token from the same address = %d, want 200", got)
	}
	if got := log.all(); strings.Count(got, "request refused") != 1 || strings.Contains(got, strings.Repeat("c", 64)) {
		t.Errorf("after 2000 invalid tokens from one address, want one log line and no token, got:\n%s", got)
	}
}

// Each caller can open a limited number of streams. An account's streams end when the account is revoked.
func TestStreams(t *testing.T) {
	t.Parallel()
	g := newFixture(t, func(o *server.Options) { o.Limits.Streams = 2 })
	_, hs := serveFixture(t, g)
	open := func(token string) *http.Response {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, hs.URL+"/v1/events?watch=1", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Test-Token", token)
		resp, err := hs.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	a, b := open("viewer"), open("viewer")
	defer b.Body.Close()
	c := open("viewer")
	_ = c.Body.Close()
	if a.StatusCode != http.StatusOK || b.StatusCode != http.StatusOK || c.StatusCode != http.StatusTooManyRequests {
		t.Fatalf("three streams with a limit of two = %d, %d, %d, want 200, 200, 429", a.StatusCode, b.StatusCode, c.StatusCode)
	}
	d := open("admin")
	defer d.Body.Close()
	if d.StatusCode != http.StatusOK {
		t.Errorf("another account's stream = %d, want 200", d.StatusCode)
	}
	g.n.Do(&state.RevokeAccount{Name: "viewer"})
	buf := make([]byte, 4096)
	for {
		if _, err := a.Body.Read(buf); err != nil {
			break // the stream has ended
		}
	}
	_ = a.Body.Close()
}

// A limited account learns nothing about other namespaces from lists, events or lookups by name.
func TestNamespacesAreKeptApart(t *testing.T) {
	t.Parallel()
	g := newFixture(t, nil)
	other := map[string]string{}
	for ns, token := range map[string]string{"default": g.tokens["here"], "other": g.tokens["elsewhere"]} {
		for _, k := range []string{"statefulsets", "members", "volumes", "services", "programs", "revisions", "events"} {
			resp := g.ask(identity{bearer: token}, "GET", "/v1/"+k, "")
			text := body(t, resp)
			if resp.StatusCode != http.StatusOK {
				t.Errorf("%s of %s = %d, want 200", k, ns, resp.StatusCode)
			}
			if ns == "other" && !strings.Contains(text, `"items":[]`) {
				t.Errorf("an account of namespace other sees %s: %s", k, text)
			}
			if strings.Contains(text, "node/node-") {
				t.Errorf("an account of namespace %s sees the events of nodes", ns)
			}
			other[k] = text
		}
	}
	var cluster string
	for e := range g.n.View().Events() {
		if e.Namespace == "" {
			cluster = fmt.Sprintf("%d", e.Seq)
		}
	}
	for _, name := range []string{cluster, "event-" + cluster, fmt.Sprintf("%016x", 1)} {
		if resp := g.ask(identity{bearer: g.tokens["here"]}, "GET", "/v1/namespaces/default/events/"+name, ""); resp.StatusCode == http.StatusOK {
			t.Errorf("a limited account's request for a cluster event = %d, want an error", resp.StatusCode)
		}
	}
}

// FuzzRequest sends arbitrary paths and Authorization headers. None may gain access or cause an internal error.
func FuzzRequest(f *testing.F) {
	for _, n := range nasty {
		f.Add("/v1/namespaces/default/members/"+n, "Bearer "+n)
	}
	f.Add("/v1/accounts", "Bearer supd-auth-v1.00000000000000000000000000000000.000000000000."+strings.Repeat("0", 64))
	f.Fuzz(func(t *testing.T, path, auth string) {
		g := newFixture(t, nil)
		if !strings.HasPrefix(path, "/") || strings.ContainsRune(path, '?') {
			return
		}
		for _, method := range []string{"GET", "PUT", "DELETE", "POST", "CONNECT"} {
			resp := g.ask(identity{header: map[string]string{"Authorization": auth, client.HeaderRole: auth}}, method, path, "")
			switch path {
			case "/healthz", "/readyz", "/metrics":
				continue
			}
			if resp.StatusCode < 400 || resp.StatusCode >= 500 {
				t.Errorf("%s %q with %q = %d, want a client error", method, path, auth, resp.StatusCode)
			}
		}
	})
}
