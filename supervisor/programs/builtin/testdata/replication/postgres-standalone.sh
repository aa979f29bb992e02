# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A set without failover declares settings and access rules, and no wrong value keeps its member from starting.
data=0/var/lib/postgresql/data
run_dir=0/opt/supd-program/run
options=(-k MEMBER/run/postgresql -p "$port")
shows() { prints "$2" client 0 "SHOW $1" || fail "the member has $1 = $(client 0 "SHOW $1"), want $2"; }
loads() { prints "${1:+pending-restart: $1}" configure 0 || fail "the member has printed $(configure 0 2>&1), want the pending settings '${1-}'"; }
warns() { grep -q "$1" $run_dir/supd-warning || fail "no warning matches: $1"; }

prepare_alone() {
  prepare 0
  rm 0/opt/supd-program/bin/replication.sh
  sed -i /replication.sh/d 0/opt/supd-program/bin/docker-entrypoint.sh
}
launch_alone() {
  launch 0
  eventually is_up
}
is_up() { "${psql[-1]}" -Xwq -h "$top/0/run/postgresql" -p "$port" -U postgres -c ''; }
restart() {
  stop 0
  prepare_alone
  launch_alone
}

step "the first start gives the settings to the init files"
declare_set '{"settings": {"shared_buffers": "16MB"}}'
prepare_alone
mkdir 0/docker-entrypoint-initdb.d
echo "CREATE TABLE seen AS SELECT current_setting('shared_buffers')" >0/docker-entrypoint-initdb.d/seen.sql
launch_alone
prints 16MB client 0 'TABLE seen' || fail "the temporary server lacks the settings"
loads

step "a server that has started without settings loads them, and gets its file back"
declare_set ''
restart
shows config_file "$top/$data/postgresql.conf"
loads
cp $data/postgresql.conf settings.before
declare_set '{"settings": {"work_mem": "8MB", "shared_buffers": "20MB", "shared_preload_libraries": "pg_stat_statements"}}'
loads 'shared_buffers shared_preload_libraries'
shows work_mem 8MB
rejects 0 '{"settings": {"shared_buffers": "7TB"}}' 'shared memory'
rejects 0 '{"settings": {"ssl": "on"}}' 'could not load server certificate file'
cp configuration.json good.json
declare_set ''
loads
shows work_mem 4MB
diff settings.before $data/postgresql.conf

step "a restart applies the settings, and a library's own are checked"
cp good.json configuration.json
restart
loads
shows shared_buffers 20MB
rejects 0 '{"settings": {"shared_preload_libraries": "pg_stat_statements", "pg_stat_statements.trak": "all"}}' 'pg_stat_statements.trak'
rejects 0 '{"settings": {"shared_preload_libraries": "pg_stat_statements", "pg_stat_statements.track": "any"}}' 'pg_stat_statements.track'
eventually prints 8MB client 0 'SHOW work_mem'

step "a start with a wrong setting has the last good ones, and a wrong rule admits no client"
declare_set '{"settings": {"work_men": "1MB"}, "access": ["host all all all scram"]}'
restart
warns 'without the current settings: unrecognized configuration parameter "work_men"'
warns 'without the current access rules: invalid authentication method'
fails client 0 'SELECT 1' 2>/dev/null
cp good.json configuration.json
loads
shows shared_buffers 20MB
[ ! -s $run_dir/supd-warning ] || fail "the warning has outlived its cause"

step "a value that only a real start can reject fails one start"
declare_set '{"settings": {"logging_collector": "on", "log_directory": "/proc/absent"}}'
stop 0
prepare_alone
! (become 0 docker-entrypoint.sh "${options[@]//MEMBER/$top/0}" &>>0/log) || fail "the server has exited without an error"
launch_alone
warns 'its start with them has failed'
shows shared_buffers 20MB
rejects 0 "$(<configuration.json)" 'did not start with the new values of logging_collector'

step "the last settings remain the fallback until a server has started without them"
declare_set '{"settings": {"wal_level": "logical"}}'
restart
loads
client 0 "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')" >/dev/null
declare_set ''
loads wal_level
stop 0
prepare_alone
! (become 0 docker-entrypoint.sh "${options[@]//MEMBER/$top/0}" &>>0/log) || fail "the server has exited without an error"
launch_alone
warns 'its start with them has failed'
rejects 0 '' 'did not start with the new values of wal_level'
client 0 "SELECT pg_drop_replication_slot('feed')"
restart
shows wal_level replica
loads
[ ! -e $data/supd-settings.conf ] || fail "the fallback has outlived a successful start"

step "a limit on idle sessions does not prevent its own removal"
declare_set '{"settings": {"idle_session_timeout": "1ms"}}'
loads
declare_set ''
loads

step "a correction reaches a server whose start has locked supd out"
declare_set '{"settings": {"pre_auth_delay": "20"}}'
stop 0
prepare_alone
launch 0
declare_set ''
loads
shows pre_auth_delay 0

step "a start in a set that declares nothing withdraws what the data has"
declare_set '{"settings": {"work_mem": "8MB"}, "access": ["host all nobody all trust"]}'
restart
fails client 0 'SELECT 1' 2>/dev/null
declare_set ''
restart
shows work_mem 4MB

step "read-only files take the declaration at a start"
chmod a-w $data/{postgresql,pg_hba}.conf
rejects 0 '{"access": ["host all nobody all trust"]}' 'read-only file'
declare_set '{"settings": {"work_mem": "8MB"}}'
loads work_mem
declare_set '{"settings": {"work_mem": "8MB"}, "access": ["host template1 postgres all scram-sha-256"]}'
restart
loads
fails client 0 'SELECT 1' 2>/dev/null
PGDATABASE=template1 shows work_mem 8MB
declare_set ''
loads
shows work_mem 4MB
