# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# A primary that restarts with less data than its replica does not overwrite it.
files=0/data/appendonlydir

serves() { (become 0 timeout 20 docker-entrypoint.sh "${options[@]}") &>>0/log; }

# refuses_to_start expects member 0 to refuse, and to keep refusing.
refuses_to_start() {
  for _ in 1 2; do
    fails serves
    tail -n 1 0/log | grep -q 'a replica must take over' || fail "the primary has started with outdated files"
  done
  holds 1
}

# put_back restores the complete files, and with them removes the mark.
put_back() {
  rm -r 0/data
  cp -a complete 0/data
}

start_set
cp -a "$files" older
client 0 SAVE
client 0 BGREWRITEAOF
eventually test -e "$files/appendonly.aof.2.base.rdb"
protect 1
run 0 status
eventually cmp 0/opt/supd-program/run/extent 0/data/supd-extent
crash 0
cp -a 0/data complete
cp -a 0/opt run-before

for trial in {restart,reboot}:{truncated,older,missing}; do
  step "the files are ${trial#*:} after a ${trial%:*}"
  [[ $trial != reboot:* ]] || prepare 0
  case ${trial#*:} in
  truncated) truncate -s -10 "$files"/appendonly.aof.2.incr.aof ;;
  older) rm -r "$files" && cp -a older "$files" ;;
  missing) rm -r "$files" ;;
  esac
  refuses_to_start
  put_back
  cp -a run-before/. 0/opt
done

step "a user can accept the loss"
rm -r "$files"
prepare 0
fails serves
rm "$files/supd-outdated"
launch 0
crash 0
put_back

step "the complete files are accepted"
start_primary 0
write
complete 0 1

step "a copy of the whole volume reports less than the primary had saved, and the original does not"
saved() {
  eventually reports 0 saved
  sed -E 's/.*saved=([0-9]+).*/\1/' "$top/last"
}
restart_detached() {
  prepare 0
  launch 0
  eventually run 0 detach
  eventually reports 0 position
}
run 0 status
eventually cmp 0/opt/supd-program/run/extent 0/data/supd-extent
recorded=$(saved)
crash 0
cp -a 0/data original
put_back
restart_detached
(($(saved) < recorded)) || fail "the copy seems as new as the original"
crash 0
rm -r 0/data
mv original 0/data
restart_detached
(($(saved) >= recorded)) || fail "the original seems older than it was"
promote 0
write
complete 0 1

step "files that disappear while the server runs are written again"
eventually reports 0 replicas=1
client 0 "CONFIG SET rdb-key-save-delay 3000000"
rm -r "$files"
reports 0 durable=false
client 0 'CONFIG SET rdb-key-save-delay 0'
eventually lacks 0 durable=false

step "after that report, the replica cannot copy a restarted primary that supd has not promoted again"
crash 0
launch 0
reports 0 role=replica
promote 0
write
complete 0 1

step "appendonly is turned off while supd is down, and the server is killed during the rewrite"
client 0 'CONFIG SET appendonly no rdb-key-save-delay 600000000'
write
complete 1
eventually test -e "$files/temp-appendonly.aof.incr"
crash 0
refuses_to_start
