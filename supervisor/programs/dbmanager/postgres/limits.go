package postgres

import (
	"context"

	"supd/supervisor/programs/dbmanager/manager"
)

// limitsQuery has the columns of parseLimits. Vacuum ignores other vacuums, databases whose removal was interrupted, and the
// queries of a standby that sends no feedback.
const limitsQuery = `SELECT ` + allowedConnections + ` AS allowed, (` + freeConnections + `) AS free,
  current_setting('autovacuum_freeze_max_age') AS transaction_freeze, current_setting('autovacuum_multixact_freeze_max_age') AS multixact_freeze,
  (SELECT extract(epoch FROM now() - min(prepared))::bigint FROM pg_prepared_xacts) AS prepared, ages.*, transactions.*
FROM (SELECT max(age(datfrozenxid)) AS transaction_age, max(mxid_age(datminmxid)) AS multixact_age FROM pg_database WHERE datconnlimit <> -2) ages,
  (SELECT extract(epoch FROM now() - min(xact_start))::bigint AS open,
      extract(epoch FROM now() - min(xact_start) FILTER (WHERE coalesce(backend_xid, backend_xmin) IS NOT NULL))::bigint AS holding
    FROM pg_stat_activity WHERE backend_type NOT IN ('autovacuum worker', 'parallel worker') AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
      AND (NOT pg_is_in_recovery() OR current_setting('hot_standby_feedback')::bool)) transactions`

// oldestWatchedVersion is the first whose limits supd checks.
const oldestWatchedVersion = 14

// watchLimits also runs in a set without failover, so it changes nothing to gain access.
func (d *driver) watchLimits(ctx context.Context, call *manager.Call) error {
	data, err := manager.ReadText(call.Path("data-directory"))
	if err != nil || data == "" {
		return err
	}
	m := &member{Call: call, driver: d, data: data, purpose: forManager}
	m.Tolerate(m.confirmEmptyStart(), "cannot forget the earlier settings")

	if major, err := ReadVersion(data); err != nil || major < oldestWatchedVersion {
		return err
	}

	s, err := m.connectAsUsual(ctx)
	switch state := m.availability(err); {
	case state == starting || state == down: // the member's probes report that
		return nil
	case state == refused && refusalOf(err).Word == manager.RefusedWhenFull:
		return m.UpdateNotices(ctx, manager.Notices.NoteFull)
	case state == refused:
		return describe(err)
	}
	defer s.Close()

	result, err := s.Run(ctx, limitsQuery)
	if err != nil {
		return describe(err)
	}
	return m.UpdateNotices(ctx, parseLimits(result).decide)
}
