package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// followMove waits until a move or rebuild has ended and the member is ready again, and then names the old volumes.
func (a *app) followMove(ctx context.Context, c *client.Client, p *client.MovePlan, index uint64, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	what := "moved"
	if p.Move.Rebuild {
		what = "rebuilt"
	}

	var last *spec.Member
	err := a.follow(ctx, c, follower{
		kind: memberKind, namespace: p.Namespace, name: p.Member, what: what, minIndex: index, timeout: timeout, progress: a.progress(), polls: true,
		judge: decodeJudge("member", p.Member, func(m *spec.Member) (verdict, error) {
			last = m
			if move := m.Status.Move; move != nil && move.ID == p.Move.ID {
				w := plannerWait(ctx, c, m)
				if w != nil && w.Reason == spec.ReasonMoveTooSlow && move.FinalCopy > move.MaxDowntime { // the set may have been read from an older state
					return verdict{}, moveTooSlow(*w)
				}
				return movingVerdict(m, w), nil
			}
			return movedVerdict(m, &p.Move)
		}),
	})
	if err != nil {
		return err
	}

	if last.Status.Ready {
		a.printf("member/%s is ready on node %s\n", p.Member, last.Spec.Node)
	} else {
		a.printf("member/%s is on node %s, and stays stopped until you start it\n", p.Member, last.Spec.Node)
	}
	return a.printOldVolumes(ctx, c, p.Namespace, func(v *spec.Volume) bool { return v.Spec.Set == last.Spec.Set && v.Spec.Ordinal == last.Spec.Ordinal })
}

// moveTooSlow ends the wait for a move that continues only when a user acts.
func moveTooSlow(w spec.Wait) error {
	return spec.Errorf(spec.CodeInternal, "the move is paused, and the member keeps running. %s", w.Sentence())
}

// plannerWait returns what the planner is waiting for with a member, or nil. If the request fails, progress is only less detailed.
func plannerWait(ctx context.Context, c *client.Client, m *spec.Member) *spec.Wait {
	s, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, m.Metadata.Namespace, m.Spec.Set, client.ReadOptions{})
	if err != nil || s.Status == nil {
		return nil
	}
	if w, ok := xslices.Find(s.Status.WaitsFor, func(w spec.Wait) bool { return w.Subject == m.Metadata.Name || w.Reason == spec.ReasonFrozen }); ok {
		return &w
	}
	return nil
}

// movingVerdict describes m's move in progress. w is the member's wait, or nil.
func movingVerdict(m *spec.Member, w *spec.Wait) verdict {
	move := m.Status.Move
	v := verdict{note: "stopping", transfer: cmp.Or(move.Transfer, &spec.Transfer{})}
	switch {
	case w != nil && w.Reason != spec.ReasonMovingData && w.Reason != spec.ReasonStopping && w.Reason != spec.ReasonStoppedByUser:
		v.note = "waiting"
		v.detail = w.Sentence()
		return v
	case move.Stage == spec.MoveWaiting && move.FinalCopy > move.MaxDowntime:
		v.note = "waiting"
	case move.Stage == spec.MoveCopying:
		v.note = "copying"
	case move.Stage == spec.MoveFinishing && !move.Rebuild && m.Status.Phase == spec.MemberStopped:
		v.note = "stopped, copying the remaining changes"
	}
	if move.FullComparison != "" && move.Stage == spec.MoveFinishing {
		v.detail = "comparing all data, because " + move.FullComparison
	}
	if v.transfer.DoneBytes > 0 {
		v.detail = transferWord(*v.transfer)
	}
	return v
}

// failedStarts are the reasons of a member that has used up its attempts to start, or that needs an operator's decision.
var failedStarts = []string{spec.ReasonCrashLoop, spec.OOMKilled, spec.ReasonExitedForGood, spec.ReasonInitFailed, spec.ReasonInitWaits, spec.ReasonUnitFailed}

// movedVerdict checks a member whose move has ended.
func movedVerdict(m *spec.Member, move *spec.MoveStatus) (verdict, error) {
	name, last := m.Metadata.Name, m.Status.LastMove
	switch {
	case last == nil || last.ID != move.ID:
		return verdict{}, spec.Errorf(spec.CodeInternal,
			"the %s of member %s has ended, but its outcome was replaced by a later change. For details, run: supctl events --for member/%s",
			move.Noun(), name, spec.WithNamespace(name, m.Metadata.Namespace))
	case last.Stage == spec.MoveCancelled:
		return verdict{}, spec.Errorf(spec.CodeInternal,
			"the %s of member %s was cancelled by a user. The member stays on its current node with its volumes", move.Noun(), name)
	case last.Stage == spec.MoveFailed:
		return verdict{}, spec.Errorf(spec.CodeInternal,
			"the %s of member %s failed. The member stays on its current node with its volumes. Cause: %s",
			move.Noun(), name, last.Failure)
	case m.Status.Ready || m.Status.Reason == spec.ReasonStoppedByUser:
		return verdict{done: true}, nil
	case slices.Contains(failedStarts, m.Status.Reason):
		return verdict{}, spec.Errorf(spec.CodeInternal,
			"the %s of member %s finished, but the member is now failing on node %s: %s. The old volumes are kept. "+
				"For your options, run: supctl explain %s",
			move.Noun(), name, m.Spec.Node, m.Status.Message, spec.WithNamespace(name, m.Metadata.Namespace))
	}

	v := verdict{note: "starting on node " + m.Spec.Node, transfer: &spec.Transfer{}}
	if m.Status.Phase != spec.MemberStopped && m.Status.Reason != spec.ReasonStarting {
		v.detail = m.Status.Message
	}
	return v, nil
}

// printOldVolumes lists the abandoned volumes that match, with the commands that release them. ns is "" for all namespaces.
func (a *app) printOldVolumes(ctx context.Context, c *client.Client, ns string, match func(*spec.Volume) bool) error {
	volumes, _, err := client.List[spec.Volume](ctx, c, client.Volumes, client.ReadOptions{Namespace: ns})
	if err != nil {
		return fmt.Errorf("the operation is complete, but its old volumes could not be listed: %w", err)
	}

	var commands, notes []string
	for _, v := range volumes {
		if v.Status.Phase == spec.VolumeAbandoned && match(&v) {
			commands = append(commands, spec.WithNamespace("supctl volume release "+v.Metadata.Name, v.Metadata.Namespace))
			if v.Status.CopyNote != "" { // an older supd omits it
				notes = append(notes, v.Status.CopyNote)
			}
		}
	}

	if len(commands) > 0 {
		a.printf("The old volumes are kept. When you no longer need their data, run:\n")
		for _, command := range commands {
			a.printf("  %s\n", command)
		}
		for _, note := range notes {
			a.printf("Volume %s.\n", note)
		}
	}
	return nil
}

// noteOtherCopy reports to a user who releases v whether another volume has its data.
func (a *app) noteOtherCopy(v *spec.Volume) {
	if v.Status.OnlyCopy {
		a.notef("warning: %s", v.Status.CopyNote)
	} else if v.Status.CopyNote != "" {
		a.notef("Volume %s.", v.Status.CopyNote)
	}
}
