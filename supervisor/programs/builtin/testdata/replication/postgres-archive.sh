# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A set with a WAL archive replays only what it is meant to.
mkdir wal
arguments=(-c archive_mode=on -c "archive_command=cp %p $top/wal/new && mv $top/wal/new $top/wal/%f" -c "restore_command=cp $top/wal/%f %p")
data=var/lib/postgresql/data

archive() { eventually test -e "wal/$(client "$primary" 'SELECT pg_walfile_name(pg_switch_wal())')"; }
restore() { rm -r "${1:?}/$data" && cp -a "snapshot$1" "$1/$data"; }

start_set
join 1
stop 0
stop 1
for n in 0 1; do cp -a $n/$data snapshot$n; done

start_primary 0
insert 0 2
client 0 "SELECT pg_create_restore_point('good')" >/dev/null
client 0 'DELETE FROM t'
archive
stop 0

step "a point-in-time recovery stops at its target, and replicas ignore that target"
plain=("${arguments[@]}")
arguments+=(-c recovery_target_name=good -c recovery_target_action=promote)
restore 0
touch 0/$data/recovery.signal
start_primary 0
acknowledged=2
complete 0
join 2
client 0 "SELECT pg_create_restore_point('good')" >/dev/null
write
complete 2

step "a replica also ignores a target from ALTER SYSTEM"
arguments=("${plain[@]}")
stop 2
echo "recovery_target_lsn = '0/1'" >>2/$data/postgresql.auto.conf
join 2
write
complete 2
archive
stop 0
stop 2

step "a restored snapshot does not replay the archive, and continues on a new timeline"
restore 0
restore 1
acknowledged=1
start_primary 0
holds 0
prints 00000005 client 0 'SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)' || fail "the primary is not on timeline 5"
join 1
holds 1
write
complete 1

# fall_behind makes the primary remove WAL that member 1 needs.
fall_behind() {
  run 1 detach
  client 0 'ALTER SYSTEM SET wal_keep_size = 0'
  client 0 'ALTER SYSTEM SET max_slot_wal_keep_size = 0'
  client 0 'SELECT pg_reload_conf()' >/dev/null
  for n in 1 2 3; do
    write
    archive
    client 0 CHECKPOINT
  done
}

# later COMMAND... skips the interval between two diagnoses of member 1.
later() {
  expire 1 stalled
  "$@"
}
caught_up() { reports 1 streaming=true && holds 1; }

step "a replica fetches removed WAL from the archive, and is broken if the archive lacks it too"
fall_behind
run 1 follow
eventually later caught_up
fall_behind
rm wal/000000050*
run 1 follow
eventually later reports 1 broken=wal-removed
