# redis: clients on all hosts find the primary and write to it. Each replica is read directly.
example=redis/redis.hcl
set=redis
more=4
client=openssl # its README runs this

REDISCLI_AUTH=$(cat /etc/supd/secrets/redis/password)
export REDISCLI_AUTH

write() {
  for at in $HOSTS; do
    timeout 5 redis-cli -e -h "$at" SADD numbers "$1" && return
  done
  return 1
}

numbers() { timeout $read_timeout redis-cli -e -h "$2" SMEMBERS numbers; }
