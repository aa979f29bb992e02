backup "nightly" {
  every = "24h"
  at    = "02:00"
  role  = "replica" # remove this line if the set has only one member
  command = ["/bin/bash", "-euo", "pipefail", "-c", <<-EOT
    cd /srv/backup/mysql
    mariadb-dump --no-defaults --socket=/run/mysqld/mysqld.sock --all-databases --single-transaction --routines --events \
      --ignore-table-data=mysql.gtid_slave_pos | gzip >partial-${member.name}
    sync -d partial-${member.name}
    mv partial-${member.name} "$(date -u +%FT%H%M%S).sql.gz"
    sync -f .
  EOT
  ]
}
