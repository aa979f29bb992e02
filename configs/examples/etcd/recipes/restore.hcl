init "restore" {
  once    = true
  timeout = "1h"
  user    = "etcd"
  env     = { BACKUP = "/srv/backup/etcd/2026-03-01T020000.db" }
  command = ["/bin/sh", "-euc", <<-EOT
    cd '${volume.data}'
    if ${set.formed} || [ -e member ]; then exit; fi
    [ ${set.replicas} = 1 ] || { echo 'restore with replicas = 1, then scale the set up' >&2; exit 1; }
    url=https://${member.ip}:${port.peer}
    rm -rf restore
    ETCDCTL_API=3 etcdctl snapshot restore "$BACKUP" --data-dir=restore --name=${member.name} \
      --initial-cluster=${member.name}=$url --initial-advertise-peer-urls=$url --initial-cluster-token=${set.name}
    sync -f .
    mv restore/member member
    rmdir restore
  EOT
  ]
}
