# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# An administrator's actions neither lose data nor go unnoticed.

# hold N STATEMENT runs a statement in a session that stays open.
hold() {
  as_root "$1" "$2; DO SLEEP(119)" &>/dev/null &
  eventually prints 1 as_root "$1" "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE info = 'DO SLEEP(119)'"
}

# survives_election detaches member 1, expects it to have every acknowledged row, and makes it follow again.
survives_election() {
  run 1 detach
  eventually reports 1 position
  reports 1 "received=$(position 0)"
  holds 1
  follow 1
}

start_set
protect 1
reports 0 role=primary
reports 1 role=replica

step "weakened settings are reported and restored"
for change in 0:rpl_semi_sync_master_enabled=0 0:rpl_semi_sync_master_timeout=1 0:sync_binlog=0 1:read_only=0 1:rpl_semi_sync_slave_enabled=0; do
  IFS=':=' read -r n name value <<<"$change"
  before=$(as_root "$n" "SELECT @@$name; SET GLOBAL $name = $value")
  reports "$n" "weakened=$name"
  prints "$before" as_root "$n" "SELECT @@$name" || fail "$name was not restored"
  lacks "$n" weakened
done

step "a primary says why it cannot commit"
as_root 0 'SET GLOBAL read_only = 1'
reports 0 blocked=read-only
as_root 0 'SET GLOBAL read_only = 0'
global_locks=('FLUSH TABLES WITH READ LOCK' 'BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT')
for lock in "${global_locks[@]}"; do
  hold 0 "$lock"
  eventually reports 0 blocked=lock
  as_root 0 "$(as_root 0 "SELECT CONCAT('KILL ', id) FROM information_schema.PROCESSLIST WHERE info = 'DO SLEEP(119)'")"
  eventually lacks 0 blocked
done

step "a replica continues without an init_slave that stops it"
is_repaired() { lacks 1 broken && prints 0 as_root 1 'SELECT LENGTH(@@init_slave)'; }
for statement in 'SET NAMES utf8mb' 'SET SESSION TRANSACTION READ ONLY'; do
  as_root 1 "STOP SLAVE SQL_THREAD; SET GLOBAL init_slave = '$statement'; START SLAVE SQL_THREAD"
  write
  eventually is_repaired
  complete 1
done

step "maintenance statements on a replica are harmless"
for statement in 'FLUSH PRIVILEGES' 'OPTIMIZE TABLE t; FLUSH BINARY LOGS; ANALYZE TABLE t' 'RESET MASTER'; do
  as_root 1 "$statement"
  write
  lacks 1 broken
  complete 1
done
as_root 1 'FLUSH PRIVILEGES'
write
survives_election

step "a replica applies its relay log in an election, whatever has held it up"
as_root 1 'STOP SLAVE SQL_THREAD'
write
as_root 1 'STOP SLAVE'
survives_election
as_root 1 'STOP SLAVE; CHANGE MASTER TO master_delay = 3600; START SLAVE'
write
survives_election
for lock in "${global_locks[@]}" 'BEGIN; SELECT * FROM t FOR UPDATE'; do
  hold 1 "$lock"
  write
  survives_election
done

step "a replica resumes after RESET SLAVE"
as_root 1 'STOP SLAVE SQL_THREAD'
write
reports 1 "received=$(position 0)"
as_root 1 'STOP SLAVE; RESET SLAVE'
eventually reports 0 blocked=replicas
eventually reports 1 streaming=true
complete 1

step "commits wait again after a short timeout has expired"
run 1 detach
as_root 0 'SET GLOBAL rpl_semi_sync_master_timeout = 1'
write
reports 0 weakened
as_root 0 "SHOW STATUS LIKE 'Rpl_semi_sync_master_status'" | grep -w ON
follow 1
complete 1

step "a replica that has been written to stops acknowledging"
as_root 1 'STOP SLAVE SQL_THREAD; FLUSH PRIVILEGES; INSERT INTO t VALUES (999)'
write
reports 1 broken=local-write
refuses 0

step "that replica has no position, even after its relay log is discarded"
run 1 detach
for statement in 'START SLAVE' 'STOP SLAVE; RESET SLAVE ALL'; do
  as_root 1 "$statement"
  eventually reports 1 broken=transactions-not-applied
  lacks 1 position
done

step "the primary's position never goes backward"
before=$(position 0)
sync=false promote 0
as_root 0 'RESET MASTER'
reports 0 weakened=gtid_binlog_state
(($(position 0) > before)) || fail "the position is $(position 0) after RESET MASTER, want more than $before"

step "a forced failover can promote the broken replica, even after a restart"
crash 0
crash 1
launch 1
promote 1

step "a password policy does not lock supd out"
stop 1
options+=(--plugin-load-add=simple_password_check --simple-password-check-digits=20)
start_primary 1
reports 1 role=primary
prints 1 as_root 1 'SELECT @@strict_password_validation' || fail "the policy has stayed weakened"
