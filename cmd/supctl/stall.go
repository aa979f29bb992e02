package main

import (
	"fmt"
	"slices"
	"time"

	"supd/supervisor/spec"
)

// stall decides when to stop waiting for a set that makes no progress. The zero value stops at the first stall.
type stall struct {
	// old is the start time of a stall that predates the awaited change. The change may resolve that stall, so it counts
	// only if it persists for another progressDeadline.
	old time.Time
	// first means that the first stall observed predates the change.
	first bool

	since time.Time // start of the most recently observed stall
	seen  time.Time // when that stall was first observed, by this host's clock
}

// stallBefore records the stall of a set, if any, at the time of a change. The response to a restart has no status.
func stallBefore(s *spec.StatefulSet, changed bool) *stall {
	if !changed {
		return &stall{}
	}
	if s.Status == nil {
		return &stall{first: true}
	}
	w := &stall{}
	if c := stalledOf(s); c != nil {
		w.old = sinceOf(c)
	}
	return w
}

func isHalt(reason string) bool {
	return reason == spec.ReasonReloadFailed || reason == spec.ReasonRestartFailed
}

// withoutHalts returns the set as a command sees it whose work those halts do not affect.
func withoutHalts(s *spec.StatefulSet, halts []string) *spec.StatefulSet {
	stalled, progressing := stalledOf(s), conditionOf(s, spec.ConditionProgressing)
	if stalled == nil || progressing == nil || !slices.Contains(halts, stalled.Reason) {
		return s
	}
	if progressing.Reason == spec.ReasonRollingUpdate || progressing.Reason == spec.ReasonRollingBack { // this hides the other work
		return s
	}

	set, status := *s, *s.Status
	set.Status = &status
	status.UpdatedReplicas, status.CurrentRevision = status.Replicas, status.UpdateRevision
	status.WaitsFor = slices.DeleteFunc(slices.Clone(status.WaitsFor), func(w spec.Wait) bool { return w.Reason == stalled.Reason })
	status.Conditions = slices.Clone(status.Conditions)
	for i, c := range status.Conditions {
		if c.Reason == stalled.Reason {
			status.Conditions[i].Status = "False"
		}
	}
	return &set
}

func stalledOf(s *spec.StatefulSet) *spec.Condition {
	if c := conditionOf(s, spec.ConditionStalled); c != nil && c.Status == "True" {
		return c
	}
	return nil
}

func sinceOf(c *spec.Condition) time.Time {
	if c.Since == nil {
		return time.Time{}
	}
	return *c.Since
}

// judge returns an error if the set is stopped, or appears to be permanently stalled.
func (w *stall) judge(s *spec.StatefulSet, now time.Time) error {
	if err := stoppedError(s); err != nil {
		return err
	}

	c := stalledOf(s)
	first := w.first
	w.first = false
	if c == nil {
		w.old = time.Time{}
		return nil
	}
	if first {
		w.old = sinceOf(c)
	}

	since := sinceOf(c)
	if !since.Equal(w.since) || w.seen.IsZero() {
		w.since = since
		w.seen = now
	}

	predatesChange := w.old.Equal(since) && !isHalt(c.Reason) // a change that can help ends that stall immediately
	// autoRollback acts shortly after the stall, and a new leader restarts the rollout's deadline.
	rollsBack := s.Spec.AutoRollback && s.Status.CurrentRevision != s.Status.UpdateRevision
	if (predatesChange || rollsBack) && now.Before(w.seen.Add(s.Spec.StalledAfter())) {
		return nil
	}
	return stalledError(s, c)
}

// setArg names a set in a suggested command.
func setArg(s *spec.StatefulSet) string {
	return spec.WithNamespace(s.Metadata.Name, s.Metadata.Namespace)
}

func stalledError(s *spec.StatefulSet, c *spec.Condition) error {
	name := s.Metadata.Name
	if isHalt(c.Reason) { // the message has the advice
		return spec.Errorf(spec.CodeInternal, "%s", c.Message)
	}

	why := c.Message
	if s.Status.Failure != nil && c.Reason != spec.ReasonPromotionFailed {
		why = fmt.Sprintf("no progress for %s (%s)", s.Spec.StalledAfter(), obstacleOf(s.Status))
	}
	// A rollback does not restore replicas, and may take away the hook that a scale-down needs.
	progressing := conditionOf(s, spec.ConditionProgressing)
	isScalingDown := progressing != nil && progressing.Reason == spec.ReasonScalingDown
	if !isScalingDown && s.Status.Formed && s.Status.CurrentRevision != s.Status.UpdateRevision && s.Status.CurrentRevision != "" {
		return spec.Errorf(spec.CodeInternal, "the rollout of statefulset %s has stalled: %s. "+
			"Apply a corrected definition, or roll back (supctl rollout undo %s). For details, run: supctl explain %s",
			name, why, setArg(s), setArg(s))
	}
	return spec.Errorf(spec.CodeInternal, "statefulset %s has stalled: %s. Fix the cause, or apply a corrected definition. "+
		"For details, run: supctl explain %s", name, why, setArg(s))
}
