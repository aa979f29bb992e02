package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// The actions of this file are those of an application. No administrator helps while they last, so no old volume is released.

const (
	breakReplicas    = "run migrations that no replica can apply"
	importUnlogged   = "import without the binary log"
	fillApplications = "fill the application's pool"
	holdTableLock    = "hold a lock on a table"
)

const (
	// repairLimit is how long supd may take to rebuild the replicas of a small database.
	repairLimit = 3 * time.Minute
	// compareLimit allows for two comparisons of the tables, and their confirmation.
	compareLimit = 40 * time.Second
)

// restoresRebuildLimit brings back the limit of one rebuild, even while commits wait.
var restoresRebuildLimit = []edit{{"supervisor/core/plan/replicate.go", "p.lacksReplica(w) && p.reached(last.At.Add(delay))", "p.lacksReplica(w) && delay < 0"}}

// awaitAndWatch is await, and also checks that the status invents no outage. The set's watch looks for the opposite mistake.
func (a *adminTask) awaitAndWatch(ctx context.Context, limit time.Duration, try func() error) error {
	agreedAt := a.clock.now()
	return a.clock.await(ctx, limit, func() error {
		status, err := a.status(ctx)
		deniesWrites := err == nil && status.Replication.Writable != nil && !*status.Replication.Writable
		if now := a.clock.now(); !deniesWrites || a.books.checkWriting(now-noticeLimit) != nil {
			agreedAt = now
		} else if now-agreedAt > outageLimit {
			a.expect(outageInvented, fmt.Errorf("the writer has committed for %v, and the status is: %s", now-agreedAt, describeReplication(status.Replication)))
		}
		return try()
	})
}

// expectWritesThroughout checks that the writer still commits after nuisanceTime.
func (a *adminTask) expectWritesThroughout(ctx context.Context) {
	end := a.clock.now() + nuisanceTime
	a.expect(writesBlocked, a.awaitAndWatch(ctx, nuisanceTime+outageLimit, func() error { return a.books.checkWriting(end) }))
}

// applicationSession connects to the primary with the writer's account, which has no special privilege.
func (a *adminTask) applicationSession() (*databaseSession, error) {
	session, err := a.openSession(a.engine.client, a.primary.Spec.IP, a.engine.writerAccount, a.engine.writerPassword)
	if err == nil {
		a.closeLater(session)
	}
	return session, err
}

// onAllMembersLater schedules statements for whichever members the set has by then.
func (a *adminTask) onAllMembersLater(statements string) {
	a.later(func(ctx context.Context) error {
		members, err := a.members(ctx)
		for _, member := range members {
			err = errors.Join(err, a.on(ctx, member, statements))
		}
		return err
	})
}

// breakReplicas stops both replicas twice, so that the second repair finds old volumes. During that repair, the application swaps two
// tables, and fills the primary with waiting commits. A copy that applies the swap twice differs from the primary after the round.
func (a *adminTask) breakReplicas(ctx context.Context) error {
	session, err := a.applicationSession()
	if err != nil {
		return err
	}
	const prepare = "CREATE OR REPLACE TABLE app.price SELECT 1 AS n; CREATE OR REPLACE TABLE app.next_price SELECT 2 AS n;"
	if _, err := session.run(ctx, statementLimit, prepare); err != nil {
		return err
	}

	first, err := a.createWideTable(ctx, session, "first")
	if err != nil {
		return err
	}
	a.expect(personNeeded, a.awaitCopyOf(ctx, first))
	if err := a.awaitAndWatch(ctx, repairLimit, func() error { return a.checkHealthy(ctx) }); err != nil {
		return err
	}

	second, err := a.createWideTable(ctx, session, "second")
	if err != nil {
		return err
	}
	a.clock.sleep(ctx, noticeLimit) // until the replicas have stopped acknowledging
	swapped := make(chan error, 1)
	go func() {
		_, err := session.run(ctx, 2*repairLimit, "RENAME TABLE app.price TO app.old, app.next_price TO app.price, app.old TO app.next_price;")
		swapped <- err
	}()
	err = a.sendRequests(ctx)
	a.expect(personNeeded, a.awaitCopyOf(ctx, second))
	return errors.Join(err, <-swapped)
}

// createWideTable creates a table whose rows are too large for strict mode, in which the replicas apply the statement.
func (a *adminTask) createWideTable(ctx context.Context, session *databaseSession, name string) (table string, err error) {
	var columns strings.Builder
	for n := range 60 {
		fmt.Fprintf(&columns, ", c%d VARCHAR(60)", n)
	}

	table = fmt.Sprintf("app.%s_wide_%d", name, len(a.rounds))
	a.logf("%s: the application creates %s", a.name, table)
	create := fmt.Sprintf("SET innodb_strict_mode = 0; CREATE TABLE %s (id INT PRIMARY KEY%s) CHARSET utf8mb4;", table, &columns)
	_, err = session.run(ctx, statementLimit, create)
	return table, err
}

// sendRequests opens a new connection for each of five writes a second, as PHP does, until the round ends. It returns when
// the primary is full.
func (a *adminTask) sendRequests(ctx context.Context) error {
	a.onLater(a.primary, a.engine.raiseLimit)
	if err := a.on(ctx, a.primary, a.engine.lowerLimit); err != nil {
		return err
	}

	const write = "INSERT INTO app.padding VALUES (-FLOOR(RAND() * 1e15), NULL)"
	requests := fmt.Sprintf(`while sleep 0.2; do echo '%s' | (%s) >/dev/null 2>&1 & done`, write, a.engine.client)
	session, err := a.openSession(requests, a.primary.Spec.IP, a.engine.writerAccount, a.engine.writerPassword)
	if err != nil {
		return err
	}
	a.closeLater(session)

	return a.clock.await(ctx, statementLimit, func() error {
		if !a.reportsRefusal(ctx) {
			return errors.New("the status does not report a full primary")
		}
		return nil
	})
}

// awaitCopyOf waits until a streaming replica has a table, and the writer has committed since.
func (a *adminTask) awaitCopyOf(ctx context.Context, table string) error {
	hasTable := func(replica spec.Member) bool {
		if _, err := a.query(ctx, replica.Spec.IP, "SELECT COUNT(*) FROM "+table+";"); err != nil {
			return false
		}
		now, err := a.member(ctx, replica.Metadata.Name)
		return err == nil && now.Status.Ready
	}
	err := a.awaitAndWatch(ctx, repairLimit, func() error {
		if !slices.ContainsFunc(a.replicas, hasTable) && !a.struck.Load() {
			return fmt.Errorf("no replica has %s. The last status was: %v", table, a.lastStatus.Load())
		}
		return nil
	})
	if err != nil {
		return err
	}

	since := a.clock.now()
	return a.awaitAndWatch(ctx, statementLimit, func() error { return a.books.checkWriting(since) })
}

// importUnlogged checks that the status names a table that only the primary has, and stops naming it after its removal.
func (a *adminTask) importUnlogged(ctx context.Context) error {
	const table = "app.imported"
	wantWarning := func(ctx context.Context, want bool) error {
		problems, err := a.api.Problems(ctx, spec.DefaultNS)
		if err != nil {
			return err
		}
		got := slices.ContainsFunc(problems.Items, func(p api.Problem) bool { return p.Reason == "TablesMissing" && strings.Contains(p.Message, table) })
		if got != want {
			return fmt.Errorf("got a warning about %s: %v, want %v", table, got, want)
		}
		return nil
	}

	a.later(func(ctx context.Context) error { return wantWarning(ctx, false) })
	a.onAllMembersLater("SET sql_log_bin = 0; DROP TABLE IF EXISTS " + table + ";")
	if err := a.on(ctx, a.primary, "SET sql_log_bin = 0; CREATE TABLE "+table+" (id INT PRIMARY KEY) SELECT seq AS id FROM seq_1_to_3;"); err != nil {
		return err
	}

	a.expect(tablesIgnored, a.awaitAndWatch(ctx, compareLimit, func() error { return wantWarning(ctx, true) }))
	return nil
}

// fillApplications checks that an administrator can log in to a full primary, even after a replica has reconnected.
func (a *adminTask) fillApplications(ctx context.Context) error {
	if err := a.takeConnections(ctx, a.engine.writerAccount, a.engine.writerPassword); err != nil {
		return err
	}
	if err := a.restartReplica(ctx); err != nil {
		return err
	}

	a.expectWritesThroughout(ctx)
	a.expect(lockedOut, a.clock.await(ctx, outageLimit, func() error { return a.exec(a.primary, a.engine.localLogin...) }))
	return nil
}

// holdTableLock makes a migration and a reader queue behind a lock. The writer does not use that table, so the set still commits.
func (a *adminTask) holdTableLock(ctx context.Context) error {
	if err := a.on(ctx, a.primary, a.engine.lockQueue.prepare); err != nil {
		return err
	}
	holder, err := a.applicationSession()
	if err != nil {
		return err
	}
	if _, err := holder.run(ctx, statementLimit, a.engine.lockQueue.hold); err != nil {
		return err
	}

	results := make(chan error, len(a.engine.lockQueue.waiters))
	for _, statement := range a.engine.lockQueue.waiters {
		go func() { results <- a.on(ctx, a.primary, statement) }()
	}
	a.expectWritesThroughout(ctx)
	if len(results) > 0 {
		err = errors.New("a statement has not waited for the lock")
	}

	holder.close()
	for range a.engine.lockQueue.waiters {
		err = errors.Join(err, <-results)
	}
	return err
}

// playApplication plays each action of an application once. The primaries' host fails after the last one.
func (w *failoverWalk) playApplication() {
	for _, action := range []string{fillApplications, holdTableLock, importUnlogged} {
		round := w.harmlessRound(oneDiskHost, "stays up", action, doNothing)
		round.duration = 0
		w.play(round)
	}
	w.play(w.brokenReplicasRound())
}

func (w *failoverWalk) brokenReplicasRound() failoverRound {
	round := w.harmlessRound(oneDiskHost, "loses power", breakReplicas, doNothing)
	round.promise, round.harmless, round.duration = true, false, 0
	return round
}
