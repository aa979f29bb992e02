# A Redis Cluster, using Debian's Redis 7 (apt-get install redis-server). Keys are distributed across shards. Each shard
# is a pair of members (0 and 1, 2 and 3, and so on), of which one is the primary and the other its replica.
statefulset "shards" {
  replicas = 6 # must be even, and at least 6 (three shards)

  # Update the replicas first. Each one takes over when its primary is updated.
  update_strategy { role_last = "master" }

  volume "data" { size = "1Gi" }
  scratch "bin" {}

  process "redis" {
    # Debian's package creates this user. If supd does not run as root, remove this line to run as supd's user.
    user = "redis"

    # redis-cli reads the password from this variable, including in probes and in supctl exec.
    env = [{ name = "REDISCLI_AUTH", from_file = "/etc/supd/secrets/redis/password" }]

    # The password is passed on standard input, because any user on the host can read a command line.
    # Replica migration is disabled, because the ordinals determine which members form a shard.
    command = ["/bin/sh", "-euc", <<-EOT
      escaped=$(printf %s "$REDISCLI_AUTH" | sed -z 's/[\\"]/\\&/g; s/\n/\\n/g')
      exec /usr/bin/redis-server --bind ${member.ip} --port ${port.redis} --dir '${volume.data}' \
        --appendonly yes --appendfsync always --maxmemory-policy noeviction --repl-diskless-sync-delay 0 \
        --cluster-enabled yes --cluster-config-file nodes.conf --cluster-port ${port.bus} --cluster-node-timeout 5000 \
        --cluster-announce-ip ${member.ip} --cluster-allow-replica-migration no - <<CONF
      requirepass "$escaped"
      masterauth "$escaped"
      CONF
    EOT
    ]

    # Members share hosts, so supd assigns each member its own ports, which do not change. To find them, use supctl get
    # members -o wide or the SRV records.
    port "redis" {}
    port "bus" {}

    # Usage: shard form|join|yield|leave IP:PORT@NODE...
    # The arguments list all members in ordinal order. Every action is safe to repeat.
    files = [{
      path    = "${volume.bin}/shard"
      content = <<-EOT
        what=$1 me=${member.ip}:${port.redis}
        shift
        all=$*
        # Choose the preferred primaries. Spread them evenly across nodes, because the cluster fails if it loses a
        # majority of them.
        leaders=$(printf '%s\n' "$@" | awk -F@ '
          { at[NR] = $1; on[NR] = $2 }
          END { for (i = 1; i <= NR; i += 2) { l = i + (i < NR && led[on[i + 1]] < led[on[i]]); led[on[l]]++; print at[l] } }')
        both=$(printf '%s\n' "$@" | awk -F@ 'NR % 2 { at = $1; on = $2; next } on == $2 { print at " and " $1 " are on " on }')
        [ -z "$both" ] || echo "warning: both members of a shard are on one node, so losing that node loses the shard: $both" >&2
        for at in "$@"; do
          set -- "$@" "$${at%@*}"
          shift
        done
        cli() { at=$1; shift; timeout 10 redis-cli -e --raw -h "$${at%:*}" -p "$${at#*:}" "$@" | tr -d '\r'; }
        info() { cli "$1" CLUSTER INFO | sed -n "s/^cluster_$2://p"; }
        role() { cli "$1" ROLE | head -n 1; }
        slots() { cli "$1" CLUSTER NODES | awk '/myself/ { print NF - 8 }'; }
        within() { n=$1; shift; until "$@"; do n=$((n - 1)); [ $n -gt 0 ] || return 1; sleep 0.2; done; }
        knows() { cli "$1" CLUSTER NODES | grep -q "^$(cli "$2" CLUSTER MYID) "; }
        copies() { [ "$(role "$1")" = slave ]; }
        meant() { printf '%s\n' "$leaders" | grep -qxF "$1"; } # is this member a preferred primary?
        linked() { cli "$1" INFO replication | grep -q '^master_link_status:up'; }
        follow() { # MEMBER LEADER
          copies "$1" && return
          cli "$1" CLUSTER MEET "$${2%:*}" "$${2#*:}" ${port.bus} >/dev/null
          within 100 knows "$1" "$2"
          cli "$1" CLUSTER REPLICATE "$(cli "$2" CLUSTER MYID)"
        }
        # Rebalance the slots. If that fails, repair any interrupted slot migration and retry.
        move() {
          for try in 1 2 3 4 5; do
            redis-cli --cluster rebalance "$friend" "$@" && return
            echo yes | timeout 600 redis-cli --cluster fix "$friend" || true
            sleep 1
          done
          return 1
        }
        # "partner" is the other member of this shard. "friend" is any other member that is already in the cluster.
        # Each query of a member that has not started waits for a timeout, so call this only when the answer is needed.
        find_peers() {
          ordinal=0 partner='' friend=''
          for at in "$@"; do
            [ $ordinal != $((${member.ordinal} ^ 1)) ] || partner=$at
            ordinal=$((ordinal + 1))
          done
          for at in "$@"; do
            [ "$at" = "$me" ] || [ "$(info "$at" state)" != ok ] || [ "$(info "$at" known_nodes)" = 1 ] || { friend=$at; break; }
          done
          [ -n "$friend" ] && cli "$friend" CLUSTER NODES | grep -qF " $partner@" || partner=''
        }

        case $what in
        form)
          formed() { for at in $leaders; do [ "$(info "$at" state)" = ok ] || return 1; done; }
          if [ "$(info "$me" known_nodes)" = 1 ] || ! within 50 formed; then
            for at in $leaders; do cli "$at" CLUSTER RESET; done # Redis refuses this on a primary that has keys
            redis-cli --cluster create $leaders --cluster-yes
            within 100 formed
          fi
          follower=''
          for at in "$@"; do
            if [ -z "$follower" ]; then follower=$at; continue; fi
            if meant "$at"; then follow "$follower" "$at"; else follow "$at" "$follower"; fi
            follower=''
          done
          for at in "$@"; do ! copies "$at" || within 100 linked "$at"; done
          ;;
        join)
          until cli "$me" PING | grep -qx PONG; do sleep 0.2; done # wait until Redis has loaded its data
          ${set.formed} || exit 0
          if [ "$(info "$me" known_nodes)" != 1 ]; then
            if copies "$me"; then
              if meant "$me" && within 100 linked "$me"; then cli "$me" CLUSTER FAILOVER; fi
              exit 0
            fi
            [ "$(slots "$me")" = 0 ] || exit 0
          fi
          find_peers "$@"
          [ -n "$friend" ] || { echo 'cannot join the cluster: no other member reports a healthy cluster' >&2; exit 1; }
          # If this member has lost its volume, remove its previous node ID from the cluster.
          for id in $(cli "$friend" CLUSTER NODES | awk -v me="$me" -v id="$(cli "$me" CLUSTER MYID)" 'index($2, me "@") == 1 && $1 != id { print $1 }'); do
            for at in "$@"; do [ "$at" = "$me" ] || cli "$at" CLUSTER FORGET "$id" || true; done
          done
          if [ -n "$partner" ]; then
            leads() { [ "$(role "$partner")" = master ] && [ "$(slots "$partner")" != 0 ]; }
            within 100 leads
            follow "$me" "$partner"
          else # a new shard
            [ "$(info "$me" known_nodes)" != 1 ] || redis-cli --cluster add-node "$me" "$friend"
            agreed() { redis-cli --cluster check "$friend" | grep -q 'All nodes agree' && knows "$friend" "$me"; }
            within 100 agreed
            move --cluster-use-empty-masters
          fi
          ;;
        yield) # fail over to the other member of the shard
          copies "$me" && exit 0
          find_peers "$@"
          [ -n "$partner" ] && copies "$partner" || exit 0
          cli "$partner" CLUSTER FAILOVER
          within 50 copies "$me"
          ;;
        leave)
          [ "$(info "$me" known_nodes)" != 1 ] || exit 0
          find_peers "$@"
          id=$(cli "$me" CLUSTER MYID)
          if [ -n "$partner" ]; then
            sh -eu "$0" yield $all
          elif [ "$(slots "$me")" != 0 ]; then
            move --cluster-weight "$id=0"
          fi
          redis-cli --cluster del-node "$friend" "$id"
          ;;
        esac
      EOT
    }]

    # Create the cluster once all members of a new set are running.
    hook "on_formed" {
      command = ["/bin/sh", "-c", "exec /bin/sh -eu ${volume.bin}/shard form ${join(" ", [for m in members : "${m.ip}:${m.port.redis}@${m.node}"])}"]
    }
    # After each start, give a new member its share of the slots, or make it a replica of its partner.
    hook "post_start" {
      command  = ["/bin/sh", "-c", "exec /bin/sh -eu ${volume.bin}/shard join ${join(" ", [for m in members : "${m.ip}:${m.port.redis}@${m.node}"])}"]
      timeout = "1h"
    }
    # Fail over to the partner before stopping, so that the shard stays available.
    hook "pre_stop" {
      command = ["/bin/sh", "-c", "exec /bin/sh -eu ${volume.bin}/shard yield ${join(" ", [for m in members : "${m.ip}:${m.port.redis}@${m.node}"])}"]
    }
    # Move the member's keys to other shards. The member is not removed until that has finished.
    hook "on_leave" {
      command  = ["/bin/sh", "-c", "exec /bin/sh -eu ${volume.bin}/shard leave ${join(" ", [for m in members : "${m.ip}:${m.port.redis}@${m.node}"])}"]
      timeout = "1h"
    }

    # Before the cluster is created, each member is alone and counts as ready.
    readiness {
      exec = ["/bin/sh", "-c", <<-EOT
        redis-cli -h ${member.ip} -p ${port.redis} CLUSTER INFO
        redis-cli -h ${member.ip} -p ${port.redis} INFO replication
      EOT
      ]
      expect  = "(?s)(cluster_state:ok|cluster_known_nodes:1\\s).*(role:master|master_link_status:up)"
      period  = "500ms"
      timeout = "2s"
    }
    role {
      exec   = ["/bin/sh", "-c", "redis-cli -e -h ${member.ip} -p ${port.redis} ROLE | head -n 1"]
      period = "1s"
    }

    stop { timeout = "60s" }
  }
}
