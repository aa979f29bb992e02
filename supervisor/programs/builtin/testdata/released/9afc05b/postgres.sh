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

tool() {
  dir=$(tools)
  exec "$dir/$1" "${@:2}"
}

client() {
  program=$(system "$1")
  redirect /run/postgresql "${@:2}"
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

sql() { PGHOST=/run/postgresql "$dir/psql" -X -v ON_ERROR_STOP=1 --no-password -U "$POSTGRES_USER" -d "$POSTGRES_DB" "$@"; }

create() {
  local home=$PGDATA method=${POSTGRES_HOST_AUTH_METHOD:-md5} loopback=trust options file
  local -x PGDATA=$1 PGPASSWORD=${PGPASSWORD:-$POSTGRES_PASSWORD}
  [[ -n $POSTGRES_PASSWORD || $method = trust ]] ||
    die "cannot make a database without a password: set POSTGRES_PASSWORD, or POSTGRES_HOST_AUTH_METHOD=trust to let everybody in"
  for file in "$home"/*; do
    has 'lost\+found|.*\.conf' "${file##*/}" || die "$home holds no database, and is not empty (${file##*/}): set PGDATA to the data's directory, or to a new one"
  done
  if shared; then loopback=$method; fi
  eval "options=($POSTGRES_INITDB_ARGS)"
  [ -z "$POSTGRES_INITDB_WALDIR" ] || options+=(--waldir "$POSTGRES_INITDB_WALDIR")
  named "$dir/initdb" -U "$POSTGRES_USER" --pwfile=<(printf '%s\n' "$POSTGRES_PASSWORD") --auth-local=trust \
    --auth-host="${loopback/md5/scram-sha-256}" "${options[@]}"
  echo "host all all all $method" >>"$PGDATA/pg_hba.conf" # md5 means SCRAM for passwords that are stored so
  echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
  for file in postgresql.conf pg_hba.conf; do # init scripts name them by their final paths
    [ -e "$home/$file" ] || ln -sf "$PGDATA/$file" "$home/$file"
  done
  options=("${args[@]:1}" -c listen_addresses= -c "data_directory=$PGDATA" -k /run/postgresql -p "${PGPORT:-5432}")
  trap "'$dir/pg_ctl' -D ${PGDATA@Q} -m immediate stop" EXIT
  "$dir/pg_ctl" -w -t 600 -o "${options[*]@Q}" start
  sql -d postgres -v "name=$POSTGRES_DB" <<<"SELECT format('CREATE DATABASE %I', :'name')
    WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'name') \\gexec"
  init_files sql
  "$dir/pg_ctl" -w -t 600 -m fast stop
  trap - EXIT
  for file in postgresql.conf pg_hba.conf; do
    [ "$(readlink "$home/$file")" != "$PGDATA/$file" ] || rm "$home/$file"
  done
}

entrypoint() {
  enter postgres "$@"
  dir=$(tools)
  from_file POSTGRES_PASSWORD POSTGRES_USER POSTGRES_DB POSTGRES_INITDB_ARGS
  leave_root postgres /var/lib/postgresql "$PGDATA" /run/postgresql -- "$0" "$@"
  export POSTGRES_USER=${POSTGRES_USER:-postgres}
  export POSTGRES_DB=${POSTGRES_DB:-$POSTGRES_USER}
  writable "$PGDATA"
  chmod 00700 "$PGDATA"
  seed "$PGDATA" PG_VERSION create
  server "${args[@]:1}"
}
