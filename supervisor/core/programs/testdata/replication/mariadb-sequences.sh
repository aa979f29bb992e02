# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A physical copy has the sequences that advanced while mariadb-backup was blocking commits.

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

step "a replica does not count as streaming from a binary log that is gone"
run "$primary" status
as_root "$primary" 'RESET MASTER'
reports "$primary" weakened=gtid_binlog_state
eventually reports 1 broken=primary-log-reset
