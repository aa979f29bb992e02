# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A rejoin works whichever limits the primary gives to sessions, and whichever options shape its files.
# shellcheck source=/dev/null
. ./settings.sh

unlimited() { as_root "$1" "SET sql_select_limit = ~0; $2"; }
tables() { unlimited "$1" "SELECT table_name, engine, row_format FROM information_schema.TABLES WHERE table_schema = 'app' ORDER BY 1; CHECKSUM TABLE t, old"; }
has_all_tables() { prints "$(tables 0)" tables "$1"; }

arguments=(--innodb-page-size=8k --lower-case-table-names=1)
shape='"plugin_load_add": "ha_archive", "innodb_default_row_format": "compact"'
start_shaped_set() {
  declare_settings "$shape"
  start_set
  as_root 0 'CREATE TABLE old ENGINE = ARCHIVE AS SELECT 1 AS n; ALTER USER root@localhost WITH MAX_STATEMENT_TIME 600'
}
start_shaped_set

step "a physical copy ignores the limits"
limits='"max_statement_time": "0.00001", "autocommit": "OFF", "sql_mode": "ORACLE", "idle_transaction_timeout": "1"'
loads 0 "$shape, $limits"
join 1
lacks 1 notice=logical-copy
has_all_tables 1

step "a returning member applies changes to the tables of a declared plugin"
stop 1
unlimited 0 'INSERT INTO old VALUES (2); COMMIT'
unlimited 0 'SET GLOBAL sql_select_limit = 1'
join 1
eventually has_all_tables 1
stop 1

step "a copy of the rows is refused if the dump would be incomplete"
crash 0
rm -r 0/var
arguments+=(--aria-block-size=16384) # mariadb-backup cannot copy such a database
start_shaped_set
unlimited 0 'SET sql_log_bin = 0; DROP FUNCTION mysql.supd_backup_size'
unlimited 0 'SET GLOBAL sql_select_limit = 100'
prepare 2
fails quietly 2 rejoin
grep -q 'would leave out rows' 2/log
unlimited 0 'SET GLOBAL sql_select_limit = DEFAULT'

step "a copy of the rows keeps each table's engine and format"
loads 0 "$shape"', "max_statement_time": "0.00001", "autocommit": "OFF"'
join 2
reports 2 notice=logical-copy
has_all_tables 2
