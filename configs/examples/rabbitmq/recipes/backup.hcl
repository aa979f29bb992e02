backup "nightly" {
  every = "24h"
  at    = "02:00"
  command = ["/bin/sh", "-euc", <<-EOT
    cd /srv/backup/rabbitmq
    umask 077 # the file contains password hashes
    /usr/lib/rabbitmq/bin/rabbitmqctl export_definitions "$PWD/partial-${member.name}"
    sync -d partial-${member.name}
    mv partial-${member.name} "$(date -u +%FT%H%M%S).json"
    sync -f .
  EOT
  ]
}
