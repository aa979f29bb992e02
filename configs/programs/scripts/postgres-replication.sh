# Replication for PostgreSQL 15 and later. The server reads a generated configuration that includes the user's.

# All replicas connect under this name, so scaling changes no setting, and a backup never counts as a replica.
standby=supd_replica
quorum="ANY 1 ($standby)"

# required lists the settings that override the user's arguments and ALTER SYSTEM. With a longer retry interval, for example,
# the function applied could report a position too early, and a replica with fewer commits could win the election.
required=(-c hot_standby=on -c wal_log_hints=on -c wal_retrieve_retry_interval=500ms -c recovery_min_apply_delay=0
  -c recovery_target_timeline=latest -c primary_slot_name= -c "config_file=$run/postgresql.conf")

# The server runs these functions as its restore_command and recovery_end_command.
callbacks='fetch_wal|end_recovery'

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

# query_primary SQL [SECONDS] runs SQL on the primary.
query_primary() { timeout --foreground "${2:-0}" "$dir/psql" -XAtqw -d "$primary dbname=postgres tcp_user_timeout=10000 keepalives_idle=5" -c "$1"; }

answers() { [ "$(query -c "$2" 2>/dev/null)" = "$1" ]; }
number() { echo $((16#${1%/*} << 32 | 16#${1#*/})); } # of an LSN
configured() { (tool postgres -C "$@") || die "cannot read the setting $1"; }
history_name() { printf '%08X.history\n' "$1"; }

# control FIELD prints a field of the control file. Assign the output to a variable, so that a failure is not ignored.
control() { LC_ALL=C "$dir/pg_controldata" "$PGDATA" | sed -n "s/^$1: *//p" | grep . || die "cannot read \"$1\" from the control file in $PGDATA"; }

# in_state PATTERN succeeds if the state in the control file matches the regular expression.
in_state() {
  local state
  state=$(control 'Database cluster state') || exit 1
  has "$1" "$state"
}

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
  rm -f "$run/timeline" "$run/stalled"
  save_role "$@"
  "$dir/pg_ctl" -s reload
}

# weakened is a query for the settings with which ALTER SYSTEM has suspended a guarantee.
weakened="SELECT string_agg(name, ' ') FROM pg_settings WHERE sourcefile LIKE '%/postgresql.auto.conf' AND CASE name
  WHEN 'synchronous_standby_names' THEN setting <> '$quorum'
  WHEN 'synchronous_commit' THEN setting NOT IN ('on', 'remote_apply')
  WHEN 'fsync' THEN setting <> 'on'
  WHEN 'primary_conninfo' THEN true END"

# restore_settings NAMES undoes ALTER SYSTEM, unless the member is a primary that commits alone anyway.
restore_settings() {
  local name role_settings
  role_settings=$(<"$run/role.conf")
  [[ $role_settings = *"$quorum"* ]] || return 0

  for name in $1; do
    note_weakened "$name"
    if has_role primary; then touch "$run/asynchronous"; fi
    query -c "ALTER SYSTEM RESET $name" -c 'SELECT pg_reload_conf()' >/dev/null
  done
}

# expect SETTING VALUE waits until the server uses a value that assume has written.
expect() {
  local names
  await 40 "the server to accept connections" answers t 'SELECT true'
  names=$(query -c "$weakened")
  restore_settings "$names"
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

was_primary() { [ ! -e "$PGDATA/backup_label" ] && ! in_state 'shut down in recovery|in archive recovery'; }

# single ARG... recovers a former primary and shuts it down, without accepting connections or removing WAL.
single() {
  rm -f "$PGDATA/standby.signal"
  (tool postgres --single "$@" -c wal_keep_size=2147483647 template1) </dev/null >/dev/null
}

# find_limits ARG... sets limits to the arguments without which a standby cannot start, because the primary had higher
# values than these arguments give.
find_limits() {
  local pair needed given
  limits=()
  for pair in max_connections max_worker_processes max_wal_senders max_prepared_transactions:max_prepared_xacts \
    max_locks_per_transaction:max_locks_per_xact; do
    needed=$(control "${pair#*:} setting")
    given=$(configured "${pair%:*}" "$@")
    ((given >= needed)) || limits+=(-c "${pair%:*}=$needed")
  done
}

# admit_replicas FILE appends the account's rules to pg_hba.conf.
admit_replicas() {
  [ -r "$1" ] || die "cannot read $1"
  ! grep -q "^[^#]*\b$account\b" "$1" || return 0
  [ -w "$1" ] || die "$1 is read-only and has no rule for replicas. Add the line: host replication,postgres $account all scram-sha-256"
  printf '\n%s\n' "host replication,postgres $account all scram-sha-256" >>"$1"
  sync "$1"
}

# The WAL archive can hold changes that the set has abandoned, for example by restoring a snapshot. A server therefore
# reads the archive only to restore a backup, or to catch up on the timeline of its primary.

# restores_backup succeeds if the user has provided a backup that has not been promoted yet. The scripts of release c4f07b1
# left recovery.signal behind, so that file does not count if the server has passed a readiness probe since its creation.
restores_backup() {
  local signal=$PGDATA/recovery.signal
  [ ! -e "$run/rejoined" ] || return 1
  if [[ -e $PGDATA/backup_label || -e $PGDATA/supd-restoring ]]; then return 0; fi
  [[ -e $signal && ! $PGDATA/.supd-probe -nt $signal ]]
}

forget_backup() { rm -f "$PGDATA/recovery.signal" "$PGDATA/supd-restoring"; }

# no_targets keeps a standby from ending its recovery, and from promoting itself.
no_targets=(--recovery_target{,_lsn,_name,_time,_xid}=)

# restrict_recovery ARG... adds the overrides for a server that is not restoring a backup.
restrict_recovery() {
  local word fetch=
  for word; do # PostgreSQL refuses to clear one kind of target while an argument sets another
    if [[ ${word,,} =~ ^(--|-c\ *)?(recovery.target(.lsn|.name|.time|.xid)?=). ]]; then overrides+=(-c "${BASH_REMATCH[2]}"); fi
  done

  [ ! -s "$run/restore_command" ] || fetch="test -e $run/timeline && exec $bin/program-replication fetch_wal %f %p %r"
  overrides+=("${no_targets[@]}" -c "restore_command=$fetch")
}

# save_command SETTING ARG... keeps the user's value of a setting that a callback replaces.
save_command() {
  local command
  command=$(configured "$@")
  printf %s "$command" | save "$run/$1"
}

# run_command SETTING FILE PATH OLDEST runs a saved command as the server would, with values for %f, %p and %r.
run_command() {
  local command percent=$'\1'
  command=$(<"$run/$1") || return 255
  command=${command//'%%'/$percent}
  command=${command//'%f'/$2}
  command=${command//'%p'/$3}
  command=${command//'%r'/$4}
  (cd "$PGDATA" && exec /bin/sh -c "${command//$percent/%}")
}

# fetch_wal FILE PATH OLDEST fetches a segment from the archive, if it belongs to the primary's timeline.
fetch_wal() {
  local timeline
  read -r timeline <"$run/timeline"
  has "${timeline}[0-9A-F]{16}" "$1" && run_command restore_command "$@"
}

# reserved is the content of a history file that only occupies its number. A standby would follow the real file.
reserved='# reserved by supd'

# reserve_timelines makes the next promotion choose a timeline that the archive does not have.
reserve_timelines() {
  local timeline name code fetched=pg_wal/SUPDHISTORY
  [[ -s $run/restore_command && ! -e $PGDATA/supd-restoring ]] || return 0
  timeline=$(control "Latest checkpoint's TimeLineID")

  while true; do
    timeline=$((timeline + 1))
    name=$(history_name $timeline)
    [ ! -e "$PGDATA/pg_wal/$name" ] || continue

    code=0
    rm -f "$PGDATA/$fetched"
    run_command restore_command "$name" $fetched 000000000000000000000000 >&2 || code=$?
    ((code <= 125)) || die "restore_command failed with status $code" # as in PostgreSQL, other failures mean "not found"
    [[ $code = 0 && -e $PGDATA/$fetched ]] || return 0

    mv "$PGDATA/$fetched" "$run/$name"
    save "$PGDATA/pg_wal/$name" <<<"$reserved"
  done
}

# complete_timelines replaces the reserved history files after a promotion. Replicas fetch them from the primary.
complete_timelines() {
  local file
  for file in "$run"/*.history; do
    save "$PGDATA/pg_wal/${file##*/}" <"$file"
    rm "$file"
  done
}

# release_timelines removes the reservations of a promotion that did not finish. A standby cannot start with them.
release_timelines() {
  local i content files=("$PGDATA"/pg_wal/*.history)
  for ((i = ${#files[@]} - 1; i >= 0; i--)); do
    content=$(<"${files[i]}")
    [ "$content" = "$reserved" ] || break
    rm -f "${files[i]}" "$run/${files[i]##*/}"
  done
}

# A standby deletes the files of unlogged tables. After a clean shutdown of a primary, hard links preserve them until the
# same member is promoted again. The links are valid while the file supd-unlogged exists. PostgreSQL's tools skip
# directories whose names begin with pgsql_tmp.
links=pgsql_tmp.supd

find_databases() { databases=("$PGDATA"/base/[0-9]* "$PGDATA"/pg_tblspc/*/PG_*/[0-9]*); }

keep_unlogged() {
  local database init page_id inits=() gist_page_id=ff81
  find_databases
  for database in "${databases[@]}"; do inits+=("$database"/[0-9]*_init); done
  [ ${#inits[@]} != 0 ] || return 0

  for init in "${inits[@]}"; do # recovery resets a counter that the pages of a GiST index refer to
    page_id=$(tail -c 2 "$init" | od -An -tx2)
    [ "${page_id// /}" = $gist_page_id ] || continue
    say "emptying the unlogged tables, because one of them has a GiST index"
    return
  done

  for init in "${inits[@]}"; do
    mkdir -p "${init%/*}/$links"
    ln -t "${init%/*}/$links" "${init%_init}"{,.[0-9]*,_[fv]*}
  done
  sync -f "${databases[@]}"
  touch "$PGDATA/supd-unlogged"
}

discard_unlogged() {
  if [ -e "$PGDATA/supd-unlogged" ]; then
    rm "$PGDATA/supd-unlogged"
    sync "$PGDATA"
  fi
  find_databases
  rm -rf "${databases[@]/%//$links}"
}

# end_recovery OLDEST runs after the server has reset the unlogged tables, and before any session can open them.
end_recovery() {
  local database file
  if [ -e "$PGDATA/supd-unlogged" ]; then
    trap 'exit 255' EXIT # stops the server, which must not run with only some of the files
    find_databases
    for database in "${databases[@]}"; do
      for file in "$database/$links"/*; do ln -f "$file" "$database"; done
    done
    sync -f "${databases[@]}"
    discard_unlogged
    trap - EXIT
  fi
  run_command recovery_end_command %f %p "$1"
}

# check_database ARG... exits unless failover can manage the database.
check_database() {
  local version data
  ! rewinding || die "a rewind of $PGDATA was interrupted. To replace the data, run: supctl rebuild $SUP_MEMBER"
  version=$(<"$PGDATA/PG_VERSION")
  ((version >= 15)) || die "failover requires PostgreSQL 15 or later"
  data=$(configured data_directory "$@")
  [ "$data" -ef "$PGDATA" ] || die "failover requires the data to be in PGDATA. Remove -D and data_directory, and set PGDATA"
}

# configure ARG... writes the configuration of a read-only, detached server.
configure() {
  local file conninfo standbys
  file=$(configured hba_file "$@")
  admit_replicas "$file"
  save_password
  save_role detached '' "$quorum"
  save_command restore_command "$@"

  file=$(configured config_file "$@")
  printf '%s\n' "listen_addresses = '*'" 'wal_keep_size = 1GB' 'wal_receiver_timeout = 5s' "include '${file//\'/\'\'}'" \
    "include '$run/role.conf'" | save "$run/postgresql.conf"

  conninfo=$(configured primary_conninfo "$@" "${required[@]}")
  standbys=$(configured synchronous_standby_names "$@" "${required[@]}")
  [[ -z $conninfo && $standbys = "$quorum" ]] ||
    die "failover manages primary_conninfo and synchronous_standby_names. Remove them from the arguments and from $PGDATA/postgresql.auto.conf"
}

# first_start ARG... prepares the database to start as a standby.
first_start() {
  check_database "$@"
  configure "$@"

  if restores_backup; then
    discard_unlogged
    touch "$PGDATA/supd-restoring"
  elif was_primary; then
    forget_backup
    discard_unlogged
    find_limits "$@" "${required[@]}"
    [ ${#limits[@]} = 0 ] || single "$@" "${required[@]}" # only a primary can lower the limits
    if [ ! -e "$run/rejoined" ] && in_state 'shut down'; then keep_unlogged; fi
  fi

  mark_standby
  touch "$run/configured"
}

before_create() {
  may_create "$PGDATA"
  initdb_defaults+=(--data-checksums)
}

before_server() {
  need_password
  dir=$(tools)
  unset PGPASSWORD # the WAL receiver would prefer it to the password file
  remove_stale_lock
  release_timelines
  [ -e "$run/configured" ] || first_start "$@"

  [ -e "$PGDATA/standby.signal" ] || forget_backup
  [ -e "$PGDATA/supd-restoring" ] || restrict_recovery "$@"
  if [ -e "$PGDATA/supd-unlogged" ]; then
    save_command recovery_end_command "$@"
    overrides+=(-c "recovery_end_command=exec $bin/program-replication end_recovery %r")
  fi

  overrides+=("${required[@]}" -p "$SUP_PORT_POSTGRES")
  if [ -e "$PGDATA/standby.signal" ]; then
    find_limits "$@" "${overrides[@]}"
    overrides+=("${limits[@]}")
  fi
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
  ! has_role primary || die "cannot follow the primary: this server has been promoted"
  forget_backup
  discard_unlogged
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
  if [[ -e $PGDATA/standby.signal && ! -e $PGDATA/promote ]]; then reserve_timelines; fi
  assume primary '' "$standbys"

  # A former primary may accept no connections until it is promoted. An earlier attempt may finish at any moment.
  [ ! -e "$PGDATA/standby.signal" ] || "$dir/pg_ctl" -s -W promote || [ ! -e "$PGDATA/standby.signal" ]
  await 50 "the promotion to finish" answers f 'SELECT pg_is_in_recovery()'
  complete_timelines
  forget_backup

  expect synchronous_standby_names "$standbys"
  if synchronous && [ -e "$run/asynchronous" ]; then
    query -c CHECKPOINT # commits wait only after the checkpointer has read the setting
    rm "$run/asynchronous"
  fi
  [ -e "$run/account" ] || create_account
}

# read_primary [SECONDS] sets primary_id and primary_timeline, and the range of the primary's WAL from primary_start to primary_end.
read_primary() {
  local row segment size oldest
  row=$(query_primary "SELECT system_identifier, pg_walfile_name(pg_current_wal_lsn()), pg_current_wal_lsn() - '0/0',
    pg_size_bytes(current_setting('wal_segment_size')),
    (SELECT min(substr(f, 9)) FROM pg_ls_dir('pg_wal', false, false) f WHERE f ~ '^[0-9A-F]{24}\$') FROM pg_control_system()" "$1") || return 1
  IFS='|' read -r primary_id segment primary_end size oldest <<<"$row"
  primary_timeline=$((16#${segment:0:8}))
  primary_start=$(((16#${oldest:0:8} << 32) + 16#${oldest:8} * size))
}

# diagnose POSITION sets finding for a replica that is not streaming. It looks only every 15 seconds, so that an
# unreachable primary does not delay an election.
diagnose() {
  local since earlier
  [ -e "$run/stalled" ] || save "$run/stalled" <<<"$EPOCHSECONDS $1"
  read -r since earlier finding <"$run/stalled"
  ((EPOCHSECONDS - since >= 15)) || return 0

  finding=
  if (($1 > earlier)); then
    finding=syncing=replaying
  elif read_primary 2 && (($1 < primary_start)); then
    if [[ -s $run/restore_command && ! -e $run/timeline ]]; then
      printf '%08X\n' $primary_timeline | save "$run/timeline" # lets fetch_wal try the archive
    else
      finding=broken=wal-removed
    fi
  fi
  save "$run/stalled" <<<"$EPOCHSECONDS $1 $finding"
}

primary_status() {
  local row position replicas names
  row=$(query -c "SELECT pg_current_wal_flush_lsn() - '0/0', count(*), ($weakened)
    FROM pg_stat_replication WHERE application_name = '$standby' AND state = 'streaming'")
  IFS='|' read -r position replicas names <<<"$row"
  restore_settings "$names"
  report "position=$position" "replicas=$replicas"
}

replica_status() {
  local row recovering position streaming names finding
  row=$(query -c "SELECT pg_is_in_recovery(), pg_last_wal_replay_lsn() - '0/0',
    EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'), ($weakened)")
  IFS='|' read -r recovering position streaming names <<<"$row"
  restore_settings "$names"

  if [ "$recovering" = f ]; then
    report streaming=false broken=promoted
  elif [ "$streaming" = t ]; then
    [ ! -e "$run/stalled" ] || rm "$run/stalled"
    report "position=$position" streaming=true
  else
    diagnose "$position"
    report "position=$position" streaming=false ${finding:+"$finding"}
  fi
}

status() {
  if has_role primary; then
    primary_status
  elif has_role replica; then
    replica_status
  elif retry 3 applied; then
    report "position=$position" streaming=false
  else
    report streaming=false
  fi
}

ready() {
  local full='too many (clients|connections)|connection slots'
  local denied='authentication failed|no password supplied|pg_hba.conf|not permitted to log in|FATAL: +role .* does not exist|not currently accepting'
  probe_server "$full|$denied" query -c 'SELECT 1'
  probe_disk "$PGDATA"
}

clone() { "$dir/pg_basebackup" -w -d "$primary tcp_user_timeout=30000 keepalives_idle=5" -D "$1" --wal-method=stream --checkpoint=fast --no-manifest; }

# start_standby ARG... starts a temporary standby that has only a Unix socket.
start_standby() {
  local options=(-c config_file=/dev/null -c "hba_file=$run/rejoin.hba" -c listen_addresses= -k "$run" -c wal_keep_size=2147483647
    -c wal_retrieve_retry_interval=500ms -c shared_preload_libraries= -c restore_command= -c recovery_target_timeline=latest
    "${no_targets[@]}" "$@")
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
  local recovering checkpoint
  if was_primary; then
    find_limits -c config_file=/dev/null
    in_state 'shut down' || single -c config_file=/dev/null -c wal_log_hints=on "${limits[@]}"
    checkpoint=$(control 'Latest checkpoint location')
    end=$(($(number "$checkpoint") + 1))
  else
    start_standby -c primary_conninfo=
    await 3600 "the local WAL to be applied" recovered
    query -c CHECKPOINT # makes the shutdown record the exact position
    finish INT
    end=$position
  fi
  timeline=$(control "Latest checkpoint's TimeLineID")
  recovering=$(control "Min recovery ending loc's timeline")
  ((recovering <= timeline)) || timeline=$recovering
}

# ancestry TIMELINE prints the primary's list of the timelines that precede one, and where each ended.
ancestry() { query_primary "SELECT encode(pg_read_binary_file('pg_wal/$(history_name "$1")', 0, 1000000, true), 'escape')"; }

rewind() {
  query_primary CHECKPOINT # pg_rewind reads the primary's timeline from its last checkpoint
  mark_rewind +t
  "$dir/pg_rewind" --no-ensure-shutdown -D "$PGDATA" --source-server "$primary dbname=postgres tcp_user_timeout=30000 keepalives_idle=5" ||
    rebuild "pg_rewind failed"
  forget_backup
  supply_locale # the primary may have a newer database that needs it
  # Until the standby is consistent, it cannot report a position, and would block an election.
  start_standby -c "primary_conninfo=$primary application_name=supd_rejoin"
  await 3600 "the rewound database to become consistent" consistent
  finish INT
  mark_rewind -t
}

# rejoin_action prints keep, rewind, or rebuild and a reason. It depends only on these variables:
#
#   former_role, timeline, end    the member's last role, and where its WAL ends
#   own_history, shared_history   the history file of that timeline on the member, and on the primary if it has one
#   primary_timeline, primary_history, primary_start, primary_end
rejoin_action() {
  local ancestor switch fork=
  while read -r ancestor switch _; do
    [ "$ancestor" != "$timeline" ] || fork=$(number "$switch")
  done <<<"$primary_history"

  if ((timeline == primary_timeline)); then
    fork=$primary_end
    # Each promotion starts a timeline, so a former primary cannot be on the current one.
    if [ "$former_role" = primary ] || ((end > fork)); then
      echo "rebuild it has changes that the primary lacks on the same timeline"
      return
    fi
  fi

  if [ -z "$fork" ]; then
    echo "rebuild the primary does not descend from its timeline $timeline"
  elif [[ -n $shared_history && $shared_history != "$own_history" ]]; then
    echo "rebuild its timeline $timeline differs from the primary's"
  elif ((end < primary_start || fork < primary_start)); then
    echo "rebuild the primary no longer has the WAL that it needs. To keep more WAL, raise wal_keep_size"
  elif ((end > fork)); then
    echo rewind
  else
    echo keep
  fi
}

# reuse_data brings an existing database into the primary's history.
reuse_data() {
  local id file action primary_history shared_history own_history='' former_role=replica
  ! rewinding || rebuild "an earlier rewind was interrupted"
  [ -s "$PGDATA/global/pg_control" ] || rebuild "its control file is missing or empty"
  id=$(control 'Database system identifier')
  [ "$id" = "$primary_id" ] || rebuild "it is not a copy of the primary's database"

  remove_stale_lock
  supply_locale
  forget_backup
  release_timelines
  discard_unlogged

  if was_primary; then former_role=primary; fi
  find_end
  file=$PGDATA/pg_wal/$(history_name "$timeline")
  [ ! -e "$file" ] || own_history=$(<"$file")
  shared_history=$(ancestry "$timeline")
  primary_history=$(ancestry "$primary_timeline")

  action=$(rejoin_action)
  case $action in
  keep) ;;
  rewind) rewind ;;
  *) rebuild "${action#rebuild }" ;;
  esac
}

copy_data() {
  local file
  for file in "$PGDATA"/*; do
    [ -e "$PGDATA/.supd-made" ] || has 'lost\+found|.*\.conf' "${file##*/}" || rebuild "$PGDATA is not empty, but contains no database"
  done
  seed "$PGDATA" PG_VERSION clone
  forget_backup
}

rejoin() {
  save_password
  read_primary
  writable "$PGDATA"
  chmod 00700 "$PGDATA"
  if [[ -e $PGDATA/PG_VERSION && ! -e $PGDATA/.supd-made ]]; then reuse_data; else copy_data; fi
  touch "$run/rejoined"
}
