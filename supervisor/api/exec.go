package api

import "supd/supervisor/sys/argv"

// ExecProtocol is the protocol that a connection is upgraded to in order to run a command in a member.
const ExecProtocol = "supd-exec/1"

// Reasons of exec errors: the command could not be executed (ReasonNotExecuted) or was not found (ReasonNoCommand).
const (
	ReasonNotExecuted = "NotExecuted"
	ReasonNoCommand   = "NoCommand"
)

// ExecOptions describe the command to run in a member. They are the body of POST .../exec.
type ExecOptions struct {
	Process string    `json:"process,omitempty"` // provides the user, file system view and environment (default: the main process)
	Command argv.List `json:"command"`
	// Copy passes Command as arguments to the keeper's own binary, which packs or unpacks files.
	Copy  bool   `json:"copy,omitempty"`
	Stdin bool   `json:"stdin,omitempty"` // if false, the command gets no input
	TTY   bool   `json:"tty,omitempty"`   // allocate a terminal, which merges stdout and stderr
	Term  string `json:"term,omitempty"`  // the value of TERM, used with TTY
	Rows  uint16 `json:"rows,omitempty"`
	Cols  uint16 `json:"cols,omitempty"`
}

// ExecResult describes how a command exited. Code is -1 if a signal killed it. If supd terminated the command, Message
// gives the reason.
type ExecResult struct {
	Code    int    `json:"code"`
	Signal  string `json:"signal,omitempty"`
	Message string `json:"message,omitempty"`
}
