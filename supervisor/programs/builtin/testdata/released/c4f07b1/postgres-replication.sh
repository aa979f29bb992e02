# Replication for PostgreSQL 15 and later. The server reads a generated configuration that includes the user's.
extend create server

# All replicas connect under this name, so scaling changes no setting, and a backup never counts as a replica.
standby=supd_replica
quorum="ANY 1 ($standby)"

# required lists the settings that override the user's arguments and ALTER SYSTEM. With a longer retry interval, for example,
# the function applied could report a position too early, and a replica with fewer commits could win the election.
required=(-c hot_standby=on -c wal_log_hints=on -c wal_retrieve_retry_interval=500ms -c recovery_min_apply_delay=0
  -c recovery_target_timeline=latest -c primary_slot_name= -c "config_file=$run/postgresql.conf")

prepare() {
  from_file POSTGRES_USER POSTGRES_PASSWORD
  leave_root postgres /var/lib/postgresql "$PGDATA" -- "$0" "$@"
  dir=$(tools)
  primary="host=$SUP_PRIMARY_IP port=$SUP_PRIMARY_PORT user=$account passfile=$run/pgpass connect_timeout=3"
  unset PGPASSWORD PGHOSTADDR PGOPTIONS PGSERVICE
}

# query PSQL_ARG... runs SQL on this member's server.
query() {
  local lock
  mapfile -t lock <"$PGDATA/postmaster.pid" || return
  PGPASSWORD=$POSTGRES_PASSWORD PGCONNECT_TIMEOUT=5 "$dir/psql" -XAtqw -v ON_ERROR_STOP=1 -h "${lock[4]:-$run}" -p "${lock[3]}" \
    -U "${POSTGRES_USER:-postgres}" -d postgres "$@"
}

# query_primary SQL runs SQL on the primary.
query_primary() { "$dir/psql" -XAtqw -d "$primary dbname=postgres tcp_user_timeout=10000 keepalives_idle=5" -c "$1"; }

answers() { [ "$(query -c "$2" 2>/dev/null)" = "$1" ]; }
control() { LC_ALL=C "$dir/pg_controldata" "$PGDATA" | sed -n "s/^$1: *//p"; }
number() { echo $((16#${1%/*} << 32 | 16#${1#*/})); } # of an LSN
configured() { (tool postgres -C "$@"); }

save_password() {
  local password=${REPLICATION_PASSWORD//\\/\\\\}
  save "$run/pgpass" <<<"*:*:*:$account:${password//:/\\:}"
}

# save_role ROLE CONNINFO STANDBYS writes the settings of a role. Replicas have synchronous commit on, so that it is
# already in effect when one is promoted.
save_role() {
  {
    printf '%s\n' "primary_conninfo = '${2//\'/\'\'}'" "synchronous_standby_names = '$3'"
    [ "$1" = replica ] || printf '%s\n' 'max_standby_streaming_delay = 0' 'max_standby_archive_delay = 0' # queries must not delay an election
  } | save "$run/role.conf"
  set_role "$1"
}

# assume ROLE CONNINFO STANDBYS gives the running server a role.
assume() {
  save_role "$@"
  "$dir/pg_ctl" -s reload
}

# expect SETTING VALUE waits until the server uses a value that assume has written.
expect() {
  await 40 "the server to accept connections" answers t 'SELECT true'
  await 10 "$1 to change. If ALTER SYSTEM or an argument sets it, remove that setting" answers "$2" "SHOW $1"
}

# remove_stale_lock removes a PID file whose number now belongs to another process, as it can after a power failure.
remove_stale_lock() {
  local pid
  [ -e "$PGDATA/postmaster.pid" ] || return 0
  read -r pid <"$PGDATA/postmaster.pid" || true
  [ "/proc/${pid#-}/cwd" -ef "$PGDATA" ] || rm "$PGDATA/postmaster.pid"
}

# pg_rewind deletes unknown files, so the sticky bit of a directory marks a rewind that has not finished.
rewinding() { [ -k "$PGDATA/global" ]; }
mark_rewind() {
  chmod "$1" "$PGDATA/global"
  sync "$PGDATA/global"
}

mark_standby() {
  touch "$PGDATA/standby.signal"
  sync "$PGDATA/standby.signal" "$PGDATA"
}

was_primary() { [ ! -e "$PGDATA/backup_label" ] && [[ $(control 'Database cluster state') != *@(down in|archive)\ recovery ]]; }

# single ARG... recovers a former primary and shuts it down, without accepting connections or removing WAL.
single() {
  rm -f "$PGDATA/standby.signal"
  (tool postgres --single "$@" -c wal_keep_size=2147483647 template1) </dev/null >/dev/null
}

# find_limits ARG... sets limits to the arguments without which a standby cannot start, because the primary had higher
# values than these arguments give.
find_limits() {
  local pair needed
  limits=()
  for pair in max_connections max_worker_processes max_wal_senders max_prepared_transactions:max_prepared_xacts \
    max_locks_per_transaction:max_locks_per_xact; do
    needed=$(control "${pair#*:} setting")
    (($(configured "${pair%:*}" "$@") >= needed)) || limits+=(-c "${pair%:*}=$needed")
  done
}

# admit_replicas FILE appends the account's rules to pg_hba.conf.
admit_replicas() {
  ! grep -q "^[^#]*\b$account\b" "$1" || return 0
  [ -w "$1" ] || die "$1 is read-only and has no rule for replicas. Add the line: host replication,postgres $account all scram-sha-256"
  printf '\n%s\n' "host replication,postgres $account all scram-sha-256" >>"$1"
  sync "$1"
}

# first_start ARG... writes the configuration of a read-only, detached server.
first_start() {
  local file name
  ! rewinding || die "a rewind of $PGDATA was interrupted. To replace the data, run: supctl rebuild $SUP_MEMBER"
  (($(<"$PGDATA/PG_VERSION") >= 15)) || die "failover requires PostgreSQL 15 or later"
  [ "$(configured data_directory "$@")" -ef "$PGDATA" ] || die "failover requires the data to be in PGDATA. Remove -D and data_directory, and set PGDATA"
  admit_replicas "$(configured hba_file "$@")"
  save_password
  save_role detached '' "$quorum"
  file=$(configured config_file "$@")
  printf '%s\n' "listen_addresses = '*'" 'wal_keep_size = 1GB' 'wal_receiver_timeout = 5s' "include '${file//\'/\'\'}'" \
    "include '$run/role.conf'" | save "$run/postgresql.conf"
  set -- "$@" "${required[@]}"
  [[ -z $(configured primary_conninfo "$@") && $(configured synchronous_standby_names "$@") = "$quorum" ]] ||
    die "failover manages primary_conninfo and synchronous_standby_names. Remove them from the arguments and from $PGDATA/postgresql.auto.conf"
  find_limits "$@"
  if [ ${#limits[@]} != 0 ] && was_primary; then single "$@"; fi # only a primary can lower the limits
  mark_standby
  touch "$run/configured"
}

create() {
  may_create "$PGDATA"
  POSTGRES_INITDB_ARGS="--data-checksums $POSTGRES_INITDB_ARGS" plain_create "$@"
}

server() {
  serves "$@" || plain_server "$@"
  need_password
  dir=$(tools)
  unset PGPASSWORD # the WAL receiver would prefer it to the password file
  remove_stale_lock
  [ -e "$run/configured" ] || first_start "$@"
  set -- "$@" "${required[@]}" -p "$SUP_PORT_POSTGRES"
  limits=()
  [ ! -e "$PGDATA/standby.signal" ] || find_limits "$@"
  plain_server "$@" "${limits[@]}"
}

# applied sets position, and succeeds if a detached standby has applied all of its WAL. Recovery also pauses briefly when
# the receiver exits, and the last record may be incomplete. If received WAL remains, the position must therefore stay the
# same for two retry intervals.
applied() {
  local row now=${EPOCHREALTIME/[.,]/}
  row=$(query -c "SELECT pg_last_wal_replay_lsn() - '0/0', coalesce(pg_last_wal_replay_lsn() >= pg_last_wal_receive_lsn(), true)
    FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval'" 2>/dev/null) || row=
  if [[ -n $row && ${row%|*} != "$position" ]]; then position=${row%|*} unchanged_since=$now; fi
  [[ $row = *t ]] || { [ -n "$row" ] && ((now - unchanged_since > 1200000)); }
}

follow() {
  local conninfo="$primary application_name=$standby options='-c wal_sender_timeout=5s'"
  [ -e "$PGDATA/standby.signal" ] || die "cannot follow the primary: this server has been promoted"
  assume replica "$conninfo" "$quorum"
  expect primary_conninfo "$conninfo"
}

detach() {
  [ -e "$PGDATA/standby.signal" ] || die "cannot detach: this server has been promoted"
  assume detached '' "$quorum"
  expect primary_conninfo ''
  query -c 'SELECT pg_wal_replay_resume()' >/dev/null
  await 10 "the WAL receiver to exit" answers 0 'SELECT count(*) FROM pg_stat_wal_receiver'
}

# create_account runs after each promotion, because the database may be older than the password.
create_account() {
  query >/dev/null <<SQL
SET synchronous_commit = local;
SET password_encryption = 'scram-sha-256';
SET log_statement = none;
SET log_min_duration_statement = -1;
SET log_min_error_statement = panic;
\set VERBOSITY terse
\getenv password REPLICATION_PASSWORD
BEGIN;
SELECT 'CREATE ROLE $account' WHERE to_regrole('$account') IS NULL \gexec
ALTER ROLE $account LOGIN REPLICATION PASSWORD :'password';
SELECT 'GRANT pg_checkpoint TO $account' WHERE NOT pg_has_role('$account', 'pg_checkpoint', 'member') \gexec
GRANT CONNECT ON DATABASE postgres TO $account;
GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text),
  pg_read_binary_file(text, bigint, bigint, boolean) TO $account;
COMMIT;
SQL
  touch "$run/account"
}

promote() {
  local standbys=
  if synchronous; then standbys=$quorum; else touch "$run/asynchronous"; fi
  assume primary '' "$standbys"
  # A former primary may accept no connections until it is promoted. An earlier attempt may finish at any moment.
  [ ! -e "$PGDATA/standby.signal" ] || "$dir/pg_ctl" -s -W promote || [ ! -e "$PGDATA/standby.signal" ]
  await 50 "the promotion to finish" answers f 'SELECT pg_is_in_recovery()'
  expect synchronous_standby_names "$standbys"
  if synchronous && [ -e "$run/asynchronous" ]; then
    query -c CHECKPOINT # commits wait only after the checkpointer has read the setting
    rm "$run/asynchronous"
  fi
  [ -e "$run/account" ] || create_account
}

status() {
  if [ "$(role)" = detached ]; then
    if retry 3 applied; then echo "position=$position streaming=false"; else echo streaming=false; fi
    return
  fi
  query -c "SELECT CASE WHEN pg_is_in_recovery()
    THEN format('position=%s streaming=%s', pg_last_wal_replay_lsn() - '0/0', EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')::text)
    ELSE format('position=%s replicas=%s', pg_current_wal_flush_lsn() - '0/0', count(*)) END
    FROM pg_stat_replication WHERE application_name = '$standby' AND state = 'streaming'"
}

ready() {
  query -c 'SELECT 1' >/dev/null
  probe_disk "$PGDATA"
}

clone() { "$dir/pg_basebackup" -w -d "$primary tcp_user_timeout=30000 keepalives_idle=5" -D "$1" --wal-method=stream --checkpoint=fast --no-manifest; }

# start_standby ARG... starts a temporary standby that has only a Unix socket.
start_standby() {
  local options=(-c config_file=/dev/null -c "hba_file=$run/rejoin.hba" -c listen_addresses= -k "$run" -c wal_keep_size=2147483647
    -c wal_retrieve_retry_interval=500ms -c shared_preload_libraries= "$@")
  echo 'local all all trust' >"$run/rejoin.hba"
  find_limits "${options[@]}"
  mark_standby
  background tool postgres "${options[@]}" "${limits[@]}"
}

recovered() { alive && applied; }

consistent() {
  alive
  answers t 'SELECT true' && return
  query_primary 'SELECT 1' >/dev/null || die "lost the connection to the primary before the rewind was complete"
  return 1
}

# find_end shuts the database down cleanly, as pg_rewind requires. It sets timeline and end to where its WAL ends.
find_end() {
  local recovering
  if was_primary; then
    find_limits -c config_file=/dev/null
    [ "$(control 'Database cluster state')" = 'shut down' ] || single -c config_file=/dev/null -c wal_log_hints=on "${limits[@]}"
    end=$(($(number "$(control 'Latest checkpoint location')") + 1))
  else
    start_standby -c primary_conninfo=
    await 3600 "the local WAL to be applied" recovered
    query -c CHECKPOINT # makes the shutdown record the exact position
    finish INT
    end=$position
  fi
  timeline=$(control "Latest checkpoint's TimeLineID") recovering=$(control "Min recovery ending loc's timeline")
  ((recovering <= timeline)) || timeline=$recovering
}

# ancestry TIMELINE prints the primary's list of the timelines that precede one, and where each ended.
ancestry() { query_primary "SELECT encode(pg_read_binary_file('pg_wal/$(printf %08X "$1").history', 0, 1000000, true), 'escape')"; }

rewind() {
  query_primary CHECKPOINT # pg_rewind reads the primary's timeline from its last checkpoint
  mark_rewind +t
  "$dir/pg_rewind" --no-ensure-shutdown -D "$PGDATA" --source-server "$primary dbname=postgres tcp_user_timeout=30000 keepalives_idle=5" ||
    rebuild "pg_rewind failed"
  supply_locale # the primary may have a newer database that needs it
  # Until the standby is consistent, it cannot report a position, and would block an election.
  start_standby -c "primary_conninfo=$primary application_name=supd_rejoin"
  await 3600 "the rewound database to become consistent" consistent
  finish INT
  mark_rewind -t
}

rejoin() {
  local row id segment current size oldest fork theirs
  save_password
  row=$(query_primary "SELECT system_identifier, pg_walfile_name(pg_current_wal_lsn()), pg_current_wal_lsn() - '0/0',
    pg_size_bytes(current_setting('wal_segment_size')),
    (SELECT min(substr(f, 9)) FROM pg_ls_dir('pg_wal', false, false) f WHERE f ~ '^[0-9A-F]{24}\$') FROM pg_control_system()")
  IFS='|' read -r id segment current size oldest <<<"$row"
  writable "$PGDATA"
  chmod 00700 "$PGDATA"
  if [[ ! -e $PGDATA/PG_VERSION || -e $PGDATA/.supd-made ]]; then
    for row in "$PGDATA"/*; do
      [ -e "$PGDATA/.supd-made" ] || has 'lost\+found|.*\.conf' "${row##*/}" || rebuild "$PGDATA is not empty, but contains no database"
    done
    seed "$PGDATA" PG_VERSION clone
    return
  fi
  ! rewinding || rebuild "an earlier rewind was interrupted"
  [ "$(control 'Database system identifier')" = "$id" ] || rebuild "it is not a copy of the primary's database"
  remove_stale_lock
  supply_locale
  if was_primary; then fork=-1; else fork=$current; fi # each promotion starts a timeline, so a former primary cannot be on the current one
  find_end
  if ((timeline != 16#${segment:0:8})); then
    theirs=$(ancestry $((16#${segment:0:8})))
    fork=$(awk -v timeline="$timeline" '$1 == timeline { print $2 }' <<<"$theirs")
    [ -n "$fork" ] || rebuild "the primary does not descend from its timeline $timeline"
    fork=$(number "$fork")
  elif ((end > fork)); then
    rebuild "it has changes that the primary lacks on the same timeline"
  fi
  if ((timeline > 1)); then
    theirs=$(ancestry "$timeline")
    [[ -z $theirs || $theirs = "$(cat "$PGDATA/pg_wal/$(printf %08X "$timeline").history")" ]] || rebuild "its timeline $timeline differs from the primary's"
  fi
  (((end < fork ? end : fork) >= (16#${oldest:0:8} << 32) + 16#${oldest:8} * size)) ||
    rebuild "the primary no longer has the WAL that it needs. To keep more WAL, raise wal_keep_size"
  ((end <= fork)) || rewind
}
