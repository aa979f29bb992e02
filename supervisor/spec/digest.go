package spec

import (
	"slices"

	"supd/supervisor/sys/xslices"
)

// Digest is a checksum of a node's state after one log entry. Nodes that applied the same log have the same digest
// at that index.
type Digest struct {
	// Index is the index of the last log entry applied to the state.
	Index uint64 `json:"index"`
	// Form identifies how the node's version encodes the state. Digests of different forms cannot be compared.
	Form string `json:"form"`
	// Parts has a checksum for each non-empty part of the state.
	Parts map[string]string `json:"parts"`
}

// Differs returns the sorted names of the parts that differ between the two digests.
func (d Digest) Differs(other Digest) []string {
	return xslices.Filter(unionKeys(d.Parts, other.Parts), func(p string) bool {
		sum, ok := d.Parts[p]
		return !ok || sum != other.Parts[p]
	})
}

// StateCheck is the result of the leader's last comparison of a node's state with the other nodes.
type StateCheck struct {
	// Index is the index of the node's latest compared digest, or 0 if none was compared.
	Index uint64 `json:"index"`
	// Differs describes how the node's state differs. It is nil if the state matches.
	Differs *StateDifference `json:"differs,omitempty"`
}

// StateDifference describes nodes that applied the same log and reached different states.
type StateDifference struct {
	// Index is the index of the log entry after which the difference was first seen.
	Index uint64 `json:"index"`
	// Nodes lists the nodes that differ from the majority, or from each other if there is no majority.
	Nodes []string `json:"nodes"`
	// Majority lists the nodes that agree. It is empty if there is no majority.
	Majority []string `json:"majority,omitempty"`
	// Parts of the state that differ.
	Parts []string `json:"parts"`
}

// Same reports whether two differences are between the same nodes.
func (d *StateDifference) Same(other *StateDifference) bool {
	if d == nil || other == nil {
		return d == other
	}
	return slices.Equal(d.Nodes, other.Nodes) && slices.Equal(d.Majority, other.Majority)
}
