init "restore" {
  once    = true
  timeout = "1h"
  user    = "zookeeper"
  env     = { BACKUP = "/srv/backup/zookeeper/2026-03-01T020000" }
  command = ["/bin/sh", "-euc", <<-EOT
    cd '${volume.data}'
    if ${set.formed} || [ -e version-2 ]; then exit; fi
    [ ${set.replicas} = 1 ] || { echo 'restore with replicas = 1, then scale the set up' >&2; exit 1; }
    rm -rf restore
    cp -r "$BACKUP" restore
    sync -f .
    mv restore version-2
  EOT
  ]
}
