# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A replica names the primary's tables that it lacks, and is misled by neither DDL nor lag.

missing() { run "$1" status >/dev/null && touch "$1/opt/supd-program/run/supd-notices" && sed -n 's/^tables-missing //p' "$1/opt/supd-program/run/supd-notices"; }
is_running() { prints 1 as_root 0 "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE info LIKE '$1%'"; }

# churn creates and drops objects of each kind, until the file calm exists.
churn() {
  until [ -e calm ]; do
    as_root 0 'CREATE DATABASE brief; CREATE TABLE staging (n int); CREATE TABLE staging2 (n int) ENGINE = Aria; CREATE VIEW recent AS SELECT 1; DO SLEEP(0.3);
      DROP VIEW recent; DROP TABLE staging, staging2; DROP DATABASE brief'
  done
}

# names_only TEXT fails the scenario if the replica ever reports other tables.
names_only() {
  local got
  got=$(missing 1)
  [[ -z $got || $got = "$1" ]] || report_failure "the replica reports $got"
  [ "$got" = "$1" ]
}

start_set
protect 1

step "only the objects that bypassed the binary log are named, during DDL and a long CREATE TABLE ... SELECT"
as_root 0 'CREATE TABLE slow SELECT SLEEP(900) AS n' 2>/dev/null &
eventually is_running 'CREATE TABLE slow'
as_root 0 "SET sql_log_bin = 0; CREATE TABLE invoices (id int PRIMARY KEY); CREATE TABLE \`it's é\` (n int) PARTITION BY HASH (n) PARTITIONS 2"
churn &
churner=$!
eventually names_only "app.invoices, app.it's é"
reports 1 streaming=true
lacks 1 broken
touch calm
wait $churner
as_root 0 "KILL QUERY $(as_root 0 "SELECT id FROM information_schema.PROCESSLIST WHERE info LIKE 'CREATE TABLE slow%'")"

step "databases, views and other engines count too, but not a table that the replica has yet to apply"
as_root 1 'STOP SLAVE; CHANGE MASTER TO master_delay = 8; START SLAVE'
as_root 0 "SET sql_log_bin = 0; DROP TABLE invoices, \`it's é\`; CREATE DATABASE shop; CREATE TABLE shop.log (n int) ENGINE = MyISAM; CREATE VIEW shop.v AS SELECT 1"
late=0
adds_table_and_names() { as_root 0 "CREATE TABLE late$((++late)) (n int); DO SLEEP(1)" && prints "$1" missing 1; }
eventually adds_table_and_names 'shop, shop.log, shop.v'

step "a table that was replaced without the binary log is named, also after a restart of the replica"
as_root 0 "SET sql_log_bin = 0; DROP DATABASE shop; SET sql_log_bin = 1;
  CREATE TABLE \`re-hearsed é\` (n int) PARTITION BY HASH (n) PARTITIONS 2; CREATE TABLE altered (t text, FULLTEXT (t))"
has_aged() { prints 1 as_root 1 "SELECT create_time < NOW() - INTERVAL 13 SECOND FROM information_schema.TABLES WHERE table_name = 'altered'"; }
eventually has_aged
as_root 0 "ALTER TABLE altered ADD n int, FORCE; SET sql_log_bin = 0; DROP TABLE \`re-hearsed é\`; CREATE TABLE \`re-hearsed é\` (n int) PARTITION BY HASH (n) PARTITIONS 2"
eventually prints 'app.re-hearsed é' missing 1
stop 1
join 1
eventually names_only 'app.re-hearsed é'

step "a change of primary withdraws the warnings immediately"
join 2
as_root 0 'SET sql_log_bin = 0; CREATE TABLE unlogged (n int)'
names_unlogged() { missing "$1" | grep -w app.unlogged; }
eventually names_unlogged 1
eventually names_unlogged 2
run 1 detach
run 2 detach
sync=false
promote 1
prints '' missing 1
follow 2
prints '' missing 2

step "the warning about a replaced table returns with the former primary"
stop 0
join 0
run 0 detach
stop 1
promote 0
join 1
names_replaced() { missing 1 | grep -F 'app.re-hearsed é'; }
eventually names_replaced
[ ! -e failures ] || fail "there was a false alarm"
