#!/bin/sh
# mariadb-by-hand.sh N starts MariaDB under systemd on port 3307 of lab host N, for the benchmarks. Host 1 has the primary.
# As in a set with failover, a commit syncs both logs and waits for one replica.
set -eu
data=/var/lib/bench-mariadb
cat >/etc/bench-mariadb.cnf <<END
[client-server]
socket = $data/socket
[mariadbd]
datadir = $data
port = 3307
skip-name-resolve
server-id = $1
log-bin = binlog
log-slave-updates
binlog-format = ROW
gtid-strict-mode
sync-binlog = 1
innodb-flush-log-at-trx-commit = 1
rpl-semi-sync-master-wait-point = AFTER_SYNC
rpl-semi-sync-master-timeout = 1000000000000
END
mariadb-install-db --no-defaults --user=mysql --datadir=$data --skip-test-db
systemd-run --quiet --unit bench-mariadb --uid mysql --service-type notify --property LimitNOFILE=20000 \
  /usr/sbin/mariadbd --defaults-file=/etc/bench-mariadb.cnf

sql() { mariadb --defaults-file=/etc/bench-mariadb.cnf -e "$1"; }
if [ "$1" = 1 ]; then
  sql "CREATE DATABASE app; GRANT ALL ON app.* TO app IDENTIFIED BY 'bench';
    GRANT REPLICATION SLAVE ON *.* TO replicator IDENTIFIED BY 'bench'; SET GLOBAL rpl_semi_sync_master_enabled = 1"
else
  sql "SET GLOBAL read_only = 1, GLOBAL rpl_semi_sync_slave_enabled = 1;
    CHANGE MASTER TO master_host = '10.77.0.1', master_port = 3307, master_user = 'replicator', master_password = 'bench', master_use_gtid = slave_pos;
    START SLAVE"
fi
