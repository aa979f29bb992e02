# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A copy is exact, shows its progress, and can be interrupted.
data=var/lib/postgresql/data

# The members share one file system, so the tablespace has a path that depends on the working directory. For the commands,
# that is N/data. The server's own directory has a link to the same place.
link_tablespace() { ln -s "$top/$1/data/space" "$1/$data/space"; }

run_file() { PGPASSWORD=app "${psql[-1]}" -XAtq -v ON_ERROR_STOP=1 -h "$(ip "$1")" -p "$port" -U postgres -f "realistic/$2"; }
agrees() { diff <(run_file 0 postgres-checksum.sql) <(run_file "$1" postgres-checksum.sql); }

start_set
run_file 0 postgres.sql >/dev/null
mkdir 0/data/space
link_tablespace 0
client 0 "CREATE TABLESPACE space LOCATION '/proc/self/cwd/space'"
client 0 'ALTER TABLE t SET TABLESPACE space'

step "a copy with a tablespace succeeds after an interruption"
install -m 0 /dev/null 0/$data/unreadable # the primary sends its tablespaces first
prepare 1
fails quietly 1 rejoin
rm -f 0/$data/unreadable
run 1 rejoin | grep -E '^progress=[0-9]+/[0-9]+$' || fail "the copy printed no progress"
link_tablespace 1
launch 1
follow 1
write
complete 1
eventually agrees 1

step "a copy does not mix with a tablespace that an earlier database has left"
prepare 2
cp -a 1/data/space 2/data
needs_rebuild 2 'contains a tablespace'

step "a checkpoint before a stop writes the dirty buffers"
before=$(client 0 'SELECT pg_current_wal_lsn()')
run 0 checkpoint
prints t client 0 "SELECT redo_lsn >= '$before' FROM pg_control_checkpoint()" || fail "the primary has not written a checkpoint"
