package state

import "strings"

// A data directory that was restored from a backup repeats earlier values of Node.Life, so that counter alone cannot
// detect it. Each start therefore gets a random ID. The log holds a node's newest start and counter, and the node keeps
// the history of its own starts. If that history lacks what the log holds, the directory is an older copy.

// Start is one start of a node's supd, and the range of Node.Life values that the node used during it.
type Start struct {
	ID    string `json:"id"`
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Starts is the history of a data directory, oldest first. It is empty for versions that keep none.
type Starts []Start

// StoreGeneration is a point in a node's history. Start is "" for versions that keep no history.
type StoreGeneration struct {
	Start string `json:"start,omitempty"`
	Count uint64 `json:"count,omitempty"`
}

// Lacks reports whether l proves that the node reached a point that is missing from this history. A point before the
// oldest start proves nothing.
func (h Starts) Lacks(l StoreGeneration) bool {
	if len(h) == 0 {
		return false
	}
	if l.Start == "" {
		return l.Count > h[len(h)-1].Last
	}
	for _, s := range h {
		if s.ID == l.Start {
			return l.Count > s.Last
		}
	}
	return l.Count >= h[0].First
}

// RunOf returns the Node.Run of an agent's run within a start. Versions that keep no history treat it as opaque, so
// they pass the start on too.
func RunOf(start, run string) string {
	if start == "" {
		return run
	}
	return start + "/" + run
}

// LastStoreGeneration returns the newest point in its history that the node has registered.
func (n *Node) LastStoreGeneration() StoreGeneration {
	start, _, found := strings.Cut(n.Run, "/")
	if !found {
		start = ""
	}
	return StoreGeneration{Start: start, Count: n.Life}
}

// Registration is what a node sends to register. Only Node enters the log.
type Registration struct {
	Node
	Starts Starts `json:"starts,omitempty"`
}
