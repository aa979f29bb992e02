package keeper

import (
	"context"

	"supd/supervisor/keeper/proc"
)

// OutdatedFile is a program or library that a process runs, and that has changed on disk since it was loaded.
type OutdatedFile = proc.OutdatedFile

// OutdatedProcess is a running process that uses outdated files, itself or in a child.
type OutdatedProcess struct {
	Member string         `json:"member"`
	PID    int            `json:"pid"`
	Files  []OutdatedFile `json:"files,omitempty"`
	// Unknown means that the keeper has not examined the process yet. Files is empty then.
	Unknown bool `json:"unknown,omitempty"`
}

// Outdated returns the running processes that are not known to be up to date. It is cheap enough to call every few
// seconds. Inspecting a process's files requires CAP_SYS_PTRACE, which supd's unit lacks. Keepers up to release 0.2.0
// return ErrInvalid.
func (c *Client) Outdated(ctx context.Context) ([]OutdatedProcess, error) {
	r, err := c.call(ctx, &Request{Op: "outdated-files"})
	if err != nil {
		return nil, err
	}
	return r.Outdated, nil
}
