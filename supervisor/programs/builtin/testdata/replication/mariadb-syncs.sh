# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A failure of the binary log never leaves members that differ and seem to be in step.

if ! type -P gcc >/dev/null; then
  step "failed syncs are NOT TESTED: gcc is not installed"
  return
fi
gcc -shared -fPIC -o failing-sync.so failing-sync.c
variables=("LD_PRELOAD=$top/failing-sync.so")

# fail_sync N [AHEAD] makes one sync of the member's current binary log fail, or of a later one.
fail_sync() {
  local current
  current=$(tail -n 1 "$1/var/lib/mysql/binlog.index")
  touch "$1/var/lib/mysql/$(printf fail-binlog.%06d $((10#${current##*.} + ${2:-0})))"
}

# ends_primary STATEMENT expects a single failed sync in a statement to end the primary.
ends_primary() {
  fail_sync "$primary"
  fails as_root "$primary" "$1"
  step_limit=60 eventually exited "${pids[primary]}"
  crash "$primary"
}

start_set
protect 1
join 2

step "after a failed commit, the primary leaves its role to a replica, and needs a rebuild"
ends_primary "SET lc_messages = 'de_DE'; INSERT INTO t VALUES (999)"
spawn 0
eventually grep 'a replica should take over' 0/log
crash 0
promote 1
follow 2
write
complete 1 2
needs_rebuild 0 'failed to write or sync its binary log'

step "a primary that is not replaced keeps its data, and no replica can follow it. Its errors may go to a file"
stop 1
arguments=(--log-error=errors)
start_primary 1
write
ends_primary 'INSERT INTO t VALUES (999)'
echo 1 >1/opt/supd-program/run/yielding
arguments=()
launch 1
eventually reports 2 broken=io-error-1236
as_root 1 'SET sql_log_bin = 0; DELETE FROM t WHERE n = 999' # the recovery may have completed that commit
complete 1 2
crash 2
needs_rebuild 2 'purged'
rm -r 2/var/lib/mysql
join 2
write
complete 1 2

step "a replica whose own log fails needs a rebuild"
fail_sync 2
write
eventually reports 2 broken=skipped-changes

step "a primary that cannot begin a new file commits alone, so it rules out a failover before it shuts down"
crash 2
shuts_down() {
  (become 1 SUP_RECORDED_WEAKENED=log_bin program-replication status) || true # the server may be gone
  exited "${pids[1]}"
}
before=$(position 1)
fail_sync 1 1
fails as_root 1 'FLUSH LOCAL BINARY LOGS'
eventually reports 1 weakened=log_bin
eventually reports 1 blocked=read-only
as_root 1 "INSERT INTO t VALUES ($((++acknowledged)))"
eventually shuts_down
crash 1
launch 1
complete 1
(($(position 1) >= before + 1000000)) || fail "a replica could continue with the new log"

step "such a primary also keeps its commits if it crashes first"
sync=false
promote 1
as_root 1 'SET GLOBAL innodb_flush_log_at_timeout = 2700' # the last commit stays prepared on disk
write
fail_sync 1 1
fails as_root 1 'FLUSH LOCAL BINARY LOGS'
eventually test -e 1/var/lib/mysql/.supd-log-failed
crash 1
launch 1
complete 1
