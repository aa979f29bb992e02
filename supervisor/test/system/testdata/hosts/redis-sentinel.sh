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

numbers() { timeout $read_timeout redis-cli -e -h "$2" SMEMBERS numbers; }

address_of() { supctl get member "$1" -o 'jsonpath={.spec.ip}'; }

# The old leader accepts writes until it has become a replica, and then discards them. So the change is complete only when
# all servers and Sentinels agree.
leader_changed() {
  new=$(address_of store-1)
  redis-cli -h "$new" --raw ROLE | head -n 1 | grep -qx master || return
  for member in store-0 store-2; do
    redis-cli -h "$(address_of $member)" --raw ROLE | xargs | grep -q "^slave $new 6379 connected" || return
  done
  for at in $HOSTS; do
    redis-cli -h "$at" -p 26379 --raw SENTINEL get-master-addr-by-name store | grep -qxF "$new" || return
  done
}

# A Sentinel reads the replicas' priorities only every ten seconds.
priority_is_known() { redis-cli -h "$HERE" -p 26379 --raw SENTINEL REPLICAS store | xargs | grep -qw 'slave-priority 1'; }

# After a failover, every server has saved its absolute directory in redis.conf. The new leader is store-1, which is moved later.
change_leader() {
  leader_changed && return
  supctl exec store-1 -- redis-cli -e -h store-1 CONFIG SET replica-priority 1 || return
  priority_is_known || return
  redis-cli -e -h "$HERE" -p 26379 SENTINEL FAILOVER store || return
  for _ in $(seq 60); do
    leader_changed && return
    sleep 0.5
  done
  return 1
}
