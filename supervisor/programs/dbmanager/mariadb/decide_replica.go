package mariadb

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/manager"
)

// absentAccount is an account that does not exist.
const absentAccount = "supd_disconnected"

// position adds up the sequence numbers of all domains in a list of GTIDs.
func position(gtids string) (sum int64) {
	for _, id := range parseGTIDs(gtids) {
		sum += id.sequence
	}
	return sum
}

type gtid struct {
	domain, serverID string
	sequence         int64
}

func parseGTIDs(list string) (ids []gtid) {
	for text := range strings.SplitSeq(list, ",") {
		if parts := strings.Split(strings.TrimSpace(text), "-"); len(parts) == 3 {
			ids = append(ids, gtid{domain: parts[0], serverID: parts[1], sequence: number(parts[2])})
		}
	}
	return ids
}

// link has the columns of SHOW SLAVE STATUS. It is empty on a primary.
type link row

func (l link) exists() bool { return len(l) != 0 }

func (l link) ioStopped() bool { return l["Slave_IO_Running"] == "No" }

func (l link) sqlStopped() bool { return l["Slave_SQL_Running"] == "No" }

func (l link) isStreaming() bool {
	return l["Slave_IO_Running"] == "Yes" && l["Slave_SQL_Running"] == "Yes"
}

// isStopped reports whether the link needs a statement before it can stream.
func (l link) isStopped() bool {
	return l.ioStopped() || l.sqlStopped() || l["Master_User"] == absentAccount
}

func (l link) source() string { return l["Master_Host"] + ":" + l["Master_Port"] }

func (l link) received() int64 { return position(l["Gtid_IO_Pos"]) }

func (l link) readPosition() logPosition {
	return logPosition{File: l["Master_Log_File"], Offset: row(l).number("Read_Master_Log_Pos")}
}

// usesFilePositions reports whether a user has turned GTIDs off. Each new connection then sets gtid_slave_pos to what was received.
func (l link) usesFilePositions() bool {
	return l["Using_Gtid"] == "No" && l["Master_User"] != absentAccount
}

// filters returns the settings that make a replica leave out changes.
func (l link) filters() (text string) {
	const names = "Do_DB Do_Table Do_Domain_Ids Ignore_DB Ignore_Table Ignore_Domain_Ids Wild_Do_Table Wild_Ignore_Table Ignore_Server_Ids Rewrite_DB"
	for name := range strings.FieldsSeq(names) {
		text += strconv.QuoteToASCII(l["Replicate_"+name]) // the saved state would change a name that is not UTF-8
	}
	return text + l["Skip_Counter"]
}

// tlsOptions returns the end of CHANGE MASTER. A replica that does not verify the primary uses TLS if the primary offers it.
func (l link) tlsOptions(offersTLS, requiresTLS, lacksProof bool, caFile string) string {
	comesFromSetWithTLS := strings.HasSuffix(l["Master_SSL_CA_File"], "/tls/ca.crt")
	hasOwnCA := l["Master_SSL_CA_File"] != "" || l["Master_SSL_CA_Path"] != ""
	switch {
	case requiresTLS:
		return ", master_ssl = 1, master_ssl_ca = " + literal(caFile) + ", master_ssl_verify_server_cert = 1"
	case offersTLS || comesFromSetWithTLS:
		return ", master_ssl = 1, master_ssl_ca = '', master_ssl_verify_server_cert = 0"
	case lacksProof && !hasOwnCA: // since 11.4, the default refuses such a primary
		return ", master_ssl_verify_server_cert = 0"
	}
	return ""
}

// relay is the state of a replica's relay log.
type relay struct {
	link link
	// received is the highest position that the log has ever had.
	applied, received int64
}

// hasBacklog reports whether the relay log contains transactions that have not been applied. RESET SLAVE clears the file name.
func (r relay) hasBacklog() bool {
	return r.link["Master_Log_File"] != "" && r.applied < r.link.received()
}

// isSettled reports whether the server has applied its relay log, or cannot apply any more of it.
func (r relay) isSettled() bool { return r.link["Slave_SQL_Running"] != "Yes" || !r.hasBacklog() }

// pendingAt returns the position after which the server is applying a transaction, or "" if it is applying none.
func (r relay) pendingAt() string {
	if r.isSettled() {
		return ""
	}
	return fmt.Sprint(r.applied)
}

// mayContinue reports whether the server is applying a backlog, to which the IO thread can append without a change of the link.
func (r relay) mayContinue() bool {
	return !r.isSettled() && r.link["Using_Gtid"] == "Slave_Pos" && r.link["SQL_Delay"] == "0"
}

// replicaFaults has what whyBroken needs besides the link.
type replicaFaults struct {
	// source is the primary that supd has ordered.
	source           string
	skipped, written bool
}

// whyBroken says why a following replica needs a rejoin, or returns "".
func whyBroken(l link, faults replicaFaults) string {
	switch {
	case !l.exists():
		return "replication-reset"
	case faults.skipped:
		return "skipped-changes"
	case l.source() != faults.source:
		return "other-primary"
	case l.usesFilePositions():
		return "gtids-disabled"
	case faults.written:
		return "local-write"
	case l.sqlStopped() && l["Last_SQL_Errno"] != "0":
		return "sql-error-" + l["Last_SQL_Errno"]
	case l.ioStopped() && row(l).number("Last_IO_Errno") == divergedOrPurged:
		return fmt.Sprint("io-error-", divergedOrPurged)
	}
	return ""
}

func describeBroken(reason string, received int64) manager.Report {
	return manager.Report{"streaming=false", "broken=" + reason, fmt.Sprint("received=", received)}
}

func describeFollowing(r relay, streaming bool) (report manager.Report) {
	report.Add("position", r.applied)
	report.Add("streaming", streaming)
	report.Add("received", max(r.applied, r.received))
	return report
}

func describeDraining(r relay, progress manager.Progress) manager.Report {
	return manager.Report{"streaming=false", "progress=" + progress.String(), fmt.Sprint("received=", max(r.applied, r.received))}
}

// describeDrained has a position only if the member has applied everything that it may have acknowledged.
func describeDrained(r relay, skipped bool) manager.Report {
	report := manager.Report{"streaming=false"}
	switch {
	case skipped:
		report.Add("broken", "skipped-changes")
	case r.applied < r.received:
		report.Add("broken", "transactions-not-applied")
	default:
		report.Add("position", r.applied)
	}
	report.Add("received", max(r.applied, r.received))
	return report
}

// deletedLog follows a link that stands still. After RESET MASTER, a link gets heartbeats but no changes. A link that advances
// needs no check.
type deletedLog struct {
	// Since is when the link reached Place, or the time of the last check.
	Since time.Duration `json:"since"`
	Place string        `json:"place"`
	// Misses counts the checks in a row in which the primary lacked that place.
	Misses int `json:"misses"`
}

// isDue reports whether the primary must be asked now.
func (d *deletedLog) isDue(l link, now time.Duration) bool {
	const interval = 10 * time.Second
	at := l.readPosition()
	if place := fmt.Sprint(l["Master_Host"], "/", at.File, "/", at.Offset); place != d.Place {
		*d = deletedLog{Since: now, Place: place}
	}

	if at.File == "" || d.isConfirmed() || !l.isStreaming() || now-d.Since < interval {
		return false
	}
	d.Since = now
	return true
}

func (d *deletedLog) record(missing bool) {
	d.Misses++
	if !missing {
		d.Misses = 0
	}
}

func (d *deletedLog) isConfirmed() bool { return d.Misses >= 2 }

// lacksPlaceQuery asks the primary whether it lacks the link's place. SHOW BINARY LOGS would need the log's lock, which commits hold
// while they wait for this very replica. BINLOG_GTID_POS reads the file instead, so the query skips it if the link has everything.
func lacksPlaceQuery(l link) string {
	at := l.readPosition()
	return fmt.Sprintf("SELECT IF(@@gtid_binlog_pos = %s, 0, BINLOG_GTID_POS(%s, %d) IS NULL) AS missing",
		literal(l["Gtid_IO_Pos"]), literal(at.File), at.Offset)
}
