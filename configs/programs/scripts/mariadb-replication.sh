# Replication for MariaDB 10.11 and later, with GTIDs and semi-synchronous commits.

diverged_or_purged=1236 # an error of the IO thread

# The commands log in as this local account, so they do not depend on root's password.
admin=supd_admin
socket=$MYSQL_UNIX_PORT

prepare() { leave_root mysql /run/mysqld -- "$0" "$@"; }

# connect CLIENT ARG... runs a client with the replication password. Errors omit the statement, which may contain it.
connect() { MYSQL_HOST= MYSQL_PWD=$REPLICATION_PASSWORD "$(system "$1")" --no-defaults --default-character-set=utf8mb4 "${@:2}"; }
load() { connect mariadb --protocol=socket "--socket=$socket" --user=$admin --connect-timeout=5 --binary-mode --loose-skip-print-query-on-error "$@"; }
query() { load -NB "${@:2}" <<<"SET sql_mode = ''; $1"; }
on_primary() { connect "$1" --protocol=tcp "--host=$SUP_PRIMARY_IP" "--port=$SUP_PRIMARY_PORT" --user=$account --max-allowed-packet=1G "${@:2}"; }
query_primary() { on_primary mariadb --connect-timeout=3 -NBe "$1"; }

# read_link fills the array link with the columns of SHOW SLAVE STATUS. It stays empty on a primary.
declare -A link
read_link() {
  local rows name value
  link=()
  rows=$(query 'SHOW SLAVE STATUS' --vertical --column-names) || die "cannot read the replication status"
  while read -r name value; do [[ $name != ?*: ]] || link[${name%:}]=$value; done <<<"$rows"
}

streaming() { [[ ${link[Slave_IO_Running]} = Yes && ${link[Slave_SQL_Running]} = Yes ]]; }

# number GTIDS adds up the sequence numbers of all domains.
number() {
  local gtid sum=0
  for gtid in ${1//,/ }; do sum=$((sum + ${gtid##*-})); done
  echo $sum
}

# save_accounts writes the statements that each server runs when it starts. They are not replicated. The table identifies
# the database, because the GTIDs of unrelated databases can match. Dumping a view that calls a function requires EXECUTE.
save_accounts() {
  local password
  password=$(text "$REPLICATION_PASSWORD")
  save "$run/accounts.sql" <<SQL
SET sql_log_bin = 0, sql_mode = '';
CREATE OR REPLACE USER $admin@localhost IDENTIFIED BY $password;
GRANT ALL ON *.* TO $admin@localhost WITH GRANT OPTION;
CREATE OR REPLACE USER $account@'%' IDENTIFIED BY $password;
GRANT SELECT, SHOW VIEW, EXECUTE, EVENT, TRIGGER, RELOAD, REPLICATION SLAVE, BINLOG MONITOR ON *.* TO $account@'%';
CREATE TABLE IF NOT EXISTS mysql.supd_database ENGINE = InnoDB SELECT CAST(UUID() AS CHAR(36)) id;
SQL
}

# A replica skips transactions with its own server ID, but a former primary must receive those that rejoin has rolled
# back. Each start therefore has a new ID. A set has at most 32 members.
server_id=$(((SUP_EPOCH * 32 + SUP_ORDINAL % 32) % 4294967295 + 1))

forever=1000000000000 # milliseconds

# required lists the options that replication depends on. They override the user's.
required=(
  "--server-id=$server_id" --log-bin=binlog --relay-log=relay --log-slave-updates --binlog-format=ROW --gtid-strict-mode
  --sync-binlog=1 --innodb-flush-log-at-trx-commit=1 "--init-file=$run/accounts.sql" --slave-net-timeout=5
  --rpl-semi-sync-master-wait-point=AFTER_SYNC --rpl-semi-sync-master-wait-no-slave "--rpl-semi-sync-master-timeout=$forever"
  --rpl-semi-sync-slave-kill-conn-timeout=1
)

before_create() { may_create "$data"; }

# default_data sets data to the data directory that the configuration files specify. The commands cannot see the server's arguments.
default_data() {
  options
  read_settings
  data=$(setting datadir) data=${data%/}
}

# first_start ARG... checks the user's settings, and writes what the server needs.
first_start() {
  local file key
  default_data
  options "$@"
  read_settings
  [ "$(setting datadir)" -ef "$data" ] || die "failover requires datadir to be set in a configuration file instead of an argument"
  for key in innodb-data-home-dir innodb-log-group-home-dir innodb-undo-directory aria-log-dir-path; do
    file=$(setting $key)
    (cd "$data" && [ "${file:-.}" -ef . ]) || die "failover requires all of the database's files to be in datadir. Remove the option $key"
  done
  file=$(setting log-bin)
  [[ -z $file || $file = binlog ]] || die "failover manages the binary log. Remove the option log-bin"
  save_accounts
  file=$(setting init-file)
  [ -z "$file" ] || cat "$file" >>"$run/accounts.sql"
  if [[ $(setting binlog-expire-logs-seconds) = 0 ]]; then echo --binlog-expire-logs-seconds=864000; fi >"$run/defaults"
  echo "$data" >"$run/configured"
}

before_server() {
  local more wait
  need_password
  [ -e "$run/configured" ] || first_start "$@"
  mapfile -t more <"$run/defaults"
  # Crash recovery can truncate acknowledged commits if the server starts as a semi-synchronous replica. The role selects that,
  # and in earlier 10.11 releases the second option does. Any server but a following replica may have the only copy.
  more+=(--init-rpl-role=MASTER --rpl-semi-sync-slave-enabled=0 --skip-slave-start --read-only --rpl-semi-sync-master-enabled=0)
  if has_role primary; then
    wait=$(<"$run/synchronous")
    more+=(--read-only=0 "--rpl-semi-sync-master-enabled=$wait")
  elif has_role replica; then
    more+=(--skip-slave-start=0 --rpl-semi-sync-slave-enabled=1)
  fi
  rm -f "$run/received" # supd knows that a restart loses the relay log
  overrides+=("${required[@]}" "${more[@]}" "--port=$SUP_PORT_MYSQL" "--socket=$socket")
}

# run_server COMMAND... runs the server as a child, so that a primary can finish its commits before it shuts down. A shutdown
# would complete them without a replica, and the member would then need a rebuild.
run_server() {
  local child code
  (echo $BASHPID >"$run/server"; exec "$@") &
  child=$!
  trap 'stop_writes; kill -TERM $child' TERM INT
  trap 'kill -HUP $child' HUP
  while kill -0 $child 2>/dev/null; do wait $child || true; done # a trapped signal interrupts wait
  wait $child || code=$?
  exit "${code:-0}"
}

stop_writes() {
  ! has_role primary || query 'SET lock_wait_timeout = 10; SET GLOBAL read_only = 1' || say "shutting down with writes in progress"
}

# A replica acknowledges a transaction when it is in the relay log. If both replication threads have stopped, MariaDB
# discards that log at the next start of either. A member therefore remembers how much it has received.

# read_received calls read_link, and sets received to the highest position that has been seen in this server's relay log.
read_received() {
  local latest
  read_link
  received=0
  [ ! -e "$run/received" ] || read -r received <"$run/received" || die "cannot read $run/received"

  latest=$(number "${link[Gtid_IO_Pos]}")
  ((latest > received)) || return 0
  received=$latest
  save "$run/received" <<<"$received"
}

# read_applied sets applied. On a replica, it ignores what root has written directly, which would make the replica look
# more recent. It must follow read_received.
read_applied() {
  local gtids
  gtids=$(query "SELECT IF(${#link[@]} OR $received, @@gtid_slave_pos, @@gtid_binlog_pos)") || die "cannot read the applied position"
  applied=$(number "$gtids")
}

# settled succeeds when the server has applied its relay log, or cannot apply any more of it.
settled() {
  read_received
  read_applied
  [ "${link[Slave_SQL_Running]}" != Yes ] || ((applied >= $(number "${link[Gtid_IO_Pos]}")))
}

# disconnect stops receiving. The server then acknowledges nothing, even after a user's START SLAVE.
disconnect() {
  read_received
  if [[ ${link[Slave_SQL_Running]} = No && ${link[Slave_IO_Running]} != No ]]; then query 'START SLAVE SQL_THREAD'; fi
  query 'STOP SLAVE IO_THREAD; SET GLOBAL rpl_semi_sync_slave_enabled = 0'
  read_received
}

# drain applies as much of the relay log as possible, before a change of the link discards it. If something remains, the
# member reports no position in an election, so only a forced failover can promote it.
drain() {
  set_role detached
  disconnect
  await 50 "the relay log to be applied" settled
  ((applied >= received)) || say "cannot apply $((received - applied)) of the received transactions"
}

change_primary() {
  query "STOP SLAVE; CHANGE MASTER TO master_host = $(text "$SUP_PRIMARY_IP"), master_port = $SUP_PRIMARY_PORT, master_user = '$account',
    master_password = $(text "$REPLICATION_PASSWORD"), master_use_gtid = slave_pos, master_connect_retry = 1, master_heartbeat_period = 1; START SLAVE"
}

follow() {
  ! has_role primary || die "cannot follow the primary: this server has been promoted"
  read_link
  if has_role replica && [[ ${link[Master_Host]}:${link[Master_Port]} = "$SUP_PRIMARY_IP:$SUP_PRIMARY_PORT" ]] && streaming; then return; fi
  drain
  query 'SET GLOBAL rpl_semi_sync_slave_enabled = 1'
  change_primary
  set_role replica
}

detach() {
  ! has_role primary || die "cannot detach: this server has been promoted"
  set_role detached
  disconnect
}

promote() {
  local wait=0
  if synchronous; then wait=1; fi
  if ! has_role primary; then
    drain
    query 'STOP SLAVE; RESET SLAVE ALL'
  fi
  restore_settings
  save "$run/synchronous" <<<$wait
  set_role primary
  query "SET GLOBAL rpl_semi_sync_master_enabled = $wait; SET GLOBAL read_only = 0"
}

# count_replicas prints how many replicas stream from this primary. MariaDB keeps the connection of an unreachable replica
# for many minutes, so one does not count while TCP keeps retransmitting to it, and none does while a commit is stuck.
count_replicas() {
  local ports
  ports=$(query "SELECT LPAD(HEX(0 + SUBSTRING_INDEX(host, ':', -1)), 4, '0') FROM information_schema.PROCESSLIST
    WHERE user = '$account' AND command = 'Binlog Dump' AND NOT EXISTS (SELECT 1 FROM information_schema.PROCESSLIST
      WHERE state LIKE 'Waiting for semi-sync ACK%' AND time >= 5)") || return
  cat /proc/net/tcp* | awk -v own="$(printf ':%04X$' "$SUP_PORT_MYSQL")" -v peers=":(${ports//$'\n'/|})\$" '
    $2 ~ own && $3 ~ peers && $4 == "01" && $7 ~ /^0000000[0-3]$/ { n++ }
    END { print n + 0 }'
}

# release_commit kills a primary whose commit waits for an acknowledgement that will never arrive. A replica that connects
# does not acknowledge the transactions that it already has, and the waiting commit blocks all later ones. Any gentler way
# to end the wait could report success to a client. The server is restarted in place.
release_commit() {
  local waiting earlier since
  waiting=$(query "SELECT w.query_id FROM information_schema.PROCESSLIST w, information_schema.PROCESSLIST d
    WHERE w.state LIKE 'Waiting for semi-sync ACK%' AND d.user = '$account' AND d.state LIKE 'Master has sent all binlog%'
      AND d.time_ms < w.time_ms AND d.time >= 6 LIMIT 1")
  [ ! -e "$run/waiting" ] || read -r since earlier <"$run/waiting"
  if [[ -z $waiting || $waiting != "$earlier" ]]; then
    [ -z "$waiting$earlier" ] || echo "$EPOCHSECONDS $waiting" >"$run/waiting"
  elif ((EPOCHSECONDS - since >= 4)); then
    rm "$run/waiting"
    kill -KILL "$(<"$run/server")"
    die "killed the server, because a commit was still waiting for a replica that had reconnected and received everything"
  fi
}

# restore_settings undoes each SET GLOBAL that suspends a guarantee, unless the member is a primary that commits alone anyway.
restore_settings() {
  local wait setting changed tests=''
  local settings=(sync_binlog=1 innodb_flush_log_at_trx_commit=1 gtid_strict_mode=1 "binlog_format='ROW'"
    "rpl_semi_sync_master_timeout=$forever" "rpl_semi_sync_master_wait_point='AFTER_SYNC'" rpl_semi_sync_master_wait_no_slave=1)
  if has_role primary; then
    wait=$(<"$run/synchronous")
    [ "$wait" = 1 ] || return 0
    settings+=(rpl_semi_sync_master_enabled=1)
  else
    settings+=(read_only=1)
  fi

  for setting in "${settings[@]}"; do tests+=", IF(@@global.$setting, NULL, \"$setting\")"; done
  changed=$(query "SELECT CONCAT_WS(' ' $tests)")
  for setting in $changed; do
    note_weakened "${setting%=*}"
    query "SET lock_wait_timeout = 2; SET GLOBAL $setting"
  done
}

primary_status() {
  local row gtids timed_out replicas
  row=$(query "SELECT @@rpl_semi_sync_master_enabled AND variable_value = 'OFF', @@gtid_binlog_pos
    FROM information_schema.GLOBAL_STATUS WHERE variable_name = 'RPL_SEMI_SYNC_MASTER_STATUS'")
  read -r timed_out gtids <<<"$row"
  if [ "$timed_out" = 1 ]; then # commits have stopped waiting, and a longer timeout alone does not change that
    note_weakened rpl_semi_sync_master_timeout
    query 'SET GLOBAL rpl_semi_sync_master_enabled = 0; SET GLOBAL rpl_semi_sync_master_enabled = 1'
  fi

  replicas=$(count_replicas)
  [ "$replicas" != 0 ] || release_commit
  report "position=$(number "$gtids")" "replicas=$replicas"
}

replica_status() {
  local linked=false
  read_received
  if [ ${#link[@]} = 0 ]; then
    report streaming=false broken=replication-reset
  elif [[ ${link[Slave_SQL_Running]} = No && ${link[Last_SQL_Errno]} != 0 ]]; then
    query 'STOP SLAVE IO_THREAD' # the replica must not acknowledge what it cannot apply
    report streaming=false "broken=sql-error-${link[Last_SQL_Errno]}"
    read_received
  elif [[ ${link[Slave_IO_Running]} = No && ${link[Last_IO_Errno]} = "$diverged_or_purged" ]]; then
    report streaming=false "broken=io-error-$diverged_or_purged"
  else
    if streaming; then linked=true; fi
    read_applied
    report "position=$applied" "streaming=$linked"
  fi
}

status() {
  restore_settings
  if has_role primary; then
    primary_status
  elif has_role replica; then
    replica_status
  elif ! retry 2 settled; then
    report streaming=false
  elif ((applied < received)); then
    report streaming=false broken=transactions-not-applied
  else
    report "position=$applied" streaming=false
  fi
}

ready() {
  local full='1040|1203|1226' denied='1045|1698|1820|1862|4150|4151'
  probe_server "ERROR ($full|$denied)|Too many connections" query 'SELECT 1'
  data=$(<"$run/configured")
  probe_disk "$data"
}

responds() { alive && query 'SELECT 1' &>/dev/null; }

# start_temporary DIR ARG... starts a server that has only a Unix socket, and acknowledges nothing to the primary.
start_temporary() {
  socket=$run/rejoin.sock
  background "${mariadbd[@]}" "${layout[@]}" "${required[@]}" "--datadir=$1" "--socket=$socket" "--pid-file=$run/rejoin.pid" --skip-networking \
    --skip-slave-start --read-only --event-scheduler=OFF --rpl-semi-sync-master-enabled=0 --default-time-zone=SYSTEM --max-allowed-packet=1G "${@:2}"
  await 86400 "the temporary server to start" responds
  query 'SET GLOBAL rpl_semi_sync_slave_enabled = 0'
}

# dump ARG... runs mariadb-dump on the primary. Its own status after a lost connection can be 3, which would request a rebuild.
dump() {
  on_primary mariadb-dump --single-transaction --hex-blob "$@" ||
    die "failed to dump the primary. If the error above names an invalid view, fix or drop that view on the primary"
}

load_copy() { load --max-allowed-packet=1G --init-command='SET sql_log_bin = 0, wait_timeout = 86400'; }

# read_snapshot prints the GTID position of a consistent snapshot of the primary. For each table, it then prints the
# beginning of an INSERT statement, and the rows. Each value is a flag for NULL and a literal, because the client prints
# NULL like an empty string. mariadb-dump would round FLOAT values, and would convert text to another character set.
read_snapshot() {
  on_primary mariadb -NB --raw --quick --unbuffered --binary-as-hex --skip-reconnect <<'SQL'
SET sql_mode = '', time_zone = '+00:00', max_statement_time = 0, net_write_timeout = 86400, group_concat_max_len = 1048576,
  sql_select_limit = 18446744073709551615, sql_big_selects = 1, system_versioning_asof = DEFAULT;
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;
START TRANSACTION WITH CONSISTENT SNAPSHOT;
SELECT CONVERT(BINLOG_GTID_POS(SUBSTRING_INDEX(f.variable_value, '/', -1), p.variable_value) USING ascii)
  FROM information_schema.SESSION_STATUS f, information_schema.SESSION_STATUS p
  WHERE f.variable_name = 'BINLOG_SNAPSHOT_FILE' AND p.variable_name = 'BINLOG_SNAPSHOT_POSITION';
DELIMITER //
FOR t IN (
  SELECT table_schema db, table_name name, table_type = 'SYSTEM VERSIONED' versioned FROM information_schema.TABLES
  WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE')
    AND BINARY table_schema NOT IN ('mysql', 'sys', 'performance_schema')
    AND IFNULL(engine, '') NOT IN ('MRG_MyISAM', 'FEDERATED', 'CONNECT', 'OQGRAPH', 'SPIDER', 'SPHINX', 'S3') -- their rows are elsewhere
) DO
  SET @db = t.db, @name = t.name, @period = '';
  SET @table = CONCAT('`', REPLACE(@db, '`', '``'), '`.`', REPLACE(@name, '`', '``'), '`');

  SELECT GROUP_CONCAT(IF(is_copied, quoted, NULL) ORDER BY n), GROUP_CONCAT(IF(is_copied, CONCAT(quoted, ' <=> NULL,', CASE
      WHEN data_type IN ('float', 'double') THEN CONCAT('CAST(', quoted, ' AS DOUBLE)')
      WHEN data_type IN ('bit', 'enum', 'set') THEN CONCAT('CAST(', quoted, ' AS UNSIGNED)')
      WHEN data_type IN ('date', 'time', 'datetime', 'timestamp', 'inet4', 'inet6', 'uuid') THEN CONCAT('CAST(', quoted, ' AS BINARY)')
      ELSE quoted END), NULL) ORDER BY n), MAX(IF(is_period, data_type, NULL))
    INTO @columns, @values, @period_type
    FROM (SELECT ordinal_position n, data_type, CONCAT('`', REPLACE(column_name, '`', '``'), '`') quoted,
        generation_expression IN ('ROW START', 'ROW END') is_period,
        is_generated = 'NEVER' OR (generation_expression IN ('ROW START', 'ROW END') AND data_type = 'timestamp') is_copied
      FROM information_schema.COLUMNS WHERE table_schema = @db AND table_name = @name) c;

  IF t.versioned AND @period_type IS NULL THEN
    SET @columns = CONCAT(@columns, ',row_start,row_end'), @period_type = 'timestamp';
    SET @values = CONCAT(@values, ',0,CAST(row_start AS BINARY),0,CAST(row_end AS BINARY)');
  END IF;
  IF @period_type = 'timestamp' THEN -- a history by transaction ID is meaningful only on its own server
    SET @period = ' FOR SYSTEM_TIME ALL';
  END IF;

  SET character_set_results = utf8mb4;
  SELECT CONCAT('INSERT INTO ', @table, ' (', @columns, ') VALUES');
  SET character_set_results = binary; -- makes the client print the stored bytes of all strings in hexadecimal
  EXECUTE IMMEDIATE CONCAT('SELECT ', @values, ' FROM ', @table, @period);
END FOR//
SQL
}

# insert_statements turns the tables of read_snapshot into statements of about a megabyte.
insert_statements() {
  echo "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00', max_statement_time = 0,
    foreign_key_checks = 0, check_constraint_checks = 0, system_versioning_insert_history = 1;"
  LC_ALL=C awk -F '\t' -v empty="''" '
    function finish() { if (size) print ";"; size = 0 }
    /^INSERT/ { finish(); insert = ""; in_header = 1 }
    in_header { insert = insert $0 "\n"; in_header = $0 !~ /`(,row_start,row_end)?\) VALUES$/; next } # a name can contain a newline
    /[^-+.0-9A-FexNUL\t]/ { print "cannot copy a value of an unknown type in: " insert >"/dev/stderr"; exit 1 }
    {
      printf "%s(", (size ? "," : insert)
      for (i = 2; i <= NF; i += 2) printf "%s%s", ($(i - 1) ? "NULL" : $i == "0x" ? empty : $i), (i < NF ? "," : ")\n")
      size += length($0) + 3
      if (size > 1000000) finish()
    }
    END { finish() }'
}

# load_snapshot loads the output of read_snapshot. It reads the definitions when the snapshot has begun, and creates the
# triggers last, so that they do not fire.
load_snapshot() {
  local position triggers databases=(--all-databases --ignore-database=mysql --no-data)
  read -r position
  has '[-0-9,]*' "$position" || die "the primary did not report the position of its snapshot"

  triggers=$(dump "${databases[@]}" --no-create-db --no-create-info)
  dump --databases mysql --routines --events --ignore-table-data=mysql.gtid_slave_pos | load_copy
  dump "${databases[@]}" --routines --events --skip-triggers | load_copy
  insert_statements | load_copy
  load_copy <<<"$triggers"
  query "RESET MASTER; SET GLOBAL gtid_slave_pos = '$position'; SET GLOBAL gtid_binlog_state = '$position'"
}

# clone DIR copies the primary through SQL. mariadb-backup would have to run on the primary's host.
clone() {
  mariadb-install-db --no-defaults "--datadir=$1" --skip-test-db --skip-name-resolve "${layout[@]}" >/dev/null
  start_temporary "$1" --innodb-flush-log-at-trx-commit=0 --secure-timestamp=NO
  read_snapshot | load_snapshot
  finish TERM
}

# accepted TARGET DEADLINE succeeds when the primary has accepted this member's position, and the member has caught up or
# has replicated without an error until the deadline.
accepted() {
  read_link
  [ "${link[Last_IO_Errno]}" != $diverged_or_purged ] || rebuild "it has transactions that the primary lacks, or needs binary logs that the primary has purged"
  [ "${link[Last_SQL_Errno]}" = 0 ] || rebuild "a transaction of the primary failed with error ${link[Last_SQL_Errno]}"
  streaming && [ -n "${link[Master_Log_File]}" ] || return 1
  ((SECONDS > $2)) || [ "$(query "SELECT MASTER_GTID_WAIT('$1', 0.2)")" = 0 ]
}

rejoin() {
  local row id own_id target page files lower
  row=$(query_primary "SELECT CONCAT_WS('|', id, @@gtid_binlog_pos, @@innodb_page_size, @@innodb_data_file_path, @@lower_case_table_names)
    FROM mysql.supd_database")
  IFS='|' read -r id target page files lower <<<"$row"
  layout=("--innodb-page-size=$page" "--innodb-data-file-path=$files" "--lower-case-table-names=$lower")
  default_data
  writable "$data"
  save_accounts
  [[ -e $data/mysql || -e $data/.supd-made || ! -e $data/ibdata1 ]] || rebuild "$data contains tables but no mysql database"
  seed "$data" mysql clone
  # After a crash, these options roll back the transactions that were still waiting for a replica. They can also roll back
  # the last acknowledged one, so they are safe only here, where the primary has it.
  start_temporary "$data" --init-rpl-role=SLAVE --rpl-semi-sync-slave-enabled
  own_id=$(query 'SELECT id FROM mysql.supd_database')
  [ "$own_id" = "$id" ] || rebuild "it is not a copy of the primary's database"
  query 'RESET SLAVE ALL; SET @position = @@gtid_binlog_pos; SET GLOBAL gtid_slave_pos = @position'
  change_primary
  await 60 "the primary to accept this replica" accepted "$target" $((SECONDS + 5))
  query 'STOP SLAVE'
  finish TERM
}
