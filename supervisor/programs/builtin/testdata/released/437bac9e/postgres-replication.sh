# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with postgres.sh, replication.sh and postgres-logical.sh
# Replication for PostgreSQL 15 and later. The server reads a generated configuration that includes the user's.

manager_group=postgres # of the commands of supd-db

# quorum is the value with which a standby starts. supd-db adds the members' own names at a promotion.
quorum='ANY 1 (supd_replica)'

# required lists the settings that override the user's arguments and ALTER SYSTEM. With a longer retry interval, for example,
# a replica could report a position too early, and one with fewer commits could win the election.
required=(-c hot_standby=on -c wal_log_hints=on -c wal_retrieve_retry_interval=500ms -c recovery_min_apply_delay=0
  -c recovery_target_timeline=latest -c "config_file=$run/postgresql.conf")

# The server runs these functions as its restore_command and recovery_end_command.
callbacks='fetch_wal|end_recovery'

# supd runs this command before it stops a primary.
more_managed=checkpoint

# psql runs in the C locale, and libpq puts two spaces after the server's severity. This pattern therefore matches each
# connection that the server has rejected, in any language.
rejected='psql: error: connection to server.* failed: [^:]+:  '

prepare() {
  from_file POSTGRES_USER POSTGRES_PASSWORD
  leave_root postgres /var/lib/postgresql "$PGDATA" -- "$0" "$@"
  unset PGPASSWORD PGHOSTADDR PGOPTIONS PGSERVICE
  [ "$1" = rejoin ] || return 0

  dir=$(PGDATA=/nonexistent tools) # the version that wrote the data may be gone, so rejoin asks the primary for its version first
  primary="host=$SUP_PRIMARY_IP port=$SUP_PRIMARY_PORT user=$account passfile=$run/pgpass connect_timeout=3$primary_tls"
}

# query_primary SQL runs SQL on the primary. If that rejects the session, it connects as a WAL sender, which can run SQL but
# does not count toward max_connections.
query_primary() {
  local refusal conninfo="$primary dbname=postgres tcp_user_timeout=10000 keepalives_idle=5"
  { refusal=$(sql -d "$conninfo" -c "$1" 2>&1 >&3); } 3>&1 && return
  [[ $refusal =~ $rejected ]] && sql -d "$conninfo replication=database" -c "$1" 2>/dev/null && return
  echo "$refusal" >&2
  return 1
}

number() { echo $((16#${1%/*} << 32 | 16#${1#*/})); } # of an LSN
history_name() { printf '%08X.history\n' "$1"; }

# in_state PATTERN succeeds if the state in the control file matches the regular expression.
in_state() {
  local state
  state=$(control 'Database cluster state') || exit 1
  has "$1" "$state"
}

recovery_work() { manage recovery-work; }

save_password() {
  local password=${REPLICATION_PASSWORD//\\/\\\\}
  save "$run/pgpass" <<<"*:*:*:$account:${password//:/\\:}"
}

# drop_slots removes a former primary's slots. Nothing would advance them, so they would keep all WAL from now on.
drop_slots() {
  local slot
  for slot in "$PGDATA"/pg_replslot/*; do
    [[ ${slot##*/} = "$member_slots"* ]] || say "dropping the replication slot ${slot##*/}, because this member is no longer the primary"
    remove_slot "$slot"
  done
}

# slot_limit prints the default of max_slot_wal_keep_size: a quarter of the file system, or half of its free space if that is less.
slot_limit() {
  local space block total free
  space=$(stat -f -c '%S %b %a' "$PGDATA/pg_wal/") || die "cannot read the size of the file system of $PGDATA/pg_wal"
  read -r block total free <<<"$space"
  echo "$(((total / 4 < free / 2 ? total / 4 : free / 2) * block >> 20))MB"
}

# remove_stale_lock removes a PID file whose number now belongs to another process, as it can after a power failure.
remove_stale_lock() { server_of "$PGDATA" >/dev/null || rm -f "$PGDATA/postmaster.pid"; }

# pg_rewind deletes unknown files, so the sticky bit of a directory marks a rewind that has not finished.
rewinding() { [ -k "$PGDATA/global" ]; }
mark_rewind() {
  chmod "$1" "$PGDATA/global"
  sync -d "$PGDATA/global"
}

mark_standby() {
  touch "$PGDATA/standby.signal"
  sync -d "$PGDATA/standby.signal" "$PGDATA"
}

was_primary() { [ ! -e "$PGDATA/backup_label" ] && ! in_state 'shut down in recovery|in archive recovery'; }

# A replica that an administrator has promoted starts as a standby again, but on a timeline of its own. Its position could
# then win an election although it lacks acknowledged commits. supd-db therefore marks the data of a replica with the file
# supd-replica. If the control file shows a primary despite that mark, the next start renames the file to supd-promoted.
note_manual_promotion() {
  [ -e "$PGDATA/supd-replica" ] || return 0
  mv "$PGDATA/supd-replica" "$PGDATA/supd-promoted"
  sync -d "$PGDATA"
}

was_promoted_manually() { [ -e "$PGDATA/supd-promoted" ]; }

forget_replica() {
  [[ -e $PGDATA/supd-replica || -e $PGDATA/supd-promoted ]] || return 0
  rm -f "$PGDATA/supd-replica" "$PGDATA/supd-promoted"
  sync -d "$PGDATA"
}

# single ARG... recovers a former primary and shuts it down, without accepting connections or removing WAL.
single() {
  rm -f "$PGDATA/standby.signal"
  (tool postgres --single "$@" -c wal_keep_size=2147483647 template1) </dev/null >/dev/null
}

# shared_limits lists the settings that must be at least as high on a standby as on its primary, with their names in the control file.
shared_limits=(max_connections max_worker_processes max_wal_senders max_prepared_transactions:max_prepared_xacts
  max_locks_per_transaction:max_locks_per_xact)

# find_limits ARG... sets limits to the arguments without which a standby cannot start, because the primary had higher
# values than these arguments give.
find_limits() {
  local pair needed given
  limits=()
  for pair in "${shared_limits[@]}"; do
    needed=$(control "${pair#*:} setting")
    given=$(configured "${pair%:*}" "$@")
    ((given >= needed)) || limits+=(-c "${pair%:*}=$needed")
  done
}

replicas_rule="host replication,postgres $account all scram-sha-256"

# admit_replicas FILE appends the account's rules to pg_hba.conf.
admit_replicas() {
  [ -r "$1" ] || die "cannot read $1"
  ! matches "^[^#]*\b$account\b" "$1" || return 0
  [ -w "$1" ] || die "$1 is read-only and has no rule for replicas. Add the line: $replicas_rule"
  printf '\n%s\n' "$replicas_rule" >>"$1"
  sync -d "$1"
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
no_targets=(--recovery_target{,_lsn,_name,_time,_xid}'=')

# restrict_recovery ARG... adds the overrides for a server that is not restoring a backup.
restrict_recovery() {
  local word fetch=
  for word; do # PostgreSQL refuses to clear one kind of target while an argument sets another
    if [[ ${word,,} =~ ^(--|-c\ *)?(recovery.target(.lsn|.name|.time|.xid)?=). ]]; then overrides+=(-c "${BASH_REMATCH[2]}"); fi
  done

  [ ! -s "$run/restore_command" ] || fetch="test -e $run/timeline && exec $bin/program-replication fetch_wal %f %p %r"
  overrides+=("${no_targets[@]}" -c "restore_command=$fetch")
}

# save_setting SETTING ARG... keeps the user's value of a setting for the commands and callbacks.
save_setting() {
  local value
  value=$(configured "$@")
  printf %s "$value" | save "$run/$1"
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

# release_timelines removes the history files with which an unfinished promotion has reserved their numbers. A standby cannot start with them.
release_timelines() {
  local i content files=("$PGDATA"/pg_wal/*.history)
  for ((i = ${#files[@]} - 1; i >= 0; i--)); do
    content=$(<"${files[i]}")
    [ "$content" = '# reserved by supd' ] || break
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
    sync -d "$PGDATA"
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
  local file conninfo standbys wal_limit
  save_setting hba_file "$@"
  save_setting ident_file "$@"
  admit_replicas "$(<"$run/hba_file")"
  save_password
  save_setting restore_command "$@"

  # supd-db replaces these files. Queries must not delay an election.
  printf '%s\n' "primary_conninfo = ''" "synchronous_standby_names = '$quorum'" max_standby_{streaming,archive}_delay' = 0' | save "$run/role.conf"
  save "$run/slot.conf" <<<"primary_slot_name = ''"
  touch "$run"/{gate,restored,patience,logical,settings}.conf

  file=${own_config:-$(configured config_file "$@")}
  wal_limit=$(slot_limit)
  save "$run/postgresql.conf" <<CONF
listen_addresses = '*'
wal_keep_size = 1GB
max_slot_wal_keep_size = $wal_limit
max_replication_slots = 20
wal_receiver_timeout = 5s
include '$run/patience.conf'
include '$run/logical.conf'
include '${file//\'/\'\'}'
include_if_exists '$run/settings.conf'
supd.slot = '$member_slots$SUP_ORDINAL'
include '$run/role.conf'
include '$run/gate.conf'
include '$run/slot.conf'
include '$run/restored.conf'
include '$run/arguments.conf'
CONF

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
    forget_replica
    discard_unlogged
    touch "$PGDATA/supd-restoring"
  elif was_primary; then
    note_manual_promotion
    forget_backup
    discard_unlogged
    if [ ! -e "$run/rejoined" ]; then # a member that has rejoined must not write WAL of its own
      find_limits "$@" "${required[@]}"
      [ ${#limits[@]} = 0 ] || single "$@" "${required[@]}" # only a primary can lower the limits
      if in_state 'shut down'; then keep_unlogged; fi
    fi
  fi

  mark_standby
  echo "$PGDATA" >"$run/configured"
}

before_create() {
  may_create "$PGDATA"
  initdb_defaults+=(--data-checksums)
}

# read_settings ARG... sets the associative array settings to the values that the arguments give.
read_settings() {
  local word name
  for word; do
    [ "$word" != -F ] || word=fsync=off
    [[ $word =~ ^(--|-c\ *)?([[:alpha:]_-]+)=(.*) ]] || continue
    name=${BASH_REMATCH[2],,}
    settings[${name//-/_}]=${BASH_REMATCH[3]}
  done
}

# override_arguments ARG... adds the overrides for arguments that would suspend a guarantee. No reload can change those.
override_arguments() {
  local name
  local -A settings=()
  read_settings "$@"
  [ -z "${settings[primary_slot_name]}" ] || overrides+=(-c primary_slot_name=)
  [ -z "${settings[synchronous_standby_names]}" ] || : >"$run/fixed-standbys" # so supd-db cannot add the members' own names

  for name in synchronous_commit fsync; do
    if has '|on|true|yes|1|remote_apply' "${settings[$name],,}"; then continue; fi
    overrides+=(-c "$name=on")
    warn "failover depends on $name = on, so supd overrides the value in the arguments. Remove that value"
  done
}

# repeat_arguments ARG... copies settings that need a restart from the arguments to the end of the configuration. If a file
# has another value, each reload logs that the file contains errors.
repeat_arguments() {
  local name
  local -A settings=([port]=$SUP_PORT_POSTGRES)
  read_settings "$@"
  if shared; then settings[listen_addresses]=$PROGRAM_LISTEN; fi

  for name in listen_addresses port shared_buffers hot_standby wal_log_hints "${shared_limits[@]%:*}"; do
    [ -z "${settings[$name]}" ] || echo "$name = '${settings[$name]//\'/\'\'}'"
  done | save "$run/arguments.conf"
}

before_server() {
  need_password
  dir=$(tools)
  unset PGPASSWORD # the WAL receiver would prefer it to the password file
  remove_stale_lock
  release_timelines
  : >"$run/arguments.conf"
  [ -e "$run/configured" ] || first_start "$@"
  override_arguments "$@"
  prepare_slot_sync "$@"

  [ -e "$PGDATA/standby.signal" ] || forget_backup
  [ -e "$PGDATA/supd-restoring" ] || restrict_recovery "$@"
  if [ -e "$PGDATA/supd-unlogged" ]; then
    save_setting recovery_end_command "$@"
    overrides+=(-c "recovery_end_command=exec $bin/program-replication end_recovery %r")
  fi

  overrides+=("${required[@]}" -p "$SUP_PORT_POSTGRES")
  if [ -e "$PGDATA/standby.signal" ]; then
    find_limits "$@" "${overrides[@]}"
    overrides+=("${limits[@]}")
  fi
  repeat_arguments "$@" "${overrides[@]}"
  echo "$dir" >"$run/tools"
  start_manager "$PGDATA"
}

# read_primary sets primary_id and primary_timeline, and the range of the primary's WAL from primary_start to primary_end.
read_primary() {
  local row segment size oldest
  row=$(query_primary "SELECT system_identifier, pg_walfile_name(pg_current_wal_lsn()), pg_current_wal_lsn() - '0/0',
    pg_size_bytes(current_setting('wal_segment_size')),
    (SELECT min(substr(f, 9)) FROM pg_ls_dir('pg_wal', false, false) f WHERE f ~ '^[0-9A-F]{24}\$') FROM pg_control_system()") || return 1
  IFS='|' read -r primary_id segment primary_end size oldest <<<"$row"
  primary_timeline=$((16#${segment:0:8}))
  primary_start=$(((16#${oldest:0:8} << 32) + 16#${oldest:8} * size))
}

# copy_files TOOL ARG... runs pg_basebackup or pg_rewind, and shows its progress. Its other output also goes to $run/messages.
copy_files() {
  local line
  : >"$run/messages"
  LC_ALL=C "$dir/$1" --progress "${@:2}" 2>&1 | while IFS= read -r line; do
    if [[ $line =~ ^\ *([0-9]+)/([0-9]+)\ kB ]]; then
      show_progress $((BASH_REMATCH[1] * 1024)) $((BASH_REMATCH[2] * 1024))
    else
      printf '%s\n' "$line" | tee -a "$run/messages" >&2
    fi
  done
}

# read_sizes DIR sets sizes for within_reserve, from the tables and indexes in each of the primary's tablespaces. DIR stands for
# the default one. Unlogged and temporary tables are not copied.
read_sizes() {
  local rows
  rows=$(query_primary "WITH roots(location, root) AS (
      SELECT '', 'base' UNION ALL
      SELECT location, concat('pg_tblspc/', oid, '/PG_', current_setting('server_version_num')::int / 10000, '_', catalog_version_no)
      FROM pg_control_system(), pg_tablespace, pg_tablespace_location(oid) location WHERE location LIKE '/%'
    ), databases AS MATERIALIZED (
      SELECT location, concat(root, '/', oid) path FROM roots, pg_database
    ), relations AS (
      SELECT location, sum((pg_stat_file(path || '/' || file, true)).size) bytes FROM databases, pg_ls_dir(path, true, false) file
      WHERE file ~ '^[0-9]' GROUP BY location, path, substring(file, '^[0-9]+') HAVING NOT bool_or(file LIKE '%init')
    ) SELECT coalesce(sum(bytes), 0) || ':' || location FROM roots LEFT JOIN relations USING (location) GROUP BY location ORDER BY location")
  mapfile -t sizes <<<"$rows"
  sizes[0]+=$1
}

# clone DIR copies the primary for seed. Each tablespace goes to the subdirectory .supd-new of its location.
clone() {
  local location link sizes mappings=()
  for location in "${tablespaces[@]//=/\\=}"; do mappings+=("--tablespace-mapping=$location=$location/.supd-new"); done
  read_sizes "$PGDATA"
  within_reserve copy copy_files pg_basebackup -w -d "$primary tcp_user_timeout=30000 keepalives_idle=5" -D "$1" --wal-method=stream \
    ${slot:+"--slot=$slot"} --checkpoint=fast --no-manifest --no-clean "${mappings[@]}"

  for link in "$1"/pg_tblspc/*; do
    [ -L "$link" ] || continue
    location=$(readlink "$link")
    ln -sfT "${location%/.supd-new}" "$link"
  done
}

# start_standby ARG... starts a temporary standby that has only a Unix socket.
start_standby() {
  local slots=("$PGDATA"/pg_replslot/*)
  local options=(-c config_file=/dev/null -c "hba_file=$run/rejoin.hba" -c listen_addresses= -k "$run" -c wal_keep_size=2147483647
    -c wal_retrieve_retry_interval=500ms -c shared_preload_libraries= -c restore_command= -c recovery_target_timeline=latest
    -c hot_standby=on -c recovery_min_apply_delay=0 -c primary_slot_name= -c wal_level=logical -c "max_replication_slots=$((${#slots[@]} + 20))"
    -c "$(origin_limit "$PGDATA")" -c wal_receiver_timeout=60s "${no_targets[@]}" "$@")
  echo 'local all all trust' >"$run/rejoin.hba"
  find_limits "${options[@]}"
  mark_standby
  background tool postgres "${options[@]}" "${limits[@]}"
}

# lacks_wal succeeds if the temporary standby has applied all of its WAL without becoming consistent. Only its log shows that.
lacks_wal() {
  local waits
  waits=$(awk '/waiting for WAL to become available/ { n++ } /consistent recovery state reached/ { done = 1 } END { print done ? 0 : n + 0 }' \
    "$run/recovery.log") || die "cannot read the log of the temporary server"
  ((waits >= 5))
}

# replay is a query for whether the temporary standby waits for more WAL, and then for its position. It also resumes a paused replay.
replay="SELECT bool_or(backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval'), pg_last_wal_replay_lsn() - '0/0',
  pg_wal_replay_resume() FROM pg_stat_activity"

# recovered sets position, and succeeds if the temporary standby has applied its WAL. One that has paused for a higher limit exits
# when it is released, and the next attempt starts it with that limit.
recovered() {
  local row idle
  alive
  if ! row=$(query -c "$replay" 2>/dev/null); then
    ! lacks_wal || rebuild "its WAL is incomplete"
    return 1
  fi
  IFS='|' read -r idle position _ <<<"$row"
  [ "$idle" = t ]
}

consistent() {
  alive
  query -c 'SELECT 1' &>/dev/null && return
  query_primary 'SELECT 1' >/dev/null || die "lost the connection to the primary before the rewind was complete"
  return 1
}

# fork_of TIMELINE HISTORY prints where a timeline ends according to the text of a history file, or nothing.
fork_of() {
  local ancestor switch
  while read -r ancestor switch _; do
    [ "$ancestor" != "$1" ] || number "$switch"
  done <<<"$2"
}

# control_timeline prints the latest timeline in the control file.
control_timeline() {
  local checkpoint recovering
  checkpoint=$(control "Latest checkpoint's TimeLineID")
  recovering=$(control "Min recovery ending loc's timeline")
  echo $((recovering > checkpoint ? recovering : checkpoint))
}

# drop_missed_timelines removes the history files of the later timelines that fork before the standby's position. The standby
# may have fetched them from a server that it could not follow, and would refuse to start.
drop_missed_timelines() {
  local own checkpoint applied file name fork
  own=$(control_timeline)
  checkpoint=$(control 'Latest checkpoint location')
  applied=$(control 'Minimum recovery ending location')

  for file in "$PGDATA"/pg_wal/*.history; do
    name=${file##*/}
    ((16#${name%.history} > own)) || continue
    fork=$(fork_of "$own" "$(<"$file")")
    ((${fork:-0} > $(number "$checkpoint") && ${fork:-0} >= $(number "$applied"))) || rm "$file"
  done
}

# find_end shuts the database down cleanly, as pg_rewind requires. It sets timeline and end to where its WAL ends.
find_end() {
  local checkpoint position
  if was_primary; then
    drop_slots
    find_limits -c config_file=/dev/null
    in_state 'shut down' || with_progress recovery_work single -c config_file=/dev/null -c wal_log_hints=on -c "$(origin_limit "$PGDATA")" "${limits[@]}"
    checkpoint=$(control 'Latest checkpoint location')
    end=$(($(number "$checkpoint") + 1))
  else
    drop_missed_timelines
    : >"$run/recovery.log"
    start_standby -c primary_conninfo= -c lc_messages=C 2> >(tee "$run/recovery.log" >&2)
    await_progress 3600 "the local WAL to be applied" recovery_work recovered
    query -c CHECKPOINT # makes the shutdown record the exact position
    finish INT
    end=$position
  fi
  timeline=$(control_timeline)
}

# ancestry TIMELINE prints the primary's list of the timelines that precede one, and where each ended.
ancestry() { query_primary "SELECT encode(pg_read_binary_file('pg_wal/$(history_name "$1")', 0, 1000000, true), 'escape')"; }

# abandon_rewind exits after pg_rewind has failed. If it could not connect, it has changed nothing.
abandon_rewind() {
  local messages full='too many (clients|connections)|connection slots' # the pattern only chooses the message
  messages=$(<"$run/messages")
  [[ $messages = 'pg_rewind: error: connection to server'* ]] || rebuild "pg_rewind failed"

  mark_rewind -t
  [[ ! $messages =~ $full ]] || die "cannot rewind yet, because pg_rewind needs an ordinary connection and the primary has none left. Close a session on the primary"
  die "cannot rewind yet, because pg_rewind cannot connect to the primary"
}

rewind() {
  local sizes
  read_sizes "$PGDATA/base"
  sizes+=("$((primary_end - primary_start)):$PGDATA/pg_wal")
  within_reserve rewind rewind_files
}

rewind_files() {
  # pg_rewind reads the primary's timeline from its last checkpoint.
  if [ "$(query_primary 'SELECT timeline_id FROM pg_control_checkpoint()')" != "$primary_timeline" ]; then query_primary CHECKPOINT; fi
  mark_rewind +t
  copy_files pg_rewind --no-ensure-shutdown -D "$PGDATA" --source-server "$primary dbname=postgres tcp_user_timeout=30000 keepalives_idle=5" ||
    abandon_rewind
  forget_backup
  supply_locale # the primary may have a newer database that needs it
  # Until the standby is consistent, it cannot report a position, and would block an election.
  start_standby -c "primary_conninfo=$primary application_name=supd_rejoin"
  await_progress 3600 "the rewound database to become consistent" recovery_work consistent
  finish INT
  mark_rewind -t
}

# rejoin_action prints keep, rewind, or rebuild and a reason. It depends only on these variables:
#
#   former_role, timeline, end    the member's last role, and where its WAL ends
#   had_outsider                  true if an outside replica may have acknowledged its last commits
#   own_history, shared_history   the history file of that timeline on the member, and on the primary if it has one
#   primary_timeline, primary_history, primary_start, primary_end
rejoin_action() {
  local fork
  fork=$(fork_of "$timeline" "$primary_history")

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
    echo "rebuild the primary no longer has the WAL that it needs. To keep more WAL, raise max_slot_wal_keep_size"
  elif ((end > fork)) && [[ $former_role = primary && $had_outsider = true ]]; then
    echo "rebuild it has changes that the primary lacks, and a replica outside the set may have acknowledged them"
  elif ((end > fork)); then
    echo rewind
  else
    echo keep
  fi
}

# outside_mark is a file with which supd-db records that an outside replica may have acknowledged commits.
outside_mark=supd-outside-replica

# reuse_data brings an existing database into the primary's history.
reuse_data() {
  local id file action primary_history shared_history own_history='' former_role=replica had_outsider=false
  ! rewinding || rebuild "an earlier rewind was interrupted"
  [ -s "$PGDATA/global/pg_control" ] || rebuild "its control file is missing or empty"
  id=$(control 'Database system identifier')
  [ "$id" = "$primary_id" ] || rebuild "it is not a copy of the primary's database"

  remove_stale_lock
  supply_locale
  forget_backup
  release_timelines
  discard_unlogged

  if was_primary || was_promoted_manually; then former_role=primary; fi
  [ ! -e "$PGDATA/$outside_mark" ] || had_outsider=true
  drop_original_slots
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

# check_empty exits unless the data directory and the tablespaces can take a copy. A tablespace may be inside the data directory.
check_empty() {
  local file location
  for file in "$PGDATA"/*; do
    for location in "${tablespaces[@]}"; do [[ $location/ != "$file"/* ]] || continue 2; done
    has 'lost\+found|.*\.conf' "${file##*/}" || rebuild "$PGDATA is not empty, but contains no database"
  done
  for location in "${tablespaces[@]}"; do
    ! holds "$location" 'PG_*' || rebuild "$location contains a tablespace, but $PGDATA contains no database"
  done
}

copy_data() {
  local locations tablespaces=()
  locations=$(query_primary "SELECT location FROM pg_tablespace, pg_tablespace_location(oid) location WHERE location LIKE '/%'")
  [ -z "$locations" ] || mapfile -t tablespaces <<<"$locations"

  [ -e "$PGDATA/.supd-made" ] || check_empty
  seed "$PGDATA" PG_VERSION clone "${tablespaces[@]}"
  forget_backup
}

# match_version sets version to the primary's, and selects its programs. A major upgrade has made it newer than the image's tag.
match_version() {
  local own
  override_defaults 15
  version=$(query_primary '\echo :SERVER_VERSION_NUM') # a statement could exceed the timeout of a newer version
  version=$((version / 10000))
  override_defaults "$version"
  PGOPTIONS+=' -c wal_sender_timeout=60s -c tcp_user_timeout=0' # PostgreSQL's defaults
  dir=$(exact_tools "$version")
  [ -s "$PGDATA/PG_VERSION" ] || return 0

  own=$(<"$PGDATA/PG_VERSION")
  [ "$own" = "$version" ] || rebuild "it is from PostgreSQL $own, and the primary runs version $version"
  [ ! -e "$PGDATA/$converting" ] || rebuild "a major upgrade has converted only part of it"
}

rejoin() {
  local slot version
  save_password
  match_version
  slot=$(PROGRAM_PRIMARY_VERSION=$version manage claim-slot)
  read_primary
  writable "$PGDATA"
  chmod 00700 "$PGDATA"
  if [[ -e $PGDATA/PG_VERSION && ! -e $PGDATA/.supd-made ]]; then reuse_data; else copy_data; fi
  forget_replica
  rm -f "$PGDATA/$outside_mark" # a copy has the primary's
  touch "$run/rejoined"
}
