package postgres

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"supd/supervisor/programs/dbmanager/manager"
)

// The server's error codes, which are the same in every language.
const (
	invalidAuthorization = "28000"
	invalidPassword      = "28P01"
	tooManyConnections   = "53300"
	// databaseIsClosed is the code for a database whose ALLOW_CONNECTIONS is false.
	databaseIsClosed = "55000"
	cannotConnectNow = "57P03"
)

// availability is what an attempt to use the server has shown.
type availability int

const (
	available availability = iota
	// refused means that the server is running, and has answered with an error.
	refused
	// starting means that the server accepts no sessions yet.
	starting
	down
)

func availabilityOf(err error) availability {
	switch answer := serverError(err); {
	case err == nil:
		return available
	case answer == nil:
		return down
	case answer.Code == cannotConnectNow:
		return starting
	}
	return refused
}

// refusalOf names an error whose availability is refused.
func refusalOf(err error) manager.Refusal {
	answer := serverError(err)
	isLogin := answer.SeverityUnlocalized == "FATAL"

	switch {
	case answer.Code == tooManyConnections:
		return manager.Refusal{Word: manager.RefusedWhenFull}
	case answer.Code == invalidAuthorization, answer.Code == invalidPassword, answer.Code == databaseIsClosed && isLogin:
		return manager.Refusal{Word: manager.RefusedLogin}
	}
	return manager.Refusal{Word: manager.RefusedOtherwise, Message: messageOf(answer)}
}

func messageOf(answer *pgconn.PgError) string {
	if answer.Severity == "" {
		return answer.Message
	}
	return answer.Severity + ":  " + answer.Message
}

// isRejectedByRule reports whether pg_hba.conf has caused a refusal. A missing role has the same code, so the file's name decides,
// which is in the message in every language.
func isRejectedByRule(err error) bool {
	answer := serverError(err)
	return answer != nil && answer.Code == invalidAuthorization && strings.Contains(answer.Message, "pg_hba.conf")
}

const (
	// loginPeriod is the age of a login from which the readiness probe, which runs each second, makes another.
	loginPeriod = 2500 * time.Millisecond
	// loginValidity is how long a successful login vouches for the kept session. DROP DATABASE blocks logins, and waits five
	// seconds for the existing sessions.
	loginValidity = loginPeriod + 1300*time.Millisecond
	// spareConnections is how many connections applications must have left for supd to occupy one.
	spareConnections = 5
)

// keepingFacts decide whether a session stays open between two commands.
type keepingFacts struct {
	// loginAt is when a login last succeeded, or 0 if one has failed since.
	loginAt time.Duration
	hasRoom bool
}

// mayKeep allows a session only while new ones work too, so it never hides a server that refuses them. A full server needs no
// such session, because a WAL sender connection runs SQL when max_connections is exhausted.
func (f keepingFacts) mayKeep(now time.Duration) bool {
	return f.hasRoom && f.loginAt != 0 && now-f.loginAt < loginValidity
}

// awaitsConnections reports whether a postmaster is idle in its main loop, given the kernel function in which it sleeps.
func awaitsConnections(function string) bool {
	return strings.Contains(function, "poll") || strings.Contains(function, "select")
}

const (
	replicasRule = "host replication,postgres " + manager.Account + " all scram-sha-256"
	localRule    = "local all " + localAccount + " peer map=" + localAccount
	// tlsMark ends the rules that the entry point adds while the set requires TLS.
	tlsMark = "# added by supd while the set requires TLS"
)

var namesAccount = regexp.MustCompile(`(?m)^[^#\n]*\b` + manager.Account + `\b`)

// admitsReplicas reports whether the text of pg_hba.conf has any rule for the members' account.
func admitsReplicas(rules string) bool { return namesAccount.MatchString(rules) }

// ruleToRaise returns the rule that admits the replicas. isOwn is false if the user has replaced it, whose rule stays in force.
func ruleToRaise(rules string) (rule string, isOwn bool) {
	encrypted := "hostssl" + strings.TrimPrefix(replicasRule, "host")
	lines := strings.Split(rules, "\n")
	isOwn = slices.Contains(lines, replicasRule) || slices.Contains(lines, encrypted)

	if strings.Contains(rules, tlsMark) {
		return encrypted, isOwn
	}
	return replicasRule, isOwn
}

// accountStatements returns the statements that create or repair supd's roles, given the result of accountsQuery.
func accountStatements(existing Row, password string) (statements []string) {
	add := func(needed bool, statement string) {
		if needed {
			statements = append(statements, statement)
		}
	}

	const account = manager.Account
	add(!existing.is("has_account"), "CREATE ROLE "+account)
	add(true, "ALTER ROLE "+account+" LOGIN REPLICATION CONNECTION LIMIT -1 PASSWORD "+literal(password)+" VALID UNTIL 'infinity'")
	add(!existing.is("may_checkpoint"), "GRANT pg_checkpoint TO "+account)
	add(existing.is("in_postgres"), "GRANT CONNECT ON DATABASE postgres TO "+account)
	add(existing["functions"] != "", "GRANT EXECUTE ON FUNCTION "+existing["functions"]+" TO "+account)

	add(!existing.is("has_local_account"), "CREATE ROLE "+localAccount)
	add(true, "ALTER ROLE "+localAccount+" LOGIN SUPERUSER PASSWORD NULL")
	return statements
}
