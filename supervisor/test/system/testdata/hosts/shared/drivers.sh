#!/bin/sh
# drivers.sh DRIVER HOST PORT [SETTING...] is a client of BenchmarkClients. It writes ten times a second, retries after an
# error, and prints the line "committed" for each acknowledged write. Without a SETTING, the driver has its defaults.
set -eu
driver=$1 host=$2 port=$3
shift 3

export PGUSER=postgres PGPASSWORD=bench PGDATABASE=postgres
insert="INSERT INTO writes VALUES (1) RETURNING 'committed';"
psql=$(echo /usr/lib/postgresql/*/bin/psql)

# A client that pauses between its writes is almost always sending when the host dies.
sending() { while echo "$insert"; do sleep 0.1; done; }

# A client whose pauses are queries is almost always waiting for a reply. Its kernel then has nothing to retransmit.
waiting() { yes "$insert SELECT pg_sleep(0.3);"; }

# sessions STATEMENTS CONNINFO starts psql again whenever it has lost its connection.
sessions() {
  while :; do
    "$1" | "$psql" -XAtq "$2" || sleep 0.1
  done
}

case $driver in
psql) sessions sending "host=$host port=$port $*" ;;
psql-waiting) sessions waiting "host=$host port=$port $*" ;;
mariadb) sending | mariadb --no-defaults --force --reconnect --unbuffered -NB -h "$host" -P "$port" -u app -pbench "$@" app ;;
PgBouncer)
  dir=$(mktemp -d)
  chown nobody "$dir"
  printf '%s\n' '[databases]' "postgres = host=$host port=$port user=$PGUSER password=$PGPASSWORD" \
    '[pgbouncer]' "unix_socket_dir = $dir" 'auth_type = any' "$@" >"$dir/pgbouncer.ini"
  pgbouncer -u nobody "$dir/pgbouncer.ini" &
  sessions sending "host=$dir port=6432"
  ;;
*) exec "$(dirname "$0")/node" "$(dirname "$0")/drivers.js" "$driver" "$host" "$port" "$@" ;;
esac
