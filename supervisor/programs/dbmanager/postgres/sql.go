package postgres

import (
	"fmt"
	"strings"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/xslices"
)

const (
	// standbyName is the replicas' shared identity. A backup or a rejoining member has another name, and never acknowledges a commit.
	standbyName = "supd_replica"
	anyOne      = "ANY 1 "
	// quorum is the value of synchronous_standby_names on a standby.
	quorum = anyOne + "(" + standbyName + ")"

	// localAccount is a superuser without a password. Only the server's own operating system user can log in as this role.
	localAccount = "supd_local"
	// slotPrefix begins the names of the members' replication slots.
	slotPrefix = "supd_member_"
)

// literal quotes a string, whatever standard_conforming_strings is.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

// digestOf returns an expression for the digest of a text in any encoding. A host in FIPS mode has no MD5.
func digestOf(text string) string {
	return `encode(sha256(replace(` + text + `, E'\\', E'\\\\')::bytea), 'hex')`
}

const (
	isMemberSlot = "slot_name ~ '^" + slotPrefix + "[0-9]+$'"
	hasFreeSlot  = "(SELECT count(*) FROM pg_replication_slots) < current_setting('max_replication_slots')::int"
	// isFailoverSlot is true for a slot that replicas can copy. A slot has no position until its creation is complete.
	isFailoverSlot = "failover AND NOT temporary AND invalidation_reason IS NULL AND confirmed_flush_lsn IS NOT NULL"
)

// isObsoleteSlot is true for a slot that has exceeded the limit, or whose member the set no longer has.
func isObsoleteSlot(ownSlot string, ordinals []string) string {
	condition := "wal_status = 'lost' OR slot_name = " + literal(ownSlot)
	if len(ordinals) > 0 {
		slots := xslices.Map(ordinals, func(ordinal string) string { return literal(slotPrefix + ordinal) })
		condition += " OR slot_name NOT IN (" + strings.Join(slots, ", ") + ")"
	}
	return isMemberSlot + " AND NOT active AND (" + condition + ")"
}

// weakenedSettings is a query for the settings that suspend a guarantee, as NAME:system if ALTER SYSTEM has set them, and otherwise
// as NAME:file. A value for this session's role or database hides the server's, which then comes from the files.
func (m *member) weakenedSettings() string {
	return `SELECT string_agg(name || CASE WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN ':system' ELSE ':file' END, ' ')
  FROM (SELECT name, setting, sourcefile FROM pg_settings WHERE source IN ('configuration file', 'command line')
    UNION ALL SELECT name, lower(setting), sourcefile FROM pg_file_settings WHERE name = 'synchronous_commit' AND applied
      AND EXISTS (SELECT FROM pg_settings WHERE name = 'synchronous_commit' AND source ~ 'user|database|global')) settings
  WHERE CASE name
    WHEN 'synchronous_standby_names' THEN sourcefile NOT IN (` + literal(m.Path(roleConf)) + `, ` + literal(m.Path(gateConf)) + `)
    WHEN 'synchronous_commit' THEN setting NOT IN ('on', 'true', 'yes', '1', 'remote_apply')
    WHEN 'fsync' THEN setting <> 'on'
    WHEN 'primary_conninfo' THEN sourcefile LIKE '%/postgresql.auto.conf'
    WHEN 'primary_slot_name' THEN sourcefile LIKE '%/postgresql.auto.conf' END`
}

// newlyWeakenedSettings is an expression for weakenedSettings. That query takes longer than all others together, and only a reload
// can change its result. A session that has found nothing therefore remembers when it last read the configuration.
func (m *member) newlyWeakenedSettings() string {
	return `CASE WHEN current_setting('supd.settings_checked', true) IS DISTINCT FROM pg_conf_load_time()::text
  THEN coalesce((` + m.weakenedSettings() + `), left(set_config('supd.settings_checked', pg_conf_load_time()::text, false), 0)) END`
}

// allowedConnections is an expression for the number of sessions that users without privileges can have.
const allowedConnections = `current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - coalesce(current_setting('reserved_connections', true)::int, 0)`

// freeConnections is a query for the number of further sessions that those users could open without supd's.
const freeConnections = `SELECT ` + allowedConnections + ` - count(*)
  FROM pg_stat_activity WHERE backend_type = 'client backend' AND application_name <> 'supd'`

// withStandbys defines the clients whose name lets them acknowledge commits, including logical ones. A session that has
// outlived its role has no usename. A connection that lingers has the same identity as the one that has replaced it.
func withStandbys(replicas manager.Replicas, admitted manager.Admission) string {
	// A member has no slot until it could create one, and never with the scripts of release 0.3.0. mayLackSlot is true for a
	// client that can be such a member: the set has enough replicas, and one of them has that address or has no slot on the primary.
	mayLackSlot := "true"
	if replicas.Known {
		mayLackSlot = fmt.Sprintf(`count(*) FILTER (WHERE usename = '%s') OVER () <= %d
    AND (host(client_addr) = ANY (string_to_array(%s, ' '))
      OR (SELECT count(*) FROM pg_replication_slots WHERE %s) < %[2]d)`,
			manager.Account, len(replicas.IPs), literal(strings.Join(replicas.IPs, " ")), isMemberSlot)
	}

	return `WITH standbys AS (SELECT state, flush_lsn, reply_time, coalesce(host(client_addr), 'localhost') AS address,
    coalesce(nullif(lower(application_name), '` + standbyName + `'), pid::text) AS identity,
    (coalesce(usename = '` + manager.Account + `', true) AND (slot_name IS NOT NULL OR ` + mayLackSlot + `)) IS TRUE AS is_member
  FROM pg_stat_replication LEFT JOIN pg_replication_slots ON active_pid = pid AND ` + isMemberSlot + `
  WHERE ` + hasAdmittedName(admitted) + ` AND state NOT IN ('startup', 'backup'))`
}

// gateColumns are the columns of parseGate, except for the position. They require withStandbys.
const gateColumns = `(SELECT max(flush_lsn) - '0/0' FROM standbys WHERE is_member AND state = 'streaming') AS confirmed,
  (SELECT string_agg(address, ' ' ORDER BY address) FROM standbys
    WHERE NOT is_member AND current_setting('synchronous_standby_names') <> '') AS outsiders`

// blockedCommits is a query for the reason why applications cannot commit. A read-only default counts if it applies to the whole
// server, or to every database that applications would use.
const blockedCommits = `SELECT CASE
  WHEN pg_is_in_recovery() THEN 'read-only'
  WHEN current_setting('synchronous_standby_names') <> '' AND NOT EXISTS (SELECT FROM standbys WHERE state = 'streaming') THEN 'replicas'
  WHEN CASE WHEN current_setting('default_transaction_read_only')::bool
    THEN (SELECT source !~ 'user|database' FROM pg_settings WHERE name = 'default_transaction_read_only') END THEN 'read-only'
  WHEN NOT EXISTS (SELECT FROM pg_database d WHERE datallowconn AND NOT datistemplate
    AND (datname <> 'postgres' OR NOT EXISTS (SELECT FROM pg_database WHERE datname <> 'postgres' AND NOT datistemplate))
    AND NOT EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) setting
      WHERE setdatabase = d.oid AND setrole = 0 AND setting ~* '^default_transaction_read_only=(on|true|yes|1)')) THEN 'read-only' END`

// slowCommit is a query that identifies the oldest statement that is waiting for a replica, if it is not a recent one.
// The server does not record when a wait began.
const slowCommit = `SELECT extract(epoch FROM min(query_start)) FROM pg_stat_activity
  WHERE wait_event = 'SyncRep' AND query_start < now() - interval '3s'`

const primaryNotice = `SELECT CASE
  WHEN EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) setting
    WHERE setting ~* '^synchronous_commit=(?!on|true|yes|1|remote_apply)') THEN 'session-commits'
  WHEN EXISTS (SELECT FROM pg_replication_slots WHERE NOT temporary AND NOT starts_with(slot_name, '` + slotPrefix + `')) THEN 'slots' END`

// lostDatabase is a query for the statement that makes the database postgres usable again, if it needs one.
const lostDatabase = `SELECT CASE (SELECT datallowconn FROM pg_database WHERE datname = 'postgres') WHEN true THEN NULL
  WHEN false THEN 'ALTER DATABASE postgres ALLOW_CONNECTIONS true' ELSE 'CREATE DATABASE postgres TEMPLATE template0' END`

// rewindFunctions lists the functions that the account needs for pg_rewind and for the synchronization of slots.
const rewindFunctions = `SELECT oid FROM pg_proc WHERE oid IN ('pg_ls_dir(text, boolean, boolean)'::regprocedure,
  'pg_stat_file(text, boolean)'::regprocedure, 'pg_read_binary_file(text)'::regprocedure,
  'pg_read_binary_file(text, bigint, bigint, boolean)'::regprocedure, to_regprocedure('pg_log_standby_snapshot()'))
  AND current_database() = 'postgres' ORDER BY oid`

// accountsDigest is a query for a value that changes with supd's roles and their privileges. It needs the database postgres.
var accountsDigest = "SELECT " + digestOf(`concat(
    ARRAY(SELECT roles FROM pg_authid roles WHERE rolname IN ('`+manager.Account+`', '`+localAccount+`') ORDER BY oid),
    pg_has_role(id, 'pg_checkpoint', 'member'), has_database_privilege(id, current_database(), 'CONNECT'),
    ARRAY(SELECT has_function_privilege(id, oid, 'EXECUTE') FROM (`+rewindFunctions+`) functions))`) + `
  FROM CAST(to_regrole('` + manager.Account + `') AS oid) id WHERE current_database() = 'postgres'`

// unreplicatedWrites makes a session commit even if no replica can connect.
const unreplicatedWrites = "SET synchronous_commit = local; SET default_transaction_read_only = off; SET lock_timeout = '2s'"

// primaryQuery has the columns of parsePrimary.
func (m *member) primaryQuery() string {
	return withStandbys(m.Replicas, m.Admission) + ` SELECT pg_is_in_recovery() AS recovering,
  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0' AS position,
  (SELECT string_agg(concat(identity, '@', extract(epoch FROM reply_time)), ' ') FROM standbys WHERE is_member AND state = 'streaming') AS replies,
  ` + m.newlyWeakenedSettings() + ` AS weakened, (` + freeConnections + `) AS free, (` + blockedCommits + `) AS blocked,
  (` + slowCommit + `) AS slow_commit, (` + primaryNotice + `) AS notice,
  EXISTS (SELECT FROM pg_replication_slots WHERE ` + m.isObsoleteSlot() + `) AS has_obsolete_slot,
  (` + lostDatabase + `) AS database_repair, (` + accountsDigest + `) AS accounts, ` + gateColumns
}

// replicaQuery has the columns of parseReplica. A receiver shows as streaming even while the primary refuses its request. Its
// two times are equal until the first message. A receiver that works exits when it has had no message for wal_receiver_timeout.
func (m *member) replicaQuery() string {
	return `SELECT pg_is_in_recovery() AS recovering, pg_last_wal_replay_lsn() - '0/0' AS position, pg_last_wal_receive_lsn() - '0/0' AS flushed,
  (SELECT (now() - last_msg_receipt_time > nullif(current_setting('wal_receiver_timeout')::interval, '0') + '2s') IS TRUE
    FROM pg_stat_wal_receiver WHERE status = 'streaming' AND last_msg_send_time <> last_msg_receipt_time) AS is_overdue,
  EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND coalesce(wait_event = 'RecoveryWalStream', true)) AS awaits_wal,
  CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END AS paused,
  ` + m.newlyWeakenedSettings() + ` AS weakened, (` + freeConnections + `) AS free`
}

// replayQuery has the columns of parseReplay.
const replayQuery = `SELECT pg_is_in_recovery() AS recovering, pg_last_wal_replay_lsn() - '0/0' AS position,
  pg_last_wal_receive_lsn() - '0/0' AS flushed, bool_or(backend_type = 'walreceiver') AS receiving,
  bool_or(backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval') AS idle FROM pg_stat_activity`

// releaseReplay resumes a paused replay, and ends the transactions that it may be waiting for. A reload does not shorten
// a wait that has begun, and the server does not say which session causes it.
const releaseReplay = `SELECT pg_wal_replay_resume();
  SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE backend_type IN ('client backend', 'walsender') AND xact_start IS NOT NULL AND application_name <> 'supd'
    AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
      AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%'))`
