package control

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"sort"
	"strings"
)

// Forming is the prefix of the ClusterID that a node gossips while it is forming a cluster. A hash of the founding node
// IDs follows.
const Forming = "forming:"

// A cluster is formed in two steps, so that two groups of nodes cannot both form it. A node that sees exactly the
// expected number of nodes, all new, commits to their IDs permanently on disk and gossips their hash. When all of them
// gossip the same hash, each creates the same initial membership.

// Formation is the next step for a node that has no Raft state.
type Formation struct {
	// Ballot is the hash that the node commits to, or "" if it cannot commit yet.
	Ballot string
	// Servers is the initial membership, once all nodes have committed to it.
	Servers []Server
	// Waits describes what the node is waiting for. It completes a sentence that starts with "waiting".
	Waits string
	// Found means that a cluster already exists and this node is waiting to be admitted.
	Found bool
}

// Form decides the next step of a new node. committed is the ballot that it has committed to, or "".
func Form(self string, expect int, committed string, peers []Peer) Formation {
	var pin string
	for _, p := range peers {
		if p.ID == self {
			pin = p.Pin
		}
	}

	// Collect the possible founders, and count the nodes that are ignored.
	var fresh []Server
	others, foreign := 0, 0
	agree := map[string]bool{}
	for _, p := range peers {
		switch {
		case p.Pin != pin: // reachable, but it has a different secret
			foreign++
		case p.ClusterID != "" && !strings.HasPrefix(p.ClusterID, Forming):
			if p.Alive {
				return Formation{Ballot: committed, Found: true, Waits: "to be admitted to cluster " + p.ClusterID}
			}
		case !p.Alive || p.Raft == "":
		case p.Expect != expect && p.ID != self:
			others++
		default:
			fresh = append(fresh, Server{ID: p.ID, Addr: p.Raft})
			agree[p.ID] = p.ClusterID == committed && committed != ""
		}
	}

	if expect <= 0 {
		return Formation{Ballot: committed, Waits: "to join an existing cluster, because bootstrap_expect is not set"}
	}
	sort.Slice(fresh, func(i, j int) bool { return fresh[i].ID < fresh[j].ID })
	if len(fresh) != expect {
		w := fmt.Sprintf("for the number of nodes to match bootstrap_expect (expected %d, found %d)", expect, len(fresh))
		if others > 0 {
			w += fmt.Sprintf(", ignoring %d with a different bootstrap_expect", others)
		}
		if foreign > 0 {
			w += fmt.Sprintf(", ignoring %d with a different secret", foreign)
		}
		return Formation{Ballot: committed, Waits: w}
	}

	// Commit to these founders, and then wait until all of them have committed to the same ones.
	ballot := ballotOf(fresh, pin)
	if committed == "" {
		return Formation{Ballot: ballot, Waits: "for the other nodes to agree on the initial membership"}
	}
	if committed != ballot {
		return Formation{Ballot: committed, Waits: "for the original founding nodes. " +
			"This node has already agreed to form a cluster with a different group of nodes. " +
			"Bring those nodes back, or empty the data directories of all nodes"}
	}

	for _, s := range fresh {
		if !agree[s.ID] && s.ID != self {
			return Formation{Ballot: committed, Waits: "for node " + s.ID + " to agree on the initial membership"}
		}
	}
	return Formation{Ballot: committed, Servers: First(fresh)}
}

// ballotOf hashes the sorted servers and the pin of their shared secret. Addresses are included because all nodes must
// create the same initial membership.
func ballotOf(servers []Server, pin string) string {
	h := sha256.New()
	if pin != "" {
		fmt.Fprintf(h, "%s\n", pin)
	}
	for _, s := range servers {
		fmt.Fprintf(h, "%s %s\n", s.ID, s.Addr)
	}
	return Forming + hex.EncodeToString(h.Sum(nil)[:8])
}
