# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The commands keep working when the server refuses applications.
arguments=(-c max_connections=5)
data=var/lib/postgresql/data

# fill N occupies all connections of a member as the superuser.
fill() {
  sleepers=()
  eventually is_full "$1"
}
is_full() {
  local output
  if ! output=$(client "$1" 'SELECT 1' 2>&1); then
    [[ $output = *'too many clients'* && $(pgrep -c -P "${pids[$1]}" -f 'SELECT$') = 5 ]]
    return
  fi
  limit=600 client "$1" 'SELECT pg_sleep(600)' &>/dev/null &
  sleepers+=($!)
  return 1
}
release() {
  local sessions
  mapfile -t sessions < <(pgrep -P "${pids[$1]}" -f 'SELECT$')
  kill "${sessions[@]}"
  wait "${sleepers[@]}" || true
}

start_set

step "a full primary reports its state, and can be copied"
fill 0
reports 0 'position=.*refusing=connections'
run 0 ready
join 1
sync=true
promote 0
release 0
write
eventually lacks 0 refusing

step "a full replica is detached and promoted"
fill 1
reports 1 'refusing=connections.*streaming=true'
run 1 detach
refuses 0
crash 0
eventually reports 1 position
sync=false
promote 1

step "a rewind waits for a connection, says why, and keeps the data"
prepare 0
status=0
quietly 0 rejoin || status=$?
[ $status = 1 ] || fail "rejoin exited with status $status, want 1"
grep -q 'primary has none left' 0/log || fail "rejoin did not say that the primary is full"
release 1
join 0
write
complete 0

step "the commands ignore the defaults of the user's sessions"
client 1 'CREATE ROLE owner; ALTER DATABASE postgres SET default_transaction_isolation = serializable; ALTER DATABASE postgres SET role = owner'
eventually fails client 0 'SELECT 1'
run 0 ready
reports 0 streaming=true
reports 1 replicas=1
client 1 'SET role = none; ALTER DATABASE postgres RESET ALL'
complete 0

step "the commands need neither the superuser's password nor the user's rules"
sed -i '/^local/s/trust/scram-sha-256/' {0,1}/$data/pg_hba.conf
client 0 'SELECT pg_reload_conf()' >/dev/null
client 1 "SELECT pg_reload_conf(); ALTER ROLE postgres PASSWORD 'changed'" >/dev/null
eventually fails client 0 'SELECT 1'
reports 1 replicas=1
reports 0 streaming=true
! PGPASSWORD=app "${psql[-1]}" -Xw -h "$(ip 1)" -p "$port" -U supd_local -c '' postgres 2>/dev/null || fail "supd_local can log in over TCP"

echo 'local all all reject' >0/$data/pg_hba.conf
kill -HUP "${pids[0]}"
stop 1
run 0 detach
promote 0
eventually reports 0 role=primary

step "a server whose rules cannot be changed reports the refusal and is ready, and a dead one is not"
echo 'local all all reject' >0/$data/pg_hba.conf
chmod a-w 0/$data/pg_hba.conf
kill -HUP "${pids[0]}"
eventually prints refusing=password run 0 status
run 0 ready
crash 0
fails run 0 ready
fails run 0 status
