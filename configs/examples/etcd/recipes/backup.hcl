backup "nightly" {
  every   = "24h"
  at      = "02:00"
  command = ["/bin/sh", "-euc", "etcdctl snapshot save /srv/backup/etcd/$(date -u +%FT%H%M%S).db"]
}
