# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A member whose files lack its data is not promoted, and does not overwrite its replicas.
endless=600000000 # microseconds for each key

# end_rewrite N lets a slow rewrite fail, so that Redis repeats it at full speed.
end_rewrite() {
  client "$1" 'CONFIG SET rdb-key-save-delay 0'
  kill -KILL "$(pgrep -P "${pids[$1]}")"
}
refuses_to_start() {
  fails quietly_serves "$1"
  tail -n 1 "$1/log" | grep 'before it had saved'
}
quietly_serves() { (become "$1" timeout 60 docker-entrypoint.sh "${options[@]}") &>>"$1/log"; }

start_set
client 0 "MSET $(head -c 300000 /dev/urandom | base64 -w 100)" # enough keys for a slow load

step "a replica reports a slow copy, and has no position until it has saved the copy"
client 0 "CONFIG SET rdb-key-save-delay $endless"
arguments=(--rdb-key-save-delay "$endless" --aof-use-rdb-preamble no) # newer servers would otherwise reuse the copy as their file
prepare 1
run 1 rejoin
launch 1
arguments=()
eventually run 1 follow
eventually reports 1 'syncing=copying progress=[0-9]*'
eventually prints $'repl-timeout\n60' client 1 'CONFIG GET repl-timeout'
prints $'repl-timeout\n60' client 0 'CONFIG GET repl-timeout' || fail "the primary would drop a replica that is slow to load its copy"
client 0 'CONFIG GET client-output-buffer-limit' | grep -E 'slave [0-9]+ 0 0' || fail "the primary would drop a replica whose copy takes a minute"
eventually end_rewrite 0
eventually reports 1 'durable=false syncing=saving progress=[0-9]*'
holds 1
lacks 1 'position\|streaming=true'
run 1 detach
lacks 1 position
eventually end_rewrite 1
eventually reports 1 position
crash 1
launch 1
complete 1
follow 1
sync=true
promote 0

step "an ordinary rewrite does not affect a replica"
client 1 "CONFIG SET rdb-key-save-delay $endless"
client 1 BGREWRITEAOF
eventually reports 1 streaming=true
end_rewrite 1
eventually reports 1 streaming=true

step "a replica whose PSYNC is refused, as by a busy primary, does not fall back to a link without acknowledgements"
client 0 'ACL SETUSER supd_replication_1 -psync' >/dev/null
client 0 'CLIENT KILL TYPE replica' >/dev/null
eventually grep 'Retrying with SYNC' 1/log
has_answered() { client 0 'INFO commandstats' | grep '^cmdstat_sync:'; }
eventually has_answered
client 0 'ACL SETUSER supd_replication_1 +psync' >/dev/null
run 0 status # newer servers now list the rules in another order, and that repair must not replace a later one in the report
client 0 'INFO commandstats' | grep '^cmdstat_sync:calls=0,' || fail "the primary has accepted SYNC"
acknowledges() { run 1 status && client 0 'INFO replication' | grep 'state=online,offset=[1-9]'; }
eventually acknowledges
eventually reports 1 streaming=true

step "weakened settings are reported and restored"
for change in 0:appendonly=no 0:min-replicas-to-write=0 1:appendonly=no 1:replica-read-only=no \
  0:min-replicas-max-lag=600 0:appendfsync=no 1:masterauth=other 1:replica-ignore-maxmemory=no; do
  IFS=':=' read -r n name value <<<"$change"
  before=$(client "$n" "CONFIG GET $name")
  client "$n" "CONFIG SET $name $value"
  eventually reports "$n" "weakened=$name"
  prints "$before" client "$n" "CONFIG GET $name" || fail "$name was not restored"
done

step "a primary that crashes with outdated files returns only as a replica"
client 0 "CONFIG SET appendonly no rdb-key-save-delay $endless"
write
complete 1
reports 0 durable=false
crash 0
refuses_to_start 0
prepare 0
refuses_to_start 0
run 1 detach
eventually reports 1 position
promote 1
join 0
complete 0 1

step "a replica reports a slow load, and follows the primary afterward"
stop 0
arguments=(--key-load-delay 100000 --loading-process-events-interval-bytes 1024)
prepare 0
launch 0
eventually run 0 follow
reports 0 'syncing=loading progress=[0-9]*/[0-9]*'
client 0 'CONFIG SET key-load-delay 0'
eventually reports 0 streaming=true

step "a replica that has rejected a command is broken until it has a new copy"
stop 0
arguments=(--rename-command APPEND HIDDEN)
join 0
eventually reports 0 streaming=true
appends() { run 1 status && prints 1 client 1 'APPEND skipped x'; } # the primary refuses writes until it has seen the replica
eventually appends
eventually reports 0 'streaming=false broken=rejected-command'
stop 0
join 0
eventually reports 0 streaming=true
prints x client 0 'GET skipped' || fail "the replica still lacks the command"

step "a replica that was promoted manually is broken"
client 0 'REPLICAOF NO ONE'
reports 0 'role=primary .*broken=promoted'
