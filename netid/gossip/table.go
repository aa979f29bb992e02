package gossip

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/memberlist"
)

// table holds the known nodes. memberlist calls it while holding its own lock, so table must not call memberlist.
type table struct {
	log *slog.Logger

	mu      sync.Mutex // guards the fields below
	self    Node
	meta    []byte
	known   map[string]Node
	left    uint64 // counts departures
	ended   bool   // further updates are ignored
	changed chan struct{}
	foreign map[string]bool // IDs of other clusters' nodes that were logged
}

var (
	_ memberlist.Delegate      = (*table)(nil)
	_ memberlist.EventDelegate = (*table)(nil)
	_ memberlist.AliveDelegate = (*table)(nil)
)

// maxNodes bounds the table, whatever other nodes send.
const maxNodes = 4096

func newTable(self Node, log *slog.Logger) (*table, error) {
	meta, err := encode(self)
	if err != nil {
		return nil, err
	}
	self.Alive = true
	return &table{
		log: log, self: self, meta: meta, known: map[string]Node{self.ID: self},
		changed: make(chan struct{}), foreign: map[string]bool{},
	}, nil
}

func (t *table) setSelf(n Node) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.ID != t.self.ID {
		return fmt.Errorf("cannot change the ID of node %s to %q", t.self.ID, n.ID)
	}
	meta, err := encode(n)
	if err != nil {
		return err
	}
	n.Gossip, n.Alive = t.self.Gossip, true
	t.self, t.meta = n, meta
	t.setLocked(n)
	return nil
}

// end freezes the table.
func (t *table) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
}

func (t *table) setLocked(n Node) {
	if t.known[n.ID] == n {
		return
	}
	t.known[n.ID] = n
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *table) all() []Node {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.known), func(a, b Node) int { return strings.Compare(a.ID, b.ID) })
}

func (t *table) one(id string) (n Node, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, ok = t.known[id]
	return n, ok
}

func (t *table) whenChanged() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changed
}

// alive returns the gossip addresses of the live nodes, and the number of departures so far.
func (t *table) alive() (addrs map[string]bool, left uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	addrs = map[string]bool{}
	for _, n := range t.known {
		if n.Alive {
			addrs[n.Gossip] = true
		}
	}
	return addrs, t.left
}

// NodeMeta returns this node's metadata.
func (t *table) NodeMeta(limit int) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meta // encode has enforced the limit
}

// NotifyAlive rejects nodes that do not belong to this cluster.
func (t *table) NotifyAlive(n *memberlist.Node) error {
	node, err := decode(n)
	if err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return errors.New("this node has stopped")
	}
	if n.Name == t.self.ID {
		return nil
	}
	if _, ok := t.known[n.Name]; !ok && len(t.known) >= maxNodes {
		return errors.New("too many known nodes")
	}

	mine, theirs := t.self.ClusterID, node.ClusterID
	sameCluster := final(mine) && mine == theirs // the nodes of a cluster switch to a new CA one at a time
	pinsDiffer := t.self.Pin != "" && node.Pin != "" && t.self.Pin != node.Pin
	if pinsDiffer && !sameCluster {
		return fmt.Errorf("the node uses a different cluster secret (CA pin %.40q)", node.Pin)
	}
	if mine != theirs && final(mine) && final(theirs) {
		if !t.foreign[n.Name] && len(t.foreign) < maxNodes {
			t.foreign[n.Name] = true
			t.log.Warn("ignoring node from another cluster", "peer", n.Name, "address", node.Gossip, "cluster", theirs)
		}
		return fmt.Errorf("the node belongs to cluster %s", theirs)
	}
	return nil
}

// final reports whether a cluster ID is neither empty nor provisional.
func final(cluster string) bool { return cluster != "" && !strings.Contains(cluster, ":") }

// NotifyJoin records that a node has joined.
func (t *table) NotifyJoin(n *memberlist.Node) { t.note(n, true) }

// NotifyUpdate records a node's new metadata.
func (t *table) NotifyUpdate(n *memberlist.Node) { t.note(n, true) }

// NotifyLeave records that a node has left or failed.
func (t *table) NotifyLeave(n *memberlist.Node) { t.note(n, false) }

func (t *table) note(n *memberlist.Node, alive bool) {
	node, err := decode(n)
	if err != nil {
		return // NotifyAlive has refused it
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended || n.Name == t.self.ID { // only setSelf updates this node's entry
		return
	}

	node.Alive = alive
	was, ok := t.known[node.ID]
	switch {
	case alive && (!ok || !was.Alive):
		t.log.Info("discovered node", "peer", node.Name, "address", node.Gossip)
	case !alive && ok && was.Alive:
		t.log.Info("node left or became unreachable", "peer", node.Name, "address", node.Gossip)
	}
	if !alive {
		t.left++
	}
	t.setLocked(node)
}

// The remaining methods of memberlist.Delegate do nothing, because supd sends no user messages.

// NotifyMsg does nothing.
func (t *table) NotifyMsg([]byte) {}

// GetBroadcasts returns nil.
func (t *table) GetBroadcasts(overhead, limit int) [][]byte { return nil }

// LocalState returns nil.
func (t *table) LocalState(join bool) []byte { return nil }

// MergeRemoteState does nothing.
func (t *table) MergeRemoteState(buf []byte, join bool) {}
