package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (a *app) backupCommand() *cobra.Command {
	w := waitFlags{timeout: spec.DefaultBackupTimeout.D()}
	var full bool
	cmd := &cobra.Command{
		Use:   "backup SET [NAME]",
		Short: "Run one of a set's backups now",
		Long: `Run a backup from the set's definition now, regardless of its schedule. supd chooses a healthy
member and runs the backup's command there. If the backup is already running, another run
starts after the current one. A failed run is retried with backoff.

A set with an archive also has the backups archive-base, archive-check and archive-test. The
default NAME is archive-base. To see a set's backups and their latest results, run
supctl describe sts SET.

A base backup of PostgreSQL usually has only the files that have changed since the last full
backup. With --full, it has all files.

Exit status: 0 accepted, 1 the run failed (with --wait), 3 not found, 4 refused because no
member can run the backup, 5 no leader, 6 timed out (the backup continues).`,
		Example:     "  supctl backup db nightly --wait\n  supctl backup db archive-base --full --wait",
		Args:        cobra.RangeArgs(1, 2),
		Annotations: map[string]string{writes: "yes"},
	}
	w.add(cmd, "the run has finished")
	cmd.Flags().BoolVar(&full, "full", false, "make archive-base a full backup, which depends on no earlier one")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		request := client.BackupRequest{Name: spec.ArchiveBase, Full: full}
		if len(args) == 2 {
			request.Name = args[1]
		}
		return a.onNamed(setKind, args[0], func(c *client.Client, set string) error { return a.backup(cmd.Context(), c, set, request, w) })
	})
	return cmd
}

func (a *app) backup(ctx context.Context, c *client.Client, set string, request client.BackupRequest, w waitFlags) error {
	name := request.Name
	res, err := c.RequestBackup(ctx, a.namespace, set, request, a.writeOptions())
	if err != nil {
		return tooOldTo("run backups", err)
	}
	a.warnings(res)
	a.printf("backup %s of statefulset/%s %s\n", name, set, byResult(res, "requested", "was already requested"))
	if !w.wait {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	return a.follow(ctx, c, follower{
		kind:      setKind,
		namespace: a.namespace,
		name:      set,
		what:      "backed up",
		minIndex:  res.Index,
		timeout:   w.timeout,
		progress:  a.progress(),
		subject:   setKind.word + "/" + set,
		judge:     decodeJudge("statefulset", set, func(s *spec.StatefulSet) (verdict, error) { return backedUpAfter(s, name, res.Index) }),
	})
}

// backupNames lists the backups of a set for suggestions. It lists none if the daemon does not respond within the request timeout.
func (a *app) backupNames(ctx context.Context, set string) []string {
	c, err := a.client()
	if err != nil {
		return nil
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, a.requestTimeout)
	defer cancel()

	s, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, a.namespace, set, client.ReadOptions{})
	if err != nil {
		return nil
	}
	return xslices.Map(s.Spec.Backups(), func(b spec.Backup) string { return b.Name })
}

// backedUpAfter checks the outcome of a backup's runs that started after the log entry with this index.
func backedUpAfter(s *spec.StatefulSet, name string, index uint64) (verdict, error) {
	b, ok := xslices.Find(cmp.Or(s.Status, &spec.StatefulSetStatus{}).Backups, func(b spec.BackupStatus) bool { return b.Name == name })
	later := func(run *spec.BackupRun) bool { return run != nil && run.ID > index }
	switch {
	case !ok:
		return verdict{}, spec.Errorf(spec.CodeNotFound, "statefulset %s no longer has a backup named %s", s.Metadata.Name, name)
	case later(b.LastSuccess):
		return verdict{done: true, note: "backup " + name + " succeeded on " + b.LastSuccess.Member}, nil
	case later(b.LastFailure):
		log := spec.WithNamespace(b.LastFailure.Member+" -c "+spec.BackupLog(name), s.Metadata.Namespace)
		return verdict{}, fmt.Errorf("backup %s failed on %s and will be retried: %s. To see its output, run: supctl logs %s",
			name, b.LastFailure.Member, b.LastFailure.Message, log)
	case later(b.Running):
		return verdict{note: "backup " + name + " is running on " + b.Running.Member}, nil
	case b.Running != nil:
		return verdict{note: "waiting for the earlier run on " + b.Running.Member + " to finish"}, nil
	}
	return verdict{note: "waiting for backup " + name + " to start", detail: b.Blocked}, nil
}

// backups writes the section on a set's backups, if it has any.
func (d *describer) backups(all []spec.BackupStatus) {
	if len(all) == 0 {
		return
	}
	ended := func(run *spec.BackupRun) string {
		if run == nil {
			return "-"
		}
		return age(&run.EndedAt, d.app.now()) + " ago on " + run.Member
	}

	g := grid{head: []string{"NAME", "STATE", "LAST SUCCESS", "LAST FAILURE", "FAILURES", "NEXT RUN"}}
	for _, b := range all {
		next := timeWord(b.Next)
		if b.Running != nil {
			next = "running on " + b.Running.Member + " for " + age(&b.Running.StartedAt, d.app.now())
		} else if b.Blocked != "" {
			next = "blocked" + because(b.Blocked)
		}
		g.rows = append(g.rows, []string{b.Name, b.Reason, ended(b.LastSuccess), ended(b.LastFailure), strconv.Itoa(b.Failures), next})
	}
	d.section("Backups", g)
}
