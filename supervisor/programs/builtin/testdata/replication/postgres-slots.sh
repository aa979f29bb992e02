# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Replication slots keep the WAL that members need, and no more.
arguments=(-c wal_keep_size=0 -c wal_level=logical)
data=var/lib/postgresql/data

# slots N leaves out the slot with which PostgreSQL 17 and later holds back the consumers of logical slots.
slots() { client "$1" "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_name <> 'supd_member_none'"; }

# later N COMMAND... skips a replica's intervals between two checks.
later() {
  expire "$1" slots stalled
  run "$1" status >/dev/null
  "${@:2}"
}

# churn N... makes the primary and the given replicas remove the WAL that nothing keeps.
churn() {
  local n
  for _ in 1 2 3; do
    write
    client "$primary" 'SELECT pg_switch_wal(); CHECKPOINT' >/dev/null
  done
  write
  complete "$@"
  for n; do client "$n" CHECKPOINT; done
}

start_set
prints t client 0 "SELECT setting::int > 0 FROM pg_settings WHERE name = 'max_slot_wal_keep_size'" || fail "slots can keep unlimited WAL"

step "the primary keeps the WAL of a new copy"
prepare 1
quietly 1 rejoin
churn
launch 1
follow 1
complete 1

step "a replica keeps the WAL of the other members, so that they can follow it after a switchover"
join 2
eventually later 1 prints 'supd_member_0 supd_member_2' slots 1
run 2 detach
churn 1
lacks 0 notice
client 0 "SELECT pg_create_physical_replication_slot('backup', true), pg_create_logical_replication_slot('changes', 'pgoutput')" >/dev/null
reports 0 notice=slots
crash 0
run 1 detach
promote 1
churn
follow 2
complete 2

step "a former primary drops its slots"
join 0
complete 0
eventually later 0 prints 'supd_member_1 supd_member_2' slots 0

step "a replica creates its slot again"
stop 2
eventually client 1 "SELECT pg_drop_replication_slot('supd_member_2')"
launch 2
eventually later 2 reports 2 streaming=true

step "the slot of a removed member is dropped everywhere"
stop 2
without_member_2() { (become 1 'SUP_ORDINALS=0 1' program-replication status) && "$@"; }
eventually without_member_2 prints supd_member_0 slots 1
eventually later 0 prints supd_member_1 slots 0

step "a replica that exceeds the limit is broken, and is copied again"
client 1 'ALTER SYSTEM SET max_slot_wal_keep_size = 0'
client 1 'SELECT pg_reload_conf()' >/dev/null
run 0 detach
churn
run 0 follow
eventually later 0 reports 0 broken=wal-removed
stop 0
needs_rebuild 0 'no longer has the WAL'

step "a replica creates no slot on a primary that would not manage it"
client 1 "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots" >/dev/null
client 1 'ALTER SYSTEM RESET max_slot_wal_keep_size'
sed -i '/^supd.slot/d' 1/opt/supd-program/run/postgresql.conf
client 1 'SELECT pg_reload_conf()' >/dev/null
rm -r "0/$data"
join 0
prints '' slots 1 || fail "the primary has a slot"
