backup "nightly" {
  every = "24h"
  at    = "02:00"
  role  = "primary"
  command = ["/bin/sh", "-euc", <<-EOT
    cd /srv/backup/postgres
    rm -rf partial-${member.name}
    pg_basebackup --host=${member.ip} --port=${port.sql} --username=replication --checkpoint=fast --pgdata=partial-${member.name}
    mv -T partial-${member.name} "$(date -u +%FT%H%M%S)"
    sync -f .
  EOT
  ]
}
