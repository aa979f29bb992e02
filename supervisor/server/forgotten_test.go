package server_test

import (
	"net/http"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
)

// asAdmin holds the headers with which a node forwards an admin's request.
var asAdmin = map[string]string{
	client.HeaderForwarded: "node-9", client.HeaderWho: "unix:root", client.HeaderRole: "admin", client.HeaderNamespaces: "*",
}

// A node's certificate is valid for weeks. After the node has left, the certificate grants access only to the open routes,
// both for the node's own requests and for those that it forwards.
func TestNodeThatLeftHasNoAccess(t *testing.T) {
	t.Parallel()
	g := newFixture(t, nil)
	g.n.Do(&state.RegisterNode{Node: state.Node{Name: "node-9", ID: "node-9.00000009", Run: "r", API: "127.0.0.1:1", Machine: g.n.View().Node("node-1").Machine}})
	if g.n.View().Node("node-9") == nil {
		t.Fatal("node-9 is not registered")
	}
	cert := g.node(g.ca, "node-9.00000009", 0)
	if resp := g.ask(identity{cert: cert}, "GET", "/v1/internal/leases", ""); resp.StatusCode != http.StatusOK {
		t.Fatalf("a node's request = %d, want 200", resp.StatusCode)
	}
	g.n.Do(&state.RemoveNode{Name: "node-9", ID: "node-9.00000009"})
	for _, rt := range server.Routes() {
		if rt.Access == server.Open {
			continue
		}
		for who, header := range map[string]map[string]string{"itself": nil, "an admin": asAdmin} {
			if resp := g.ask(identity{cert: cert, header: header}, rt.Method, fill(rt.Pattern), ""); resp.StatusCode != http.StatusUnauthorized {
				t.Errorf("%s %s by a node that left, for %s = %d, want 401", rt.Method, rt.Pattern, who, resp.StatusCode)
			}
		}
	}
}

// A node that is not in the View can only register. This applies to a new node and to one that was forgotten long ago.
func TestUnknownNodeOnlyRegisters(t *testing.T) {
	t.Parallel()
	g := newFixture(t, nil)
	cert := g.node(g.ca, "node-9.00000009", 0)
	for _, rt := range server.Routes() {
		if rt.Access == server.Open {
			continue
		}
		for who, header := range map[string]map[string]string{"itself": nil, "an admin": asAdmin} {
			resp := g.ask(identity{cert: cert, header: header}, rt.Method, fill(rt.Pattern), "")
			text := body(t, resp)
			switch {
			case who == "itself" && (strings.HasSuffix(rt.Pattern, "/register") || strings.HasSuffix(rt.Pattern, "/certificate") ||
				strings.HasSuffix(rt.Pattern, "/heartbeat") || strings.HasSuffix(rt.Pattern, "/seed") || strings.HasSuffix(rt.Pattern, "/admission")):
				if strings.Contains(text, "not registered in the cluster yet") {
					t.Errorf("%s %s by a new node = %d: %s, want it admitted", rt.Method, rt.Pattern, resp.StatusCode, text)
				}
			case resp.StatusCode != http.StatusServiceUnavailable && resp.StatusCode != http.StatusForbidden:
				t.Errorf("%s %s by a new node, for %s = %d: %s, want 403 or 503", rt.Method, rt.Pattern, who, resp.StatusCode, text)
			}
		}
	}
}

// A token that a user puts in a path or in the reason is never shown. It appears in neither the daemon's log nor the Raft
// log.
func TestTokenInPathIsNeverShown(t *testing.T) {
	t.Parallel()
	var log lines
	g := newFixture(t, func(o *server.Options) { o.Logger = log.logger() })
	secret := strings.Repeat("c", 64)
	before := g.n.View().Index
	for _, kind := range []string{"auth", "join", "AUTH"} {
		token := "supd-" + kind + "-v1." + g.ca.Pin() + ".0000000000aa." + secret
		for _, id := range []identity{{}, {bearer: g.tokens["admin"]}, {peer: &server.Peer{UID: 0, Name: "root"}}} {
			for _, path := range []string{"/v1/accounts/" + token, "/v1/cluster/join-tokens/" + token, "/v1/cluster/join-tokens/x" + token + "x"} {
				if resp := g.ask(id, "DELETE", path, ""); resp.StatusCode != http.StatusBadRequest || strings.Contains(body(t, resp), "ccc") {
					t.Errorf("DELETE of a token = %d, want 400 without the token", resp.StatusCode)
				}
			}
		}
		resp := g.ask(identity{bearer: g.tokens["admin"]}, "POST", "/v1/nodes/node-1/cordon?reason=see+"+token, "")
		if text := body(t, resp); resp.StatusCode != http.StatusBadRequest || strings.Contains(text, "ccc") {
			t.Errorf("a token as the reason = %d: %s, want 400 without the token", resp.StatusCode, text)
		}
		g.ask(identity{}, "POST", "/v1/join", `{"token":"x","id":"`+token+`"}`)
	}
	if got := log.all(); strings.Contains(got, "ccc") {
		t.Errorf("the log holds tokens:\n%s", got)
	}
	if got := g.n.View().Index; got != before {
		t.Errorf("got %d new entries in the Raft log, want none", got-before)
	}
}
