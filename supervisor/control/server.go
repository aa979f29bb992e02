package control

import (
	"slices"
	"strconv"
	"strings"
)

// Server is one member of the Raft cluster. ID is the node's ID. Store counts the Raft stores that the node has
// discarded, along with their votes and acknowledgements. Each store is a separate server in Raft, so that no server
// ever votes twice.
type Server struct {
	ID    string
	Store int
	Addr  string
	Voter bool
}

// ServerID returns the Raft server ID of a node's store. The first store uses the node's ID.
func ServerID(node string, store int) string {
	if store == 0 {
		return node
	}
	return node + "#" + strconv.Itoa(store)
}

// SplitServer is the inverse of ServerID.
func SplitServer(id string) (node string, store int) {
	node, n, _ := strings.Cut(id, "#")
	store, err := strconv.Atoi(n)
	if err != nil {
		store = 0
	}
	return node, store
}

// replacedStore finds a server whose node has a newer Raft store. That server can no longer participate, and is removed
// before the new one is added.
func replacedStore(servers []Server, peers []Peer) (Server, bool) {
	for _, s := range servers {
		if slices.ContainsFunc(peers, func(p Peer) bool { return p.ID == s.ID && p.Alive && p.Store > s.Store }) {
			return s, true
		}
	}
	return Server{}, false
}
