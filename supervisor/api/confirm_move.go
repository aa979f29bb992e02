package api

import (
	"fmt"

	"supd/supervisor/spec"
)

// Move is a node that has rebooted with a new address and is waiting for an operator to confirm the move. From and To
// are API addresses.
type Move struct {
	Node string `json:"node"`
	From string `json:"from"`
	To   string `json:"to"`
}

// Command returns the command that confirms the move.
func (m Move) Command() string {
	return "supctl node confirm-move " + m.Node + " --to " + spec.ShellWord(m.To)
}

// Risk explains why the move must be confirmed.
func (m Move) Risk() string {
	return fmt.Sprintf("node %s was at %s, but a newly booted host at %s now claims to be that node. The new host will not start any members, "+
		"because it may be a clone and the members may still be running on the original host", m.Node, m.From, m.To)
}

// Advice returns Risk and what to do about it.
func (m Move) Advice() string {
	return m.Risk() + ". If the host has moved or the original is powered off, run: " + m.Command()
}

// ConfirmMoveRequest is the body of POST /v1/nodes/{name}/confirm-move.
type ConfirmMoveRequest struct {
	// To is the node's new address, with or without the API port.
	To string `json:"to"`
}
