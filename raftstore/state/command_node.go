package state

import (
	"time"

	"supd/supervisor/spec"
)

// RegisterNode describes a node. Its agent sends it at every start (with a new Run) and when an address changes. It
// sets State to Ready only for a new node.
type RegisterNode struct {
	Node Node `json:"node"` // Apply sets State, Generation, Since and Index
	// StandardLabels gives a worker the labels that every node has. Without it a worker has none of its own.
	StandardLabels bool `json:"standardLabels,omitempty"`
}

func (*RegisterNode) traits() Traits { return administrative("RegisterNode") }

// Register returns the command that registers n.
func Register(n Node) *RegisterNode { return &RegisterNode{Node: n, StandardLabels: n.Worker} }

// SetNode changes a node's state, as determined by the leader.
type SetNode struct {
	Name         string `json:"name"`
	State        string `json:"state"`
	Reason       string `json:"reason"`
	IfGeneration uint64 `json:"ifGeneration"`
}

func (*SetNode) traits() Traits { return administrative("SetNode") }

// CordonNode stops or resumes the assignment of new members to a node.
type CordonNode struct {
	Name   string `json:"name"`
	Cordon bool   `json:"cordon"`
}

func (*CordonNode) traits() Traits { return administrative("CordonNode") }

// DrainNode cordons a node and stops its members, each within the budget of its set. CordonNode with Cordon false
// undoes both.
type DrainNode struct {
	Name string `json:"name"`
	// Move, if set, moves the members with volumes to other nodes, one at a time. Repeating it retries cancelled moves.
	Move *MoveLimits `json:"move,omitempty"`
}

func (*DrainNode) traits() Traits { return administrative("DrainNode") }

// LabelNode sets and removes labels of a node. This overrides the labels that the node registers, also in future.
// Setting a label to the registered value ends the override.
type LabelNode struct {
	Name   string            `json:"name"`
	Set    map[string]string `json:"set,omitempty"`
	Remove []string          `json:"remove,omitempty"`
}

func (*LabelNode) traits() Traits { return administrative("LabelNode") }

// AddJoinToken admits nodes that present the token's secret. The log holds only the secret's hash.
type AddJoinToken struct {
	ID      string    `json:"id"`
	Hash    string    `json:"hash"`
	Uses    int       `json:"uses"`
	Expires time.Time `json:"expires"`
	Worker  bool      `json:"worker,omitempty"` // its nodes only run members
}

func (*AddJoinToken) traits() Traits { return administrative("AddJoinToken") }

// RevokeJoinToken revokes a token. Nodes that it has admitted stay.
type RevokeJoinToken struct {
	ID string `json:"id"`
}

func (*RevokeJoinToken) traits() Traits { return administrative("RevokeJoinToken") }

// AdmitNode admits a node that has presented a token's secret, so that it can get a certificate for its key. It is
// refused if the token is unknown, wrong, used up or expired, or if another node has the name or ID. The same node may
// retry with the same key.
type AdmitNode struct {
	Token string `json:"token"` // its id
	Hash  string `json:"hash"`  // of the secret shown
	ID    string `json:"id"`    // the node's, NAME.8HEX
	Key   string `json:"key"`   // hexadecimal SHA-256 of its public key
}

func (*AdmitNode) traits() Traits { return administrative("AdmitNode") }

// RemoveNode removes a node that leaves permanently. It is refused while the node has members or directories. The
// node's ID is never admitted again.
type RemoveNode struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

func (*RemoveNode) traits() Traits { return administrative("RemoveNode") }

// ForgetNode removes a node permanently. By typing its name, the operator confirms that the host is dead or will never
// reconnect. It is refused unless the node is Lost, or cordoned and empty. Its members count as stopped, and its
// volumes stay assigned to it until each is abandoned. Its ID is not admitted again, except after UnforgetNode.
type ForgetNode struct {
	Name         string `json:"name"`
	ID           string `json:"id"`
	IfGeneration uint64 `json:"ifGeneration,omitempty"` // 0 skips the check
	// Keep is how long the node can be restored. With 0, as in entries from older versions, it cannot be.
	Keep spec.Duration `json:"keep,omitempty"`
}

func (*ForgetNode) traits() Traits { return administrative("ForgetNode") }

// UnforgetNode restores a forgotten node, with those of its members and directories that have not been replaced.
// Node is its name or id; the last match counts.
type UnforgetNode struct {
	Node string `json:"node"`
}

func (*UnforgetNode) traits() Traits { return administrative("UnforgetNode") }
