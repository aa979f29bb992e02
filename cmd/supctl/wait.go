package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// verdict is the result of checking a condition on an object: either done, or a note on what is still pending.
type verdict struct {
	done bool
	// A change of note is always shown. A change of detail, which is optional, is shown less often.
	note, detail string
	// transfer, if set, replaces the object's own progress in the bar.
	transfer *spec.Transfer
	// failing means that a member cannot start or keeps crashing. A note is then shown only once for each stage, which by
	// default is the note up to its first colon.
	failing bool
	stage   string
}

// text is the note with its detail.
func (v verdict) text() string { return progressLine{note: v.note, detail: v.detail}.text() }

// withDetail returns v with one more clause in its detail.
func (v verdict) withDetail(clause string) verdict {
	if v.detail != "" {
		clause = v.detail + ", " + clause
	}
	v.detail = clause
	return v
}

// follower waits for a condition on one object. It reopens its watch stream whenever the stream closes.
type follower struct {
	kind            kindOf
	namespace, name string
	what            string // "ready": for messages
	minIndex        uint64
	timeout         time.Duration
	// judge checks the object. raw is nil if the object does not exist.
	judge func(raw json.RawMessage) (verdict, error)
	// progress displays the object's progress. If it is nil, nothing is shown.
	progress *progress
	// polls means that the object is read repeatedly, because a watch omits what only the nodes have.
	polls bool
	// subject is set if the final note is a result, which is shown under that name even if there was nothing to wait for.
	subject string
}

// follow returns when the condition is met. A timeout returns CodeTimeout with what was still pending. Ctrl-C stops only
// the wait, not the change.
func (a *app) follow(ctx context.Context, c *client.Client, f follower) error {
	report := f.report(c)
	defer report.showKills(ctx)

	lookups := time.NewTicker(causeInterval)
	defer lookups.Stop()

	began, connected := time.Now(), false
	answered := a.now()
	read := f.once
	if f.polls {
		read = f.poll
	}

	for {
		v, err := read(ctx, report, lookups.C)
		connected = connected || v.text() != ""
		if v.done {
			report.isDone = true
			f.progress.finish(f.subject, cmp.Or(v.text(), f.what))
			return nil
		}
		if ctx.Err() != nil {
			f.progress.end()
			return f.stopped(ctx, report.outcome(ctx))
		}

		// A daemon that has responded before may be down only briefly. One that never responded is treated as absent.
		again := isConnectionError(err) && (connected || time.Since(began) < a.requestTimeout)
		if err != nil && !again && spec.CodeOf(err) != spec.CodeConflict {
			f.progress.end()
			if spec.CodeOf(err) == spec.CodeInternal { // the operation has failed, possibly before the first lookup
				report.showFailures(ctx)
			}
			return err
		}
		if v.text() != "" || !again {
			answered = a.now()
		}
		if err != nil && report.last.note == "" {
			report.last.note = err.Error()
		}
		if a.now().Sub(answered) > causeInterval {
			report.showOutage(err)
		}
		retry.Pause(ctx, retryPause)
	}
}

func (f *follower) report(c *client.Client) *waitReport {
	object := client.Ref{Kind: f.kind.word, Namespace: f.namespace, Name: f.name}
	if f.kind.resource == client.Nodes {
		object.Namespace = ""
	}
	return &waitReport{client: c, progress: f.progress, object: object, since: f.minIndex, printed: map[string]bool{}}
}

func (f *follower) stopped(ctx context.Context, outcome string) error {
	goal := f.kind.word + "/" + f.name + " to be " + f.what
	if strings.Contains(f.what, "=") {
		goal = f.kind.word + "/" + f.name + " to reach " + f.what
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return spec.Errorf(spec.CodeTimeout, "timed out after %s waiting for %s: %s", f.timeout, goal, outcome)
	}
	return &commandEnd{exitInterrupted, fmt.Sprintf("supctl: interrupted while waiting for %s (any change in progress continues): %s", goal, outcome)}
}

// poll checks the object once. It skips a response from a node that has not applied the awaited change yet.
func (f *follower) poll(ctx context.Context, report *waitReport, lookups <-chan time.Time) (verdict, error) {
	object, index, err := report.client.GetRaw(ctx, f.kind.resource, f.namespace, f.name, client.ReadOptions{})
	if spec.CodeOf(err) == spec.CodeTimeout { // the follower has its own deadline
		return verdict{}, nil
	}
	if err != nil || index < f.minIndex {
		return verdict{}, err
	}
	v, err := f.judge(object)
	if err != nil || v.done {
		return v, err
	}

	report.show(object, v)
	select {
	case <-lookups:
		report.showFailures(ctx)
	default:
	}
	return v, nil
}

// once follows one stream until it closes, and returns the last verdict.
func (f *follower) once(ctx context.Context, report *waitReport, lookups <-chan time.Time) (v verdict, _ error) {
	w, err := report.client.Watch(ctx, f.kind.resource, f.name, 0, client.ReadOptions{Namespace: f.namespace, MinIndex: f.minIndex})
	if err != nil {
		return v, err
	}
	defer w.Close()

	var object json.RawMessage
	complete := false
	var old *spec.Unconfirmed
	for {
		ev, err := whileTicking(w.Next, lookups, func() { report.showFailures(ctx) })
		if err != nil {
			return v, err
		}
		switch ev.Type {
		case client.WatchAdded, client.WatchModified:
			object = ev.Object
		case client.WatchDeleted, client.WatchReset:
			object = nil
		case client.WatchBookmark: // after the first bookmark, only the time has changed
			complete = true
			old = ev.Unconfirmed
			report.since = cmp.Or(report.since, ev.Index)
		}

		if !complete {
			continue // the initial listing is incomplete, so the object may still arrive
		}
		v, err = f.judge(object)
		if old != nil { // stale status can neither meet the condition nor rule it out
			v, err = verdict{note: "status unknown: " + old.Message}, nil
		}
		if err != nil || v.done {
			return v, err
		}
		report.show(object, v)
	}
}

// whileTicking returns the result of read. Until then, it calls onTick for each tick, in the caller's goroutine.
func whileTicking[T any](read func() (T, error), ticks <-chan time.Time, onTick func()) (result T, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = read()
	}()
	for {
		select {
		case <-done:
			return result, err
		case <-ticks:
			onTick()
		}
	}
}

// setReady checks that a set is in its desired state: the leader has seen its newest generation, all desired members are
// ready, those at or above the partition are updated, none is stopping, and the planner has nothing left to do.
func setReady(s *spec.StatefulSet, generation uint64) verdict {
	st := s.Status
	if st == nil || st.ObservedGeneration < max(generation, s.Metadata.Generation) {
		return verdict{note: "waiting for the leader to process the latest change"}
	}

	desired := desiredReplicas(s)
	v := verdict{note: fmt.Sprintf("%d of %d ready, %d updated", st.ReadyReplicas, desired, st.UpdatedReplicas)}
	if st.ReadyReplicas > desired {
		v.note = fmt.Sprintf("%d ready, scaling down to %d", st.ReadyReplicas, desired)
	}
	if len(st.WaitsFor) > 0 {
		v.detail = st.WaitsFor[0].Sentence()
	}

	// The counts do not show everything that the planner has left to do, such as requested restarts, reservations to
	// remove and members in transition.
	progressing := conditionOf(s, spec.ConditionProgressing)
	busy := progressing == nil || plannerHasWork(progressing)
	if progressing != nil && (busy || progressing.Status == unknownWord) && len(st.WaitsFor) == 0 {
		v.detail = progressing.Message
	}

	// The leader records Formed and CurrentRevision a moment later. That is the last change to the object.
	recorded := st.Formed && (st.UpdatedReplicas < desired || st.CurrentRevision == st.UpdateRevision)
	if desired > 0 && st.AvailableReplicas == desired && !recorded {
		busy = true
	}
	if r := st.Replication; r != nil && desired > 1 && !r.Possible && !r.NeedsPrimaryHost {
		busy = true
		v.detail = cmp.Or(v.detail, "a failover is not possible yet: "+r.Message)
	}

	v.done = st.Replicas == desired && st.ReadyReplicas == desired && st.UpdatedReplicas >= desiredUpdated(s, desired) && !busy
	v.failing = st.Failure != nil
	v.stage = strconv.Itoa(min(st.AvailableReplicas, st.UpdatedReplicas))
	if !v.done {
		v.detail = cmp.Or(obstacleOf(st), v.detail)
	}
	return v.withPull(st.Pulls)
}

// obstacleOf returns a wait that asks the user to act, or else a member's failure, or "". It leaves out the members that
// only wait for the failing one.
func obstacleOf(st *spec.StatefulSetStatus) string {
	failure := cmp.Or(st.Failure, &spec.MemberFailure{})
	asksUser := func(w spec.Wait) bool {
		return suggestedCommand.MatchString(strings.ReplaceAll(w.Message, failure.Message, "")) // a wait may quote the failure
	}
	if w, ok := xslices.Find(st.WaitsFor, asksUser); ok {
		return w.Sentence()
	}
	return failure.Member + because(failure.Message)
}

// plannerHasWork reports whether a set's Progressing condition is true for a reason other than members that are
// unavailable or crashing.
func plannerHasWork(progressing *spec.Condition) bool {
	onlyUnhealthy := progressing.Reason == spec.ReasonMembersNotAvailable || progressing.Reason == spec.ReasonMembersCrashing
	return progressing.Status == "True" && !onlyUnhealthy
}

// setSettled is setReady, and also requires every member to have been ready for as long as a rollout requires.
func setSettled(s *spec.StatefulSet, generation uint64) verdict {
	v := setReady(s, generation)
	if desired := desiredReplicas(s); v.done && s.Status.AvailableReplicas < desired {
		v = verdict{note: fmt.Sprintf("all ready, %d of %d available", s.Status.AvailableReplicas, desired), failing: v.failing, stage: v.stage}
		if c := conditionOf(s, spec.ConditionProgressing); c != nil {
			v.detail = c.Message
		}
	}
	return v
}

// desiredUpdated returns how many members must be on the newest revision: those at or above the partition, or none with
// OnDelete.
func desiredUpdated(s *spec.StatefulSet, desired int) int {
	if s.Spec.UpdateStrategy.Type == spec.OnDelete {
		return 0
	}
	start, partition := 0, 0
	if s.Spec.Ordinals != nil {
		start = s.Spec.Ordinals.Start
	}
	if r := s.Spec.UpdateStrategy.RollingUpdate; r != nil {
		partition = r.Partition
	}
	return max(0, min(desired, start+desired-partition))
}

func decodeJudge[T any](word, name string, judge func(*T) (verdict, error)) func(json.RawMessage) (verdict, error) {
	return func(raw json.RawMessage) (verdict, error) {
		if raw == nil {
			return verdict{}, spec.Errorf(spec.CodeNotFound, "%s %s does not exist or was deleted", word, name)
		}
		var v T
		if err := decodeObject(raw, &v); err != nil {
			return verdict{}, err
		}
		return judge(&v)
	}
}

func judgeGone(raw json.RawMessage) (verdict, error) {
	if raw == nil {
		return verdict{done: true}, nil
	}
	return verdict{note: "waiting for deletion"}, nil
}

// followScaling follows a set until it is ready at its new size, or stalls. The halt of an earlier reload or restart does not count.
func (a *app) followScaling(ctx context.Context, c *client.Client, s *spec.StatefulSet, wrote client.Written, timeout time.Duration) error {
	isReady := func(now *spec.StatefulSet) (verdict, error) {
		return setReady(now, s.Metadata.Generation).onceHealthy(now), cancelledScaleDown(s, now)
	}
	return a.followWrite(ctx, c, s, wrote, timeout, isReady, spec.ReasonReloadFailed, spec.ReasonRestartFailed)
}

// cancelledScaleDown returns an error if the write has left members to remove, and another change wants some of them again. A script
// would otherwise go on as if their hosts were free.
func cancelledScaleDown(written, now *spec.StatefulSet) error {
	desired := desiredReplicas(written)
	if written.Status == nil || written.Status.Replicas <= desired || desiredReplicas(now) <= desired {
		return nil
	}
	return spec.Errorf(spec.CodeInternal, "the scale-down of statefulset %s to %d was cancelled, because another change has set its replicas to %d. "+
		"For details, run: supctl events --for sts/%s", now.Metadata.Name, desired, desiredReplicas(now), setArg(now))
}

// followDefinition follows a set until all members are available on the definition just written. It fails if the set
// stalls, or if another revision replaces that one.
func (a *app) followDefinition(ctx context.Context, c *client.Client, s *spec.StatefulSet, wrote client.Written, timeout time.Duration) error {
	return a.followWrite(ctx, c, s, wrote, timeout, func(now *spec.StatefulSet) (verdict, error) {
		if s.Status != nil {
			if err := a.replaced(ctx, c, now, s.Status.UpdateRevision); err != nil {
				return verdict{}, err
			}
		}
		if err := cancelledScaleDown(s, now); err != nil {
			return verdict{}, err
		}
		v := setSettled(now, s.Metadata.Generation).onceHealthy(now)
		if v.done && wrote.Result == client.Created && isReadyOnceStarted(now) {
			v = v.withDetail("only the start was checked. To catch a later crash, add a readiness probe or minReady")
		}
		return v, nil
	})
}

// isReadyOnceStarted reports whether nothing in a definition tests the members of a new set, beyond their start.
func isReadyOnceStarted(s *spec.StatefulSet) bool {
	mayBeProbed := func(p spec.Process) bool {
		return p.Readiness != nil || p.Startup != nil || p.Image != ""
	}
	return desiredReplicas(s) > 0 && s.Spec.MinReady == nil && !slices.ContainsFunc(s.Spec.Processes, mayBeProbed)
}

// onceHealthy withholds success while a member is unhealthy. Without probes, a program that exits immediately appears ready for a
// moment, but it never becomes healthy.
func (v verdict) onceHealthy(s *spec.StatefulSet) verdict {
	if !v.done {
		return v
	}
	if blocked := conditionOf(s, spec.ConditionScaleDownBlocked); blocked == nil || blocked.Reason != spec.ReasonUnhealthyMembers {
		return v
	}
	v.done = false
	return v.withDetail("some members are not healthy yet")
}

func (a *app) followWrite(
	ctx context.Context, c *client.Client, s *spec.StatefulSet, wrote client.Written, timeout time.Duration,
	judge func(*spec.StatefulSet) (verdict, error), otherHalts ...string,
) error {
	name := s.Metadata.Name
	w := stallBefore(s, wrote.Result != client.Unchanged)
	return a.follow(ctx, c, follower{
		kind: setKind, namespace: s.Metadata.Namespace, name: name, what: "ready", minIndex: wrote.Index, timeout: timeout, progress: a.progress(),
		judge: decodeJudge("statefulset", name, func(now *spec.StatefulSet) (verdict, error) {
			now = withoutHalts(now, otherHalts)
			v, err := judge(now)
			if err != nil {
				return verdict{}, err
			}

			if v.done && s.Status != nil { // ready, but possibly after a rollback
				if err := rolledBackError(now, s.Status.UpdateRevision); err != nil {
					return verdict{}, err
				}
			}
			if v.done {
				a.warnOfBlockedWrites(now)
				a.warnOfUnfinishedLeave(now)
			} else if now.Status != nil {
				if err := w.judge(now, a.now()); err != nil {
					return verdict{}, err
				}
			}
			return v, nil
		}),
	})
}

// warnOfUnfinishedLeave keeps a success from implying that the program's own list of members matches the set.
func (a *app) warnOfUnfinishedLeave(s *spec.StatefulSet) {
	if c := conditionOf(s, spec.ConditionLeaveUnfinished); c != nil && c.Status == "True" {
		a.warnOnce(c.Message)
	}
}

// warnOfBlockedWrites keeps a success from implying that the database works. A valid setting can stop all writes.
func (a *app) warnOfBlockedWrites(s *spec.StatefulSet) {
	if r := s.Status.Replication; r != nil && r.PrimaryReady && r.Writable != nil && !*r.Writable {
		a.warnOnce(fmt.Sprintf("statefulset %s is ready, but accepts no writes: %s. If its latest change is the cause, run: supctl rollout undo %s",
			s.Metadata.Name, r.WriteProblem, setArg(s)))
	}
}
