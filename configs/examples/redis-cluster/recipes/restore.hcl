port "restore" {}
hook "on_formed" {
  timeout = "4h"
  command = ["/bin/bash", "-euo", "pipefail", "-c", <<-EOT
    sh -eu ${volume.bin}/shard form ${join(" ", [for m in members : "${m.ip}:${m.port.redis}@${m.node}"])}
    cd /srv/backup/redis-cluster/2026-03-01T020000
    # The import fails if the password contains a space, so the members accept a second, random one until it has finished.
    temporary=$(od -An -N32 -tx1 /dev/urandom | tr -d ' \n')
    hash=$(printf %s "$temporary" | sha256sum | cut -c1-64)
    redis-cli --cluster call ${member.ip}:${port.redis} ACL SETUSER default "#$hash"
    REDISCLI_AUTH=$temporary
    for rdb in *.rdb; do
      test -r "$rdb"
      redis-server --bind ${member.ip} --port ${port.restore} --dbfilename "$rdb" --save '' - <<<"requirepass $temporary" &
      trap 'kill $!' EXIT
      until [ "$(redis-cli -h ${member.ip} -p ${port.restore} PING)" = PONG ]; do kill -0 $!; sleep 0.2; done
      redis-cli --cluster import ${member.ip}:${port.redis} --cluster-from ${member.ip}:${port.restore} --cluster-from-askpass \
        --cluster-copy --cluster-replace <<<"$temporary" | sed '/^Migrating .*OK$/d'
      trap - EXIT
      kill $!
      wait $!
    done
    redis-cli --cluster call ${member.ip}:${port.redis} ACL SETUSER default "!$hash"
  EOT
  ]
}
