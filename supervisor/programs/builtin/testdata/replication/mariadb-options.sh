# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The commands work with the user's options, and warn about what replicas cannot keep.

restart() {
  stop 0
  start_primary 0
}

step "supd's own table has a primary key"
arguments=(--innodb-force-primary-key)
start_set
as_root 0 'SELECT id FROM mysql.supd_database'
lacks 0 notice

step "a server without a replica of its own deletes its expired binary logs"
has_purged() { as_root 0 'FLUSH LOCAL BINARY LOGS' && [ ! -e 0/var/lib/mysql/binlog.000001 ]; }
as_root 0 'SET GLOBAL binlog_expire_logs_seconds = 1'
step_limit=60 eventually has_purged

step "a MyISAM table is reported"
as_root 0 'CREATE TABLE old (n INT PRIMARY KEY) ENGINE = MyISAM'
expire 0 engines
reports 0 notice=myisam-tables

step "a MEMORY table is reported"
as_root 0 'CREATE TABLE sessions (n INT PRIMARY KEY) ENGINE = MEMORY'
expire 0 engines # the next check would be a minute later
reports 0 notice=memory-tables

step "a filter is reported, from an argument or a file"
arguments=(--replicate-wild-ignore-table=logs.%)
restart
reports 0 notice=filters

arguments=()
printf '%s\n' '[mysqld]' 'binlog_do_db = app' >0/etc/mysql/conf.d/filter.cnf
restart
reports 0 notice=filters
