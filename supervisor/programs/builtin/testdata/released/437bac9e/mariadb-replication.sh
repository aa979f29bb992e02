# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with mariadb.sh, replication.sh and mariadb-rejoin.sh
# Replication for MariaDB 10.11 and later, with GTIDs and semi-synchronous commits. mariadb-rejoin.sh has the rest.

manager_group=mariadb # of the commands of supd-db

# The commands log in as this local account, so they do not depend on root's password.
admin=supd_admin
socket=$MYSQL_UNIX_PORT

prepare() { leave_root mysql /run/mysqld -- "$0" "$@"; }

# become_client CLIENT ARG... replaces the shell with a client that has the replication password.
become_client() {
  local program session=()
  program=$(system "$1")
  [ "$1" != mariadb ] || session=("--init-command=$plain_session") # mariadb-dump lacks this option
  MARIADB_HOST='' MYSQL_HOST='' MYSQL_PWD=$REPLICATION_PASSWORD exec "$program" --no-defaults --default-character-set=utf8mb4 "${session[@]}" "${@:2}"
}

# load ARG... runs the client on this member's server. Errors omit the statement, which may contain the password.
load() {
  (become_client mariadb --protocol=socket "--socket=$socket" --user=$admin --connect-timeout=5 --binary-mode --loose-skip-print-query-on-error "$@")
}

# query SQL runs statements until one fails, and stores the columns of their results in the array row. It uses the manager's
# session if there is one, so it also works on a server that refuses new connections.
declare -A row
patience=50 # seconds, which a caller can change
query() {
  local name value complete=false
  row=()
  while IFS= read -r -d '' name && IFS= read -r -d '' value; do
    if [ -n "$name" ]; then row[$name]=$value; else complete=true; fi
  done < <(MYSQL_UNIX_PORT=$socket timeout --foreground "$patience" "$supd_db" mariadb query "$run" <<<"$1" && printf '\0\0')
  $complete
}

# own_accounts prints the statements that create supd's accounts. Dumping a view that calls a function requires EXECUTE.
# CONNECTION ADMIN lets a replica connect when applications have used up max_connections. A password policy would reject
# the password after the old account has been dropped, but cannot judge a hash. A replica tests a silent primary with an INSERT, and
# CREATE allows that grant before the table exists. PROCESS lets a replica find the primary's newest tables.
own_accounts() {
  local login
  login="'IDENTIFIED BY PASSWORD ''*', UPPER(SHA1(UNHEX(SHA1($(text "$REPLICATION_PASSWORD"))))), ''' $account_options'"
  cat <<SQL
SET @supd_strict = @@global.strict_password_validation, @supd_login = CONCAT($login);
SET GLOBAL strict_password_validation = 0;
EXECUTE IMMEDIATE CONCAT('CREATE OR REPLACE USER $admin@localhost ', @supd_login);
EXECUTE IMMEDIATE CONCAT('CREATE OR REPLACE USER $account@''%'' ', @supd_login);
SET GLOBAL strict_password_validation = @supd_strict;
GRANT ALL ON *.* TO $admin@localhost WITH GRANT OPTION;
GRANT SELECT, SHOW VIEW, EXECUTE, EVENT, TRIGGER, RELOAD, PROCESS, BINLOG MONITOR, CONNECTION ADMIN ON *.* TO $account@'%';
GRANT CREATE, INSERT ON mysql.supd_database TO $account@'%';
EXECUTE IMMEDIATE IF(@supd_excluding, 'DO 0', 'GRANT REPLICATION SLAVE ON *.* TO $account@''%''');
SQL
}

# save_accounts writes the statements that each server runs when it starts. They are not replicated. supd-db repeats those of
# own_accounts if a user changes the accounts. The table identifies the database, because the GTIDs of unrelated databases can match.
save_accounts() {
  own_accounts | save "$run/own-accounts.sql"
  save "$run/accounts.sql" <<SQL
$own_session;
$(<"$run/own-accounts.sql")
CREATE TABLE IF NOT EXISTS mysql.supd_database (id CHAR(36) PRIMARY KEY) ENGINE = InnoDB SELECT CAST(UUID() AS CHAR(36)) id;
$(convert_row_ends)
SQL
}

# convert_row_ends prints a statement that keeps system-versioned tables whole when the server has been upgraded in place.
#
# A current row ends at the server's last timestamp, which moved from 2038 to 2106 in MariaDB 11.5. A later server hides the older rows
# until their table is rebuilt, and fails to apply the primary's changes to them. mariadb-upgrade would come too late, because the
# member replicates and can be promoted as soon as it runs. The comment of supd's table records that the tables need no further search.
#
# The server ignores an error in its init file, so a failed conversion must shut it down. It would otherwise serve without those rows.
# A table that cannot be read at all is skipped, because its queries fail visibly, and the other tables remain usable.
convert_row_ends() {
  sed -z 's/;\n  /; /g' <<'SQL' # in an init file, each statement ends with the first line that ends with a semicolon
BEGIN NOT ATOMIC
  SET @supd_wanted = IF(FROM_UNIXTIME(4294967295) IS NULL, '', 'current rows end in 2106');
  SELECT table_comment INTO @supd_recorded FROM information_schema.TABLES WHERE table_schema = 'mysql' AND table_name = 'supd_database';
  IF BINARY @supd_recorded <> @supd_wanted THEN
    SET NAMES utf8mb4;
    FOR t IN (SELECT table_schema db, table_name name FROM information_schema.TABLES WHERE table_type = 'SYSTEM VERSIONED') DO
      SET @supd_db = t.db, @supd_name = t.name;
      SET @supd_table = CONCAT('`', REPLACE(@supd_db, '`', '``'), '`.`', REPLACE(@supd_name, '`', '``'), '`');
      SELECT IFNULL(MAX(REPLACE(column_name, '`', '``')), 'row_end'), IFNULL(MAX(data_type), 'timestamp') INTO @supd_end, @supd_type
        FROM information_schema.COLUMNS WHERE table_schema = @supd_db AND table_name = @supd_name AND generation_expression = 'ROW END';
      IF LENGTH(@supd_wanted) > 0 AND BINARY @supd_type = 'timestamp' THEN
        BEGIN
          DECLARE EXIT HANDLER FOR SQLEXCEPTION IF @supd_hides_rows THEN
            GET DIAGNOSTICS CONDITION 1 @supd_cause = MESSAGE_TEXT;
            SET @supd_cause = LEFT(CONCAT('supd shuts the server down, because it cannot convert the system-versioned table ', @supd_table,
              '. Correct the cause, or rebuild the member: ', @supd_cause), 500);
            SHUTDOWN;
            SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = @supd_cause;
          END IF;
          SET @supd_hides_rows = FALSE;
          EXECUTE IMMEDIATE CONCAT('SELECT EXISTS (SELECT 1 FROM ', @supd_table, ' FOR SYSTEM_TIME ALL',
            ' WHERE UNIX_TIMESTAMP(`', @supd_end, '`) = 2147483647.999999) INTO @supd_hides_rows');
          IF @supd_hides_rows THEN
            EXECUTE IMMEDIATE CONCAT('SET STATEMENT check_constraint_checks = 0, foreign_key_checks = 0, innodb_strict_mode = 0 FOR ALTER TABLE ', @supd_table, ' FORCE');
          END IF;
        END;
      END IF;
    END FOR;
    EXECUTE IMMEDIATE CONCAT('ALTER TABLE mysql.supd_database COMMENT ', QUOTE(@supd_wanted));
    SET NAMES DEFAULT;
  END IF;
  END;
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
  --sync-binlog=1 --innodb-flush-log-at-trx-commit=1 "--init-file=$(for_server "$run/accounts.sql")" --slave-net-timeout=5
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
  # Since 11.4, a server without a replica of its own would keep every binary log.
  if [[ -n $(setting slave-connections-needed-for-purge) ]]; then echo --slave-connections-needed-for-purge=0; fi >>"$run/defaults"
  echo "$data" >"$run/configured"
}

# replace_failed_log discards a binary log that does not match the data. Crash recovery would need that log to complete the last
# acknowledged commits, so every prepared transaction is committed first.
replace_failed_log() {
  local socket
  say "discarding the binary log, because it may not match the data. All replicas will be rebuilt"
  run_temporary "the last commits" "${mariadbd[@]}" --skip-log-bin --bootstrap --tc-heuristic-recover=COMMIT </dev/null ||
    say "MariaDB always exits with an error after this recovery"

  start_temporary "$(<"$run/configured")"
  MYSQL_UNIX_PORT=$socket manage replace-log
  finish TERM
}

before_server() {
  local more wait
  need_password
  [ -s "$run/configured" ] || first_start "$@"
  manage may-start
  mapfile -t more <"$run/defaults"
  # Crash recovery can truncate acknowledged commits if the server starts as a semi-synchronous replica. The role selects that,
  # and in earlier 10.11 releases the second option does. Any server but a following replica may have the only copy.
  more+=(--init-rpl-role=MASTER --rpl-semi-sync-slave-enabled=0 --skip-slave-start --read-only --rpl-semi-sync-master-enabled=0)
  if has_role primary; then
    wait=$(<"$run/synchronous")
    more+=("--rpl-semi-sync-master-enabled=$wait")
    [ -e "$run/deadlocked" ] || more+=(--read-only=0) # see deadlockedFile in supd-db
  elif has_role replica; then
    more+=(--skip-slave-start=0 --rpl-semi-sync-slave-enabled=1)
  fi
  if is_excluding; then
    { echo 'SET @supd_excluding = 1;' && cat "$run/accounts.sql"; } | save "$run/excluding.sql"
    more+=("--init-file=$(for_server "$run/excluding.sql")")
  fi
  rm -f "$run/denied"
  overrides+=("${required[@]}" "${more[@]}" "--port=$SUP_PORT_MYSQL" "--socket=$socket" "--report-host=$SUP_IP")
}

# run_server COMMAND... runs the server as a child, so that a primary can finish its commits before it shuts down. A shutdown
# would complete them without a replica, and the member would then need a rebuild.
run_server() {
  local child code errors watcher name
  [ ! -e "$(<"$run/configured")/$failed_log_mark" ] || replace_failed_log
  if ! has_role primary; then # only a primary may run events, so supd-db applies the user's value at the promotion
    setting event-scheduler >"$run/scheduler"
    set -- "$@" --event-scheduler=OFF
  fi
  start_manager "$(<"$run/configured")"
  start_donor

  # The server's errors begin with its name. A random one distinguishes them from the text that clients can put into its log.
  name=$1-$(cut -c 1-8 /proc/sys/kernel/random/uuid)
  exec {errors}> >(watch_errors "${name##*/}")
  watcher=$!
  (echo $BASHPID >"$run/server"; echo $BASHPID >&"$errors"; exec -a "$name" "$@" 2>&"$errors" {errors}>&-) &
  child=$!
  exec {errors}>&-

  trap 'stop_writes; kill -TERM $child' TERM INT
  trap 'kill -HUP $child' HUP
  while kill -0 $child 2>/dev/null; do wait $child || true; done # a trapped signal interrupts wait
  wait $child || code=$?

  trap - TERM INT
  while kill -0 $watcher 2>/dev/null; do sleep 0.02; done # it may still have to record a failure
  exit "${code:-0}"
}

# watch_errors NAME reads the server's PID, and then its standard error. The server would block if nothing read that.
watch_errors() {
  local pid
  trap '' HUP TERM INT
  read -r pid
  until "$supd_db" mariadb watch-errors "$run" "$pid" "$1"; do
    (($? < 128)) || continue # it was killed
    warn "supd cannot read the server's errors, so it would not notice a failure of the binary log. See the member's log"
    cat >&2
    break
  done
}

# stop_events ends the scheduler and its running events, whose sessions have the command Connect. read_only does not restrain an
# administrator's event, and a commit that begins during the shutdown can wait for a replica forever.
stop_events() {
  local unknown_thread=1094 patience=10
  query "BEGIN NOT ATOMIC
    DECLARE CONTINUE HANDLER FOR $unknown_thread DO 0;
    IF @@event_scheduler = 'ON' THEN SET GLOBAL event_scheduler = OFF; END IF;
    FOR worker IN (SELECT id FROM information_schema.PROCESSLIST WHERE command = 'Connect') DO
      KILL worker.id;
    END FOR;
  END"
}

# stop_writes ends events only after the applications' last commit. A killed session stops waiting for a replica, and could take
# the other commits of its group with it.
stop_writes() {
  has_role primary || return 0
  if query 'SET STATEMENT lock_wait_timeout = 10 FOR SET GLOBAL read_only = 1'; then
    stop_events || say "shutting down with events in progress"
  else
    say "shutting down with writes in progress"
  fi
}
