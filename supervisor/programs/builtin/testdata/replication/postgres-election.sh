# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Nothing that delays replay on a replica delays an election.
arguments=(-c max_standby_streaming_delay=15min -c recovery_min_apply_delay=1h)

key() { run "$1" status | grep -oP "\b$2=\K\d+"; }
waits_for() { prints "$2" client "$1" "SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'"; }

# report_on N starts a long query on a replica.
report_on() {
  limit=600 client "$1" 'SELECT pg_sleep(600), count(*) FROM busy' 2>/dev/null &
  report=$!
  eventually prints 1 client "$1" "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
}

# catches_up N expects a replica that is behind to detach, and to apply everything that it has acknowledged.
catches_up() {
  local received
  write
  received=$(key "$1" received)
  ((received > $(key "$1" position))) || fail "member $1 does not report that it has received more than it has applied"
  run "$1" detach
  (($(key "$1" received) >= received)) || fail "the received position of member $1 has decreased"
  eventually reports "$1" position
  holds "$1"
}

start_set
client 0 'CREATE TABLE busy AS SELECT generate_series(1, 1000) AS n'
protect 1
reports 0 role=primary
reports 1 role=replica
lacks 0 blocked

for conflict in 'RecoveryConflictSnapshot:VACUUM (TRUNCATE false) busy' 'relation:TRUNCATE busy'; do
  step "detach ends a query that conflicts with ${conflict#*:}"
  report_on 1
  client 0 'DELETE FROM busy'
  client 0 "${conflict#*:}"
  eventually waits_for 1 "${conflict%%:*}"
  catches_up 1
  fails wait "$report"
  eventually reports 0 blocked=replicas
  follow 1
done

step "detach resumes a paused replay"
write
client 1 'SELECT pg_wal_replay_pause()' >/dev/null
eventually waits_for 1 RecoveryPause
catches_up 1
received=$(key 1 received)

step "a replica does not report a position that it received from an earlier primary"
stop 0
run 1 follow
lacks 1 received

step "the received position survives a restart in place"
run 1 detach
crash 1
launch 1
eventually reports 1 received
(($(key 1 received) >= received)) || fail "the received position has decreased"

step "a commit that waits too long for a connected replica counts as blocked"
start_primary 0
follow 1
write
client 1 'SELECT pg_wal_replay_pause()' >/dev/null
eventually waits_for 1 RecoveryPause
PGOPTIONS='-c synchronous_commit=remote_apply' insert 0 999 &
eventually reports 0 'replicas=1 blocked=replicas'
client 1 'SELECT pg_wal_replay_resume()' >/dev/null
wait $!
lacks 0 blocked

step "a former primary keeps the changes that an outside replica may have acknowledged"
PGPASSWORD=app PGAPPNAME=supd_replica "${psql[-1]%/*}/pg_receivewal" --no-loop --synchronous -D "$(mktemp -d -p "$top")" -h "$(ip 0)" -p "$port" -U postgres &
receiver=$!
eventually reports 0 weakened=outside-replica
run 1 detach
PGOPTIONS='-c synchronous_commit=local' insert 0 1000 # whether or not the gate has closed
crash 0
fails wait "$receiver"
promote 1
needs_rebuild 0 'a replica outside the set may have acknowledged'
