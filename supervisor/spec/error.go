package spec

import (
	"errors"
	"fmt"
)

// Code classifies every error that reaches a user. It determines the HTTP status and the exit status, which server and
// cmd each map in one place.
type Code string

// The codes.
const (
	CodeInvalid  Code = "Invalid"  // invalid usage or definition: HTTP 400, exit 2
	CodeNotFound Code = "NotFound" // 404, exit 3
	CodeRefused  Code = "Refused"  // a rule forbids it: 409, exit 4
	CodeConflict Code = "Conflict" // stale version or name in use: 409, exit 4
	CodeNoLeader Code = "NoLeader" // no quorum, or no daemon: 503, exit 5
	CodeTimeout  Code = "Timeout"  // 504, exit 6
	CodeInternal Code = "Internal" // 500, exit 1
)

// Error is an error with a code. Message states what failed, why, and what to do. Details lists the affected members,
// fields and so on, one per line.
type Error struct {
	Code    Code     `json:"code"`
	Message string   `json:"message"`
	Details []string `json:"details,omitempty"`
	// Reason identifies the rule that refused the request, as one CamelCase word.
	Reason string `json:"reason,omitempty"`
	// Cause is the error behind this one, or nil. It is not sent over the API.
	Cause error `json:"-"`
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

func (e *Error) Error() string { return e.Message }

// Errorf returns an Error with a formatted message.
func Errorf(c Code, format string, args ...any) *Error {
	return &Error{Code: c, Message: fmt.Sprintf(format, args...)}
}

// CodeOf returns the code in err's chain, or CodeInternal if there is none.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return CodeInternal
}

// Problem is one error or warning in a definition. Path is the native JSON path, such as "spec.processes[0].command".
// Front ends add the file, line and column.
type Problem struct {
	Path    string `json:"path"`
	Message string `json:"message"`
	// Warning means that the problem is shown, but the definition is accepted.
	Warning bool `json:"warning,omitempty"`
}

func (p Problem) String() string { return p.Path + ": " + p.Message }
