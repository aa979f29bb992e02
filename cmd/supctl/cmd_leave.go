package main

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

const (
	// deletionTimeout is how long cluster leave waits for a node to delete its last volumes.
	deletionTimeout = 2 * time.Minute
	// handoverTimeout is how long it then waits for the cluster to replace the node as a voter.
	handoverTimeout = 30 * time.Second
)

func (a *app) leaveCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "leave [NODE]",
		Short: "Permanently remove a running node from the cluster",
		Long: `Permanently remove NODE from the cluster. The default is the node that supctl connects to.
Another node takes over its vote. The departing node's record is deleted, and its daemon exits.

The node's data directory is kept, with a record that the node has left. supd does not start
with that directory again unless you provide a new join token. The host then joins as a new node.

The command is refused while the node has members or volumes, including volumes in the trash.
First drain the node with --move, and release its old volumes with --now. The command waits up to
two minutes for the node to delete them. It is also refused for the last node, or if the
remaining nodes would lose quorum. To remove a dead host, use supctl node forget instead.

Exit status: 0 success, 3 node not found, 4 refused, 5 no leader.`,
		Example: `  supctl cluster leave
  supctl cluster leave node-4`,
		Args:        cobra.MaximumNArgs(1),
		Annotations: map[string]string{writes: "yes"},
		RunE: a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			return a.leave(cmd.Context(), c, args)
		}),
	}
}

// leave removes the node that args name, or else the node that c is connected to.
func (a *app) leave(ctx context.Context, c *client.Client, args []string) (err error) {
	var name string
	if len(args) == 1 {
		if name, err = nodeKind.parseName(args[0]); err != nil {
			return err
		}
	}
	server, err := c.ServerVersion(ctx)
	if err != nil {
		return err
	}
	name = cmp.Or(name, server.Node)

	if err := a.awaitDeletions(ctx, c, name); err != nil {
		return err
	}
	if _, err := c.Leave(ctx, name, a.writeOptions()); err != nil {
		return err
	}

	if name != server.Node { // otherwise the daemon is exiting
		a.awaitHandover(ctx, c, name)
	}
	a.printf("node/%s left\n", name)
	return nil
}

// awaitDeletions waits for a node whose only volumes are being deleted. If any volume remains, the leader refuses the
// leave and says why.
func (a *app) awaitDeletions(ctx context.Context, c *client.Client, node string) error {
	volumes, _, err := client.List[spec.Volume](ctx, c, client.Volumes, client.ReadOptions{})
	if err != nil {
		return err
	}
	volumes = xslices.Filter(volumes, func(v spec.Volume) bool { return v.Spec.Node == node })
	if slices.ContainsFunc(volumes, func(v spec.Volume) bool { return !isDueForDeletion(&v, time.Now()) }) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, deletionTimeout)
	defer cancel()
	for _, v := range volumes {
		err := a.follow(ctx, c, follower{
			kind: volumeKind, namespace: v.Metadata.Namespace, name: v.Metadata.Name, what: "deleted", timeout: deletionTimeout, progress: a.progress(),
			judge: func(raw json.RawMessage) (verdict, error) { return verdict{done: raw == nil}, nil },
		})
		if err != nil && spec.CodeOf(err) == spec.CodeTimeout {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isDueForDeletion reports whether a volume is released, and has no time left in the trash.
func isDueForDeletion(v *spec.Volume, now time.Time) bool {
	return v.Status.Phase == spec.VolumeReleasing && v.Status.ReleaseAt != nil && !v.Status.ReleaseAt.After(now)
}

// awaitHandover waits until a node that has left is no longer a voter. Until then, the cluster may not survive the loss
// of another host. The node has left in any case, so a timeout is only a warning.
func (a *app) awaitHandover(ctx context.Context, c *client.Client, node string) {
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()

	isNode := func(voter string) bool { return spec.NodeName(voter) == node }
	for ctx.Err() == nil {
		// The request can fail during the election that follows the departure of a leader.
		if status, err := c.Cluster(ctx); err == nil && !slices.ContainsFunc(status.Voters, isNode) {
			return
		}
		retry.Pause(ctx, retryPause)
	}
	a.notef("warning: node %s may still be a voter. To check, run: supctl cluster status", node)
}
