# redis-cluster: clients write through any member, and count a number as written when the leader's partner has it too. Numbers are
# spread over all shards, so each member is asked for the leaders that it knows.
example=redis-cluster/shards.hcl
set=shards
more=8
hosts=3
client=openssl # its README runs this

REDISCLI_AUTH=$(cat /etc/supd/secrets/redis/password)
export REDISCLI_AUTH

members() { supctl get members -o 'jsonpath={range .items[?(@.spec.set=="shards")]}{.metadata.name} {.spec.ip}:{.spec.ports.redis}{"\n"}{end}'; }

write() {
  [ -n "${all:-}" ] || all=$(members | cut -d' ' -f2)
  for at in $all; do
    printf 'SET n%s 1\nWAIT 1 1000\n' "$1" | timeout 5 redis-cli -c -e -h "${at%:*}" -p "${at#*:}" | grep -v Redirected | xargs | grep -xE 'OK [1-9]' && return
  done
  return 1
}

numbers() {
  timeout $read_timeout redis-cli --cluster call "$(members | sed -n "s/^$1 //p")" KEYS 'n*' --cluster-only-masters | grep -oE '\bn[0-9]+$' | tr -d n
}
