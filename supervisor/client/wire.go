package client

import (
	"encoding/json"

	"supd/supervisor/spec"
)

// Written is the result of a write.
type Written struct {
	Result   string
	Index    uint64
	Warnings []string
	// Risks are those of a dry run, or those that the write has confirmed.
	Risks []Risk
	// Undo is the command that reverts the write, if there is one. UndoUntil is the deadline for running it.
	Undo, UndoUntil string
}

// errorBody is the body of every error response.
type errorBody struct {
	Error struct {
		Code    spec.Code `json:"code"`
		Message string    `json:"message"`
		Details []string  `json:"details"`
		Reason  string    `json:"reason,omitempty"`
	} `json:"error"`
}

// MarshalError encodes the body of an error response.
func MarshalError(e *spec.Error) []byte {
	var b errorBody
	b.Error.Code = e.Code
	b.Error.Message = e.Message
	b.Error.Reason = e.Reason
	b.Error.Details = e.Details
	if b.Error.Details == nil {
		b.Error.Details = []string{}
	}
	out, err := json.Marshal(b)
	if err != nil {
		panic("client: cannot marshal an error body: " + err.Error())
	}
	return append(out, '\n')
}
