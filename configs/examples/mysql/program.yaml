# This Program runs Debian's MariaDB (apt-get install mariadb-server) for manifests that specify `image: mysql:5.7`. It
# uses the volume that the manifest mounts at /var/lib/mysql. The member with the lowest ordinal is always the primary.
# The other members copy it once and then replicate by GTID. supd must run as root to switch users, mount the volume and
# provide a private /tmp.
apiVersion: supd/v1
kind: Program
metadata:
  name: mysql:5.7
spec:
  user: mysql
  group: mysql
  umask: "0077"
  workingDir: /var/lib/mysql
  # MariaDB logs to standard error and never reopens it, so no pipe is needed.
  output: file
  env:
    - name: REPLICATION_PASSWORD
      fromFile: /etc/supd/secrets/mysql/replication
    # If the primary's volume is lost, set this to the name of the replica that has the most recent data.
    - name: RESTORE_FROM
      value: ""
  # Private directories for sockets and temporary files. They are emptied at every start.
  scratch:
    - name: mysql-run
      mountPath: /run/mysqld
    - name: mysql-tmp
      mountPath: /tmp
  init:
    # This step runs once per volume and is safe to repeat after a crash. It builds the database in .init and moves it
    # into place only when it is complete, because mariadb-install-db would treat a partial directory as finished.
    - name: seed
      once: true
      timeout: 1h
      command:
        - /bin/bash
        - -euo
        - pipefail
        - -c
        - |
          cd /var/lib/mysql
          rm -rf .done
          if [ -e ibdata1 ] && [ ! -e .init ]; then
            %{ if member.ordinal > members[0].ordinal ~}
            [ -e master.info ] || { echo "this volume contains a database that is not a replica of the primary. Move the data elsewhere, or apply the Program that created it" >&2; exit 1; }
            %{ endif ~}
            echo "the volume already contains a database, skipping initialization"
            exit 0
          fi
          escaped=$(printf %s "$REPLICATION_PASSWORD" | sed -z -e "s/[\\']/&&/g" -e 's/\n/\\n/g')
          here() { /usr/bin/mariadb --no-defaults --socket=/run/mysqld/seed.sock -NB "$@"; }
          # copy HOST SQL: load a full dump of HOST, then run SQL.
          copy() {
            /usr/sbin/mariadbd --no-defaults --datadir="$PWD/.init" --tmpdir=/tmp --skip-networking --skip-slave-start \
              --log-bin=binlog --relay-log=relay --server-id=${member.ordinal + 1} --socket=/run/mysqld/seed.sock --pid-file=/run/mysqld/seed.pid &
            trap "kill $!; wait" EXIT
            /usr/bin/mariadb-admin --no-defaults --socket=/run/mysqld/seed.sock --wait=60 --connect-timeout=60 ping
            MYSQL_PWD=$REPLICATION_PASSWORD /usr/bin/mariadb-dump --no-defaults --host="$1" --user=replication --all-databases \
              --single-transaction --routines --events --triggers --gtid --master-data=1 | here --init-command='SET sql_log_bin = 0'
            printf '%s\n' "SET sql_log_bin = 0; FLUSH PRIVILEGES; $2" | here
            /usr/bin/mariadb-admin --no-defaults --socket=/run/mysqld/seed.sock shutdown
            wait $!
            trap - EXIT
          }
          if [ ! -e .init/complete ]; then
            rm -rf .init
            mkdir .init
            /usr/bin/mariadb-install-db --no-defaults --datadir="$PWD/.init" --tmpdir=/tmp --skip-test-db \
              --auth-root-authentication-method=socket --auth-root-socket-user=mysql
            %{ if member.ordinal > members[0].ordinal ~}
            copy ${members[0].fqdn} "CHANGE MASTER TO MASTER_HOST = '${members[0].fqdn}', MASTER_USER = 'replication',
              MASTER_PASSWORD = '$escaped', MASTER_CONNECT_RETRY = 1, MASTER_USE_GTID = slave_pos"
            %{ else ~}
            if [ -n "$RESTORE_FROM" ]; then
              # Copy the replica and continue from its GTID position as the primary. MariaDB hangs if one of these
              # variables is assigned directly from the other.
              copy "$RESTORE_FROM.${set.fqdn}" "RESET MASTER; SET @at = @@gtid_slave_pos; SET GLOBAL gtid_binlog_state = @at"
            elif ${set.formed}; then
              echo "the primary's volume is empty, but its replicas have data. To recover, set RESTORE_FROM to the name of the most up-to-date replica" >&2
              exit 1
            else
              {
                echo "FLUSH PRIVILEGES;"
                printf '%s\n' "CREATE USER replication@'%' IDENTIFIED BY '$escaped';"
                echo "GRANT SELECT, RELOAD, PROCESS, LOCK TABLES, SHOW VIEW, EVENT, TRIGGER, REPLICATION SLAVE, BINLOG MONITOR, SLAVE MONITOR ON *.* TO replication@'%';"
              } | /usr/sbin/mariadbd --no-defaults --datadir="$PWD/.init" --tmpdir=/tmp --bootstrap --skip-networking
            fi
            %{ endif ~}
            sync -f .init
            touch .init/complete
          fi
          for f in .init/*; do
            [ "$f" = .init/complete ] || mv "$f" .
          done
          sync -f .
          mv .init .done
          rm -rf .done
  command:
    - /usr/sbin/mariadbd
    - --no-defaults
    - --datadir=/var/lib/mysql
    - --ignore-db-dirs=lost+found
    - --tmpdir=/tmp
    - --socket=/run/mysqld/mysqld.sock
    - --pid-file=/run/mysqld/mysqld.pid
    - --bind-address=${member.ip}
    - --port=3306
    - --skip-name-resolve
    - --report-host=${member.fqdn}
    - --server-id=${member.ordinal + 1}
    - --read-only=%{ if member.ordinal > members[0].ordinal }1%{ else }0%{ endif }
    - --innodb-flush-log-at-trx-commit=1
    - --log-bin=binlog
    - --sync-binlog=1
    - --log-slave-updates
    - --gtid-strict-mode=1
    - --relay-log=relay
    - --relay-log-recovery
    - --slave-net-timeout=10
    # These values match Debian's package. A replica that is offline for longer than the binary logs are kept must be
    # rebuilt.
    - --expire-logs-days=10
    - --open-files-limit=32768
    - --character-set-server=utf8mb4
  # The probe runs a real query, because `mariadb-admin ping` succeeds even when access is denied.
  # A replica is ready while it is replicating. It also stays ready while the primary is down, because it can still
  # serve reads. It is not ready if the primary is up and replication is broken.
  readiness:
    exec:
      - /bin/sh
      - -euc
      - |
        state=$(/usr/bin/mariadb --no-defaults --socket=/run/mysqld/mysqld.sock --connect-timeout=2 -NBe \
          "SELECT IF(CAST(@@read_only AS CHAR) IN ('0', 'OFF'), 'ON', VARIABLE_VALUE)
            FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'SLAVE_RUNNING'")
        [ "$state" != ON ] || exit 0
        if MYSQL_PWD=$REPLICATION_PASSWORD /usr/bin/mariadb-admin --no-defaults --host=${members[0].fqdn} --user=replication \
          --connect-timeout=2 ping >/dev/null 2>&1; then
          echo "the primary is up, but this replica is not replicating from it"
          exit 1
        fi
    period: 1s
    timeout: 6s
  # Clients write to primary.mysql and can read from replica.mysql. read_only is a number before MariaDB 12, and a word since.
  role:
    exec:
      - /usr/bin/mariadb
      - --no-defaults
      - --socket=/run/mysqld/mysqld.sock
      - --connect-timeout=2
      - --batch
      - --skip-column-names
      - --execute=SELECT IF(CAST(@@read_only AS CHAR) IN ('0', 'OFF'), 'primary', 'replica')
    period: 5s
    timeout: 3s
  stop:
    signal: SIGTERM
    timeout: 2m
