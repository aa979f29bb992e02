#!/bin/bash
# replication.sh IMAGE PORT NETWORK takes supd's place for three members of a built-in Program, on the addresses NETWORK.1
# to NETWORK.3. It runs as an ordinary user, in a directory whose subdirectory bin holds the Program's scripts. Each member
# gets a copy of them in which the image's paths lead into the member's own directory.
set -euo pipefail
image=$1 port=$2 network=$3 top=$PWD
password="it's a \\ \"secret\": #1"
primary=0 sync=false acknowledged=0
pids=() epochs=() epoch=0 arguments=()

fail() { echo "FAIL: $*" >&2; exit 1; }
step() { echo "${SECONDS}s: $*"; }
ip() { echo "$network.$(($1 + 1))"; }

cleanup() {
  local status=$? n
  for n in "${!pids[@]}"; do crash "$n"; done
  [ $status = 0 ] || tail -n 30 "$top"/*/log
}
trap cleanup EXIT
trap 'exit 143' TERM INT

eventually() {
  local deadline=$((SECONDS + 120))
  until "$@" >"$top/last" 2>&1; do
    ((SECONDS < deadline)) || fail "$*: $(<"$top/last")"
    sleep 0.1
  done
}

# become N COMMAND... replaces the shell with a command that has the member's environment.
become() {
  local m=$top/$1
  cd "$m/data"
  exec env -i "PATH=$m/opt/supd-program/bin:/usr/sbin:/usr/bin" LANG=C.UTF-8 "USER=$(id -un)" "HOME=$m" "TMPDIR=$m" "PROGRAM_IMAGE=$image" \
    "PROGRAM_LISTEN=$(ip "$1")" "SUP_IP=$(ip "$1")" SUP_SET=db "SUP_MEMBER=db-$1" "SUP_ORDINAL=$1" "SUP_EPOCH=${epochs[$1]}" \
    "SUP_INITIALIZE=${initialize:-false}" "SUP_PRIMARY_IP=$(ip $primary)" "SUP_PRIMARY_PORT=$port" "SUP_SYNC=$sync" "REPLICATION_PASSWORD=$password" \
    "SUP_PORT_POSTGRES=$port" "PGDATA=$m/var/lib/postgresql/data" POSTGRES_PASSWORD=app "POSTGRES_INITDB_ARGS=--no-sync --wal-segsize=1" \
    "SUP_PORT_MYSQL=$port" "MYSQL_HOME=$m/opt/supd-program/run" "MYSQL_UNIX_PORT=$m/run/mysqld/mysqld.sock" MYSQL_ROOT_PASSWORD=root \
    MYSQL_DATABASE=app MYSQL_USER=app MYSQL_PASSWORD=app MYSQL_INITDB_SKIP_TZINFO=1 "SUP_PORT_REDIS=$port" "${@:2}"
}
run() { (become "$1" program-replication "$2") 2> >(tee -a "$top/$1/log" >&2); }
quietly() { (become "$1" program-replication "$2") &>>"$top/$1/log"; }
reports() { run "$1" status | grep -w "$2"; }
position() {
  eventually reports "$1" position
  sed -E 's/.*position=([0-9]+).*/\1/' "$top/last"
}

# prepare N empties the member's scratch directories, as supd does before each start.
prepare() {
  local m=$top/$1 file
  epochs[$1]=$((++epoch))
  rm -rf "${m:?}/opt" "$m/run"
  mkdir -p "$m"/{opt/supd-program/{bin,run},run/{postgresql,mysqld},var/lib/{postgresql/data,mysql},etc/mysql/conf.d,data}
  for file in bin/*; do
    sed -E "s#(/opt/supd-program|/var/lib/(postgresql|mysql)|/run/(postgresql|mysqld)|/etc/(mysql|my\.cnf)|/docker-entrypoint-initdb)#$m&#g
      s#^(  )?(.*leave_root redis )/data#\1\2$m/data#" "$file" >"$m/opt/supd-program/$file"
  done
  chmod +x "$m"/opt/supd-program/bin/*
  printf '%s\n' '[mysqld]' innodb-log-file-size=4M innodb-buffer-pool-size=16M >"$m/etc/mysql/conf.d/small.cnf"
}

# launch N starts the server, or restarts it in place.
launch() {
  become "$1" docker-entrypoint.sh "${options[@]//MEMBER/$top/$1}" "${arguments[@]}" &>>"$top/$1/log" &
  pids[$1]=$!
  eventually listens "$1"
}
listens() { (become "$1" program-started); }

# signal SIGNAL N sends a signal to the server and its children.
signal() {
  kill -STOP "${pids[$2]}"
  kill "-$1" $(pgrep -P "${pids[$2]}") "${pids[$2]}" || true # a child may just have exited
}
crash() {
  signal KILL "$1" 2>/dev/null || true
  wait "${pids[$1]}" 2>/dev/null || true
  unset "pids[$1]"
}
stop() {
  kill "-$stop_signal" "${pids[$1]}"
  wait "${pids[$1]}"
  unset "pids[$1]"
}

join() {
  prepare "$1"
  quietly "$1" rejoin || fail "rejoin of member $1 exited with status $?"
  launch "$1"
  follow "$1"
}
follow() {
  eventually run "$1" follow
  run "$1" follow
  eventually reports "$1" streaming=true
  run "$1" ready
}
promote() {
  primary=$1
  eventually run "$1" promote
  run "$1" promote
  run "$1" ready
}

# needs_rebuild N TEXT expects rejoin to refuse the member's data.
needs_rebuild() {
  local status=0
  prepare "$1"
  quietly "$1" rejoin || status=$?
  [ $status = 3 ] && grep -q "cannot reuse .*$2" "$top/$1/log" || fail "rejoin of member $1 exited with status $status, want 3 and: $2"
}

# Each database provides client N STATEMENT, insert N NUMBER and numbers N.
case $image in
postgres)
  options=(-k MEMBER/run/postgresql -c shared_buffers=16MB) stop_signal=INT
  psql=(/usr/lib/postgresql/*/bin/psql)
  client() { PGPASSWORD=app timeout "${limit:-60}" "${psql[-1]}" -XAtq -h "$(ip "$1")" -p "$port" -U postgres -c "$2"; }
  ;;&
mariadb)
  options=() stop_signal=TERM
  client() { timeout "${limit:-60}" mariadb --no-defaults -h "$(ip "$1")" -P "$port" -u app -papp -NBe "$2" app; }
  ;;&
postgres | mariadb)
  create() { client "$1" 'CREATE TABLE t (n int PRIMARY KEY)'; }
  insert() { client "$1" "INSERT INTO t VALUES ($2)"; }
  numbers() { client "$1" 'SELECT n FROM t ORDER BY n'; }
  ;;
redis)
  options=(--requirepass app --appendfsync always) stop_signal=TERM
  client() { REDISCLI_AUTH=app timeout "${limit:-60}" redis-cli -e -h "$(ip "$1")" -p "$port" $2; }
  create() { client "$1" 'SET created yes' >/dev/null; }
  insert() { client "$1" "ZADD t $2 $2" >/dev/null; }
  numbers() { client "$1" 'ZRANGE t 0 -1'; }
  ;;
esac

write() {
  eventually insert $primary $((acknowledged + 1))
  acknowledged=$((acknowledged + 1))
}
refuses() { ! limit=1 insert "$1" 999 2>/dev/null || fail "member $1 acknowledged a write"; }
holds() { diff <(seq $acknowledged) <(numbers "$1"); }
complete() { for n; do eventually holds "$n"; done; }

step "only the first member creates a database, and it starts read-only"
prepare 1
! (become 1 timeout 60 docker-entrypoint.sh "${options[@]//MEMBER/$top/1}") &>"$top/1/log" && grep -q 'contains no database' "$top/1/log" ||
  fail "member 1 did not refuse to create a database"
prepare 0
initialize=true launch 0
eventually run 0 status
! create 0 2>/dev/null || fail "a member that was not promoted accepts writes"
promote 0
create 0
write

step "replicas copy the primary"
join 1
write
join 2
sync=true
promote 0
eventually reports 0 replicas=2
write
complete 1 2
refuses 1

step "a restart in place keeps the roles"
crash 0
launch 0
write
crash 2
launch 2
write
complete 1 2

step "replicas detach from a frozen primary, and then it acknowledges nothing"
run 2 detach
write
complete 1
signal STOP 0
eventually reports 1 streaming=false
run 1 detach
run 1 detach
signal CONT 0
(($(position 1) > $(position 2))) || fail "member 1 has more data than member 2, but no higher position"
crash 2
launch 2
eventually run 2 status
eventually reports 0 replicas=0
refuses 0
reports 2 streaming=false >/dev/null || fail "a restart in place has undone detach"

step "failover, and the old primary loses only what it did not acknowledge"
crash 0
promote 1
follow 2
write
join 0
complete 0 1 2

step "switchover, and the old primary keeps its data"
stop 1
run 0 detach
run 2 detach
[ "$(position 0)" = "$(position 2)" ] || fail "the replicas have different positions after a clean shutdown"
promote 0
follow 2
write
join 1
complete 0 1 2

step "a replica crashes, the primary crashes immediately after a commit, and both return with it"
crash 1
write
[ "$image" != redis ] || complete 2
crash 0
run 2 detach
eventually reports 2 position
promote 2
join 0
join 1
write
complete 0 1 2

step "after a power failure, the last primary is promoted again"
for n in 0 1 2; do crash $n; done
[ "$image" != postgres ] || arguments=(-c max_connections=50) # a standby refuses a lower value than its primary had
for n in 0 2; do
  prepare $n
  launch $n
done
eventually run 2 status
refuses 2
promote 2
follow 0
write
complete 0 2

if [ "$image" = mariadb ]; then
  step "a commit that the only replica has received during rejoin does not block the primary permanently"
  stop 0
  ! limit=1 insert 2 $((acknowledged + 1)) || fail "a commit did not wait for a replica"
  acknowledged=$((acknowledged + 1))
  join 0
  kills_server() { run 2 status 2>&1 | grep 'killed the server' || [ "${PIPESTATUS[1]}" = 0 ]; }
  eventually kills_server
  wait "${pids[2]}" || true
  launch 2
  write
  complete 0 2
fi

step "a frozen replica stops counting, and turning synchronous commit off releases the waiting commit"
sync=false
promote 2
sync=true
promote 2
signal STOP 0
if [ "$image" != redis ]; then # which refuses writes instead of waiting
  insert 2 $((acknowledged + 1)) &
  waiting=$!
  acknowledged=$((acknowledged + 1))
fi
eventually reports 2 replicas=0
[ "$image" = redis ] || kill -0 $waiting || fail "a commit did not wait for the frozen replica"
crash 0
sync=false
promote 2
[ "$image" = redis ] || wait $waiting
write
complete 2

case $image in
postgres)
  [ "$(client 2 'SHOW max_connections')" = 50 ] || fail "max_connections was not lowered"
  step "a replica is rebuilt after an interrupted rewind, or if the primary has removed its WAL"
  chmod +t 0/var/lib/postgresql/data/global
  needs_rebuild 0 interrupted
  client 2 'ALTER SYSTEM SET wal_keep_size = 0'
  client 2 'SELECT pg_reload_conf()' >/dev/null
  for n in 1 2 3; do client 2 'SELECT pg_switch_wal(); CHECKPOINT' >/dev/null; done
  needs_rebuild 1 'no longer has the WAL'
  ;;
mariadb)
  step "a member with a transaction that the primary lacks is rebuilt"
  prepare 0
  launch 0
  eventually run 0 ready
  mariadb --no-defaults -S 0/run/mysqld/mysqld.sock -u root -proot -e 'INSERT INTO app.t VALUES (999)'
  stop 0
  needs_rebuild 0 'transactions that the primary lacks'
  ;;
redis)
  step "a server that has only a snapshot starts with its data"
  client 2 SAVE >/dev/null
  stop 2
  rm -r 2/data/appendonlydir
  touch 2/data/temp-rewriteaof-bg-1.aof # as after a crash
  prepare 2
  launch 2
  complete 2
  ;;
esac
! grep -F secret "$top"/*/log || fail "a log contains the replication password"
step done
