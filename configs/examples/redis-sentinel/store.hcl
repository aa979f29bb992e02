# Redis with automatic failover, using Debian's Redis 7 (apt-get install redis-server). Each member runs two processes:
# a Redis server, and a Sentinel that monitors all of the servers.
statefulset "store" {
  replicas = 3

  volume "data" { size = "1Gi" }
  scratch "bin" {}

  process "redis" {
    # Debian's package creates this user. If supd does not run as root, remove this line from both processes to run as
    # supd's user.
    user = "redis"

    # The servers and the Sentinels share one password. redis-cli reads it from this variable, including in probes and
    # in supctl exec.
    env = [{ name = "REDISCLI_AUTH", from_file = "/etc/supd/secrets/redis/password" }]

    # If a former primary restarted as a primary, it would accept writes and then lose them when it was demoted. To
    # prevent that, each member queries the other members' Sentinels before it starts.
    files = [{
      path    = "${volume.bin}/leader"
      mode    = "0755"
      content = <<-EOT
        #!/bin/sh
        # Usage: leader FILE
        # Prints the primary's address, or nothing if no other member's Sentinel responds. FILE is the caller's
        # configuration file, which exists only after the caller's first start.
        for at in ${join(" ", [for m in peers : m.ip])}; do
          timeout 2 redis-cli -h "$at" -p ${port.sentinel} --raw SENTINEL get-master-addr-by-name store 2>/dev/null |
            head -n 1 | grep -xE '[0-9]+(\.[0-9]+){3}' && exit 0
        done
        %{ if member.ordinal == members[0].ordinal && !set.formed ~}
        [ -e "$1" ] || echo ${member.ip} # the first start of a new set
        %{ endif ~}
        exit 0
      EOT
    }]
    command = ["/bin/sh", "-euc", <<-EOT
      cd '${volume.data}'
      leads() { timeout 2 redis-cli -h "$1" -p ${port.redis} --raw ROLE 2>/dev/null | head -n 1 | grep -qx master; }
      known() {
        for at in ${join(" ", [for m in peers : m.ip])}; do
          timeout 2 redis-cli -h "$at" -p ${port.sentinel} --raw SENTINEL REPLICAS store 2>/dev/null | grep -qxF ${member.ip} && return
        done
        return 1
      }
      # The Sentinels discover a new or moved server only through a working primary. If that server followed a primary
      # that is down, such as its own former address, no Sentinel would reconfigure it after the failover.
      while leader=$('${volume.bin}/leader' redis.conf); [ -n "$leader" ] && [ "$leader" != ${member.ip} ]; do
        if leads "$leader" || known; then break; fi
        echo "the primary at $leader is not responding. Waiting for a failover" >&2
        sleep 1
      done
      if [ ! -e redis.conf ] && [ -z "$leader" ]; then
        echo "cannot start with an empty volume: no Sentinel has reported the address of the primary" >&2
        exit 1
      fi
      # Sentinel makes Redis save its role in this file. If no Sentinel responded, keep the saved role.
      if [ -n "$leader" ]; then
        { grep -v '^replicaof ' redis.conf 2>/dev/null || true; } > redis.conf.new
        [ "$leader" = ${member.ip} ] || echo "replicaof $leader ${port.redis}" >> redis.conf.new
        mv redis.conf.new redis.conf
      fi
      # Redis also saves the password there, which would override a new one.
      sed -i -E '/^(requirepass|masterauth|user default) /d' redis.conf
      # The password is passed on standard input, because any user on the host can read a command line.
      escaped=$(printf %s "$REDISCLI_AUTH" | sed -z 's/[\\"]/\\&/g; s/\n/\\n/g')
      exec /usr/bin/redis-server redis.conf --bind ${member.ip} --port ${port.redis} --dir . \
        --appendonly yes --appendfsync always --replica-announce-ip ${member.ip} \
        --min-replicas-to-write 1 --min-replicas-max-lag 5 --maxmemory-policy noeviction - <<CONF
      requirepass "$escaped"
      masterauth "$escaped"
      CONF
    EOT
    ]

    port "redis" { port = 6379 }

    readiness {
      exec = ["/bin/sh", "-c", <<-EOT
        redis-cli -h ${member.ip} -p ${port.redis} PING
        redis-cli -h ${member.ip} -p ${port.redis} INFO replication
      EOT
      ]
      expect  = "(?s)^PONG\\s.*(role:master|master_link_status:up)"
      period  = "500ms"
      timeout = "2s"
    }

    # Fail over before removing the primary. If a Sentinel is reset while its primary is gone, it loses track of the
    # replicas too. The Sentinels do not stop a working primary, so the hook pauses its writes. Otherwise, the writes
    # that it accepts during the failover would be lost.
    hook "on_leave" {
      command = ["/bin/sh", "-euc", <<-EOT
        server() { redis-cli -e -h ${member.ip} -p ${port.redis} --raw "$@"; }
        sentinel() { redis-cli -h ${member.ip} -p ${port.sentinel} --raw SENTINEL "$@"; }
        leads() { server ROLE | head -n 1 | grep -qx master; }
        replicas_caught_up() { server ROLE | awk 'NR == 2 { own = $1 } NR > 2 && NR % 3 == 2 && $1 < own { exit 1 }'; }
        failover_ended() { [ "$(sentinel MASTER store | sed -n '/^ip$/{n;p}')" != ${member.ip} ]; }

        [ ${length(peers)} -gt 0 ] || exit 0
        for _ in $(seq 60); do
          if leads; then
            server CLIENT PAUSE 5000 WRITE
            leader=$(sentinel get-master-addr-by-name store | head -n 1)
            if [ -n "$leader" ] && [ "$leader" != ${member.ip} ]; then
              server REPLICAOF "$leader" ${port.redis}
              server CLIENT UNPAUSE
            elif replicas_caught_up; then
              sentinel FAILOVER store
            fi
          elif failover_ended; then
            exit 0
          fi
          sleep 0.25
        done
        echo "the Sentinels have not replaced this primary" >&2
        exit 1
      EOT
      ]
    }
    # A failover needs a majority of all the Sentinels that were ever seen, including removed ones. This hook resets the
    # Sentinels one at a time, and waits for each to rediscover the remaining members.
    hook "after_leave" {
      command = ["/bin/sh", "-euc", <<-EOT
        says() { redis-cli -e -h "$1" -p ${port.sentinel} --raw SENTINEL MASTER store | sed -n "/^$2\$/{n;p}"; }
        knows() { [ "$(says "$1" num-other-sentinels) $(says "$1" num-slaves)" = '${length(members) - 1} ${length(members) - 1}' ]; }
        for at in ${join(" ", [for m in members : m.ip])}; do
          ! knows "$at" || continue
          while [ "$(says "$at" ip)" = ${leaver.ip} ]; do sleep 0.5; done
          redis-cli -e -h "$at" -p ${port.sentinel} SENTINEL RESET store
          until knows "$at"; do sleep 0.5; done
        done
      EOT
      ]
      timeout = "2m"
    }

    stop { timeout = "60s" }
  }

  process "sentinel" {
    user = "redis"
    env  = [{ name = "REDISCLI_AUTH", from_file = "/etc/supd/secrets/redis/password" }]

    command = ["/bin/sh", "-euc", <<-EOT
      cd '${volume.data}'
      if [ ! -e sentinel.conf ]; then
        leader=$('${volume.bin}/leader' sentinel.conf)
        [ -n "$leader" ] || { echo "no Sentinel has reported the address of the primary yet" >&2; exit 1; }
        {
          echo "sentinel monitor store $leader ${port.redis} 2"
          echo "sentinel down-after-milliseconds store 3000"
          echo "sentinel failover-timeout store 10000"
        } > sentinel.conf.new
        mv sentinel.conf.new sentinel.conf
      fi
      # Sentinel saves auth-pass without quotes, and turns that line into a comment if it cannot parse it.
      sed -i -E '/^(requirepass|.*sentinel auth-pass|user default) /d' sentinel.conf
      escaped=$(printf %s "$REDISCLI_AUTH" | sed -z 's/[\\"]/\\&/g; s/\n/\\n/g')
      exec /usr/bin/redis-server sentinel.conf --sentinel --bind ${member.ip} --port ${port.sentinel} \
        --dir '${volume.bin}' --sentinel announce-ip ${member.ip} - <<CONF
      requirepass "$escaped"
      sentinel auth-pass store "$escaped"
      CONF
    EOT
    ]

    port "sentinel" { port = 26379 }

    readiness {
      exec    = ["/usr/bin/redis-cli", "-h", member.ip, "-p", "${port.sentinel}", "PING"]
      expect  = "^PONG"
      period  = "500ms"
      timeout = "2s"
    }
  }
}
