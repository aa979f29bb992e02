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
    [[ $output =~ too\ many\ clients|zu\ viele\ Verbindungen && $(pgrep -c -P "${pids[$1]}" -f 'SELECT$') = 5 ]]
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

# The name of a locale selects the language of the messages, so no German locale has to be installed.
prepare 0
mkdir 0/opt/supd-program/run/locale
ln -s /usr/lib/locale/C.utf8 0/opt/supd-program/run/locale/de_DE.utf8
options+=(-c lc_messages=de_DE.utf8)
initialize=true launch 0
options=("${options[@]:0:${#options[@]}-2}")
promote 0
create 0
write

step "a full primary reports its state in any language, and can be copied"
fill 0
translations=("$("${psql[-1]%/*}/pg_config" --localedir)"/de/LC_MESSAGES/postgres-*.mo) # some builds have none
[ ! -e "${translations[0]}" ] || grep -q 'zu viele Verbindungen' 0/log || fail "the server's messages are not in German"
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

step "a server that gives any other answer is ready, and its message is reported"
client 1 'ALTER ROLE ALL SET session_preload_libraries = absent'
run 1 ready
reports 1 'message=FATAL: .*absent'
reports 1 refusing=error
PGOPTIONS='-c session_preload_libraries=' client 1 'ALTER ROLE ALL RESET ALL'
prlimit --pid "${pids[1]}" --nproc=1:
run 1 ready
reports 1 'message=could not fork'
prlimit --pid "${pids[1]}" "--nproc=$(ulimit -u):"
lacks 1 refusing

step "the set keeps working without the database postgres, which the primary creates again"
PGDATABASE=template1 client 1 'DROP DATABASE postgres WITH (FORCE)'
eventually reports 0 'message=FATAL: .*"postgres" does not exist'
reports 0 'position=.*refusing=error.*streaming=true'
run 0 ready
run 1 ready
eventually reports 1 'replicas=1.*weakened=database:postgres'
lacks 1 'refusing\|weakened'
acknowledged=0
create 1
stop 0
join 0

step "the primary restores the replicas' account and rule, although no commit can be acknowledged"
sync=true promote 1
sed -i /supd_replication/d 1/$data/pg_hba.conf
client 1 'DROP OWNED BY supd_replication; DROP ROLE supd_replication'
listed=$(ip 0) reports 1 'replicas=1$'
client 1 'SELECT pg_reload_conf(), pg_terminate_backend(pid) FROM pg_stat_replication' >/dev/null
eventually prints 0 client 1 'SELECT count(*) FROM pg_stat_replication'
reports 1 weakened=pg_hba.conf
grep -q supd_replication 1/$data/pg_hba.conf || fail "the rule was not restored"
eventually reports 1 replicas=1
write
lacks 1 weakened
for database in postgres replication; do # the connected replica hides the rule that would reject the next one
  sed -i "1i host $database supd_replication,absent all reject" 1/$data/pg_hba.conf
  client 1 'SELECT pg_reload_conf()' >/dev/null
  listed=$(ip 0) eventually reports 1 'replicas=1.*weakened=pg_hba.conf'
  client 1 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication' >/dev/null
  write
done
client 1 "ALTER ROLE supd_replication PASSWORD 'other' VALID UNTIL '2000-01-01'"
eventually reports 1 weakened=accounts:supd_replication
prints t client 1 "SELECT rolvaliduntil > now() FROM pg_authid WHERE rolname = 'supd_replication'" || fail "the account is still expired"
lacks 1 weakened
promote 1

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
