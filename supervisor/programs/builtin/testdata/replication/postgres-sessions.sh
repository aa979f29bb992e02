# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Each of supd's logins works, whatever the user has done to the superuser and to the defaults of sessions.
run_dir=$top/0/opt/supd-program/run

start_set
timeouts=(statement_timeout lock_timeout idle_in_transaction_session_timeout idle_session_timeout)
(($(<0/var/lib/postgresql/data/PG_VERSION) < 17)) || timeouts+=(transaction_timeout)

# administer N SQL works in each of the situations.
administer() {
  PGOPTIONS="$(printf -- '-c %s=0 ' "${timeouts[@]}") -c default_transaction_read_only=off -c role=none" \
    "${psql[-1]}" -XAtq -h "$top/$1/run/postgresql" -p "$port" -U administrator -d postgres -c "$2"
}

# A session that uses the schema trap finds these empty tables in place of the catalogs.
client 0 'CREATE ROLE administrator LOGIN SUPERUSER; CREATE ROLE powerless; CREATE SCHEMA trap; GRANT USAGE ON SCHEMA trap TO PUBLIC;
  CREATE TABLE trap.pg_database (); CREATE TABLE trap.pg_stat_activity (); CREATE TABLE trap.pg_replication_slots ()'
client 0 'ALTER FUNCTION md5(text) RENAME TO unsupported' # as in FIPS mode
join 1

situations=(
  'ALTER ROLE ALL SET default_transaction_read_only = on'
  'ALTER ROLE ALL SET default_transaction_isolation = serializable'
  'ALTER ROLE ALL SET search_path = trap, pg_catalog'
  'ALTER ROLE postgres SET role = powerless'
)
for name in "${timeouts[@]}"; do situations+=("ALTER ROLE ALL SET $name = '1ms'"); done
situations+=('ALTER ROLE postgres NOLOGIN')

logs_in_manager() { lacks 0 refusing && run 0 checkpoint; }
logs_in_limits() { (become 0 program-data limits); }
logs_in_upgrade() { (become 0 program-upgrade analyze); }

logs_in_declarations() {
  declare_set "{\"logins\": [{\"name\": \"user$round\", \"verifier\": \"password\"}]}"
  configure 0 && prints "user$round" administer 0 "SELECT 'user$round'::regrole"
}

logs_in_collations() {
  rm -f "$run_dir/collations-due"
  (become 0 program-data check) && grep never "$run_dir/collations-due"
}

# The check asks for a base backup after it has queried the server.
logs_in_archive() {
  mkdir -p repository
  grep needs=base <(become 0 "PROGRAM_ARCHIVE_LOCATION=$top/repository" SUP_ARCHIVE_KEEP=60 SUP_ARCHIVE_LINEAGE=20260101T000000Z "$top/supd-db" postgres check)
}

# The replica has received the situation, so that applies to its temporary server too.
logs_in_rejoin() { stop 1 && prepare 1 && run 1 rejoin; }

logins=(manager limits declarations collations upgrade rejoin)
if type -P pgbackrest >/dev/null; then logins+=(archive); fi

for round in "${!situations[@]}"; do
  step "${situations[round]}"
  administer 0 "ALTER ROLE ALL RESET ALL; ALTER ROLE postgres RESET ALL; ${situations[round]}"
  eventually prints t administer 0 'SELECT replay_lsn = pg_current_wal_flush_lsn() FROM pg_stat_replication'

  for login in "${logins[@]}"; do
    "logs_in_$login" &>output || report_failure "$login after ${situations[round]}: $(<output)"
  done
  launch 1
  follow 1
done
[ ! -e failures ] || fail "some logins have failed"

step "a copy, a rewind and their replicas work under the shortest declared timeouts"
declare_set "{\"settings\": {$(printf '"%s": "1ms", ' "${timeouts[@]:0:4}" wal_sender_timeout) \"tcp_user_timeout\": \"1\"}}"
for n in 0 1; do configure $n; done
join 2
crash 0
run 2 detach
promote 2
join 0
grep -q 'pg_rewind: Done' 0/log || fail "member 0 was not rewound"
administer 2 'INSERT INTO t VALUES (2)'
eventually prints 2 administer 0 'SELECT max(n) FROM t'
! grep 'terminating.*timeout' 2/log || fail "a timeout has ended one of supd's sessions"
