# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A copy is exact, shows its progress, and can be interrupted.
data=var/lib/postgresql/data

# The members share one file system, so the path of the tablespace leads through file descriptor 9, which each member inherits.
mkdir -p disk{0/space,1,2}
start_set 9<disk0
load_realistic 0
client 0 "CREATE TABLESPACE space LOCATION '/proc/self/fd/9/space'"
client 0 'ALTER TABLE t SET TABLESPACE space'

step "a copy with a tablespace succeeds after an interruption"
install -m 0 /dev/null 0/$data/unreadable # the primary sends its tablespaces first
exec 9<disk1
prepare 1
fails quietly 1 rejoin
rm -f 0/$data/unreadable
run 1 rejoin >output
grep -E '^progress=[0-9]+/[0-9]+$' output || fail "the copy printed no progress"
launch 1
follow 1
write
identical 1

step "a copy does not mix with a tablespace that an earlier database has left"
exec 9<disk2
cp -a disk1/space disk2
needs_rebuild 2 'contains a tablespace'

step "a checkpoint before a stop writes the dirty buffers"
before=$(client 0 'SELECT pg_current_wal_lsn()')
run 0 checkpoint
prints t client 0 "SELECT redo_lsn >= '$before' FROM pg_control_checkpoint()" || fail "the primary has not written a checkpoint"
