# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
sockets=/run/postgresql
# unfinished is a file in PGDATA until the init files have run. It holds the database's ID, and the entries that were there before.
unfinished=supd-first-start
# converting is a directory in PGDATA during a major upgrade.
converting=supd-upgrade

# In a set with failover, replication.sh replaces these hooks.
before_create() { :; } # may add to initdb_defaults, which precede the user's arguments
before_server() { drop_member_slots; } # gets the user's arguments, and may add to overrides, which follow them

# In a set with TLS, tls.sh replaces this hook, which is like before_server, and sets the options for connections to the primary.
configure_tls() { drop_tls_rules; }
primary_tls=''

# tls_mark ends the rules that tls.sh adds to pg_hba.conf. Copies and backups of the database contain them too.
tls_mark='# added by supd while the set requires TLS'

print_own_rules() { mark=$tls_mark awk '!index($0, ENVIRON["mark"])' "$1"; }

# replace_rules FUNCTION replaces pg_hba.conf with what the function prints for it.
replace_rules() {
  local file=$PGDATA/pg_hba.conf
  "$1" "$file" >"$run/rules"
  ! cmp -s "$run/rules" "$file" || return 0

  install -m 0600 "$run/rules" "$file.supd-new"
  sync -d "$file.supd-new"
  mv "$file.supd-new" "$file"
  sync -d "$PGDATA"
}

drop_tls_rules() {
  if [ -w "$PGDATA/pg_hba.conf" ] && matches -F "$tls_mark" "$PGDATA/pg_hba.conf"; then replace_rules print_own_rules; fi
}

# control FIELD prints a field of the control file. Assign the output to a variable, so that a failure is not ignored.
control() { LC_ALL=C "$dir/pg_controldata" "$PGDATA" | sed -n "s/^$1: *//p" | grep . || die "cannot read \"$1\" from the control file in $PGDATA"; }

# server_of DATA prints the ID of the process that runs on a data directory, and fails if there is none.
server_of() {
  local pid
  [ -s "$1/postmaster.pid" ] && read -r pid <"$1/postmaster.pid" && [ "/proc/${pid#-}/cwd" -ef "$1" ] && echo "${pid#-}"
}

# forget_client_variables removes the variables of libpq, which are for the user's own clients. It repeats hideClientVariables of supd-db.
forget_client_variables() {
  local name kept='PGDATA|PGSSLCERT|PGSSLKEY|.*_.*'
  if [[ ${PGSSLMODE-} = verify-* && ${PGSSLROOTCERT-} = /* ]]; then kept+='|PGSSL(MODE|ROOTCERT|CRL|CRLDIR)'; fi
  for name in "${!PG@}"; do has "$kept" "$name" || unset "$name"; done
}

# override_defaults VERSION makes supd's clients ignore the user's variables and defaults. It repeats baseSettings of supd-db.
override_defaults() {
  local version=${1%.*}
  forget_client_variables
  export PGOPTIONS='-c statement_timeout=0 -c lock_timeout=0 -c search_path=pg_catalog -c role=none -c default_transaction_isolation=read\ committed'
  ((version < 10)) || PGOPTIONS+=' -c idle_in_transaction_session_timeout=0'
  ((version < 11)) || PGOPTIONS+=' -c jit=off'
  ((version < 14)) || PGOPTIONS+=' -c idle_session_timeout=0'
  ((version < 17)) || PGOPTIONS+=' -c transaction_timeout=0'
}

# sql ARG... runs psql for supd.
sql() { LC_ALL=C PGAPPNAME=supd "$dir/psql" -XAtqw -v ON_ERROR_STOP=1 "$@"; }

# use_server DATA [SECONDS] makes the clients log in to the server of a data directory, with a time limit for each statement.
# Whatever the reason for a refusal, it tries supd's own role and template1. Only a superuser may set lc_messages.
use_server() {
  local lock login error first_error=''
  mapfile -t lock <"$1/postmaster.pid" && [ -n "${lock[4]}" ] || return 1
  override_defaults "$(<"$1/PG_VERSION")"
  PGOPTIONS+=" -c statement_timeout=${2:-0}s -c default_transaction_read_only=off -c lc_messages=C"
  export PGHOST=${lock[4]} PGPORT=${lock[3]} PGPASSWORD=$POSTGRES_PASSWORD PGCONNECT_TIMEOUT=${2:-30}

  for login in {postgres,template1}/{"${POSTGRES_USER:-postgres}",supd_local}; do
    export PGDATABASE=${login%%/*} PGUSER=${login#*/}
    error=$(sql -c '' 2>&1) && return
    first_error=${first_error:-$error}
    [[ ${lock[7]} =~ ^(ready|standby) && $error != *'timeout expired'* ]] || break
  done
  echo "$first_error" >&2
  return 1
}

# query ARG... runs psql on the server of PGDATA.
query() (use_server "$PGDATA" && sql "$@")

# member_slots is the prefix of the replication slots that a set with failover has for its members.
member_slots=supd_member_

# remove_slot DIR removes a replication slot of a stopped server. The server itself would finish removing a renamed one.
remove_slot() {
  mv -T "$1" "${1%.tmp}.dropped.tmp"
  sync -d "${1%/*}"
  rm -r "${1%.tmp}.dropped.tmp"
}

# drop_member_slots cleans up a database that comes from a set with failover. The slots would keep all WAL from now on.
drop_member_slots() {
  local slot
  ! server_of "$PGDATA" >/dev/null || return 0
  for slot in "$PGDATA/pg_replslot/$member_slots"*; do remove_slot "$slot"; done
}

# find_data BASE points PGDATA at the database that is in another of the image's layouts, if PGDATA is a default and has none.
find_data() {
  local file found=()
  [[ $PGDATA = "$1"/data || $PGDATA = "$1"/*/docker ]] && [[ ! -e $PGDATA/PG_VERSION && ! -e $PGDATA/.supd-made ]] || return 0
  for file in "$1"/{data,*/docker}/PG_VERSION; do [ ! -s "$file" ] || found+=("${file%/*}"); done
  [ ${#found[@]} -le 1 ] || die "found several databases (${found[*]}). Set PGDATA to the one to use"
  PGDATA=${found[0]:-$PGDATA}
}
find_data /var/lib/postgresql
[ ! -d "$run/locale" ] || export LOCPATH=$run/locale

# dump_needs_locale succeeds if an init file names the image's locale, as the dumps of its databases do.
dump_needs_locale() {
  local file reader
  for file in "$init_dir"/*; do
    case $file in *.gz) reader='gzip -dc' ;; *.xz) reader='xz -dc' ;; *.zst) reader='zstd -dc' ;; *) reader='cat' ;; esac
    [ ! -f "$file" ] || ! grep -qaiE 'en_US\.utf-?8' < <($reader "$file") || return 0
  done
  return 1
}

# supply_locale ARG... compiles the image's locale if the node lacks it and the database may need it. LOCPATH hides the
# node's archive of locales, so those are compiled too.
supply_locale() {
  local name new=$run/locale.$$
  [ ! -d "$run/locale" ] && ! LC_ALL=C locale -a | grep -ix en_US.utf8 >/dev/null || return 0
  if [[ "$LANG $LC_ALL $LC_COLLATE $POSTGRES_INITDB_ARGS $*" != *en_US* ]] && ! grep -qs '^[^#]*en_US' "$PGDATA/postgresql.conf" &&
    ! grep -qsa en_US "$PGDATA/global/1262"; then # the catalog of databases
    [ ! -e "$PGDATA/PG_VERSION" ] && dump_needs_locale || return 0
  fi
  mkdir -p "$new"
  localedef -i en_US -f UTF-8 "$new/en_US.utf8" ||
    die "cannot compile the locale en_US.utf8, which needs the sources in /usr/share/i18n and 150 MiB of memory." \
      "To install the locale, run on node $SUP_NODE: apt-get install locales-all, or dnf install glibc-langpack-en"
  for name in $(localedef --list-archive 2>/dev/null); do
    # shellcheck disable=SC2001 # the character set ends at a modifier
    localedef -i "$(sed 's/\.[^@]*//' <<<"$name")" -f "$(LC_ALL=$name locale charmap)" "$new/$name" || say "cannot compile the node's locale $name"
  done
  mv -T "$new" "$run/locale"
  export LOCPATH=$run/locale
}

# list_supplied_locale changes PATH so that locale -a lists the supplied locale. initdb creates a collation for each one listed.
list_supplied_locale() {
  printf '%s\n' '#!/bin/sh' "$(system locale) -a; echo en_US.utf8" >"$run/locale/locale"
  chmod +x "$run/locale/locale"
  PATH=$run/locale:$PATH
}

# installed NAME prints the paths of a program in the versioned directories of Debian's packages and of PostgreSQL's own
# rpms, from the oldest version to the newest.
installed() {
  local path
  for path in /usr/lib/postgresql/*/bin/"$1" /usr/pgsql-*/bin/"$1"; do
    [[ -x $path && $path =~ ([0-9.]+)/bin/[^/]*$ ]] || continue
    echo "${BASH_REMATCH[1]} $path"
  done | sort -V | cut -d ' ' -f 2-
}

# tools prints the directory of the version that wrote the data, else that of the image's tag, else the newest.
tools() {
  local version='' directory all unversioned
  if [ -s "$PGDATA/PG_VERSION" ]; then
    version=$(<"$PGDATA/PG_VERSION") || die "cannot read $PGDATA/PG_VERSION"
  elif [[ ${PROGRAM_IMAGE##*/} =~ ^[^:@]*:([0-9]+) ]]; then
    version=${BASH_REMATCH[1]}
  fi
  for directory in "/usr/lib/postgresql/$version/bin" "/usr/pgsql-$version/bin"; do
    [ -x "$directory/postgres" ] || continue
    echo "$directory"
    return
  done

  all=$(installed postgres)
  if [ -z "$all" ]; then
    unversioned=$(system postgres) && dirname "$unversioned"
  elif unversioned=$(system postgres 2>/dev/null) && [[ $("$unversioned" --version) = *") $version."* ]]; then
    dirname "$unversioned"
  elif [ -s "$PGDATA/PG_VERSION" ]; then
    missing "PostgreSQL $version, which wrote $PGDATA," "postgresql-$version"
  else
    dirname "${all##*$'\n'}"
  fi
}

# exact_tools VERSION prints the directory of that version, whichever the data or the image's tag has.
exact_tools() {
  local directory
  directory=$(PGDATA=/nonexistent PROGRAM_IMAGE=postgres:$1 tools) || exit
  [[ $("$directory/postgres" --version) = *") $1"[!0-9]* ]] || missing "PostgreSQL $1" "postgresql-$1"
  echo "$directory"
}

# origin_limit DATA prints a setting for a temporary server that ignores the database's configuration. Each subscription has a
# replication origin, and a server with too little room for them cannot start.
origin_limit() {
  local version
  version=$(<"$1/PG_VERSION") || die "cannot read $1/PG_VERSION"
  if ((version < 18)); then echo max_replication_slots=10000; else echo max_active_replication_origins=10000; fi
}

# check_converted refuses a database whose major upgrade has not finished.
check_converted() {
  local advice="Restore the snapshot from before the upgrade. To find it, run: $supctl volume snapshots $SUP_SET"
  [ ! -e "$PGDATA/$converting" ] || refuse "a major upgrade has converted only part of its data. $advice"
}

# serves ARG... succeeds if postgres starts a server with these arguments.
serves() { ! has '--single|--boot|--check|--version|-V|--help|--describe-config|-C.*' "$@"; }

# data_directory ARG... prints the data directory of a server with these arguments. PostgreSQL can answer only when its
# configuration file exists.
data_directory() {
  local word last='' data=$PGDATA set=
  "$dir/postgres" -C data_directory "$@" 2>/dev/null && return
  for word; do
    if [ "$last" = -D ]; then data=$word; elif [[ $word = -D?* ]]; then data=${word#-D}; fi
    if [[ $word =~ ^(--|-c)?data[-_]directory=(.*) ]]; then set=${BASH_REMATCH[2]}; fi
    last=$word
  done
  echo "${set:-$data}"
}

# check_data ARG... checks the data directory, the write-ahead log and the tablespaces.
check_data() {
  local data link wal temporary setting=PGDATA
  data=$(data_directory "$@")
  [ "$(realpath -m -- "$data")" = "$(realpath -m -- "$PGDATA")" ] || setting="-D or data_directory"
  durable data "$data" "$setting"
  record_data "$data"
  if [ -e "$data/PG_VERSION" ]; then
    durable "write-ahead log" "$data/pg_wal" "the link $data/pg_wal"
  elif [ "$setting" = PGDATA ]; then
    find_wal
    durable "write-ahead log" "${wal:-$data/pg_wal}" "POSTGRES_INITDB_WALDIR or --waldir"
  fi
  for link in "$data"/pg_tblspc/*; do
    temporary=$("$dir/postgres" -C temp_tablespaces "$@" 2>/dev/null) || temporary= # if in doubt, every tablespace counts
    check_tablespace "$link" "$temporary"
  done
}

# check_tablespace LINK TEMPORARY checks a tablespace. If the server has temporary tablespaces, only one with tables counts.
check_tablespace() {
  local lifetime below kept_at location content='PG_*'
  classify "$1"
  is_transient || return 0
  location=$(realpath -m -- "$1")
  [ -z "$2" ] || content='PG_*/[0-9]*/[0-9]*'

  find_kept "$content"
  if [[ -n $2 && -n $kept_at && -x $kept_at ]] && ! has_logged_tables "$kept_at"; then kept_at=; fi
  if [ -n "$kept_at" ]; then
    protect "$location"
    refuse_until_rescued tablespace "$location"
  fi
  [ -z "$2" ] || return 0

  if holds "$location" "$content"; then # the data is still in place, and program-data reports it
    protect "$location"
  elif [[ $PROGRAM_INIT != as-image && -e $data/PG_VERSION ]]; then # the set is older than this check
    protect "$location"
    warn "the tablespace in $location is outside the volume, and a restart has emptied it. Drop its tables and the tablespace"
  else
    durable tablespace "$1" "the link $1"
  fi
}

# has_logged_tables DIR succeeds if a tablespace holds a table or index that is neither temporary nor unlogged.
has_logged_tables() {
  local file
  for file in "$1"/PG_*/[0-9]*/[0-9]*; do
    [[ ${file##*/} = *[._]* || -e ${file}_init ]] || return 0
  done
  return 1
}

# check_pg_ctl ARG... is check_data for a server that pg_ctl starts.
check_pg_ctl() {
  local data options
  data=$(option '-D|--pgdata' "${@/#-D\//-D=/}")
  eval "options=($(option '-o|--options' "$@"))"
  check_data -D "${data:-$PGDATA}" "${options[@]}"
}

tool() {
  dir=$(tools)
  if has 'initdb|postgres|pg_ctl' "$1" && ! has '--version|-V|--help|status|stop|reload' "$@"; then supply_locale "$@"; fi
  if [ "$1" = pg_ctl ] && has 'start|restart' "$@"; then guard check_pg_ctl "${@:2}"; fi
  if [ "$1" = postgres ] && serves "${@:2}"; then guard check_data "${@:2}"; fi
  exec "$dir/$1" "${@:2}"
}

# configured SETTING ARG... prints the value that a server with these arguments would have. If any setting is invalid, it exits
# with the server's reason on one line, because supctl status shows only the last line of the log.
configured() {
  local messages
  { messages=$(tool postgres -C "$@" 2>&1 >&3); } 3>&1 && return
  messages=$(sed -E 's/^.*\[[0-9]+\] (LOG|FATAL|HINT|DETAIL): +//' <<<"$messages")
  die "cannot read the configuration: ${messages//$'\n'/. }"
}

# client_path NAME prints the path of a client. It avoids Debian's wrappers in /usr/bin, which start Perl. PostgreSQL's
# rpms put only some clients there. A client can run without the server's package, and without access to the data.
client_path() {
  local found dir all
  if found=$(system "$1" 2>/dev/null) && [[ ! $found -ef /usr/share/postgresql-common/pg_wrapper ]]; then
    echo "$found"
  elif dir=$(tools 2>/dev/null) && [ -x "$dir/$1" ]; then
    echo "$dir/$1"
  elif all=$(installed "$1") && [ -n "$all" ]; then
    echo "${all##*$'\n'}"
  else
    system "$1"
  fi
}

client() {
  program=$(client_path "$1")
  if [[ $PGUSER = postgres && -r $PGDATA/supd-superuser ]] && ! has '-U.*|--username.*' "${@:2}"; then
    mapfile -t args <"$PGDATA/supd-superuser"
    export PGUSER=${args[0]} PGDATABASE=${PGDATABASE:-${args[1]}}
  fi
  redirect $sockets "${@:2}"
  exec "$program" "${args[@]}"
}

# archive_wal ARG... adds the overrides of a set with an archive. Replicas run the command too (see postgres-push.sh).
archive_wal() {
  local command level
  [[ -n $PROGRAM_ARCHIVE_LOCATION && -z $SUP_ATTEMPT ]] || return 0
  command=$(configured archive_command "$@") || exit
  level=$(configured wal_level "$@") || exit
  has '|\(disabled\)' "$command" || warn "the set's archive block replaces archive_command. Remove that setting"

  [ "$level" != minimal ] || overrides+=(-c wal_level=replica)
  overrides+=(-c archive_mode=always -c archive_timeout=120 -c "archive_command=exec $bin/program-archive push_with_pgbackrest %p")
  (($(<"$PGDATA/PG_VERSION") < 15)) || overrides+=(-c archive_library=)
}

# declared holds the arguments with which a server reads the set's settings and access rules. own_config is then the user's
# configuration file.
declared=() own_config=''

# is_declared succeeds if the set declares anything, or if the data may have what an earlier definition or another set has declared.
is_declared() {
  [[ -e ${supd_db%/*}/configuration.json || -s $run/settings.conf || -e $PGDATA/supd-settings.conf ]] ||
    { [ -r "$PGDATA/pg_hba.conf" ] && matches -F '# added by supd while the set declares access' "$PGDATA/pg_hba.conf"; }
}

# prepare_declared ARG... writes the files for a server with these arguments, once for each start.
prepare_declared() {
  local output line
  [ -z "$own_config" ] && is_declared || return 0
  dir=$(tools)
  supply_locale "$@"
  output=$("$supd_db" postgres prepare "$run" "$dir" "$@") || exit

  while IFS= read -r line; do
    if [ -z "$own_config" ]; then own_config=$line; else declared+=(-c "$line"); fi
  done <<<"$output"
}

# configure_server makes the running server load what the set declares.
configure_server() {
  from_file POSTGRES_USER POSTGRES_PASSWORD REPLICATION_PASSWORD
  leave_root postgres /var/lib/postgresql -- "$0" "$@"
  dir=$(tools)
  exec "$supd_db" postgres configure "$run" "$dir"
}

server() {
  local overrides=()
  [[ -z $PROGRAM_BUFFERS || $PROGRAM_SIDECAR = true || ! -w $run ]] || echo "shared_buffers = ${PROGRAM_BUFFERS}MB" >"$run/buffers.conf"
  check_converted
  if serves "$@"; then
    prepare_declared "$@"
    set -- "$@" "${declared[@]}"
    before_server "$@"
    archive_wal "$@"
    configure_tls "$@"
  fi
  set -- "$@" "${overrides[@]}"

  if shared && ! has '--single|--version|-V|--help|--describe-config' "$1"; then set -- "$@" -c "listen_addresses=$PROGRAM_LISTEN"; fi
  tool postgres "$@"
}

# named COMMAND... runs a command that wants its user to have a name, which a runAsUser need not have on the host.
named() {
  local wrapper=(/usr/lib*/libnss_wrapper.s[o] /usr/lib/*/libnss_wrapper.so)
  if getent passwd "$EUID" >/dev/null; then
    "$@"
  elif [ ${#wrapper[@]} != 0 ]; then
    echo "postgres:x:$EUID:$(id -g)::/:/bin/false" >"$run/passwd"
    LD_PRELOAD=${wrapper[0]} NSS_WRAPPER_PASSWD=$run/passwd NSS_WRAPPER_GROUP=/etc/group "$@"
  elif unshare --map-user=postgres true 2>/dev/null; then
    unshare --map-user=postgres "$@"
  else
    missing "nss_wrapper, which user $EUID needs for lack of a name," libnss-wrapper
  fi
}

# init_helpers defines the image's names for init scripts, which may overwrite any variable or function of this file.
# shellcheck disable=SC2317 # the init scripts call these functions
init_helpers() {
  declare -g init_sockets=$sockets init_options=${options[*]@Q} psql=(docker_process_sql)
  PG_MAJOR=$(<"$PGDATA/PG_VERSION")
  export PATH=$PATH:$dir PG_MAJOR
  docker_process_sql() {
    PGHOST=$init_sockets PGHOSTADDR='' command psql -X -v ON_ERROR_STOP=1 --no-password -U "$POSTGRES_USER" ${POSTGRES_DB:+-d "$POSTGRES_DB"} "$@"
  }
  init_sql_file() { docker_process_sql -f "$1"; }
  docker_temp_server_start() { pg_ctl -w -t 600 -o "$init_options" start; }
  docker_temp_server_stop() { pg_ctl -w -t 600 -m fast stop; }
}

# find_wal sets wal to the directory for the write-ahead log of a new database, if it has its own.
find_wal() {
  local options
  eval "options=($POSTGRES_INITDB_ARGS)"
  wal=${POSTGRES_INITDB_WALDIR:-$(option '-X|--waldir' "${options[@]/#-X\//-X=/}")}
}

create() {
  local method=${POSTGRES_HOST_AUTH_METHOD:-md5} loopback=trust options file id kept=() initdb_defaults=() PATH=$PATH
  before_create
  [[ -n $POSTGRES_PASSWORD || $method = trust ]] ||
    die "cannot make a database without a password: set POSTGRES_PASSWORD, or POSTGRES_HOST_AUTH_METHOD=trust to let everybody in"
  for file in "$PGDATA"/* "$PGDATA"/.[!.]*; do
    has 'lost\+found|.*\.conf|\..*' "${file##*/}" || [[ $wal/ = "$file"/* ]] ||
      die "$PGDATA holds no database, and is not empty (${file##*/}): set PGDATA to the data's directory, or to a new one"
    [ -L "$file" ] || kept+=("${file##*/}")
  done
  for file in ${wal:+"$wal"/*}; do
    [ "${file##*/}" = lost+found ] || die "cannot create a database, because the directory for its write-ahead log is not empty ($file). Empty it, or specify another one"
  done
  if shared; then loopback=$method; fi
  eval "options=($POSTGRES_INITDB_ARGS)"
  [ -z "$wal" ] || options+=(--waldir "$wal/.supd-new")
  if [[ $LANG = en_US* && -n $LOCPATH ]]; then list_supplied_locale; fi
  PGDATA=$1 named "$dir/initdb" -U "$POSTGRES_USER" --pwfile=<(printf '%s\n' "$POSTGRES_PASSWORD") --auth-local=trust \
    --auth-host="${loopback/md5/scram-sha-256}" "${initdb_defaults[@]}" "${options[@]}"
  [ -z "$wal" ] || ln -sfT "$wal" "$1/pg_wal"
  echo "host all all all $method" >>"$1/pg_hba.conf" # md5 means SCRAM for passwords that are stored so
  echo "listen_addresses = '*'" >>"$1/postgresql.conf"
  [[ $POSTGRES_INITDB_ARGS = *logging_collector* ]] || echo 'logging_collector = off' >>"$1/postgresql.conf" # PostgreSQL's rpms turn it on
  # The default follows later changes of the memory limit, and any other value overrides it.
  [ -z "$PROGRAM_BUFFERS" ] || sed -i "s|^shared_buffers = 128MB|include_if_exists '$run/buffers.conf'\n#&|" "$1/postgresql.conf"
  for file in /usr/{,local/}share/postgresql/postgresql.conf.sample; do # the image's initdb copies this file
    if mounted "$file"; then cat "$file" >>"$1/postgresql.conf"; fi
  done
  id=$(PGDATA=$1 control 'Database system identifier') || exit
  printf '%s\n' "$id" "${kept[@]}" >"$1/$unfinished"
}

# populate ARG... creates POSTGRES_DB and runs the init files, with the database at its final path.
populate() {
  prepare_declared "$@"
  local options=("$@" "${declared[@]}" -c listen_addresses= -c "data_directory=$PGDATA" -k "$sockets" -p "${PGPORT:-5432}")
  local -x PGPASSWORD=${PGPASSWORD:-$POSTGRES_PASSWORD}
  trap '"$dir/pg_ctl" -s -m immediate stop || true; rm -f "$PGDATA/postmaster.opts"' EXIT
  "$dir/pg_ctl" -w -t 600 -o "${options[*]@Q}" start
  query -v "name=$POSTGRES_DB" <<<"SELECT format('CREATE DATABASE %I', :'name')
    WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'name') \\gexec"
  init_files
  if [ -e "$PGDATA/postmaster.pid" ]; then # a script may have stopped the server
    if [ "$(query -c "SELECT to_regrole('postgres') IS NULL" 2>/dev/null)" = t ]; then printf '%s\n' "$POSTGRES_USER" "$POSTGRES_DB" >"$PGDATA/supd-superuser"; fi
    "$dir/pg_ctl" -w -t 600 -m fast stop
  fi
  trap - EXIT
  sync -f "$PGDATA"
  rm -f "$PGDATA/$unfinished"
  sync -d "$PGDATA"
}

# discard removes the database of a first start that did not finish. It refuses if the database is another one, or if a
# server that clients could reach has run on it. A crash leaves its record, so the next start continues.
discard() {
  local record file id
  mapfile -t record <"$PGDATA/$unfinished"
  id=${record[0]}
  if [ -e "$PGDATA/global/pg_control" ]; then
    id=$(control 'Database system identifier') ||
      die "the first start did not finish, and the control file cannot be read. To keep the database, remove $PGDATA/$unfinished. To start over, empty $PGDATA"
  fi
  if [ "$id" != "${record[0]}" ] ||
    { [ -s "$PGDATA/postmaster.opts" ] && ! matches -F '"listen_addresses="' "$PGDATA/postmaster.opts"; }; then
    die "the first start did not finish, and the database has been started or replaced since. To keep the database, remove $PGDATA/$unfinished. To start over, empty $PGDATA"
  fi
  say "the first start did not finish, creating the database again"
  rm -f "$PGDATA/global/pg_control"
  [ ! -L "$PGDATA/pg_wal" ] || rm -rf "$PGDATA"/pg_wal/{0000000*,archive_status,summaries,xlogtemp.*}
  for file in "$PGDATA"/* "$PGDATA"/.[!.]*; do
    [[ ${file##*/} = "$unfinished" || " ${record[*]:1} " = *" ${file##*/} "* && ${file##*/} != .supd-* ]] || rm -rf --one-file-system "$file"
  done
  sync -f "$PGDATA"
  rm "$PGDATA/$unfinished"
}

entrypoint() {
  local wal
  enter postgres "$@"
  ! has '--version|-V|--help|-\?|--describe-config' "${args[@]}" || server "${args[@]:1}"
  trap 'exit 143' INT TERM
  dir=$(tools)
  from_file POSTGRES_PASSWORD POSTGRES_USER POSTGRES_DB POSTGRES_INITDB_ARGS
  find_wal
  [[ ! -e $PGDATA/PG_VERSION || -e $PGDATA/$unfinished || -e $PGDATA/.supd-made ]] || wal=
  leave_root postgres /var/lib/postgresql "$PGDATA" $sockets ${wal:+"$wal"} -- "$0" "$@"
  export POSTGRES_USER=${POSTGRES_USER:-postgres}
  export POSTGRES_DB=${POSTGRES_DB:-$POSTGRES_USER}
  writable "$PGDATA"
  chmod 00700 "$PGDATA"
  [ ! -e "$PGDATA/$unfinished" ] || discard
  if [ ! -e "$PGDATA/PG_VERSION" ] && serves "${args[@]:1}"; then guard check_data "${args[@]:1}"; fi
  supply_locale "${args[@]}"
  seed "$PGDATA" PG_VERSION create ${wal:+"$wal"}
  [ ! -e "$PGDATA/$unfinished" ] || populate "${args[@]:1}"
  server "${args[@]:1}"
}

# shellcheck source=/dev/null
[ ! -e "$bin/tls.sh" ] || . "$bin/tls.sh"
