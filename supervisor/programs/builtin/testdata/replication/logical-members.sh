# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Consumers of failover slots continue while replicas come and go, and the status reports what endangers a slot.
# shellcheck source=consumers.sh
. ./consumers.sh

consumed() {
  write
  eventually reading checked read_all
}

# override N SETTING VALUE and restore N SETTING change a setting as an administrator would.
override() { client "$1" "ALTER SYSTEM SET $2 = '$3'" && client "$1" 'SELECT pg_reload_conf()' >/dev/null; }
restore() { client "$1" "ALTER SYSTEM RESET $2" && client "$1" 'SELECT pg_reload_conf()' >/dev/null; }

prepare 0
initialize=true launch 0
promote 0
create 0
client 0 "SELECT pg_create_logical_replication_slot('changes', 'test_decoding', failover => true)" >/dev/null
start_reader

step "consumers do not wait in a set without replicas"
consumed
notes 0 slots-unprotected
(become 0 SUP_ORDINALS=0 program-replication status) | fails grep notice=

step "new replicas get copies"
protect 1
join 2
eventually checked copied 1 2
awaits supd_member_1,supd_member_2

step "a replica that is down holds up no consumer, and gets a copy after a rebuild"
crash 2
consumed
awaits supd_member_1
rm -r 2/var/lib/postgresql/data
join 2
eventually checked copied 2

step "a replica keeps its copy in a rejoin"
stop 2
prepare 2
quietly 2 rejoin
[ -e 2/var/lib/postgresql/data/pg_replslot/changes ] || fail "the rejoin has dropped the copy"

step "a replica starts with a lower wal_level, and sends no feedback"
arguments=()
launch 2
follow 2
eventually checked notes 0 slots-unsynchronized
setting_is 2 hot_standby_feedback off
stop 2
arguments=(-c wal_level=logical)

step "the user's settings are kept, and reported"
override 1 sync_replication_slots off
eventually checked notes 1 slots-disabled
restore 1 sync_replication_slots
override 0 synchronized_standby_slots ''
eventually checked notes 0 slots-own-standbys
restore 0 synchronized_standby_slots
eventually checked no_notices 0 1

step "consumers wait only for a limited time for a replica that has no slot, as with older scripts"
override 1 primary_slot_name ''
eventually reports 0 notice=slots-unsynchronized
awaits supd_member_none
expire 0 slotless
reports 0 notice=slots-unprotected
write
eventually read_all
restore 1 primary_slot_name
eventually checked awaits supd_member_1

step "a primary stops although its consumer waits for a replica, and keeps its slot"
stop 1
eventually checked awaits supd_member_none
client 0 "SET synchronous_commit = local; INSERT INTO t VALUES ($((++acknowledged)))"
eventually prints 1 client 0 "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'WaitForStandbyConfirmation'"
stop 0
start_primary 0
prepare 1
launch 1
follow 1
consumed

step "a consumer that confirms nothing does not hold up a shutdown"
override 0 wal_sender_timeout 0
kill -STOP "${pids[reader]}"
write
kill "-$stop_signal" "${pids[0]}"
eventually exited "${pids[0]}"
wait "${pids[0]}"
kill -CONT "${pids[reader]}"
start_primary 0
consumed

step "a replica reports a primary that gives it no slot, as with older scripts"
sed -i "/^supd.slot/s/=.*/= ''/" 0/opt/supd-program/run/postgresql.conf
client 0 'SELECT pg_reload_conf()' >/dev/null
eventually checked notes 1 slots-no-member-slot
sed -i "/^supd.slot/s/=.*/= 'supd_member_0'/" 0/opt/supd-program/run/postgresql.conf

step "an invalidated slot is reported"
crash $reader
override 0 wal_keep_size 0
override 0 max_slot_wal_keep_size 4MB
exceeds_limit() { write && client 0 'SELECT pg_switch_wal(); CHECKPOINT' && checked notes 0 slots-invalid; }
eventually exceeds_limit

step "the feedback ends with the last failover slot"
eventually client 0 "SELECT pg_drop_replication_slot('changes')"
eventually checked setting_is 1 hot_standby_feedback off
prints 0 client 1 'SELECT count(*) FROM pg_replication_slots WHERE failover'
eventually checked no_notices 0 1
