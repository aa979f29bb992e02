package forward

import (
	"context"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper/network"
	"supd/supervisor/programs/builtin"
)

// awaitsSuccessor reports whether the clients of a set's primary should wait for the next one instead of being refused. set may be nil.
//
// That holds for a planned change of a PostgreSQL primary, because PgBouncer pauses for 15 seconds after one refusal. The clients of
// other databases would only lose time, because TCP repeats an attempt after a whole second.
func awaitsSuccessor(v *state.View, set *state.Set) bool {
	r := state.ReplicationOf(set)
	if r == nil {
		return false
	}
	last := v.Member(set.Meta.Namespace, set.Meta.Name, r.Last)
	if last == nil || !runsPostgres(v, last) {
		return false
	}

	if r.Primary != nil && r.Primary.Serving {
		return last.Stopping() && len(r.Replicas) > 0
	}
	return r.Cause == state.PrimaryStopped
}

func runsPostgres(v *state.View, m *state.Member) bool {
	revision := v.Revision(m.Namespace, m.Set, m.Revision)
	if revision == nil {
		return false
	}
	program := builtin.Of(revision.Template.Processes[0].Exec)
	return program != nil && program.Name() == "postgres"
}

// divertTimeout is short, because the stop of a primary waits for it.
const divertTimeout = time.Second

// Divert makes the new connections of a primary's services wait for its successor. Call it just before the server's shutdown,
// during which the server would reject them. The View alone cannot tell when that is, because a long checkpoint may come first.
func (s *Services) Divert(ctx context.Context, epoch uint64) error {
	if !s.opts.Privileged || !anyWaits(Plan(s.opts.Views.View(), s.opts.Node)) {
		return nil
	}
	return s.ask(ctx, divertTimeout, sendRequest{epoch: epoch, diverts: true})
}

// Flush returns when the keeper has the rules of the newest View. Before a shutdown, that releases the addresses that have moved.
func (s *Services) Flush(ctx context.Context) error {
	if !s.opts.Privileged {
		return nil
	}
	return s.ask(ctx, divertTimeout, sendRequest{})
}

func anyWaits(f network.Forwarding) bool {
	return slices.ContainsFunc(f.Services, func(s network.Service) bool { return s.Waits })
}

// drainDiverted applies the calls of Divert to a new plan.
func (s *Services) drainDiverted() {
	if !anyWaits(s.want) {
		s.diverted = nil
	}
	for _, service := range s.want.Services {
		for _, port := range service.Ports {
			for i, b := range port.Backends {
				if service.Waits && slices.Contains(s.diverted, b.Epoch) {
					port.Backends[i].Draining = true
				}
			}
		}
	}
}
