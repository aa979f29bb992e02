# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# The commands report what an administrator has done, and a server that refuses something stays ready.

# admin COMMAND uses a connection to member 0 that was opened earlier.
admin() {
  local answer
  echo "$1" >&"$held"
  read -r -t 60 -u "$held" answer
  [[ $answer != -* ]] || fail "$1: $answer"
}
sessions() { client 0 'CLIENT LIST TYPE normal' | grep 'user=supd_replication' | grep -v ' age=[01] '; }

# shows TEXT expects the primary to report the text, and to be ready.
shows() {
  eventually reports 0 "$1"
  eventually run 0 ready
}

step "commands that failover needs cannot be removed"
refuses_arguments() {
  prepare 1
  run 1 rejoin
  fails quietly_serves "${@:2}"
  grep -q "rename-command $1" 1/opt/supd-program/run/refusal || fail "the member did not refuse ${*:2}"
}
quietly_serves() { (become 1 timeout 20 docker-entrypoint.sh "$@") &>>1/log; }
echo 'rename-command "info" ""' >hardened.conf
refuses_arguments 'removes CONFIG' --rename-command CONFIG ''
refuses_arguments 'removes INFO' "$top/hardened.conf"
refuses_arguments 'changes PSYNC' --rename-command PSYNC other

step "but they can be renamed"
printf '%s\n' 'rename-command info "FACTS"' 'rename-command REPLICAOF FOLLOW' 'user reader on nopass +get' >hardened.conf
arguments=(--rename-command CONFIG SETTINGS --include "$top/hardened.conf" --busy-reply-threshold 100)
start_set
protect 1
eventually reports 1 'role=replica position=[0-9]* received=[0-9]*'
eventually lacks 0 'blocked\|refusing\|notice\|durable'
exec {held}<>"/dev/tcp/$(ip 0)/$port"
admin 'AUTH app'

step "the session returns after CLIENT KILL, and survives a full connection table"
eventually sessions
admin 'CLIENT KILL TYPE normal'
run 0 status
eventually sessions
admin 'SETTINGS SET maxclients 1'
shows 'replicas=1 refusing=connections'
admin 'CLIENT KILL TYPE normal'
shows '^refusing=connections$'
admin 'SETTINGS SET maxclients 100'

step "each cause of failed writes has a name"
admin 'SETTINGS SET maxmemory 1'
shows blocked=memory
admin 'SETTINGS SET maxmemory 0 min-replicas-to-write 2'
shows blocked=replicas
admin 'SETTINGS SET min-replicas-to-write 1'
admin 'SETTINGS SET save "3600 1"'
rm -f 0/data/dump.rdb
mkdir 0/data/dump.rdb # the save cannot replace it
admin BGSAVE
notices_snapshot() { (become 0 "$top/supd-db" redis limits "$top/0/opt/supd-program/run") && grep snapshot-failed 0/opt/supd-program/run/supd-notices; }
eventually notices_snapshot
write # a failed snapshot is no such cause, unless the user insists
admin 'SETTINGS SET stop-writes-on-bgsave-error yes'
shows blocked=persistence
admin 'SETTINGS SET save ""'
admin "FOLLOW $(ip 0) 0"
shows 'role=replica replicas=0 blocked=read-only'
promote 0
write

step "a pause and a long script are not a failure, but a frozen server is"
admin 'CLIENT PAUSE 600000 WRITE'
client 0 'SET paused yes' &
shows 'replicas=1 blocked=lock'
admin 'CLIENT UNPAUSE'
wait $!
client 0 'EVAL repeat(function()end)()until(false) 0' &>/dev/null &
shows '^refusing=busy$'
admin 'SCRIPT KILL'
wait $! || true # the script was killed
signal STOP 0
(become 0 timeout 4 program-replication ready) && fail "a frozen server is ready"
signal CONT 0

step "the account is restored after any change"
for change in 'DELUSER supd_replication' 'SETUSER supd_replication -psync -sync' 'SETUSER supd_replication reset' \
  'DELUSER supd_replication_1' 'SETUSER supd_replication_1 off'; do
  eventually lacks 0 weakened
  admin "ACL $change"
  admin 'CLIENT KILL TYPE replica'
  reports 0 'position=.*weakened=accounts:supd_replication[_N]*'
  eventually reports 0 replicas=1
done
write

step "changes to users, and an account that cannot be restored"
admin 'SETTINGS SET requirepass other'
eventually lacks 0 'refusing\|notice'
admin 'ACL SETUSER clerk on nopass'
shows notice=acl
admin 'ACL DELUSER supd_replication'
shows '^refusing=password$'

client 1 'CLIENT PAUSE 600000 ALL'
eventually reports 1 '^refusing=paused$'
eventually run 1 ready

step "a snapshot that fails does not prevent a shutdown"
admin 'SETTINGS SET save "3600 1" shutdown-timeout 0'
kill -TERM "${pids[0]}"
eventually exited "${pids[0]}"
