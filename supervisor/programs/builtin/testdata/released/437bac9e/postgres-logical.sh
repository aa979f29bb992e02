# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with postgres-replication.sh
# Prepares the logical replication slots that survive a change of primary, on PostgreSQL 17 and later with wal_level = logical.

# barrier_slot is the slot for which supd-db makes the consumers wait while no replica streams.
barrier_slot=${member_slots}none

supports_slot_sync() {
  local version
  version=$(<"$PGDATA/PG_VERSION") || die "cannot read $PGDATA/PG_VERSION"
  ((version >= 17))
}

# drop_logical_slots REASON removes the logical slots of a stopped server. Only those name a database, whose ID follows the
# header and the slot's name.
drop_logical_slots() {
  local file directory database_id
  for file in "$PGDATA"/pg_replslot/*/state; do
    directory=${file%/*}
    database_id=$(od -An -tu4 -j80 -N4 "$file") || die "cannot read the replication slot $directory"
    ((database_id != 0)) || continue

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
    return
  fi

  rm -f "$run/slot-sync"
  : >"$run/logical.conf"
  [ ! -e "$PGDATA/pg_replslot/$barrier_slot" ] || remove_slot "$PGDATA/pg_replslot/$barrier_slot"

  # A replica would refuse to start with its copies, and no statement can drop a copy.
  if [[ -e $PGDATA/supd-replica || -e $run/rejoined ]]; then drop_logical_slots "this replica's wal_level is $level"; fi
}

# drop_original_slots prepares for a rejoin. A former primary's slot would stop the synchronization of all slots. That
# member may have run as a standby since, so its control file does not show its former role.
drop_original_slots() {
  supports_slot_sync || return 0
  [ -e "$PGDATA/supd-replica" ] || drop_logical_slots "this member is no longer the primary"
}
