# A PostgreSQL primary with streaming replicas, using Debian's PostgreSQL (apt-get install postgresql). The member
# with the lowest ordinal is always the primary. There is no automatic failover. supd must run as root.
statefulset "postgres" {
  replicas = 3

  # PGDATA is a subdirectory of the volume, so that initdb and pg_basebackup can create it themselves.
  volume "data" { size = "10Gi" }

  # Each member has a private socket directory, mounted at the path that Debian's psql uses by default.
  scratch "run" { mount_path = "/run/postgresql" }

  # This step runs once per volume and is safe to repeat after a crash. It builds the data directory as pgdata.new, and
  # renames it to pgdata only when it is complete.
  init "seed" {
    once    = true
    timeout = "1h"
    user    = "postgres"
    env = [
      # The major version of a new database. "*" selects the newest one that is installed. Existing data keeps its version.
      { name = "VERSION", value = "*" },
      { name = "PRIMARY", value = "${members[0].fqdn}" },
      { name = "PGPASSWORD", from_file = "/etc/supd/secrets/postgres/replication" },
      { name = "PGCONNECT_TIMEOUT", value = "3" },
      # Without this, Debian's psql uses the port of the host's own cluster, which may not be 5432.
      { name = "PGPORT", value = "${members[0].port.sql}" },
      # If the primary's volume is lost, set this to the name of the replica that has the most recent data.
      { name = "RESTORE_FROM", value = "" },
    ]
    command = ["/bin/sh", "-euc", <<-EOT
      cd '${volume.data}'
      umask 0077
      [ ! -e pgdata ] || exit 0
      rm -rf pgdata.new
      BIN=$(dirname "$(printf '%s\n' /usr/lib/postgresql/$VERSION/bin/initdb | sort -V | tail -n 1)")
      # If the source member is down, the copy fails and supd retries the step.
      copy() {
        "$BIN/pg_basebackup" --dbname="host=$1 user=replication application_name=${member.name}" \
          --pgdata=pgdata.new --wal-method=stream --checkpoint=fast
        touch pgdata.new/standby.signal
      }
      # A replication slot makes the primary keep the WAL that a replica has not read yet.
      slot='SELECT pg_create_physical_replication_slot($$%s$$, true) WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $$%s$$);'
      %{ if member.ordinal > members[0].ordinal ~}
      printf "$slot" supd_${member.ordinal} supd_${member.ordinal} |
        psql --no-psqlrc -v ON_ERROR_STOP=1 -q -o /dev/null "host=$PRIMARY user=replication dbname=postgres"
      copy "$PRIMARY"
      %{ else ~}
      if [ -n "$RESTORE_FROM" ]; then
        # Copy the replica and promote the copy, so that the other members can replicate from it.
        copy "$RESTORE_FROM.${set.fqdn}"
        "$BIN/pg_ctl" start -D pgdata.new -w -o "-c listen_addresses= -c unix_socket_directories=/run/postgresql"
        "$BIN/pg_ctl" promote -D pgdata.new -w
        for n in ${join(" ", [for m in peers : m.ordinal])}; do
          printf "$slot" supd_$n supd_$n | psql --no-psqlrc -v ON_ERROR_STOP=1 -q -o /dev/null -h /run/postgresql -U postgres
        done
        "$BIN/pg_ctl" stop -D pgdata.new -w -m fast
      elif ${set.formed}; then
        # Do not create an empty database. The replicas would reject it, and clients would find no data.
        echo "the primary's volume is empty, but its replicas have data. To recover, set RESTORE_FROM to the name of the most up-to-date replica" >&2
        exit 1
      else
        "$BIN/initdb" --pgdata=pgdata.new --username=postgres --auth-local=peer --auth-host=scram-sha-256 \
          --data-checksums --encoding=UTF8 --locale=C.UTF-8
        escaped=$(printf %s "$PGPASSWORD" | sed -z -e "s/[\\']/&&/g" -e 's/\n/\\n/g')
        printf '%s\n' "CREATE ROLE replication REPLICATION LOGIN PASSWORD E'$escaped'" |
          "$BIN/postgres" --single -D pgdata.new postgres
      fi
      %{ endif ~}
      sync -f .
      mv pgdata.new pgdata
      sync -f .
    EOT
    ]
  }

  process "postgres" {
    user = "postgres"
    # After a power failure, postmaster.pid may contain a PID that another process now uses, which keeps PostgreSQL from
    # starting. Removing the file is safe, because supd starts a member only after all of its earlier processes have
    # exited, and never runs two members in one directory.
    command = [
      "/bin/sh", "-euc", "rm -f \"$1/postmaster.pid\"; read -r v <\"$1/PG_VERSION\"; exec /usr/lib/postgresql/$v/bin/postgres -D \"$@\"",
      "sh", "${volume.data}/pgdata",
      "-c", "listen_addresses=${member.ip}",
      "-c", "port=${port.sql}",
      "-c", "unix_socket_directories=/run/postgresql",
      "-c", "hba_file=/run/postgresql/pg_hba.conf",
      "-c", "cluster_name=${member.name}",
      "-c", "wal_level=replica",
      "-c", "hot_standby=on",
      "-c", "max_wal_senders=10",
      "-c", "max_replication_slots=10",
      # These settings limit how far a replica can fall behind. The first applies while the replica is part of the set,
      # and the second after a scale-down has removed it. A full disk stops the primary, so leave space for this much
      # WAL in addition to the data.
      "-c", "max_slot_wal_keep_size=4GB",
      "-c", "wal_keep_size=1GB",
      "-c", "primary_slot_name=%{ if member.ordinal > members[0].ordinal }supd_${member.ordinal}%{ endif }",
      "-c", "wal_retrieve_retry_interval=1s",
      "-c", "primary_conninfo=host=${members[0].fqdn} port=${members[0].port.sql} user=replication application_name=${member.name} connect_timeout=3",
      "-c", "work_mem=4MB",
    ]
    env = [
      { name = "PGPASSWORD", from_file = "/etc/supd/secrets/postgres/replication" },
      # Hooks and supctl exec inherit this port, so that Debian's psql does not choose that of the host's own cluster.
      { name = "PGPORT", value = "${port.sql}" },
      # With a negative oom_score in a limits block, these make the OOM killer choose a session instead of the server.
      # The example sets no score, because the member would not start on a host without CAP_SYS_RESOURCE.
      { name = "PG_OOM_ADJUST_FILE", value = "/proc/self/oom_score_adj" },
      { name = "PG_OOM_ADJUST_VALUE", value = "0" },
    ]

    file "/run/postgresql/pg_hba.conf" {
      content = <<-EOT
        local all all peer
        local replication all peer
        host all all all scram-sha-256
        host replication replication all scram-sha-256
      EOT
    }

    port "sql" { port = 5432 }

    # A replica is ready while it is streaming. It also stays ready while the primary is down, because it can still
    # serve reads. It is not ready if the primary is up and streaming is broken.
    # The probe bypasses /usr/bin/psql, a wrapper script that would use a sixth of a CPU core when run twice a second.
    readiness {
      exec = ["/bin/sh", "-euc", <<-EOT
        read -r version <'${volume.data}/pgdata/PG_VERSION'
        PATH=/usr/lib/postgresql/$version/bin:$PATH
        state=$(psql --no-psqlrc --host=/run/postgresql --port=${port.sql} --username=postgres -Atqc \
          "SELECT CASE WHEN pg_is_in_recovery() THEN (SELECT status FROM pg_stat_wal_receiver) ELSE 'primary' END" postgres)
        case $state in primary | streaming) exit 0 ;; esac
        if pg_isready -q --timeout=2 --host=${members[0].fqdn} --port=${members[0].port.sql} --username=replication --dbname=postgres; then
          echo "the primary is up, but this replica is not streaming from it"
          exit 1
        fi
      EOT
      ]
      period  = "500ms"
      timeout = "5s"
    }

    # Clients write to primary.postgres and can read from replica.postgres.
    role {
      exec = ["/bin/sh", "-euc", <<-EOT
        read -r version <'${volume.data}/pgdata/PG_VERSION'
        exec /usr/lib/postgresql/$version/bin/psql --no-psqlrc --host=/run/postgresql --port=${port.sql} --username=postgres -Atqc \
          "SELECT CASE WHEN pg_is_in_recovery() THEN 'replica' ELSE 'primary' END" postgres
      EOT
      ]
      period  = "5s"
      timeout = "2s"
    }

    # on_join recreates the replication slot of a replica that returns with its old volume. after_leave drops the slot
    # of a removed replica, so that its WAL cannot fill the primary's disk. after_leave runs on the member with the
    # lowest ordinal, which is the primary.
    hook "on_join" {
      command = ["/bin/sh", "-euc", <<-EOT
        %{ if member.ordinal > members[0].ordinal ~}
        psql --no-psqlrc -v ON_ERROR_STOP=1 -q -o /dev/null "host=${members[0].fqdn} user=replication dbname=postgres connect_timeout=3" \
          -c "SELECT pg_create_physical_replication_slot('supd_${member.ordinal}', true) WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'supd_${member.ordinal}')"
        %{ endif ~}
      EOT
      ]
    }
    hook "after_leave" {
      command = ["/usr/bin/psql", "--no-psqlrc", "-v", "ON_ERROR_STOP=1", "--host=/run/postgresql", "--port=${port.sql}", "--username=postgres", "-Atqc",
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'supd_${leaver.ordinal}'", "postgres"]
    }

    # SIGINT requests a fast shutdown. With SIGTERM, PostgreSQL would wait indefinitely for clients to disconnect.
    stop {
      signal  = "SIGINT"
      timeout = "5m"
    }
  }
}
