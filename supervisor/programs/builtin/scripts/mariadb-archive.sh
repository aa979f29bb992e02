# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with mariadb.sh and the other archive scripts
# MariaDB's backups are compressed streams of mariadb-backup. Their details add these keys:
#
#   version                                                   the server's release series
#   innodb_page_size, lower_case_table_names, data_files      the settings without which no server can open the files

extension=mbstream.zst
part_bytes=$((8 << 20))

prepare_archive() {
  local directories=()
  if has 'restore|search' "$1"; then
    options
    read_settings
    data=$(setting datadir) data=${data%/}
    directories=("$data")
  fi
  leave_root mysql "${directories[@]}" -- "$0" "$@"
}

need_tools() {
  local name
  for name in mariadb-backup mbstream; do PROGRAM_PACKAGES=mariadb-backup system $name >/dev/null; done
  PROGRAM_PACKAGES=zstd system zstd >/dev/null
}

# ask_server SQL prints the result of a query on the member's server. It must follow find_login.
ask_server() {
  local output
  output=$(MYSQL_PWD=${login[0]} sql "--user=$archive_account" "--socket=${login[1]}" --skip-ssl --connect-timeout=10 -NB --raw \
    "--init-command=$plain_session" -e "SET STATEMENT max_statement_time = 20 FOR $1" 2>&1) || die "cannot query the server: ${output##*$'\n'}"
  echo "${output##*$'\n'}"
}

find_login() {
  [ -e "$run/archive-login" ] || die "an archive requires that the command mariadbd or mysqld on the PATH starts the server"
  mapfile -t login <"$run/archive-login"
  [[ ${login[1]} = /* ]] || die "an archive requires an absolute path in the option socket"
  mariadb=$(system mariadb)
}

identify() {
  find_login
  database=$(ask_server 'SELECT id FROM mysql.supd_archive LIMIT 1')
  series=$(ask_server "SELECT SUBSTRING_INDEX(@@version, '.', 2)")
}

# must_not_wait SECONDS succeeds if the backup should continue without the upload, for which it has waited that long. A wait
# prolongs the backup's lock. It also stops the copy of the redo log, which the server then overwrites.
must_not_wait() {
  local patience=3 room=$((2 << 30))
  matches 'BACKUP STAGE BLOCK_' "$work/backup.log" || (($1 >= patience && $(stat -f -c '%a * %S' "$work") > room))
}

# split_stream turns standard input into numbered files. It stays a few parts ahead of the upload, or up to 1 GiB if it must not wait.
split_stream() {
  local n=0 ahead=4 since
  while true; do
    dd "of=$work/part" bs=$part_bytes count=1 iflag=fullblock status=none || return
    [ -s "$work/part" ] || return 0
    mv "$work/part" "$work/part.$n" || return
    n=$((n + 1)) since=$SECONDS

    while [ -e "$work/part.$((n - ahead))" ]; do
      if ((ahead == 4)) && must_not_wait $((SECONDS - since)); then ahead=128; else sleep 0.05; fi
    done
  done
}

# buffer_stream copies standard input to standard output through the files of split_stream.
buffer_stream() {
  local n=0 splitter
  split_stream <&0 >/dev/null &
  splitter=$!
  while ! has_exited $splitter || [ -e "$work/part.$n" ]; do
    [ -e "$work/part.$n" ] || { sleep 0.02 && continue; }
    cat "$work/part.$n" || { kill $splitter 2>/dev/null; return 1; }
    rm "$work/part.$n"
    n=$((n + 1))
  done
  wait $splitter
}

# stream_backup DATADIR prints the backup. The server tells mariadb-backup where its other files are.
stream_backup() {
  MYSQL_PWD=${login[0]} "$(system mariadb-backup)" --no-defaults --backup --stream=mbstream "--socket=${login[1]}" "--user=$archive_account" --skip-ssl \
    "--datadir=$1" "--target-dir=$work/target" "--tmpdir=$work" --databases-exclude=lost+found </dev/null 2>>"$work/backup.log"
}

# first_error FILE prints the line of a log that explains a failure.
first_error() { awk '{ line = $0 } tolower($0) ~ /error|failed/ && !/log scanned|opying|treaming/ { exit } END { print line }' "$1"; }

# observe FILE COMMAND... copies standard input to a pipe, and saves what the command prints for the same input.
observe() { { tee /dev/fd/3 | "${@:2}" >"$1"; } 3>&1; }

take_backup() {
  local row version page_size lower_case bytes datadir data_files statuses=(0)
  need_tools
  find_login
  row=$(ask_server "SELECT SUBSTRING_INDEX(@@version, '.', 2), @@innodb_page_size, @@lower_case_table_names, @@innodb_data_file_path,
    (SELECT SUM(file_size) FROM information_schema.INNODB_SYS_TABLESPACES), @@datadir")
  IFS=$'\t' read -r version page_size lower_case data_files bytes datadir <<<"$row"
  data_files=$(sed -E 's#[^;]*/##g' <<<"$data_files")                 # the backup has them in its top directory
  bytes=$((bytes + $(du -sb "$datadir" 2>/dev/null | cut -f1 || true))) # files may disappear, and an estimate is enough
  describe "version=$version" "innodb_page_size=$page_size" "lower_case_table_names=$lower_case" "data_files=$data_files" "estimate=$bytes"

  : >"$work/backup.log"
  stream_backup "$datadir" | observe "$work/size" wc -c | "$(system zstd)" -q -T2 | buffer_stream || statuses=("${PIPESTATUS[@]}")
  if has '[1-9][0-9]*' "${statuses[@]}"; then
    tail -n 20 "$work/backup.log" >&2
    [ "${statuses[-1]}" = 0 ] || die "cannot buffer the backup on node $SUP_NODE. Check the free space in supd's directory"
    ! matches 'Was only able to copy log' "$work/backup.log" ||
      die "the server overwrote its redo log before the backup had copied it. Check the repository's speed, or raise innodb_log_file_size"
    die "mariadb-backup has failed: $(first_error "$work/backup.log")"
  fi
  describe "size=$(<"$work/size")"
}

extract_backup() {
  local own
  need_tools
  own=$("$(system mariadb-backup)" --version 2>&1)
  [[ $own = *" ${details[version]}."* ]] ||
    die "MariaDB ${details[version]} wrote the backup, and node $SUP_NODE has another version of mariadb-backup. Install MariaDB ${details[version]} there"

  "$(system zstd)" -dq | "$(system mbstream)" -x -C "$1" || suspect_backup "cannot unpack the backup on node $SUP_NODE. Check the free space, and see the log"
}

# use_copy DIR sets layout to the options that describe a restored data directory. It sets alone to the command of a server for
# that directory, which ignores the member's configuration, and has no network.
use_copy() {
  local copy
  copy=$(for_server "$1")
  layout=("--defaults-file=$copy/backup-my.cnf" "--innodb-data-file-path=${details[data_files]}" "--innodb-undo-directory=$copy")
  alone=("$(system mariadbd)" "${layout[@]}" "--datadir=$copy" "--lower-case-table-names=${details[lower_case_table_names]}" "--tmpdir=$(for_server "$work")"
    --skip-networking --skip-grant-tables --skip-log-bin --skip-slave-start --innodb-log-file-size=32M --innodb-buffer-pool-load-at-startup=0
    --innodb-buffer-pool-dump-at-shutdown=0)
}

# forget_old_set prints the statements that remove what belongs to the archived set: supd's accounts, the identity by which
# replicas recognize their primary, and the position of a former replica. The new set's binary log starts empty.
forget_old_set() {
  local accounts="user IN ('supd_admin', 'supd_tls', '$archive_account') OR user RLIKE '^supd_replication(_[0-9]+)?\$'"
  cat <<SQL
DELETE FROM mysql.global_priv WHERE $accounts;
DELETE FROM mysql.tables_priv WHERE $accounts;
DELETE FROM mysql.proc WHERE db = 'mysql' AND name IN ('supd_backup', 'supd_backup_size');
DELETE FROM mysql.gtid_slave_pos;
DROP TABLE IF EXISTS mysql.supd_database;
SQL
}

prepare_backup() {
  local layout alone
  use_copy "$1"
  rm -f "$1"/*/*.isl # the backup has all tables in the data directory
  if ! "$(system mariadb-backup)" "${layout[@]}" --prepare "--target-dir=$1" </dev/null &>"$work/prepare.log"; then
    tail -n 20 "$work/prepare.log" >&2
    suspect_backup "mariadb-backup cannot prepare it: $(first_error "$work/prepare.log")"
  fi

  forget_old_set | "${alone[@]}" --bootstrap >&2 || suspect_backup "MariaDB cannot open the restored database. See the log"
  printf '%s %s\n' innodb-page-size "${details[innodb_page_size]}" lower-case-table-names "${details[lower_case_table_names]}" \
    innodb-data-file-path "${details[data_files]}" >"$1/$needed_options"
}

# restore_into DIR is the function for seed.
restore_into() {
  restore_backup "$1"
  rm -f "$1"/{xtrabackup,mariadb_backup}_* "$1/backup-my.cnf"
}

has_data() {
  save "$run/restored" <<<"$data"
  if [ -e "$data/.supd-made" ]; then
    (set -e && seed "$data" mysql false) || die "cannot complete the interrupted restore in $data"
  fi
  [[ -e $data/mysql || -e $data/ibdata1 ]]
}

restore_data() { seed "$data" mysql restore_into; }

# check_statements prints a statement for each table whose rows are in the backup, or that the server cannot open.
check_statements() {
  ask_copy --raw <<'SQL'
SELECT CONCAT('CHECK TABLE `', REPLACE(table_schema, '`', '``'), '`.`', REPLACE(table_name, '`', '``'), '`;') FROM information_schema.TABLES
  WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')
    AND (engine IN ('InnoDB', 'Aria', 'MyISAM') OR (engine IS NULL AND table_comment NOT LIKE 'Unknown storage engine%'));
SQL
}

ask_copy() { MYSQL_PWD='' sql "--socket=$private/socket" --skip-ssl --binary-mode -NB "$@"; }

verify_backup() {
  local layout alone bad private
  private=$(for_server "$run/archive-test") # the path of $work can be too long for a socket
  mariadb=$(system mariadb)
  rm -rf "$private"
  mkdir -m 0700 "$private"
  use_copy "$1"
  start_server "${alone[@]}" "--socket=$private/socket" "--pid-file=$private/pid"
  await_server ask_copy -e 'DO 0'

  check_statements >"$work/check.sql" || suspect_backup "cannot list the tables of the restored database. See the log"
  ask_copy <"$work/check.sql" >"$work/results" || suspect_backup "the temporary server has failed while it checked the tables. See the log"
  bad=$(awk -F '\t' 'tolower($3) == "error" || ($3 == "status" && $4 != "OK") { print $1 ": " $4; exit }' "$work/results")
  [ -z "$bad" ] || suspect_backup "the restored database has a damaged table, $bad"
  say "checked $(wc -l <"$work/check.sql") tables"
}
