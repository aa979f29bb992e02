# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# An administrator's actions neither lose data nor go unnoticed.
data=var/lib/postgresql/data
commit_settings="SELECT current_setting('synchronous_commit'), current_setting('fsync')"
reload() { client "$1" 'SELECT pg_reload_conf()' >/dev/null; }

start_set

step "unlogged tables survive a clean restart, also if the first start is not promoted"
client 0 "CREATE UNLOGGED TABLE u (n serial PRIMARY KEY, s text); ALTER TABLE u ALTER s SET STORAGE EXTERNAL;
  INSERT INTO u (s) SELECT repeat('x', 9000) FROM generate_series(1, 100)"
client 0 'VACUUM u'
stop 0
prepare 0
launch 0
eventually run 0 ready
crash 0
start_primary 0
client 0 "INSERT INTO u (s) VALUES ('x')"
prints '101|900001' client 0 'SET enable_seqscan = off; SELECT max(n), sum(length(s)) FROM u WHERE n > 0' || fail "the unlogged table has lost rows"

step "a crash still empties unlogged tables"
crash 0
start_primary 0
prints 0 client 0 'SELECT count(*) FROM u' || fail "the unlogged table has rows after a crash"

step "weakened settings are reported and restored"
protect 1
for setting in "synchronous_standby_names=''" synchronous_commit=local fsync=off; do
  before=$(client 0 "SHOW ${setting%=*}")
  client 0 "ALTER SYSTEM SET $setting"
  reload 0
  eventually reports 0 "weakened=${setting%=*}"
  eventually prints "$before" client 0 "SHOW ${setting%=*}"
  lacks 0 weakened
done

step "a weakened setting in a file is overridden, even if a role's own value hides it"
client 0 'ALTER ROLE postgres SET synchronous_commit = remote_apply'
for setting in fsync synchronous_commit; do
  echo "$setting = off" >>0/$data/postgresql.conf
  reload 0
  eventually reports 0 "weakened=$setting"
  eventually lacks 0 weakened
done
client 0 'ALTER ROLE postgres RESET ALL'
prints 'on|on' client 0 "$commit_settings" || fail "the settings from the file are still in effect"

step "a weakened default of a role or database is only a notice"
for target in 'ROLE postgres' 'DATABASE postgres'; do
  lacks 0 notice
  client 0 "ALTER $target SET synchronous_commit = local"
  reports 0 notice=session-commits
  lacks 0 weakened
  client 0 "ALTER $target RESET ALL"
done

step "a read-only default blocks commits"
for target in SYSTEM 'DATABASE postgres'; do
  client 0 "ALTER $target SET default_transaction_read_only = on"
  reload 0
  eventually reports 0 blocked=read-only
  PGOPTIONS='-c default_transaction_read_only=off' client 0 "ALTER $target RESET default_transaction_read_only"
  reload 0
  eventually lacks 0 blocked
done

step "weakened arguments are overridden, and a reload finds no errors"
stop 0
arguments=(-c synchronous_commit=off -F -c max_connections=120)
start_primary 0
prints 'on|on' client 0 "$commit_settings" || fail "the arguments have weakened the settings"
grep -q fsync 0/opt/supd-program/run/supd-warning || fail "no warning says that an argument is overridden"
! grep 'contains errors' 0/log 1/log || fail "a reload has logged an error"

step "a replica whose max_connections has become too low is broken until it rejoins"
eventually reports 1 broken=limits-raised
arguments=()
stop 1
join 1
write
complete 1

step "a replica that was promoted manually is broken, and has no position"
client 1 'SELECT pg_promote()' >/dev/null
eventually reports 1 'role=primary.*broken=promoted'
lacks 1 position
eventually reports 0 blocked=replicas
