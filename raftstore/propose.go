package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// ErrNotLeader is returned by operations that only the leader can perform. Nothing was changed. The entry is not in any
// log, and can be proposed again on this or another node.
var ErrNotLeader = errors.New("this node is not the leader")

// ErrOutcomeUnknown is returned when the context ended or this node lost contact with the cluster after an entry was submitted.
// The entry may be committed already, later or never. Check the View before proposing it again.
var ErrOutcomeUnknown = errors.New("the Raft commit was not confirmed")

// ErrTooLarge is returned for an entry of more than MaxEntry bytes.
var ErrTooLarge = errors.New("the request is too large")

// MaxEntry limits the size of an encoded entry, so that no entry delays heartbeats.
const MaxEntry = spec.MaxEntry

// maxRestore limits the size of a snapshot restore, the only entry that may exceed MaxEntry.
const maxRestore = 12 << 20

// enqueueTimeout limits the wait to enqueue an entry in Raft.
const enqueueTimeout = 5 * time.Second

// Propose appends one entry and waits until it is committed and applied here. Only the leader can propose (see
// ErrNotLeader and ErrOutcomeUnknown). A rejected command is reported in Result.Err, not as an error. That includes an entry
// that some node could not decode, which never enters the log. At is set as in ProposeAll.
func (s *Store) Propose(ctx context.Context, e state.Entry) (state.Result, error) {
	res, err := s.ProposeAll(ctx, []state.Entry{e})
	if len(res) == 1 {
		return res[0], err
	}
	return state.Result{}, err
}

// ProposeAll appends entries in order, without waiting in between, and waits for all. It sets each At to the cluster's time.
// It returns the results up to the first entry that is not known to be committed, and that entry's error.
func (s *Store) ProposeAll(ctx context.Context, entries []state.Entry) ([]state.Result, error) {
	if err := s.agreeOnTime(ctx); err != nil {
		return nil, err
	}

	encoded, refused := make([][]byte, 0, len(entries)), make([]*spec.Error, len(entries))
	v := s.View()
	for i, e := range entries {
		e.At, _ = s.agreedTime()
		e, refused[i] = v.FitEntry(e)
		if refused[i] != nil {
			continue
		}

		b, err := state.Encode(e)
		if err != nil {
			return nil, err
		}
		most := MaxEntry
		if _, restores := e.Cmd.(*state.RestoreCluster); restores {
			most = maxRestore
		}
		if len(b) > most {
			return nil, fmt.Errorf("%w: its Raft log entry would be %d bytes, and the limit is %d", ErrTooLarge, len(b), most)
		}
		encoded = append(encoded, b)
	}

	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if why := s.Trouble(); why != "" {
		return nil, fmt.Errorf("%w and requires a newer version of supd: %s", ErrNotLeader, why)
	}
	if !s.enter() {
		return nil, ErrNotLeader
	}

	// The time spent waiting for the batch counts against the timeout.
	timeout := enqueueTimeout
	if d, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(d))
	}
	began := time.Now()
	futures := make([]raft.ApplyFuture, len(encoded))
	defer s.batcher.join(func() {
		timeout := max(time.Millisecond, timeout-time.Since(began))
		for i, b := range encoded {
			futures[i] = s.raft.Apply(b, timeout)
		}
	})()

	results, err := s.collect(ctx, futures, encoded)
	if len(results) > 0 {
		s.opts.Observer.Committed(time.Since(began))
	}
	return interleave(results, refused), err
}

// interleave merges the results of proposed entries with the refusals of the others, in entry order, up to the first
// unknown result.
func interleave(results []state.Result, refused []*spec.Error) []state.Result {
	var out []state.Result
	for _, r := range refused {
		switch {
		case r != nil:
			out = append(out, state.Result{Err: r})
		case len(results) == 0:
			return out
		default:
			out, results = append(out, results[0]), results[1:]
		}
	}
	return out
}

// collect waits for futures in order. It calls s.waits.Done for the caller's enter.
func (s *Store) collect(ctx context.Context, futures []raft.ApplyFuture, encoded [][]byte) ([]state.Result, error) {
	answers := make(chan error, len(futures))
	go func() { // exits when all futures have completed
		defer s.waits.Done()
		for _, f := range futures {
			answers <- f.Error()
		}
	}()

	var out []state.Result
	for i, f := range futures {
		select {
		case err := <-answers:
			s.transfers.answered(err, time.Now())
			res, err := s.resultOf(ctx, f, encoded[i])
			if err != nil {
				return out, err
			}
			out = append(out, res)
		case <-ctx.Done():
			return out, fmt.Errorf("%w: %w", ErrOutcomeUnknown, ctx.Err())
		case <-s.stopped:
			return out, fmt.Errorf("%w: this node is shutting down", ErrOutcomeUnknown)
		}
	}
	return out, nil
}

// resultOf interprets the completed future of an entry.
func (s *Store) resultOf(ctx context.Context, f raft.ApplyFuture, data []byte) (state.Result, error) {
	switch err := f.Error(); {
	case errors.Is(err, raft.ErrLeadershipLost) && f.Index() != 0:
		return s.settle(ctx, f.Index(), data)
	case err != nil:
		return state.Result{}, proposeError(err)
	}

	res, ok := f.Response().(state.Result)
	if !ok {
		return res, fmt.Errorf("unexpected result of type %T for a Raft log entry", f.Response())
	}
	return res, nil
}

// enter registers a call that waits for Raft, and reports whether Raft is running. If so, the caller must call
// s.waits.Done.
func (s *Store) enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing || !s.running() {
		return false
	}
	s.waits.Add(1)
	return true
}

// proposeError returns ErrNotLeader if the entry certainly was not appended, else ErrOutcomeUnknown.
func proposeError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %v", ErrNotLeader, err)
	}
	return fmt.Errorf("%w: %v", ErrOutcomeUnknown, err)
}

// await waits for a future that is safe to abandon.
func (s *Store) await(ctx context.Context, begin func(*raft.Raft) raft.Future) error {
	if !s.enter() {
		return ErrNotLeader
	}

	f := begin(s.raft)
	done := make(chan error, 1)
	go func() { // exits when the future completes
		defer s.waits.Done()
		done <- f.Error()
	}()

	select {
	case err := <-done:
		if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) ||
			errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return fmt.Errorf("%w: %v", ErrNotLeader, err)
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.stopped:
		return ErrNotLeader
	}
}

// Barrier waits until all previously committed entries are applied here. It works only on the leader, and appends one
// log entry.
func (s *Store) Barrier(ctx context.Context) error {
	return s.await(ctx, func(r *raft.Raft) raft.Future { return r.Barrier(enqueueTimeout) })
}

// Snapshot writes a snapshot immediately and compacts the log.
func (s *Store) Snapshot(ctx context.Context) error {
	err := s.await(ctx, func(r *raft.Raft) raft.Future { return r.Snapshot() })
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}
