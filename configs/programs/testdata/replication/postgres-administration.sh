# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# An administrator's actions neither lose data nor go unnoticed.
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
  client 0 'SELECT pg_reload_conf()' >/dev/null
  eventually reports 0 "weakened=${setting%=*}"
  eventually prints "$before" client 0 "SHOW ${setting%=*}"
  lacks 0 weakened
done

step "a replica that was promoted manually is broken, and has no position"
client 1 'SELECT pg_promote()' >/dev/null
eventually reports 1 broken=promoted
lacks 1 position

step "a server that refuses the probe's login is ready, and a dead one is not"
sed -i '1i local all all reject' 0/var/lib/postgresql/data/pg_hba.conf
client 0 'SELECT pg_reload_conf()' >/dev/null
eventually fails run 0 status
run 0 ready
crash 0
fails run 0 ready
