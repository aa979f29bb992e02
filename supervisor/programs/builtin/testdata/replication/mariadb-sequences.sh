# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A physical copy has the sequences that advanced while mariadb-backup was blocking commits.
# The later steps cover RESET MASTER on the primary.

count=60

# sequence N prints the quoted name of a sequence. The names test the quoting, and every second sequence counts down.
sequence() { echo "\`s'\`\`//\\ é$1\`"; }

# for_each_sequence STATEMENT prints the statement for each sequence, and replaces the words NAME and STEP.
for_each_sequence() {
  local n statement
  for n in $(seq $count); do
    statement=${1//STEP/$((n % 2 ? 1 : -1))}
    echo "${statement//NAME/"$(sequence "$n")"}"
  done
}

values() { as_root "$1" "$(for_each_sequence 'SELECT * FROM NAME;')"; }

start_set
as_root 0 "$(for_each_sequence 'CREATE SEQUENCE NAME INCREMENT BY STEP NOCACHE;')"

step "a transaction advances each sequence once during the last stage of the backup"
as_root 0 "DELIMITER //
  WHILE (SELECT variable_value FROM information_schema.GLOBAL_STATUS WHERE variable_name = 'COM_BACKUP') < 3 DO DO SLEEP(0.001); END WHILE//
  DELIMITER ;
  BEGIN;
  $(for_each_sequence 'DO NEXTVAL(NAME), SLEEP(0.01);')" &
advancing=$!
protect 1
wait $advancing
lacks 1 notice

insert 0 $((++acknowledged))
eventually complete 1
diff <(values 0) <(values 1)

# has_sessions COUNT CONDITION counts sessions on the primary.
has_sessions() { prints "$1" as_root 0 "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE $2"; }

finds_log_gone() {
  expire 1 deletedLog
  reports 1 broken=primary-log-reset
}

step "a replica does not count as streaming from a binary log that is gone, even while commits wait for it"
place=$(as_root 1 'SHOW SLAVE STATUS' | awk -F '\t' '{ for (i = 1; i < NF; i++) if ($i ~ /^binlog\./) { print "\"" $i "\", " $(i + 1); exit } }')
prints 0 as_root 0 "SELECT BINLOG_GTID_POS($place) IS NULL" || fail "the primary does not know the place $place of a healthy replica"
before=$(position 0)
as_root "$primary" 'RESET MASTER'
acknowledged=$((acknowledged + 1))
limit=600 insert 0 $acknowledged &
waiting=$!
eventually has_sessions 1 "state LIKE 'Waiting for semi-sync ACK%'"
reports "$primary" weakened=gtid_binlog_state # the jump of the position queues behind the commit, and locks the log
limit=2 fails as_root 0 'SHOW BINARY LOGS'
eventually finds_log_gone
run "$primary" status
eventually has_sessions 0 "user LIKE 'supd%' AND command = 'Query' AND info NOT LIKE 'FLUSH%'"
has_sessions 1 "info LIKE 'FLUSH%'" || fail "the primary does not have exactly one session for the jump of its position"

step "a new copy of that replica completes the waiting commits"
stop 1
needs_rebuild 1 'transactions that the primary lacks'
rm -r "$top/1/var/lib/mysql"
join 1
wait $waiting
write
complete 1
(($(position 1) > before)) || fail "the position is $(position 1) after RESET MASTER, want more than $before"
