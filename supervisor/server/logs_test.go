package server_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// spread returns a cluster of three nodes, each with a server, that runs a set without volumes.
func spread(t *testing.T) (n *servertest.Node, asked *client.Client, at map[string]*httptest.Server) {
	t.Helper()
	n = servertest.New("node-1")
	n.Form(3)
	at = map[string]*httptest.Server{}
	for _, name := range []string{"node-2", "node-3"} {
		o := n.Options()
		o.Node = name
		hs := httptest.NewServer(servertest.Trusting(server.New(o).Handler()))
		t.Cleanup(hs.Close)
		at[name] = hs
		n.SetAPI(name, strings.TrimPrefix(hs.URL, "http://"))
	}
	set := servertest.Web(3)
	set.Spec.Volumes, set.Spec.Processes[0].Readiness = nil, nil
	n.Put(set)
	n.Settle()
	asked, _ = serve(t, n)
	return n, asked, at
}

// memberOn returns the name of a member on the given node.
func memberOn(t *testing.T, n *servertest.Node, node string) string {
	t.Helper()
	for m := range n.View().NodeMembers(node) {
		return m.Name()
	}
	t.Fatalf("no member is on %s", node)
	return ""
}

func followLog(t *testing.T, c *client.Client, member string) *bufio.Reader {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	body, err := c.Logs(ctx, "default", member, client.LogOptions{Follow: true, Tail: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cancel(); _ = body.Close() })
	r := bufio.NewReader(body)
	if line, err := r.ReadString('\n'); err != nil || !strings.HasSuffix(line, "three\n") {
		t.Fatalf("the log begins with %q, %v, want its last line", line, err)
	}
	return r
}

// A followed log continues with the member's output on its new node. It skips the output of an earlier start there.
func TestFollowedLogMovesWithItsMember(t *testing.T) {
	t.Parallel()
	for _, from := range []string{"node-1", "node-2"} {
		t.Run("from "+from, func(t *testing.T) {
			t.Parallel()
			n, c, _ := spread(t)
			member := memberOn(t, n, from)
			r := followLog(t, c, member)
			n.Do(&state.DrainNode{Name: from})
			n.Settle()
			if now := n.View().MemberNamed("default", member).Node; now == from {
				t.Fatalf("%s is still on %s", member, now)
			}
			if line, err := r.ReadString('\n'); err != nil || !strings.HasPrefix(line, "default/"+member+" main since 1970-01-01T00:59:") {
				t.Errorf("after the move: got the line %q, %v, want only output since the move", line, err)
			}
		})
	}
}

// An interrupted log ends with an error. Otherwise, the reader would conclude that the member has exited.
func TestFollowedLogReportsAnInterruption(t *testing.T) {
	t.Parallel()
	n, c, at := spread(t)
	member := memberOn(t, n, "node-2")
	r := followLog(t, c, member)
	at["node-2"].CloseClientConnections()
	_, err := io.Copy(io.Discard, r)
	if spec.CodeOf(err) != spec.CodeNoLeader || !strings.Contains(err.Error(), "the log stream of member "+member+" was interrupted: node node-2 stopped responding") {
		t.Errorf("after supd on the member's node was killed: got %v, want an error that the stream was interrupted", err)
	}
}

// A daemon that shuts down gracefully first cancels the contexts of its requests.
func TestFollowedLogReportsShutdown(t *testing.T) {
	t.Parallel()
	n, _, _ := spread(t)
	ctx, cancel := context.WithCancel(t.Context())
	hs := httptest.NewUnstartedServer(servertest.Trusting(server.New(n.Options()).Handler()))
	hs.Config.BaseContext = func(net.Listener) context.Context { return ctx }
	hs.Start()
	t.Cleanup(hs.Close)
	c, err := client.New(hs.URL, client.Options{RequestTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	logs := map[string]*bufio.Reader{}
	for _, node := range []string{"node-1", "node-2"} {
		logs[node] = followLog(t, c, memberOn(t, n, node))
	}
	cancel()
	for node, r := range logs {
		if _, err := io.Copy(io.Discard, r); spec.CodeOf(err) != spec.CodeNoLeader || !strings.Contains(err.Error(), "supd on node node-1 is shutting down") {
			t.Errorf("the log of a member on %s ended with %v, want an error that supd is shutting down", node, err)
		}
	}
}
