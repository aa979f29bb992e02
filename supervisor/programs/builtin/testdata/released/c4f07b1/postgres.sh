sockets=/run/postgresql
# unfinished is a file in PGDATA until the init files have run. It holds the database's ID, and the entries that were there before.
unfinished=supd-first-start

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
    case $file in *.gz) reader='gzip -dc' ;; *.xz) reader='xz -dc' ;; *.zst) reader='zstd -dc' ;; *) reader=cat ;; esac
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
    die "cannot compile the locale en_US.utf8, which takes 150 MiB of memory. To install the locale, run on node $SUP_NODE: apt-get install locales-all"
  for name in $(localedef --list-archive 2>/dev/null); do
    localedef -i "$(sed 's/\.[^@]*//' <<<"$name")" -f "$(LC_ALL=$name locale charmap)" "$new/$name" || say "cannot compile the node's locale $name"
  done
  mv -T "$new" "$run/locale"
  export LOCPATH=$run/locale
}

# tools prints the directory of the version that wrote the data, else that of the image's tag, else the newest.
tools() {
  local version= all=(/usr/lib/postgresql/*/bin/postgres)
  if [ -s "$PGDATA/PG_VERSION" ]; then
    version=$(<"$PGDATA/PG_VERSION")
  elif [[ ${PROGRAM_IMAGE##*/} =~ ^[^:@]*:([0-9]+) ]]; then
    version=${BASH_REMATCH[1]}
  fi
  if [ -x "/usr/lib/postgresql/$version/bin/postgres" ]; then
    echo "/usr/lib/postgresql/$version/bin"
  elif [ ${#all[@]} = 0 ]; then
    version=$(system postgres) && dirname "$version"
  elif [ -s "$PGDATA/PG_VERSION" ]; then
    missing "PostgreSQL $version, which wrote $PGDATA," "postgresql-$version"
  else
    dirname "${all[@]}" | sort -V | tail -1
  fi
}

# serves ARG... succeeds if postgres starts a server with these arguments.
serves() { ! has '--single|--boot|--check|--version|-V|--help|--describe-config|-C.*' "$@"; }

# data_directory ARG... prints the data directory of a server with these arguments. PostgreSQL can answer only when its
# configuration file exists.
data_directory() {
  local word last= data=$PGDATA set=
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
  local data link wal setting=PGDATA
  data=$(data_directory "$@")
  [ "$(realpath -m -- "$data")" = "$(realpath -m -- "$PGDATA")" ] || setting="-D or data_directory"
  durable data "$data" "$setting"
  if [ -e "$data/PG_VERSION" ]; then
    durable "write-ahead log" "$data/pg_wal" "the link $data/pg_wal"
  elif [ "$setting" = PGDATA ]; then
    find_wal
    durable "write-ahead log" "${wal:-$data/pg_wal}" "POSTGRES_INITDB_WALDIR or --waldir"
  fi
  for link in "$data"/pg_tblspc/*; do # temporary tablespaces hold nothing that lasts
    [ -n "$("$dir/postgres" -C temp_tablespaces "$@" 2>/dev/null)" ] || durable tablespace "$link" "the link $link"
  done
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

client() {
  program=$(system "$1")
  if [[ $PGUSER = postgres && -r $PGDATA/supd-superuser ]] && ! has '-U.*|--username.*' "${@:2}"; then
    mapfile -t args <"$PGDATA/supd-superuser"
    export PGUSER=${args[0]} PGDATABASE=${PGDATABASE:-${args[1]}}
  fi
  redirect $sockets "${@:2}"
  exec "$program" "${args[@]}"
}

server() {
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

sql() { PGHOST=$sockets PGHOSTADDR= "$dir/psql" -X -v ON_ERROR_STOP=1 --no-password -U "$POSTGRES_USER" -d "$POSTGRES_DB" "$@"; }

# init_helpers defines the image's names for init scripts, which may overwrite any variable or function of this file.
init_helpers() {
  declare -g init_sockets=$sockets init_options=${options[*]@Q} psql=(docker_process_sql)
  export PATH=$PATH:$dir PG_MAJOR=$(<"$PGDATA/PG_VERSION")
  docker_process_sql() {
    PGHOST=$init_sockets PGHOSTADDR= command psql -X -v ON_ERROR_STOP=1 --no-password -U "$POSTGRES_USER" ${POSTGRES_DB:+-d "$POSTGRES_DB"} "$@"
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

system_id() { LC_ALL=C "$dir/pg_controldata" "$1" | awk '/^Database system identifier:/ { print $NF }'; }

create() {
  local method=${POSTGRES_HOST_AUTH_METHOD:-md5} loopback=trust options file kept=() PATH=$PATH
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
  if [[ $LANG = en_US* && -n $LOCPATH ]]; then # initdb creates a collation for each locale that this command lists
    printf '%s\n' '#!/bin/sh' "$(system locale) -a; echo en_US.utf8" >"$run/locale/locale"
    chmod +x "$run/locale/locale"
    PATH=$run/locale:$PATH
  fi
  PGDATA=$1 named "$dir/initdb" -U "$POSTGRES_USER" --pwfile=<(printf '%s\n' "$POSTGRES_PASSWORD") --auth-local=trust \
    --auth-host="${loopback/md5/scram-sha-256}" "${options[@]}"
  [ -z "$wal" ] || ln -sfT "$wal" "$1/pg_wal"
  echo "host all all all $method" >>"$1/pg_hba.conf" # md5 means SCRAM for passwords that are stored so
  echo "listen_addresses = '*'" >>"$1/postgresql.conf"
  for file in /usr/{,local/}share/postgresql/postgresql.conf.sample; do # the image's initdb copies this file
    if mounted "$file"; then cat "$file" >>"$1/postgresql.conf"; fi
  done
  printf '%s\n' "$(system_id "$1")" "${kept[@]}" >"$1/$unfinished"
}

# populate ARG... creates POSTGRES_DB and runs the init files, with the database at its final path.
populate() {
  local options=("$@" -c listen_addresses= -c "data_directory=$PGDATA" -k $sockets -p "${PGPORT:-5432}")
  local -x PGPASSWORD=${PGPASSWORD:-$POSTGRES_PASSWORD}
  trap '"$dir/pg_ctl" -s -m immediate stop || true; rm -f "$PGDATA/postmaster.opts"' EXIT
  "$dir/pg_ctl" -w -t 600 -o "${options[*]@Q}" start
  sql -d postgres -v "name=$POSTGRES_DB" <<<"SELECT format('CREATE DATABASE %I', :'name')
    WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'name') \\gexec"
  init_files
  if [ -e "$PGDATA/postmaster.pid" ]; then # a script may have stopped the server
    if [ "$(sql -Atc "SELECT to_regrole('postgres') IS NULL" 2>/dev/null)" = t ]; then printf '%s\n' "$POSTGRES_USER" "$POSTGRES_DB" >"$PGDATA/supd-superuser"; fi
    "$dir/pg_ctl" -w -t 600 -m fast stop
  fi
  trap - EXIT
  sync -f "$PGDATA"
  rm -f "$PGDATA/$unfinished"
  sync "$PGDATA"
}

# discard removes the database of a first start that did not finish. It refuses if the database is another one, or if a
# server that clients could reach has run on it. A crash leaves its record, so the next start continues.
discard() {
  local record file
  mapfile -t record <"$PGDATA/$unfinished"
  if [[ -e $PGDATA/global/pg_control && $(system_id "$PGDATA") != "${record[0]}" ]] ||
    { [ -s "$PGDATA/postmaster.opts" ] && ! grep -qF '"listen_addresses="' "$PGDATA/postmaster.opts"; }; then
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
