package daemon_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"supd/supervisor/client"
	"supd/supervisor/daemon"
	"supd/supervisor/node/recovery"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// logBuffer is a log that tests read.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *logBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *logBuffer) count(what string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(s.b.String(), what)
}

// compared reads from a node's metrics the newest index at which its state was compared, and whether it differs.
func (n *node) compared(ctx context.Context) (index uint64, differs bool, err error) {
	body, err := n.metrics(ctx)
	if err != nil {
		return 0, false, err
	}
	at := regexp.MustCompile(`(?m)^supd_state_compared_index (\S+)$`).FindStringSubmatch(body)
	if at == nil {
		return 0, false, errors.New("no supd_state_compared_index")
	}
	f, err := strconv.ParseFloat(at[1], 64)
	return uint64(f), strings.Contains(body, "\nsupd_state_differs 1\n"), err
}

// metrics reads /metrics.
func (n *node) metrics(ctx context.Context) (string, error) {
	tr := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", n.cfg.Socket)
	}}
	defer tr.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/metrics", nil)
	if err != nil {
		return "", err
	}
	res, err := tr.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	return string(b), err
}

// everybodyCompared waits until all nodes were compared at or past an index, and fails if one differs.
func everybodyCompared(t *testing.T, nodes []*node, index uint64) {
	t.Helper()
	for _, n := range nodes {
		eventually(t, fmt.Sprintf("%s is compared at %d", n.cfg.Name, index), func(ctx context.Context) error {
			at, differs, err := n.compared(ctx)
			if differs {
				t.Fatalf("%s differs at %d", n.cfg.Name, at)
			}
			if err == nil && at < index {
				err = fmt.Errorf("the newest is %d", at)
			}
			return err
		})
	}
}

func compareSoon(o daemon.Options) daemon.Options {
	o.CompareEvery, o.CompareRest = 2*time.Second, 500*time.Millisecond
	return o
}

// plantDivergence changes one entry in the log of a stopped node.
func plantDivergence(t *testing.T, dataDir, was, is string) {
	t.Helper()
	db, err := raftboltdb.NewBoltStore(filepath.Join(dataDir, "raft", "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	first, err := db.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	last, err := db.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := db.GetLog(i, &l); err != nil {
			t.Fatal(err)
		}
		if l.Type == raft.LogCommand && bytes.Contains(l.Data, []byte(was)) {
			l.Data = bytes.ReplaceAll(l.Data, []byte(was), []byte(is))
			updateChecksum(&l)
			if err := db.StoreLog(&l); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("no entry from %d to %d contains %s", first, last, was)
}

// updateChecksum gives a changed entry the checksum that raftstore expects, so that it is not found damaged.
func updateChecksum(l *raft.Log) {
	b := binary.BigEndian.AppendUint64(nil, l.Index)
	b = binary.BigEndian.AppendUint64(b, l.Term)
	b = append(append(b, byte(l.Type)), l.Data...)
	sum := crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))
	tag := bytes.Clone(l.Extensions[:len(l.Extensions)-crc32.Size])
	l.Extensions = binary.BigEndian.AppendUint32(tag, sum)
}

// A healthy cluster reports no difference across writes and restarts. A node whose state has diverged reports that and the
// remedy, and no other node does. The remedy makes it healthy again.
func TestLongStatesAreCompared(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	nodes := make([]*node, 3)
	logs := make([]*logBuffer, 3)
	begin := func(i int, from *node) {
		logs[i] = &logBuffer{}
		nodes[i] = startWith(t, compareSoon(daemon.Options{Config: from.cfg, Logger: slog.New(slog.NewTextHandler(logs[i], nil))}))
	}
	for i := range nodes {
		c := conf(t, fmt.Sprintf("node-%d", i+1), 3)
		if i > 0 {
			c.Join = []string{nodes[0].cfg.Gossip}
		}
		begin(i, &node{cfg: c})
	}
	for _, n := range nodes {
		eventually(t, n.cfg.Name+" sees all nodes ready", func(ctx context.Context) error { return allReady(ctx, n, 3) })
	}
	chooseLeader(t, nodes)
	for i := range 20 {
		if err := nodes[i%3].write(t.Context(), i); err != nil {
			t.Fatal(err)
		}
	}
	index := func(n *node) uint64 {
		st, err := n.api.Cluster(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return st.Index
	}
	everybodyCompared(t, nodes, index(nodes[0]))

	// A node that replays the same log reaches the same state.
	nodes[0].end()
	begin(0, nodes[0])
	eventually(t, "node-1 is back", func(ctx context.Context) error { return allReady(ctx, nodes[0], 3) })
	if err := nodes[1].write(t.Context(), 20); err != nil {
		t.Fatal(err)
	}
	everybodyCompared(t, nodes, index(nodes[1]))

	term := func(n *node) uint64 {
		st, err := n.api.Cluster(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return st.Term
	}
	before := term(nodes[0]) // each leader logs a difference once

	// Make node-3 diverge by changing one entry of its log.
	nodes[2].end()
	plantDivergence(t, nodes[2].cfg.DataDir, "/bin/true", "/bin/tRue")
	begin(2, nodes[2])
	handLeadership(t, nodes)
	eventually(t, "node-3 reports trouble", func(ctx context.Context) error {
		st, err := nodes[1].api.Cluster(ctx)
		if err != nil {
			return err
		}
		for _, n := range st.Nodes {
			said := ""
			if n.Status.Trouble != nil {
				said = *n.Status.Trouble
			}
			if n.Metadata.Name != "node-3" {
				if strings.Contains(said, "differ") {
					t.Fatalf("%s reports a difference, want none: %s", n.Metadata.Name, said)
				}
				continue
			}
			if !strings.Contains(said, "this node's state differs from the state on node-1, node-2 (in program, detected at log index ") || !strings.Contains(said, "supd recover --rejoin") {
				return fmt.Errorf("node-3 reports %q", said)
			}
		}
		return nil
	})
	// A node is also not ready during an election, which a busy host can cause at any time.
	eventually(t, "node-3 is not ready", func(ctx context.Context) error {
		return saying(nodes[2].api.Ready(ctx), "this node's state differs")
	})
	for _, n := range nodes[:2] {
		eventually(t, n.cfg.Name+" is ready", n.api.Ready)
	}
	if body, err := nodes[2].metrics(t.Context()); err != nil || !strings.Contains(body, "\nsupd_state_differs 1\n") || !strings.Contains(body, "\nsupd_raft_trouble 1\n") {
		t.Errorf("the metrics of the diverged node do not show the difference and the trouble: %v\n%s", err, body)
	}
	for i := range 5 { // more to compare
		if err := nodes[0].write(t.Context(), i); err != nil {
			t.Fatal(err)
		}
	}
	everybodyCompared(t, nodes[:2], index(nodes[0]))
	if n := logs[2].count("state differs from other nodes"); n != 1 {
		t.Errorf("the diverged node logged the difference %d times, want 1", n)
	}
	said := 0
	for _, log := range logs { // the diverged node may lead too
		said += log.count("state differs from the majority")
	}
	if terms := 1 + int(term(nodes[0])-before); said < 1 || said > terms {
		t.Errorf("the leaders of %d terms logged the difference %d times, want at least once and at most once per term", terms, said)
	}

	// Apply the remedy that the node named.
	nodes[2].end()
	if _, err := recovery.Rejoin(nodes[2].cfg.DataDir, nodeID(t, nodes[0], "node-3")); err != nil {
		t.Fatal(err)
	}
	begin(2, nodes[2])
	eventually(t, "node-3 has the same state again", func(ctx context.Context) error {
		if err := nodes[0].write(ctx, 30); err != nil {
			return err
		}
		at, differs, err := nodes[2].compared(ctx)
		if err == nil && (differs || at == 0) {
			err = fmt.Errorf("compared at %d, differs: %t", at, differs)
		}
		return err
	})
	eventually(t, "node-3 is ready", func(ctx context.Context) error { return nodes[2].api.Ready(ctx) })
}

func nodeID(t *testing.T, n *node, name string) string {
	t.Helper()
	x, _, err := client.Get[spec.Node](t.Context(), n.api, client.Nodes, "", name, client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return x.Metadata.UID
}
