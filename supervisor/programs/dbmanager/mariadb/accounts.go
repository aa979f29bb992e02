package mariadb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
)

const (
	// extraAccounts matches the accounts of a set with TLS or an archive. Failover does not depend on them.
	extraAccounts = "supd_(tls|archive)"
	// repairSettings keep a repair out of the binary log, and from waiting behind a user's lock.
	repairSettings = "SET NAMES utf8mb4, sql_log_bin = 0, sql_mode = '', tx_read_only = 0, old_passwords = 0, lock_wait_timeout = 1"
	repairLimit    = 4 * time.Second
)

// accountsDigestQuery covers the accounts on which failover depends.
const accountsDigestQuery = `SELECT SHA2(IFNULL(GROUP_CONCAT(user, host, priv ORDER BY user, host), ''), 256) AS accounts
  FROM mysql.global_priv WHERE user IN ('` + adminAccount + `', '` + manager.Account + `') OR user RLIKE '` + manager.OwnAccountPattern + `'`

// readOwnObjects does not wait for locks.
func (m *member) readOwnObjects(ctx context.Context) (ownObjects, error) {
	const withoutWaiting = "SET STATEMENT lock_wait_timeout = 0, max_statement_time = 0.5 FOR "
	results, err := m.ask(ctx,
		withoutWaiting+accountsDigestQuery,
		withoutWaiting+`SELECT SHA2(IFNULL(GROUP_CONCAT(item ORDER BY item), ''), 256) AS extras FROM (
  SELECT SHA2(CONCAT(user, host, priv), 256) item FROM mysql.global_priv WHERE user RLIKE '^`+extraAccounts+`$'
  UNION SELECT SHA2(body, 256) FROM mysql.proc WHERE db = 'mysql' AND name IN ('supd_backup', 'supd_backup_size')) items`,
		withoutWaiting+"SELECT IFNULL(MIN(id), '"+lostIdentity+"') AS identity FROM mysql.supd_database")
	if err != nil {
		return ownObjects{}, err
	}
	return parseOwnObjects(results), nil
}

// checkOwnObjects restores supd's accounts and its table. Each member does that for itself, because a lost account also
// stops replication.
func (m *member) checkOwnObjects(ctx context.Context) error {
	seen, err := m.readOwnObjects(ctx)
	if err != nil {
		return err
	}

	now := boottime.Now()
	if m.server.Accounts.hasChanged(seen.accounts, now) {
		m.NoteWeakened("accounts:" + manager.Account + "," + adminAccount)
		m.explainLostAccounts(m.restoreAccounts(ctx))
	}
	if m.server.Extras.hasChanged(seen.extras, now) {
		m.Say("restoring the routines for copies, and the accounts for TLS and the archive")
		m.Tolerate(m.restoreExtras(ctx), "cannot restore them yet")
	}

	if seen.identity != lostIdentity {
		m.state.Identity = cmp.Or(seen.identity, m.state.Identity)
	}
	if m.server.LostIdentity.Held(seen.identity == lostIdentity && m.state.Identity != "", now, manager.RepairDelay) {
		m.NoteWeakened("mysql.supd_database")
		err := m.run(ctx, "CREATE TABLE IF NOT EXISTS mysql.supd_database (id CHAR(36) PRIMARY KEY) ENGINE = InnoDB",
			"INSERT IGNORE INTO mysql.supd_database VALUES ("+literal(m.state.Identity)+")")
		m.Tolerate(err, "cannot restore the table mysql.supd_database")
	}
	return nil
}

// readStatements returns the statements of a file that the entry point has written for the server's start.
func (m *member) readStatements(name string) ([]string, error) {
	text, err := manager.ReadText(m.Path(name))
	return splitInitFile(text), err
}

// accountsFile has the statements that create supd's accounts.
const accountsFile = "own-accounts.sql"

// accountStatements returns the statements of accountsFile. The next admit completes them.
func (m *member) accountStatements() ([]string, error) {
	m.server.Admitted = nil
	statements, err := m.readStatements(accountsFile)
	return append([]string{fmt.Sprint("SET @supd_excluding = ", !m.Admission.AdmitsShared())}, statements...), err
}

// restoreAccounts uses the session, which keeps its privileges for as long as it is connected.
func (m *member) restoreAccounts(ctx context.Context) error {
	statements, err := m.accountStatements()
	if err != nil {
		return err
	}
	if err := m.run(ctx, statements...); err != nil {
		if rootErr := m.restoreAsRoot(ctx); rootErr != nil {
			return errors.Join(err, rootErr)
		}
	}

	seen, err := m.readOwnObjects(ctx)
	m.server.Accounts.Known = seen.accounts
	return err
}

// restoreAsRoot works only while root has the password in the member's variables, or needs none.
func (m *member) restoreAsRoot(ctx context.Context) error {
	statements, statementsErr := m.accountStatements()
	password, passwordErr := m.rootPassword()
	if err := errors.Join(statementsErr, passwordErr); err != nil {
		return err
	}

	root := login{user: "root", password: password, settings: repairSettings}
	dial := func(ctx context.Context) (manager.Conn[[]string, reply], error) { return m.connect(ctx, root) }
	return runOnce(ctx, dial, repairLimit, statements...)
}

func (m *member) explainLostAccounts(err error) {
	if err != nil {
		m.Say("%v", err)
		m.Say("cannot restore the accounts %s and %s. To restore them, run: %s restart %s", manager.Account, adminAccount, m.Supctl(), m.Env.Get("SUP_MEMBER"))
	}
}

// restoreExtras repeats the statements with which the server's start has created the routines and extraAccounts.
func (m *member) restoreExtras(ctx context.Context) error {
	routines, routinesErr := m.readStatements("routines.sql")
	archive, archiveErr := manager.ReadText(m.Path("archive.sql"))
	tls, tlsErr := manager.ReadText(m.Path("tls.sql"))
	if err := errors.Join(routinesErr, archiveErr, tlsErr); err != nil {
		return err
	}

	statements := append(routines, extraAccountStatements(archive+"\n"+tls)...)
	if err := runOnce(ctx, m.dial(login{user: adminAccount, settings: repairSettings}), repairLimit, statements...); err != nil {
		return err
	}
	seen, err := m.readOwnObjects(ctx)
	m.server.Extras.Known = seen.extras
	return err
}
