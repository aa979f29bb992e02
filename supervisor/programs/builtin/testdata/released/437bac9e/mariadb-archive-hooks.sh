# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with mariadb.sh and mariadb-archive.sh
# What MariaDB's start does in a set with an archive or a restore. Only the start knows the server's arguments.

# archive_account can only take backups. Each start gives it a new password, so backups do not depend on any user's password.
archive_account=supd_archive

# needed_options is a file in a restored data directory, until the first start. Each line has an option and its value.
needed_options=.supd-needed-options

# misplaced_option prints an option that puts some of the database's files outside the data directory.
misplaced_option() {
  local key path
  for key in "${place_options[@]}"; do
    path=$(setting "$key")
    [[ $path = /* ]] || path=$data/$path
    [[ $key = rocksdb-* || $(realpath -m -- "$path") = "$(realpath -m -- "$data")" ]] || { echo "$key" && return; }
  done
}

# check_restored exits unless the server would open the restored database, with the options that have shaped its files.
check_restored() {
  local restored key value
  [ -e "$run/restored" ] || return 0
  restored=$(<"$run/restored")
  [ -e "$restored/$needed_options" ] || return 0

  [ "$restored" -ef "$data" ] || refuse "the backup was restored into $restored, but datadir is $data. Set datadir in a mounted configuration file."
  key=$(misplaced_option)
  [ -z "$key" ] || refuse "a restore puts all of the database's files into datadir. Remove the option $key."
  while read -r key value; do
    [ "$(setting "$key")" = "$value" ] || refuse "the restored database needs the option $key=$value. Add it to the definition."
  done <"$data/$needed_options"
  rm "$data/$needed_options"
}

# archive_statements PASSWORD prints the statements of the configured init-file, followed by those for the archive. The table
# supd_archive identifies the database. All members of a set have the same supd_database, but a restore replaces that table.
archive_statements() {
  local file
  file=$(setting init-file)
  if [ -n "$file" ]; then
    [[ $file = /* ]] || file=$(setting datadir)/$file
    cat "$file"
    echo
  fi

  [ "$(setting wsrep-on)" != TRUE ] || echo 'SET wsrep_on = OFF;'
  cat <<SQL
$own_session;
CREATE TABLE IF NOT EXISTS mysql.supd_database (id CHAR(36) PRIMARY KEY) ENGINE = InnoDB SELECT CAST(UUID() AS CHAR(36)) id;
CREATE TABLE IF NOT EXISTS mysql.supd_archive (id CHAR(36) PRIMARY KEY) ENGINE = InnoDB SELECT id FROM mysql.supd_database;
CREATE OR REPLACE USER $archive_account@localhost IDENTIFIED BY '$1' $account_options;
GRANT RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR, CONNECTION ADMIN ON *.* TO $archive_account@localhost;
GRANT SELECT ON mysql.supd_archive TO $archive_account@localhost;
SQL
}

configure_archive() {
  local password statements
  [ -n "$PROGRAM_ARCHIVE_LOCATION" ] || return 0
  read_settings
  password=Aa-Zz-$(od -An -N24 -tx1 /dev/urandom | tr -d ' \n') # the prefix satisfies password validation plugins
  statements=$(set -e && archive_statements "$password")

  save "$run/archive.sql" <<<"$statements"
  printf '%s\n' "$password" "$(setting socket)" | save "$run/archive-login"
  mariadbd+=("--init-file=$(for_server "$run/archive.sql")")
}
