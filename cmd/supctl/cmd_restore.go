package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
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
	files             []string
	dryRun            bool
}

func (a *app) archiveRestoreCommand() *cobra.Command {
	f := restoreFlags{waitFlags: waitFlags{timeout: restoreTimeout}}
	cmd := &cobra.Command{
		Use:   "restore SET --as NEW",
		Short: "Restore a database from its archive into a new set",
		Long: `Create the set NEW, and fill it from the archive of SET. The original keeps running. If the
time has not been archived yet, the command first runs the archive's check.

The copy has the original's definition, with its settings and logins. It has one member, a port
that supd picks, and no archive, service, labels, init steps, hooks, probes or other processes.
It runs no subscriptions, replication or scheduled events. A writable host directory becomes a
volume. Deleting the copy moves its volumes to the trash.

With -f, the command reads the definition of SET from a file, so the set need not exist. With
-f and without --as, it applies the whole file, and restores SET under its own name. Use that
after the loss of all hosts.

To restore a volume snapshot, see supctl volume restore.

Exit status: 0 accepted, 1 the restore failed (with --wait), 2 invalid arguments, 3 not found,
4 refused or the new set exists, 5 no leader, 6 timed out (the restore continues).`,
		Example: `  supctl restore pg --as copy --time '2026-03-01 14:05:00 UTC' --wait
  supctl restore pg --as copy --dry-run
  supctl restore pg -f postgres.hcl --wait`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().StringVar(&f.as, "as", "", "name of the `NEW` set")
	cmd.Flags().StringVar(&f.time, "time", "", "`TIME` to restore to, with its zone (default: the end of the archive)")
	cmd.Flags().StringVar(&f.lineage, "lineage", "", "`ID` of the history to restore, if several could be meant")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "print the definition of the new set without changing anything")
	a.filesFlag(cmd, &f.files)
	f.add(cmd, "the restored set is ready")
	cmd.RunE = a.doWithWait(&f.waitFlags, func(cmd *cobra.Command, args []string) error {
		if err := f.validate(cmd, a.now()); err != nil {
			return err
		}
		return a.onNamed(setKind, args[0], func(c *client.Client, set string) error { return a.restoreArchive(cmd.Context(), c, set, f) })
	})
	return cmd
}

func (f *restoreFlags) validate(cmd *cobra.Command, now time.Time) error {
	switch {
	case f.as == "" && len(f.files) == 0:
		return usagef("a restore fills a new set: specify its name with --as NEW, or the definition of a lost set with -f FILE")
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
	archive := original.Spec.Archive
	if archive == nil {
		return usagef("statefulset %s has no archive block, so supctl does not know its repository", set)
	}

	restore := &spec.RestoreSpec{From: archive.To, Secret: archive.Secret, Set: set, Time: f.time, Lineage: f.lineage}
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
		defs, a.createOnly = []definition.Definition{{Object: restored, File: "the copy " + f.as}}, true
	}
	if f.dryRun {
		return a.printDefinition(restored)
	}

	if err := refuseExistingSet(ctx, c, restored.Metadata); err != nil {
		return err
	}
	if len(f.files) == 0 {
		if err := a.archiveFirst(ctx, c, original, restore); err != nil {
			return err
		}
	}
	return a.applyRestore(ctx, c, defs, restored.Metadata.Name, f.waitFlags)
}

// originalDefinition returns the definitions in the files, or else the stored set, and the position of the set among them.
func (a *app) originalDefinition(ctx context.Context, c *client.Client, set string, files []string) ([]definition.Definition, int, error) {
	if len(files) == 0 {
		stored, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, a.namespace, set, client.ReadOptions{})
		if spec.CodeOf(err) == spec.CodeNotFound {
			err = spec.Errorf(spec.CodeNotFound, "statefulset %s does not exist. To restore its archive, pass its definition with -f FILE", set)
		}
		return []definition.Definition{{Object: stored}}, 0, err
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

func refuseExistingSet(ctx context.Context, c *client.Client, meta spec.Meta) error {
	_, _, err := c.GetRaw(ctx, client.StatefulSets, meta.Namespace, meta.Name, client.ReadOptions{})
	switch {
	case err == nil:
		return spec.Errorf(spec.CodeRefused, "statefulset %s already exists, and a restore fills only a new set. Choose another name with --as", meta.Name)
	case spec.CodeOf(err) == spec.CodeNotFound:
		return nil
	}
	return err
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

// applyRestore applies the definitions, of which the named set has the restore block.
func (a *app) applyRestore(ctx context.Context, c *client.Client, defs []definition.Definition, name string, w waitFlags) error {
	done, err := a.send(ctx, c, defs, sendWrite)
	for _, one := range done {
		a.printf("%s/%s %s\n", one.word, one.meta.Name, one.result.Result)
	}
	index := slices.IndexFunc(done, func(one applied) bool { return one.set != nil && one.meta.Name == name })
	if err != nil || !w.wait || index < 0 {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	var last *spec.StatefulSet
	err = a.followWrite(ctx, c, done[index].set, done[index].result, w.timeout, func(now *spec.StatefulSet) (verdict, error) {
		last = now
		return restoreVerdict(now)
	})
	if err == nil {
		a.printf("%s\n", restoreOutcome(last))
	}
	return err
}

// restoreVerdict follows a new set until it is ready. It does not wait for the retries of a first member that has failed.
func restoreVerdict(s *spec.StatefulSet) (verdict, error) {
	v := setReady(s, s.Metadata.Generation)
	st := s.Status
	if st == nil || v.done {
		return v, nil
	}

	if failure := st.Failure; failure != nil && st.ReadyReplicas == 0 {
		remove := spec.WithNamespace("supctl delete sts "+s.Metadata.Name, s.Metadata.Namespace)
		cause := failure.Message
		if strings.HasPrefix(cause, spec.NotEnoughSpace) {
			cause += ". To see how to make room, run: " + spec.WithNamespace("supctl status", s.Metadata.Namespace)
		}
		return verdict{}, errors.New("the restore into " + failure.Member + " failed: " + cause + ". supd retries it until you run: " + remove)
	}
	if r := st.Restore; r != nil && r.Progress != "" {
		return verdict{note: "restoring", detail: r.Progress}, nil
	}
	return v, nil
}

// restoreOutcome says where the restore of a ready set has stopped.
func restoreOutcome(s *spec.StatefulSet) string {
	if r := s.Status.Restore; r != nil && r.Result != "" {
		return fmt.Sprintf("statefulset/%s restored: %s", s.Metadata.Name, r.Result)
	}
	logs := spec.WithNamespace("supctl logs sts/"+s.Metadata.Name+" -c "+spec.InitProcess(spec.RestoreStep), s.Metadata.Namespace)
	return fmt.Sprintf("statefulset/%s is ready, but no restore has reported where it stopped. "+
		"A set that finds data in its volumes restores nothing. To check, run: %s", s.Metadata.Name, logs)
}
