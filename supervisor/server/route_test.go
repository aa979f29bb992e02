package server_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// fill replaces the wildcards of a pattern.
func fill(pattern string) string {
	return strings.NewReplacer("{ns}", "default", "{name}", "web-0").Replace(pattern)
}

func errorOf(t *testing.T, b []byte) *spec.Error {
	t.Helper()
	var body struct {
		Error struct {
			Code    spec.Code
			Message string
			Details []string
			Reason  string
		}
	}
	if err := json.Unmarshal(b, &body); err != nil {
		t.Fatalf("no error body: %s", b)
	}
	return &spec.Error{Code: body.Error.Code, Message: body.Error.Message, Details: body.Error.Details, Reason: body.Error.Reason}
}

func request(t *testing.T, method, url string, header map[string]string, body string) (*http.Response, []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for k, v := range header {
		if k == "Host" {
			req.Host = v
			continue
		}
		req.Header.Set(k, v)
	}
	return httpDo(t, req)
}

// TestEveryRoute checks the rules that hold for every line of the route table.
func TestEveryRoute(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	_, hs := serve(t, n)
	n.SetStatus(func(st *explain.NodeReport) { st.Leading = false })
	seen := map[string]bool{}
	for _, rt := range server.Routes() {
		key := rt.Method + " " + rt.Pattern
		if seen[key] {
			t.Errorf("%s appears twice in the table", key)
		}
		seen[key] = true
		if rt.Access == server.Write && !rt.Leader {
			t.Errorf("%s writes a log entry, so it must run on the leader", key)
		}
		// A joining node presents a token in the body of its request.
		if rt.Method != http.MethodGet && rt.Pattern != "/v1/join" && (rt.Access == server.Open || rt.Access == server.Read) {
			t.Errorf("%s makes a change, so it must require more than Read access", key)
		}
		url := hs.URL + fill(rt.Pattern)
		for what, header := range map[string]map[string]string{
			"foreign host":   {"Host": "evil.example:7950"},
			"foreign origin": {"Origin": "https://evil.example"},
			"cross site":     {"Sec-Fetch-Site": "cross-site"},
		} {
			if resp, b := request(t, rt.Method, url, header, ""); resp.StatusCode != http.StatusBadRequest || errorOf(t, b).Reason != "ForeignOrigin" {
				t.Errorf("%s with %s = %d %s, want it refused", key, what, resp.StatusCode, b)
			}
		}
		if !rt.Leader {
			continue
		}
		header := map[string]string{
			client.HeaderForwarded: "node-2", client.HeaderWho: "unix:root", client.HeaderRole: "admin", client.HeaderNamespaces: "*",
		}
		if rt.Access == server.NodeOnly {
			header = nil
		}
		resp, b := request(t, rt.Method, url, header, "")
		if e := errorOf(t, b); resp.StatusCode != http.StatusServiceUnavailable || e.Code != spec.CodeNoLeader {
			t.Errorf("%s forwarded to a follower = %d %s, want NoLeader and no second forwarding", key, resp.StatusCode, b)
		}
	}
}

// HTTP/1.0 health checks may omit the Host header. Every other request must have it.
func TestNoHost(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	for path, want := range map[string]string{"/healthz": " 200 ", "/readyz": " 200 ", "/metrics": " 200 ", "/v1/version": " 400 "} {
		c, err := net.Dial("tcp", hs.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, "GET "+path+" HTTP/1.0\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(c).ReadString('\n'); err != nil || !strings.Contains(line, want) {
			t.Errorf("GET %s without a host = %q, %v; want%s", path, line, err, want)
		}
	}
}

func TestUnknownPath(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	resp, b := request(t, http.MethodGet, hs.URL+"/v1/nothing", nil, "")
	if resp.StatusCode != http.StatusNotFound || errorOf(t, b).Code != spec.CodeNotFound || errorOf(t, b).Reason != client.ReasonUnknownRoute {
		t.Errorf("GET /v1/nothing = %d %s, want 404 with UnknownRoute", resp.StatusCode, b)
	}
}

func TestBodies(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	url := hs.URL + "/v1/namespaces/default/statefulsets/web"
	for _, c := range []struct{ name, body, want string }{
		{"unknown field", `{"kind":"StatefulSet","metadata":{"name":"web"},"spec":{"replicsa":3}}`, "replicsa"},
		{"two objects", `{"metadata":{"name":"web"},"spec":{}} {}`, "unexpected data after the JSON object"},
		{"another name", `{"metadata":{"name":"other"},"spec":{}}`, "other"},
		{"another kind", `{"kind":"Service","metadata":{"name":"web"},"spec":{}}`, "Service"},
		{"no processes", `{"metadata":{"name":"web"},"spec":{"processes":[]}}`, "process"},
		{"bad template", `{"metadata":{"name":"web"},"spec":{"processes":[{"name":"main","command":["${nope}"]}]}}`, "nope"},
		{"too large", `{"metadata":{"name":"` + strings.Repeat("x", 5<<20) + `"}}`, "larger"},
	} {
		resp, b := request(t, http.MethodPut, url, nil, c.body)
		if e := errorOf(t, b); resp.StatusCode != http.StatusBadRequest || e.Code != spec.CodeInvalid || !strings.Contains(e.Message, c.want) {
			t.Errorf("%s: PUT = %d %s, want 400 with %q", c.name, resp.StatusCode, b, c.want)
		}
	}
	resp, b := request(t, http.MethodPut, url, map[string]string{"Content-Type": "text/plain"}, `{}`)
	if resp.StatusCode != http.StatusBadRequest || !strings.Contains(string(b), "must be application/json") {
		t.Errorf("PUT of text/plain = %d %s, want it refused, because browsers can send that type", resp.StatusCode, b)
	}
}

// TestForward sends writes and consistent reads through a follower.
func TestForward(t *testing.T) {
	t.Parallel()
	leader := servertest.Story()
	_, lead := serve(t, leader)
	follower := servertest.Story()
	follower.Name = "node-2"
	follower.SetStatus(func(st *explain.NodeReport) {
		st.Leading, st.Leader, st.LeaderAPI = false, "node-1", strings.TrimPrefix(lead.URL, "http://")
	})
	c, _ := serve(t, follower)
	before := leader.View().Index
	if _, err := c.Cordon(t.Context(), "node-2", client.WriteOptions{Reason: "disk"}); err != nil {
		t.Fatal(err)
	}
	if !leader.View().Node("node-2").Cordoned || follower.View().Node("node-2").Cordoned {
		t.Error("the write went to the wrong node")
	}
	var last string
	for e := range leader.View().Events() {
		last = e.Who + " " + e.Message
	}
	if !strings.Contains(last, "tcp:127.0.0.1") || !strings.Contains(last, "disk") {
		t.Errorf("the event is %q, want the original caller and the reason", last)
	}
	got, index, err := client.Get[spec.Node](t.Context(), c, client.Nodes, "", "node-2", client.ReadOptions{Consistent: true})
	if err != nil || !got.Spec.Cordoned || index != before+1 {
		t.Errorf("consistent read = %+v at %d, %v; want the leader's at %d", got, index, err, before+1)
	}
	if got, _, err := client.Get[spec.Node](t.Context(), c, client.Nodes, "", "node-2", client.ReadOptions{}); err != nil || got.Spec.Cordoned {
		t.Errorf("plain read = %+v, %v; want this node's own copy", got, err)
	}
	gone, err := c.Delete(t.Context(), client.StatefulSets, spec.DefaultNS, "web", client.WriteOptions{})
	if err != nil || gone.Undo == "" || gone.UndoUntil == "" {
		t.Errorf("a deletion = %+v, %v; want the command that undoes it", gone, err)
	}
	follower.SetStatus(func(st *explain.NodeReport) { st.Leader, st.LeaderAPI = "", "" })
	if _, err := c.Uncordon(t.Context(), "node-2", client.WriteOptions{}); spec.CodeOf(err) != spec.CodeNoLeader {
		t.Errorf("a write without a leader = %v, want NoLeader", err)
	}
	if _, _, err := c.ListRaw(t.Context(), client.Nodes, client.ReadOptions{}); err != nil {
		t.Errorf("a read without a leader = %v, want no error", err)
	}
}

// A node that is still catching up forwards reads to the leader instead of serving its outdated state.
func TestNodeThatIsBehindForwardsReads(t *testing.T) {
	t.Parallel()
	leader := servertest.Story()
	_, lead := serve(t, leader)
	late := servertest.Story()
	late.Name = "node-2"
	late.SetStatus(func(st *explain.NodeReport) {
		st.Leading, st.Behind, st.Leader, st.LeaderAPI = false, true, "node-1", strings.TrimPrefix(lead.URL, "http://")
	})
	c, hs := serve(t, late)
	ready := func() int {
		resp, _ := request(t, http.MethodGet, hs.URL+"/readyz", nil, "")
		return resp.StatusCode
	}
	if _, err := c.Cordon(t.Context(), "node-2", client.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	marked := func() bool {
		got, _, err := client.Get[spec.Node](t.Context(), c, client.Nodes, "", "node-2", client.ReadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return got.Spec.Cordoned
	}
	if got := ready(); got != http.StatusServiceUnavailable {
		t.Errorf("/readyz = %d, want 503", got)
	}
	if !marked() {
		t.Error("the read returned the node's outdated state, want the leader's")
	}
	late.SetStatus(func(st *explain.NodeReport) { st.Leader, st.LeaderAPI = "", "" })
	if marked() {
		t.Error("without a leader, the read returned the leader's state, want this node's own copy")
	}
	late.SetStatus(func(st *explain.NodeReport) { st.Behind, st.Leader = false, "node-1" })
	if got := ready(); got != http.StatusOK {
		t.Errorf("/readyz = %d after the node has caught up, want 200", got)
	}
}

// If the leader disconnects during a forwarded write, the outcome is unknown.
func TestForwardUnknown(t *testing.T) {
	t.Parallel()
	dead := newHangup(t)
	n := servertest.Story()
	n.SetStatus(func(st *explain.NodeReport) { st.Leading, st.Leader, st.LeaderAPI = false, "node-2", dead })
	_, hs := serve(t, n)
	// The client makes one attempt with a long timeout, because its own timeout would also leave the outcome unknown.
	tr := client.NewTransport(nil)
	defer tr.CloseIdleConnections()
	c, err := client.New(hs.URL, client.Options{RequestTimeout: time.Minute, NoRetry: true, Transport: tr})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Cordon(t.Context(), "node-2", client.WriteOptions{})
	if e := asSpec(t, err); e.Code != spec.CodeNoLeader || e.Reason != client.ReasonUnknown {
		t.Errorf("got %+v, want an unknown outcome", e)
	}
	n.SetStatus(func(st *explain.NodeReport) { st.LeaderAPI = "127.0.0.1:1" })
	_, err = c.Cordon(t.Context(), "node-2", client.WriteOptions{})
	if e := asSpec(t, err); e.Code != spec.CodeNoLeader || e.Reason != client.ReasonNoLeader {
		t.Errorf("got %+v, want NoLeader, which means that nothing was written", e)
	}
}

// The client retries a write until the cluster has a leader.
func TestRetry(t *testing.T) {
	t.Parallel()
	n := servertest.Story()
	n.FailWith(&spec.Error{Code: spec.CodeNoLeader, Reason: client.ReasonNoLeader, Message: "no leader"})
	c, _ := serve(t, n)
	done := make(chan error, 1)
	go func() {
		_, err := c.Cordon(context.Background(), "node-2", client.WriteOptions{})
		done <- err
	}()
	for range 3 { // these reads give the write time for its first attempt
		if _, _, err := c.ListRaw(t.Context(), client.Nodes, client.ReadOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	n.FailWith(nil)
	if err := <-done; err != nil {
		t.Errorf("the write = %v, want it to succeed once the leader is back", err)
	}
}
