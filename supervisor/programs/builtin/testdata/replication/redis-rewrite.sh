# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# CONFIG REWRITE saves supd's settings in the user's file. They neither prevent a start nor bring back an earlier role.
options=(MEMBER/data/redis.conf "${options[@]}")
for n in 0 1; do
  mkdir -p $n/data
  echo 'user reader on nopass +get' >$n/data/redis.conf
done

start_set
protect 1
client 0 'CONFIG SET hz 20'
client 0 'CONFIG REWRITE'
client 1 'CONFIG REWRITE'

step "a promoted replica is still the primary after a crash"
stop 0
run 1 detach
sync=false
promote 1
write
crash 1
launch 1
eventually reports 1 role=primary
write

step "the former primary starts, and keeps the user's settings"
join 0
complete 0
client 0 'CONFIG GET hz' | grep -x 20
client 0 'ACL USERS' | grep -x reader
