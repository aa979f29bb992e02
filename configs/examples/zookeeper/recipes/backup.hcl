backup "nightly" {
  every = "24h"
  at    = "02:00"
  command = ["/bin/bash", "-euo", "pipefail", "-c", <<-EOT
    cd /srv/backup/zookeeper
    rm -rf partial-${member.name}
    mkdir partial-${member.name}
    /var/lib/zookeeper/ensemble cli sync / # catch up with the leader
    cp /var/lib/zookeeper/version-2/snapshot.* partial-${member.name}
    cp /var/lib/zookeeper/version-2/log.* partial-${member.name}
    newest=$(ls -t /var/lib/zookeeper/version-2 | grep '^log\.' | sed -n 1p)
    java -Xmx128m -cp "$CLASSPATH" org.apache.zookeeper.server.persistence.TxnLogToolkit partial-${member.name}/$newest |
      awk '/^CRC ERROR/ { print "the copy of the log is damaged"; exit 1 }'
    mv -T partial-${member.name} "$(date -u +%FT%H%M%S)"
    sync -f .
  EOT
  ]
}
