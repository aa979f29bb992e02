package postgres

import (
	"context"
	"fmt"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
)

// waitsForReplicas is false only for a primary that commits alone.
func (m *member) waitsForReplicas() (bool, error) {
	settings, err := manager.ReadText(m.Path(roleConf))
	return strings.Contains(settings, anyOne), err
}

// restoreSettings takes the result of weakenedSettings. It undoes ALTER SYSTEM and overrides the user's files, unless the
// member is a primary that commits alone anyway. A setting that it cannot restore is reported again by each status.
func (m *member) restoreSettings(ctx context.Context, role manager.Role, weakened string) error {
	if weakened == "" {
		return nil
	}
	if waits, err := m.waitsForReplicas(); err != nil || !waits {
		return err
	}

	for _, setting := range parseWeakened(weakened) {
		m.state.Asynchronous = m.state.Asynchronous || role == manager.Primary
		m.NoteWeakened(setting.name)

		switch setting.repair {
		case resetSystem:
			if err := m.runAlone(ctx, "ALTER SYSTEM RESET "+setting.name); err != nil {
				m.Say("cannot restore %s: %v. Remove it from %s", setting.name, describe(err), m.dataPath("postgresql.auto.conf"))
			}
		case overrideFile:
			if err := manager.AddLine(m.Path(restoredConf), setting.name+" = on"); err != nil {
				return err
			}
			m.Warn("failover depends on %s = on, so supd overrides the value in the configuration files. Remove that value", setting.name)
		case reloadOnly:
		}
		if err := m.reload(); err != nil {
			return err
		}
	}
	return nil
}

const accountsQuery = `SELECT to_regrole('` + manager.Account + `') IS NOT NULL AS has_account,
  to_regrole('` + localAccount + `') IS NOT NULL AS has_local_account,
  pg_has_role(to_regrole('` + manager.Account + `')::oid, 'pg_checkpoint', 'member') AS may_checkpoint,
  current_database() = 'postgres' AS in_postgres,
  (SELECT string_agg(oid::regprocedure::text, ', ') FROM (` + rewindFunctions + `) functions) AS functions`

// secretStatements keep the following statements, which contain a password, out of the server's log.
const secretStatements = `SET password_encryption = 'scram-sha-256'; SET log_statement = none; SET log_min_duration_statement = -1;
  SET log_min_error_statement = panic`

// createAccounts runs after each promotion, because the database may be older than the password.
func (m *member) createAccounts(ctx context.Context) error {
	password, err := m.Password()
	if err != nil {
		return err
	}
	s, err := m.login(ctx)
	if err != nil {
		return describe(err)
	}
	defer s.Close()

	existing, err := s.Run(ctx, unreplicatedWrites+"; "+secretStatements+"; "+accountsQuery)
	if err != nil {
		return describe(err)
	}
	digest, err := s.Run(ctx, strings.Join(append(accountStatements(existing, password), accountsDigest), "; "))
	if err != nil {
		return fmt.Errorf("cannot create the roles %s and %s: %w", manager.Account, localAccount, describe(err))
	}

	m.state.Accounts = new(digest.sole())
	return nil
}

// restoreDatabase takes the result of lostDatabase. The other members connect to that database.
func (m *member) restoreDatabase(ctx context.Context, statement string) {
	m.NoteWeakened("database:postgres")
	err := m.runAlone(ctx, unreplicatedWrites, statement)
	if err == nil {
		err = m.createAccounts(ctx)
	}
	m.Tolerate(err, "cannot restore the database postgres")
}

func (m *member) restoreAccounts(ctx context.Context) {
	m.NoteWeakened("accounts:" + manager.Account + "," + localAccount)
	m.Tolerate(m.createAccounts(ctx), "cannot restore supd's roles")
}
