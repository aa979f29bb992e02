package pgarchive

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
)

// Base is the command that takes a base backup, and deletes what has expired.
func Base(ctx context.Context, call *archive.Call) error {
	return withPrimary(ctx, call, func(p *primary) error {
		if err := p.create(ctx); err != nil {
			return err
		}
		c, backups, err := p.loadCatalog(ctx)
		if err != nil {
			return err
		}
		full, err := p.isFullDue(ctx, c, backups)
		if err != nil {
			return err
		}
		if err := p.backUp(ctx, full, catalog.LabelZone(backups, p.now)); err != nil {
			return err
		}
		if err := p.expire(ctx); err != nil {
			return err
		}
		return call.ExpireLineages(ctx, p.Repository, p.run)
	})
}

// online returns a request for a command that connects to the server.
func (p *primary) online(args ...string) request {
	login := p.session.Login
	args = append(args, "--pg1-path="+p.data, "--pg1-socket-path="+login.SocketDir, "--pg1-port="+strconv.Itoa(login.Port), "--pg1-user="+login.User)
	return request{lineage: p.id, args: args, env: login.Env()}
}

// create prepares a new lineage.
func (p *primary) create(ctx context.Context) error {
	if p.record.Database != "" {
		return nil
	}
	if err := p.Repository.run(ctx, p.online("stanza-create")); err != nil {
		return err
	}

	p.record = catalog.PostgresRecord{
		Record:      catalog.Record{Database: p.database, Version: strconv.Itoa(p.session.Login.Version)},
		SegmentSize: p.timeline.SegmentSize,
		Segment:     p.segment, // replicas need not keep the WAL up to this file
	}
	return p.storeRecord(ctx, p.record)
}

// isFullDue examines the latest full backup too, because a differential one is useless without it.
func (p *primary) isFullDue(ctx context.Context, c *catalog.Postgres, backups []catalog.Backup) (bool, error) {
	const behind = "the clock of node %s is behind the time of the last backup"
	switch c.CompareClock(p.now) {
	case catalog.ClockIsBehind:
		return false, fmt.Errorf(behind+". Correct the clock if it is wrong", p.call.Node())
	case catalog.ClockStaysBehind:
		return false, p.call.Ask(archive.NeedsLineage, behind, p.call.Node())
	case catalog.ClockIsAhead:
	}

	if p.run.Full || p.run.Suspect || c.IsFullDue(p.now, p.run.Keep) {
		return true, nil
	}
	latest, _ := c.LatestFull()
	if err := p.examineBackup(ctx, c, latest, backups); err != nil {
		return false, err
	}
	return c.IsFullDue(p.now, p.run.Keep), nil
}

// checkpointLimit is as long as pgBackRest waits for its own checkpoint.
const checkpointLimit = 30 * time.Minute

// recordTimeline completes the first checkpoint after a promotion, which the server spreads over minutes. Until then, pg_control
// has the former timeline, and pgBackRest fails.
func (p *primary) recordTimeline(ctx context.Context) error {
	row, err := p.query(ctx, "SELECT timeline_id FROM pg_control_checkpoint()")
	if err != nil || row["timeline_id"] == strconv.FormatUint(uint64(p.timeline.Timeline), 10) {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, checkpointLimit)
	defer cancel()
	_, err = p.query(ctx, "CHECKPOINT")
	return err
}

func (p *primary) backUp(ctx context.Context, full bool, zone string) error {
	if err := p.recordTimeline(ctx); err != nil {
		return err
	}
	if err := p.storeHistory(ctx); err != nil {
		return err
	}
	kind := "diff"
	if full {
		kind = "full"
	}

	q := p.online("backup", "--type="+kind, "--start-fast", "--process-max=2", "--repo1-bundle", "--no-archive-mode-check",
		"--archive-timeout=120", "--exclude=lost+found", "--exclude=.supd-probe", "--no-expire-auto", "--repo1-retention-full=9999999",
		"--log-level-console=info")
	q.env = append(q.env, "TZ="+zone)
	q.patience, q.stdout = transferPatience, p.call.Stdout
	return p.Repository.run(ctx, q)
}

func (p *primary) expire(ctx context.Context) error {
	unlock, err := awaitExpiryLock(ctx, p.call)
	if err != nil {
		return err
	}
	defer unlock()

	if p.lineage, err = p.openLineage(ctx, p.id); err != nil { // the checks have continued during the backup
		return err
	}
	if _, err := p.describe(ctx); err != nil {
		return err
	}
	c, _, err := p.loadCatalog(ctx)
	if err != nil {
		return err
	}

	keep := fmt.Sprintf("--repo1-retention-full=%d", c.FullsToKeep(p.now, p.run.Keep))
	return p.Repository.run(ctx, request{
		lineage: p.id, args: []string{"expire", keep, "--log-level-console=info"}, ifKnown: []string{keepDamagedPages},
		patience: transferPatience, stdout: p.call.Stdout,
	})
}
