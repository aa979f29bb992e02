# Replication for PostgreSQL 15 and later. The server reads a generated configuration that includes the user's.

# All replicas connect under this name, so scaling changes no setting, and a backup never counts as a replica.
standby=supd_replica
quorum="ANY 1 ($standby)"

# required lists the settings that override the user's arguments and ALTER SYSTEM. With a longer retry interval, for example,
# the function applied could report a position too early, and a replica with fewer commits could win the election.
required=(-c hot_standby=on -c wal_log_hints=on -c wal_retrieve_retry_interval=500ms -c recovery_min_apply_delay=0
  -c recovery_target_timeline=latest -c "config_file=$run/postgresql.conf")

# The server runs the first two functions as its restore_command and recovery_end_command. supd runs the third before it
# stops a primary.
callbacks='fetch_wal|end_recovery|checkpoint'

# These patterns match the reasons for which a running server refuses a connection.
full='too many (clients|connections)|connection slots|exceeds "?max_wal_senders'
denied='authentication failed|no password supplied|pg_hba.conf|not permitted to log in|FATAL: +role .* does not exist|not currently accepting'
starting='the database system is (starting up|not yet accepting|in recovery mode)'

# local_account is a superuser without a password. Only the server's own operating system user can log in as this role.
local_account=supd_local
local_rule="local postgres $local_account peer map=$local_account"

prepare() {
  from_file POSTGRES_USER POSTGRES_PASSWORD
  leave_root postgres /var/lib/postgresql "$PGDATA" -- "$0" "$@"
  # The version that wrote the data may be gone, so rejoin asks the primary for its version first.
  if [ "$1" = rejoin ]; then dir=$(PGDATA=/nonexistent tools); else dir=$(tools); fi
  primary="host=$SUP_PRIMARY_IP port=$SUP_PRIMARY_PORT user=$account passfile=$run/pgpass connect_timeout=3$primary_tls"
  unset PGPASSWORD PGHOSTADDR PGOPTIONS PGSERVICE
}

# connect CONNINFO PSQL_ARG... runs psql for at most time_limit seconds, if that is set. On failure, it sets error to the
# reason. If the server is full, it connects as a WAL sender, which can run SQL but does not count toward max_connections.
# The options override the user's defaults. A standby, for example, refuses every serializable transaction.
connect() {
  local replication options='-c statement_timeout=0 -c lock_timeout=0 -c search_path=pg_catalog -c role=none'
  options+=' -c default_transaction_isolation=read\\ committed'
  for replication in false database; do
    { error=$(${time_limit:+timeout --foreground "$time_limit"} "$dir/psql" -XAtqw -v ON_ERROR_STOP=1 \
      -d "$1 dbname=postgres application_name=supd options='$options' replication=$replication" "${@:2}" 2>&1 >&3); } 3>&1 && return
    [[ $error =~ $full ]] || break
  done
  return 1
}

# connect_as USER PSQL_ARG... connects to this member's server.
connect_as() {
  local lock
  error="the server is not running"
  [ -e "$PGDATA/postmaster.pid" ] && mapfile -t lock <"$PGDATA/postmaster.pid" || return 1
  PGUSER=$1 PGPASSWORD=$POSTGRES_PASSWORD PGHOST=${lock[4]:-$run} PGPORT=${lock[3]} connect connect_timeout=5 "${@:2}"
}

# put_first FILE LINE makes a line the first of a configuration file. It fails if the file is read-only.
put_first() {
  local file rest
  file=$(realpath -e "$1") || return 1
  [ "$(head -n 1 "$file")" != "$2" ] || return 0
  [[ -w $file && -w ${file%/*} ]] && ! mounted "$file" || return 1

  rest=$(line=$2 awk '$0 != ENVIRON["line"]' "$file") || return 1
  printf '%s\n' "$2" "$rest" | save "$file" || return 1
  sync "${file%/*}"
  changed=true
}

# admit_local_account adds the rules that let local_account log in, and waits until the server has read them.
admit_local_account() {
  local user changed=false
  [ -e "$run/hba_file" ] && user=$(id -un 2>/dev/null) || return 1
  put_first "$(<"$run/ident_file")" "$local_account \"$user\" $local_account" || return 1
  put_first "$(<"$run/hba_file")" "$local_rule" || return 1
  [ $changed = true ] || return 0

  say "the server refuses the login of ${POSTGRES_USER:-postgres}, so supd has added a rule for $local_account to $(<"$run/hba_file")"
  "$dir/pg_ctl" -s reload && retry 2 connect_as $local_account -c ''
}

# query PSQL_ARG... runs SQL on this member's server, as the superuser or else as local_account. It remembers which login
# works, so that the server does not log a failure each second.
query() {
  local error
  if [ -e "$run/use-local-account" ]; then
    connect_as $local_account "$@" && return
    [[ ! $error =~ $denied ]] || rm -f "$run/use-local-account"
  fi

  if [[ -z $error || $error =~ $denied ]]; then
    connect_as "${POSTGRES_USER:-postgres}" "$@" && return
  fi

  if [[ $error =~ $denied ]] && admit_local_account && connect_as $local_account "$@"; then
    touch "$run/use-local-account"
    return
  fi
  echo "$error" >&2
  return 1
}

# query_primary SQL [SECONDS] runs SQL on the primary.
query_primary() {
  local error time_limit=$2
  connect "$primary tcp_user_timeout=10000 keepalives_idle=5" -c "$1" && return
  echo "${error:-the primary did not answer}" >&2
  return 1
}

answers() { [ "$(query -c "$2" 2>/dev/null)" = "$1" ]; }
number() { echo $((16#${1%/*} << 32 | 16#${1#*/})); } # of an LSN
history_name() { printf '%08X.history\n' "$1"; }

# in_state PATTERN succeeds if the state in the control file matches the regular expression.
in_state() {
  local state
  state=$(control 'Database cluster state') || exit 1
  has "$1" "$state"
}

# children_titled SERVER PATTERN prints the IDs of the server's processes whose titles begin with the regular expression.
children_titled() {
  local children file title pattern="^postgres: (.*: )?($2)"
  children=$(grep -lsE "^PPid:\s+$1\$" /proc/[0-9]*/status) || true # processes exit meanwhile
  for file in $children; do
    read -r -d '' title 2>/dev/null <"${file%/*}/cmdline" || continue
    [[ ! $title =~ $pattern ]] || echo "${file//[!0-9]/}"
  done
}

# recovery_io prints how many bytes the processes that recover the database and write checkpoints have read and written.
recovery_io() {
  local server child files=()
  [ -e "$PGDATA/postmaster.pid" ] && read -r server <"$PGDATA/postmaster.pid" || return 0
  if [[ $server = -* ]]; then # single-user mode
    files=("/proc/${server#-}/io")
  else
    for child in $(children_titled "$server" 'startup|checkpointer'); do files+=("/proc/$child/io"); done
  fi
  { cat "${files[@]}" </dev/null 2>/dev/null || true; } | awk '/^[rw]char:/ { sum += $2 } END { printf "%.0f\n", sum }'
}

# recovery_work prints the latest value of recovery_io that showed progress. An idle standby keeps rereading its last page
# of WAL, so slower growth than idle_rate does not count.
idle_rate=100000 # bytes per second
recovery_work() {
  local now since=0 earlier=0 work=''
  [ ! -s "$run/work" ] || read -r since earlier work <"$run/work"
  if ((EPOCHSECONDS - since >= 2)); then
    now=$(recovery_io)
    if [[ -z $work ]] || ((now - earlier >= (EPOCHSECONDS - since) * idle_rate)); then work=$now; fi
    echo "$EPOCHSECONDS ${now:-0} $work" >"$run/work"
  fi
  echo "$work"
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
  save_logical_role "$@"
  set_role "$1"
}

# assume ROLE CONNINFO STANDBYS gives the running server a role.
assume() {
  rm -f "$run/timeline" "$run/stalled" "$run/recovering"
  has_role "$1" || rm -f "$run/idle" "$run/received" "$run/replay-start"
  save_role "$@"
  "$dir/pg_ctl" -s reload
}

# weakened is a query for the settings that suspend a guarantee, as NAME:system if ALTER SYSTEM has set them, and otherwise
# as NAME:file. A value for this session's role or database hides the server's, which then comes from the files.
weakened="SELECT string_agg(name || CASE WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN ':system' ELSE ':file' END, ' ')
  FROM (SELECT name, setting, sourcefile FROM pg_settings WHERE source IN ('configuration file', 'command line')
    UNION ALL SELECT name, lower(setting), sourcefile FROM pg_file_settings WHERE name = 'synchronous_commit' AND applied
      AND EXISTS (SELECT FROM pg_settings WHERE name = 'synchronous_commit' AND source ~ 'user|database|global')) settings
  WHERE CASE name
    WHEN 'synchronous_standby_names' THEN setting <> '$quorum' AND sourcefile <> '$run/role.conf'
    WHEN 'synchronous_commit' THEN setting NOT IN ('on', 'true', 'yes', '1', 'remote_apply')
    WHEN 'fsync' THEN setting <> 'on'
    WHEN 'primary_conninfo' THEN sourcefile LIKE '%/postgresql.auto.conf'
    WHEN 'primary_slot_name' THEN sourcefile LIKE '%/postgresql.auto.conf' END"

# restore_settings LIST takes the result of weakened. It undoes ALTER SYSTEM and overrides the user's files, unless the
# member is a primary that commits alone anyway. A setting that it cannot restore is reported again by each status.
restore_settings() {
  local entry name role_settings
  role_settings=$(<"$run/role.conf")
  [[ $role_settings = *"$quorum"* ]] || return 0

  for entry in $1; do
    name=${entry%:*}
    note_weakened "$name"
    if has_role primary; then touch "$run/asynchronous"; fi

    if [[ $entry = *:system ]]; then
      query -c "ALTER SYSTEM RESET $name" || say "cannot restore $name. Remove it from $PGDATA/postgresql.auto.conf"
    elif has 'synchronous_commit|fsync' "$name"; then
      note "$run/restored.conf" "$name = on"
      warn "failover depends on $name = on, so supd overrides the value in the configuration files. Remove that value"
    fi
    "$dir/pg_ctl" -s reload
  done
}

accepts_connections() { answers t 'SELECT true'; }

is_starting() {
  local output
  ! output=$(query -c '' 2>&1) && [[ $output =~ $starting ]]
}

# expect SETTING VALUE waits until the server uses a value that assume has written.
expect() {
  local names
  await_progress 40 "the server to accept connections" recovery_work accepts_connections
  names=$(query -c "$weakened")
  restore_settings "$names"
  await 10 "$1 to change. If ALTER SYSTEM or an argument sets it, remove that setting" answers "$2" "SHOW $1"
}

# Each member has a physical replication slot on the primary, which keeps the WAL that the member still needs, up to
# max_slot_wal_keep_size. Replicas hold copies of the other members' slots, so that a promotion keeps that WAL too.
#
# A replica creates its own slot, and only on a primary that has the setting supd.slot. The scripts of release c4f07b1 would
# neither use, limit nor drop a slot.
own_slot=$member_slots$SUP_ORDINAL
is_member_slot="slot_name ~ '^${member_slots}[0-9]+\$'"

# is_obsolete_slot is true for a slot that has exceeded the limit, or whose member the set no longer has.
is_obsolete_slot="$is_member_slot AND NOT active AND (wal_status = 'lost' OR slot_name = '$own_slot'
  ${SUP_ORDINALS:+OR substr(slot_name, ${#member_slots} + 1) NOT IN ('${SUP_ORDINALS// /"', '"}')})"

has_free_slot="(SELECT count(*) FROM pg_replication_slots) < current_setting('max_replication_slots')::int"

# claim_slot [SECONDS] creates the member's slot on the primary. It sets slot to its name, or to nothing if the member must
# do without. It sets primary_slots to a JSON object with the position of each member's slot, and null for the primary.
claim_slot() {
  local output
  slot='' primary_slots='{}'
  output=$(query_primary "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
      WHERE slot_name = '$own_slot' AND NOT active AND wal_status = 'lost';
    SELECT pg_create_physical_replication_slot('$own_slot', true) WHERE current_setting('supd.slot', true) <> ''
      AND $has_free_slot AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '$own_slot');
    SELECT json_object_agg(slot_name, restart_lsn) FROM (SELECT slot_name::text, restart_lsn FROM pg_replication_slots
      WHERE $is_member_slot AND wal_status <> 'lost' UNION ALL SELECT current_setting('supd.slot', true), NULL) slots
      WHERE current_setting('supd.slot', true) <> ''" "$1") || return 1

  output=${output##*$'\n'}
  primary_slots=${output:-$primary_slots}
  if [[ $output = *"\"$own_slot\""* ]]; then
    slot=$own_slot
  elif [ -n "$output" ]; then
    warn "the primary has no free replication slot, so it may remove WAL that this replica needs. Raise max_replication_slots"
  fi
}

save_slot() { save "$run/slot.conf" <<<"primary_slot_name = '$slot'"; }

# copy_slots makes this replica's slots match primary_slots. If the primary fails, it will need the WAL since the last checkpoint.
copy_slots() {
  query -v "slots=$primary_slots" >/dev/null <<SQL
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
  WHERE ($is_obsolete_slot) OR ($is_member_slot AND NOT active AND NOT :'slots'::jsonb ? slot_name);
SELECT pg_create_physical_replication_slot(key, true) FROM json_each_text(:'slots')
  WHERE key <> '$own_slot' AND key NOT IN (SELECT slot_name FROM pg_replication_slots)
  LIMIT current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots);
SELECT pg_replication_slot_advance(slot_name, target) FROM pg_replication_slots JOIN json_each_text(:'slots') ON key = slot_name,
  least(coalesce(value::pg_lsn, (SELECT redo_lsn FROM pg_control_checkpoint())), pg_last_wal_replay_lsn()) target
  WHERE $is_member_slot AND NOT active AND target > restart_lsn;
SQL
}

follows_primary() { [[ $(<"$run/role.conf") = *"'host=$SUP_PRIMARY_IP port=$SUP_PRIMARY_PORT "* ]]; }

# maintain_slots brings a replica's slots up to date. The variables may already name a primary that it does not follow yet.
maintain_slots() {
  local slot primary_slots
  follows_primary || return 0
  echo "$EPOCHSECONDS" >"$run/slots-checked"
  claim_slot 2 || return 1

  if [ "$(<"$run/slot.conf")" != "primary_slot_name = '$slot'" ]; then
    save_slot
    "$dir/pg_ctl" -s reload || return 1
  fi
  copy_slots
}

slots_are_due() {
  local since=0
  [ ! -s "$run/slots-checked" ] || read -r since <"$run/slots-checked"
  ((EPOCHSECONDS - since >= 15))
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

# A replica that an administrator has promoted starts as a standby again, but on a timeline of its own. Its position could
# then win an election although it lacks acknowledged commits. The file supd-replica therefore marks the data of a replica.
# If the control file shows a primary despite that mark, the next start renames the file to supd-promoted.
mark_replica() {
  [[ ! -e $PGDATA/supd-replica && ! -e $PGDATA/supd-promoted ]] || return 0
  ! was_primary || return 0 # a former primary whose recovery has only just begun
  touch "$PGDATA/supd-replica"
  sync "$PGDATA/supd-replica" "$PGDATA"
}

note_manual_promotion() {
  [ -e "$PGDATA/supd-replica" ] || return 0
  mv "$PGDATA/supd-replica" "$PGDATA/supd-promoted"
  sync "$PGDATA"
}

was_promoted_manually() { [ -e "$PGDATA/supd-promoted" ]; }

forget_replica() {
  [[ -e $PGDATA/supd-replica || -e $PGDATA/supd-promoted ]] || return 0
  rm -f "$PGDATA/supd-replica" "$PGDATA/supd-promoted"
  sync "$PGDATA"
}

# single ARG... recovers a former primary and shuts it down, without accepting connections or removing WAL.
single() {
  rm -f "$PGDATA/standby.signal"
  (tool postgres --single "$@" -c wal_keep_size=2147483647 template1) </dev/null >/dev/null
}

# shared_limits lists the settings that must be at least as high on a standby as on its primary, with their names in the control file.
shared_limits=(max_connections max_worker_processes max_wal_senders max_prepared_transactions:max_prepared_xacts
  max_locks_per_transaction:max_locks_per_xact)

# limits_were_raised succeeds if the primary has restarted with a higher limit than this standby has. Replay then pauses
# until the standby restarts.
limits_were_raised() {
  local pair needed condition=false
  for pair in "${shared_limits[@]}"; do
    needed=$(control "${pair#*:} setting") || exit 1
    condition+=" OR current_setting('${pair%:*}')::int < $needed"
  done
  answers t "SELECT $condition"
}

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
  local file conninfo standbys wal_limit slot=''
  save_setting hba_file "$@"
  save_setting ident_file "$@"
  admit_replicas "$(<"$run/hba_file")"
  save_password
  save_role detached '' "$quorum"
  save_slot
  save_setting restore_command "$@"

  file=$(configured config_file "$@")
  wal_limit=$(slot_limit)
  touch "$run/restored.conf" "$run/patience.conf"
  save "$run/postgresql.conf" <<CONF
listen_addresses = '*'
wal_keep_size = 1GB
max_slot_wal_keep_size = $wal_limit
max_replication_slots = 20
wal_receiver_timeout = 5s
include '$run/patience.conf'
include '$logical_conf'
include '${file//\'/\'\'}'
supd.slot = '$own_slot'
include '$run/role.conf'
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
}

# replay is a query for the state of a standby that has no primary, which read_replay parses.
replay="SELECT pg_is_in_recovery(), pg_last_wal_replay_lsn() - '0/0', pg_last_wal_receive_lsn() - '0/0', bool_or(backend_type = 'walreceiver'),
  bool_or(backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval') FROM pg_stat_activity"

read_replay() { IFS='|' read -r recovering position flushed receiving idle <<<"$1"; }

# applied succeeds if read_replay has found that the standby has applied all of its WAL. Recovery also pauses briefly when
# the receiver exits, and the last record may be incomplete. If received WAL remains, the position must therefore stay the
# same for two retry intervals.
applied() {
  local earlier since now=${EPOCHREALTIME/[.,]/}
  [ ! -s "$run/idle" ] || read -r earlier since <"$run/idle"
  [ "$earlier $since" != "$position final" ] || return 0
  [[ $receiving = f && $idle = t ]] || return 1

  [ "$earlier" = "$position" ] || since=$now
  if ((position >= ${flushed:-0} || now - since > 1200000)); then since=final; fi
  echo "$position $since" >"$run/idle"
  [ $since = final ]
}

# release_replay resumes a paused replay, and ends the transactions that it may be waiting for. A reload does not shorten
# a wait that has begun, and the server does not say which session causes it.
release_replay() {
  query >/dev/null -c "SELECT pg_wal_replay_resume();
    SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE backend_type IN ('client backend', 'walsender') AND xact_start IS NOT NULL AND application_name <> 'supd'
      AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
        AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%'))"
}

# knows_received succeeds if flushed is the end of this standby's WAL. The server does not know that position until its
# receiver has run. After a change of primary, it keeps reporting a position that the new timeline may not contain.
knows_received() {
  local stale=''
  [ ! -s "$run/stale-receipt" ] || read -r stale <"$run/stale-receipt"
  [[ -n $flushed && $flushed != "$stale" ]]
}

follow() {
  local slot primary_slots conninfo="$primary dbname=postgres application_name=$standby options='-c wal_sender_timeout=5s'"
  ! has_role primary || die "cannot follow the primary: this server has been promoted"
  if was_promoted_manually; then # the primary's WAL would overwrite that of another timeline
    assume replica '' "$quorum"
    return
  fi

  mark_replica
  forget_backup
  discard_unlogged
  [ ! -e "$run/last-receipt" ] || mv "$run/last-receipt" "$run/stale-receipt"

  claim_slot 2 || say "cannot create a replication slot yet, so the replica connects without one"
  save_slot
  rm -f "$run/slots-checked"
  assume replica "$conninfo" "$quorum"
  is_starting || expect primary_conninfo "$conninfo" # status reports the progress of a recovery
}

# receiver_exited also releases the startup process, which is the one that stops the receiver.
receiver_exited() {
  local row
  release_replay && row=$(query -c "$replay") || return 1
  read_replay "$row"
  [ "$receiving" = f ]
}

detach() {
  local recovering position flushed receiving idle
  [ -e "$PGDATA/standby.signal" ] || die "cannot detach: this server has been promoted"
  assume detached '' "$quorum"
  expect primary_conninfo ''
  end_slot_sync
  await_progress 10 "the WAL receiver to exit" recovery_work receiver_exited
  save "$run/last-receipt" <<<"$flushed"
}

# create_accounts runs after each promotion, because the database may be older than the password.
create_accounts() {
  query >/dev/null <<SQL
SET synchronous_commit = local;
SET default_transaction_read_only = off;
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
SELECT 'GRANT EXECUTE ON FUNCTION pg_log_standby_snapshot() TO $account' WHERE current_setting('server_version_num')::int >= 170000 \gexec
SELECT 'CREATE ROLE $local_account' WHERE to_regrole('$local_account') IS NULL \gexec
ALTER ROLE $local_account LOGIN SUPERUSER PASSWORD NULL;
COMMIT;
SQL
  touch "$run/account"
}

checkpoint() { with_progress recovery_work query -c CHECKPOINT; }

promote() {
  local slot_notice standbys=
  if synchronous; then standbys=$quorum; else touch "$run/asynchronous"; fi
  forget_replica
  if [[ -e $PGDATA/standby.signal && ! -e $PGDATA/promote ]]; then reserve_timelines; fi
  assume primary '' "$standbys"

  # A former primary may accept no connections until it is promoted. An earlier attempt may finish at any moment.
  [ ! -e "$PGDATA/standby.signal" ] || "$dir/pg_ctl" -s -W promote || [ ! -e "$PGDATA/standby.signal" ]
  await_progress 50 "the promotion to finish" recovery_work answers f 'SELECT pg_is_in_recovery()'
  complete_timelines
  forget_backup

  expect synchronous_standby_names "$standbys"
  if synchronous && [ -e "$run/asynchronous" ]; then
    checkpoint # commits wait only after the checkpointer has read the setting
    rm "$run/asynchronous"
  fi
  [ -e "$run/account" ] || create_accounts
  if uses_slot_sync; then hold_consumers; fi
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
  elif ! read_primary 2; then
    say "cannot ask the primary why this replica is not streaming"
  elif (($1 >= primary_start)); then
    maintain_slots || say "cannot update the replication slots" # the replica's slot may be missing
  elif [[ -s $run/restore_command && ! -e $run/timeline ]]; then
    printf '%08X\n' $primary_timeline | save "$run/timeline" # lets fetch_wal try the archive
  else
    finding=broken=wal-removed
  fi
  save "$run/stalled" <<<"$EPOCHSECONDS $1 $finding"
}

# observe SQL sets row to the result of a query. If the server cannot answer, observe reports why, and exits.
observe() {
  if row=$(query -c "$1" 2>&1); then
    row=${row##*$'\n'}
    return
  fi

  if [[ $row =~ $full ]]; then
    report refusing=connections
  elif [[ $row =~ $denied ]]; then
    say "$row"
    report refusing=password
  elif [[ $row =~ $starting ]] && ! has_role primary; then
    recovery_status
  else
    die "$row"
  fi
  exit
}

# recovery_status reports on a standby that does not accept connections yet. It counts as syncing until it has made no
# progress for a minute.
recovery_status() {
  local work since earlier
  work=$(recovery_work)
  [ ! -s "$run/recovering" ] || read -r since earlier <"$run/recovering"
  if [[ -z $since || $work != "$earlier" ]]; then
    since=$EPOCHSECONDS
    echo "$since $work" >"$run/recovering"
  fi

  if ((EPOCHSECONDS - since < 60)); then
    report streaming=false syncing=recovering "$(figure "${work:-0}")"
  else
    report streaming=false
  fi
}

# crowded is a query for "connections" if the server has room only for privileged users, or for nobody.
crowded="SELECT 'connections' FROM pg_stat_activity WHERE backend_type = 'client backend' AND application_name <> 'supd'
  HAVING count(*) >= current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
    - coalesce(current_setting('reserved_connections', true)::int, 0)"

streaming_replicas="SELECT count(*) FROM pg_stat_replication WHERE application_name = '$standby' AND state = 'streaming'"

# blocked is a query for the reason why applications cannot commit. A read-only default counts if it applies to the whole
# server, or to every database that applications would use.
blocked="SELECT CASE
  WHEN pg_is_in_recovery() THEN 'read-only'
  WHEN current_setting('synchronous_standby_names') <> '' AND ($streaming_replicas) = 0 THEN 'replicas'
  WHEN CASE WHEN current_setting('default_transaction_read_only')::bool
    THEN (SELECT source !~ 'user|database' FROM pg_settings WHERE name = 'default_transaction_read_only') END THEN 'read-only'
  WHEN NOT EXISTS (SELECT FROM pg_database d WHERE datallowconn AND NOT datistemplate
    AND (datname <> 'postgres' OR NOT EXISTS (SELECT FROM pg_database WHERE datname <> 'postgres' AND NOT datistemplate))
    AND NOT EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) setting
      WHERE setdatabase = d.oid AND setrole = 0 AND setting ~* '^default_transaction_read_only=(on|true|yes|1)')) THEN 'read-only'
  WHEN NOT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'relation') THEN NULL
  WHEN EXISTS (SELECT FROM pg_locks WHERE mode = 'RowExclusiveLock' AND waitstart < now() - interval '10s') THEN 'lock' END"

# slow_commit is a query that identifies the oldest statement that is waiting for a replica, if it is not a recent one.
slow_commit="SELECT extract(epoch FROM min(query_start)) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '3s'"

# still_waits STATEMENT succeeds if that result of slow_commit has not changed for five seconds. The server does not record
# when a wait began.
still_waits() {
  local earlier since
  [ ! -s "$run/slow-commit" ] || read -r earlier since <"$run/slow-commit"
  if [ "$earlier" != "$1" ]; then
    since=$EPOCHSECONDS
    echo "$1 $since" >"$run/slow-commit"
  fi
  ((EPOCHSECONDS - since >= 5))
}

notice="SELECT CASE
  WHEN EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) setting
    WHERE setting ~* '^synchronous_commit=(?!on|true|yes|1|remote_apply)') THEN 'session-commits'
  WHEN EXISTS (SELECT FROM pg_replication_slots WHERE NOT temporary AND NOT starts_with(slot_name, '$member_slots')) THEN 'slots' END"

primary_status() {
  local row role position replicas names refusing cause waiter warning obsolete slot_notice=slots
  observe "SELECT CASE WHEN pg_is_in_recovery() THEN 'replica' ELSE 'primary' END,
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0', ($streaming_replicas),
    ($weakened), ($crowded), ($blocked), ($slow_commit), ($notice), EXISTS (SELECT FROM pg_replication_slots WHERE $is_obsolete_slot)"
  IFS='|' read -r role position replicas names refusing cause waiter warning obsolete <<<"$row"

  restore_settings "$names"
  if [ -n "$waiter" ] && still_waits "$waiter"; then cause=replicas; fi
  if uses_slot_sync; then hold_consumers || say "cannot update synchronized_standby_slots"; fi
  [ "$warning" != slots ] || warning=$slot_notice
  if [ "$obsolete" = t ]; then
    query -c "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE $is_obsolete_slot" >/dev/null ||
      say "cannot drop an obsolete replication slot"
  fi
  report "role=$role" "position=$position" "replicas=$replicas" ${refusing:+"refusing=$refusing"} ${cause:+"blocked=$cause"} ${warning:+"notice=$warning"}
}

# A receiver shows as streaming even while the primary refuses its request. Its two times are equal until the first message.
is_streaming="EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND last_msg_send_time <> last_msg_receipt_time)"

# limit_patience makes the replica notice a silent primary before a short failover wait is over. A failover cannot begin while
# a replica counts as streaming.
limit_patience() {
  local current='' wanted=''
  if ((${SUP_FAILOVER_AFTER:-10} < 7)); then wanted="wal_receiver_timeout = $((SUP_FAILOVER_AFTER - 1))s"; fi
  [ ! -s "$run/patience.conf" ] || read -r current <"$run/patience.conf"
  [ "$current" != "$wanted" ] || return 0

  save "$run/patience.conf" <<<"$wanted"
  "$dir/pg_ctl" -s reload
}

replica_status() {
  local row recovering position flushed streaming paused names refusing finding keys
  observe "SELECT pg_is_in_recovery(), pg_last_wal_replay_lsn() - '0/0', pg_last_wal_receive_lsn() - '0/0', $is_streaming,
    CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END, ($weakened), ($crowded)"
  IFS='|' read -r recovering position flushed streaming paused names refusing <<<"$row"
  restore_settings "$names"
  if [ "$recovering" = f ]; then
    report role=primary streaming=false broken=promoted
    return
  fi

  mark_replica
  limit_patience
  keys=(role=replica "position=$position" ${refusing:+"refusing=$refusing"})
  if knows_received; then keys+=("received=$((flushed > position ? flushed : position))"); fi

  if [ "$paused" = t ] && limits_were_raised; then
    report "${keys[@]}" streaming=false broken=limits-raised
  elif [ "$streaming" = t ]; then
    [ ! -e "$run/stalled" ] || rm "$run/stalled"
    if slots_are_due; then maintain_slots || say "cannot update the replication slots"; fi
    if copies_are_due; then check_copies || say "cannot check the copies of the logical replication slots"; fi
    report_replica "${keys[@]}" streaming=true
  else
    diagnose "$position"
    [[ $finding != syncing=* ]] || keys+=("$(figure "$(recovery_work)")")
    report_replica "${keys[@]}" streaming=false ${finding:+"$finding"}
  fi
}

# raise_received POSITION... sets received to the highest position since detach. A restart in place forgets an incomplete record.
raise_received() {
  local candidate earlier=0
  [ ! -s "$run/received" ] || read -r earlier <"$run/received"
  received=$earlier
  for candidate; do received=$((candidate > received ? candidate : received)); done
  [ "$received" = "$earlier" ] || save "$run/received" <<<"$received"
}

detached_status() {
  local row recovering position flushed receiving idle received start
  observe "$replay"
  read_replay "$row"
  if [ "$recovering" = f ]; then
    report role=primary streaming=false broken=promoted
    return
  fi

  if [ "$receiving" = f ] && knows_received; then raise_received "$flushed" "$position"; fi
  if applied; then
    raise_received "$position"
    report_replica role=replica "position=$position" "received=$received" streaming=false
    return
  fi

  release_replay
  [ ! -e "$run/received" ] || raise_received "$position"
  [ -s "$run/replay-start" ] || echo "$position" >"$run/replay-start"
  read -r start <"$run/replay-start"
  ((start <= position)) || start=$position # after a restart in place
  report_replica role=replica ${received:+"received=$received"} streaming=false "$(figure $((position - start)) ${received:+$((received - start))})"
}

status() {
  if has_role primary; then
    primary_status
  elif was_promoted_manually; then
    report streaming=false broken=promoted
  elif has_role replica; then
    replica_status
  else
    detached_status
  fi
}

ready() {
  probe_server "$full|$denied" query -c 'SELECT 1'
  probe_disk "$PGDATA"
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

# clone DIR copies the primary for seed. Each tablespace goes to the subdirectory .supd-new of its location.
clone() {
  local location link mappings=()
  for location in "${tablespaces[@]//=/\\=}"; do mappings+=("--tablespace-mapping=$location=$location/.supd-new"); done
  copy_files pg_basebackup -w -d "$primary tcp_user_timeout=30000 keepalives_idle=5" -D "$1" --wal-method=stream ${slot:+"--slot=$slot"} \
    --checkpoint=fast --no-manifest "${mappings[@]}"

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
    -c "$(origin_limit "$PGDATA")" "${no_targets[@]}" "$@")
  echo 'local all all trust' >"$run/rejoin.hba"
  rm -f "$run/idle"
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

# recovered succeeds if the temporary standby has applied its WAL. One that has paused for a higher limit exits when it is
# released, and the next attempt starts it with that limit.
recovered() {
  local row
  alive
  if ! row=$(query -c "$replay" 2>/dev/null); then
    ! lacks_wal || rebuild "its WAL is incomplete"
    return 1
  fi
  read_replay "$row"
  applied || { release_replay && false; }
}

consistent() {
  alive
  accepts_connections && return
  query_primary 'SELECT 1' >/dev/null || die "lost the connection to the primary before the rewind was complete"
  return 1
}

# find_end shuts the database down cleanly, as pg_rewind requires. It sets timeline and end to where its WAL ends.
find_end() {
  local recovering checkpoint position flushed receiving idle
  if was_primary; then
    drop_slots
    find_limits -c config_file=/dev/null
    in_state 'shut down' || with_progress recovery_work single -c config_file=/dev/null -c wal_log_hints=on -c "$(origin_limit "$PGDATA")" "${limits[@]}"
    checkpoint=$(control 'Latest checkpoint location')
    end=$(($(number "$checkpoint") + 1))
  else
    : >"$run/recovery.log"
    start_standby -c primary_conninfo= -c lc_messages=C 2> >(tee "$run/recovery.log" >&2)
    await_progress 3600 "the local WAL to be applied" recovery_work recovered
    query -c CHECKPOINT # makes the shutdown record the exact position
    finish INT
    rm "$run/idle"
    end=$position
  fi
  timeline=$(control "Latest checkpoint's TimeLineID")
  recovering=$(control "Min recovery ending loc's timeline")
  ((recovering <= timeline)) || timeline=$recovering
}

# ancestry TIMELINE prints the primary's list of the timelines that precede one, and where each ended.
ancestry() { query_primary "SELECT encode(pg_read_binary_file('pg_wal/$(history_name "$1")', 0, 1000000, true), 'escape')"; }

# abandon_rewind exits after pg_rewind has failed. If it could not connect, it has changed nothing.
abandon_rewind() {
  local messages
  messages=$(<"$run/messages")
  [[ $messages = 'pg_rewind: error: connection to server'* ]] || rebuild "pg_rewind failed"

  mark_rewind -t
  [[ ! $messages =~ $full ]] || die "cannot rewind yet, because pg_rewind needs an ordinary connection and the primary has none left. Close a session on the primary"
  die "cannot rewind yet, because pg_rewind cannot connect to the primary"
}

rewind() {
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
    echo "rebuild the primary no longer has the WAL that it needs. To keep more WAL, raise max_slot_wal_keep_size"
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

  if was_primary || was_promoted_manually; then former_role=primary; fi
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

# match_version selects the programs of the primary's major version, which a major upgrade has made newer than the image's tag.
match_version() {
  local version own
  version=$(query_primary "SELECT current_setting('server_version_num')::int / 10000")
  dir=$(exact_tools "$version")
  [ -s "$PGDATA/PG_VERSION" ] || return 0

  own=$(<"$PGDATA/PG_VERSION")
  [ "$own" = "$version" ] || rebuild "it is from PostgreSQL $own, and the primary runs version $version"
  [ ! -e "$PGDATA/$converting" ] || rebuild "a major upgrade has converted only part of it"
}

rejoin() {
  local slot primary_slots
  save_password
  match_version
  claim_slot
  read_primary
  writable "$PGDATA"
  chmod 00700 "$PGDATA"
  if [[ -e $PGDATA/PG_VERSION && ! -e $PGDATA/.supd-made ]]; then reuse_data; else copy_data; fi
  forget_replica
  touch "$run/rejoined"
}
