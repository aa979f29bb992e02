package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

// waitingDrainCommand is node drain under kubectl's name.
func (a *app) waitingDrainCommand() *cobra.Command {
	var w waitFlags
	cmd := a.drainCommand(&w)
	w.waitsByDefault(cmd)
	cmd.Long = `Drain a node and wait until no members are running on it, as kubectl drain does. This is the
same as supctl node drain --wait. For details, see supctl node drain --help.

Exit status: 0 drained, 1 a move failed, 3 not found, 4 the drain cannot finish, 5 no leader,
6 timed out (the drain continues).`
	cmd.Example = "  supctl drain node-3 --reason 'disk replacement'"
	return cmd
}

func (a *app) drainCommand(w *waitFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Gracefully stop all members on a node for maintenance",
		Long: `Cordon a node and stop its members. The members of each set are stopped from the highest
ordinal down, within the set's budget (updateStrategy.rollingUpdate.maxUnavailable). Every
unavailable member counts against the budget, whatever the cause. Only members that have failed
or keep crashing are stopped regardless of the budget.

A member with volumes stays assigned to the node. It remains Stopped, with the reason Drained,
until you uncordon the node. A member without volumes is assigned to another node and starts
there once it has stopped on this one.

With --move, members with volumes move to other nodes together with their data, one at a time,
as with supctl move. Retained volumes move too. Snapshots and the old volumes stay on the node
until you release them. If a move fails, the member keeps running on this node. Fix the cause
and run the command again. To cancel the drain and its current move, run supctl node uncordon.

The drain is complete when the node's keeper reports that all members have stopped. At that
point, supctl node list shows the node as Drained. The drain stays in effect across leader
changes and node restarts, until you run supctl node uncordon.

You cannot scale down a set while one of its members is drained, unless you accept that member
as lost:
supctl scale NAME --replicas N --accept-unhealthy MEMBER

A drain cannot finish if it would keep more members of a set stopped than the set's budget
(maxUnavailable) allows, or if --move is given and a member cannot be moved. With --wait or
--move, such a drain is refused and nothing is stopped, unless you pass --allow-partial.
Otherwise, the command prints a warning.

Exit status: 0 accepted (with --wait, drained), 1 a move failed (with --wait), 3 not found,
4 the drain cannot finish, 5 no leader, 6 timed out (the drain continues).`,
		Example: `  supctl node drain node-3 --wait --reason 'disk replacement'
  supctl node uncordon node-3
  supctl node drain node-3 --move --wait`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	w.add(cmd, "all members on the node have stopped or moved")
	cmd.Flags().Lookup("timeout").Usage += ". With --move, the default is 24h"
	var f moveFlags
	move := cmd.Flags().Bool("move", false, "move members with volumes to other nodes, together with their data")
	f.addLimits(cmd, true)
	a.confirmFlag(cmd)
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "with --move, check and list the moves without changing anything")
	allowPartial := cmd.Flags().Bool("allow-partial", false, "start the drain even if it cannot finish")
	acceptAlwaysOn(cmd, "ignore-daemonsets", "delete-emptydir-data")
	cmd.RunE = a.doWithWait(w, func(cmd *cobra.Command, args []string) error {
		limits, err := f.drainLimits(cmd, *move, w)
		if err != nil {
			return err
		}
		return a.onNamed(nodeKind, args[0], func(c *client.Client, name string) error {
			if *move {
				return a.drainMove(cmd.Context(), c, name, limits, *w, f.dryRun, *allowPartial)
			}
			return a.drain(cmd.Context(), c, name, *w, *allowPartial)
		})
	})
	return cmd
}

// checkDrain refuses a new drain that could never finish.
func checkDrain(ctx context.Context, c *client.Client, name string) error {
	plan, err := c.PlanAction(ctx, client.Nodes, "", name, client.Action{Verb: client.ActionDrain})
	switch {
	case spec.CodeOf(err) == spec.CodeNotFound: // the drain reports an unknown node, and an older supd has no such plans
		return nil
	case err != nil || len(plan.Obstacles) == 0 || plan.Result == client.Unchanged:
		return err
	}
	return spec.Errorf(spec.CodeRefused, "the drain of node %s cannot finish, so nothing was stopped. "+
		"To stop as many members as the budgets allow, pass --allow-partial. Details: %s",
		name, strings.Join(plan.Obstacles, "\n"))
}

func (a *app) drain(ctx context.Context, c *client.Client, name string, w waitFlags, allowPartial bool) error {
	if w.wait && !allowPartial {
		if err := checkDrain(ctx, c, name); err != nil {
			return err
		}
	}

	res, err := c.Drain(ctx, name, a.writeOptions())
	if err != nil {
		return err
	}
	a.warnings(res)
	a.printf("node/%s %s\n", name, byResult(res, "is cordoned and being drained", "is already being drained"))
	if !w.wait {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	if err := a.follow(ctx, c, follower{
		kind: nodeKind, name: name, what: "drained", minIndex: res.Index, timeout: w.timeout,
		judge: decodeJudge("node", name, judgeDrained), progress: a.progress(),
	}); err != nil {
		return err
	}
	a.printf("node/%s drained\n", name)
	return nil
}

// judgeDrained reports the progress of a drain, and fails if the drain was canceled.
func judgeDrained(n *spec.Node) (verdict, error) {
	if !n.Spec.Draining {
		return verdict{}, spec.Errorf(spec.CodeRefused, "the drain of node %s was cancelled because the node was uncordoned", n.Metadata.Name)
	}
	if n.Status.Drained {
		return verdict{done: true}, nil
	}
	waits := n.Status.DrainWaits
	if len(waits) == 0 {
		return verdict{note: "stopping members"}, nil
	}
	return verdict{note: human.Count(len(waits), "member") + " left", detail: waits[0].Sentence()}, nil
}

// warnings prints the server's warnings about a write.
func (a *app) warnings(res client.Written) {
	for _, w := range res.Warnings {
		a.notef("warning: %s", w)
	}
	a.printRisks(res.Risks)
}
