# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A primary that a replica can replace stops without a final snapshot, during which no member would accept writes.

keeps_shutdown() {
  run 0 checkpoint
  client 0 'CONFIG GET shutdown-on-sigterm' | grep -x "$1"
}

step "the only member saves a snapshot, which it may load after failover is removed"
modes=(required required)
start_set
run 0 checkpoint
stop 0
[ -e 0/data/dump.rdb ] || fail "the only member has saved no snapshot"
start_primary 0
protect 1

step "the replica is asked to acknowledge more often than once a second"
listed=$(ip 1)
is_prompted() { run 0 checkpoint && client 1 'INFO commandstats' | grep -E '^cmdstat_replconf:calls=[0-9]{2}'; }
eventually is_prompted

step "the user's choice stays"
client 0 'CONFIG SET shutdown-on-sigterm default'
keeps_shutdown default
client 0 'CONFIG SET shutdown-on-sigterm force'

end_writes() { (become 0 SUP_FINAL_STATUS=true program-replication status) | grep -w position; }

step "writes resume without supd if no stop follows the final status"
eventually reports 0 replicas=1
end_writes
refuses 0
write

step "a primary with a replica saves none, and both have every write"
eventually reports 0 replicas=1
rm 0/data/dump.rdb
run 0 checkpoint
write
end_writes
for command in status promote status; do # none of them lets a write follow the final status
  refuses 0
  run 0 $command
done
stop 0
[ ! -e 0/data/dump.rdb ] || fail "the primary has saved a final snapshot"
holds 1
run 1 detach
start_primary 0
holds 0

step "a primary whose append-only file is outdated still saves one"
follow 1
eventually reports 0 replicas=1
client 0 'CONFIG SET appendonly no rdb-key-save-delay 600000000'
keeps_shutdown force
reports 0 durable=false
keeps_shutdown force
