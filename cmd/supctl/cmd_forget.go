package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (a *app) nodeForgetCommand() *cobra.Command {
	var confirm string
	cmd := &cobra.Command{
		Use:   "forget NODE",
		Short: "Remove a permanently lost node from the cluster",
		Long: `Remove a node from the cluster. The node must be Lost, or cordoned and empty. By running this
command, you confirm that the host is dead or will never reconnect. The effects are:

  - Members without volumes start on other nodes immediately.
  - Members with volumes wait until you abandon each volume (supctl volume abandon).
  - Members that you accepted as lost in a scale-down (--accept-unhealthy) are removed.
  - The node cannot rejoin with its old ID. A host with an empty data directory can join under
    the same name.

You can undo this for 30 days with supctl node unforget.

Warning: power off the host first. If it is only partitioned from the cluster, its members
with onNodeLoss: Keep run alongside their replacements, and can still write data and serve
clients (split brain). This lasts until the node learns that it was forgotten. It then stops
all members immediately, marks their directories as abandoned, and starts nothing else. The
data is kept.

To confirm, type the node's name at the prompt or pass --confirm NODE.

Exit status: 0 success, 3 not found, 4 refused, 5 no leader.`,
		Example:     "  supctl node forget node-3 --confirm node-3 --reason 'hardware failure'",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().StringVar(&confirm, "confirm", "", "confirm with the node's name and skip the prompt")
	cmd.RunE = a.doOnNode(func(cmd *cobra.Command, c *client.Client, name string) error {
		return a.forgetNode(cmd.Context(), c, name, confirm)
	})
	return cmd
}

func (a *app) forgetNode(ctx context.Context, c *client.Client, name, confirm string) error {
	if confirm == "" {
		n, _, err := client.Get[spec.Node](ctx, c, client.Nodes, "", name, client.ReadOptions{})
		if err != nil {
			return err
		}
		lost, err := forgetSummary(ctx, c, name)
		if err != nil {
			return err
		}
		a.notef("Node %s is %s. Power off the host first. "+
			"If it is only partitioned, its members with onNodeLoss: Keep will run alongside their replacements (split brain).",
			name, n.Status.State)
		for _, l := range lost {
			a.notef("%s", l)
		}
		if confirm, err = a.typeName("forget node "+name, "node", name); err != nil {
			return err
		}
	}
	if confirm != name {
		return wrongConfirmation("node", name, "forgotten", confirm)
	}

	res, err := c.ForgetNode(ctx, name, client.ConfirmRequest{Confirm: confirm}, a.writeOptions())
	if err != nil {
		return err
	}
	if res.Result == client.Unchanged {
		a.printf("node/%s unchanged\n", name)
		return nil
	}
	a.printf("node/%s forgotten\n", name)
	a.printUndo(res)
	return nil
}

// forgetSummary describes what happens to a node's members and volumes when the node is forgotten.
func forgetSummary(ctx context.Context, c *client.Client, node string) (out []string, err error) {
	members, _, err := client.List[spec.Member](ctx, c, client.Members, client.ReadOptions{})
	if err != nil {
		return nil, err
	}
	volumes, _, err := client.List[spec.Volume](ctx, c, client.Volumes, client.ReadOptions{})
	if err != nil {
		return nil, err
	}

	var move, wait, kept, snapshots []string
	for _, m := range members {
		if m.Spec.Node != node {
			continue
		}
		if name := m.Metadata.Namespace + "/" + m.Metadata.Name; len(m.Spec.Volumes) == 0 {
			move = append(move, name)
		} else {
			wait = append(wait, name)
		}
	}
	for _, v := range volumes {
		if v.Spec.Node == node {
			kept = append(kept, v.Metadata.Namespace+"/"+v.Metadata.Name)
		}
		if v.Spec.Node == node && v.Status.Phase == spec.VolumeSnapshot {
			snapshots = xslices.AppendNew(snapshots, v.Status.Snapshot.Name+" of "+v.Metadata.Namespace+"/"+v.Spec.Set)
		}
	}

	for _, l := range []struct {
		names []string
		what  string
	}{
		{move, "These members will start on other nodes: "},
		{wait, "These members will stay down until you abandon their volumes, and will then start with empty volumes: "},
		{kept, "These volumes will remain on the host: "},
		{snapshots, "These snapshots can no longer be restored: "},
	} {
		if len(l.names) > 0 {
			out = append(out, l.what+strings.Join(l.names, ", "))
		}
	}
	return out, nil
}

func (a *app) nodeUnforgetCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "unforget NODE",
		Short: "Restore a forgotten node and its data",
		Long: `Add a forgotten node back to the cluster, for example if you removed it by mistake or its host
has recovered. The node keeps its labels, and is Lost until its daemon responds.

  - Members and volumes that have not been replaced belong to the node again.
  - Members that were replaced on other nodes stay there. Their old directories remain on this
    node, and you can reuse them with supctl volume adopt.

The node reconnects automatically within 30 seconds once supd is running on it. If it had
already learned that it was forgotten, it has stopped its members and marked their directories
as abandoned. Those members start again with all of their data. If the node never learned
that it was forgotten, its members keep running.

You can restore a node for 30 days, unless it left with supctl cluster leave or another host
now uses its name. If several forgotten nodes had the same name, the most recently forgotten
one is restored. To restore a different one, specify its ID.

Exit status: 0 success, 3 no such forgotten node, 4 refused, 5 no leader.`,
		Example:     "  supctl node unforget node-3",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
		RunE: a.doOnNode(func(cmd *cobra.Command, c *client.Client, name string) error {
			res, err := c.UnforgetNode(cmd.Context(), name, a.writeOptions())
			if err != nil {
				return err
			}
			if res.Result == client.Unchanged {
				a.printf("node/%s unchanged\n", name)
				return nil
			}
			a.printf("node/%s is part of the cluster again\n", name)
			a.notef("The node is Lost until its daemon responds, and then recovers automatically. Make sure that supd is running on it.")
			return nil
		}),
	}
}

func (a *app) volumeAbandonCommand() *cobra.Command {
	var confirm string
	cmd := &cobra.Command{
		Use:   "abandon NAME",
		Short: "Abandon a lost volume so that its member starts with an empty one",
		Long: `Abandon a volume whose node is Lost or forgotten. Its member then starts on another node with
an empty directory. By running this command, you confirm that the member is no longer running
on the old node. The member's other volumes on that node are abandoned too.

Before it asks for confirmation, the command shows the node on which the member will start.
If you are replacing a host, join the new host first.

You can also abandon a volume that is missing from a reachable node (VolumeMissing). Check
first that its disk is mounted. In this case, supd stops the member, so it cannot run twice.
The member then starts with an empty directory on the same node or another one. To keep it off
its current node, use supctl node cordon.

Warning: the new directory contains none of the old data. If the old node is only partitioned
and the set has onNodeLoss: Keep, two copies of the member run until the node reconnects (split
brain). The node then stops the old copy immediately.

The old directory stays on its node and is listed as Abandoned, under the name NAME.UID8 (UID8
is the first 8 characters of its UID). When the node is back, you can reuse the directory with
supctl volume adopt or delete it with supctl volume release.

To confirm, type the volume's name at the prompt or pass --confirm NAME.

Exit status: 0 success, 3 not found, 4 refused, 5 no leader.`,
		Example:     "  supctl volume abandon data-web-2 --confirm data-web-2",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{outputs: objectForms, writes: "yes", versioned: "yes"},
	}
	cmd.Flags().StringVar(&confirm, "confirm", "", "confirm with the volume's name and skip the prompt")
	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		return a.abandonVolume(cmd.Context(), c, args[0], confirm)
	})
	return cmd
}

func (a *app) abandonVolume(ctx context.Context, c *client.Client, name, confirm string) error {
	if confirm == "" {
		v, _, err := client.Get[spec.Volume](ctx, c, client.Volumes, a.namespace, name, client.ReadOptions{})
		if err != nil {
			return err
		}
		a.notef("The data of volume %s will remain on node %s (%s). Its member will start with an empty directory.", name, v.Spec.Node, dash(v.Status.Path))
		_, planned, err := c.AbandonVolume(ctx, a.namespace, name, client.ConfirmRequest{Confirm: name}, a.dryRunOptions(true))
		if err != nil {
			return err
		}
		a.warningsOnce(planned)
		if confirm, err = a.typeName("abandon volume "+name, "volume", name); err != nil {
			return err
		}
	}
	if confirm != name {
		return wrongConfirmation("volume", name, "abandoned", confirm)
	}

	v, res, err := c.AbandonVolume(ctx, a.namespace, name, client.ConfirmRequest{Confirm: confirm}, a.writeOptions())
	if err != nil {
		return err
	}
	a.warningsOnce(res)
	return a.printVolume(v, res, func() {
		a.printf("volume/%s is abandoned. If its disk still exists, its data stays on node %s as %s\n", name, v.Spec.Node, v.Metadata.Name)
	})
}

// typeName asks the user to type a name as confirmation. It fails if standard input is not a terminal.
func (a *app) typeName(what, kind, name string) (string, error) {
	if !a.canAsk() {
		return "", needsConfirmation(what, name)
	}
	return a.ask("Type the name of the " + kind + " to confirm: ")
}

// wrongConfirmation is the error for a confirmation that differs from the object's name. done is a participle: "released".
func wrongConfirmation(kind, name, done, confirm string) error {
	return spec.Errorf(spec.CodeRefused, "%s %s was not %s: the confirmation %q does not match its name", kind, name, done, confirm)
}

// needsConfirmation is the error for an action that must be confirmed with value when there is no terminal.
func needsConfirmation(action, value string) error {
	return spec.Errorf(spec.CodeRefused, "cannot %s without confirmation, and standard input is not a terminal. Pass --confirm %s", action, value)
}
