backup "nightly" {
  every = "24h"
  at    = "02:00"
  command = ["/bin/sh", "-euc", <<-EOT
    cd /srv/backup/redis-sentinel
    from=${member.ip}
    for at in ${join(" ", [for m in members : m.ip])}; do
      if timeout 2 redis-cli -h $at -p ${port.redis} INFO replication | grep -q '^master_link_status:up'; then from=$at; fi
    done
    rm -f partial-${member.name}
    redis-cli -h $from -p ${port.redis} --rdb partial-${member.name}
    redis-check-rdb partial-${member.name}
    mv partial-${member.name} "$(date -u +%FT%H%M%S).rdb"
    sync -f .
  EOT
  ]
}
