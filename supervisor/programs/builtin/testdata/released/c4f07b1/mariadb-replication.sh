# Replication for MariaDB 10.11 and later, with GTIDs and semi-synchronous commits.
extend create server

# The commands log in as this local account, so they do not depend on root's password.
admin=supd_admin
socket=$MYSQL_UNIX_PORT

prepare() { leave_root mysql /run/mysqld -- "$0" "$@"; }

# connect CLIENT ARG... runs a client with the replication password. Errors omit the statement, which may contain it.
connect() { MYSQL_HOST= MYSQL_PWD=$REPLICATION_PASSWORD "$(system "$1")" --no-defaults --default-character-set=utf8mb4 "${@:2}"; }
load() { connect mariadb --protocol=socket "--socket=$socket" --user=$admin --connect-timeout=5 --binary-mode --loose-skip-print-query-on-error "$@"; }
query() { load -NB "${@:2}" <<<"SET sql_mode = ''; $1"; }
query_primary() { connect mariadb --protocol=tcp "--host=$SUP_PRIMARY_IP" "--port=$SUP_PRIMARY_PORT" --user=$account --connect-timeout=3 -NBe "$1"; }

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
# the database, because the GTIDs of unrelated databases can match.
save_accounts() {
  local password
  password=$(text "$REPLICATION_PASSWORD")
  save "$run/accounts.sql" <<SQL
SET sql_log_bin = 0, sql_mode = '';
CREATE OR REPLACE USER $admin@localhost IDENTIFIED BY $password;
GRANT ALL ON *.* TO $admin@localhost WITH GRANT OPTION;
CREATE OR REPLACE USER $account@'%' IDENTIFIED BY $password;
GRANT SELECT, SHOW VIEW, EVENT, TRIGGER, RELOAD, REPLICATION SLAVE, BINLOG MONITOR ON *.* TO $account@'%';
CREATE TABLE IF NOT EXISTS mysql.supd_database ENGINE = InnoDB SELECT CAST(UUID() AS CHAR(36)) id;
SQL
}

# A replica skips transactions with its own server ID, but a former primary must receive those that rejoin has rolled
# back. Each start therefore has a new ID. A set has at most 32 members.
server_id=$(((SUP_EPOCH * 32 + SUP_ORDINAL % 32) % 4294967295 + 1))

# required lists the options that replication depends on. They override the user's.
required=(
  "--server-id=$server_id" --log-bin=binlog --relay-log=relay --log-slave-updates --binlog-format=ROW --gtid-strict-mode
  --sync-binlog=1 --innodb-flush-log-at-trx-commit=1 "--init-file=$run/accounts.sql" --slave-net-timeout=5
  --rpl-semi-sync-master-wait-point=AFTER_SYNC --rpl-semi-sync-master-wait-no-slave --rpl-semi-sync-master-timeout=1000000000000
  --rpl-semi-sync-slave-kill-conn-timeout=1
)

create() {
  may_create "$data"
  plain_create "$@"
}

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

server() {
  local more
  ! has '--version|-V|--help|-\?|--print-defaults|--bootstrap' "$@" || plain_server "$@"
  need_password
  [ -e "$run/configured" ] || first_start "$@"
  mapfile -t more <"$run/defaults"
  # Crash recovery can truncate acknowledged commits if the server starts as a semi-synchronous replica. The role selects that,
  # and in earlier 10.11 releases the second option does. Any server but a following replica may have the only copy.
  more+=(--init-rpl-role=MASTER --rpl-semi-sync-slave-enabled=0 --skip-slave-start --read-only --rpl-semi-sync-master-enabled=0)
  case $(role) in
  primary) more+=(--read-only=0 "--rpl-semi-sync-master-enabled=$(<"$run/synchronous")") ;;
  replica) more+=(--skip-slave-start=0 --rpl-semi-sync-slave-enabled=1) ;;
  esac
  supervise "$@" "${required[@]}" "${more[@]}" "--port=$SUP_PORT_MYSQL" "--socket=$socket"
}

# supervise ARG... runs the server as a child, so that a primary can finish its commits before it shuts down. A shutdown
# would complete them without a replica, and the member would then need a rebuild.
supervise() {
  local child code
  (echo $BASHPID >"$run/server"; plain_server "$@") &
  child=$!
  trap 'stop_writes; kill -TERM $child' TERM INT
  trap 'kill -HUP $child' HUP
  while kill -0 $child 2>/dev/null; do wait $child || true; done # a trapped signal interrupts wait
  wait $child || code=$?
  exit "${code:-0}"
}

stop_writes() {
  [ "$(role)" != primary ] || query 'SET lock_wait_timeout = 10; SET GLOBAL read_only = 1' || say "shutting down with writes in progress"
}

# drained succeeds when the relay log has been applied.
drained() {
  read_link
  [ ${#link[@]} != 0 ] || return 0
  [ "$(query "SELECT MASTER_GTID_WAIT('${link[Gtid_IO_Pos]}', 0.5)")" != 0 ] || return 0
  [ "${link[Slave_SQL_Running]}" = Yes ] || die "cannot apply the received transactions, because the SQL thread has stopped (error ${link[Last_SQL_Errno]})"
  return 1
}

# disconnect stops receiving, and applies what the primary may have acknowledged. Any other change of the link discards the relay log.
disconnect() {
  query 'STOP SLAVE IO_THREAD'
  await 50 "the relay log to be applied" drained
}

change_primary() {
  query "STOP SLAVE; CHANGE MASTER TO master_host = $(text "$SUP_PRIMARY_IP"), master_port = $SUP_PRIMARY_PORT, master_user = '$account',
    master_password = $(text "$REPLICATION_PASSWORD"), master_use_gtid = slave_pos, master_connect_retry = 1, master_heartbeat_period = 1; START SLAVE"
}

follow() {
  [ "$(role)" != primary ] || die "cannot follow the primary: this server has been promoted"
  read_link
  if [[ $(role) = replica && ${link[Master_Host]}:${link[Master_Port]} = "$SUP_PRIMARY_IP:$SUP_PRIMARY_PORT" ]] && streaming; then return; fi
  set_role detached
  disconnect
  query 'SET GLOBAL rpl_semi_sync_slave_enabled = 1'
  change_primary
  set_role replica
}

detach() {
  [ "$(role)" != primary ] || die "cannot detach: this server has been promoted"
  set_role detached
  query 'STOP SLAVE IO_THREAD'
}

promote() {
  local wait=0
  if synchronous; then wait=1; fi
  if [ "$(role)" != primary ]; then
    set_role detached
    disconnect
    query 'STOP SLAVE; RESET SLAVE ALL'
  fi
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

# On a replica, the position ignores what root has written directly, which would make the replica look more recent.
status() {
  local position replicas linked=false
  if [ "$(role)" = primary ]; then
    position=$(query 'SELECT @@gtid_binlog_pos')
    replicas=$(count_replicas)
    [ "$replicas" != 0 ] || release_commit
    echo "position=$(number "$position") replicas=$replicas"
  elif [ "$(role)" = replica ] || retry 2 drained; then
    read_link
    if streaming; then linked=true; fi
    position=$(query "SELECT IF(${#link[@]}, @@gtid_slave_pos, @@gtid_binlog_pos)")
    echo "position=$(number "$position") streaming=$linked"
  else
    echo streaming=false
  fi
}

ready() {
  query 'SELECT 1' >/dev/null
  probe_disk "$(<"$run/configured")"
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

# clone DIR loads a dump of the primary. mariadb-backup would have to run on the primary's host.
clone() {
  mariadb-install-db --no-defaults "--datadir=$1" --skip-test-db --skip-name-resolve "${layout[@]}" >/dev/null
  start_temporary "$1" --innodb-flush-log-at-trx-commit=0
  {
    connect mariadb-dump --protocol=tcp "--host=$SUP_PRIMARY_IP" "--port=$SUP_PRIMARY_PORT" --user=$account --max-allowed-packet=1G \
      --all-databases --single-transaction --routines --events --hex-blob --gtid --master-data=1 --ignore-table-data=mysql.gtid_slave_pos ||
      die "failed to dump the primary" # its status after a lost connection can be 3, which would request a rebuild
    echo 'RESET MASTER; SET @position = @@gtid_slave_pos; SET GLOBAL gtid_binlog_state = @position;'
  } | load --max-allowed-packet=1G --init-command='SET sql_log_bin = 0'
  finish TERM
}

# accepted TARGET DEADLINE succeeds when the primary has accepted this member's position, and the member has caught up or
# has replicated without an error until the deadline.
accepted() {
  local diverged_or_purged=1236
  read_link
  [ "${link[Last_IO_Errno]}" != $diverged_or_purged ] || rebuild "it has transactions that the primary lacks, or needs binary logs that the primary has purged"
  [ "${link[Last_SQL_Errno]}" = 0 ] || rebuild "a transaction of the primary failed with error ${link[Last_SQL_Errno]}"
  streaming && [ -n "${link[Master_Log_File]}" ] || return 1
  ((SECONDS > $2)) || [ "$(query "SELECT MASTER_GTID_WAIT('$1', 0.2)")" = 0 ]
}

rejoin() {
  local row id target page files lower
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
  [ "$(query 'SELECT id FROM mysql.supd_database')" = "$id" ] || rebuild "it is not a copy of the primary's database"
  query 'RESET SLAVE ALL; SET @position = @@gtid_binlog_pos; SET GLOBAL gtid_slave_pos = @position'
  change_primary
  await 60 "the primary to accept this replica" accepted "$target" $((SECONDS + 5))
  query 'STOP SLAVE'
  finish TERM
}
