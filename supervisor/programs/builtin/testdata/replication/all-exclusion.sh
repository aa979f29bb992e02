# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# An excluded member acknowledges nothing, although it keeps trying to replicate. It gets no command until it rejoins.

# is_ignored expects that the primary commits only while member 1 follows it.
is_ignored() {
  run 1 detach
  eventually reports 0 replicas=0
  refuses 0
  follow 1
  write
  eventually lacks_refused
  eventually reports 0 replicas=1
}

# lacks_refused removes the refused write, which has completed when member 1 came back. Redis rejects such a write instead.
lacks_refused() { [ "$image" = redis ] || { client 0 'DELETE FROM t WHERE n = 999' && holds 0; }; }

step "a member that a scale-up adds gets its identity without a promotion"
members='0 1'
[ "$image" != redis ] || options+=(--unixsocket MEMBER/run/redis.sock)
start_set
protect 1
members='0 1 2'
reports 0 excludes=true
join 2
eventually reports 0 replicas=2

step "an exclusion does not hide an administrator's earlier change of the shared account"
case $image in
mariadb) as_root 0 'SET sql_log_bin = 0; REVOKE TRIGGER ON *.* FROM supd_replication' ;;
redis) client 0 'ACL SETUSER supd_replication +flushall' ;;
esac
excluded=2
promote 0
[ "$image" = postgres ] || eventually reports 0 weakened=accounts:supd_replication

step "the primary ignores an excluded member"
reports 0 replicas=1
is_ignored

if [ "$image" = redis ]; then
  step "the archive can still take a backup of the primary"
  (become 0 env "REDISCLI_AUTH=$password" "$top/supd-db" redis snapshot "$top/0/run/redis.sock" supd_replication INFO "$top/backup.rdb")
  grep -qa created backup.rdb || fail "the backup lacks the data"
fi

step "a status command with an outdated view changes nothing, and neither does a restart in place"
excluded='' run 0 status
crash 0
launch 0
is_ignored

step "the exclusion holds through later promotions, while the former primary is a replica"
stop 0
run 1 detach
eventually reports 1 position
promote 1
join 0
write
stop 1
run 0 detach
eventually reports 0 position
promote 0
join 1
write
is_ignored

step "the member rejoins when it has stopped, and acknowledges commits again"
crash 2
excluded=''
promote 0
join 2
run 1 detach
write
follow 1
complete 1 2

if [ "$image" = mariadb ]; then
  step "a lock that interrupts a change of the accounts leaves nothing behind"
  holder="FROM information_schema.PROCESSLIST WHERE info = 'DO SLEEP(119)'"
  as_root 0 'LOCK TABLES mysql.db READ; DO SLEEP(119)' &>/dev/null &
  eventually prints 1 as_root 0 "SELECT COUNT(*) $holder"
  excluded=2 fails run 0 promote
  as_root 0 "KILL $(as_root 0 "SELECT id $holder")"
  promote 0
  prints 1 as_root 0 'SELECT @@strict_password_validation' || fail "the password policy has stayed weakened"
  run 2 detach
  follow 2
fi

step "a member with the shared identity is ignored too, also after a restart in place"
own_identity=false follow 2
eventually reports 0 replicas=2
excluded=2
promote 0
is_ignored
crash 0
launch 0
is_ignored

step "a member rejoins while another one is excluded"
crash 1
join 1
write
complete 1

case $image in
mariadb) readmit() { as_root 0 'ALTER USER supd_replication_2 ACCOUNT UNLOCK; GRANT REPLICATION SLAVE ON *.* TO supd_replication'; } ;;
redis) readmit() { client 0 'ACL SETUSER supd_replication_2 on nopass +@all' && client 0 'ACL SETUSER supd_replication +psync +replconf'; } ;;
postgres) readmit() { client 0 "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (supd_replica)'" && client 0 'SELECT pg_reload_conf()'; } ;;
esac
step "the primary reports and undoes an administrator's attempt to admit the member"
readmit >/dev/null
eventually reports 0 'weakened=\(accounts\|synchronous_standby_names\)'
is_ignored

if [ "$image" = postgres ]; then
  step "an excluded member rejoins after it has got ahead of the new primary, and has fetched that one's timeline from the old one"
  run 1 detach
  client 0 'SET synchronous_commit = local; CREATE TABLE lost AS SELECT generate_series(1, 20000)'
  eventually prints 20000 client 2 'SELECT count(*) FROM lost'
  crash 0
  eventually reports 1 position
  promote 1
  join 0
  eventually grep 'forked off current database system timeline' 2/log
  stop 2
  excluded=''
  promote 1
  join 2
  write
  complete 0 2
  fails client 2 'TABLE lost' 2>/dev/null

  step "a primary whose arguments repeat the shared name works without exclusions"
  stop 1
  arguments=(-c 'synchronous_standby_names=ANY 1 (supd_replica)') own_identity=false
  start_primary 1
  lacks 1 excludes=true
  follow 0
  write
fi
