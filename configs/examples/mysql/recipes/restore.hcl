init "restore" {
  once    = true
  timeout = "4h"
  image   = "mysql:5.7"
  env     = { BACKUP = "/srv/backup/mysql/2026-03-01T020000.sql.gz" }
  mount "mysql-data" { mount_path = "/var/lib/mysql" }
  command = ["/bin/bash", "-euo", "pipefail", "-c", <<-EOT
    if ${set.formed || member.ordinal > members[0].ordinal}; then exit; fi
    local=(--no-defaults --socket=/run/mysqld/restore.sock)
    /usr/sbin/mariadbd "$${local[@]}" --datadir=/var/lib/mysql --tmpdir=/tmp --skip-networking --pid-file=/run/mysqld/restore.pid &
    mariadb-admin "$${local[@]}" --wait=60 --connect-timeout=60 ping
    gunzip <"$BACKUP" | mariadb "$${local[@]}"
    kill $!
    wait $!
  EOT
  ]
}
