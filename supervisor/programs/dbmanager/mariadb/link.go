package mariadb

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

func (m *member) readLink(ctx context.Context) (link, error) {
	columns, err := m.query(ctx, "SHOW SLAVE STATUS")
	if err != nil {
		return nil, fmt.Errorf("cannot read the replication status: %w", err)
	}
	return link(columns), nil
}

// readReceived is readLink, and also updates serverState.Received.
func (m *member) readReceived(ctx context.Context) (link, error) {
	l, err := m.readLink(ctx)
	if err != nil || l.received() <= m.server.Received {
		return l, err
	}
	m.server.Received = l.received()
	return l, m.Save()
}

// readRelay returns the state of the relay log. On a replica, it ignores what root has written directly, which would make the replica
// look more recent.
func (m *member) readRelay(ctx context.Context) (relay, error) {
	l, err := m.readReceived(ctx)
	if err != nil {
		return relay{}, err
	}

	variable := "@@gtid_binlog_pos"
	if l.exists() || m.server.Received != 0 {
		variable = "@@gtid_slave_pos"
	}
	columns, err := m.query(ctx, "SELECT "+variable+" AS gtids")
	if err != nil {
		return relay{}, fmt.Errorf("cannot read the applied position: %w", err)
	}
	return relay{link: l, applied: position(columns["gtids"]), received: m.server.Received}, nil
}

// The arguments of startThreads.
const (
	bothThreads = ""
	ioThread    = "IO_THREAD"
	sqlThread   = "SQL_THREAD"
)

func (m *member) startThreads(ctx context.Context, thread string) error {
	if err := m.run(ctx, "START SLAVE "+thread); err != nil {
		return err
	}
	m.server.OwnStarts++
	return nil
}

// applyBacklog makes the SQL thread apply the relay log without a delay, and returns the link as it was before that. MariaDB keeps
// that log for a link that uses file positions instead of GTIDs, even if both threads have stopped. Such a link must not connect,
// because that would advance gtid_slave_pos without applying anything, so it gets a user that does not exist. changePrimary undoes
// both changes.
func (m *member) applyBacklog(ctx context.Context) (link, error) {
	seen, err := m.readRelay(ctx)
	if err != nil || !seen.hasBacklog() {
		return seen.link, err
	}

	l := seen.link
	if l["SQL_Delay"] != "0" {
		if err := m.run(ctx, "STOP SLAVE"); err != nil {
			return nil, err
		}
		if l, err = m.readReceived(ctx); err != nil {
			return nil, err
		}
	}
	if !l.sqlStopped() {
		return l, nil
	}

	if l.ioStopped() {
		err := m.run(ctx, fmt.Sprintf("CHANGE MASTER TO master_use_gtid = no, master_user = '%s', master_delay = 0, relay_log_file = %s, relay_log_pos = %d",
			absentAccount, literal(l["Relay_Log_File"]), row(l).number("Relay_Log_Pos")))
		if errorNumber(err) != 0 {
			m.Say("the relay log is gone: %v", err)
			return l, nil
		} else if err != nil {
			return nil, err
		}
	}
	return l, m.startThreads(ctx, sqlThread)
}

// writesAreLocked reports whether a session holds a global lock against statements or commits, such as FLUSH TABLES WITH READ LOCK
// or BACKUP STAGE BLOCK_COMMIT. The rollback of an empty XA transaction needs the same lock as a commit, and writes nothing.
func (m *member) writesAreLocked(ctx context.Context) (bool, error) {
	const atOnce = "SET STATEMENT lock_wait_timeout = 0 FOR "
	xid := literal("supd-" + rand.Text())
	results, err := m.ask(ctx, atOnce+"UPDATE mysql.supd_database SET id = id WHERE FALSE",
		"XA START "+xid+"; XA END "+xid+"; "+atOnce+"XA ROLLBACK "+xid)
	if err != nil {
		return false, err
	}

	statementErr, commitErr := results[0].err, results[1].err
	if commitErr != nil && m.run(ctx, "XA COMMIT "+xid+" ONE PHASE") != nil {
		m.session.Close() // nothing else may run inside that transaction
	}
	return errorNumber(statementErr) == lockWaitTimeout || errorNumber(commitErr) == lockWaitTimeout, nil
}

// endSessions disconnects all users, because MariaDB does not show which session holds a table lock.
func (m *member) endSessions(ctx context.Context) error {
	sessions, err := m.rows(ctx, "SELECT id FROM information_schema.PROCESSLIST WHERE user NOT IN ('"+adminAccount+"', 'system user', 'event_scheduler')")
	if err != nil || len(sessions) == 0 {
		return err
	}

	var kills []string
	for _, session := range sessions {
		kills = append(kills, "KILL "+session["id"])
	}
	m.Say("ending all client sessions, because a lock holds up the change of primary")
	_, err = m.ask(ctx, kills...) // a KILL fails if its session has just ended
	return err
}

// unblock ends the sessions whose locks keep the server from applying its relay log.
func (m *member) unblock(ctx context.Context) error {
	columns, err := m.query(ctx, `SELECT EXISTS (SELECT 1 FROM information_schema.INNODB_LOCK_WAITS)
  OR EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE user = 'system user' AND state RLIKE '^Waiting for .*(lock|flush)') AS waits`)
	if err != nil {
		return fmt.Errorf("cannot read the state of the SQL thread: %w", err)
	}
	if !columns.is("waits") {
		return nil
	}
	return m.endSessions(ctx)
}

// drained returns a condition that holds when the server has applied its relay log, or cannot apply any more of it. It stores each
// observation in last.
func (m *member) drained(last *relay) manager.Condition {
	return func(ctx context.Context) (_ bool, err error) {
		if *last, err = m.readRelay(ctx); err != nil || last.isSettled() {
			return err == nil, err
		}
		return false, m.unblock(ctx)
	}
}

// innodbBytes returns a figure that grows while the server applies changes, even within one large transaction.
func (m *member) innodbBytes(ctx context.Context) (int64, error) {
	columns, err := m.query(ctx, counters("innodb_lsn_current", "innodb_data_read", "innodb_data_written"))
	return columns.number("innodb_lsn_current") + columns.number("innodb_data_read") + columns.number("innodb_data_written"), err
}

// measureBacklog returns how far innodbBytes has grown since the member was detached.
func (m *member) measureBacklog(ctx context.Context) (manager.Progress, bool) {
	bytes, err := m.innodbBytes(ctx)
	m.Tolerate(err, "cannot measure the progress")
	return manager.Progress{Done: max(0, bytes-m.state.DetachedAt)}, err == nil
}

// disconnect stops receiving. The server then acknowledges nothing, even after a user's START SLAVE.
func (m *member) disconnect(ctx context.Context) (err error) {
	if err := m.SetRole(manager.Detached); err != nil {
		return err
	}
	if _, err := m.readReceived(ctx); err != nil {
		return err
	}
	if err := m.run(ctx, "STOP SLAVE IO_THREAD", "SET GLOBAL rpl_semi_sync_slave_enabled = 0"); err != nil {
		return err
	}
	if m.state.DetachedAt, err = m.innodbBytes(ctx); err != nil {
		return err
	}

	l, err := m.readReceived(ctx)
	if err != nil {
		return err
	}
	if err := m.unblock(ctx); err != nil {
		return err
	}
	if _, err := m.checkBinlog(ctx, l); err != nil {
		return err
	}
	_, err = m.applyBacklog(ctx)
	return err
}

// drain applies as much of the relay log as possible, before a change of the link discards it. If something remains, the
// member reports no position in an election, so only a forced failover can promote it.
func (m *member) drain(ctx context.Context) error {
	if err := m.disconnect(ctx); err != nil {
		return err
	}

	var last relay
	if err := m.AwaitProgress(ctx, 50*time.Second, "the relay log to be applied", m.measureBacklog, m.drained(&last)); err != nil {
		return err
	}
	if last.applied < last.received {
		m.Say("cannot apply %d of the received transactions", last.received-last.applied)
	}
	return nil
}

// changePrimary points the link at the primary, and leaves it stopped.
func (m *member) changePrimary(ctx context.Context) error {
	password, err := m.Password()
	if err != nil {
		return err
	}
	ip, port := m.Primary()
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return fmt.Errorf("supd must start this command, because SUP_PRIMARY_PORT is %q", port)
	}
	l, err := m.readLink(ctx)
	if err != nil {
		return err
	}

	options := l.tlsOptions(m.OffersTLS(), m.RequiresTLS(), !m.OffersTLS() && m.lacksProof(ctx, ip, port), m.serverCAFile())
	change := fmt.Sprintf(`CHANGE MASTER TO master_host = %s, master_port = %s, master_user = '%s', master_password = %s,
  master_use_gtid = slave_pos, master_connect_retry = 1, master_heartbeat_period = 1, master_delay = 0%s`,
		literal(ip), port, m.Identity(manager.Account), literal(password), options)
	if err = m.run(ctx, "STOP SLAVE", change); errorNumber(err) == unreadableLink { // the server does not sync its relay log
		return m.run(ctx, "RESET SLAVE", change)
	}
	return err
}

// lacksProof reports whether a server is known not to prove its certificate with the password, which needs TLS and 11.4.
func (m *member) lacksProof(ctx context.Context, host, port string) bool {
	rows, err := m.queryMember(ctx, time.Second, host, port, "SELECT FALSE /*M!110400 OR @@have_ssl = 'YES' */ AS proves")
	return err == nil && len(rows) == 1 && !rows[0].is("proves")
}

// serverCAFile prefers the path that an AppArmor profile lets the server open, as for_server in mariadb.sh does.
func (m *member) serverCAFile() string {
	const permitted = "/var/lib/mariadb/.supd/tls/ca.crt"
	if manager.Exists(permitted) {
		return permitted
	}
	return m.CAFile()
}

func (m *member) startStreaming(ctx context.Context) error {
	if err := m.changePrimary(ctx); err != nil {
		return err
	}
	if err := m.run(ctx, "SET GLOBAL rpl_semi_sync_slave_enabled = 1"); err != nil {
		return err
	}
	return m.startThreads(ctx, bothThreads)
}

// continueStreaming reports whether the link works unchanged. The primary may have returned with other options for TLS.
func (m *member) continueStreaming(ctx context.Context) (bool, error) {
	if err := m.run(ctx, "STOP SLAVE IO_THREAD", "SET GLOBAL rpl_semi_sync_slave_enabled = 1"); err != nil {
		return false, err
	}
	if err := m.startThreads(ctx, ioThread); err != nil {
		return false, err
	}
	return manager.Retry(ctx, loginLimit, func(ctx context.Context) (bool, error) {
		l, err := m.readReceived(ctx)
		return l.isStreaming(), err
	})
}

// reconnect makes a running link use the current semi-synchronous setting.
func (m *member) reconnect(ctx context.Context) error {
	if l, err := m.readLink(ctx); err != nil || !l.isStreaming() {
		return err
	}
	if err := m.run(ctx, "STOP SLAVE IO_THREAD"); err != nil {
		return err
	}
	return m.startThreads(ctx, ioThread)
}
