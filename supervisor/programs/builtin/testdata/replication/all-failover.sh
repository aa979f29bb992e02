# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A set survives crashes, freezes, failovers and rejoins.

step "only the first member creates a database, and it starts read-only"
prepare 1
! (become 1 timeout 60 docker-entrypoint.sh "${options[@]//MEMBER/$top/1}") &>"$top/1/log" || fail "member 1 started without a database"
grep -q 'contains no database' "$top/1/log" || fail "member 1 did not refuse to create a database"
prepare 0
initialize=true launch 0
eventually run 0 status
! create 0 2>/dev/null || fail "a member that was not promoted accepts writes"
promote 0
create 0
load_realistic 0
write

step "replicas copy the primary"
join 1
write
join 2
sync=true
promote 0
eventually reports 0 replicas=2
write
identical 1 2
refuses 1

# shellcheck source=outsiders.sh
. ./outsiders.sh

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
identical 0 1 2

step "switchover, and the old primary keeps its data"
stop 1
run 0 detach
run 2 detach
[ "$(position 0)" = "$(position 2)" ] || fail "the replicas have different positions after a clean shutdown"
promote 0
follow 2
write
join 1
identical 0 1 2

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
identical 0 1 2

step "after a power failure, the last primary is promoted again"
for n in 0 1 2; do crash $n; done
[ "$image" != postgres ] || arguments=(-c max_connections=50) # a standby refuses a lower value than its primary had
for n in 0 2; do
  prepare $n
  launch $n
done
eventually run 2 status
refuses 2
if [ "$image" != redis ]; then # which forgets its position
  eventually run 0 detach
  run 2 detach
  (($(position 2) >= $(position 0))) || fail "the last primary reports a lower position than its replica"
fi
promote 2
follow 0
write
identical 0 2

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
[ "$image" = redis ] || kill -0 "$waiting" || fail "a commit did not wait for the frozen replica"
crash 0
sync=false
promote 2
[ "$image" = redis ] || wait "$waiting"
write
complete 2

case $image in
postgres)
  [ "$(client 2 'SHOW max_connections')" = 50 ] || fail "max_connections was not lowered"
  step "a replica is rebuilt after an interrupted rewind, or if the primary has removed its WAL"
  chmod +t 0/var/lib/postgresql/data/global
  needs_rebuild 0 interrupted
  client 2 'ALTER SYSTEM SET wal_keep_size = 0'
  client 2 'ALTER SYSTEM SET max_slot_wal_keep_size = 0'
  client 2 'SELECT pg_reload_conf()' >/dev/null
  for n in 1 2 3; do client 2 'SELECT pg_switch_wal(); CHECKPOINT' >/dev/null; done
  needs_rebuild 1 'no longer has the WAL'
  ;;
mariadb)
  step "a member with a transaction that the primary lacks is rebuilt"
  prepare 0
  launch 0
  eventually run 0 ready
  as_root 0 'INSERT INTO t VALUES (999)'
  stop 0
  needs_rebuild 0 'transactions that the primary lacks'
  ;;
redis)
  step "a server that has only a snapshot starts with its data"
  client 2 SAVE >/dev/null
  checksums 2 >checksums.saved
  stop 2
  rm -r 2/data/appendonlydir 2/data/supd-extent
  touch 2/data/temp-rewriteaof-bg-1.aof # as after a crash
  prepare 2
  launch 2
  complete 2
  checksums 2 | diff checksums.saved -
  ;;
esac
