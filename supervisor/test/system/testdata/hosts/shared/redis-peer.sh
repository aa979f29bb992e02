#!/bin/sh
# redis-peer.sh N server|sentinel starts Redis or Sentinel as a systemd service on lab host N, for the benchmarks. The first primary
# is on host 1. The server has the durability and the buffers of a set with failover, and Sentinel has the delay of such a set.
set -eu
ip=10.77.0.$1 kind=$2 dir=/var/lib/bench-redis options=
install -d -o redis -g redis $dir

server() {
  cat <<END
port 6380
masterauth bench
appendonly yes
min-replicas-to-write 1
min-replicas-max-lag 5
repl-backlog-size 64mb
repl-diskless-sync-delay 0
client-output-buffer-limit replica 4gb 0 0
END
  [ "$ip" = 10.77.0.1 ] || echo 'replicaof 10.77.0.1 6380'
}

sentinel() {
  cat <<END
sentinel monitor bench 10.77.0.1 6380 2
sentinel auth-pass bench bench
sentinel down-after-milliseconds bench 10000
sentinel failover-timeout bench 60000
END
}

{
  printf '%s\n' "bind $ip" "dir $dir" 'requirepass bench'
  if [ "$kind" = server ]; then server; else sentinel; fi
} >"$dir/$kind.conf"
chown redis "$dir/$kind.conf"
[ "$kind" = server ] || options=--sentinel

cat >"/etc/systemd/system/bench-redis-$kind.service" <<END
[Service]
User=redis
ExecStart=/usr/bin/redis-server $dir/$kind.conf $options
Restart=always
[Install]
WantedBy=multi-user.target
END
systemctl -q enable --now "bench-redis-$kind"
