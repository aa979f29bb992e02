# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with postgres-replication.sh
# Logical replication slots that survive a change of primary, on PostgreSQL 17 and later with wal_level = logical.
#
# The server's own worker copies the primary's failover slots to each replica. The primary sends a change to their
# consumers only after the streaming replicas have stored it. An election promotes the replica with the most WAL, so the
# new primary has every change that a consumer has received.

# logical_conf holds the settings for the member's role. The user's own settings override it.
logical_conf=$run/logical.conf
sync_settings=$'sync_replication_slots = on\nhot_standby_feedback = on'

# barrier_slot is a physical slot that keeps no WAL and never advances. Consumers wait for it while no replica streams.
barrier_slot=${member_slots}none

# slotless_patience is how long consumers wait for a streaming replica to get a slot. A replica tries every 15 seconds.
slotless_patience=30

# is_failover_slot is true for a slot that replicas can copy. A slot has no position until its creation is complete.
is_failover_slot="failover AND NOT temporary AND invalidation_reason IS NULL AND confirmed_flush_lsn IS NOT NULL"

uses_slot_sync() { [ -e "$run/slot-sync" ]; }

supports_slot_sync() {
  local version
  version=$(<"$PGDATA/PG_VERSION") || die "cannot read $PGDATA/PG_VERSION"
  ((version >= 17))
}

# find_logical_slots sets logical_slots to the directories of the member's logical slots. Only those name a database, whose
# ID follows the header and the slot's name.
find_logical_slots() {
  local file database
  logical_slots=()
  for file in "$PGDATA"/pg_replslot/*/state; do
    if ! database=$(od -An -tu4 -j80 -N4 "$file" 2>&1); then
      [ -e "$file" ] || continue # a running server has just dropped the slot
      die "cannot read the replication slot ${file%/*}: $database"
    fi
    ((database == 0)) || logical_slots+=("${file%/*}")
  done
}

# drop_logical_slots REASON removes the logical slots of a stopped server.
drop_logical_slots() {
  local logical_slots directory
  find_logical_slots
  for directory in "${logical_slots[@]}"; do
    say "dropping the replication slot ${directory##*/}, because $1"
    remove_slot "$directory"
  done
}

# prepare_slot_sync ARG... decides whether a server that starts with these arguments takes part.
prepare_slot_sync() {
  local level
  supports_slot_sync || return 0
  [ ! -e "$PGDATA/postmaster.pid" ] || return 0 # another server is running, so this one will not start

  level=$(configured wal_level "$@")
  if [ "$level" = logical ]; then
    touch "$run/slot-sync"
    start_shutdown_watch
    return
  fi

  rm -f "$run/slot-sync" "$run/slot-notice"
  : >"$logical_conf"
  [ ! -e "$PGDATA/pg_replslot/$barrier_slot" ] || remove_slot "$PGDATA/pg_replslot/$barrier_slot"

  # A replica would refuse to start with its copies, and no statement can drop a copy.
  if [[ -e $PGDATA/supd-replica || -e $run/rejoined ]]; then drop_logical_slots "this replica's wal_level is $level"; fi
}

# logical_sender matches the title of a WAL sender that has a database, which stands between its user and its client.
logical_sender='walsender [^ ]+ .+ ([^ ]+\([0-9]+\)|\[local\])'

# start_shutdown_watch must run in the process that becomes the server. As with start_session, the server inherits a pipe,
# and the watch ends when the pipe closes.
start_shutdown_watch() {
  local lifeline
  exec {lifeline}> >(watch_shutdown <&0 >/dev/null &)
  wait $! || true # bash returns 255 if it has already reaped the child, which cannot fail
}

# watch_shutdown disconnects the consumers that delay a shutdown, and thus a switchover. The server would wait until they
# have confirmed its last record, which some never do. They continue from their slots afterward.
watch_shutdown() {
  local lock sender seconds=0
  trap '' HUP
  while input_stays_open 1 && [ -e "/proc/$$" ]; do
    mapfile -t lock 2>/dev/null <"$PGDATA/postmaster.pid" || continue # the server is starting, or has just exited
    [[ ${lock[7]} = stopping* ]] || continue
    ((++seconds >= 2)) || continue

    for sender in $(children_titled $$ "$logical_sender"); do
      say "disconnecting a consumer of logical replication, because it delays the shutdown"
      kill -TERM "$sender" || say "the consumer has already disconnected"
    done
  done
}

# drop_original_slots prepares for a rejoin. A former primary's slot would stop the synchronization of all slots. That
# member may have run as a standby since, so its control file does not show its former role.
drop_original_slots() {
  supports_slot_sync || return 0
  [ -e "$PGDATA/supd-replica" ] || drop_logical_slots "this member is no longer the primary"
}

# save_logical_role ROLE CONNINFO STANDBYS writes the settings with which a role begins. The status command adjusts them.
save_logical_role() {
  local logical_slots settings=''
  rm -f "$run/copies-checked"

  if uses_slot_sync && [ "$1" = primary ]; then
    rm -f "$run/slot-notice" "$run/slotless-since"
    settings="synchronized_standby_slots = '${3:+$barrier_slot}'"
  elif uses_slot_sync && [ -n "$2" ]; then
    find_logical_slots
    [ ${#logical_slots[@]} = 0 ] || settings=$sync_settings # without feedback, VACUUM could invalidate the copies
  fi
  save "$logical_conf" <<<"$settings"
}

# apply_logical_settings TEXT changes the settings of the running server.
apply_logical_settings() {
  [ "$(<"$logical_conf")" != "$1" ] || return 0
  save "$logical_conf" <<<"$1"
  "$dir/pg_ctl" -s reload
}

# consumer_state is a query for the variables of awaited_slots and consumer_notice.
consumer_state="WITH replicas AS (
    SELECT slot_name, xmin FROM pg_stat_replication LEFT JOIN pg_replication_slots ON active_pid = pid AND $is_member_slot
    WHERE application_name = '$standby' AND state = 'streaming'
  ), slots AS (SELECT * FROM pg_replication_slots WHERE NOT temporary AND NOT starts_with(slot_name, '$member_slots'))
  SELECT (SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM replicas),
    EXISTS (SELECT FROM replicas WHERE slot_name IS NULL),
    EXISTS (SELECT FROM replicas WHERE xmin IS NULL),
    (SELECT source <> 'default' AND sourcefile IS DISTINCT FROM '$logical_conf' FROM pg_settings WHERE name = 'synchronized_standby_slots'),
    EXISTS (SELECT FROM slots WHERE $is_failover_slot),
    (SELECT CASE
      WHEN bool_or(slot_type = 'logical' AND invalidation_reason IS NOT NULL) THEN 'slots-invalid'
      WHEN bool_or(slot_type = 'logical' AND NOT failover) THEN 'slots-no-failover'
      WHEN bool_or(slot_type = 'physical') THEN 'slots' END FROM slots)"

# awaited_slots prints the value of synchronized_standby_slots. It depends only on these variables:
#
#   waits              t if commits wait for a replica. Otherwise no failover is possible.
#   streaming_slots    the slots of the replicas that are streaming
#   slotless_seconds   how long a replica has been streaming without a slot
awaited_slots() {
  if [ "$waits" != t ]; then
    echo
  elif [ -n "$streaming_slots" ]; then
    echo "$streaming_slots"
  elif ((slotless_seconds < slotless_patience)); then
    echo "$barrier_slot"
  else
    echo # commits succeed, so consumers must not wait forever
  fi
}

# consumer_notice prints the primary's most important notice about slots. It depends only on these variables:
#
#   has_failover_slots, has_peers   t if the primary has failover slots, and if the set has other members
#   overridden, awaited             t if the user has set synchronized_standby_slots, and the result of awaited_slots
#   lacks_feedback                  t if a streaming replica sends no feedback, and thus copies no slots
#   other_notice                    the notice about the slots that replicas cannot copy
consumer_notice() {
  if [[ $has_failover_slots != t || $has_peers != t ]]; then
    echo "$other_notice"
  elif [ "$overridden" = t ]; then
    echo slots-own-standbys
  elif [ -z "$awaited" ]; then
    echo slots-unprotected
  elif [ "$lacks_feedback" = t ]; then
    echo slots-unsynchronized
  else
    echo "$other_notice"
  fi
}

# time_slotless FLAG sets slotless_seconds to how long the flag has been t.
time_slotless() {
  local since=$EPOCHSECONDS
  if [ "$1" != t ]; then
    [ ! -e "$run/slotless-since" ] || rm "$run/slotless-since"
  elif [ -s "$run/slotless-since" ]; then
    read -r since <"$run/slotless-since"
  else
    echo "$since" >"$run/slotless-since"
  fi
  slotless_seconds=$((EPOCHSECONDS - since))
}

# hold_consumers makes a primary's consumers wait for the replicas that are streaming now, and sets slot_notice. Before
# PostgreSQL 17.7, parallel queries fail if the setting names a slot that does not exist.
hold_consumers() {
  local row streaming_slots slotless lacks_feedback overridden has_failover_slots other_notice slotless_seconds awaited waits=f has_peers=t
  row=$(query -c "SELECT pg_create_physical_replication_slot('$barrier_slot')
    WHERE $has_free_slot AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '$barrier_slot'); $consumer_state") || return 1
  IFS='|' read -r streaming_slots slotless lacks_feedback overridden has_failover_slots other_notice <<<"${row##*$'\n'}"

  [[ $(<"$run/role.conf") != *"$quorum"* ]] || waits=t
  [ "$SUP_ORDINALS" != "$SUP_ORDINAL" ] || has_peers=f
  time_slotless "$slotless"

  awaited=$(awaited_slots)
  slot_notice=$(consumer_notice)
  apply_logical_settings "synchronized_standby_slots = '$awaited'"
}

# check_copies compares a replica's copies with the primary's failover slots, and saves the result as its notice. The
# synchronization runs only while there are such slots, because its feedback holds back VACUUM on the primary.
check_copies() {
  local wanted row has_copies lacks_copies disabled worker word=''
  echo "$EPOCHSECONDS" >"$run/copies-checked"
  wanted=$(query_primary "SELECT coalesce(json_agg(slot_name), '[]') FROM pg_replication_slots WHERE $is_failover_slot" 2) || return 1

  # The worker needs the member's own slot, which a primary with older scripts lacks. A planned stop must not wait for that.
  if [[ $(<"$run/slot.conf") != *"'$own_slot'"* ]]; then
    [ "$wanted" = '[]' ] || word=slots-no-member-slot
    echo "$word" >"$run/slot-notice"
    return
  fi

  # A standby cannot create a failover slot, so one that is not a copy dates from the member's time as the primary.
  row=$(query -v "wanted=$wanted" <<SQL
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE failover AND NOT synced AND NOT active AND pg_is_in_recovery();
SELECT EXISTS (SELECT FROM pg_replication_slots WHERE synced),
  EXISTS (SELECT json_array_elements_text(:'wanted') EXCEPT SELECT slot_name FROM pg_replication_slots WHERE synced AND $is_failover_slot),
  EXISTS (SELECT FROM pg_settings WHERE name IN ('sync_replication_slots', 'hot_standby_feedback') AND setting = 'off' AND source <> 'default'),
  (SELECT pid FROM pg_stat_activity WHERE backend_type = 'slotsync worker');
SQL
  ) || return 1
  IFS='|' read -r has_copies lacks_copies disabled worker <<<"${row##*$'\n'}"

  if [[ $wanted != '[]' && $disabled = t ]]; then
    word=slots-disabled
  elif [ "$lacks_copies" = t ]; then
    word=slots-pending
  fi
  echo "$word" >"$run/slot-notice"

  if [[ $wanted = '[]' && $has_copies = f ]]; then
    apply_logical_settings ''
    return
  fi
  apply_logical_settings "$sync_settings" || return 1

  # An idle worker sleeps for up to 30 seconds, and a consumer would receive the changes of that time again.
  [ -z "$worker" ] || kill -HUP "$worker" || say "the slot synchronization worker has just exited"

  # A new copy is usable once the consumer has passed a later snapshot, and an idle primary logs none.
  [ "$word" != slots-pending ] || query_primary 'SELECT pg_log_standby_snapshot()' 2 >/dev/null
}

# copies_are_due succeeds every three seconds, unless the variables name a primary that the replica does not follow yet.
copies_are_due() {
  local since=0
  uses_slot_sync || return 1
  follows_primary || return 1

  [ ! -s "$run/copies-checked" ] || read -r since <"$run/copies-checked"
  ((EPOCHSECONDS - since >= 3))
}

# report_replica WORD... is report with the last notice of check_copies, which an election needs too.
report_replica() {
  local word=''
  [ ! -s "$run/slot-notice" ] || read -r word <"$run/slot-notice"
  report "$@" ${word:+"notice=$word"}
}

# end_slot_sync ends a worker that is waiting for an unreachable primary, because it would block a promotion.
end_slot_sync() {
  uses_slot_sync || return 0
  query -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'slotsync worker'" >/dev/null
}
