# redis-sentinel: clients ask the sentinels for the primary, and count a number as written when a follower has it too.
example=redis-sentinel/store.hcl
set=store
more=5
client=openssl # its README runs this

REDISCLI_AUTH=$(cat /etc/supd/secrets/redis/password)
export REDISCLI_AUTH

write() {
  for at in $HOSTS; do
    leader=$(timeout 2 redis-cli -e -h "$at" -p 26379 SENTINEL get-master-addr-by-name store | head -n 1)
    [ -n "$leader" ] && printf 'SADD numbers %s\nWAIT 1 1000\n' "$1" | timeout 5 redis-cli -e -h "$leader" | xargs | grep -xE '1 [1-9]' && return
  done
  return 1
}

numbers() { timeout 10 redis-cli -e -h "$2" SMEMBERS numbers; }

replication_of() { supctl exec "$1" -- redis-cli -h "$1" INFO replication; }
leader_changed() { replication_of store-1 | grep -q role:master && replication_of store-0 | grep -q master_link_status:up; }

# After a failover, every server has saved its absolute directory in redis.conf. The new leader is store-1, which is moved later.
change_leader() {
  leader_changed && return
  supctl exec store-1 -- redis-cli -e -h store-1 CONFIG SET replica-priority 1 || return
  redis-cli -e -h "$HERE" -p 26379 SENTINEL FAILOVER store || return
  for _ in $(seq 60); do
    leader_changed && return
    sleep 0.5
  done
  return 1
}
