# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Declared settings reach a running server and each start, and a wrong one stops neither.
# shellcheck source=/dev/null
. ./settings.sh
value() { as_root "$1" "SELECT @@global.$2"; }

step "a new database without failover is created with the settings"
options=("--port=$port")
good='"character_set_server": "latin1", "collation-server": "latin1_bin"'
prepare_alone 2 "$good"', "default_password_lifetime": "90", "sql_safe_updates": "ON", "autocommit": "OFF", "max_join_size": "1"'
launch 2
prints latin1_bin as_root 2 'SELECT @@collation_database'
loads 2 "$good"

step "the running server loads sizes, words, fractions and text"
good+=', "innodb_buffer_pool_size": "32M", "Max_Connections": "80", "slow_query_log": "true", "long_query_time": "0.5", "event_scheduler": "false",
  "default_time_zone": "+02:00", "transaction_isolation": "READ-COMMITTED", "optimizer_switch": "index_merge=off", "sql_mode": "",
  "innodb_io_capacity": "5000", "innodb_io_capacity_max": "9000", "slow_query_log_file": "it'\''s; a log"'
loads 2 "$good"
eventually prints 33554432 value 2 innodb_buffer_pool_size
has_value 2 max_connections 80 slow_query_log 1 long_query_time 0.500000 time_zone +02:00 tx_isolation READ-COMMITTED sql_mode '' \
  innodb_io_capacity 5000 slow_query_log_file "it's; a log" collation_server latin1_bin

step "a fixed setting waits for a restart, unless the server has that value"
loads 2 "$good"', "back_log": "33", "performance_schema": "OFF"' back_log
loads 2 "$good"

step "values that the help text misreports are loaded and withdrawn"
flags=$(value 2 optimizer_switch)
loads 2 "${good/index_merge=off/condition_pushdown_from_having=off}"', "aria_checkpoint_interval": "60", "slave_parallel_mode": "conservative"'
[[ $(value 2 optimizer_switch) = *from_having=off* ]] || fail "the last flag is still on"
has_value 2 aria_checkpoint_interval 60 slave_parallel_mode conservative
loads 2 "${good/index_merge=off/not_null_range_scan=on}"', "optimizer_trace": "enabled=on", "aria_recover_options": "FORCE"'
loads 2 "$good"
has_value 2 optimizer_switch "$flags" optimizer_trace enabled=off aria_checkpoint_interval 30 slave_parallel_mode optimistic aria_recover_options BACKUP,QUICK

step "a value that the server reduces is reported"
(ulimit -n 4000 && loads 2 "${good/\"80\"/\"30000\"}")
has_notice 2 'max_connections is [0-9]* instead of 30000'
loads 2 "$good"
fails has_notice 2 reduced

step "a wrong name or value is refused"
rejects_settings 2 "$good"', "max_conections": "50"' "unknown variable 'max_conections=50'"
rejects_settings 2 "$good"', "log_error_verbosity": "3"' 'unknown variable' # only MySQL has it
rejects_settings 2 "$good"', "wait_timeo": "50"' 'no option named wait_timeo'
rejects_settings 2 "$good"', "general_log": "maybe"' "'maybe' wasn't recognized"
rejects_settings 2 "$good"', "innodb_flush_method": "fast"' "Error while setting value 'fast'"
rejects_settings 2 "$good"', "wait_timeout": "0"' 'adjusted to 1'
rejects_settings 2 "$good"', "default_storage_engine": "none"' "Unknown storage engine 'none'"
loads 2 "$good"

step "a plugin that a user has installed has settings too"
as_root 2 "INSTALL SONAME 'server_audit'"
good+=', "server_audit_events": "CONNECT"'
loads 2 "$good"
has_value 2 server_audit_events CONNECT

step "a start with a wrong value uses the last ones that worked"
restart_alone 2 '"max_connections": "lots"'
has_value 2 max_connections 80 server_audit_events CONNECT
rejects_settings 2 '"max_connections": "lots"' "value 'lots'"

step "a start keeps the other settings if the server no longer knows one of them"
as_root 2 "UNINSTALL SONAME 'server_audit'"
restart_alone 2 "$good"
has_value 2 max_connections 80 time_zone +02:00
grep -q server_audit_events 2/opt/supd-program/run/supd-warning
as_root 2 "INSTALL SONAME 'server_audit'"
loads 2 "$good"

step "the start after a value has stopped the server uses the last ones that worked"
stop 2
fatal="$good"', "default_storage_engine": "none"'
prepare_alone 2 "$fatal"
if (become 2 docker-entrypoint.sh "${options[@]}") &>>2/log; then fail "the server has started with an unknown storage engine"; fi
launch 2
has_value 2 max_connections 80
rejects_settings 2 "$fatal" "Unknown storage engine 'none'"

step "removed settings return to the file's value or the default"
restart_alone 2 "$good"', "back_log": "33"'
has_value 2 back_log 33
loads 2 "$good"', "back_log": "33"'
loads 2 '' back_log
eventually prints 16777216 value 2 innodb_buffer_pool_size
has_value 2 max_connections 151 slow_query_log 0 time_zone SYSTEM collation_server utf8mb4_general_ci

step "the last settings remain the fallback until a server has started without them"
stop 2
prepare_alone 2 ''
if (become 2 docker-entrypoint.sh "${options[@]}" --default-storage-engine=none) &>>2/log; then fail "the server has started"; fi
launch 2
has_value 2 back_log 33 max_connections 151
grep -q 'started without the current settings' 2/opt/supd-program/run/supd-warning
restart_alone 2 ''
(become 2 "$top/supd-db" mariadb limits "$top/2/opt/supd-program/run")
crash 2
launch 2
has_value 2 back_log 80

step "the memory limit sizes the buffers, unless a file does"
for want in 16777216 25165824; do
  stop 2
  prepare_alone 2 '"back_log": "33"'
  [ $want = 16777216 ] || rm 2/etc/mysql/conf.d/small.cnf
  sed -i '1a export PROGRAM_BUFFERS=24' 2/opt/supd-program/bin/docker-entrypoint.sh
  launch 2
  has_value 2 innodb_buffer_pool_size $want
done

step "without root's password, a change waits for a restart"
as_root 2 "ALTER USER root@localhost IDENTIFIED BY 'other'"
loads 2 '"wait_timeout": "100"' 'back_log wait_timeout'
stop 2

step "with failover, each member changes alone"
options=()
declare_settings ''
start_set
protect 1
before=$(position 0)
loads 0 '"max_connections": "80", "binlog_expire_logs_seconds": "3600"'
has_value 0 max_connections 80 binlog_expire_logs_seconds 3600
has_value 1 max_connections 151
prints "$before" position 0
loads 1 '"wait_timeout": "100"'
has_value 1 wait_timeout 100
loads 0 ''
has_value 0 binlog_expire_logs_seconds 864000
write
complete 1

if ! prints YES value 0 have_ssl; then # since 11.4, every server has a certificate
  step "a value that locks the replicas out is taken back"
  for n in 1 0; do
    rejects_settings $n '"require_secure_transport": "true"' 'replicas cannot log in'
    has_value $n require_secure_transport 0
    loads $n ''
  done

  step "a start with such a value is reported, and a correction repairs it"
  declare_settings '"require_secure_transport": "true"'
  crash 1
  deliver 1
  launch 1
  eventually reports 1 streaming=true
  rejects_settings 1 '"require_secure_transport": "true"' 'replicas cannot log in'
  loads 1 ''
fi

step "a value that a replicating server refuses waits for a restart"
loads 1 '"slave_parallel_threads": "2", "gtid_ignore_duplicates": "ON"' 'gtid_ignore_duplicates slave_parallel_threads'
stop 1
join 1
has_value 1 slave_parallel_threads 2

step "a physical copy uses the declared secure_file_priv"
mkdir files
declare_settings "\"secure_file_priv\": \"$top/files\""
stop 0
start_primary 0
eventually fails prints 0 as_root 0 'SELECT mysql.supd_backup_size()'
stop 1
rm -r 1/var
join 1
[ ! -e 1/var/lib/mysql/.supd-logical-copy ] || fail "the replica has copied the primary through SQL"

step "supd's own statements work with unusual values, also after a restart"
unusual='"old_passwords": "true", "max_prepared_stmt_count": "0", "autocommit": "false", "sql_safe_updates": "true", "expire_logs_days": "7", "secure_timestamp": "REPLICATION"'
loads 1 "$unusual" 'secure_file_priv secure_timestamp'
stop 1
declare_settings "$unusual"
prepare 1
quietly 1 rejoin
launch 1
follow 1
loads 1 "$unusual"
has_value 1 binlog_expire_logs_seconds 604800 secure_timestamp REPLICATION
if grep 'ERROR: 1461' 1/log; then fail "the start could not create supd's accounts"; fi
write
complete 1
