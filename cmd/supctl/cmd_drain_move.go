package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// drainLimits checks the flags of a drain that concern moves, and gives w the default timeout for moves.
func (f *moveFlags) drainLimits(cmd *cobra.Command, move bool, w *waitFlags) (client.MoveLimits, error) {
	if flag := firstChanged(cmd, "bwlimit", "max-downtime", "accept-outside", "confirm", "dry-run"); flag != "" && !move {
		return client.MoveLimits{}, usagef("--%s requires --move", flag)
	}
	if f.dryRun && w.wait && cmd.Flags().Changed("wait") {
		return client.MoveLimits{}, usagef("--dry-run cannot be combined with --wait")
	}
	if move && !cmd.Flags().Changed("timeout") {
		w.timeout = moveTimeout
	}
	return f.limits(cmd)
}

// drainMove drains a node with --move. It refuses a drain that cannot finish, before anything is stopped.
func (a *app) drainMove(ctx context.Context, c *client.Client, name string, limits client.MoveLimits, w waitFlags, dryRun, allowPartial bool) error {
	p, res, err := c.DrainMove(ctx, name, limits, a.dryRunOptions(true))
	if err != nil {
		return movesTooOld(err)
	}
	if len(p.Obstacles) > 0 && !allowPartial {
		return spec.Errorf(spec.CodeRefused, "the drain of node %s cannot finish, so nothing was changed. "+
			"To move only the members that can be moved, pass --allow-partial. Details: %s",
			name, strings.Join(p.Obstacles, "\n"))
	}

	if !dryRun {
		a.warnBeforeWrite(res)
		if p, res, err = c.DrainMove(ctx, name, limits, a.writeOptions()); err != nil {
			return err
		}
	}
	a.warningsOnce(res)
	for _, obstacle := range p.Obstacles {
		a.notef("warning: the drain cannot finish: %s", obstacle)
	}

	if dryRun {
		a.printf("node/%s would be drained (dry run)\n", name)
		a.printDrainMoves(p.Moves)
		return nil
	}

	a.printf("node/%s is cordoned and being drained, with %s to move\n", name, countMoves(p.Moves))
	if !w.wait {
		return nil
	}
	return a.followDrainMove(ctx, c, name, res.Index, w)
}

// countMoves returns "2 members" or "2 members and 1 retained volume".
func countMoves(moves []client.MovePlan) string {
	var members, retained int
	for _, p := range moves {
		if p.Retained {
			retained += len(p.Volumes)
		} else {
			members++
		}
	}
	if retained == 0 {
		return human.Count(members, "member")
	}
	return human.Count(members, "member") + " and " + human.Count(retained, "retained volume")
}

func (a *app) printDrainMoves(moves []client.MovePlan) {
	if len(moves) == 0 {
		a.printf("No member with volumes would be moved.\n")
		return
	}
	g := grid{head: []string{"NAMESPACE", "MEMBER", "TO", "SIZE", "FREE", "FINAL COPY"}}
	for _, p := range moves {
		row := []string{p.Namespace, p.Member, p.Move.To, "-", "-", "-"}
		if p.Downtime > 0 { // a move that is already in progress is not measured again
			row = append(row[:3], plannedSize(&p), human.Bytes(p.FreeBytes), plannedDowntime(&p))
		}
		if p.Retained && p.FreeBytes > 0 {
			row = append(row[:3], plannedSize(&p), human.Bytes(p.FreeBytes), "none (retained: "+strings.Join(p.Volumes, ", ")+")")
		}
		g.rows = append(g.rows, row)
	}
	a.printData(g.String())
}

func (a *app) followDrainMove(ctx context.Context, c *client.Client, name string, index uint64, w waitFlags) error {
	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	err := a.follow(ctx, c, follower{
		kind: nodeKind, name: name, what: "drained", minIndex: index, timeout: w.timeout, progress: a.progress(), polls: true,
		judge: decodeJudge("node", name, func(n *spec.Node) (verdict, error) { return judgeDrainMove(ctx, c, n) }),
	})
	if err != nil {
		return err
	}
	a.printf("node/%s drained\n", name)
	if err := a.printOldVolumes(ctx, c, "", func(v *spec.Volume) bool { return v.Spec.Node == name }); err != nil {
		return err
	}
	return a.printTrashAdvice(ctx, c, name)
}

// printTrashAdvice tells a user who retires a node that volumes in the trash still keep the node from leaving.
func (a *app) printTrashAdvice(ctx context.Context, c *client.Client, node string) error {
	volumes, _, err := client.List[spec.Volume](ctx, c, client.Volumes, client.ReadOptions{})
	if err != nil {
		return fmt.Errorf("the drain is complete, but the node's volumes could not be listed: %w", err)
	}
	volumes = xslices.Filter(volumes, func(v spec.Volume) bool { return v.Spec.Node == node })
	if len(volumes) == 0 {
		return nil
	}

	a.printf("The node cannot leave the cluster until its volumes are deleted. A release moves a volume to the trash, unless you add --now.\n")
	for _, v := range volumes {
		if v.Status.Phase == spec.VolumeReleasing && v.Status.ReleaseAt != nil {
			a.printf("Volume %s is in the trash until %s. To delete it permanently, run: %s\n", v.Metadata.Name, timeWord(v.Status.ReleaseAt),
				spec.WithNamespace("supctl volume release "+v.Metadata.Name+" --now", v.Metadata.Namespace))
		}
	}
	return nil
}

// judgeDrainMove is judgeDrained with the progress of the current move. It fails when only members are left whose moves
// have failed or cannot begin, and waits until the moved members have started on their new nodes.
func judgeDrainMove(ctx context.Context, c *client.Client, n *spec.Node) (verdict, error) {
	v, err := judgeDrained(n)
	if err != nil {
		return v, err
	}
	if !n.Status.DrainMoves {
		return verdict{}, spec.Errorf(spec.CodeRefused,
			"the drain of node %s was replaced by one that does not move members. To move them, run: supctl node drain %[1]s --move",
			n.Metadata.Name)
	}
	if v.done {
		return judgeArrivals(ctx, c, n)
	}

	waits := n.Status.DrainWaits
	if w, found := xslices.Find(waits, func(w spec.Wait) bool { return w.Reason == spec.ReasonMoveTooSlow }); found {
		return verdict{}, moveTooSlow(w)
	}
	stuck := func(w spec.Wait) bool { return w.Reason == spec.ReasonMoveFailed || w.Reason == spec.ReasonCannotMove }
	if n.Status.Unconfirmed == nil && len(waits) > 0 && xslices.Count(waits, stuck) == len(waits) {
		return verdict{}, spec.Errorf(spec.CodeInternal,
			"the drain of node %s cannot finish, and the node stays cordoned. Details: %s",
			n.Metadata.Name, strings.Join(xslices.Map(waits, spec.Wait.Sentence), "\n"))
	}

	i := slices.IndexFunc(waits, func(w spec.Wait) bool { return !stuck(w) && w.Reason != spec.ReasonMoveQueued })
	if i < 0 {
		return verdict{note: v.note}, nil
	}
	w := waits[i]
	v.detail = w.Sentence()
	// If the request fails, the wait describes the member.
	if m, _, err := client.Get[spec.Member](ctx, c, client.Members, w.Namespace, w.Subject, client.ReadOptions{}); err == nil && m.Status.Move != nil {
		moving := movingVerdict(m, &w)
		v = verdict{
			note:     v.note + ", " + w.Subject + " to " + m.Status.Move.To + ": " + moving.note,
			detail:   moving.detail,
			transfer: m.Status.Move.Transfer,
		}
	}
	return v, nil
}

// judgeArrivals checks the members that the drain of n has moved.
func judgeArrivals(ctx context.Context, c *client.Client, n *spec.Node) (verdict, error) {
	members, _, err := client.List[spec.Member](ctx, c, client.Members, client.ReadOptions{})
	if err != nil {
		return verdict{}, err
	}
	for _, m := range members {
		last := m.Status.LastMove
		if !completedByDrain(last, n) {
			continue
		}
		if v, err := movedVerdict(&m, last); err != nil || !v.done {
			v.note = m.Metadata.Name + " is " + v.note
			return v, err
		}
	}
	return verdict{done: true}, nil
}

// completedByDrain reports whether a move has completed, and was part of the current drain of n. move may be nil.
func completedByDrain(move *spec.MoveStatus, n *spec.Node) bool {
	if move == nil || !move.ByDrain || move.Stage != spec.MoveCompleted {
		return false
	}
	return move.From == n.Metadata.Name && !move.EndedAt.Before(*n.Status.Drain.Since)
}
