# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The manager's own faults never reach the database, and its kept connection is never in the way.

is_replaced() { manager_of "$1" >manager && [ "$(<manager)" != "$2" ] && run "$1" status 2>&1 | fails grep 'without the database manager'; }

case $image in
postgres)
  weaken() { client 0 'ALTER SYSTEM SET fsync = off' && client 0 'SELECT pg_reload_conf()' >/dev/null; }
  gate_is_closed() { client 0 'SHOW synchronous_standby_names' | grep 1000000; }
  ;;
mariadb)
  weaken() { as_root 0 'SET GLOBAL sync_binlog = 0'; }
  gate_is_closed() { as_root 0 'SELECT @@init_connect' | grep SIGNAL; }
  ;;
redis)
  weaken() { client 0 'CONFIG SET min-replicas-max-lag 600' >/dev/null; }
  gate_is_closed() { client 0 'CONFIG GET min-replicas-to-write' | grep 1000001; }
  ;;
esac

start_set
protect 1
# shellcheck source=/dev/null
. ./progress.sh

for fault in KILL STOP; do
  step "the commands work after SIG$fault, and the manager is replaced"
  managers=("$(manager_of 0)" "$(manager_of 1)")
  kill "-$fault" "${managers[@]}"
  run 0 ready
  reports 0 replicas=1
  run 1 detach
  follow 1
  write
  for n in 0 1; do eventually is_replaced $n "${managers[n]}"; done
done

step "an order that a frozen manager has received does not run after a later one"
frozen=$(manager_of 1)
kill -STOP "$frozen" "$(ps -o ppid= -p "$frozen" | tr -d ' ')"
run 1 detach
follow 1
kill -CONT "$frozen" "$(ps -o ppid= -p "$frozen" | tr -d ' ')"
eventually is_replaced 1 ''
reports 1 streaming=true

step "a new manager opens the gate that the last one has closed, without a status command"
run 1 detach
eventually reports 0 replicas=0
eventually gate_is_closed
kill -KILL "$(manager_of 0)"
follow 1
eventually fails gate_is_closed
write

step "a restored setting is reported until supd has recorded it"
status_after() { (become 0 "SUP_RECORDED_WEAKENED=$1" program-replication status) | grep -o 'weakened=.*'; }
weaken
eventually status_after ''
setting=$(tail -n 1 last)
kill -KILL "$(manager_of 0)"
(become 0 env -u SUP_SYNC program-replication status) # as a user would
prints "$setting" status_after other || fail "the setting was forgotten before supd had it"
eventually fails status_after "${setting#*=}"

case $image in
postgres)
  # checking COMMAND... runs a command while the checks run as they do under supd.
  checking() {
    eventually keeps_session
    (while run 0 ready && run 0 status; do sleep 0.5; done) &>/dev/null &
    "$@"
    kill $! 2>/dev/null || true # a check fails once the server has stopped
  }
  keeps_session() { run 0 ready && run 0 status && prints idle client 0 "SELECT state FROM pg_stat_activity WHERE application_name = 'supd'"; }

  step "a recent login does not hide a postmaster that hangs"
  eventually keeps_session
  kill -STOP "${pids[0]}"
  if (become 0 timeout 1 program-replication ready); then fail "the member is ready"; fi
  kill -CONT "${pids[0]}"

  step "promote writes a checkpoint when it turns synchronous commit on"
  sync=false promote 0
  before=$(client 0 'SELECT pg_current_wal_lsn()')
  promote 0
  prints t client 0 "SELECT redo_lsn >= '$before' FROM pg_control_checkpoint()" || fail "commits may not be waiting yet"

  step "the rule for supd_local is added only after a refused login"
  rules=0/var/lib/postgresql/data/pg_hba.conf
  fails grep supd_local "$rules"

  step "the gate opens if the primary refuses supd's session"
  run 1 detach
  eventually reports 0 replicas=0
  eventually gate_is_closed
  sed -i '1i local all all reject' "$rules"
  chmod a-w "$rules"
  kill -HUP "${pids[0]}"
  eventually prints refusing=password run 0 status
  eventually prints 'ANY 1 (supd_replica, supd_replica_0, supd_replica_1, supd_replica_2)' client 0 'SHOW synchronous_standby_names'
  chmod u+w "$rules"
  sed -i '/^local all all reject/d' "$rules"
  kill -HUP "${pids[0]}"
  follow 1

  step "the kept session blocks no statement that needs the database postgres for itself"
  PGDATABASE=template1 checking client 0 'CREATE DATABASE copy TEMPLATE postgres'

  step "nor does it hide a changed default, or a refusal"
  for change in default_transaction_read_only=on:blocked=read-only session_preload_libraries=absent:refusing=error; do
    eventually keeps_session
    client 0 "ALTER ROLE ALL SET ${change%%:*}"
    reports 0 "${change#*:}"
    PGOPTIONS='-c session_preload_libraries= -c default_transaction_read_only=off' client 0 'ALTER ROLE ALL RESET ALL'
    lacks 0 "${change#*:}"
  done

  step "nor does it hide a setting that is weakened after it has checked them all"
  eventually keeps_session
  weaken
  eventually prints off client 0 'SHOW fsync'
  run 0 ready
  reports 0 weakened=fsync

  step "nor does it hold up a shutdown that waits for all sessions"
  stop_signal=TERM checking stop 0
  ;;
mariadb)
  step "a line break in a replica's error changes no other column"
  as_root 1 'SET sql_log_bin = 0; ALTER TABLE t ADD twice INT'
  as_root 0 $'ALTER TABLE t ADD twice INT COMMENT \'\nSlave_SQL_Running: Yes\nERROR 1 (HY000)\n\''
  eventually reports 1 broken=sql-error-1060
  sync=false promote 0
  stop 0
  ;;
redis)
  step "the kept session does not hide a server that accepts no new connections"
  has_session() { client 0 'CLIENT LIST TYPE normal' | grep user=supd_replication | grep -v ' age=0 '; }
  eventually has_session
  exec {held}<>"/dev/tcp/$(ip 0)/$port"
  printf '%s\n' 'AUTH app' 'CONFIG SET port 0' >&"$held"
  eventually reports 0 'replicas=1 refusing=error'
  run 0 ready
  stop 0
  ;;
esac

step "the manager ends with the server"
eventually fails manager_of 0
