# shellcheck shell=bash disable=SC2034,SC2154,SC2016 # harness.sh shares its variables, and verifiers contain dollar signs
# A set with failover declares settings, access rules, logins and databases.
data=var/lib/postgresql/data
first='SCRAM-SHA-256$4096:MDEyMzQ1Njc4OWFiY2RlZg==$R3GWyjh8l8ErHf1JbhDUZeh2+T+8kIC8gHkA3HxxbIY=:6m1fH7Q1u96ecRJYwTmW6CdOQicSAHf86OxBJObB+iM='
second='SCRAM-SHA-256$4096:MDEyMzQ1Njc4OWFiY2RlZg==$54rBMw8MPACtzOoLBi5wke9Xw9ldqIr24CT9GFL/nKw=:iY+/FMQ67QySxRKY5Ux4TEK0s+uJYGarw+2F2XFkj9U='
shows() { prints "$3" client "$1" "SHOW $2" || fail "member $1 has $2 = $(client "$1" "SHOW $2"), want $3"; }
loads() { prints "${2:+pending-restart: $2}" configure "$1" || fail "member $1 has printed $(configure "$1" 2>&1), want the pending settings '${2-}'"; }

# as_login N USER PASSWORD DATABASE [SQL]
as_login() { PGPASSWORD=$3 PGUSER=$2 PGDATABASE=$4 "${psql[-1]}" -XAtqw -h "$(ip "$1")" -p "$port" -c "${5:-SELECT 1}"; }

# digests N prints what the member's manager reports about its files.
digests() { grep '^files ' "$1/opt/supd-program/run/supd-notices"; }
agree() { digests "$1" && prints "$(digests "$1")" digests "$2"; }

modes=(required required required)
start_set
protect 1
cp 0/$data/pg_hba.conf rules.before

step "running members load settings, which override ALTER SYSTEM and stay text"
client 0 "ALTER SYSTEM SET work_mem = '1MB'"
client 0 "ALTER SYSTEM SET temp_buffers = '9MB'"
declare_set '{"settings": {"work_mem": "32MB", "search_path": "\"$user\", public, \"a b\"", "app.note": "it'\''s \\ #ü\nfsync = off"}}'
for n in 1 0 0; do loads $n; done
for n in 0 1; do shows $n work_mem 32MB; done
shows 0 temp_buffers 9MB
eventually fails agree 0 1
client 0 'ALTER SYSTEM RESET temp_buffers'
eventually agree 0 1
shows 0 search_path '"$user", public, "a b"'
shows 0 app.note $'it\'s \\ #ü\nfsync = off'

step "a wrong name or value is refused with the server's message, and changes nothing"
rejects 1 '{"settings": {"work_men": "1MB"}}' 'unrecognized configuration parameter "work_men"'
rejects 1 '{"settings": {"work_mem": "1 MiB"}}' 'invalid value for parameter "work_mem": "1 MiB". Valid units'
rejects 1 '{"settings": {"shared_preload_libraries": "absent"}}' 'could not access file "absent"'
rejects 1 '{"settings": {"session_preload_libraries": "absent"}}' 'could not access file "absent"'
rejects 1 '{"settings": {"superuser_reserved_connections": "500"}}' 'must be less than'
rejects 1 '{"settings": {"shared_buffers": "32MB"}}' 'command line overrides the setting shared_buffers'
rejects 1 '{"access": ["host all all all md5", "host all all all scram"]}' 'invalid authentication method "scram" in access rule 2'
rejects 1 '{"databases": [{"name": "shop", "extensions": ["pg_trigram"]}]}' 'extension "pg_trigram" is not available'
rejects 0 '{"settings": {"work_mem": "2MB"}, "databases": [{"name": "shop", "owner": "absent"}]}' 'role "absent" does not exist'
rejects 1 '{"settings": {"pre_auth_delay": "3"}}' 'replicas cannot log in'
for n in 0 1; do eventually prints 32MB client $n 'SHOW work_mem'; done

step "the primary creates logins and databases without a replica, and only the declared rules admit clients"
declare_objects() {
  declare_set '{"access": ["host postgres postgres all scram-sha-256", "host \"shöp x\" all all scram-sha-256"],
    "logins": [{"name": "o'\''a\"\\", "verifier": "'"$1"'"}], "databases": [{"name": "shöp x", "owner": "o'\''a\"\\", "extensions": ["pg_trgm"]}]}'
}
login=$'o\'a"\\'
declare_objects "$first"
loads 1
stop 1
loads 0
join 1
for n in 0 1; do
  eventually prints 1 as_login $n "$login" first 'shöp x' "SELECT public.similarity('a', 'a')"
  fails as_login $n "$login" first postgres 2>/dev/null
  shows $n work_mem 4MB
done
as_login 0 "$login" first 'shöp x' 'CREATE TABLE owned ()'
PGSSLMODE=disable fails as_login 0 "$login" first 'shöp x' 2>/dev/null
declare_objects "$second"
loads 0
as_login 0 "$login" second 'shöp x' >/dev/null
fails as_login 0 "$login" first 'shöp x' 2>/dev/null
! grep -F 'SCRAM-SHA-256$' 0/log || fail "the log contains a verifier"

step "a database that its owner has broken is reported, and holds back no other change"
as_login 0 "$login" second 'shöp x' 'DROP SCHEMA public CASCADE' 2>/dev/null
sed -i 's/"access": \[/&"host template1 all all scram-sha-256", /' configuration.json
for _ in 1 2; do loads 0; done
as_login 0 "$login" second template1 >/dev/null
grep -q 'databases-incomplete shöp x' 0/opt/supd-program/run/supd-notices
as_login 0 "$login" second 'shöp x' 'CREATE SCHEMA public'
declare_objects "$second"
loads 0
fails grep databases-incomplete 0/opt/supd-program/run/supd-notices

step "a new replica has the rules, and withdrawing them restores the user's file but drops nothing"
join 2
fails as_login 2 "$login" second postgres 2>/dev/null
eventually agree 0 2
declare_set ''
for n in 2 1 0; do
  loads $n
  diff rules.before $n/$data/pg_hba.conf
done
as_login 0 "$login" second postgres >/dev/null
stop 2

step "a raised limit waits for a restart, replicas first"
declare_set '{"settings": {"max_connections": "120"}}'
for n in 1 0; do loads $n max_connections; done
stop 1
join 1
loads 1
stop 0
start_primary 0
loads 0
write
complete 1

step "a lowered limit waits until the primary has restarted with it"
declare_set '{"settings": {"max_connections": "80"}}'
loads 0 max_connections:lowered
stop 1
join 1
shows 1 max_connections 120
loads 1 max_connections:lowered

step "a former primary rejoins while a lowered limit waits"
for next in 1 0; do
  stop $((1 - next))
  eventually run $next detach
  promote $next
  join $((1 - next))
  write
  complete $((1 - next))
done

stop 0
start_primary 0
loads 0
write
complete 1
stop 1
join 1
loads 1
for n in 0 1; do shows $n max_connections 80; done

step "a setting that is withdrawn before the restart no longer waits"
declare_set '{"settings": {"max_connections": "80", "max_files_per_process": "500"}}'
loads 0 max_files_per_process
declare_set '{"settings": {"max_connections": "80"}}'
loads 0

step "supd's sessions and replication survive a new password of the superuser"
declare_set '{"settings": {"max_connections": "80"}, "logins": [{"name": "postgres", "verifier": "'"$first"'"}]}'
sed -i '/^local/s/trust/scram-sha-256/' {0,1}/$data/pg_hba.conf
for n in 1 0; do loads $n; done
eventually as_login 1 postgres first postgres
for n in 1 0; do
  loads $n
  run $n ready
done
eventually reports 0 replicas=1
as_login 0 postgres first postgres 'INSERT INTO t VALUES (0)'
