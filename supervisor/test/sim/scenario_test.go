package sim

import (
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A pinned seed has once found a bug through a rare sequence of events. Any change of the generator can turn that seed into
// another walk, which then passes without testing anything. Each pinned seed therefore comes with a scenario that its walk
// must reach.

// scenario reports whether an accepted command, with the Views before and after it, is the rare event.
type scenario func(before *state.View, c state.Command, after *state.View) bool

// playPinned plays w, and fails if the walk violates a property or does not reach the scenario.
func playPinned(t *testing.T, w *World, play func(*World) *Violation, isReachedBy scenario) {
	t.Helper()
	isReached := watchFor(w, isReachedBy)
	if v := play(w); v != nil {
		t.Errorf("seed %d: %v", w.seed, v)
	} else if !*isReached {
		t.Errorf("seed %d no longer reaches its scenario. Pin another seed that does", w.seed)
	}
}

// watchFor returns a flag that becomes true when w applies a command that reaches the scenario.
func watchFor(w *World, isReachedBy scenario) *bool {
	isReached, apply := false, w.machine.Apply
	w.machine.Apply = func(before *state.View, index uint64, e state.Entry) (*state.View, state.Result) {
		after, res := apply(before, index, e)
		isReached = isReached || (res.Err == nil && isReachedBy(before, e.Cmd, after))
		return after, res
	}
	return &isReached
}

func reloadsAfterCrash(_ *state.View, c state.Command, after *state.View) bool {
	follow, isFollow := c.(*state.FollowRevision)
	if !isFollow {
		return false
	}
	reload := after.Member(follow.Namespace, follow.Set, follow.Ordinal).Reload
	return reload != nil && reload.KeepsCrashes
}

func reappliesWhilePaused(before *state.View, c state.Command, after *state.View) bool {
	put, isPut := c.(*state.PutSet)
	if !isPut {
		return false
	}
	was, is := before.Set(put.Namespace, put.Name), after.Set(put.Namespace, put.Name)
	return was != nil && was.Paused != nil && is.Meta.Generation == was.Meta.Generation
}

// abandonedBy returns the volume that c abandons, as it was before, or nil.
func abandonedBy(before *state.View, c state.Command) *state.Volume {
	if abandon, isAbandon := c.(*state.AbandonVolume); isAbandon {
		return before.Volume(abandon.Namespace, abandon.Name)
	}
	return nil
}

func abandonsDuringAdoption(before *state.View, c state.Command, _ *state.View) bool {
	vol := abandonedBy(before, c)
	if vol == nil {
		return false
	}
	return slices.ContainsFunc(slices.Collect(before.Volumes(vol.Namespace)), func(adopted *state.Volume) bool {
		return adopted.Taken && adopted.Member() == vol.Member()
	})
}

func abandonsSecondMissingVolume(before *state.View, c state.Command, _ *state.View) bool {
	second := abandonedBy(before, c)
	if second == nil || second.Reason != spec.ReasonVolumeMissing {
		return false
	}
	return slices.ContainsFunc(slices.Collect(before.Volumes(second.Namespace)), func(first *state.Volume) bool {
		isSibling := first.Member() == second.Member() && first.Template != second.Template
		return isSibling && first.Phase == spec.VolumeAbandoned && first.Run.Epoch == second.Run.Epoch
	})
}

func outlastsRemovalOfLowerMember(before *state.View, _ state.Command, after *state.View) bool {
	for is := range after.Sets(namespace) {
		was := before.Set(namespace, is.Meta.Name)
		if was == nil || is.Deleting {
			continue
		}

		isLowerLeaving := false
		for _, m := range before.SetMembers(namespace, is.Meta.Name) {
			if isLowerLeaving && was.Wants(m.Ordinal) && !is.Wants(m.Ordinal) {
				return true
			}
			isLowerLeaving = isLowerLeaving || (m.BeingRemoved() && !is.Wants(m.Ordinal))
		}
	}
	return false
}

func retriesLeaveOfWantedMember(before *state.View, c state.Command, _ *state.View) bool {
	ask, isAsk := c.(*state.AskHook)
	return isAsk && ask.Again && before.Set(ask.Namespace, ask.Set).Wants(ask.Ordinal)
}

func undeletesSurplusMembers(before *state.View, c state.Command, after *state.View) bool {
	undelete, isUndelete := c.(*state.Undelete)
	if !isUndelete {
		return false
	}
	was, is := before.Set(undelete.Namespace, undelete.Name), after.Set(undelete.Namespace, undelete.Name)
	return was != nil && *is.Spec.Replicas > *was.Spec.Replicas
}

// undoneBy returns the set and the member that c returns to an earlier revision without a restart, as they were before.
func undoneBy(before *state.View, c state.Command) (_ *state.Set, _ *state.Member, isUndo bool) {
	follow, isFollow := c.(*state.FollowRevision)
	if !isFollow {
		return nil, nil, false
	}
	s, m := before.Set(follow.Namespace, follow.Set), before.Member(follow.Namespace, follow.Set, follow.Ordinal)
	return s, m, follow.Revision != m.Revision && before.WasRolledOut(s, follow.Revision)
}

func undoesPastLockedOutMember(before *state.View, c state.Command, _ *state.View) bool {
	s, m, isUndo := undoneBy(before, c)
	if !isUndo || !before.Serves(m) {
		return false
	}
	return slices.ContainsFunc(before.SetMembers(m.Namespace, m.Set), func(first *state.Member) bool {
		isDownSinceUndo := !first.Ready() && first.UnreadySince.After(s.UpdatedAt)
		return isDownSinceUndo && !s.Outdated(first) && before.Node(first.Node).State == spec.NodeReady
	})
}

func undoesBeforePendingRestart(before *state.View, c state.Command, _ *state.View) bool {
	s, m, isUndo := undoneBy(before, c)
	isAway := func(n *state.Node) bool { return n.State != spec.NodeReady }
	return isUndo && s.RestartDue(m) && slices.ContainsFunc(slices.Collect(before.Nodes()), isAway)
}

// losesOutdatedMemberOfStuckRollout recognizes the crash or the reboot of a member that a rollout has yet to reach, while a member
// with the new revision does not serve.
func losesOutdatedMemberOfStuckRollout(before *state.View, c state.Command, after *state.View) bool {
	report, isReport := c.(*state.Report)
	if !isReport {
		return false
	}

	return slices.ContainsFunc(report.Members, func(r state.MemberReport) bool {
		s, was, is := before.Set(r.Namespace, r.Set), before.Member(r.Namespace, r.Set, r.Ordinal), after.Member(r.Namespace, r.Set, r.Ordinal)
		if was == nil || is == nil || !s.Outdated(was) || was.Desired != state.DesiredRun {
			return false
		}
		hasGoneDown := is.Seen.Restarts > was.Seen.Restarts || (is.MayStart() && !was.MayStart())
		holdsUpRollout := func(m *state.Member) bool { return !s.Outdated(m) && !before.Serves(m) }
		return hasGoneDown && s.Revision != s.Current && slices.ContainsFunc(before.SetMembers(r.Namespace, r.Set), holdsUpRollout)
	})
}
