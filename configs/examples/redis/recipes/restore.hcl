init "restore" {
  once    = true
  timeout = "1h"
  user    = "redis"
  env     = { BACKUP = "/srv/backup/redis/2026-03-01T020000.rdb" }
  command = ["/bin/sh", "-euc", <<-EOT
    cd '${volume.data}'
    if ${set.formed || member.ordinal > members[0].ordinal} || [ -e appendonlydir ]; then exit; fi
    mkdir -p restore
    cp "$BACKUP" restore/appendonly.aof.1.base.rdb
    echo 'file appendonly.aof.1.base.rdb seq 1 type b' >restore/appendonly.aof.manifest
    sync -f .
    mv restore appendonlydir
  EOT
  ]
}
