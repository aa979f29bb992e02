package fullarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
)

// The number of older descriptions that one check reads. Each is read once, after which its size shows any truncation.
const (
	scheduledReads = 3
	requestedReads = 20
)

// ownLineage is the lineage that a set writes, once it is known that the server's data continues it.
type ownLineage struct {
	*lineage
	run      archive.Run
	database string
	// previous describes the newest backup. It is nil if there is none.
	previous details
}

// openOwnLineage compares the ID of the server's data with that of the lineage, unless scope is "member". Each member then
// has its own ID, and supd itself begins a lineage when the data may have been lost.
func openOwnLineage(ctx context.Context, call *archive.Call, database, scope string) (*ownLineage, error) {
	run, err := call.Run()
	if err != nil {
		return nil, err
	}
	remote, err := Open(call, archive.ForArchive)
	if err != nil {
		return nil, err
	}
	l, err := remote.loadLineage(ctx, run.Lineage)
	if err != nil {
		return nil, err
	}
	l.snapshots.NoteCorrupt(run.Damaged)

	newest, previous, err := l.newest(ctx)
	if err != nil {
		return nil, err
	}
	if newest != nil && !newest.Sealed() && remote.sealing() != "" {
		return nil, call.Ask(archive.NeedsLineage, "the secret has a passphrase now, but lineage %s is not encrypted", l.ID)
	}

	known := cmp.Or(l.Record.Database, previous["database"], database)
	if known != database && scope != "member" {
		return nil, call.Ask(archive.NeedsLineage, "the server no longer has the data that lineage %s has archived", l.ID)
	}
	return &ownLineage{lineage: l, run: run, database: known, previous: previous}, nil
}

// Check is the command that verifies the lineage, replaces its record, and reports what can be restored.
func Check(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs("DATABASE", "set|member"); err != nil {
		return err
	}
	l, err := openOwnLineage(ctx, call, call.Args[0], call.Args[1])
	if err != nil {
		return err
	}
	if err := l.readNewDescriptions(ctx); err != nil {
		return err
	}

	check := l.snapshots.Check(l.run.Keep)
	if err := l.storeRecord(ctx, check.Record); err != nil {
		return err
	}

	if saved, running := l.previous["version"], call.Env.Get("PROGRAM_SERIES"); saved != "" && running != "" && saved != running {
		check.Repair = fmt.Sprintf("only version %s can restore the newest backup, but the server now runs %s", saved, running)
	}

	own := archive.Checked{Contents: check.Contents, Report: archive.Report{Window: check.Window, Gaps: check.Gaps}}
	if check.Repair != "" {
		own.Report.Needs = archive.NeedsBase
	}
	if err := call.FinishCheck(ctx, l.remote, l.run, own); err != nil || check.Repair == "" {
		return err
	}
	return errors.New(check.Repair + ". supd takes a new backup")
}

func (l *ownLineage) readNewDescriptions(ctx context.Context) error {
	reads := scheduledReads
	if l.run.Requested {
		reads = requestedReads
	}

	for _, s := range l.snapshots.Candidates(time.Time{}) {
		if reads == 0 || !s.Complete() || !s.Unread() {
			continue
		}
		if _, err := l.describe(ctx, s); err != nil {
			return err
		}
		reads--
	}
	return nil
}

func (l *ownLineage) storeRecord(ctx context.Context, record catalog.Record) error {
	if record.Until.IsZero() {
		return nil
	}
	record.Database = l.database
	text, err := record.Format()
	if err != nil {
		return fmt.Errorf("cannot write the record of lineage %s: %w", l.ID, err)
	}
	return l.remote.put(ctx, path.Join(l.ID, catalog.RecordFile), text)
}
