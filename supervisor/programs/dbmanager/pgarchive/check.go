package pgarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/retry"
)

const (
	pushTimeout = 30 * time.Second
	// optionalTime is how long a check starts further tasks. supd ends it after two minutes.
	optionalTime = 30 * time.Second
	// sizesFile is in each directory of WAL files. It has their sizes when a check first saw them.
	sizesFile = "supd-sizes"
)

// Check is the command that extends the recoverable window to the present, and examines a part of the archive.
func Check(ctx context.Context, call *archive.Call) error {
	return withPrimary(ctx, call, func(p *primary) error { return p.check(ctx) })
}

func (p *primary) check(ctx context.Context) error {
	noBackup := func() error {
		return p.call.Ask(archive.NeedsBase, "node %s finds no base backup in lineage %s. The backups were deleted, or a directory is not shared by all nodes",
			p.call.Node(), p.id)
	}
	if p.record.Database == "" {
		return noBackup()
	}

	unlock, err := tryExpiryLock(p.call)
	if err != nil {
		return err
	}
	effort := catalog.OnlyNew
	if unlock != nil {
		defer unlock()
		effort = catalog.Routine
		if p.run.Requested {
			effort = catalog.Everything
		}
	}

	c, backups, err := p.loadCatalog(ctx)
	if err != nil {
		return err
	}
	if len(backups) == 0 {
		return noBackup()
	}
	observed, err := p.commitMark(ctx, backups[len(backups)-1].Time)
	if err != nil {
		return err
	}
	if err := p.awaitPush(ctx, observed.Segment); err != nil {
		return err
	}
	if err := p.storeHistory(ctx); err != nil {
		return err
	}

	c.Observe(observed)
	c.Condemn(p.run.Damaged)
	if err := p.examine(ctx, c, backups, effort, time.Now().Add(optionalTime)); err != nil {
		return err
	}
	if err := p.storeRecord(ctx, c.Record()); err != nil {
		return err
	}
	return p.report(ctx, c.Assess())
}

func (p *primary) report(ctx context.Context, result catalog.Assessment) error {
	own := archive.Checked{Contents: result.Contents, Report: archive.Report{Window: result.Window, Gaps: result.Gaps}}
	if result.NeedsBase {
		own.Report.Needs = archive.NeedsBase
	}
	if err := p.call.FinishCheck(ctx, p.Repository, p.run, own); err != nil || result.Problem == "" {
		return err
	}
	return errors.New(result.Problem)
}

// commitMark commits a transaction, which shows a restore where the time of the check is in the WAL, and completes the
// WAL file. It first waits for the time of the newest backup, which is rounded up.
func (p *primary) commitMark(ctx context.Context, newest time.Time) (c catalog.Check, err error) {
	if early := newest.Sub(p.now); early > 0 && early <= 2*time.Second {
		retry.Pause(ctx, early)
	}

	mark, err := p.query(ctx, "SELECT pg_current_wal_insert_lsn() AS position, "+sqlNow+", current_setting('shared_preload_libraries') AS libraries, txid_current()")
	if err != nil {
		return c, err
	}
	file, err := p.query(ctx, "SELECT pg_walfile_name(pg_switch_wal()) AS name")
	if err != nil {
		return c, err
	}
	confirmed, err := p.query(ctx, `SELECT CASE WHEN current_setting('synchronous_standby_names') = '' THEN pg_current_wal_flush_lsn()
		ELSE coalesce(max(flush_lsn), '0/0') END AS position FROM pg_stat_replication WHERE sync_state <> 'async'`)
	if err != nil {
		return c, err
	}

	var positionErr, timeErr, confirmedErr error
	c = catalog.Check{Segment: file["name"], Libraries: mark["libraries"]}
	c.Position, positionErr = catalog.ParseLSN(mark["position"])
	c.Time, timeErr = parseMicros(mark["now"])
	c.Confirmed, confirmedErr = catalog.ParseLSN(confirmed["position"])
	return c, errors.Join(positionErr, timeErr, confirmedErr)
}

// awaitPush waits until the server has archived a WAL file, and with it all earlier ones.
func (p *primary) awaitPush(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	statuses := filepath.Join(p.data, "pg_wal", "archive_status")
	for attempt := 0; manager.Exists(filepath.Join(statuses, name+".ready")); attempt++ {
		if retry.Pause(ctx, retry.Backoff(attempt+1, 10*time.Millisecond, 200*time.Millisecond)) {
			continue
		}

		waiting, globErr := filepath.Glob(filepath.Join(statuses, "*.ready"))
		cause, readErr := manager.ReadFile(p.call.Path("archive-error"))
		backlog := fmt.Errorf("%d WAL files are waiting to be archived: %s", len(waiting),
			cmp.Or(strings.TrimSpace(cause), "the repository is slower than the database"))
		return errors.Join(backlog, globErr, readErr)
	}
	return nil
}

// examine does the catalog's tasks, and the optional ones until the deadline, unless that is zero.
// A damaged backup adds tasks for those that share its files.
func (l *lineage) examine(ctx context.Context, c *catalog.Postgres, backups []catalog.Backup, effort catalog.Effort, deadline time.Time) error {
	for _, effort := range []catalog.Effort{effort, catalog.OnlyNew} {
		required, optional := c.Tasks(effort)
		for i, task := range append(required, optional...) {
			if i > len(required) && !deadline.IsZero() && time.Now().After(deadline) {
				return nil
			}

			var err error
			if task.Backup.Label != "" {
				err = l.examineBackup(ctx, c, task.Backup, backups)
			} else {
				err = l.examineDirectory(ctx, c, task.Directory)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *lineage) examineBackup(ctx context.Context, c *catalog.Postgres, b catalog.Backup, all []catalog.Backup) error {
	listed, err := l.listBackup(ctx, b, all)
	if err != nil || c.IsUnchanged(b, listed) {
		return err
	}
	_, problem, err := l.inspect(ctx, b, listed)
	if err == nil {
		c.JudgeBackup(b, listed, problem)
	}
	return err
}

func (l *lineage) examineDirectory(ctx context.Context, c *catalog.Postgres, d catalog.Directory) error {
	listed, err := l.listWAL(ctx, d.Name)
	if err != nil {
		return err
	}
	path := l.id + "/" + l.walDir() + "/" + d.Name + "/" + sizesFile
	var text []byte
	if listed[sizesFile] > 0 {
		if text, err = l.get(ctx, request{}, path); err != nil {
			return err
		}
	}

	known := catalog.ParseWALSizes(string(text))
	updated := c.JudgeDirectory(d, catalog.WALIn(listed), known)
	if l.readOnly || maps.Equal(updated, known) {
		return nil
	}
	return l.put(ctx, path, updated.Format())
}
