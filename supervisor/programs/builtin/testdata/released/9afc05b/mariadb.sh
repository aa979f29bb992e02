# configure writes the one file that the server reads: defaults, then what the definition mounts, and nothing of the host's.
configure() {
  local path
  {
    printf '%s\n' '[client]' user=root '[mysqld]' datadir=/var/lib/mysql pid-file=/run/mysqld/mysqld.pid \
      skip-name-resolve character-set-server=utf8mb4
    if mountpoint -q /etc/my.cnf; then echo '!include /etc/my.cnf'; fi
    if [ -f /etc/mysql/my.cnf ]; then echo '!include /etc/mysql/my.cnf'; fi
    for path in /etc/mysql/*conf.d; do echo "!includedir $path"; done
  } >"$run/my.cnf.$$"
  mv "$run/my.cnf.$$" "$run/my.cnf"
}

# options ARG... sets mariadbd to the server's command line.
options() {
  program=$(system mariadbd)
  configure
  has '--defaults-file=.*|--no-defaults' "$1" || set -- "--defaults-file=$run/my.cnf" "$@"
  mariadbd=("$program" "$@")
}

server() {
  options "$@"
  if shared; then mariadbd+=("--bind-address=$PROGRAM_LISTEN"); fi
  exec "${mariadbd[@]}"
}

client() {
  program=$(system "$1")
  [ -e "$run/my.cnf" ] || configure
  redirect localhost "${@:2}"
  exec "$program" "${args[@]}"
}

sql() { MYSQL_HOST= "$mariadb" --no-defaults --protocol=socket --user=root --default-character-set=utf8mb4 "$@"; }

# text and name quote a string and an identifier of SQL.
text() { local s=${1//\\/\\\\}; echo "'${s//\'/\'\'}'"; }
name() { echo "\`${1//\`/\`\`}\`"; }

# identified PASSWORD HASH prints how an account logs in.
identified() { if [ -n "$2" ]; then echo "IDENTIFIED BY PASSWORD $(text "$2")"; else echo "IDENTIFIED BY $(text "$1")"; fi; }

accounts() {
  local root
  root=$(identified "$MYSQL_ROOT_PASSWORD" "$MYSQL_ROOT_PASSWORD_HASH")
  echo "SET sql_log_bin = 0, sql_mode = '';"
  echo "DELETE FROM mysql.global_priv WHERE user = '' OR user = 'root' AND host != 'localhost'; FLUSH PRIVILEGES;"
  echo "CREATE USER healthcheck@localhost;"
  if [ -z "$MYSQL_ROOT_PASSWORD$MYSQL_ROOT_PASSWORD_HASH$MYSQL_ALLOW_EMPTY_PASSWORD$MYSQL_ALLOW_EMPTY_ROOT_PASSWORD" ]; then
    say "MYSQL_ROOT_PASSWORD is not set, so root cannot log in from the network; use: supctl exec -it $SUP_MEMBER -- mysql"
  elif [ "$MYSQL_ROOT_HOST" != localhost ]; then
    echo "GRANT ALL ON *.* TO root@$(text "${MYSQL_ROOT_HOST:-%}") $root WITH GRANT OPTION;"
  fi
  [ -z "$MYSQL_DATABASE" ] || echo "CREATE DATABASE IF NOT EXISTS $(name "$MYSQL_DATABASE");"
  if [[ -n $MYSQL_USER && -n $MYSQL_PASSWORD$MYSQL_PASSWORD_HASH ]]; then
    echo "CREATE USER $(text "$MYSQL_USER")@'%' $(identified "$MYSQL_PASSWORD" "$MYSQL_PASSWORD_HASH");"
    [ -z "$MYSQL_DATABASE" ] || echo "GRANT ALL ON $(name "${MYSQL_DATABASE//_/\\_}").* TO $(text "$MYSQL_USER")@'%';"
  elif [ -n "$MYSQL_USER" ]; then
    say "MYSQL_USER is set without MYSQL_PASSWORD: the user is not made"
  fi
  echo "ALTER USER root@localhost $(identified "$MYSQL_ROOT_PASSWORD");"
}

create() {
  local pid deadline=$((SECONDS + 600))
  local alone=("--datadir=$1" --skip-log-bin --skip-slave-start --loose-wsrep-on=OFF --default-time-zone=SYSTEM)
  local -x MYSQL_PWD=
  [ ! -e "$data/ibdata1" ] || die "$data holds tables but no database mysql: restore it, or use a new volume"
  [ "$MYSQL_USER" != root ] || die "MYSQL_USER names a user beside root: take it out, and set MYSQL_ROOT_PASSWORD"
  mariadb=$(system mariadb)
  # Only what shapes the files is passed on: the script splits arguments at spaces, and wants root for a user.
  mariadb-install-db --no-defaults "--datadir=$1" --skip-test-db --skip-name-resolve --auth-root-authentication-method=normal \
    "--innodb-page-size=$(setting innodb-page-size)" "--innodb-data-file-path=$(setting innodb-data-file-path)" \
    "--lower-case-table-names=$(setting lower-case-table-names)"
  "${mariadbd[@]}" "${alone[@]}" --skip-networking "--socket=$MYSQL_UNIX_PORT" &
  pid=$!
  trap "kill $pid; wait" EXIT
  until sql -e 'SELECT 1' &>/dev/null; do
    kill -0 $pid && ((SECONDS < deadline)) || die "the server did not start on the new database: see the lines above"
    sleep 0.2
  done
  if [[ -z $MYSQL_INITDB_SKIP_TZINFO && -d /usr/share/zoneinfo ]]; then mariadb-tzinfo-to-sql /usr/share/zoneinfo | sql mysql; fi
  accounts | sql --binary-mode --loose-skip-print-query-on-error
  MYSQL_PWD=$MYSQL_ROOT_PASSWORD
  init_files sql ${MYSQL_DATABASE:+"--database=$MYSQL_DATABASE"}
  [ -z "$MYSQL_ROOT_PASSWORD_HASH" ] || sql <<<"ALTER USER root@localhost $(identified '' "$MYSQL_ROOT_PASSWORD_HASH");"
  trap - EXIT
  kill $pid
  wait $pid
}

# setting NAME prints the value that the server's files and arguments give an option.
setting() { sed -n "s/^$1  *//p" <<<"$settings"; }

entrypoint() {
  local key new old
  enter 'mariadbd|mysqld' "$@"
  for key in ROOT_PASSWORD ROOT_PASSWORD_HASH ROOT_HOST DATABASE USER PASSWORD PASSWORD_HASH \
    ALLOW_EMPTY_PASSWORD ALLOW_EMPTY_ROOT_PASSWORD INITDB_SKIP_TZINFO; do
    new=MARIADB_$key old=MYSQL_$key
    from_file $new $old
    [ -z "${!new}${!old}" ] || export "$old=${!new:-${!old}}" "$new=${!new:-${!old}}"
  done
  options "${args[@]:1}"
  settings=$("${mariadbd[@]}" --verbose --help "--log-bin-index=$run/index") || die "MariaDB refuses the arguments or the configuration: see the lines above"
  data=$(setting datadir)
  data=${data%/}
  leave_root mysql "$data" /run/mysqld -- "$0" "$@"
  writable "$data"
  [ ! -e "$data/mysql.ibd" ] || die "MySQL 8 or later wrote $data, which MariaDB cannot read: apply a Program that runs MySQL"
  seed "$data" mysql create
  server "${args[@]:1}"
}

# healthcheck answers the probes that manifests of the image mariadb have.
healthcheck() {
  local test query='SELECT NOT @@skip_networking'
  for test; do
    case $test in
    --connect | --su-mysql | --su=* | --no-defaults) ;;
    --innodb_initialized) query+=" AND EXISTS (SELECT 1 FROM information_schema.ENGINES WHERE engine = 'InnoDB' AND support IN ('YES', 'DEFAULT'))" ;;
    *) die "healthcheck.sh has no $test here: use --connect and --innodb_initialized, or a query" ;;
    esac
  done
  mariadb=$(system mariadb)
  [ "$(MYSQL_PWD= sql --user=healthcheck -NBe "$query")" = 1 ]
}
