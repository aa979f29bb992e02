package mariadb

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"supd/supervisor/programs/dbmanager/manager"
)

// The numbers of the server's errors, which are the same in every language.
const (
	tooManyConnections     = 1040
	accessDenied           = 1045
	shuttingDown           = 1053
	unknownCharacterSet    = 1115
	noSuchTable            = 1146
	tooManyUserConnections = 1203
	unreadableLink         = 1201
	lockWaitTimeout        = 1205
	cannotReadLog          = 1220
	userLimitReached       = 1226
	lacksPrivilege         = 1227
	divergedOrPurged       = 1236
	unknownCollation       = 1273
	unknownEngine          = 1286
	truncatedValue         = 1292
	unknownTimeZone        = 1298
	unknownLocale          = 1649
	deniedWithoutPassword  = 1698
	mustSetPassword        = 1820
	passwordExpired        = 1862
	connectionKilled       = 1927
	cannotConnect          = 2003
	userBlocked            = 4150
	accountLocked          = 4151
)

// errorNumber returns the number of the server's error, or 0 for any other.
func errorNumber(err error) uint16 {
	if answer, fromServer := errors.AsType[*mysql.MySQLError](err); fromServer {
		return answer.Number
	}
	return 0
}

// leavesSessionOpen reports whether an error concerns only its statement. The class 08 has the errors of connections.
func leavesSessionOpen(err error) bool {
	answer, fromServer := errors.AsType[*mysql.MySQLError](err)
	return fromServer && answer.Number != connectionKilled && answer.Number != shuttingDown && string(answer.SQLState[:2]) != "08"
}

// serverError prints an error as MariaDB's own client does, which is the form that users search for.
type serverError struct{ answer *mysql.MySQLError }

func (e serverError) Error() string {
	state := cmp.Or(strings.Trim(string(e.answer.SQLState[:]), "\x00"), "HY000")
	return fmt.Sprintf("ERROR %d (%s): %s", e.answer.Number, state, e.answer.Message)
}

func (e serverError) Unwrap() error { return e.answer }

func describe(err error) error {
	if answer, fromServer := errors.AsType[*mysql.MySQLError](err); fromServer {
		return serverError{answer}
	}
	return err
}

// refusalOf names the server's error. It returns no word for any other error.
func refusalOf(err error) manager.Refusal {
	switch errorNumber(err) {
	case 0:
		return manager.Refusal{}
	case tooManyConnections, tooManyUserConnections, userLimitReached:
		return manager.Refusal{Word: manager.RefusedWhenFull}
	case accessDenied, deniedWithoutPassword, mustSetPassword, passwordExpired, userBlocked, accountLocked:
		return manager.Refusal{Word: manager.RefusedLogin}
	}
	return manager.Refusal{Word: manager.RefusedOtherwise, Message: describe(err).Error()}
}

// row holds the columns of a result by name. NULL is the empty string.
type row map[string]string

func (r row) is(column string) bool { return r[column] == "1" }

func (r row) number(column string) int64 { return number(r[column]) }

// number returns 0 for NULL.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64) // the server prints every other value of these columns as an integer
	return n
}

// literal quotes a string for a session whose sql_mode is empty.
func literal(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

// isOn takes the value of a switch. read_only is a number before MariaDB 12, and a word since.
func isOn(value string) bool { return value != "0" && value != "OFF" }

const (
	// neverBlockHosts is for max_connect_errors, because a replica can share its address with a failing application.
	neverBlockHosts = 1<<32 - 1
	// forever is in milliseconds.
	forever = "1000000000000"

	waitsForAcknowledgement = "rpl_semi_sync_master_enabled"
	acknowledges            = "rpl_semi_sync_slave_enabled"
)

// setting is a global variable, and the value that it must have.
type setting struct{ name, value string }

func (s setting) sql() string {
	if isNumber := s.value[0] <= '9'; isNumber {
		return s.value
	}
	return literal(s.value)
}

// guarantees has the settings that every role needs.
var guarantees = []setting{
	{"sync_binlog", "1"},
	{"innodb_flush_log_at_trx_commit", "1"},
	{"gtid_strict_mode", "1"},
	{"binlog_format", "ROW"},
	{"rpl_semi_sync_master_timeout", forever},
	{"rpl_semi_sync_master_wait_point", "AFTER_SYNC"},
	{"rpl_semi_sync_master_wait_no_slave", "1"},
}

// variablesQuery returns a query for the global variables that matter here.
func variablesQuery() string {
	names := []string{"read_only", "tx_read_only", "max_connections", "max_connect_errors", scheduler, waitsForAcknowledgement, acknowledges}
	for _, s := range guarantees {
		names = append(names, s.name)
	}
	for i, name := range names {
		names[i] = "@@global." + name + " AS " + name
	}
	return "SELECT " + strings.Join(names, ", ") + ", LOCATE(" + literal(reserveGuard) + ", @@global.init_connect) > 0 AS has_reserve"
}

// weakenedSettings returns the settings that a user has changed, unless the member is a primary that commits alone anyway.
func weakenedSettings(variables row, role manager.Role, waits bool) (weakened []setting) {
	wanted := append([]setting(nil), guarantees...)
	switch {
	case role != manager.Primary:
		wanted = append(wanted, setting{"read_only", "1"}, setting{waitsForAcknowledgement, "0"})
	case waits:
		wanted = append(wanted, setting{waitsForAcknowledgement, "1"})
	default:
		return nil
	}
	if role == manager.Replica {
		wanted = append(wanted, setting{acknowledges, "1"})
	}

	for _, s := range wanted {
		holds := variables[s.name] == s.value || (s.name == "read_only" && isOn(variables[s.name]))
		if !holds {
			weakened = append(weakened, s)
		}
	}
	return weakened
}

// describeServer returns the words that do not depend on the member's role. denial is the last refusal of the readiness probe.
func describeServer(ordered manager.Role, l link, variables row, denial manager.Refusal) (report manager.Report) {
	role := "replica"
	if !l.exists() && (!isOn(variables["read_only"]) || ordered == manager.Primary) {
		role = "primary"
	}
	report.Add("role", role)

	if isFull(variables) && denial.Word == "" {
		denial.Word = manager.RefusedWhenFull
	}
	report.Add("refusing", denial.Word)
	return report
}

// lostIdentity stands for the ID of a database whose table is missing or empty.
const lostIdentity = "lost"

// ownObjects describes what supd has created in the database. Each field is empty while a lock hides it.
type ownObjects struct {
	// accounts changes with the accounts for replication, and extras with supd's other accounts and its routines.
	accounts, extras string
	identity         string
}

func parseOwnObjects(results reply) ownObjects {
	columns, _ := results.columns() // a failed query leaves its field empty
	seen := ownObjects{accounts: columns["accounts"], extras: columns["extras"], identity: columns["identity"]}
	if errorNumber(results[len(results)-1].err) == noSuchTable {
		seen.identity = lostIdentity
	}
	return seen
}

// watchedDigest notices any change of an object, by comparing it with the one that supd last saw or wrote.
type watchedDigest struct {
	Known   string        `json:"sha256"` // 0.5.0 has saved an MD5 digest under another name
	Changed manager.Timer `json:"changed"`
}

// accepts reports whether the digest is the known one, or the first.
func (w *watchedDigest) accepts(digest string) bool { return w.Known == "" || w.Known == digest }

// hasChanged reports whether the digest has had the same other value for manager.RepairDelay. It records the first digest.
func (w *watchedDigest) hasChanged(digest string, now time.Duration) bool {
	w.Known = cmp.Or(w.Known, digest)
	if digest == w.Known {
		digest = ""
	}
	return w.Changed.Lasted(digest, now, manager.RepairDelay)
}

// splitInitFile returns the statements of an init file. Each ends with the first line that ends with a semicolon.
func splitInitFile(text string) (statements []string) {
	for statement := range strings.SplitSeq(text+"\n", ";\n") {
		if statement = strings.TrimSpace(statement); statement != "" {
			statements = append(statements, statement)
		}
	}
	return statements
}

var extraAccountStatement = regexp.MustCompile(`(?m)^(CREATE OR REPLACE USER |CREATE TABLE IF NOT EXISTS mysql\.|GRANT .* TO )` + extraAccounts + `\b.*;$`)

// extraAccountStatements leaves out the user's own statements in an init file.
func extraAccountStatements(text string) []string {
	return splitInitFile(strings.Join(extraAccountStatement.FindAllString(text, -1), "\n"))
}
