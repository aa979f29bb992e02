# A three-member Galera cluster, using Debian's MariaDB 10.11 (apt-get install mariadb-server stunnel4, which also
# installs galera-4 and rsync). Every member accepts writes. supd must run as root.
statefulset "galera" {
  replicas = 3

  # The database is in the subdirectory "data" of the volume. The seed step uses that name only once it has finished.
  volume "data" { size = "10Gi" }

  # Each member has a private socket directory, mounted at the path that Debian's mariadb client uses by default.
  scratch "run" { mount_path = "/run/mysqld" }

  # Only the member that bootstraps a new set initializes a database. All others start with an empty directory and
  # receive a state transfer. The same applies to any member that later loses its volume.
  init "seed" {
    once    = true
    timeout = "10m"
    user    = "mysql"
    command = ["/bin/sh", "-euc", <<-EOT
      cd '${volume.data}'
      umask 0077
      [ ! -e data ] || exit 0
      %{ if member.bootstrap && !set.formed ~}
      rm -rf data.new
      mariadb-install-db --no-defaults --datadir="$PWD/data.new" --skip-test-db \
        --auth-root-authentication-method=socket --auth-root-socket-user=mysql
      sync -f .
      mv data.new data
      %{ else ~}
      mkdir data
      %{ endif ~}
      sync -f .
    EOT
    ]
  }

  process "mariadb" {
    user        = "mysql"
    working_dir = volume.data
    command     = ["/bin/sh", "-eu", "/run/mysqld/start"]

    # --wsrep-new-cluster starts a new cluster with a single member. Only the member that supd selected while the whole
    # set was down may use it, and only on its first start in an epoch. After that, members that have joined may have
    # newer data, which grastate.dat indicates.
    file "/run/mysqld/start" {
      content = <<-EOT
        set -- --defaults-file=/run/mysqld/my.cnf
        bootstrap=$(cat /run/mysqld/bootstrap)
        if [ "$(cat epoch 2>&1)" = "$SUP_EPOCH" ]; then
          sleep 6 # After a crash, wait until the other members have evicted the old process.
        elif $bootstrap && ${set.formed}; then
          [ "$(/bin/sh -eu /run/mysqld/position)" -ge 0 ] || { echo 'cannot bootstrap the cluster from this member because it has no data' >&2; exit 1; }
          sed -i 's/^safe_to_bootstrap:.*/safe_to_bootstrap: 1/' data/grastate.dat
          sync -f .
        elif ! $bootstrap; then
          # Wait for a running peer. Members that connect to each other before then recover their view of the old
          # cluster, and never find the member that bootstraps the new one.
          runs() {
            for at in ${join(" ", [for m in peers : "${m.ip}/${m.port.sql}"])}; do
              ! timeout 2 bash -c 'exec 3<>"/dev/tcp/$0"' "$at" 2>/dev/null || return 0
            done
            return 1
          }
          tries=0
          until runs || [ $tries = 300 ]; do tries=$((tries + 1)); sleep 1; done
        fi
        echo "$SUP_EPOCH" >epoch
        sync -f .
        if $bootstrap && ! grep -qs '^safe_to_bootstrap: 0' data/grastate.dat; then
          set -- "$@" --wsrep-new-cluster
        fi
        # After a crash, the position stored in InnoDB is more accurate than grastate.dat.
        recovered=$(/bin/sh -eu /run/mysqld/recover)
        exec mariadbd "$@" $${recovered:+--wsrep-start-position="$recovered"}
      EOT
    }
    file "/run/mysqld/bootstrap" { content = "${member.bootstrap}" }

    # Prints the UUID:SEQNO of the last transaction after a crash. Prints nothing if grastate.dat already has the
    # sequence number. Also prints nothing if it has no UUID, which means that a state transfer was interrupted and the
    # data is unusable.
    file "/run/mysqld/recover" {
      content = <<-EOT
        grep -qs '^seqno: *-1$' data/grastate.dat && ! grep -q '^uuid: *00000000-0000' data/grastate.dat || exit 0
        log=$(mariadbd --defaults-file=/run/mysqld/my.cnf --wsrep-recover 2>&1) || { echo "$log" >&2; exit 1; }
        echo "$log" | sed -n 's/.*Recovered position: *//p' | grep -v '^00000000-0000' || true
      EOT
    }
    # Prints the sequence number of the last transaction, or -1 if the member has no data.
    file "/run/mysqld/position" {
      content = <<-EOT
        n=$(sed -n 's/^seqno: *//p' data/grastate.dat || true)
        if [ "$${n:--1}" = -1 ]; then
          n=$(/bin/sh -eu /run/mysqld/recover)
          n=$${n##*:}
        fi
        echo "$${n:--1}"
      EOT
    }
    hook "position" {
      command = ["/bin/sh", "-eu", "/run/mysqld/position"]
      timeout = "1h"
    }

    # All members share this key and certificate. Anyone who has the file can join the cluster and copy all of its data.
    file "/run/mysqld/tls.pem" { from_file = "/etc/supd/secrets/galera/tls.pem" }

    file "/run/mysqld/my.cnf" {
      content = <<-EOT
        [mysqld]
        datadir = ${volume.data}/data
        bind_address = ${member.ip}
        port = ${port.sql}
        socket = /run/mysqld/mysqld.sock
        pid_file = /run/mysqld/mysqld.pid
        open_files_limit = 32768
        server_id = ${member.ordinal + 1}
        skip_name_resolve = ON
        innodb_buffer_pool_size = 128M

        binlog_format = ROW
        innodb_autoinc_lock_mode = 2
        wsrep_on = ON
        wsrep_provider = /usr/lib/galera/libgalera_smm.so
        wsrep_cluster_name = ${set.name}
        wsrep_cluster_address = gcomm://${join(",", [for m in members : "${m.ip}:${m.port.group}"])}
        wsrep_node_name = ${member.name}
        wsrep_node_address = ${member.ip}
        wsrep_node_incoming_address = ${member.ip}:${port.sql}
        # rsync blocks writes on the donor during a state transfer. mariabackup, which is packaged separately, does not.
        wsrep_sst_method = rsync
        wsrep_sst_receive_address = ${member.ip}:${port.sst}
        wsrep_provider_options = "gmcast.listen_addr=tcp://${member.ip}:${port.group};ist.recv_addr=${member.ip}:${port.ist};ist.recv_bind=${member.ip}:${port.ist};gcache.size=128M;socket.ssl_key=/run/mysqld/tls.pem;socket.ssl_cert=/run/mysqld/tls.pem;socket.ssl_ca=/run/mysqld/tls.pem"

        [sst]
        tkey = /run/mysqld/tls.pem
        tcert = /run/mysqld/tls.pem
        tca = /run/mysqld/tls.pem
      EOT
    }

    port "sql" { port = 3306 }
    port "sst" { port = 4444 }
    port "group" { port = 4567 }
    port "ist" { port = 4568 }

    # The probe runs a real query, because mariadb-admin ping succeeds even when access is denied.
    readiness {
      exec = ["mariadb", "--no-defaults", "--socket=/run/mysqld/mysqld.sock", "-NBe",
        "SHOW STATUS WHERE Variable_name IN ('wsrep_ready', 'wsrep_local_state_comment')"]
      expect  = "(?s)state_comment\\s+Synced\\s.*ready\\s+ON"
      period  = "500ms"
      timeout = "2s"
    }

    # MariaDB ignores SIGTERM while it is searching for other members. Killing it after the timeout loses no data.
    stop { timeout = "1m" }
  }
}
