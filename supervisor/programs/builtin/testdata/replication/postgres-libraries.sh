# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Each member reports the libraries that any database or role uses, and that its host lacks.

has_notice() { grep -x "libraries-missing $top/lost, absent" "$top/$1/opt/supd-program/run/supd-notices"; }

start_set
cp "$(client 0 "SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'")/autoinc.so" "$top/lost.so"
client 0 'CREATE DATABASE other'
PGDATABASE=other client 0 "CREATE EXTENSION citext; CREATE FUNCTION autoinc() RETURNS trigger AS '$top/lost' LANGUAGE C"
client 0 "CREATE ROLE web; ALTER ROLE web SET session_preload_libraries = auto_explain, '\$libdir/absent'"
rm "$top/lost.so"
protect 1
eventually has_notice 1
eventually has_notice 0
