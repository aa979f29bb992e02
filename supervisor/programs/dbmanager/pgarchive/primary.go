package pgarchive

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/programs/dbmanager/postgres"
	"supd/supervisor/spec"
)

// primary is the running server, and the lineage that it continues.
type primary struct {
	*lineage
	run     archive.Run
	data    string
	session *postgres.Session

	// The server has reported these fields.
	database    string
	now         time.Time
	segment     string
	timeline    catalog.History
	historyText string
}

// sqlNow is a column with the database's clock in Unix microseconds.
const sqlNow = "(extract(epoch FROM clock_timestamp()) * 1000000)::bigint AS now"

func parseMicros(text string) (time.Time, error) {
	micros, err := strconv.ParseInt(text, 10, 64)
	return time.UnixMicro(micros).UTC(), err
}

// withPrimary connects to the server and opens its lineage. It asks for a new lineage if the database does not continue that one,
// or if pgBackRest can no longer use it.
func withPrimary(ctx context.Context, call *archive.Call, work func(*primary) error) error {
	run, err := call.Run()
	if err != nil {
		return err
	}
	err = runOnPrimary(ctx, call, run, work)
	if !errors.Is(err, errLostIndex) {
		return err
	}

	call.Tell(archive.Report{Needs: archive.NeedsLineage})
	return errors.Join(err, call.TellEnded(map[string]spec.ArchiveContents{run.Lineage: {Warning: err.Error()}}))
}

func runOnPrimary(ctx context.Context, call *archive.Call, run archive.Run, work func(*primary) error) error {
	repo, err := Open(call, archive.ForArchive)
	if err != nil {
		return err
	}

	p := &primary{run: run, data: call.Env.Get("PGDATA")}
	if lock, err := postgres.ReadLockFile(p.data); err == nil && lock.SocketDir == "" {
		return errors.New("an archive requires a Unix socket. Remove the setting unix_socket_directories")
	}
	if p.lineage, err = repo.openLineage(ctx, run.Lineage); err != nil {
		return err
	}
	if p.session, err = postgres.OpenForArchive(ctx, call.Call, p.data); err != nil {
		return err
	}
	defer p.session.Close()

	position, err := p.describe(ctx)
	if err != nil {
		return err
	}
	conflict, err := manager.ReadFile(call.Path("archive-conflict"))
	if err != nil {
		return err
	}

	continues := p.database == p.record.Database && p.record.IsContinuedBy(p.timeline, position) && strings.TrimSpace(conflict) != p.id
	if p.record.Database != "" && !continues {
		return call.Ask(archive.NeedsLineage, "the database does not continue the history in lineage %s", p.id)
	}
	return work(p)
}

func (p *primary) query(ctx context.Context, statement string) (postgres.Row, error) {
	row, err := p.session.Run(ctx, statement)
	if err != nil {
		return nil, fmt.Errorf("cannot query the server: %w", err)
	}
	return row, nil
}

// describe reads the server's identity, clock and history, and returns its position.
func (p *primary) describe(ctx context.Context) (catalog.LSN, error) {
	row, err := p.query(ctx, `SELECT system_identifier, pg_walfile_name(pg_current_wal_insert_lsn()) AS segment, pg_current_wal_insert_lsn() AS position,
		pg_size_bytes(current_setting('wal_segment_size')) AS size, `+sqlNow+` FROM pg_control_system()`)
	if err != nil {
		return 0, err
	}
	p.database, p.segment = row["system_identifier"], row["segment"]
	position, positionErr := catalog.ParseLSN(row["position"])
	size, sizeErr := strconv.ParseUint(row["size"], 10, 64)
	now, nowErr := parseMicros(row["now"])
	if err := errors.Join(positionErr, sizeErr, nowErr); err != nil {
		return 0, fmt.Errorf("cannot read the server's position: %w", err)
	}
	p.now = now

	timeline := catalog.TimelineOf(p.segment)
	if p.historyText, err = manager.ReadFile(p.historyPath(timeline)); err != nil {
		return 0, err
	}
	p.timeline, err = catalog.ParseHistory(timeline, size, p.historyText)
	return position, err
}

func (p *primary) historyPath(t catalog.Timeline) string {
	return filepath.Join(p.data, "pg_wal", t.HistoryFile())
}

// storeHistory makes sure that the repository has the history file of the server's timeline.
func (p *primary) storeHistory(ctx context.Context) error {
	if p.historyText == "" {
		return nil
	}
	stored, err := p.lineage.historyText(ctx, p.timeline.Timeline)
	if (err != nil && !isDamage(err)) || string(stored) == p.historyText {
		return err
	}
	return p.push(ctx, p.data, p.historyPath(p.timeline.Timeline))
}

func (p *primary) loadCatalog(ctx context.Context) (*catalog.Postgres, []catalog.Backup, error) {
	backups, err := p.backups(ctx)
	if err != nil {
		return nil, nil, err
	}
	return catalog.NewPostgres(p.record, p.timeline, backups), backups, nil
}
