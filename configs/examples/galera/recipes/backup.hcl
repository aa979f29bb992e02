backup "nightly" {
  every = "24h"
  at    = "02:00"
  command = ["/bin/bash", "-euo", "pipefail", "-c", <<-EOT
    cd /srv/backup/galera
    mariadb-dump --no-defaults --socket=/run/mysqld/mysqld.sock --all-databases --single-transaction --routines --events |
      gzip >partial-${member.name}
    sync -d partial-${member.name}
    mv partial-${member.name} "$(date -u +%FT%H%M%S).sql.gz"
    sync -f .
  EOT
  ]
}
