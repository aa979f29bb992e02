# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A subscriber and a change-data-capture client receive exactly the acknowledged rows, across changes of primary.
# shellcheck source=consumers.sh
. ./consumers.sh

consumed() {
  write
  eventually reading checked read_all
  eventually checked holds $subscriber
}

# has_received N POSITION succeeds if a replica has the log up to that position.
has_received() { (($(run "$1" status | sed -E 's/.*received=([0-9]+).*/\1/') >= $2)); }

held_back="SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'WaitForStandbyConfirmation'"

start_set
protect 1
join 2

step "slots without the failover option are reported, and change nothing on the replicas"
start_subscriber
client 0 'CREATE PUBLICATION everything FOR TABLE t'
client $subscriber "CREATE SUBSCRIPTION copy CONNECTION '$any_primary' PUBLICATION everything"
eventually holds $subscriber
client 0 "SELECT pg_create_logical_replication_slot('changes', 'test_decoding')" >/dev/null
mkdir $reader
numbers 0 | sed 's/^/table public.t: INSERT: n[integer]:/' >$reader/changes # the client's initial snapshot
write
checked notes 0 slots-no-failover
setting_is 1 hot_standby_feedback off

step "the documented statements turn the option on"
client $subscriber 'ALTER SUBSCRIPTION copy DISABLE'
client $subscriber 'ALTER SUBSCRIPTION copy SET (failover = true)'
client $subscriber 'ALTER SUBSCRIPTION copy ENABLE'
"$tools/psql" -Xq -d "$any_primary replication=database" -c 'ALTER_REPLICATION_SLOT changes (FAILOVER true)'

step "a copy is pending until its consumer has advanced, also in an election"
eventually checked prints t client 1 "SELECT temporary FROM pg_replication_slots WHERE slot_name = 'changes'"
notes 1 slots-pending
run 1 detach
reports 1 notice=slots-pending
follow 1
start_reader
eventually checked copied 1 2
eventually checked no_notices 0
consumed

step "consumers receive no change that only the old primary has"
run 2 detach
eventually has_received 1 "$(position 2)" # supd promotes only the replica that has the most
run 1 detach
refuses 0
eventually checked awaits supd_member_none
eventually prints 2 client 0 "$held_back"
read_all
holds $subscriber
crash 0
promote 1
follow 2
consumed

step "the former primary is rewound, gets copies, and takes over in a switchover"
join 0
eventually reading checked copied 0 2
write
stop 1
run 0 detach
run 2 detach
promote 0
follow 2
consumed

step "a former primary that has since run as a standby gets copies too"
prepare 1
launch 1
eventually client 1 CHECKPOINT
stop 1
join 1
eventually reading checked copied 1 2

step "a frozen primary does not block the promotion, and the consumers catch up afterward"
crash $reader
write
complete 1
signal STOP 0
worker=$(client 1 "SELECT pid FROM pg_stat_activity WHERE backend_type = 'slotsync worker'")
kill -HUP "$worker"
eventually prints LibpqwalreceiverReceive client 1 "SELECT wait_event FROM pg_stat_activity WHERE pid = $worker"
run 1 detach
run 2 detach
eventually exited "$worker"
promote 1
crash 0
follow 2
start_reader
consumed
