# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A write that is cut short does not keep a member from starting again.
files=1/data/appendonlydir
options=(--requirepass app) # with appendfsync always, the server would exit after a failed write
trap '' XFSZ                # a limit on the size of files stands in for a full disk

write_status() { client 1 'INFO persistence' | grep "^aof_last_write_status:$1"; }
is_rewritten() { run 1 status && ! cmp -s manifest-before "$files/appendonly.aof.manifest" && grep -c . "$files/appendonly.aof.manifest" | grep -x 2; }

start_set
protect 1
eventually reports 1 streaming=true

step "a member rewrites its file after a write has failed"
client 0 "SET filler $(head -c 30000 /dev/urandom | base64 -w 0)" # makes the file larger than the log
write
complete 1
cp "$files/appendonly.aof.manifest" manifest-before
prlimit --pid "${pids[1]}" "--fsize=$(($(stat -c %s "$files"/*.incr.aof) + 10)):"
write
eventually write_status err
run 1 status
prlimit --pid "${pids[1]}" --fsize=unlimited:
eventually write_status ok
eventually is_rewritten
write
complete 1
stop 1
launch 1
complete 1
eventually reports 1 streaming=true

step "a member starts although a power failure has left zeros at the end of its file"
stop 1
for file in "$files"/*.incr.aof; do
  printf '*3\r\n' >>"$file"
  truncate -s +100000 "$file"
done
launch 1
complete 1
grep 'removing 100000 bytes' 1/log

step "a replica that cannot load its file sets it aside, and copies the primary"
stop 1
for file in "$files"/*.incr.aof; do printf '\0\0\0*1\r\n' >>"$file"; done
prepare 1
run 1 rejoin
if (become 1 timeout 60 docker-entrypoint.sh "${options[@]}") &>>1/log; then fail "the server has loaded a damaged file"; fi
launch 1
follow 1
complete 1
ls "$files".damaged-*/appendonly.aof.manifest
