# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Only progress proves that a peer works. These steps begin and end with member 0 as the primary, and member 1 as its only replica.

listed=$(ip 1)

step "a replica tests a silent primary with a write, and the primary sees a silent replica keep up"
[ "$image" = postgres ] || reports 1 'supd-check version=[0-9]*[.][0-9]*'
for check in full low hangs advancing stalled; do lacks 1 "supd-check $check"; done
tests_primary 1
eventually checks 0 1 advancing=1

step "a silent replica that hangs does not keep up"
signal STOP 1
eventually checks 0 1 stalled=1
signal CONT 1
eventually checks 0 1 advancing=1
eventually reports 1 streaming=true

case $image in
postgres)
  step "keepalives prove nothing about a silent primary"
  kill -STOP "${pids[0]}"
  eventually checks 1 0 stalled=0
  kill -CONT "${pids[0]}"
  eventually checks 1 0 advancing=0

  step "neither a sender nor a receiver that hangs counts as streaming"
  hung=("$(client 0 'SELECT pid FROM pg_stat_replication')" "$(client 1 'SELECT pid FROM pg_stat_wal_receiver')")
  kill -STOP "${hung[@]}"
  eventually reports 0 replicas=0
  eventually reports 1 hangs=receiver
  reports 1 streaming=false
  kill -CONT "${hung[@]}"
  ;;
mariadb)
  step "a backup's lock does not make a silent primary look hung"
  as_root 0 'FLUSH TABLES WITH READ LOCK; DO SLEEP(8)' &
  backup=$!
  outlasts_backup() {
    checks 1 0 advancing=0 || fail "the primary counts as stalled"
    exited "$backup"
  }
  eventually outlasts_backup
  wait "$backup"
  ;;
redis)
  step "a silent primary that cannot save its data does not pass"
  chmod a-w 0/data
  cli 0 CONFIG SET save '3600 1' stop-writes-on-bgsave-error yes >/dev/null
  eventually client 0 BGSAVE
  eventually checks 1 0 stalled=0
  chmod u+w 0/data
  eventually client 0 BGSAVE
  eventually checks 1 0 advancing=0
  ;;
esac

eventually reports 1 streaming=true
eventually reports 0 replicas=1
write
complete 1
unset listed
