package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

const (
	// restoreTimeout is long enough for any database, because a restore reports its own failure.
	restoreTimeout = 7 * 24 * time.Hour
	// archiveFirstTimeout covers a check that is running, and the one that follows it.
	archiveFirstTimeout = 5 * time.Minute
	// clockTolerance is how far the clocks of the cluster may be ahead of this host's.
	clockTolerance = time.Minute
)

// restoreFlags are the flags of supctl restore.
type restoreFlags struct {
	waitFlags

	as, time, lineage string
	confirm           string
	files             []string
	dryRun, abandon   bool
}

func (a *app) archiveRestoreCommand() *cobra.Command {
	f := restoreFlags{waitFlags: waitFlags{timeout: restoreTimeout}}
	cmd := &cobra.Command{
		Use:   "restore SET [--as NEW]",
		Short: "Restore a database from its archive",
		Long: `Create the set NEW, and fill it from the archive of SET. The original keeps running. If the
time has not been archived yet, the command first runs the archive's check.

The copy has the original's definition, with its settings and logins. It has one member, a port
that supd picks, and no archive, service, labels, init steps, hooks, probes or other processes.
It runs no subscriptions, replication or scheduled events. A writable host directory becomes a
volume. Deleting the copy moves its volumes to the trash.

With -f, the command reads the definition of SET from a file, so the set need not exist. With
-f and without --as, it applies the file, and restores SET under its own name. Use that after
the loss of all hosts. It skips any other new set with an archive, which needs its own restore.

A set without a database does not start while its archive has backups, or cannot be read. To
fill such a set, run the command without --as. To let it start empty, add --abandon.

With --confirm SET and without --as, the restore replaces the data of a stopped or deleted set.
The previous volumes are kept until you release them. Try the time with a copy first.

An unfinished restore survives an apply, and the deletion of its set. To correct or repeat it,
run the command again. Only --abandon lets the set start empty.

To restore a volume snapshot, see supctl volume restore.

Exit status: 0 accepted, 1 the restore failed or restored nothing (with --wait), 2 invalid
arguments, 3 not found, 4 refused or the set has data, 5 no leader, 6 timed out (the restore
continues).`,
		Example: `  supctl restore pg --as copy --time '2026-03-01 14:05:00 UTC' --wait
  supctl restore pg --as copy --dry-run
  supctl restore pg --wait
  supctl restore pg -f postgres.hcl --wait
  supctl restore pg --time 2026-03-01T14:05:00Z --confirm pg --wait`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().StringVar(&f.as, "as", "", "name of the `NEW` set")
	cmd.Flags().StringVar(&f.time, "time", "", "`TIME` to restore to, with its zone (default: the end of the archive)")
	cmd.Flags().StringVar(&f.lineage, "lineage", "", "`ID` of the history to restore, if several could be meant")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "print the definition of the new set without changing anything")
	cmd.Flags().StringVar(&f.confirm, "confirm", "", "name of the `SET`, to confirm that its data is replaced or its restore abandoned")
	cmd.Flags().BoolVar(&f.abandon, "abandon", false, "do without a restore, so that the set starts empty if it has no data")
	a.filesFlag(cmd, &f.files)
	f.add(cmd, "the restored set is ready")
	cmd.RunE = a.doWithWait(&f.waitFlags, func(cmd *cobra.Command, args []string) error {
		if err := f.validate(cmd, a.now()); err != nil {
			return err
		}
		return a.onNamed(setKind, args[0], func(c *client.Client, set string) error {
			if f.abandon {
				return a.abandonRestore(cmd.Context(), c, set, f)
			}
			return a.restoreArchive(cmd.Context(), c, set, f)
		})
	})
	return cmd
}

func (f *restoreFlags) validate(cmd *cobra.Command, now time.Time) error {
	switch {
	case f.abandon && (f.as != "" || f.time != "" || f.lineage != "" || f.dryRun):
		return usagef("--abandon cannot be combined with --as, --time, --lineage or --dry-run")
	case f.as != "" && f.confirm != "":
		return usagef("--confirm cannot be combined with --as, because a copy never replaces data")
	case f.dryRun && f.wait:
		return usagef("--dry-run cannot be combined with --wait")
	case !cmd.Flags().Changed("time"):
		return nil
	}

	target, err := spec.ParseTime(f.time)
	if err != nil {
		return usagef("invalid value for --time: %v", err)
	}
	if target.After(now.Add(clockTolerance)) {
		return usagef("the time %s is in the future. Check its zone, or omit --time to restore everything", timeWord(&target))
	}
	return nil
}

func (a *app) restoreArchive(ctx context.Context, c *client.Client, set string, f restoreFlags) error {
	defs, index, err := a.originalDefinition(ctx, c, set, f.files)
	if err != nil {
		return err
	}
	original, _ := defs[index].Object.(*spec.StatefulSet)
	restore, err := f.restoreOf(original)
	if err != nil {
		return err
	}

	restored := original
	if f.as == "" {
		restored.Spec.Restore = restore
	} else {
		var notes []string
		if restored, notes, err = copyOf(original, f.as, restore); err != nil {
			return err
		}
		for _, note := range notes {
			a.notef("%s", note)
		}
		defs = []definition.Definition{{Object: restored, File: "the copy " + f.as}}
	}
	if f.dryRun {
		return a.printDefinition(restored)
	}

	if err := a.checkRestoreTarget(ctx, c, restored, f); err != nil {
		return err
	}
	if f.as != "" && len(f.files) == 0 {
		if err := a.archiveFirst(ctx, c, original, restore); err != nil {
			return err
		}
	}
	return a.applyRestore(ctx, c, defs, restored, f)
}

// restoreOf returns the restore block that the flags ask for.
func (f *restoreFlags) restoreOf(original *spec.StatefulSet) (*spec.RestoreSpec, error) {
	name, archive := original.Metadata.Name, original.Spec.Archive
	intoStoredSet := f.as == "" && len(f.files) == 0

	switch {
	case f.confirm != "" && f.confirm != name:
		return nil, usagef("--confirm must be the name of the set, %s", name)
	case intoStoredSet && (isUnfilled(original) || (f.confirm != "" && archive == nil && original.Spec.Restore != nil)):
		corrected := *original.Spec.Restore
		corrected.Time, corrected.Lineage = f.time, f.lineage
		return &corrected, nil
	case intoStoredSet && f.confirm == "" && !awaitsRestore(original):
		return nil, usagef("statefulset %s has no unfinished restore. Specify the name of a copy with --as NEW. "+
			"To replace the set's own data instead, stop it and add --confirm %[1]s", name)
	case archive == nil:
		return nil, usagef("statefulset %s has no archive block, so supctl does not know its repository", name)
	}
	return &spec.RestoreSpec{From: archive.To, Secret: archive.Secret, Set: name, Time: f.time, Lineage: f.lineage}, nil
}

// isUnfilled reports whether a stored set is waiting for the data of a restore.
func isUnfilled(s *spec.StatefulSet) bool {
	return s.Spec.Restore != nil && s.Status != nil && !s.Status.Formed && (s.Status.Restore == nil || s.Status.Restore.CompletedAt == nil)
}

// awaitsRestore reports whether a stored set has no database, and does not start beside its archive.
func awaitsRestore(s *spec.StatefulSet) bool {
	return s.Status != nil && s.Status.Restore != nil && s.Status.Restore.Awaited
}

func (a *app) abandonRestore(ctx context.Context, c *client.Client, set string, f restoreFlags) error {
	defs, index, err := a.originalDefinition(ctx, c, set, f.files)
	if err != nil {
		return err
	}
	if f.confirm == "" {
		a.notef("Without a restore, %s starts with an empty database unless it has data. Its members restart.", set)
		if f.confirm, err = a.typeName("abandon the restore of statefulset "+set, "set", set); err != nil {
			return err
		}
	}
	if f.confirm != set {
		return usagef("the confirmation must be the name of the set, %s", set)
	}

	s, _ := defs[index].Object.(*spec.StatefulSet)
	s.Spec.Restore = nil
	done, err := a.sendRestore(ctx, c, defs, s, spec.AbandonRestore)
	if err != nil || !f.wait {
		return err
	}
	return a.followApplied(ctx, c, done, f.timeout)
}

// originalDefinition returns the definitions in the files, or else the stored set, and the position of the set among them.
func (a *app) originalDefinition(ctx context.Context, c *client.Client, set string, files []string) ([]definition.Definition, int, error) {
	if len(files) == 0 {
		stored, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, a.namespace, set, client.ReadOptions{})
		if spec.CodeOf(err) == spec.CodeNotFound {
			err = spec.Errorf(spec.CodeNotFound, "statefulset %s does not exist. To restore its archive, pass its definition with -f FILE", set)
		}
		return []definition.Definition{{Object: stored, File: "statefulset " + set}}, 0, err
	}

	a.withSecrets = true
	defs, err := a.load(files)
	if err != nil {
		return nil, 0, err
	}
	index := slices.IndexFunc(defs, func(d definition.Definition) bool {
		s, isSet := d.Object.(*spec.StatefulSet)
		return isSet && s.Metadata.Name == set
	})
	if index < 0 {
		return nil, 0, usagef("the files do not define statefulset %s", set)
	}
	return defs, index, nil
}

func (a *app) printDefinition(s *spec.StatefulSet) error {
	text, err := definition.EncodeHCL(s)
	if err != nil {
		return spec.Errorf(spec.CodeInternal, "cannot encode the definition: %v", err)
	}
	a.printData(string(text))
	return a.written()
}

// checkRestoreTarget refuses to restore into an existing set, unless that set lacks its data or the user has confirmed its replacement.
func (a *app) checkRestoreTarget(ctx context.Context, c *client.Client, restored *spec.StatefulSet, f restoreFlags) error {
	meta, restore := restored.Metadata, restored.Spec.Restore
	stored, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, meta.Namespace, meta.Name, client.ReadOptions{})
	if spec.CodeOf(err) == spec.CodeNotFound {
		a.createOnly = f.as != ""
		return nil
	} else if err != nil {
		return err
	}

	isUnfilledCopy := isUnfilled(stored) && stored.Spec.Archive == nil && stored.Spec.Restore.Set == restore.Set
	switch {
	case f.as != "" && !isUnfilledCopy:
		return spec.Errorf(spec.CodeRefused, "statefulset %s already exists. Delete it, or choose another name with --as", meta.Name)
	case !isUnfilled(stored) && !awaitsRestore(stored) && f.confirm == "":
		return spec.Errorf(spec.CodeRefused, "statefulset %s already exists, and has no unfinished restore. Choose another name with --as. "+
			"To replace its data instead, stop it and add --confirm %[1]s", meta.Name)
	case isUnfilled(stored) && stored.Spec.Restore.Time != "" && restore.Time == "":
		a.notef("warning: without --time, the restore now continues to the end of the archive instead of %s", stored.Spec.Restore.Time)
	}
	return nil
}

// archiveFirst runs the archive's check unless the window already reaches the target. A failure is only a warning, because
// the original may be down, and the restore itself refuses a time that the archive lacks.
func (a *app) archiveFirst(ctx context.Context, c *client.Client, original *spec.StatefulSet, restore *spec.RestoreSpec) error {
	status := cmp.Or(original.Status, &spec.StatefulSetStatus{}).Archive
	if status == nil || (restore.Lineage != "" && restore.Lineage != status.Lineage) {
		return nil
	}
	if restore.Time != "" && status.Window != nil && restore.Target().Before(status.Window.Until) {
		return nil
	}

	check := client.BackupRequest{Name: spec.ArchiveCheck}
	err := a.backup(ctx, c, original.Metadata.Name, check, waitFlags{wait: true, timeout: archiveFirstTimeout})
	if err != nil && ctx.Err() == nil {
		a.notef("warning: the archive may lack the latest changes: %v", err)
		return nil
	}
	return err
}
