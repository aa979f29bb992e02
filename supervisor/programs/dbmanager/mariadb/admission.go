package mariadb

import (
	"context"
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

// A replica is known by its account. The server accepts an acknowledgement from any client, so an excluded member must not
// replicate at all. Replicas have the accounts too, because a user's statement about one of them is replicated.

// admit makes the accounts match the admission, unless they already do. timeout limits each statement.
func (m *member) admit(ctx context.Context, timeout time.Duration) error {
	admitted := m.Admission.All(manager.Account)
	if slices.Equal(m.server.Admitted, admitted) {
		return nil
	}
	password, err := m.Password()
	if err != nil {
		return err
	}

	// Statements about accounts ignore lock_wait_timeout.
	limit := fmt.Sprintf("SET STATEMENT max_statement_time = %g FOR ", timeout.Seconds())
	before, err := m.query(ctx, limit+accountsDigestQuery)
	if err != nil {
		return err
	}
	rows, err := m.rows(ctx, limit+"SELECT user FROM mysql.global_priv WHERE host = '%' AND user RLIKE '"+manager.OwnAccountPattern+"'")
	if err != nil {
		return err
	}
	changes := admissionStatements(m.Admission, xslices.Map(rows, func(r row) string { return r["user"] }), password)

	// A failure can leave some of the changes in effect. If a user has changed the accounts, the old digest stays until they are restored.
	m.server.Admitted = nil
	wereIntact := m.server.Accounts.accepts(before["accounts"])
	if wereIntact {
		m.server.Accounts = watchedDigest{}
	}

	// A password policy cannot judge a hash, and would reject it. The changes are one request, so the first failure ends them.
	err = m.run(ctx,
		"SET @supd_strict = @@global.strict_password_validation", "SET GLOBAL strict_password_validation = 0",
		limit+strings.Join(changes, "; "+limit),
		"SET GLOBAL strict_password_validation = @supd_strict")
	if err != nil {
		return fmt.Errorf("cannot update the accounts of the replicas: %w", err)
	}
	if err := m.disconnectRefused(ctx, admitted); err != nil {
		return err
	}

	seen, err := m.readOwnObjects(ctx)
	if wereIntact {
		m.server.Accounts.Known = seen.accounts
	}
	m.server.Admitted = admitted
	return err
}

// noLimits allows a statement a year, because with 0 the server's max_statement_time would apply to a replica's first queries.
const noLimits = "MAX_USER_CONNECTIONS 0 MAX_CONNECTIONS_PER_HOUR 0 MAX_STATEMENT_TIME 31536000"

// admissionStatements takes the members' own accounts that exist. No statement leaves an admitted account without its privileges.
func admissionStatements(admission manager.Admission, existing []string, password string) (statements []string) {
	list := func(users []string, suffix string) string {
		return strings.Join(xslices.Map(users, func(user string) string { return user + "@'%'" + suffix }), ", ")
	}

	own := admission.Own(manager.Account)
	if refused := xslices.Filter(existing, func(user string) bool { return !slices.Contains(own, user) }); len(refused) > 0 {
		statements = append(statements, "ALTER USER "+list(refused, "")+" ACCOUNT LOCK")
	}
	if len(own) > 0 {
		statements = append(statements,
			"GRANT REPLICATION SLAVE, CONNECTION ADMIN ON *.* TO "+list(own, " IDENTIFIED BY PASSWORD '"+nativeHash(password)+"'"),
			"ALTER USER "+list(own, "")+" REQUIRE NONE WITH "+noLimits+" ACCOUNT UNLOCK PASSWORD EXPIRE NEVER")
	}

	if admission.AdmitsShared() {
		return append(statements, "GRANT REPLICATION SLAVE ON *.* TO "+manager.Account+"@'%'")
	}
	return append(statements, "REVOKE REPLICATION SLAVE ON *.* FROM "+manager.Account+"@'%'")
}

func nativeHash(password string) string {
	once := sha1.Sum([]byte(password))
	return fmt.Sprintf("*%X", sha1.Sum(once[:]))
}

// disconnectRefused ends the sessions of the members' accounts that are not admitted, because a session keeps its privileges.
// It spares the session that receives a copy of the database.
func (m *member) disconnectRefused(ctx context.Context, admitted []string) error {
	if m.Admission.AdmitsShared() {
		return nil
	}
	sessions := "SELECT id FROM information_schema.PROCESSLIST WHERE (user = '" + manager.Account + "' OR user RLIKE '" + manager.OwnAccountPattern +
		"') AND NOT " + isOneOf(admitted) + " AND NOT id <=> IS_USED_LOCK('supd_backup')"
	rows, err := m.rows(ctx, sessions)
	if err != nil || len(rows) == 0 {
		return err
	}

	return m.endConnections(ctx, 10*time.Second, xslices.Map(rows, func(r row) string { return r["id"] })...)
}

// isOneOf is true for a row of the process list that has one of the users.
func isOneOf(users []string) string {
	return "FIND_IN_SET(user, " + literal(strings.Join(users, ",")) + ")"
}
