# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The server's errors reach the member's log even if the sample configuration collects them, as that of PostgreSQL's rpms does.

tools=$(realpath "${psql[-1]%/*}")
share=$("$tools/pg_config" --sharedir)
cp -rL "$share" share
echo 'logging_collector = on' >>share/postgresql.conf.sample
variables=("POSTGRES_INITDB_ARGS=--no-sync -L $top/share")

start_set
fails client 0 'SELECT 1 / 0'
grep 'division by zero' 0/log
