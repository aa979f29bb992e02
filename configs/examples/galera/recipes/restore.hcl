init "restore" {
  once    = true
  timeout = "4h"
  user    = "mysql"
  env     = { BACKUP = "/srv/backup/galera/2026-03-01T020000.sql.gz" }
  command = ["/bin/bash", "-euo", "pipefail", "-c", <<-EOT
    if ${set.formed || !member.bootstrap}; then exit; fi
    local=(--no-defaults --socket=/run/mysqld/restore.sock)
    mariadbd "$${local[@]}" --datadir='${volume.data}/data' --skip-networking --pid-file=/run/mysqld/restore.pid &
    mariadb-admin "$${local[@]}" --wait=60 --connect-timeout=60 ping
    gunzip <"$BACKUP" | mariadb "$${local[@]}"
    kill $!
    wait $!
  EOT
  ]
}
