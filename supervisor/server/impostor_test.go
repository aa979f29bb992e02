package server_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/server"
)

// nodeRequest is a request in which a node reports about a node.
type nodeRequest struct {
	path string
	body any
}

// nodeRequests returns every kind of request about a node, for the given name and ID.
func (g *fixture) nodeRequests(name, id string) []nodeRequest {
	v := g.n.View()
	run, seq := "r", uint64(1)
	if n := v.Node(name); n != nil {
		run, seq = n.Run, n.Seq+1
	}
	machine := v.Node("node-1").Machine
	return []nodeRequest{
		{"/v1/internal/heartbeat", client.Heartbeat{Node: name, ID: id, Run: run}},
		{"/v1/internal/register", state.Node{Name: name, ID: id, Run: run + "x", API: "127.0.0.1:1", Machine: machine}},
		{"/v1/internal/report", state.Report{Node: name, Run: run, Seq: seq}},
	}
}

func (g *fixture) tell(id identity, what nodeRequest) *http.Response {
	g.t.Helper()
	b, err := json.Marshal(what.body)
	if err != nil {
		g.t.Fatal(err)
	}
	return g.ask(id, "POST", what.path, string(b))
}

// A request about a node is accepted only with that node's own certificate.
func TestNodeReportsOnlyAboutItself(t *testing.T) {
	t.Parallel()
	var log lines
	g := newFixture(t, func(o *server.Options) { o.Logger = log.logger() })
	const two, three = "node-2.00000002", "node-3.00000003"
	node2 := identity{name: "node-2", cert: g.node(g.ca, two, 0)}
	stranger := identity{name: "a node that is not registered", cert: g.node(g.ca, "node-9.00000009", 0)}
	with := func(id identity, header map[string]string) identity {
		id.header = header
		return id
	}
	for _, lie := range []struct {
		by       identity
		name, id string
	}{
		{node2, "node-3", three},
		{node2, "node-3", two},
		{node2, "node-2", three},
		{node2, "", two},
		{node2, "node-2 ", two},
		{node2, "NODE-2", two},
		{node2, "node-9", "node-9.00000009"},
		{stranger, "node-3", three},
		{stranger, "node-8", "node-8.00000008"},
		{with(node2, map[string]string{client.HeaderForwarded: "node-3", client.HeaderWho: "node:node-3", client.HeaderRole: "node", client.HeaderName: "node-3"}), "node-3", three},
		{with(node2, map[string]string{client.HeaderForwarded: "node-2", client.HeaderWho: "node:node-3", client.HeaderRole: "node", client.HeaderName: "node-3"}), "node-3", three},
		{with(node2, map[string]string{client.HeaderForwarded: "node-3", client.HeaderWho: "node:node-3"}), "node-3", three},
		{with(node2, asAdmin), "node-3", three},
		{with(node2, asAdmin), "node-2", two},
		{with(stranger, map[string]string{client.HeaderForwarded: "node-3", client.HeaderWho: "node:node-3", client.HeaderRole: "node", client.HeaderName: "node-3"}), "node-3", three},
		{identity{name: "root", peer: &server.Peer{UID: 0, Name: "root"}}, "node-1", g.n.View().Node("node-1").ID},
		{identity{name: "root as a node", peer: &server.Peer{UID: 0, Name: "root"}, header: map[string]string{
			client.HeaderForwarded: "node-1", client.HeaderWho: "node:node-1", client.HeaderRole: "node", client.HeaderName: "node-1",
		}}, "node-1", g.n.View().Node("node-1").ID},
		{identity{name: "an admin", bearer: g.tokens["admin"]}, "node-3", three},
	} {
		for _, what := range g.nodeRequests(lie.name, lie.id) {
			if lie.by.cert != nil && lie.name == "node-2" && lie.by.header == nil && strings.HasSuffix(what.path, "/report") {
				continue // a report has no ID, so this one is truthful
			}
			before := g.n.View().Index
			resp := g.tell(lie.by, what)
			want := http.StatusForbidden
			if lie.by.name == stranger.name && strings.HasSuffix(what.path, "/report") {
				want = http.StatusServiceUnavailable // an unregistered node may not report yet
			}
			if lie.by.name == stranger.name && lie.by.header != nil {
				want = http.StatusForbidden
			}
			if resp.StatusCode != want {
				t.Errorf("%s by %s (%v) about node %q, id %s = %d: %s; want %d", what.path, lie.by.name, lie.by.header, lie.name, lie.id, resp.StatusCode, body(t, resp), want)
			}
			if got := g.n.View().Index; got != before {
				t.Errorf("%s by %s about node %q, id %s was written to the log", what.path, lie.by.name, lie.name, lie.id)
			}
		}
	}
	if n := strings.Count(log.all(), "rejected a request from a node that claimed to be a different node"); n != 2 {
		t.Errorf("the two impostors are named %d times in the log, want once each:\n%s", n, log.all())
	}
	for _, what := range g.nodeRequests("node-2", two) {
		if what.path == "/v1/internal/report" {
			what.body = state.Report{Node: "node-2", Run: "run-2x", Seq: 1} // the run that the previous request registered
		}
		if resp := g.tell(node2, what); resp.StatusCode != http.StatusOK {
			t.Errorf("%s by a node about itself = %d: %s, want 200", what.path, resp.StatusCode, body(t, resp))
		}
	}
	if resp := g.tell(stranger, g.nodeRequests("node-9", "node-9.00000009")[1]); resp.StatusCode != http.StatusCreated || g.n.View().Node("node-9") == nil {
		t.Errorf("a new node's registration = %d: %s, want 201", resp.StatusCode, body(t, resp))
	}
}

// counting counts the requests that are sent to other nodes.
type counting struct{ sent int }

func (c *counting) RoundTrip(*http.Request) (*http.Response, error) {
	c.sent++
	return nil, http.ErrServerClosed
}

// A node's request about itself is never forwarded, because it would then carry the forwarding node's certificate.
func TestNodeRequestsAreNotForwarded(t *testing.T) {
	t.Parallel()
	var out counting
	g := newFixture(t, func(o *server.Options) { o.TransportTo = func(string) http.RoundTripper { return &out } })
	g.n.SetStatus(func(st *explain.NodeReport) { st.Leading, st.Leader, st.LeaderAPI = false, "node-3", "127.0.0.1:1" })
	node2 := identity{cert: g.node(g.ca, "node-2.00000002", 0)}
	for _, what := range g.nodeRequests("node-2", "node-2.00000002") {
		resp := g.tell(node2, what)
		if text := body(t, resp); resp.StatusCode != http.StatusServiceUnavailable || errorOf(t, []byte(text)).Reason != client.ReasonNoLeader || !strings.Contains(text, "Send the request to node node-3") {
			t.Errorf("%s on a follower = %d: %s, want 503 with the leader's name", what.path, resp.StatusCode, text)
		}
	}
	for _, rt := range server.Routes() {
		if rt.Access == server.NodeOnly && rt.Leader {
			g.ask(node2, rt.Method, rt.Pattern, "{}")
		}
	}
	if out.sent != 0 {
		t.Errorf("%d requests of a node were forwarded, want none", out.sent)
	}
}
