# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
place_options=(innodb-data-home-dir innodb-log-group-home-dir innodb-undo-directory aria-log-dir-path rocksdb-datadir rocksdb-wal-dir)

# plain_session shields supd's statements from the user's defaults and limits, and needs no privilege. own_session also keeps them
# out of the binary log.
plain_session="SET max_statement_time = 0, sql_mode = '', autocommit = 1, tx_read_only = 0, sql_safe_updates = 0, old_passwords = 0"
plain_session+=', sql_select_limit = ~0, sql_big_selects = 1, max_session_mem_used = ~0 >> 1, tmp_disk_table_size = ~0, group_concat_max_len = 1048576'
plain_session+=', wait_timeout = 86400, idle_transaction_timeout = 0, idle_readonly_transaction_timeout = 0, idle_write_transaction_timeout = 0'
own_session="$plain_session, sql_log_bin = 0, enforce_storage_engine = NULL"

# account_options end the definition of each of supd's accounts. An account's own time limit, unless it is 0, replaces the user's
# in sessions that cannot set variables, such as that of a replica.
account_options='WITH MAX_STATEMENT_TIME 31536000 PASSWORD EXPIRE NEVER'

# server_error matches any error that the server has sent. The client's own errors have numbers from 2000 to 2999 and from
# 5000, and it quotes an error that precedes the TLS handshake in one of them.
server_error='ERROR [134][0-9]{3}|: [134][0-9]{3} - '

# In a set with failover, replication.sh replaces these hooks.
before_create() { :; }
before_server() { :; }      # gets the user's arguments, and may add to overrides, which follow them
run_server() { exec "$@"; } # gets the complete command, and does not return

# In a set with TLS, tls.sh replaces these hooks, and the options for connections to other members.
configure_tls() { :; }    # may add to mariadbd
trust_own_server() { :; } # may add to args, which are those of a client
client_tls=()

# In a set with an archive or a restore, archive-hooks.sh replaces these hooks.
check_restored() { :; }    # runs when data is known, before a database is created
configure_archive() { :; } # may add to mariadbd

# for_server PATH prints the name under which a server can open one of supd's files. The AppArmor profile of recent packages
# denies supd's directories, so the node also mounts them in one that it permits. Every path for a server must come from here.
for_server() {
  local dir permitted path=$1
  for dir in "$run" /opt/supd-program/test "$SUP_TLS_DIR"; do
    permitted=/var/lib/mariadb/.supd/${dir##*/}
    if [[ $1 = "$dir"/* && $permitted -ef $dir ]]; then path=$permitted${1#"$dir"}; fi
  done
  printf '%s\n' "$path"
}

# configure writes the one file that the server reads: defaults, then what the definition mounts, and nothing of the host's.
configure() {
  local path
  {
    # mariadb-upgrade needs the data directory, so it only serves the member's own server. See trust_own_server.
    [ -z "$SUP_TLS_DIR" ] || printf '%s\n' '[mariadb-upgrade]' loose-ssl-verify-server-cert=0
    printf '%s\n' '[client]' user=root '[mysqld]' datadir=/var/lib/mysql pid-file=/run/mysqld/mysqld.pid \
      skip-name-resolve character-set-server=utf8mb4
    [[ -z $PROGRAM_BUFFERS || $PROGRAM_SIDECAR = true ]] || echo "innodb-buffer-pool-size=${PROGRAM_BUFFERS}M"
    path=$(realpath -m /etc/my.cnf)
    if mounted "$path"; then echo '!include /etc/my.cnf'; fi
    if [ -f /etc/mysql/my.cnf ]; then
      echo '!include /etc/mysql/my.cnf'
    elif private /etc/mysql && [ -f /etc/mysql/mariadb.cnf ]; then # the image's my.cnf is a link to this file
      mkdir -p /etc/mysql/conf.d /etc/mysql/mariadb.conf.d
      echo '!include /etc/mysql/mariadb.cnf'
    fi
    for path in /etc/mysql/*conf.d; do echo "!includedir $path"; done
  } >"$run/my.cnf.$$"
  mv "$run/my.cnf.$$" "$run/my.cnf"
  # AppArmor permits this copy even if a volume at /var/lib/mariadb leaves no room for the mounts of for_server.
  if private /etc/mysql && [ -w /etc/mysql ]; then cp "$run/my.cnf" /etc/mysql/.supd.$$ && mv /etc/mysql/.supd.$$ /etc/mysql/.supd.cnf; fi
}

# options ARG... sets mariadbd to the server's command line.
options() {
  local file=$run/my.cnf
  program=$(system mariadbd)
  configure
  if cmp -s "$file" /etc/mysql/.supd.cnf; then file=/etc/mysql/.supd.cnf; fi
  has '--defaults-file=.*|--no-defaults' "$1" || set -- "--defaults-file=$(for_server "$file")" "$@"
  mariadbd=("$program" "$@" --ignore-db-dirs=lost+found)
}

# read_settings asks the server which values its files and arguments give the options.
read_settings() {
  settings=$("${mariadbd[@]}" --verbose --help "--log-bin-index=${TMPDIR:-/tmp}/supd-index") || die "MariaDB refuses the arguments or the configuration: see the lines above"
}

# setting NAME prints the value of an option, if it has one.
setting() { sed -n "/(No default value)\$/d; s/^$1  *//p" <<<"$settings"; }

# remote_tables DATADIR prints LINK, a tab and PATH for each file that DATA DIRECTORY or INDEX DIRECTORY has placed elsewhere.
remote_tables() {
  local link
  for link in "$1"/*/*.isl; do printf '%s\t%s\n' "$link" "$(<"$link")"; done
  for link in "$1"/*/*.M[YA][DI]; do [ ! -L "$link" ] || printf '%s\t%s\n' "$link" "$(realpath -m -- "$link")"; done
}

# check_tables DATADIR exits if a table's file is in the directories of a previous start. If the file is lost, the server
# can still serve its other tables.
check_tables() {
  local tables path lifetime below kept_at stray=()
  tables=$(remote_tables "$1")
  while IFS=$'\t' read -r _ path; do
    [ -n "$path" ] || continue
    classify_file "$path"
    protect "$path"
    [[ ! -e $path && $lifetime != volume ]] || continue

    find_kept
    if [ -n "$kept_at" ]; then stray=("$path" "$kept_at"); else warn "the table file $path was outside the volume, and is missing. Restore or drop the table"; fi
  done <<<"$tables"

  [ ${#stray[@]} = 0 ] || kept_at=${stray[1]} refuse_until_rescued table "${stray[0]}"
}

# check_data checks the data directory, and the files that options or symbolic links place outside it.
check_data() {
  local data key path files home
  [ -n "$settings" ] || read_settings
  data=$(setting datadir) data=${data%/}
  durable data "$data" datadir
  record_data "$data"
  for key in "${place_options[@]}" log-bin; do
    path=$(setting "$key")
    [[ $path = /* ]] || path=$data/$path
    # Only a new database in a new set is refused for these logs.
    if has 'log-bin|aria-log-dir-path' "$key" && [[ -e $data/mysql || $PROGRAM_INIT != as-image ]]; then
      dispensable "$key files" "$path" "$key"
    else
      durable "$key files" "$path" "$key"
    fi
  done
  home=$(setting innodb-data-home-dir)
  IFS=';' read -ra files <<<"$(setting innodb-data-file-path)"
  for path in "${files[@]%%:*}"; do
    [[ -n $home || $path != /* ]] || durable "system tablespace" "$path" innodb-data-file-path
  done
  for path in "$data"/*; do
    if [[ -L $path && ( -d $path || ${path##*/} = ib* ) ]]; then durable data "$path" "the link $path"; fi
  done
  check_tables "$data"
}

# server_version PROGRAM prints the version of a server, without the program's path, which may contain other numbers.
server_version() { "$1" --no-defaults --version | sed 's/.* Ver //'; }

# check_files exits if a later series has written the data directory. MariaDB would start, and hide rows and privileges.
check_files() {
  local data version
  [ -n "$settings" ] || read_settings
  data=$(setting datadir) data=${data%/}
  [ -e "$data/mysql" ] || return 0

  version=$(server_version "${mariadbd[0]}")
  check_series mysql MariaDB "$version" "$data" "$data"/*_upgrade_info
}

# add_settings appends the set's settings to mariadbd. The function setting then includes them.
add_settings() {
  local chosen
  [ -n "$settings" ] || read_settings
  choose_settings mariadb "$(setting datadir)" "$(setting socket)" "${mariadbd[@]}"
  mariadbd+=("${chosen[@]}")
  [ ${#chosen[@]} = 0 ] || read_settings
}

configure_server() {
  from_file MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD REPLICATION_PASSWORD
  load_settings mariadb mysql
}

server() {
  local overrides=()
  if has '--version|-V|--help|-\?|--print-defaults|--bootstrap' "$@"; then
    options "$@"
    exec "${mariadbd[@]}"
  fi

  before_server "$@"
  options "$@" "${overrides[@]}"
  check_files
  guard check_data
  add_settings
  configure_archive
  configure_tls
  if shared; then mariadbd+=("--bind-address=$PROGRAM_LISTEN"); fi
  run_server "${mariadbd[@]}"
}

client() {
  program=$(system "$1")
  [ -e "$run/my.cnf" ] || configure
  redirect localhost "${@:2}"
  trust_own_server
  exec "$program" "${args[@]}"
}

sql() { MARIADB_HOST='' MYSQL_HOST='' "$mariadb" --no-defaults --protocol=socket --user=root --default-character-set=utf8mb4 "$@"; }

# text and name quote a string and an identifier of SQL.
text() { local s=${1//\\/\\\\}; echo "'${s//\'/\'\'}'"; }
name() { echo "\`${1//\`/\`\`}\`"; }

# identified PASSWORD HASH prints how an account logs in.
identified() { if [ -n "$2" ]; then echo "IDENTIFIED BY PASSWORD $(text "$2")"; else echo "IDENTIFIED BY $(text "$1")"; fi; }

accounts() {
  local root user
  user=$(text "$MYSQL_USER")@$(text "${MARIADB_USER_HOST:-%}")
  root=$(identified "$MYSQL_ROOT_PASSWORD" "$MYSQL_ROOT_PASSWORD_HASH")
  echo "$own_session;"
  echo "DELETE FROM mysql.global_priv WHERE user = '' OR user = 'root' AND host != 'localhost'; FLUSH PRIVILEGES;"
  echo "CREATE USER healthcheck@localhost PASSWORD EXPIRE NEVER;"
  if [ -z "$MYSQL_ROOT_PASSWORD$MYSQL_ROOT_PASSWORD_HASH$MYSQL_ALLOW_EMPTY_PASSWORD$MYSQL_ALLOW_EMPTY_ROOT_PASSWORD" ]; then
    say "MYSQL_ROOT_PASSWORD is not set, so root cannot log in from the network; use: supctl exec -it $SUP_MEMBER -- mysql"
  elif [ "$MYSQL_ROOT_HOST" != localhost ]; then
    echo "GRANT ALL ON *.* TO root@$(text "${MYSQL_ROOT_HOST:-%}") $root WITH GRANT OPTION;"
  fi
  [ -z "$MYSQL_DATABASE" ] || echo "CREATE DATABASE IF NOT EXISTS $(name "$MYSQL_DATABASE");"
  if [[ -n $MYSQL_USER && -n $MYSQL_PASSWORD$MYSQL_PASSWORD_HASH ]]; then
    echo "CREATE USER $user $(identified "$MYSQL_PASSWORD" "$MYSQL_PASSWORD_HASH");"
    [ -z "$MYSQL_DATABASE" ] || echo "GRANT ALL ON $(name "${MYSQL_DATABASE//_/\\_}").* TO $user;"
  elif [ -n "$MYSQL_USER" ]; then
    say "MYSQL_USER is set without MYSQL_PASSWORD: the user is not made"
  fi
  if [ -n "$MARIADB_REPLICATION_USER" ]; then
    echo "GRANT REPLICATION SLAVE ON *.* TO $(text "$MARIADB_REPLICATION_USER")@'%'
      $(identified "$MARIADB_REPLICATION_PASSWORD" "$MARIADB_REPLICATION_PASSWORD_HASH");"
  fi
  echo "ALTER USER root@localhost $(identified "$MYSQL_ROOT_PASSWORD");"
}

# init_helpers defines the images' names for init scripts, which may overwrite any variable or function of this file.
# shellcheck disable=SC2119,SC2120,SC2317 # the init scripts call these functions
init_helpers() {
  declare -g init_client=$mariadb DATADIR=$data SOCKET=$MYSQL_UNIX_PORT mysql=(docker_process_sql)
  docker_exec_client() {
    MARIADB_HOST='' MYSQL_HOST='' "$init_client" --no-defaults --protocol=socket --user=root --default-character-set=utf8mb4 ${MYSQL_DATABASE:+"--database=$MYSQL_DATABASE"} "$@"
  }
  docker_process_sql() {
    if [ "${1:-}" = --dont-use-mysql-root-password ]; then MYSQL_PWD='' docker_exec_client "${@:2}"; else docker_exec_client "$@"; fi
  }
  init_sql_file() { docker_process_sql <"$1"; }
  docker_sql_escape_string_literal() { local s=${1//\\/\\\\}; echo "${s//\'/\'\'}"; }
  mysql_log() { echo "[$1] ${*:2}"; }
  mysql_note() { mysql_log Note "$@"; }
  mysql_warn() { mysql_log Warn "$@" >&2; }
  mysql_error() { mysql_log ERROR "$@" >&2; exit 1; }
}

# stage DIR sets staged to where a new database keeps the files of a directory until seed moves them there.
stage() {
  staged=$1
  [[ $staged = /* ]] || staged=$data/$staged
  staged=$(realpath -m -- "$staged")
  if [ "$staged" = "$(realpath -m -- "$data")" ]; then staged=.; return; fi
  [[ " ${others[*]} " = *" $staged "* ]] || others+=("$staged")
  staged+=/.supd-new
}

# plan_files sets shape to the options that shape or place the files of a new database, and others to their directories besides datadir.
plan_files() {
  local key path staged files home
  shape=() others=()
  for key in innodb-page-size innodb-undo-tablespaces aria-block-size lower-case-table-names; do shape+=("--$key=$(setting $key)"); done
  for key in "${place_options[@]}"; do
    path=$(setting "$key")
    [ -n "$path" ] || continue
    stage "$path"
    shape+=("--loose-$key=$staged")
  done
  home=$(setting innodb-data-home-dir)
  IFS=';' read -ra files <<<"$(setting innodb-data-file-path)"
  for key in "${!files[@]}"; do
    [[ -z $home && ${files[key]} = /* ]] || continue
    stage "${files[key]%/*}"
    files[key]=$staged/${files[key]##*/} shape+=(--innodb-data-home-dir=)
  done
  shape+=("--innodb-data-file-path=$(IFS=';' && echo "${files[*]}")")
}

# first_log prints the option for the binary log of the first start. As in the image, replicas get the init files from
# that log. Only a log directly in datadir can move up with the new database.
first_log() {
  local log
  log=$(setting log-bin) log=${log#"$data"/} log=${log#./}
  if [[ $PROGRAM_INIT != as-image || $log = */* ]]; then
    echo --skip-log-bin
  elif [[ $(setting log-bin) = /* ]]; then
    echo "--log-bin=$log"
  fi
}

create() {
  local pid file place log answer deadline=$((SECONDS + 600))
  before_create
  log=$(first_log)
  local alone=("--datadir=$1" "${shape[@]}" ${log:+"$log"} --loose-rpl-semi-sync-master-enabled=OFF --skip-slave-start --loose-wsrep-on=OFF --default-time-zone=SYSTEM)
  alone+=(--default-password-lifetime=0) # until accounts has set root's password, it would count as expired
  local -x MYSQL_PWD=
  [ ! -e "$data/ibdata1" ] || die "$data holds tables but no database mysql: restore it, or use a new volume"
  [ "$MYSQL_USER" != root ] || die "MYSQL_USER names a user beside root: take it out, and set MYSQL_ROOT_PASSWORD"
  for place in "${others[@]}"; do
    for file in "$place"/{ibdata,ib_logfile,undo0,aria_log}*; do die "cannot create a database, because $file belongs to another one. Restore that database's datadir, or use a new volume"; done
  done
  for file in "$init_dir"/*.tar.{gz,xz,zst}; do
    [[ ${PROGRAM_IMAGE##*/} != mariadb* ]] || die "cannot restore the backup $file. Restore it in an init step, or mount an SQL dump instead"
  done
  [[ -z $MARIADB_REPLICATION_USER || -n $MARIADB_REPLICATION_PASSWORD$MARIADB_REPLICATION_PASSWORD_HASH ]] ||
    die "MARIADB_REPLICATION_USER requires MARIADB_REPLICATION_PASSWORD"
  mariadb=$(system mariadb)
  # Only what shapes the files is passed on: the script splits arguments at spaces, and wants root for a user.
  mariadb-install-db --no-defaults "--datadir=$1" --skip-test-db --skip-name-resolve --auth-root-authentication-method=normal "${shape[@]}"
  add_settings
  "${mariadbd[@]}" "${alone[@]}" --skip-networking "--socket=$MYSQL_UNIX_PORT" &
  pid=$!
  # shellcheck disable=SC2064 # the variable is local
  trap "kill $pid; wait" EXIT
  until answer=$(sql -e 'SELECT 1' 2>&1); do
    [[ ! $answer =~ $server_error ]] || die "the server of the new database refuses root's login: $answer"
    if ! kill -0 $pid || ((SECONDS >= deadline)); then die "the server did not start on the new database: see the lines above"; fi
    sleep 0.2
  done
  rm -f "$run/settings.json" # this start has succeeded
  if [[ -z $MYSQL_INITDB_SKIP_TZINFO && -d /usr/share/zoneinfo ]]; then mariadb-tzinfo-to-sql /usr/share/zoneinfo | sql "--init-command=$own_session" mysql; fi
  accounts | sql --binary-mode --loose-skip-print-query-on-error
  MYSQL_PWD=$MYSQL_ROOT_PASSWORD
  init_files
  [ -z "$MYSQL_ROOT_PASSWORD_HASH" ] || sql <<<"SET sql_log_bin = 0; ALTER USER root@localhost $(identified '' "$MYSQL_ROOT_PASSWORD_HASH");"
  trap - EXIT
  kill $pid
  wait $pid
}

entrypoint() {
  local key new old shape others
  enter 'mariadbd|mysqld' "$@"
  ! has '--version|-V|--help|-\?|--print-defaults' "${args[@]}" || server "${args[@]:1}"
  for key in ROOT_PASSWORD ROOT_PASSWORD_HASH ROOT_HOST DATABASE USER PASSWORD PASSWORD_HASH \
    ALLOW_EMPTY_PASSWORD ALLOW_EMPTY_ROOT_PASSWORD RANDOM_ROOT_PASSWORD INITDB_SKIP_TZINFO; do
    new=MARIADB_$key old=MYSQL_$key
    from_file $new $old
    [ -z "${!new}${!old}" ] || export "$old=${!new:-${!old}}" "$new=${!new:-${!old}}"
  done
  from_file MARIADB_USER_HOST MARIADB_REPLICATION_{USER,PASSWORD,PASSWORD_HASH}
  [ -z "$MYSQL_RANDOM_ROOT_PASSWORD" ] || unset MYSQL_ALLOW_EMPTY_PASSWORD MYSQL_ALLOW_EMPTY_ROOT_PASSWORD
  options "${args[@]:1}"
  read_settings
  data=$(setting datadir)
  data=${data%/}
  check_restored
  [[ -e $data/mysql && ! -e $data/.supd-made ]] || plan_files
  leave_root mysql "$data" "${others[@]}" /run/mysqld -- "$0" "$@"
  writable "$data"
  [ ! -e "$data/mysql.ibd" ] || die "MySQL 8 or later wrote $data, which MariaDB cannot read: apply a Program that runs MySQL"
  [ -e "$data/mysql" ] || guard check_data
  seed "$data" mysql create "${others[@]}"
  server "${args[@]:1}"
}

# healthcheck answers the probes that manifests of the image mariadb have. It tries each account that the data may have.
healthcheck() {
  local test login answer datadir=/var/lib/mysql logins=() query='SELECT NOT @@skip_networking' needs_login=
  local status='AND EXISTS (SELECT 1 FROM information_schema.GLOBAL_STATUS WHERE variable_name ='
  for test; do
    case $test in
    --connect | --su-mysql | --su=* | --no-defaults | --no-connect | --mariadbupgrade) ;; # the Program never upgrades in the background
    --datadir=*) datadir=${test#*=} ;;
    --defaults-file=* | --defaults-extra-file=*) logins+=("--defaults-file=${test#*=}") ;;
    --innodb_initialized) query+=" AND EXISTS (SELECT 1 FROM information_schema.ENGINES WHERE engine = 'InnoDB' AND support IN ('YES', 'DEFAULT'))" ;;
    --innodb_buffer_pool_loaded) needs_login=$test query+=" $status 'INNODB_BUFFER_POOL_LOAD_STATUS' AND variable_value LIKE '%load completed%')" ;;
    --galera_online) needs_login=$test query+=" $status 'WSREP_LOCAL_STATE' AND variable_value = '4')" ;;
    --galera_ready) needs_login=$test query+=" $status 'WSREP_READY' AND variable_value = 'ON')" ;;
    *) die "healthcheck.sh does not support $test. Use --connect and --innodb_initialized, or a query" ;;
    esac
  done
  mariadb=$(system mariadb)
  [ ! -r "$datadir/.my-healthcheck.cnf" ] || logins+=("--defaults-file=$datadir/.my-healthcheck.cnf") # the image wrote this data
  for login in "${logins[@]}" '' root; do
    case $login in
    '') answer=$(MYSQL_PWD='' sql --user=healthcheck -NBe "$query" 2>&1) ;;
    root) answer=$(MYSQL_PWD=${MARIADB_ROOT_PASSWORD:-$MYSQL_ROOT_PASSWORD} sql -NBe "$query" 2>&1) ;;
    *) answer=$(MARIADB_HOST='' MYSQL_HOST='' "$mariadb" "$login" --protocol=socket "--socket=$MYSQL_UNIX_PORT" -NBe "$query" 2>&1) ;;
    esac || continue
    [ "${answer##*$'\n'}" = 1 ]
    return
  done
  # A server that denies access has started InnoDB. Only the temporary server of a first start does not listen on TCP.
  [[ $answer = *'(28000)'* && -z $needs_login ]] || die "healthcheck.sh failed: $answer"
  [ ! -e "$run/server" ] || started
}

# shellcheck source=/dev/null
[ ! -e "$bin/tls.sh" ] || . "$bin/tls.sh"
# shellcheck source=/dev/null
[ ! -e "$bin/archive-hooks.sh" ] || . "$bin/archive-hooks.sh"
