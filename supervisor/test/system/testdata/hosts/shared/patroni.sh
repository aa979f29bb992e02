#!/bin/sh
# patroni.sh N [MODE [PARAMETERS]] installs and starts etcd and Patroni on lab host N, for the benchmarks. Patroni has its
# default timing. MODE is its synchronous_mode, and PARAMETERS are more settings of PostgreSQL, such as "work_mem: 8MB".
# PGPORT selects the server's port.
set -eu
ip=10.77.0.$1
install -d -o postgres -m 0700 /var/lib/bench-patroni
cat >/etc/bench-patroni.yml <<END
scope: bench
name: h$1
restapi: {listen: "$ip:8008", connect_address: "$ip:8008"}
etcd3: {hosts: "10.77.0.1:2379,10.77.0.2:2379,10.77.0.3:2379"}
bootstrap:
  dcs:
    synchronous_mode: ${2:-true}
    synchronous_mode_strict: true
    postgresql: {use_pg_rewind: true}
  initdb: [data-checksums]
  pg_hba: ["local all all trust", "host all all all scram-sha-256", "host replication all all scram-sha-256"]
postgresql:
  listen: "$ip:${PGPORT:-5432}"
  connect_address: "$ip:${PGPORT:-5432}"
  data_dir: /var/lib/bench-patroni/data
  bin_dir: $(echo /usr/lib/postgresql/*/bin)
  pgpass: /var/lib/bench-patroni/pgpass
  authentication:
    superuser: {username: postgres, password: bench}
    replication: {username: replicator, password: bench}
  parameters: {unix_socket_directories: /tmp, ${3:-}}
watchdog: {mode: "off"}
END

# unit NAME USER COMMAND [AFTER] starts a service now and at each boot. As in Patroni's own unit, only the main process gets the stop signal.
unit() {
  printf '%s\n' '[Unit]' "After=network.target ${4:-}" '[Service]' "User=$2" "ExecStart=$3" KillMode=process Restart=always RestartSec=1 \
    '[Install]' WantedBy=multi-user.target >"/etc/systemd/system/$1.service"
  systemctl -q enable --now "$1"
}

unit bench-etcd root "/usr/bin/etcd --name h$1 --data-dir /var/lib/bench-patroni/etcd --listen-client-urls http://$ip:2379 --advertise-client-urls http://$ip:2379 \
--listen-peer-urls http://$ip:2380 --initial-advertise-peer-urls http://$ip:2380 \
--initial-cluster h1=http://10.77.0.1:2380,h2=http://10.77.0.2:2380,h3=http://10.77.0.3:2380"
unit bench-patroni postgres "/usr/bin/patroni /etc/bench-patroni.yml" bench-etcd.service
