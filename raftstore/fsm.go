package raftstore

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/wake"
)

// fsm passes committed entries to state.Apply. Raft calls it from one goroutine.
type fsm struct{ store *Store }

var (
	_ raft.FSM         = (*fsm)(nil)
	_ raft.BatchingFSM = (*fsm)(nil)
)

// Apply applies one entry.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies entries in order and publishes the last View once. Entries
// at or before the View's index were applied before this process started.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	old := f.store.View()
	v, out := old, make([]any, len(logs))
	var at position
	for i, l := range logs {
		if l.Type != raft.LogCommand {
			continue
		}
		if l.Index <= v.Index {
			out[i] = state.Result{Index: l.Index}
			continue
		}
		next, res := f.store.apply(v, l)
		out[i] = res
		if next != v {
			v, at = next, position{Index: l.Index, Term: l.Term}
		}
	}

	if v != old {
		f.store.publish(v, at)
	}
	for i, l := range logs { // after the View, which a caller with a result expects to be current
		if res, isCommand := out[i].(state.Result); isCommand {
			f.store.recent.record(l.Index, res)
		}
	}
	return out
}

// apply applies one entry. An entry that cannot be decoded comes from a newer version, and other nodes may have
// accepted it. Later entries may depend on it, so the View stops there until a newer supd continues.
func (s *Store) apply(v *state.View, l *raft.Log) (*state.View, state.Result) {
	if why := s.Trouble(); why != "" {
		return v, state.Result{Index: l.Index, Err: notUnderstood(why)}
	}
	e, err := state.Decode(l.Data)
	if err != nil {
		why := fmt.Sprintf("log entry %d: %v", l.Index, err)
		s.setTrouble(&why)
		s.log.Error("stopped applying the Raft log because an entry cannot be decoded. Upgrade supd on this node", "index", l.Index, "err", err)
		return v, state.Result{Index: l.Index, Err: notUnderstood(why)}
	}
	s.checkpoints.pass(v, e.At)
	return v.Apply(l.Index, e)
}

func notUnderstood(why string) *spec.Error {
	return &spec.Error{Code: spec.CodeInternal, Reason: "NotUnderstood", Message: "this node requires a newer version of supd: " + why}
}

func (s *Store) setTrouble(why *string) {
	s.trouble.Store(why)
	wake.Up(s.troubled)
}

// Snapshot captures the current View, which is immutable, so nothing blocks. It fails if the View has stopped, because the
// snapshot would replace entries that were never applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if why := f.store.Trouble(); why != "" {
		return nil, notUnderstood(why)
	}
	return snapshot{f.store.View()}, nil
}

// Restore replaces the View with a snapshot from the leader.
func (f *fsm) Restore(r io.ReadCloser) error {
	v, err := state.ReadSnapshot(r)
	if err != nil {
		return err
	}
	f.store.setTrouble(nil) // the snapshot covers the entries that could not be decoded
	f.store.checkpoints.resetPeriod()
	f.store.publish(v, position{})
	return nil
}

type snapshot struct{ view *state.View }

// Persist writes the View.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.view.WriteSnapshot(sink); err != nil {
		if cerr := sink.Cancel(); cerr != nil {
			return fmt.Errorf("%w (also failed to remove the incomplete snapshot: %v)", err, cerr)
		}
		return err
	}
	return sink.Close()
}

// Release does nothing.
func (s snapshot) Release() {}
