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

func (a *app) volumeCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use:     "volume",
		Aliases: []string{"vol", "volumes"},
		Short:   "List, snapshot, release and recover volumes",
		Example: "  supctl volume list\n  supctl volume release data-web-2",
	})
	cmd.AddCommand(
		a.volumeListCommand(), a.volumeDescribeCommand(), a.volumeReleaseCommand(), a.volumeUndoCommand(),
		a.volumeAdoptCommand(), a.volumeAbandonCommand(),
		a.volumeSnapshotCommand(), a.volumeSnapshotsCommand(), a.volumeRestoreCommand(),
	)
	return cmd
}

// group turns cmd into a parent command. Running it without a known subcommand is a usage error.
func group(cmd *cobra.Command) *cobra.Command {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		names := commandNames(cmd)
		available := "Available commands: " + strings.Join(names, ", ")
		if len(args) == 0 {
			return usagef("%s requires a subcommand. %s", cmd.CommandPath(), available)
		}
		return usagef("unknown command %q for %s%s. %s", args[0], cmd.CommandPath(), didYouMean(args[0], names), available)
	}
	return cmd
}

func (a *app) volumeListCommand() *cobra.Command {
	var g getFlags
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"},
		Short:       "List volumes",
		Long:        "List volumes, in the same format as supctl get volumes.\n\nExit status: 0 success, 2 usage error, 5 daemon unreachable.",
		Example:     "  supctl volume list\n  supctl volume list -A -o wide",
		Args:        noArgs,
		Annotations: map[string]string{outputs: getForms},
	}
	g.add(cmd)
	cmd.RunE = a.do(func(cmd *cobra.Command, _ []string) error {
		return a.get(cmd.Context(), []target{{kind: volumeKind}}, g)
	})
	return cmd
}

func (a *app) volumeDescribeCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "describe NAME",
		Short:   "Show detailed information about a volume",
		Long:    "Show the details of a volume, in the same format as supctl describe volume.\n\nExit status: 0 success, 3 not found, 5 daemon unreachable.",
		Example: "  supctl volume describe data-web-0",
		Args:    cobra.ExactArgs(1),
		RunE: a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			return a.describe(cmd.Context(), c, volumeKind, args[0])
		}),
	}
}

func (a *app) volumeReleaseCommand() *cobra.Command {
	var now bool
	var snapshot string
	cmd := &cobra.Command{
		Use:   "release NAME... | --snapshot NAME SET",
		Short: "Move unused volumes or a snapshot to the trash, to be deleted later",
		Long: `Release a volume that no member uses. This is the only way to delete one. The directory is moved
to the trash on its node, and is deleted when its time in the trash expires. Until then, you can
restore it with supctl volume undo-release. With --snapshot, release all volumes of one snapshot
of a set.

With --now, the data is deleted immediately and permanently. To confirm this, type the name of
the volume or snapshot at the prompt, or pass --confirm NAME.

Several volumes are released in the order given, and the command stops at the first refusal. To
confirm --now for all of them, pass their names to --confirm, separated by commas.

An abandoned volume that has been written to may have its member's newest data. Releasing it
also needs --confirm NAME.

Exit status: 0 accepted, 3 not found, 4 refused, 5 no leader.`,
		Example: `  supctl volume release data-web-2
  supctl volume release data-web-2 data-web-3
  supctl volume release data-web-2 --now --confirm data-web-2
  supctl volume release --snapshot before-upgrade db`,
		Args:        cobra.MinimumNArgs(1),
		Annotations: map[string]string{outputs: objectForms, writes: "yes", versioned: "yes"},
	}
	cmd.Flags().BoolVar(&now, "now", false, "delete the data immediately instead of moving it to the trash")
	cmd.Flags().StringSliceVar(&a.confirmed, "confirm", nil, "confirm --now or a risk with the name of each volume or of the snapshot, and skip the prompt")
	cmd.Flags().StringVar(&snapshot, "snapshot", "", "release the set's snapshot of this name")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if snapshot != "" {
			return a.onSnapshot(args, func(c *client.Client, set string) error {
				return a.releaseSnapshot(cmd.Context(), c, set, snapshot, now, strings.Join(a.confirmed, ","))
			})
		}
		var names []string
		for _, name := range args {
			names = xslices.AppendNew(names, volumeName(name))
		}
		if a.ifVersion != 0 && len(names) > 1 {
			return usagef("--if-version requires a single volume, but %d are specified", len(names))
		}
		err := a.withClient(func(c *client.Client) error { return a.releaseAll(cmd.Context(), c, names, now, a.confirmed) })
		if err != nil && spec.CodeOf(err) == spec.CodeNotFound {
			return fmt.Errorf("%w. To list the volumes of each member, run: %s", err, spec.WithNamespace("supctl get volumes", a.namespace))
		}
		return err
	})
	return cmd
}

// volumeName removes the kind from volume/NAME, which -o name prints. The daemon rejects any other name with a slash.
func volumeName(arg string) string {
	if name, err := volumeKind.parseName(arg); err == nil {
		return name
	}
	return arg
}

// releaseAll releases volumes in order. It looks them up and gets all confirmations first, so that a wrong name releases nothing.
func (a *app) releaseAll(ctx context.Context, c *client.Client, names []string, now bool, confirmed []string) error {
	for _, word := range confirmed {
		if !slices.Contains(names, word) {
			if len(names) == 1 {
				return wrongConfirmation("volume", names[0], "released", word)
			}
			return spec.Errorf(spec.CodeRefused, "no volume was released: the confirmation %q does not match any of the names", word)
		}
	}

	for _, name := range names {
		ask := now && !slices.Contains(confirmed, name)
		if !ask && len(names) == 1 {
			break
		}
		v, _, err := client.Get[spec.Volume](ctx, c, client.Volumes, a.namespace, name, client.ReadOptions{})
		if err == nil && ask {
			err = a.confirmRelease(v, names)
		}
		if err != nil {
			return err
		}
	}

	for i, name := range names {
		if err := a.release(ctx, c, name, now); err != nil && len(names) > 1 {
			return fmt.Errorf("stopped before releasing %s: %w", human.List(names[i:]), err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// release releases one volume. With now, the user must already have confirmed its name.
func (a *app) release(ctx context.Context, c *client.Client, name string, now bool) error {
	req := client.ReleaseRequest{Now: now}
	if now {
		req.Confirm = name
	}
	v, res, err := c.ReleaseVolume(ctx, a.namespace, name, req, a.writeOptions())
	if err != nil {
		return err
	}

	a.warningsOnce(res)
	a.noteOtherCopy(v)
	if s := v.Status.Snapshot; s != nil && s.Volumes > 1 {
		a.notef("warning: snapshot %s cannot be restored without this volume. To release the rest of it, run: %s",
			s.Name, spec.WithNamespace("supctl volume release --snapshot "+s.Name+" "+v.Spec.Set, a.namespace))
	}

	return a.printVolume(v, res, func() {
		if v.Metadata.Name == "" { // the cluster has already dropped the volume's record
			a.printf("volume/%s is released. Its node was forgotten, so the data on that host will not be deleted\n", name)
			return
		}
		if v.Metadata.Name != name {
			a.notef("warning: the name %s now belongs to an older volume of %s. The released volume is now named %s",
				name, spec.MemberName(v.Spec.Set, v.Spec.Ordinal), v.Metadata.Name)
		}
		if now || v.Status.ReleaseAt == nil {
			a.printf("volume/%s is being deleted\n", v.Metadata.Name)
			return
		}
		a.printf("volume/%s is released and will be deleted after %s. To restore it, run: %s\n",
			v.Metadata.Name, timeWord(v.Status.ReleaseAt), spec.WithNamespace("supctl volume undo-release "+v.Metadata.Name, a.namespace))
	})
}

func (a *app) printVolume(v *spec.Volume, res client.Written, printChange func()) error {
	switch {
	case a.output == "name":
		a.printf("volume/%s\n", v.Metadata.Name)
	case a.isData():
		return a.writeValue(v)
	case res.Result == client.Unchanged:
		a.printf("volume/%s unchanged\n", v.Metadata.Name)
	default:
		printChange()
	}
	return nil
}

// confirmRelease asks the user to type the name of v, which is one of all. It fails if standard input is not a terminal.
func (a *app) confirmRelease(v *spec.Volume, all []string) error {
	name := v.Metadata.Name
	a.noteOtherCopy(v)
	if !a.canAsk() {
		return needsConfirmation("permanently delete volume "+name, strings.Join(all, ","))
	}
	a.notef("The data of volume %s (%s on node %s) will be permanently deleted.", name, dash(v.Status.Path), v.Spec.Node)
	typed, err := a.ask("Type the name of the volume to confirm: ")
	if err == nil && typed != name {
		err = wrongConfirmation("volume", name, "released", typed)
	}
	return err
}

func (a *app) volumeAdoptCommand() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "adopt NAME...",
		Short: "Switch a member to a Found, Abandoned or older Retained volume",
		Long: `Make a member use an existing directory. You can adopt volumes in three states:

  Found      The directory exists on a node, but the cluster had no record of it. This happens
             when you build a new cluster on hosts that have data from an earlier one, and
             when you import a directory with supd import.
  Abandoned  The volume was abandoned, but its data still exists. A volume also enters this state
             when a recovery from an old snapshot leaves two directories for one member.
  Retained   The volume was restored from the trash after its member had received a newer one.

You can also adopt the volume of a stopped member after you have moved its disk to another node.

To see when a volume was last used, run: supctl explain volume/NAME

The member that the volume is named after starts on the volume's node and uses that directory.
If the member is running, it is stopped first. Its previous directory is kept, and you can adopt
that one again later. If a member's volumes were abandoned together, they are adopted together.
An adoption is refused if it would leave a member with volumes on two nodes.

While a directory is waiting to be adopted, its member waits instead of starting with an empty
directory. To start the member without that data, run: supctl volume abandon NAME

Exit status: 0 accepted, 3 not found, 4 refused, 5 no leader.`,
		Example:     "  supctl volume adopt data-web-0.1a2b3c4d --dry-run\n  supctl volume adopt data-web-0.1a2b3c4d",
		Args:        cobra.MinimumNArgs(1),
		Annotations: map[string]string{outputs: objectForms, writes: "yes"},
		RunE: a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
			for _, name := range args {
				if err := a.adopt(cmd.Context(), c, volumeName(name), dryRun); err != nil {
					return err
				}
			}
			return nil
		}),
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check each adoption and show its warnings without changing anything")
	return cmd
}

// adopt prints the warnings of an adoption before it requests it, because the request stops the member.
func (a *app) adopt(ctx context.Context, c *client.Client, name string, dryRun bool) error {
	if name == "" {
		return usagef("the volume's name is empty. To see which volumes are waiting to be adopted, run: supctl get volumes")
	}
	v, res, err := c.AdoptVolume(ctx, a.namespace, name, a.dryRunOptions(true))
	if err != nil {
		return err
	}
	a.warningsOnce(res)

	member := spec.MemberName(v.Spec.Set, v.Spec.Ordinal)
	if dryRun {
		return a.printVolume(v, res, func() { a.printf("volume/%s would be adopted by %s (dry run)\n", name, member) })
	}

	if v, res, err = c.AdoptVolume(ctx, a.namespace, name, a.writeOptions()); err != nil {
		return err
	}
	a.warningsOnce(res)
	return a.printVolume(v, res, func() {
		a.printf("volume/%s is adopted by %s. If the member is running with another directory, it will be stopped first\n", name, member)
	})
}

func (a *app) volumeUndoCommand() *cobra.Command {
	var snapshot string
	cmd := &cobra.Command{
		Use:   "undo-release NAME... | --snapshot NAME SET",
		Short: "Restore released volumes from the trash",
		Long: `Restore a volume that is still in the trash. This works for volumes that you released with
supctl volume release, and for those that a scale-down or deletion moved to the trash because
of volumeRetention.

A volume that was Retained or in use becomes Retained. Its member uses it again when that member
comes back, for example after a scale-up. If the member has a newer volume, the restored one is
named NAME.UID8 (UID8 is the first 8 characters of its UID). To switch the member to it, use
supctl volume adopt.

With --snapshot, bring back all volumes of a released snapshot. The set's members are not affected.

Exit status: 0 accepted, 3 not found, 4 refused (too late to restore), 5 no leader.`,
		Example: `  supctl volume undo-release data-web-2
  supctl volume undo-release data-web-2.1c858d39 && supctl volume adopt data-web-2.1c858d39`,
		Args:        cobra.MinimumNArgs(1),
		Annotations: map[string]string{outputs: objectForms, writes: "yes"},
	}
	cmd.Flags().StringVar(&snapshot, "snapshot", "", "undo the release of the set's snapshot of this name")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if snapshot != "" {
			return a.onSnapshot(args, func(c *client.Client, set string) error {
				return a.undoSnapshotRelease(cmd.Context(), c, set, snapshot)
			})
		}
		return a.withClient(func(c *client.Client) error { return a.undoReleases(cmd.Context(), c, args) })
	})
	return cmd
}

func (a *app) undoReleases(ctx context.Context, c *client.Client, names []string) error {
	for _, name := range names {
		v, res, err := c.UndoRelease(ctx, a.namespace, volumeName(name), a.writeOptions())
		if err != nil {
			return err
		}
		if err := a.printVolume(v, res, func() { a.printReturn(v) }); err != nil {
			return err
		}
	}
	return nil
}

// printReturn reports that a volume is being restored, and when its member will use it.
func (a *app) printReturn(v *spec.Volume) {
	a.printf("volume/%s is being restored from the trash\n", v.Metadata.Name)
	if strings.Contains(v.Metadata.Name, ".") && v.Status.Snapshot == nil {
		a.printf("%s does not use this volume. To switch to it, and keep the member's current volume on disk, run: %s\n",
			spec.MemberName(v.Spec.Set, v.Spec.Ordinal), spec.WithNamespace("supctl volume adopt "+v.Metadata.Name, a.namespace))
	}
}
