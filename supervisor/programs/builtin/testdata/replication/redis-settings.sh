# shellcheck shell=bash disable=SC2034,SC2154 # harness.sh shares its variables
# Declared settings reach a running server and each start, and a wrong one stops neither.
# shellcheck source=/dev/null
. ./settings.sh
value() { cli "$1" CONFIG GET "$2" | sed -n 2p; }

options=(MEMBER/data/redis.conf --requirepass app)
for n in 0 1 2; do
  mkdir -p $n/data
  printf '%s\n' "port $port" 'hz 20' 'save 900 1' 'appendfsync always' 'hash-max-ziplist-entries 64' 'replica-ignore-maxmemory no' >$n/data/redis.conf
done

step "a running server without failover loads its first settings"
prepare_alone 2 ''
launch 2
good='"maxmemory": "64mb", "hz": "30", "save": "60 5 30 100", "Lazyfree_Lazy_Expire": "true", "hash-max-listpack-entries": "32"'
loads 2 "$good"
has_value 2 maxmemory 67108864 hz 30 save '60 5 30 100' lazyfree-lazy-expire yes

step "a value stays text, and a fixed setting waits for a restart"
good+=', "proc-title-template": "{title} \"a\" \\n # é"'
loads 2 "$good"', "tcp-backlog": "100", "io-threads": "1"' tcp-backlog
has_value 2 proc-title-template '{title} "a" \n # é'
loads 2 "$good"

step "one setting can have the limits of several classes"
loads 2 "$good"', "client-output-buffer-limit": "replica 2gb 1gb 60 pubsub 1kb 0 0"'
has_value 2 client-output-buffer-limit 'normal 0 0 0 slave 2147483648 1073741824 60 pubsub 1024 0 0'

step "no key is evicted between two settings of one change"
loads 2 '"maxmemory": "256mb", "maxmemory-policy": "allkeys-lru"'
cli 2 EVAL "for n = 1, 20 do redis.call('SETRANGE', n, 1000000, 'x') end" 0
loads 2 '"maxmemory": "10mb", "maxmemory-policy": "noeviction"'
loads 2 '"maxmemory": "256mb", "maxmemory-policy": "allkeys-lru"'
prints 20 cli 2 DBSIZE
cli 2 FLUSHALL

step "a value that the server reduces is reported"
(ulimit -n 2000 && loads 2 '"maxclients": "65000"')
has_notice 2 'maxclients is [0-9]* instead of 65000'
loads 2 "$good"
fails has_notice 2 reduced

step "a wrong name or value changes nothing"
rejects_settings 2 '"hz": "40", "maxmemroy": "1gb"' maxmemroy
rejects_settings 2 '"hz": "40", "maxmemory-policy": "lru"' 'must be one of'
has_value 2 hz 30 maxmemory 67108864

step "a start with a wrong value uses the last ones that worked"
restart_alone 2 '"hz": "40", "maxmemory": "1gx"'
has_value 2 hz 30 maxmemory 67108864 save '60 5 30 100'
rejects_settings 2 '"hz": "40", "maxmemory": "1gx"' 'memory value'

step "a restart loads the fixed setting"
restart_alone 2 "$good"', "tcp-backlog": "100"'
has_value 2 tcp-backlog 100
loads 2 "$good"', "tcp-backlog": "100"'

step "removed settings return to the file's value or the default"
loads 2 '' tcp-backlog
has_value 2 maxmemory 0 hz 20 save '900 1' hash-max-listpack-entries 64

step "without a login, a change waits for a restart"
restart_alone 2 '"hz": "30"'
cli 2 ACL SETUSER default -config
loads 2 '"hz": "30", "timeout": "100"' timeout
stop 2

step "failover leaves a declared appendfsync alone, and keeps its limit for replicas"
declare_settings ''
start_set
protect 1
limits=$(value 0 client-output-buffer-limit)
loads 0 '"appendfsync": "everysec", "client-output-buffer-limit": "pubsub 1024 0 0"'
lacks 0 weakened
has_value 0 appendfsync everysec client-output-buffer-limit "${limits% pubsub *} pubsub 1024 0 0"
has_value 1 appendfsync always

cli 0 CONFIG SET appendfsync no
run 0 status
has_value 0 appendfsync everysec
loads 0 ''
has_value 0 appendfsync always client-output-buffer-limit "$limits"

step "a value that locks the replicas out is taken back"
rejects_settings 0 '"maxclients": "1"' 'replicas cannot log in'
loads 0 ''

step "no replica evicts keys by itself, whatever the files and the settings say"
has_value 0 replica-ignore-maxmemory yes
loads 0 '"slave-ignore-maxmemory": "no"'
has_value 0 replica-ignore-maxmemory yes
loads 0 ''

dual='dual-channel-replication-enabled'
if [ -n "$(value 0 $dual)" ]; then
  step "Valkey's second channel stays off, wherever it is turned on"
  for setting in '' "\"$dual\": \"yes\""; do
    declare_settings "$setting"
    [ -n "$setting" ] || arguments=("--$dual" yes)
    for n in 1 0; do stop $n; done
    start_primary 0
    join 1
    has_value 1 $dual no
    arguments=()
  done
fi

step "a replica starts with the settings"
stop 1
declare_settings '"hz": "50"'
prepare 1
quietly 1 rejoin
launch 1
follow 1
has_value 1 hz 50
loads 1 '"hz": "60"'
has_value 1 hz 60
write
complete 1
