package daemon

import (
	"context"
	"errors"

	"supd/raftstore"
	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/control"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// store gives the Raft store's errors their API codes, for packages that do not import raftstore.
type store struct{ *raftstore.Store }

// coded gives err a code that distinguishes "certainly not done" from "outcome unknown".
func coded(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raftstore.ErrOutcomeUnknown):
		return &spec.Error{
			Code: spec.CodeNoLeader, Reason: api.ReasonUnknown,
			Message: "contact with the leader was lost, so the change may or may not have been applied (" + err.Error() + "). " +
				"Check with supctl get before you retry",
		}
	case errors.Is(err, raftstore.ErrNotLeader):
		return &spec.Error{
			Code: spec.CodeNoLeader, Reason: api.ReasonNoLeader,
			Message: "no leader is available (" + err.Error() + "). Nothing was changed",
		}
	case errors.Is(err, raftstore.ErrTooLarge):
		return &spec.Error{
			Code: spec.CodeInvalid, Reason: "TooLarge",
			Message: err.Error() + ". Store large files on the hosts and refer to them by path",
		}
	}
	return err
}

// Propose appends an entry.
func (s store) Propose(ctx context.Context, e state.Entry) (state.Result, error) {
	r, err := s.Store.Propose(ctx, e)
	return r, coded(err)
}

// ProposeAll appends entries in order.
func (s store) ProposeAll(ctx context.Context, e []state.Entry) ([]state.Result, error) {
	r, err := s.Store.ProposeAll(ctx, e)
	return r, coded(err)
}

// Barrier waits until all that was committed is applied.
func (s store) Barrier(ctx context.Context) error { return coded(s.Store.Barrier(ctx)) }

// Verify asks a quorum whether this node leads.
func (s store) Verify(ctx context.Context) error { return coded(s.Store.Verify(ctx)) }

// Servers returns Raft's membership.
func (s store) Servers() []control.Server {
	return xslices.Map(s.Store.Servers(), func(srv raftstore.Server) control.Server {
		node, n := control.SplitServer(srv.ID)
		return control.Server{ID: node, Store: n, Addr: srv.Addr, Voter: srv.Voter}
	})
}

var _ control.Store = store{}
