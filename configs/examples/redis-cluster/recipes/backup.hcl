backup "nightly" {
  every = "24h"
  at    = "02:00"
  command = ["/bin/sh", "-euc", <<-EOT
    cd /srv/backup/redis-cluster
    rm -rf partial-${member.name}
    mkdir partial-${member.name}
    redis-cli --cluster check ${member.ip}:${port.redis}
    redis-cli --cluster backup ${member.ip}:${port.redis} partial-${member.name}
    redis-cli --cluster check ${member.ip}:${port.redis}
    for rdb in partial-${member.name}/*.rdb; do redis-check-rdb "$rdb"; done
    mv -T partial-${member.name} "$(date -u +%FT%H%M%S)"
    sync -f .
  EOT
  ]
}
