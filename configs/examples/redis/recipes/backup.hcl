backup "nightly" {
  every = "24h"
  at    = "02:00"
  role  = "primary"
  command = ["/bin/sh", "-euc", <<-EOT
    cd /srv/backup/redis
    rm -f partial-${member.name}
    redis-cli -h ${member.ip} -p ${port.redis} --rdb partial-${member.name}
    redis-check-rdb partial-${member.name}
    mv partial-${member.name} "$(date -u +%FT%H%M%S).rdb"
    sync -f .
  EOT
  ]
}
