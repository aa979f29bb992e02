package raftstore_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"supd/raftstore"
)

// notes is a log that may be read while it is written.
type notes struct {
	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func (n *notes) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.text.Write(b)
}

func (n *notes) have(word string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Contains(n.text.String(), word)
}

// The followers notice that the leader's process has exited, and do not wait for the election timeout. That timeout is
// long here, and one follower logs that it starts an election.
func TestDeadLeaderIsNoticed(t *testing.T) {
	t.Parallel()
	logged := &notes{}
	var nodes []*running
	for i := range 3 {
		o := options(t.TempDir(), fmt.Sprintf("node-%d", i))
		o.Heartbeat, o.Logger = 3*time.Second, slog.New(slog.NewTextHandler(logged, nil))
		nodes = append(nodes, start(t, o, "127.0.0.1:0"))
	}
	var servers []raftstore.Server
	for _, n := range nodes {
		servers = append(servers, raftstore.Server{ID: n.id, Addr: n.addr, Voter: true})
	}
	if err := nodes[0].Bootstrap(testContext(t), servers); err != nil {
		t.Fatal(err)
	}
	old := leader(t, nodes...)
	initCluster(t, old)
	var rest []*running
	for _, n := range nodes {
		waitIndex(t, n, old.View().Index)
		if n != old {
			rest = append(rest, n)
		}
	}
	if logged.have("process has exited") {
		t.Fatal("a follower reported a running leader as dead")
	}
	old.end()
	leader(t, rest...)
	if !logged.have("process has exited") {
		t.Error("the leader was replaced, but no follower logged that its process had exited")
	}
}
