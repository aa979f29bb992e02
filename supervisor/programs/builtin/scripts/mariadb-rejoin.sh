# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with mariadb-replication.sh
# MariaDB's rejoin command, and both ends of the copy that it makes of the primary.

# These files in the data directory record how its contents came about.
logical_mark=.supd-logical-copy
skipped_mark=.supd-skipped-changes
inexact_mark=.supd-inexact-copy
failed_log_mark=.supd-log-failed

diverged_or_purged=1236 # an error of the IO thread

on_primary() {
  (become_client "$1" --protocol=tcp "--host=$SUP_PRIMARY_IP" "--port=$SUP_PRIMARY_PORT" "--user=$account" "${client_tls[@]}" --max-allowed-packet=1G "${@:2}")
}
query_primary() { on_primary mariadb --connect-timeout=3 -NBe "$1"; }

# show_committed gives the end of the last complete commit in the binary log. Unlike information_schema.GLOBAL_STATUS, it needs no
# lock that a waiting GRANT holds.
show_committed="SHOW GLOBAL STATUS LIKE 'binlog_snapshot_%'"

# primary_committed prints that end as FILE POSITION.
primary_committed() { query_primary "$show_committed" | sort | cut -f 2 | paste -s -d ' '; }

# primary_gtids_at FILE POSITION prints the GTIDs at that place of the primary's binary log.
primary_gtids_at() { query_primary "SELECT BINLOG_GTID_POS($(text "${1##*/}"), $2)"; }

# temporary_bytes prints how much the temporary process has read and written.
temporary_bytes() { awk '/^(rchar|wchar|read_bytes|write_bytes):/ { n += $2 } END { printf "%.0f\n", n }' "/proc/$temporary/io" 2>/dev/null || true; }

# responds exits after a refusal, because the server's work for each further login would count as progress.
responds() {
  local answer
  alive || return 1
  answer=$(load -e 'DO 0' 2>&1) && return
  [[ ! $answer =~ $server_error ]] || die "the temporary server refuses supd's login: $answer"
  return 1
}

has_exited() { ! kill -0 "$temporary" 2>/dev/null; }

# run_temporary WHAT COMMAND... runs a program for as long as it makes progress, and returns its status.
run_temporary() {
  background "${@:2}"
  await_progress 3600 "$1" temporary_bytes has_exited
  trap - EXIT
  wait "$temporary"
}

# start_temporary DIR ARG... starts a server that has only a Unix socket, and acknowledges nothing to the primary.
start_temporary() {
  socket=$(for_server "$run/rejoin.sock")
  background "${mariadbd[@]}" "${layout[@]}" "${required[@]}" "--datadir=$1" "--socket=$socket" "--pid-file=${socket%.sock}.pid" --skip-networking \
    --skip-slave-start --read-only --event-scheduler=OFF --rpl-semi-sync-master-enabled=0 --default-time-zone=SYSTEM --max-allowed-packet=1G \
    --log-bin-trust-function-creators=1 "${@:2}" # the server lacks the set's settings, but must accept each function that the primary has
  await_progress 3600 "the temporary server to start" temporary_bytes responds
  query 'SET GLOBAL rpl_semi_sync_slave_enabled = 0'
}

# set_position GTIDS makes a new copy continue from a position of the primary.
set_position() { query "RESET MASTER; SET GLOBAL gtid_slave_pos = '$1'; SET GLOBAL gtid_binlog_state = '$1'"; }

# A physical copy travels through the primary's SQL port, so it needs no other port or login. The joining member calls a
# stored procedure, which exchanges files with the donor, a loop that runs beside the server. The files are in the outbox,
# and their names begin with the ID of the caller's connection:
#
#   ID.request  The procedure asks for a backup. It fails if the donor removes this file, which needs no free space.
#   ID.N        The donor provides part N of the output of mariadb-backup. It stays only a few parts ahead.
#   ID.N.sent   The procedure has sent that part.
#   ID.end      The donor has provided all parts. The file contains "complete", "stalled FILE POSITION", "again" or "failed".

outbox_name=.supd-outbox-$SUP_MEMBER # in the directory that secure_file_priv names, or else in the run directory

can_back_up() { PATH=$PATH:/usr/sbin:/usr/bin type -P mariadb-backup >/dev/null; }

# prepare_outbox adds the routines to the statements that the server runs when it starts. They run with the privileges of
# the local account, so that the replication account needs no access to files.
prepare_outbox() {
  local prefix define="CREATE OR REPLACE DEFINER = $admin@localhost"
  prefix="IF(LENGTH(@@secure_file_priv), @@secure_file_priv, $(text "$(for_server "$run/")")), $(text "$outbox_name/")"
  # In an init file, each statement ends with the first line that ends with a semicolon.
  sed -z 's/;\n  /; /g' >"$run/routines.sql" <<SQL
$define FUNCTION mysql.supd_backup_size() RETURNS BIGINT READS SQL DATA
  RETURN IF(LOAD_FILE(CONCAT($prefix, 'offer')) IS NULL, 0,
    (SELECT SUM(LEAST(file_size, allocated_size)) FROM information_schema.INNODB_SYS_TABLESPACES WHERE name <> 'innodb_temporary'));
$define PROCEDURE mysql.supd_backup() BEGIN
    DECLARE name TEXT DEFAULT CONCAT($prefix, CONNECTION_ID(), '.');
    DECLARE n BIGINT DEFAULT 0;
    DECLARE part, outcome LONGBLOB;
    WHILE GET_LOCK('supd_backup', 1) = 0 DO SELECT 'wait'; END WHILE;
    EXECUTE IMMEDIATE CONCAT('SELECT 1 INTO DUMPFILE ', QUOTE(CONCAT(name, 'request')));
    REPEAT
      SET outcome = LOAD_FILE(CONCAT(name, 'end'));
      SET part = LOAD_FILE(CONCAT(name, n));
      IF LOAD_FILE(CONCAT(name, 'request')) IS NULL THEN SET outcome = 'failed'; END IF;
      IF part IS NULL THEN
        SELECT IF(SLEEP(0.02), 'wait', 'wait');
      ELSE
        SELECT CONCAT('part ', LENGTH(part));
        SELECT part;
        EXECUTE IMMEDIATE CONCAT('SELECT 1 INTO DUMPFILE ', QUOTE(CONCAT(name, n, '.sent')));
        SET n = n + 1;
      END IF;
    UNTIL part IS NULL AND outcome IS NOT NULL END REPEAT;
    SELECT outcome;
  END;
SQL
  cat "$run/routines.sql" >>"$run/accounts.sql"
}

# start_donor must run in the process that waits for the server. The donor ends when that process and the server have exited.
start_donor() {
  local lifeline allowed
  allowed=$(setting secure-file-priv)
  outbox=${allowed:-$run}/$outbox_name
  if ! { rm -rf "$outbox" && mkdir -m 0700 "$outbox"; }; then
    say "new replicas will copy this server through SQL, because it cannot write to the directory that secure_file_priv names"
    return
  fi
  exec {lifeline}> >(serve_backups <&0 &)
  wait $! || true # see start_beside
}

serve_backups() {
  local request
  trap '' HUP
  umask 022 # LOAD_FILE requires files that everyone can read. The directory protects them.
  while true; do
    if [ ! -e "$outbox/offer" ] && can_back_up; then : >"$outbox/offer"; fi
    for request in "$outbox"/*.request; do
      send_backup "${request%request}" <&0 &
      wait $! || end_backup "${request%request}" failed || say "cannot remove the files of a backup yet"
    done
    input_stays_open 0.5 || return 0
  done
}

# end_backup PREFIX OUTCOME publishes the outcome, and removes the backup's files when the caller has gone.
end_backup() {
  if printf %s "$2" >"$1new" && mv "$1new" "$1end"; then
    while read_backup_state "$1" && [ "${row[wanted]}" = 1 ] && input_stays_open 0.2; do :; done
  else
    say "abandoning the backup for a new replica, because its outcome cannot be written"
  fi
  rm -rf "$1request" "$1"*
}

# read_backup_state PREFIX also reads the query ID of the commit that waits for a replica.
read_backup_state() {
  local id=${1##*/} waiting_commit="(SELECT MIN(query_id) FROM information_schema.PROCESSLIST WHERE state LIKE 'Waiting for semi-sync ACK%')"
  query "SELECT IS_USED_LOCK('supd_backup') <=> ${id%.} AS wanted, $waiting_commit AS waiting, @@max_allowed_packet AS packet,
    (SELECT MIN(IFNULL(info, '') NOT LIKE 'BACKUP STAGE%') FROM information_schema.PROCESSLIST WHERE state = 'Waiting for backup lock') AS blocks,
    EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE user = '$admin' AND command = 'Query' AND time >= 5) AS held_up;
    $show_committed" || return
  row[committed]="${row[binlog_snapshot_file]} ${row[binlog_snapshot_position]}"
}

# send_backup PREFIX runs one backup. mariadb-backup normally ends with a lock that waits for all running commits, but those
# may be waiting for this very replica. Nothing can commit during such a stall, so the backup then takes no lock, and the caller
# checks it with check_stall. If a stall begins or ends at the wrong time, the caller must ask again.
send_backup() {
  local stall='' committed outcome=complete options=() waiting='' waiting_since parts='' parts_since=$SECONDS
  read_backup_state "$1"
  if [ -n "${row[waiting]}" ]; then
    stall=${row[waiting]}
    sleep 2 # InnoDB writes the last commit to its log within a second
    read_backup_state "$1"
    [ "${row[waiting]}" = "$stall" ] || stall=''
  fi
  committed=${row[committed]}
  [ -z "$stall" ] || options=(--no-lock --binlog-info=OFF --skip-check-privileges) outcome="stalled $committed" # that check would wait for a GRANT

  mkfifo "$1stream"
  MYSQL_PWD=$REPLICATION_PASSWORD "$(system mariadb-backup)" --no-defaults --backup --stream=mbstream "--socket=$socket" "--user=$admin" \
    "--datadir=$(<"$run/configured")" "--target-dir=$1work" --databases-exclude=lost+found "${options[@]}" </dev/null >"$1stream" 2>"$1log" &
  backup=$!
  split_backup "$1" $((row[packet] < 8388608 ? row[packet] / 2 : 4194304)) <"$1stream" &
  splitter=$!
  trap 'kill -KILL $backup $splitter 2>/dev/null || true' EXIT

  local running=true
  while $running; do
    input_stays_open 0.5 || exit 1
    [ -e /proc/$splitter ] || running=false
    read_backup_state "$1"
    if [ "${row[wanted]}" = 0 ] || backup_is_spoiled; then running=false outcome=again; fi
    if blocks_without_progress "$1"; then kill -KILL $backup $splitter 2>/dev/null || true; fi # a failure, which is not repeated forever
  done

  if [ "$outcome" = again ]; then
    kill -KILL $backup $splitter 2>/dev/null || true
  elif ! wait $splitter || ! wait $backup; then
    say "mariadb-backup failed to copy this server for a new replica: $(tail -n 5 "$1log")"
    outcome=failed
  fi
  wait $backup $splitter || true # the outcome is known
  trap - EXIT
  end_backup "$1" "$outcome"
}

# backup_is_spoiled succeeds if a backup without the lock has seen a commit, or a backup's lock waits for a stalled commit.
backup_is_spoiled() {
  if [ -n "$stall" ]; then
    [[ ${row[waiting]} != "$stall" || ${row[committed]} != "$committed" ]]
    return
  fi

  [ "${row[waiting]}" = "$waiting" ] || waiting=${row[waiting]} waiting_since=$SECONDS
  [[ -n $waiting && ${row[held_up]} = 1 ]] && ((SECONDS - waiting_since >= 5))
}

# blocks_without_progress PREFIX succeeds if a client waits for the lock of a backup that has neither written nor sent a part for a while.
# The column blocks is 0 while the backup itself waits for that lock.
blocks_without_progress() {
  local files=("$1"[0-9]*) limit=15
  [[ ${files[*]} = "$parts" && ${row[blocks]} != 0 ]] || parts=${files[*]} parts_since=$SECONDS
  [ "${row[blocks]}" = 1 ] && ((SECONDS - parts_since >= limit)) || return 1
  say "abandoning the backup for a new replica, because it blocks clients and has made no progress for $limit seconds"
}

# split_backup PREFIX SIZE turns standard input into parts. It gets further ahead once the backup blocks statements, so that
# a slow network does not prolong the lock.
split_backup() {
  local n=0 oldest=0 ahead=4
  while true; do
    dd "of=$1part" "bs=$2" count=1 iflag=fullblock status=none
    [ -s "$1part" ] || return 0
    mv "$1part" "$1$n"
    n=$((n + 1))

    while ((n - oldest >= ahead)); do
      if [ -e "$1$oldest.sent" ]; then
        rm "$1$oldest" "$1$oldest.sent"
        oldest=$((oldest + 1))
      elif ((ahead == 4)) && matches 'BACKUP STAGE BLOCK_' "$1log"; then
        ahead=32
      else
        sleep 0.02
      fi
    done
  done
}

# read_parts TOTAL copies the parts in the procedure's output to descriptor 3, and saves the outcome. The donor is never silent.
read_parts() {
  local word rest copied=0
  while read -r -t 60 word rest; do
    case $word in
    wait) ;;
    part)
      dd bs=1M "count=$rest" iflag=count_bytes,fullblock status=none >&3 || return
      read -r _ || return
      copied=$((copied + rest))
      show_progress $copied $((copied > $1 ? copied : $1))
      ;;
    *)
      echo "$word $rest" >"$run/outcome"
      return
      ;;
    esac
  done
  return 1
}

# receive_backup DIR SIZE unpacks a backup of the primary, and sets outcome, file and position.
receive_backup() {
  local backup client unpacked=true
  rm -f "$run/outcome"
  exec {backup}< <(become_client mariadb --protocol=tcp "--host=$SUP_PRIMARY_IP" "--port=$SUP_PRIMARY_PORT" "--user=$account" --connect-timeout=3 \
    "${client_tls[@]}" --max-allowed-packet=1G -NB --raw --unbuffered --skip-reconnect \
    -e 'SET net_write_timeout = 30; CALL mysql.supd_backup()')
  client=$!
  { read_parts "$2" <&"$backup" 3>&1 >&4 | "$(system mbstream)" -x -C "$1" || unpacked=false; } 4>&1
  kill $client 2>/dev/null || true # it has usually exited
  exec {backup}<&-

  [ -e "$run/outcome" ] || die "the copy of the primary was interrupted. See the lines above"
  read -r outcome file position <"$run/outcome"
  [[ $unpacked = true || $outcome = again ]] || outcome=failed
}

# advance_sequences raises the copy's sequences to the primary's values. The backup's lock does not block NEXTVAL, so the
# copy's position can include a step of a sequence that its files lack. After a promotion, that sequence would repeat values.
advance_sequences() {
  sequence_queries | on_primary mariadb --connect-timeout=3 -NB --raw | load_copy
}

# sequence_queries prints a query for each sequence of the copy. On the primary, each query returns a statement for the
# copy. Its handler skips a sequence that has been dropped, or replaced with a table, since the backup.
sequence_queries() {
  echo 'SET lock_wait_timeout = 60;'
  echo 'DELIMITER //'
  load -NB --raw <<'SQL'
SELECT CONCAT('BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1146, 1054 DO 0; SELECT CONCAT(',
    QUOTE(CONCAT('DO SETVAL(', name, ', ')), ', next_not_cached_value, ", 0, ", cycle_count, ");") FROM ', name, '; END//')
  FROM (SELECT CONCAT('`', REPLACE(table_schema, '`', '``'), '`.`', REPLACE(table_name, '`', '``'), '`') AS name
    FROM information_schema.TABLES WHERE table_type = 'SEQUENCE') sequences;
SQL
}

# restore_backup DIR turns a received backup into a data directory.
restore_backup() {
  local info gtids
  if [ "$outcome" = complete ]; then
    for info in "$1"/*_binlog_info; do read -r file position _ <"$info"; done # its GTID is outdated after a change of server ID
  fi
  gtids=$(primary_gtids_at "$file" "$position")
  has '[-0-9,]*' "$gtids" || die "the primary has purged the binary log $file during the copy. Raise binlog_expire_logs_seconds"
  rm -f "$1"/{xtrabackup,mariadb_backup}_{binlog_,}info

  # A commit that was waiting for a replica is prepared in the copy. The replica must receive and acknowledge it instead.
  if [ "$outcome" = stalled ]; then
    run_temporary "the rollback of waiting commits" "${mariadbd[@]}" "${layout[@]}" "--datadir=$1" --skip-log-bin --bootstrap \
      --tc-heuristic-recover=ROLLBACK </dev/null || say "MariaDB always exits with an error after this rollback"
  fi
  start_temporary "$1"
  [ "$outcome" = stalled ] || advance_sequences # a stalled backup is discarded if the position moves
  set_position "$gtids"
  finish TERM
}

# check_stall DIR marks a backup without the lock that may be ahead of its position. Only InnoDB can roll a waiting statement back. Any
# other has taken effect before it waits for a replica, so the copy would apply it again. DDL keeps the server from granting the stage
# BLOCK_DDL until the stall ends. Other statements keep their tables in use, and the tables of the accounts are not InnoDB either.
# If the stall has ended, the check proves nothing, but a backup with the lock is possible.
check_stall() {
  local is_exact=true committed busy
  local other_engines="SELECT table_schema, table_name FROM information_schema.TABLES WHERE engine <> 'InnoDB'"
  busy=$(query_primary "SET lock_wait_timeout = 2; BACKUP STAGE START; BACKUP STAGE BLOCK_DDL; BACKUP STAGE END;
    SHOW OPEN TABLES WHERE In_use AND (\`Database\`, \`Table\`) IN ($other_engines)") || is_exact=false
  [ -z "$busy" ] || is_exact=false
  committed=$(primary_committed)

  if [ "$committed" != "$file $position" ]; then
    outcome=again
  elif ! $is_exact; then
    say "this copy may include a statement that waits for a replica. It will only acknowledge commits until supd replaces it"
    touch "$1/$inexact_mark"
  fi
}

# copy_files DIR SIZE sets copied to true if it has made a physical copy. Otherwise, it leaves the directory empty.
copy_files() {
  local outcome file position failures=0
  while ((failures < 3)); do
    receive_backup "$1" "$2"
    rm -f "$1"/*/*.isl # the copy keeps all tables in the data directory
    [ "$outcome" != stalled ] || check_stall "$1"
    if has 'complete|stalled' "$outcome" &&
      run_temporary "the backup to be prepared" "$(system mariadb-backup)" "--defaults-file=$1/backup-my.cnf" --prepare "--target-dir=$1"; then
      restore_backup "$1"
      copied=true
      return
    fi

    [ "$outcome" = again ] || failures=$((failures + 1))
    say "discarding an incomplete backup of the primary"
    find "$1" -mindepth 1 -delete
  done
}

# read_offer sets size to the approximate size of a physical copy, or sets obstacle to the reason why there cannot be one.
read_offer() {
  local answer own version no_routine='ERROR (1305|1370)'
  if ! can_back_up; then
    obstacle="mariadb-backup is not installed on this member's node"
  elif ! answer=$(query_primary 'SELECT mysql.supd_backup_size(), @@version' 2>&1); then
    [[ $answer =~ $no_routine ]] || die "$answer"
    obstacle="the primary has not been restarted since supd was upgraded"
  else
    read -r size version <<<"${answer##*$'\n'}"
    own=$("$(system mariadb-backup)" --version 2>&1)
    [[ $own = *" ${version%.*}."* ]] || obstacle="the primary runs MariaDB $version, and this node has another version of mariadb-backup"
    [ "$size" != 0 ] || obstacle="mariadb-backup is not installed on the primary's node, or secure_file_priv is not writable"
  fi
}

# dump ARG... runs mariadb-dump on the primary. Its own status after a lost connection can be 3, which would request a rebuild.
dump() {
  on_primary mariadb-dump --single-transaction --hex-blob "$@" ||
    die "failed to dump the primary. If the error above names an invalid view, fix or drop that view on the primary"
}

load_copy() { load --max-allowed-packet=1G "--init-command=$own_session"; }

# read_snapshot prints the GTID position of a consistent snapshot of the primary. For each table, it then prints the
# beginning of an INSERT statement, and the rows. Each value is a flag for NULL and a literal, because the client prints
# NULL like an empty string. mariadb-dump would round FLOAT values, and would convert text to another character set.
#
# A current row of a system-versioned table ends at the server's last timestamp, which is in 2038 or, from MariaDB 11.5 on, in 2106.
# Such rows get the last timestamp of this member's server, which would otherwise take them for history and hide them.
read_snapshot() {
  local own_end
  own_end=$(load -NBe "SELECT IF(FROM_UNIXTIME(4294967295) IS NULL, '2038-01-19 03:14:07.999999', '2106-02-07 06:28:15.999999')")
  on_primary mariadb -NB --raw --quick --unbuffered --binary-as-hex --skip-reconnect "--init-command=$plain_session, @own_end = '$own_end'" <<'SQL'
SET @row_end = "CAST(IF(CAST(COLUMN AS CHAR) IN ('2038-01-19 03:14:07.999999', '2106-02-07 06:28:15.999999'), @own_end, COLUMN) AS BINARY)";
SET time_zone = '+00:00', net_write_timeout = 86400, system_versioning_asof = DEFAULT;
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
      WHEN is_end THEN REPLACE(@row_end, 'COLUMN', quoted)
      WHEN data_type IN ('float', 'double') THEN CONCAT('CAST(', quoted, ' AS DOUBLE)')
      WHEN data_type IN ('bit', 'enum', 'set') THEN CONCAT('CAST(', quoted, ' AS UNSIGNED)')
      WHEN data_type IN ('date', 'time', 'datetime', 'timestamp', 'inet4', 'inet6', 'uuid') THEN CONCAT('CAST(', quoted, ' AS BINARY)')
      ELSE quoted END), NULL) ORDER BY n), MAX(IF(is_period, data_type, NULL))
    INTO @columns, @values, @period_type
    FROM (SELECT ordinal_position n, data_type, CONCAT('`', REPLACE(column_name, '`', '``'), '`') quoted,
        generation_expression IN ('ROW START', 'ROW END') is_period, generation_expression = 'ROW END' is_end,
        is_generated = 'NEVER' OR (generation_expression IN ('ROW START', 'ROW END') AND data_type = 'timestamp') is_copied
      FROM information_schema.COLUMNS WHERE table_schema = @db AND table_name = @name) c;

  IF t.versioned AND @period_type IS NULL THEN
    SET @columns = CONCAT(@columns, ',row_start,row_end'), @period_type = 'timestamp';
    SET @values = CONCAT(@values, ',0,CAST(row_start AS BINARY),0,', REPLACE(@row_end, 'COLUMN', 'row_end'));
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
  echo "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00',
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
  # A view that calls a function can be created only when the server knows their definers. The primary may lack supd's accounts.
  load_copy <<<"FLUSH PRIVILEGES; $(<"$run/own-accounts.sql")"
  dump "${databases[@]}" --routines --events --skip-triggers | load_copy
  insert_statements | load_copy
  load_copy <<<"$triggers"
  set_position "$position"
}

copy_snapshot() { read_snapshot | load_snapshot; }

# copy_rows DIR copies the primary through SQL.
copy_rows() {
  local unlimited
  unlimited=$(query_primary 'SELECT @@global.sql_select_limit >= 1000000') # the largest tables in the dump are those of the time zones
  [ "$unlimited" = 1 ] ||
    die "cannot copy the primary through SQL, because mariadb-dump would leave out rows. On the primary, run: SET GLOBAL sql_select_limit = DEFAULT"

  mariadb-install-db --no-defaults "--datadir=$1" --skip-test-db --skip-name-resolve "${layout[@]}" >/dev/null
  rm -f "$1"/*_upgrade_info # the system tables will be the primary's, so mariadb-upgrade must not take them for current
  # Strict mode would refuse a table that a session of the primary has created without it. The dump drops and creates each
  # routine, which must leave the primary's grants on that routine alone.
  start_temporary "$1" --innodb-flush-log-at-trx-commit=0 --secure-timestamp=NO --innodb-strict-mode=0 --automatic-sp-privileges=0
  with_progress temporary_bytes copy_snapshot
  finish TERM
  touch "$1/$logical_mark"
}

# clone DIR copies the primary for seed. The size of a copy through SQL is unknown.
clone() {
  local size obstacle='' sizes=("0:$data")
  read_offer
  [ -n "$obstacle" ] || sizes=("$size:$data")
  within_reserve copy copy_primary "$1"
}

copy_primary() {
  local copied=false
  [ -n "$obstacle" ] || copy_files "$1" "$size"
  ! $copied || return 0

  say "copying the primary through SQL, because ${obstacle:-mariadb-backup has failed three times. See the log of the primary}"
  copy_rows "$1"
}

# read_link fills the array row with the columns of SHOW SLAVE STATUS.
read_link() { query 'SHOW SLAVE STATUS' || die "cannot read the replication status"; }

change_primary() { MYSQL_UNIX_PORT=$socket manage change-primary; }

# number GTIDS adds up the sequence numbers of all domains.
number() {
  local gtid sum=0
  for gtid in ${1//,/ }; do sum=$((sum + ${gtid##*-})); done
  echo $sum
}

# accepted TARGET DEADLINE succeeds when the primary has accepted this member's position, and has sent everything up to the
# target or has sent its log without an error until the deadline.
accepted() {
  read_link
  [ "${row[Last_IO_Errno]}" != "$diverged_or_purged" ] || rebuild "it has transactions that the primary lacks, or needs binary logs that the primary has purged"
  [[ ${row[Slave_IO_Running]} = Yes && -n ${row[Master_Log_File]} ]] || return 1
  ((SECONDS > $2)) || has_reached "${row[Gtid_IO_Pos]}" "$1"
}

has_reached() { (($(number "$1") >= $(number "$2"))); }

# applies TARGET DEADLINE succeeds when this member has reached the target, or has applied changes without an error until the deadline.
applies() {
  read_link
  [ "${row[Last_SQL_Errno]}" = 0 ] || rebuild "a transaction of the primary failed with error ${row[Last_SQL_Errno]}"
  query 'SELECT @@gtid_slave_pos AS gtids' || die "cannot read the applied position"
  ((SECONDS > $2)) || has_reached "${row[gtids]}" "$1"
}

# try_replication checks that the temporary server can follow the primary. That server acknowledges nothing, and a replica
# never acknowledges a transaction that it already has. It must therefore not apply a commit that is still waiting for a
# replica. UNTIL ensures that, but also hides a diverged position, so the IO thread first connects alone.
try_replication() {
  local place committed
  place=$(primary_committed)
  committed=$(primary_gtids_at "${place% *}" "${place##* }")
  query 'RESET SLAVE ALL; SET @position = @@gtid_binlog_pos; SET GLOBAL gtid_slave_pos = @position'
  change_primary

  query 'START SLAVE IO_THREAD'
  await 60 "the primary to accept this replica" accepted "$committed" $((SECONDS + 3))
  query 'STOP SLAVE'

  if ! applies "$committed" $((SECONDS + 5)); then
    query "START SLAVE UNTIL master_gtid_pos = '$committed'"
    await 60 "this replica to apply the primary's changes" applies "$committed" $((SECONDS + 5))
  fi
  change_primary # discards the relay log

  # A replica does not log a step of a sequence that its copy already has. Such a gap must not look like a skipped transaction.
  query 'SELECT @@gtid_slave_pos AS applied, @@gtid_binlog_pos AS logged'
  has_reached "${row[logged]}" "${row[applied]}" || set_position "${row[applied]}"
}

# read_layout sets layout to the options that shape the primary's files, tables and accounts. A temporary server has only the member's
# configuration files, and neither its arguments nor its settings.
read_layout() {
  local lines
  lines=$(query_primary "SELECT CONCAT('--', LOWER(variable_name), '=', variable_value) FROM information_schema.GLOBAL_VARIABLES
      WHERE variable_name IN ('innodb_page_size', 'innodb_data_file_path', 'lower_case_table_names', 'aria_block_size',
        'innodb_file_per_table', 'innodb_default_row_format', 'innodb_strict_mode');
    SELECT DISTINCT CONCAT('--plugin-load-add=', plugin_library) FROM information_schema.PLUGINS
      WHERE plugin_status = 'ACTIVE' AND plugin_library IS NOT NULL
        AND (plugin_type IN ('STORAGE ENGINE', 'AUTHENTICATION', 'FTPARSER', 'DATA TYPE', 'FUNCTION') OR plugin_name LIKE 'provider%')")
  mapfile -t layout <<<"$lines"
}

rejoin() {
  local id own_version obstacle patience=86400
  own_version=$(server_version "$(system mariadbd)" | cut -d . -f 1,2)
  id=$(query_primary 'SELECT id FROM mysql.supd_database')
  read_layout

  default_data
  writable "$data"
  save_accounts
  [[ -e $data/mysql || -e $data/.supd-made || ! -e $data/ibdata1 ]] || rebuild "$data contains tables but no mysql database"
  [ ! -e "$data/$skipped_mark" ] || rebuild "a replication filter, a change of its position or a failed write has made it leave out changes"
  [ ! -e "$data/$inexact_mark" ] || rebuild "it was copied while a statement that cannot be rolled back was waiting for a replica"
  [ ! -e "$data/$failed_log_mark" ] || rebuild "it has failed to write or sync its binary log, which may therefore not match its data"
  seed "$data" mysql clone
  obstacle=$(series_obstacle MariaDB "$own_version" "$data" "$data"/*_upgrade_info)
  [ -z "$obstacle" ] || rebuild "a later series than MariaDB $own_version has written its files"

  # After a crash, these options roll back the transactions that were still waiting for a replica. They can also roll back
  # the last acknowledged one, so they are safe only here, where the primary has it.
  start_temporary "$data" --init-rpl-role=SLAVE --rpl-semi-sync-slave-enabled
  query 'SELECT id FROM mysql.supd_database'
  [ "${row[id]}" = "$id" ] || rebuild "it is not a copy of the primary's database"
  try_replication
  finish TERM
}
