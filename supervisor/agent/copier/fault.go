package copier

import (
	"errors"
	"fmt"

	"supd/supervisor/agent/failure"
	"supd/volumes"
)

// fault is why a pass has failed. The source of a move sends its faults to the destination.
type fault struct {
	// Message is a clause that names the node.
	Message string    `json:"message"`
	Kind    faultKind `json:"kind,omitempty"`
}

func (f *fault) Error() string { return f.Message }

// faultKind determines whether a pass is retried.
type faultKind string

const (
	interrupted faultKind = ""          // the pass is retried for as long as it is due
	toolFailed  faultKind = "tool"      // the pass is retried a few times, because a running member may have disturbed it
	permanent   faultKind = "permanent" // the operation is cancelled
)

func newFault(kind faultKind, format string, args ...any) *fault {
	return &fault{Kind: kind, Message: failure.OneLine(fmt.Sprintf(format, args...))}
}

// faultOf classifies an error that occurred on this node. It returns nil for nil.
func (c *Copier) faultOf(err error) *fault {
	if err == nil {
		return nil
	}
	if f, ok := errors.AsType[*fault](err); ok {
		return f
	}
	kind := interrupted
	_, disk := errors.AsType[*volumes.Error](err)
	_, host := errors.AsType[*failure.Error](err)
	if host || (disk && !errors.Is(err, volumes.ErrInUse)) {
		kind = permanent
	}
	return newFault(kind, "node %s reported: %v", c.opts.Host.Node, err)
}
