#!/bin/sh
# configure.sh UNIT DIRECTORY makes this host's server part of a cluster of h1 to h3, as an administrator would.
set -eu
unit=$1 dir=$2 n=$(hostname | tr -d h)

printf '127.0.0.1 localhost\n10.77.0.1 h1\n10.77.0.2 h2\n10.77.0.3 h3\n' >/etc/hosts
# A directory of the hosts' common image cannot be renamed, so this host gets its own.
cp -a "$dir" "$dir.own" && rm -r "$dir" && mv "$dir.own" "$dir"

case $unit in
  etcd)
    cat >/etc/default/etcd <<END
ETCD_LISTEN_PEER_URLS=http://10.77.0.$n:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://h$n:2380
ETCD_INITIAL_CLUSTER=h1=http://h1:2380,h2=http://h2:2380,h3=http://h3:2380
DAEMON_ARGS="--listen-client-urls http://10.77.0.$n:2379 --advertise-client-urls http://h$n:2379"
END
    chmod 600 /etc/default/etcd
    ;;
  zookeeper)
    echo "$n" >/etc/zookeeper/conf/myid
    printf 'server.%s=h%s:2888:3888\n' 1 1 2 2 3 3 >>/etc/zookeeper/conf/zoo.cfg
    sed -i "s|^dataDir=.*|dataDir=$dir|" /etc/zookeeper/conf/zoo.cfg
    ;;
  rabbitmq-server)
    printf cookie | install -m 400 -o rabbitmq /dev/stdin "$dir/.erlang.cookie"
    printf 'cluster_formation.classic_config.nodes.%s = rabbit@h%s\n' 1 1 2 2 3 3 >/etc/rabbitmq/rabbitmq.conf
    echo 'loopback_users = none' >>/etc/rabbitmq/rabbitmq.conf
    systemctl unmask epmd
    ;;
esac
systemctl unmask "$unit"
systemctl start --no-block "$unit"
