# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A replica that an administrator has promoted never offers its position to an election, also after a restart.
data=var/lib/postgresql/data

# diverge N promotes a replica manually, and gives it more WAL than the other members have.
diverge() {
  client "$1" 'SELECT pg_promote()' >/dev/null
  client "$1" 'SET synchronous_commit = local; CREATE TABLE stray AS SELECT generate_series(1, 20000)'
  write
}

# restart_listed N starts a member without rejoin, as supd does while the set has no primary that could remove it from the list.
restart_listed() {
  prepare "$1"
  launch "$1"
  eventually run "$1" detach
}

is_broken() {
  eventually reports "$1" broken=promoted
  lacks "$1" position
  lacks "$1" received
}

start_set
protect 1
join 2

step "a crash hides the promotion from the server, but not from status"
diverge 1
crash 1
restart_listed 1
is_broken 1

step "the member stays broken after another restart, and does not connect to a primary"
stop 1
restart_listed 1
run 1 follow
is_broken 1
prints '' client 1 'SHOW primary_conninfo' || fail "the diverged member connects to the primary"

step "a rebuild repairs the member"
stop 1
needs_rebuild 1 timeline
rm -r "1/$data"
join 1
complete 1
lacks 1 broken

step "a rejoin refuses the data if the new primary has chosen the same timeline"
diverge 1
stop 1
restart_listed 1
is_broken 1
complete 2
stop 0
eventually run 2 detach
position 2 >/dev/null
promote 2
stop 1
needs_rebuild 1 'same timeline'

step "a rejoin does not wait for local WAL that is missing"
join 0
write
complete 0
client 2 'SELECT pg_switch_wal()' >/dev/null
write
complete 0
client 0 CHECKPOINT
segment=$(client 2 'SELECT pg_walfile_name(pg_current_wal_lsn())')
stop 0
rm "0/$data/pg_wal/$segment"
needs_rebuild 0 'WAL is incomplete'
