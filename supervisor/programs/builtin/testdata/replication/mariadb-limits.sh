# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A rejoin works whichever limits the primary gives to sessions, and whichever options shape its files.
# shellcheck source=/dev/null
. ./settings.sh

unlimited() { as_root "$1" "SET sql_select_limit = ~0; $2"; }
tables() { unlimited "$1" "SELECT table_name, engine, row_format FROM information_schema.TABLES WHERE table_schema = 'app' ORDER BY 1; CHECKSUM TABLE t, old"; }
has_all_tables() { prints "$(tables 0)" tables "$1"; }
has_plugins() { expire "$1" plugins && run "$1" status && prints "$2" unlimited "$1" 'SELECT GROUP_CONCAT(name ORDER BY name) FROM mysql.plugin'; }
missing_libraries() {
  local run=$top/$1/opt/supd-program/run
  (become "$1" "$top/supd-db" mariadb limits "$run") && sed -n 's/^libraries-missing //p' "$run/supd-notices"
}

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

step "a returning member applies changes to the tables of a declared plugin, and gets those that the primary has installed"
stop 1
mkdir 1/plugins
packaged=$(unlimited 0 'SELECT @@plugin_dir')
ln -s "$packaged"/{ha_archive,auth_ed25519}.so 1/plugins
printf '%s\n' '[mysqld]' "plugin-dir = $top/1/plugins" >1/etc/mysql/conf.d/plugins.cnf
unlimited 0 "INSTALL SONAME 'ha_blackhole'; INSTALL SONAME 'auth_ed25519'; CREATE USER modern IDENTIFIED VIA ed25519 USING PASSWORD('x')"
unlimited 0 'INSERT INTO old VALUES (2); COMMIT'
unlimited 0 'SET GLOBAL sql_select_limit = 1'
join 1
eventually has_all_tables 1
has_plugins 1 ed25519

step "a replica reports a plugin of the primary until its host has the library"
prints ha_blackhole.so missing_libraries 1
ln -s "$packaged/ha_blackhole.so" 1/plugins
eventually has_plugins 1 BLACKHOLE,ed25519
prints '' missing_libraries 1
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
