# Replication for MariaDB 10.11 and later, with GTIDs and semi-synchronous commits. mariadb-rejoin.sh has the rest.

diverged_or_purged=1236 # an error of the IO thread
server_full='ERROR (1040|1203|1226)|Too many connections'
login_denied='ERROR (1045|1698|1820|1862|4150|4151)'

# The commands log in as this local account, so they do not depend on root's password.
admin=supd_admin
nobody=supd_disconnected # an account that does not exist
socket=$MYSQL_UNIX_PORT

prepare() { leave_root mysql /run/mysqld -- "$0" "$@"; }

# become_client CLIENT ARG... replaces the shell with a client that has the replication password.
become_client() {
  local program
  program=$(system "$1")
  MYSQL_HOST= MYSQL_PWD=$REPLICATION_PASSWORD exec "$program" --no-defaults --default-character-set=utf8mb4 "${@:2}"
}

# become_admin ARG... connects to this member's server. Errors omit the statement, which may contain the password.
become_admin() {
  become_client mariadb --protocol=socket "--socket=$socket" --user=$admin --connect-timeout=5 --binary-mode --loose-skip-print-query-on-error "$@"
}

load() { (become_admin "$@"); }

session_client() {
  become_admin --force --unbuffered --reconnect --vertical "--init-command=SET sql_mode = '', sql_log_bin = 0, autocommit = 1, tx_read_only = 0,
    sql_safe_updates = 0, sql_select_limit = 1000, max_statement_time = 0, lock_wait_timeout = 2, wait_timeout = 86400, group_concat_max_len = 1048576"
}

session_marker() { printf '%s\n' "SELECT '\\n$1' AS '';"; }

# query SQL runs statements, and stores the columns of their results in the array row. A statement runs even if an earlier
# one has failed. Callers can set patience to a longer or shorter limit.
declare -A row
patience=50 # seconds
query() {
  local name value error=$'(^|\n)(ERROR [0-9]+ \\([0-9A-Z]{5}\\)[^\n]*)'
  row=()
  ask "$patience" "$1;" || { say "cannot query the server: ${reply:-it does not answer}" && return 1; }
  [[ ! $reply =~ $error ]] || { say "${BASH_REMATCH[2]}" && return 1; }

  while read -r name value; do [[ $name != ?*: ]] || row[${name%:}]=$value; done <<<"$reply"
}

# counter NAME prints the SQL expression for a status variable.
counter() { echo "(SELECT variable_value FROM information_schema.GLOBAL_STATUS WHERE variable_name = '$1')"; }

# read_link fills the array link with the columns of SHOW SLAVE STATUS. It stays empty on a primary.
declare -A link
read_link() {
  local name
  link=()
  query 'SHOW SLAVE STATUS' || die "cannot read the replication status"
  for name in "${!row[@]}"; do link[$name]=${row[$name]}; done
}

streaming() { [[ ${link[Slave_IO_Running]} = Yes && ${link[Slave_SQL_Running]} = Yes ]]; }

# start_threads [THREAD] runs START SLAVE. It counts these statements, so that check_gaps can recognize those of a user.
start_threads() {
  query "START SLAVE $1"
  echo >>"$run/starts"
}

# number GTIDS adds up the sequence numbers of all domains.
number() {
  local gtid sum=0
  for gtid in ${1//,/ }; do sum=$((sum + ${gtid##*-})); done
  echo $sum
}

# lasted NAME VALUE SECONDS succeeds if each call with this name has had the same value for that long, unless it is empty.
lasted() {
  local since earlier=''
  [ ! -e "$run/since.$1" ] || read -r since earlier <"$run/since.$1" || earlier=''
  if [ "$2" != "$earlier" ]; then
    since=$EPOCHSECONDS
    echo "$since $2" >"$run/since.$1" || die "cannot write $run/since.$1"
  fi
  [ -n "$2" ] && ((EPOCHSECONDS - since >= $3))
}

# own_accounts prints the statements that create supd's accounts. Dumping a view that calls a function requires EXECUTE.
# CONNECTION ADMIN lets a replica connect when applications have used up max_connections.
own_accounts() {
  local password
  password=$(text "$REPLICATION_PASSWORD")
  cat <<SQL
CREATE OR REPLACE USER $admin@localhost IDENTIFIED BY $password;
GRANT ALL ON *.* TO $admin@localhost WITH GRANT OPTION;
CREATE OR REPLACE USER $account@'%' IDENTIFIED BY $password;
GRANT SELECT, SHOW VIEW, EXECUTE, EVENT, TRIGGER, RELOAD, REPLICATION SLAVE, BINLOG MONITOR, CONNECTION ADMIN ON *.* TO $account@'%';
SQL
}

# save_accounts writes the statements that each server runs when it starts. They are not replicated. The table identifies
# the database, because the GTIDs of unrelated databases can match.
save_accounts() {
  save "$run/accounts.sql" <<SQL
SET sql_log_bin = 0, sql_mode = '';
$(own_accounts)
CREATE TABLE IF NOT EXISTS mysql.supd_database (id CHAR(36) PRIMARY KEY) ENGINE = InnoDB SELECT CAST(UUID() AS CHAR(36)) id;
SQL
}

# A replica skips transactions with its own server ID, but a former primary must receive those that rejoin has rolled
# back. Each start therefore has a new ID. A set has at most 32 members.
server_id=$(((SUP_EPOCH * 32 + SUP_ORDINAL % 32) % 4294967295 + 1))

forever=1000000000000 # milliseconds
never_block_hosts=4294967295 # for max_connect_errors, because a replica can share its address with a failing application

# required lists the options that replication depends on. They override the user's.
required=(
  "--server-id=$server_id" --log-bin=binlog --relay-log=relay --log-slave-updates --binlog-format=ROW --gtid-strict-mode
  --sync-binlog=1 --innodb-flush-log-at-trx-commit=1 "--init-file=$run/accounts.sql" --slave-net-timeout=5
  --rpl-semi-sync-master-wait-point=AFTER_SYNC --rpl-semi-sync-master-wait-no-slave "--rpl-semi-sync-master-timeout=$forever"
  --rpl-semi-sync-slave-kill-conn-timeout=1 "--max-connect-errors=$never_block_hosts"
)

before_create() { may_create "$data"; }

# default_data sets data to the data directory that the configuration files specify. The commands cannot see the server's arguments.
default_data() {
  options
  read_settings
  data=$(setting datadir) data=${data%/}
}

# has_filters succeeds if the server's files or arguments keep some changes from the replicas. It must follow options.
has_filters() {
  local given filter='--(loose[-_])?((binlog|replicate)[-_](wild[-_])?(do|ignore|rewrite)[-_]|slave[-_]skip[-_]errors)'
  given=$("${mariadbd[@]:0:2}" --print-defaults) || die "cannot read the options in the configuration files"
  [[ "$given ${mariadbd[*]}" =~ $filter ]]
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
  if has_filters; then : >"$run/filtered"; fi
  save_accounts
  prepare_outbox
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
  rm -f "$run"/since.* "$run/max-connections" "$run/denied" "$run/verified" "$run/starts"
  overrides+=("${required[@]}" "${more[@]}" "--port=$SUP_PORT_MYSQL" "--socket=$socket" "--report-host=$SUP_IP")
}

# run_server COMMAND... runs the server as a child, so that a primary can finish its commits before it shuts down. A shutdown
# would complete them without a replica, and the member would then need a rebuild.
run_server() {
  local child code
  start_session
  start_donor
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
  query "SELECT IF(${#link[@]} OR $received, @@gtid_slave_pos, @@gtid_binlog_pos) AS gtids" || die "cannot read the applied position"
  applied=$(number "${row[gtids]}")
}

# has_backlog succeeds if the relay log contains transactions that have not been applied. RESET SLAVE clears the file name.
has_backlog() { [ -n "${link[Master_Log_File]}" ] && ((applied < $(number "${link[Gtid_IO_Pos]}"))); }

# settled succeeds when the server has applied its relay log, or cannot apply any more of it.
settled() {
  read_received
  read_applied
  [ "${link[Slave_SQL_Running]}" != Yes ] || ! has_backlog
}

# apply_backlog makes the SQL thread apply the relay log without a delay. MariaDB keeps that log for a link that uses file
# positions instead of GTIDs, even if both threads have stopped. Such a link must not connect, because that would advance
# gtid_slave_pos without applying anything, so it gets a user that does not exist. change_primary undoes both changes.
apply_backlog() {
  read_received
  read_applied
  has_backlog || return 0

  if [ "${link[SQL_Delay]}" != 0 ]; then
    query 'STOP SLAVE'
    read_received
  fi
  [ "${link[Slave_SQL_Running]}" = No ] || return 0

  if [ "${link[Slave_IO_Running]}" = No ]; then
    query "CHANGE MASTER TO master_use_gtid = no, master_user = '$nobody', master_delay = 0,
      relay_log_file = $(text "${link[Relay_Log_File]}"), relay_log_pos = ${link[Relay_Log_Pos]}" || return 0 # the log is gone
  fi
  start_threads SQL_THREAD
}

# writes_locked succeeds if a session holds a global lock, such as FLUSH TABLES WITH READ LOCK.
writes_locked() {
  ask "$patience" 'SET STATEMENT lock_wait_timeout = 0 FOR UPDATE mysql.supd_database SET id = id WHERE FALSE;' || die "cannot query the server: $reply"
  [[ $reply = *'ERROR 1205 '* ]]
}

# end_sessions disconnects all users, because MariaDB does not show which session holds a table lock.
end_sessions() {
  query "SELECT IFNULL(GROUP_CONCAT('KILL ', id, ';' SEPARATOR ' '), '') AS statements FROM information_schema.PROCESSLIST
    WHERE user NOT IN ('$admin', 'system user', 'event_scheduler')" || die "cannot list the sessions"
  [ -n "${row[statements]}" ] || return 0

  say "ending all client sessions, because a lock holds up the change of primary"
  ask "$patience" "${row[statements]}" || die "cannot end the sessions: $reply" # a KILL fails if its session has just ended
}

# unblock ends the sessions whose locks keep the server from applying its relay log.
unblock() {
  query "SELECT EXISTS (SELECT 1 FROM information_schema.INNODB_LOCK_WAITS) OR EXISTS (SELECT 1 FROM information_schema.PROCESSLIST
    WHERE user = 'system user' AND state RLIKE '^Waiting for .*(lock|flush)') AS waits" || die "cannot read the state of the SQL thread"
  [ "${row[waits]}" = 0 ] || end_sessions
}

drained() { settled || { unblock && false; }; }

# innodb_bytes prints a figure that grows while the server applies changes, even within one large transaction.
innodb_bytes() {
  query "SELECT CAST(SUM(variable_value) AS UNSIGNED) AS bytes FROM information_schema.GLOBAL_STATUS
    WHERE variable_name IN ('INNODB_LSN_CURRENT', 'INNODB_DATA_READ', 'INNODB_DATA_WRITTEN')" && echo "${row[bytes]}"
}

# backlog_progress prints how far innodb_bytes has grown since the member was detached.
backlog_progress() {
  local start=0 now
  now=$(innodb_bytes) || return 0
  [ ! -e "$run/detached-at" ] || read -r start <"$run/detached-at"
  echo $((now > start ? now - start : 0))
}

# A statement that root runs on a replica gets a GTID of its own, which collides with the primary's next transaction.
# FLUSH, ANALYZE and OPTIMIZE change no data, so the replica can simply remove them from its binary log.

# logged_events FIRST POSITION LAST prints the events of the binary log, from a position in one file to the end of another.
logged_events() {
  local n position=$2
  for ((n = 10#${1##*.}; n <= 10#${3##*.}; n++)); do
    printf "SHOW BINLOG EVENTS IN 'binlog.%06d' FROM %d;\n" $n "$position"
    position=4
  done | load -NB
}

# only_maintenance FILE succeeds if this server's own events, from the last clean position to the end of FILE, change no data.
only_maintenance() {
  local first=$1 position=4
  [ ! -e "$run/clean" ] || read -r first position <"$run/clean"

  logged_events "$first" "$position" "$1" | LC_ALL=C awk -F '\t' -v own="$server_id" '
    $4 != own || $3 ~ /^(Gtid|Gtid_list|Format_desc|Start_encryption|Binlog_checkpoint|Rotate|Stop)$/ { next }
    { statement = tolower($6); sub(/^use `[^`]*`; /, "", statement); sub(/^\/\*[^!M][^*]*\*\/ */, "", statement) }
    $3 == "Query" && statement ~ /^(flush|analyze +table|optimize)[^a-z]|generated by server for memory table/ { found = 1; next }
    { changed = 1 }
    END { exit changed || !found }'
}

# restart_binlog empties the binary log of a replica, and makes it continue from the applied position. That takes a few
# seconds, so the next command may have to finish the work.
restart_binlog() {
  local applied patience=50
  say "restarting the binary log, because a local statement has changed it"
  : >"$run/restarting-binlog"
  query 'STOP SLAVE SQL_THREAD; SELECT @@gtid_slave_pos AS applied'
  applied=${row[applied]}
  query "RESET MASTER; SET GLOBAL gtid_binlog_state = '$applied'" # the variable in place of its value would deadlock the server
  echo "$user_starts binlog.000001 4 $applied" >"$run/verified"
  finish_restart
}

finish_restart() {
  apply_backlog
  [ "${link[Slave_IO_Running]}" = No ] || start_threads SQL_THREAD
  rm -f "$run/clean" "$run/restarting-binlog"
}

# A user can move gtid_slave_pos past transactions that the replica has not applied: with SET GLOBAL, with CHANGE MASTER, or
# with sql_slave_skip_counter. The binary log has only those that were applied, so it shows the gap.

# count_missing KNOWN APPLIED reads events, and prints how many transactions between two lists of GTIDs are not among them.
count_missing() {
  LC_ALL=C awk -F '\t' -v known="$1" -v applied="$2" -v own="$server_id" '
    function read_highest(list, highest,   gtids, i, id) {
      split(list, gtids, ",")
      for (i in gtids) if (split(gtids[i], id, "-") == 3 && id[2] != own && id[3] + 0 > highest[id[1]] + 0) highest[id[1]] = id[3] + 0
    }
    BEGIN {
      read_highest(known, from)
      read_highest(applied, to)
      for (domain in to) if (to[domain] > from[domain] + 0) missing += to[domain] - from[domain]
    }
    $3 == "Gtid" && $4 != own && match($6, /GTID [-0-9]+/) {
      split(substr($6, RSTART + 5, RLENGTH - 5), id, "-")
      if (id[3] + 0 > from[id[1]] + 0 && id[3] + 0 <= to[id[1]] + 0) missing--
    }
    END { printf "%.0f\n", missing }'
}

# has_gap FILE POSITION KNOWN succeeds if the binary log, from that position on, lacks a transaction that counts as applied.
has_gap() {
  local missing log_is_gone='ERROR 1220'
  missing=$(count_missing "$3" "${row[applied]}" </dev/null) || die "cannot compare the GTIDs"
  [ "$missing" != 0 ] || return 1

  missing=$(logged_events "$1" "$2" "${row[last_file]}" 2>"$run/errors" | count_missing "$3" "${row[applied]}") ||
    matches "$log_is_gone" "$run/errors" || die "cannot read the binary log: $(<"$run/errors")"
  ((missing > 0))
}

# uses_file_positions succeeds if a user has turned GTIDs off. Each new connection then sets gtid_slave_pos to what was received.
uses_file_positions() { [[ ${link[Using_Gtid]} = No && ${link[Master_User]} != "$nobody" ]]; }

# check_gaps records in the data directory that the replica has skipped transactions. A user must stop the SQL thread to skip
# any, so the binary log is read only if that thread has stopped or a user has started it. It uses the row of check_binlog.
check_gaps() {
  local own=() earlier_starts=0 file=${row[file]} position=${row[position]} known=${row[logged]}
  [ ! -e "$run/starts" ] || mapfile own <"$run/starts"
  user_starts=$((row[starts] - ${#own[@]}))
  [ ! -s "$run/verified" ] || read -r earlier_starts file position known <"$run/verified" || die "cannot read $run/verified"

  if [[ ${row[applying]} = 0 || $user_starts != "$earlier_starts" ]] || uses_file_positions; then
    if has_gap "$file" "$position" "$known"; then mark_skipped; fi
  fi
  echo "$user_starts ${row[file]} ${row[position]} ${row[logged]},${row[applied]}" >"$run/verified"
}

mark_skipped() { save "$(<"$run/configured")/$skipped_mark" </dev/null; }

# check_binlog repairs a replica's binary log after a maintenance statement or RESET MASTER. It sets written to true if a
# local statement has changed data. It must follow read_received.
check_binlog() {
  written=false
  [[ ${#link[@]} != 0 || $received != 0 ]] || return 0
  # The order matters, because replication and users continue between these statements.
  query "SELECT $(counter BINLOG_SNAPSHOT_FILE) AS file, $(counter BINLOG_SNAPSHOT_POSITION) AS position;
    SELECT @@gtid_slave_pos AS applied; SELECT @@gtid_binlog_state AS logged;
    SELECT $(counter SLAVES_RUNNING) AS applying, $(counter BINLOG_SNAPSHOT_FILE) AS last_file;
    SELECT $(counter COM_START_SLAVE) + $(counter COM_START_ALL_SLAVES) AS starts"
  check_gaps
  [ ${#link[@]} != 0 ] || return 0

  if [[ ${row[logged]} = *-"$server_id"-* ]]; then
    if only_maintenance "${row[file]}"; then restart_binlog; else written=true; fi
  elif [[ -z ${row[logged]} && -n ${row[applied]} ]]; then
    restart_binlog
  elif [ -e "$run/restarting-binlog" ]; then
    finish_restart
  else
    echo "${row[file]} ${row[position]}" >"$run/clean"
  fi
}

# disconnect stops receiving. The server then acknowledges nothing, even after a user's START SLAVE.
disconnect() {
  set_role detached
  read_received
  query 'STOP SLAVE IO_THREAD; SET GLOBAL rpl_semi_sync_slave_enabled = 0'
  innodb_bytes >"$run/detached-at"

  read_received
  unblock
  check_binlog
  apply_backlog
}

# drain applies as much of the relay log as possible, before a change of the link discards it. If something remains, the
# member reports no position in an election, so only a forced failover can promote it.
drain() {
  disconnect
  await_progress 50 "the relay log to be applied" backlog_progress drained
  ((applied >= received)) || say "cannot apply $((received - applied)) of the received transactions"
}

# change_primary points the link at the primary, and leaves it stopped.
change_primary() {
  local tls=$link_tls
  [[ -n $tls || ${link[Master_SSL_CA_File]} != */tls/ca.crt ]] || tls=$unverified_link # the data comes from a set that required TLS
  query "STOP SLAVE; CHANGE MASTER TO master_host = $(text "$SUP_PRIMARY_IP"), master_port = $SUP_PRIMARY_PORT, master_user = '$account',
    master_password = $(text "$REPLICATION_PASSWORD"), master_use_gtid = slave_pos, master_connect_retry = 1, master_heartbeat_period = 1,
    master_delay = 0$tls"
}

start_streaming() {
  change_primary
  query 'SET GLOBAL rpl_semi_sync_slave_enabled = 1'
  start_threads
}

source_of_link() { echo "${link[Master_Host]}:${link[Master_Port]}"; }

# filters_of_link prints the settings that make a replica leave out changes.
filters_of_link() {
  local name
  for name in Replicate_{{Do,Ignore}_{DB,Table,Domain_Ids},Wild_{Do,Ignore}_Table,Ignore_Server_Ids,Rewrite_DB} Skip_Counter; do
    printf '%s;' "${link[$name]}"
  done
}

follow() {
  local primary=$SUP_PRIMARY_IP:$SUP_PRIMARY_PORT
  ! has_role primary || die "cannot follow the primary: this server has been promoted"
  read_link
  if has_role replica && [ "$(source_of_link)" = "$primary" ] && streaming; then return; fi

  drain
  start_streaming

  read_link
  save "$run/source" <<<"$primary"
  [ -e "$run/filters" ] || filters_of_link | save "$run/filters"
  set_role replica
}

detach() {
  ! has_role primary || die "cannot detach: this server has been promoted"
  disconnect
}

promote() {
  local wait=0
  if synchronous; then wait=1; fi
  if ! has_role primary; then
    drain
    if writes_locked; then end_sessions; fi
  fi
  read_link
  [ ${#link[@]} = 0 ] || query 'STOP SLAVE; RESET SLAVE ALL'

  restore_settings
  save "$run/synchronous" <<<$wait
  set_role primary
  query "SET GLOBAL rpl_semi_sync_master_enabled = $wait"
  query 'SET GLOBAL read_only = 0'
}

waits_for_replicas() { [ "$(<"$run/synchronous")" = 1 ]; }

# restore_settings undoes each SET GLOBAL that suspends a guarantee, unless the member is a primary that commits alone anyway.
restore_settings() {
  local setting tests=''
  local settings=(sync_binlog=1 innodb_flush_log_at_trx_commit=1 gtid_strict_mode=1 "binlog_format='ROW'"
    "rpl_semi_sync_master_timeout=$forever" "rpl_semi_sync_master_wait_point='AFTER_SYNC'" rpl_semi_sync_master_wait_no_slave=1)
  if has_role primary; then
    waits_for_replicas || return 0
    settings+=(rpl_semi_sync_master_enabled=1)
  else
    settings+=(read_only=1 rpl_semi_sync_master_enabled=0)
  fi
  if has_role replica; then settings+=(rpl_semi_sync_slave_enabled=1); fi

  for setting in "${settings[@]}"; do tests+=", IF(@@global.$setting, NULL, \"$setting\")"; done
  query "SELECT CONCAT_WS(' ' $tests) AS changed"
  for setting in ${row[changed]}; do
    note_weakened "${setting%=*}"
    query "SET GLOBAL $setting" || continue # the next report names the setting again
    [ "$setting" != rpl_semi_sync_slave_enabled=1 ] || reconnect
  done
}

# reconnect makes a running link use the current semi-synchronous setting.
reconnect() {
  read_link
  streaming || return 0
  query 'STOP SLAVE IO_THREAD'
  start_threads IO_THREAD
}

# waiting_commit is the SQL expression for the query ID of the commit that waits for a replica, or the empty string. Later
# commits queue behind that one.
waiting_commit="(SELECT IFNULL(MIN(query_id), '') FROM information_schema.PROCESSLIST WHERE state LIKE 'Waiting for semi-sync ACK%')"

# count_replicas prints how many replicas stream from this primary. MariaDB keeps the connection of an unreachable replica
# for many minutes, so one does not count while TCP keeps retransmitting to it.
count_replicas() {
  query "SELECT GROUP_CONCAT(LPAD(HEX(0 + SUBSTRING_INDEX(host, ':', -1)), 4, '0') SEPARATOR '|') AS ports FROM information_schema.PROCESSLIST
    WHERE user = '$account' AND command = 'Binlog Dump'" || return
  awk -v own="$(printf ':%04X$' "$SUP_PORT_MYSQL")" -v peers=":(${row[ports]})\$" '
    $2 ~ own && $3 ~ peers && $4 == "01" && $7 ~ /^0000000[0-3]$/ { n++ }
    END { print n + 0 }' /proc/net/tcp*
}

# replica_has GTIDS succeeds if a replica that acknowledges commits has applied exactly these transactions. It asks all
# replicas at once, and does not wait for slow ones.
replica_has() {
  local gtid name value host answers condition=@@rpl_semi_sync_slave_enabled
  for gtid in ${1//,/ }; do condition+=" AND FIND_IN_SET('$gtid', @@gtid_slave_pos)"; done
  query 'SHOW SLAVE HOSTS' || die "cannot list the replicas"

  answers=$(while read -r name value; do
    case $name in
    Host:) host=$value ;;
    Port:) MYSQL_PWD=$REPLICATION_PASSWORD timeout 2 "$(system mariadb)" --no-defaults --protocol=tcp "--host=$host" "--port=$value" \
      --user=$account "${client_tls[@]}" -NBe "SELECT $condition" </dev/null & ;;
    esac
  done <<<"$reply")
  [[ $answers = *1* ]]
}

# release_commit ID ends the wait of a commit whose acknowledgement was lost with a connection. A replica that reconnects
# does not acknowledge what it already has, so that commit would block all later ones forever.
release_commit() {
  query 'SELECT @@gtid_binlog_pos AS logged'
  replica_has "${row[logged]}" || return 0

  say "completing a commit that a replica has applied, but whose acknowledgement was lost"
  query "KILL QUERY ID $1" || say "the commit had already ended"
}

# make_room REPLICAS raises max_connections while commits wait for a replica that cannot connect, and restores it afterward.
# The waiting clients would never release their connections. Only clients with root's privileges can take the last one.
make_room() {
  local step=4 most=64 original
  query "SELECT @@max_connections AS allowed, $(counter THREADS_CONNECTED) AS connected"
  original=${row[allowed]}
  [ ! -e "$run/max-connections" ] || read -r original <"$run/max-connections"

  if [ "$1" != 0 ] || ! waits_for_replicas; then
    [ -e "$run/max-connections" ] || return 0
    query "SET GLOBAL max_connections = $original"
    rm "$run/max-connections"
  elif ((row[connected] > row[allowed] && row[allowed] < original + most)); then
    say "raising max_connections until a replica has connected"
    save "$run/max-connections" <<<"$original"
    query "SET GLOBAL max_connections = $((row[connected] + step))"
  fi
}

# keep_ahead POSITION makes the primary's position jump forward after RESET MASTER. Otherwise, a replica from before the reset
# would look more recent than one that was copied afterward. The statement continues in the server until it is acknowledged.
keep_ahead() {
  local client highest=0 gap=1000000
  [ ! -e "$run/highest" ] || read -r highest <"$run/highest" || highest=0

  if (($1 < highest)); then
    note_weakened gtid_binlog_state
    become_admin -e "SET gtid_seq_no = $((highest + gap)); FLUSH QUERY CACHE" &>/dev/null &
    client=$!
    retry 2 jumped "$highest" || say "the position will jump forward when the waiting commits have completed"
    kill $client 2>/dev/null || say "a replica has acknowledged the jump"
  fi
  echo "$1" >"$run/highest"
}

jumped() { query 'SELECT @@gtid_binlog_pos AS logged' && (($(number "${row[logged]}") > $1)); }

# disk_full also succeeds while a write sleeps after an error. MariaDB retries only once a minute, even if space has been freed.
disk_full() {
  local blocks size megabyte=1048576
  query "SELECT EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE state = 'Waiting for someone to free space'
    AND IFNULL(info, '') NOT LIKE 'SELECT%') AS sleeps" || die "cannot read the process list"
  [ "${row[sleeps]}" = 0 ] || return 0

  read -r blocks size < <(stat -f -c '%a %S' "$(<"$run/configured")") || die "cannot read the free space of the data directory"
  ((blocks * size < megabyte))
}

# read_locked sets locked to true if a global lock has been blocking writes for longer than a backup usually holds it.
read_locked() {
  local seen=''
  query "SELECT EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE state = 'Waiting for backup lock' AND user != '$admin') AS waits"
  if [ "${row[waits]}" = 1 ] || writes_locked; then seen=yes; fi

  locked=false
  if lasted lock "$seen" 2; then locked=true; fi
}

primary_status() {
  local position waiting read_only replicas locked
  query "SELECT @@gtid_binlog_pos AS logged, $waiting_commit AS waiting, @@read_only OR @@global.tx_read_only AS read_only,
    @@rpl_semi_sync_master_enabled AND $(counter RPL_SEMI_SYNC_MASTER_STATUS) = 'OFF' AS timed_out"
  position=$(number "${row[logged]}") waiting=${row[waiting]} read_only=${row[read_only]}
  if [ "${row[timed_out]}" = 1 ]; then # commits have stopped waiting, and a longer timeout alone does not change that
    note_weakened rpl_semi_sync_master_timeout
    query 'SET GLOBAL rpl_semi_sync_master_enabled = 0; SET GLOBAL rpl_semi_sync_master_enabled = 1'
  fi
  keep_ahead "$position"

  replicas=$(count_replicas)
  if lasted commit "$waiting" 2 && [ "$replicas" != 0 ]; then release_commit "$waiting"; fi
  make_room "$replicas"
  if lasted commit "$waiting" 5; then replicas=0; fi
  keys+=("position=$position" "replicas=$replicas")

  read_locked
  if [ "$read_only" = 1 ]; then
    keys+=(blocked=read-only)
  elif disk_full; then
    keys+=(blocked=disk)
  elif [ "$replicas" = 0 ] && waits_for_replicas; then
    keys+=(blocked=replicas)
  elif $locked; then
    keys+=(blocked=lock)
  fi
}

# why_broken prints why a following replica needs a rejoin, if it does.
why_broken() {
  if [ ${#link[@]} = 0 ]; then
    echo replication-reset
  elif has_skipped; then
    echo skipped-changes
  elif [ "$(source_of_link)" != "$(<"$run/source")" ]; then
    echo other-primary
  elif uses_file_positions; then
    echo gtids-disabled
  elif $written; then
    echo local-write
  elif [[ ${link[Slave_SQL_Running]} = No && ${link[Last_SQL_Errno]} != 0 ]]; then
    echo "sql-error-${link[Last_SQL_Errno]}"
  elif [[ ${link[Slave_IO_Running]} = No && ${link[Last_IO_Errno]} = "$diverged_or_purged" ]]; then
    echo "io-error-$diverged_or_purged"
  fi
}

# has_skipped succeeds if a user has ever made this replica leave out changes. Its position does not show that, so a file in
# the data directory tells rejoin.
has_skipped() {
  if [[ ${#link[@]} != 0 && -e $run/filters && $(filters_of_link) != "$(<"$run/filters")" ]]; then mark_skipped; fi
  [ -e "$(<"$run/configured")/$skipped_mark" ]
}

# resume undoes STOP SLAVE and RESET SLAVE. START SLAVE would discard the relay log, so the replica applies that log first.
resume() {
  note_weakened replication
  [ "${link[Master_User]}" != "$nobody" ] || query 'STOP SLAVE IO_THREAD' # a user has started it since the last call
  apply_backlog
  if [ "${link[Slave_IO_Running]}" != No ]; then
    start_threads SQL_THREAD
  elif settled; then
    start_streaming
  fi
  read_received
}

replica_status() {
  local broken written stopped='' linked=false
  read_received
  check_binlog
  read_received

  broken=$(why_broken)
  if [ -n "$broken" ]; then
    query 'STOP SLAVE IO_THREAD' # the replica must not acknowledge what it cannot apply
    read_received
    keys+=(streaming=false "broken=$broken" "received=$received")
    return
  fi

  if has "No|$nobody" "${link[Slave_IO_Running]}" "${link[Slave_SQL_Running]}" "${link[Master_User]}"; then stopped=yes; fi
  if lasted stop "$stopped" 5; then resume; fi

  if streaming; then linked=true; fi
  read_applied
  keys+=("position=$applied" "streaming=$linked" "received=$((applied > received ? applied : received))")
}

detached_status() {
  local written busy=false
  read_received
  if [[ ${#link[@]} != 0 && ${link[Slave_IO_Running]} != No ]]; then disconnect; fi # a user has run START SLAVE
  check_binlog
  [[ ${link[Last_SQL_Errno]} != 0 ]] || apply_backlog
  keys+=(streaming=false)

  retry 1 drained || busy=true
  check_binlog # a user may have skipped transactions during the wait
  if $busy; then
    keys+=("$(figure "$(backlog_progress)")")
  elif has_skipped; then
    keys+=(broken=skipped-changes)
  elif ((applied < received)); then
    keys+=(broken=transactions-not-applied)
  else
    keys+=("position=$applied")
  fi
  keys+=("received=$((applied > received ? applied : received))")
}

# has_memory_tables looks only once a minute and never for long, because the query reads the definition of every table.
has_memory_tables() {
  local since=0 found=false
  [ ! -s "$run/since.memory" ] || read -r since found <"$run/since.memory" || die "cannot read $run/since.memory"

  if ((EPOCHSECONDS - since >= 60)); then
    found=false
    ask "$patience" "SET STATEMENT max_statement_time = 0.3 FOR SELECT 1 AS found FROM information_schema.TABLES
      WHERE engine = 'MEMORY' AND table_schema NOT IN ('information_schema', 'performance_schema', 'sys') LIMIT 1;" || die "cannot query the server: $reply"
    if [[ $reply = *'found: 1'* ]]; then found=true; fi
    echo "$EPOCHSECONDS $found" >"$run/since.memory"
  fi
  $found
}

# add_notice adds the most serious reason for which a replica can differ from its primary.
add_notice() {
  if [ -e "$run/filtered" ]; then
    keys+=(notice=filters)
  elif has_role primary && has_memory_tables; then
    keys+=(notice=memory-tables)
  elif [ -e "$(<"$run/configured")/$logical_mark" ] || ! can_back_up; then
    keys+=(notice=logical-copy)
  fi
}

# observe_server adds the keys that do not depend on the member's role. It restores supd's accounts if the probe was denied.
observe_server() {
  read_link
  query "SELECT @@read_only AS read_only, $(counter THREADS_CONNECTED) >= @@max_connections AS is_full,
    @@max_connect_errors < $never_block_hosts AS blocks_hosts"

  if [ ${#link[@]} != 0 ]; then
    keys+=(role=replica)
  elif [ "${row[read_only]}" = 0 ] || has_role primary; then
    keys+=(role=primary)
  else
    keys+=(role=replica)
  fi

  if [ -e "$run/denied" ]; then
    keys+=(refusing=password)
  elif [ "${row[is_full]}" = 1 ]; then
    keys+=(refusing=connections)
  fi
  add_notice

  [ "${row[blocks_hosts]}" = 0 ] || query "SET GLOBAL max_connect_errors = $never_block_hosts"
  if [ -e "$run/denied" ]; then
    rm "$run/denied"
    query "$(own_accounts) DO 0" || say "cannot restore the account $admin. To restore it, run: $supctl restart $SUP_MEMBER"
  fi
}

status() {
  local keys=() patience=4
  if ! ask $patience 'DO 0;'; then
    if [[ $reply =~ $server_full ]]; then report refusing=connections; return; fi
    if [[ $reply =~ $login_denied ]]; then report refusing=password; return; fi
    die "cannot query the server: ${reply:-it does not answer}"
  fi

  observe_server
  restore_settings
  if has_role primary; then
    primary_status
  elif has_role replica; then
    replica_status
  else
    detached_status
  fi
  report "${keys[@]}"
}

# log_in opens a new session, and tells the status command if the server denies it.
log_in() {
  local output
  output=$(load -e 'DO 0' 2>&1) && return
  [[ ! $output =~ $login_denied ]] || : >"$run/denied"
  echo "$output"
  return 1
}

ready() {
  probe_server "$server_full|$login_denied" log_in
  data=$(<"$run/configured")
  probe_disk "$data"
}
