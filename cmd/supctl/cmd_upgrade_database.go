package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

// upgradeFlags are the flags of upgrade-database.
type upgradeFlags struct {
	to           int
	copy, dryRun bool
	timeout      time.Duration
	outside      outsideFlag
}

func (a *app) upgradeDatabaseCommand() *cobra.Command {
	var f upgradeFlags
	cmd := &cobra.Command{
		Use:   "upgrade-database SET --to VERSION",
		Short: "Upgrade a PostgreSQL set to a new major version",
		Long: `Upgrade a set that runs the image postgres to a new major version, with pg_upgrade. Install the
new version beside the old one on every node first.

The command checks every member while the set is still serving. It then stops the set, takes a
snapshot, converts the data, and starts the set. In a set with failover, only the primary's data
is converted, and the replicas are rebuilt. Clients cannot connect while the set is stopped.
On a file system that cannot clone files, such as ext4, add --copy for the snapshot.

If the command fails or is interrupted, repeat it to continue. Until the snapshot is complete,
supctl start cancels the upgrade. After that, the way back is supctl volume restore, which loses
all writes since the upgrade.

Exit status: 0 upgraded, 1 a step failed, 2 invalid version, 3 not found, 4 refused or a check
failed, 5 no leader, 6 timed out, 130 interrupted.`,
		Example: `  supctl upgrade-database pg --to 17 --dry-run
  supctl upgrade-database pg --to 17
  supctl upgrade-database pg --to 17 --copy --reason 'end of support'`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().IntVar(&f.to, "to", 0, "the new major version, such as 17")
	cmd.Flags().BoolVar(&f.copy, "copy", false, "copy all of the data for the snapshot if the file system cannot clone files")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "run the checks and show the steps, without changing anything")
	cmd.Flags().Var(durationValue(&f.timeout, setCopyTimeout), "timeout", "maximum time to wait for the stop, the snapshot or the start, each")
	f.outside.add(cmd)

	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if f.to <= 0 {
			return usagef("the new major version is required, for example: --to 17")
		}
		if f.timeout <= 0 {
			return usagef("--timeout must be greater than 0")
		}
		return a.onNamed(setKind, args[0], func(c *client.Client, set string) error { return a.upgradeDatabase(cmd.Context(), c, set, f) })
	})
	return cmd
}

func (a *app) upgradeDatabase(ctx context.Context, c *client.Client, name string, f upgradeFlags) error {
	u := &upgrader{app: a, client: c, flags: f, name: name}
	if err := u.readSet(ctx); err != nil {
		return err
	}
	u.process = builtin.UpgradedProcess(&u.set.Spec)
	if u.process == "" && u.set.Spec.PullsImages() {
		return spec.Errorf(spec.CodeRefused, "cannot upgrade the database of statefulset %s: with images = Pull, the command needs a set with failover, "+
			"TLS or an archive, and an image postgres that contains both major versions. Otherwise, dump the database and restore it into a new set", name)
	}
	if u.process == "" {
		return spec.Errorf(spec.CodeRefused, "cannot upgrade the database of statefulset %s: the command supports only processes with the image postgres. "+
			"For other databases, see the guide \"Upgrade a database\"", name)
	}

	if state := u.unfinished(); state != nil {
		return u.resume(ctx, state)
	}

	err := u.begin(ctx)
	checksFailed := err != nil && u.state == nil
	if checksFailed && u.readSet(ctx) == nil && u.unfinished() != nil { // another user's upgrade has stopped the members
		return u.resume(ctx, u.unfinished())
	}
	return err
}

// upgrade writes the field for the latest major upgrade of a set.
func (d *describer) upgrade(s *spec.StatefulSet, u *spec.DatabaseUpgrade) {
	switch {
	case u == nil:
	case u.Phase == spec.UpgradeFinished:
		d.field("Last upgrade", "%s, by %s: from version %d to %d", timeWord(u.FinishedAt), u.Who, u.From, u.To)
	default:
		d.field("Upgrade", "from version %d to %d, in phase %s, requested by %s. %s",
			u.From, u.To, u.Phase, u.Who, u.Advice(s.Metadata.Namespace, s.Metadata.Name))
	}
}
