package keeper

import (
	"context"
	"os"

	"supd/supervisor/sys/argv"
)

// ToolProtocol is the lowest protocol version that supports tools.
const ToolProtocol = 4

// Tool is a command for a member that need not be running, or even be known to the keeper: a copy of its volumes, or a
// user's command on a stopped member. It has its own cgroup and namespaces, so the member's processes and the tool do
// not affect each other except through Locks. It requires protocol 4.
type Tool struct {
	Member string `json:"member"`
	Name   string `json:"name"` // what it does, for logs and messages: "copy"
	Exec          // as for a Run, but without an Address
	Self   bool   `json:"self,omitempty"` // Argv are arguments for the keeper's own binary
	// Locks are lock files, created if missing. The tool's processes hold them until the last one has exited, even if the
	// keeper dies.
	Locks  []string `json:"locks,omitempty"`
	Limits *Limits  `json:"limits,omitempty"` // nil = none
	// PrivateNetwork gives the tool a network namespace with only a loopback interface. It requires root.
	PrivateNetwork bool `json:"privateNetwork,omitempty"`
	// Background marks work that the caller can repeat. An upgrade of the keeper kills such a tool instead of being
	// refused, and the tool is logged only at debug level.
	Background bool `json:"background,omitempty"`
}

// WireTool is the encoding of a Tool on the socket.
type WireTool struct {
	Tool
	Args argv.List `json:"argv"` // replaces Argv, which would lose bytes that are not UTF-8
}

// RunTool starts a tool. files are as for Exec, and the caller closes its own copies.
//
// RunTool returns when the program has been exec'ed, or fails with ErrLocked (a lock is held, or belongs to a process
// that is not gone), ErrBusy (the keeper is being upgraded), ErrProtocol (the keeper is too old), ErrInvalid or a
// *ErrExec. The tool runs until its command exits or Hangup is called, and everything that it forked is then killed. When
// Wait returns a result, the locks are free. The result has a Message if the keeper killed the tool.
func (c *Client) RunTool(ctx context.Context, t Tool, files ...*os.File) (*OpenSession, error) {
	return c.openSession(ctx, &Request{Op: "tool", Tool: &WireTool{Tool: t, Args: t.Argv}}, files)
}
