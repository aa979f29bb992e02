# A Redis primary with replicas, using Debian's Redis 7 (apt-get install redis-server). The member with the lowest
# ordinal is always the primary. There is no automatic failover.
statefulset "redis" {
  replicas = 3

  volume "data" { size = "1Gi" }

  process "redis" {
    # Debian's package creates this user. If supd does not run as root, remove this line to run as supd's user.
    user = "redis"

    # redis-cli reads the password from this variable, including in probes and in supctl exec.
    env = [{ name = "REDISCLI_AUTH", from_file = "/etc/supd/secrets/redis/password" }]

    # The password is passed on standard input, because any user on the host can read a command line.
    # Every write is synced to disk. Otherwise the primary could restart empty, and its replicas would then copy the
    # empty data set.
    command = ["/bin/sh", "-euc", <<-EOT
      escaped=$(printf %s "$REDISCLI_AUTH" | sed -z 's/[\\"]/\\&/g; s/\n/\\n/g')
      exec /usr/bin/redis-server --bind ${member.ip} --port ${port.redis} --dir '${volume.data}' \
        --appendonly yes --appendfsync always --maxmemory-policy noeviction --replica-announce-ip ${member.ip} \
        --replicaof %{ if member.ordinal == members[0].ordinal }no one%{ else }${members[0].ip} ${members[0].port.redis}%{ endif } - <<CONF
      requirepass "$escaped"
      masterauth "$escaped"
      CONF
    EOT
    ]

    port "redis" { port = 6379 }

    # PING is not a sufficient check, because redis-cli exits with status 0 even when the reply is LOADING.
    # A replica is ready while it is replicating. After its first sync, it also stays ready while the primary is down,
    # because it can still serve reads. It is not ready if the primary is up and replication is broken.
    readiness {
      exec = ["/bin/sh", "-c", <<-EOT
        case $(redis-cli -h ${member.ip} -p ${port.redis} PING) in PONG) ;; *) echo "Redis did not reply to PING with PONG"; exit 1 ;; esac
        info=$(redis-cli -h ${member.ip} -p ${port.redis} INFO replication) || exit
        case $info in
          *role:master* | *master_link_status:up*) exit 0 ;;
          *master_link_down_since_seconds:-1*) echo "this replica has not connected to the primary yet"; exit 1 ;;
        esac
        case $(timeout 2 redis-cli -h ${members[0].ip} -p ${members[0].port.redis} PING 2>&1) in
          *PONG* | *AUTH*) echo "the primary is up, but this replica is not replicating from it"; exit 1 ;;
        esac
      EOT
      ]
      period  = "500ms"
      timeout = "5s"
    }

    # Clients write to primary.redis and can read from replica.redis.
    role {
      exec = ["/bin/sh", "-c", <<-EOT
        case $(redis-cli -h ${member.ip} -p ${port.redis} ROLE) in master*) echo primary ;; slave*) echo replica ;; *) exit 1 ;; esac
      EOT
      ]
      period  = "5s"
      timeout = "2s"
    }

    stop { timeout = "60s" }
  }
}
