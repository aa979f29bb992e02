package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) upgradeKeeperCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "upgrade-keeper NODE | --all",
		Short: "Upgrade a node's keeper without restarting members",
		Long: `Replace a node's running keeper with the supd-keeper binary that is installed on that node.
The keeper keeps its PID, and its members are not affected.

The new binary first checks that it can take over the running keeper's state. If it cannot, or
if an operation in progress cannot be handed over, nothing changes.

With --all, nodes are upgraded one at a time, and the command stops at the first failure.

Exit status: 0 success (even if the binary is unchanged), 2 usage error, 3 node not found,
4 refused (the old keeper keeps running), 5 daemon or node unreachable, 6 timed out.`,
		Example: `  supctl node upgrade-keeper node-1
  supctl node upgrade-keeper --all`,
	}
	cmd.Flags().BoolVar(&all, "all", false, "upgrade all nodes, one at a time")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if all == (len(args) == 1) || len(args) > 1 {
			return usagef("specify either one NODE or --all")
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		if !all {
			name, err := nodeKind.parseName(args[0])
			if err != nil {
				return err
			}
			return a.upgradeKeeper(cmd.Context(), c, name)
		}
		nodes, _, err := client.List[spec.Node](cmd.Context(), c, client.Nodes, client.ReadOptions{})
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if err := a.upgradeKeeper(cmd.Context(), c, n.Metadata.Name); err != nil {
				return err
			}
		}
		return nil
	})
	return cmd
}

func (a *app) upgradeKeeper(ctx context.Context, c *client.Client, node string) error {
	done, err := c.UpgradeKeeper(ctx, node)
	if err != nil {
		return err
	}
	if done.From == done.Version {
		a.printf("node/%s keeper re-executed, version unchanged: %s (pid %d, members untouched)\n", node, done.Version, done.PID)
		return nil
	}
	a.printf("node/%s keeper upgraded: %s (pid %d, members untouched)\n", node, done.Version, done.PID)
	return nil
}

// keeper describes a node's keeper.
func (d *describer) keeper(node string, s spec.NodeStatus) {
	k := s.Keeper
	if k == nil {
		d.field("Keeper", "unknown: %s", s.KeeperReason)
		return
	}
	d.field("Keeper", "%s, protocol %d, pid %d", k.Version, k.Protocol, k.PID)

	u := k.Upgrade
	switch {
	case u.OnDisk == nil:
		d.field("Keeper on disk", "unknown: %s", u.OnDiskReason)
	case u.Possible:
		d.field("Keeper on disk", "%s (%s). To upgrade, run: supctl node upgrade-keeper %s", *u.OnDisk, u.Binary, node)
	default:
		d.field("Keeper on disk", "same as the running keeper (%s)", u.Binary)
	}
	if u.Done > 0 {
		d.field("Upgraded", "%s from %s", timeWord(u.At), u.From)
	}
	if u.Refused != "" {
		d.field("Upgrade error", "%s", u.Refused)
	}

	if k.Cgroup == "" {
		d.field("Tracks members", "by process group (cgroups are unavailable, so limits are not enforced)")
		return
	}
	d.field("Tracks members", "by cgroup, under %s", k.Cgroup)
	d.field("Controllers", "%s", dash(strings.Join(k.Controllers, ",")))
}
