# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A replica never reports a position whose data it lacks.

# is_honest fails the test if member 1 reports the primary's position without its rows.
is_honest() {
  run 1 status | tee status
  ! grep -qw "position=$(position 0)" status || holds 1 || fail "member 1 reports a position whose data it lacks"
}

# fall_behind leaves a transaction in the relay log of member 1.
fall_behind() {
  as_root 1 'STOP SLAVE SQL_THREAD'
  write
  eventually reports 1 "received=$(position 0)"
}

# repair adds the rows that member 1 has skipped, which is faster than a rebuild.
repair() {
  local gtid files=1/opt/supd-program/run
  gtid=$(as_root 0 'SELECT @@gtid_binlog_pos')
  as_root 1 "STOP SLAVE; SET sql_log_bin = 0; INSERT IGNORE INTO t SELECT seq FROM seq_1_to_$acknowledged;
    RESET MASTER; SET GLOBAL gtid_binlog_state = '$gtid', gtid_slave_pos = '$gtid'"
  rm 1/var/lib/mysql/.supd-skipped-changes
  flock "$files/command.lock" sed -i -E 's/"from":\{"file":"[^"]*"/"from":{"file":""/' "$files/manager.json" # forgets the last check for gaps
  follow 1
}

start_set
join 1

step "a replica follows again after a power failure has damaged the files that the server does not sync"
for files in 'relay.0*' relay-log.info master.info; do
  fall_behind
  crash 1
  find 1/var/lib/mysql -name "$files" -exec shred -n 0 -zx {} +
  prepare 1
  launch 1
  follow 1
  complete 1
done

step "START SLAVE does not advance a detached replica whose relay log is still waiting"
fall_behind
as_root 1 'STOP SLAVE'
run 1 detach
eventually reports 1 position
write
as_root 1 'STOP SLAVE; START SLAVE'
has_tried() { as_root 1 'SHOW SLAVE STATUS' | grep -E 'Access denied|Waiting for master to send'; }
eventually has_tried
is_honest
lacks 1 broken
follow 1

step "statements that skip nothing leave a replica intact"
for statement in 'STOP SLAVE; START SLAVE' 'STOP ALL SLAVES; RESET SLAVE; START ALL SLAVES' \
  'STOP SLAVE; CHANGE MASTER TO master_connect_retry = 2; START SLAVE'; do
  fall_behind
  as_root 1 "FLUSH BINARY LOGS; $statement"
  is_honest
  write
  complete 1
  reports 1 "position=$(position 0) streaming=true"
done

step "a replica that a statement has moved past a transaction is broken"
for statement in "SET GLOBAL gtid_slave_pos = 'GTID'" "CHANGE MASTER TO master_log_file = 'FILE', master_log_pos = OFFSET" \
  'SET GLOBAL sql_slave_skip_counter = 1'; do
  fall_behind
  read -r file offset _ < <(as_root 0 'SHOW MASTER STATUS')
  statement=${statement/GTID/$(as_root 0 'SELECT @@gtid_binlog_pos')} statement=${statement/FILE/$file} statement=${statement/OFFSET/$offset}
  as_root 1 "STOP SLAVE; $statement; START SLAVE"
  write
  eventually prints "$acknowledged" as_root 1 'SELECT MAX(n) FROM t'
  is_honest
  reports 1 broken=skipped-changes
  repair
done

step "a winner that restarts before it has applied its log reports what it has, and can follow the returning primary"
fall_behind
as_root 1 'STOP SLAVE'
echo detached >1/opt/supd-program/run/role # detach was interrupted by the crash
crash 1
launch 1
eventually run 1 detach
eventually reports 1 position
is_honest
follow 1
complete 1

step "a skip during an election is noticed too"
fall_behind
run 1 detach
write
as_root 1 "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL gtid_slave_pos = '$(as_root 0 'SELECT @@gtid_binlog_pos')'"
is_honest
reports 1 broken=skipped-changes
crash 1
needs_rebuild 1 'leave out changes'
