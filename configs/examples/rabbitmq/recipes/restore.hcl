hook "on_formed" {
  timeout = "1h"
  command = ["/bin/bash", "-euc", <<-EOT
    for at in ${join(" ", [for m in members : m.ip])}; do
      until (exec 3<>/dev/tcp/$at/${port.amqp}) 2>/dev/null; do sleep 0.5; done
    done
    /usr/lib/rabbitmq/bin/rabbitmqctl import_definitions /srv/backup/rabbitmq/2026-03-01T020000.json
  EOT
  ]
}
