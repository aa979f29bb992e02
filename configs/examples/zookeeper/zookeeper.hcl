# A ZooKeeper ensemble that can be scaled up and down, using Debian's ZooKeeper 3.8 (apt-get install zookeeper).
# ZooKeeper keeps its own server list (reconfigEnabled). A new member is added to that list once it has the data, and a
# departing member is removed before it stops. No member can become ready without a quorum, so the set uses
# OrderedStarted. supd must run as root to switch users and mount the volume.
statefulset "zookeeper" {
  replicas              = 3
  pod_management_policy = "OrderedStarted"

  volume "data" {
    size       = "5Gi"
    mount_path = "/var/lib/zookeeper"
  }

  process "zookeeper" {
    user = "zookeeper"
    command = ["/bin/sh", "-euc", <<-EOT
      /var/lib/zookeeper/ensemble start
      # All data is held in memory, so the heap must be large enough and must never be swapped out.
      # The TTL settings keep Java from caching DNS results for too long.
      exec /usr/bin/java -Xms256m -Xmx1g -XX:+ExitOnOutOfMemoryError -Dsun.net.inetaddr.ttl=5 -Dsun.net.inetaddr.negative.ttl=0 \
        -Djava.security.auth.login.config=/var/lib/zookeeper/jaas.conf -cp "$CLASSPATH" \
        org.apache.zookeeper.server.quorum.QuorumPeerMain /var/lib/zookeeper/zoo.cfg
    EOT
    ]
    env = [
      { name = "CLASSPATH", value = "/etc/zookeeper/conf:/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar" },
      # The passwords of the users "super" and "app". The servers also use the first to authenticate to each other.
      { name = "SUPER_PASSWORD", from_file = "/etc/supd/secrets/zookeeper/super" },
      { name = "APP_PASSWORD", from_file = "/etc/supd/secrets/zookeeper/app" },
    ]

    file "/var/lib/zookeeper/myid" { content = "${member.ordinal + 1}\n" }
    file "/var/lib/zookeeper/zoo.cfg.common" {
      content = <<-EOT
        tickTime=1000
        initLimit=10
        syncLimit=5
        dataDir=/var/lib/zookeeper
        admin.enableServer=false
        4lw.commands.whitelist=srvr,conf
        autopurge.purgeInterval=1
        autopurge.snapRetainCount=3
        reconfigEnabled=true
        standaloneEnabled=false
        superUser=super
        authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
        sessionRequireClientSASLAuth=true
        quorum.auth.enableSasl=true
        quorum.auth.learnerRequireSasl=true
        quorum.auth.serverRequireSasl=true
      EOT
    }

    file "/var/lib/zookeeper/ensemble" {
      mode    = "0755"
      content = <<-EOT
        #!/bin/sh
        # Usage: ensemble cli COMMAND... | start | join | joined | leave ID
        # Maintains ZooKeeper's server list. Every action is safe to repeat, and ZooKeeper rejects any change that a
        # quorum does not accept.
        set -eu
        cd /var/lib/zookeeper
        id=${member.ordinal + 1}
        me='server.${member.ordinal + 1}=${member.fqdn}:${port.peer}:${port.election}:participant;${member.ip}:${port.client}'
        peers='${join(" ", [for m in peers : "${m.ip}:${m.port.client}"])}'
        all="$peers ${member.ip}:${port.client}"

        login() { printf '%s { org.apache.zookeeper.server.auth.DigestLoginModule required %s; };\n' "$1" "$2"; }
        escape() { printf %s "$1" | sed -z 's/[\\"]/\\&/g; s/\n/\\n/g'; }
        (
          umask 077
          super=$(escape "$SUPER_PASSWORD")
          app=$(escape "$APP_PASSWORD")
          {
            login Server "user_super=\"$super\" user_app=\"$app\""
            login Client "username=\"super\" password=\"$super\""
            login QuorumServer "user_server=\"$super\""
            login QuorumLearner "username=\"server\" password=\"$super\""
          } >jaas.conf.$$
          mv jaas.conf.$$ jaas.conf
        )
        cli() { # SERVER,... COMMAND...
          java -Xmx64m -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=error -Djava.security.auth.login.config=$PWD/jaas.conf \
            -cp "$CLASSPATH" org.apache.zookeeper.ZooKeeperMain -server "$@"
        }
        ask() { timeout 3 bash -c 'exec 3<>"/dev/tcp/$${1%:*}/$${1#*:}" && echo "$2" >&3 && cat <&3' bash "$@" 2>/dev/null; }
        servers() { # print the server list of the first given server that is part of a quorum
          for at in "$@"; do ask "$at" conf | grep '^server\.' && return; done
          echo "cannot get the server list from any of these addresses: $*" >&2
          return 1
        }
        enlist() { # wait until this server has synced as a non-voting follower, then add it as a voter
          until ask ${member.ip}:${port.client} srvr | grep -q '^Mode: '; do sleep 0.5; done
          until servers $peers | grep -q "^server\.$id="; do cli "$(echo $peers | tr ' ' ,)" reconfig -add "$me" || sleep 1; done
        }

        case $1 in
        cli)
          shift
          cli ${member.ip}:${port.client} "$@"
          ;;
        start)
          # ZooKeeper records the path of its latest server list in zoo.cfg.
          list=$(sed -n 's/^dynamicConfigFile=//p' zoo.cfg 2>/dev/null || true)
          if [ ! -e "$list" ]; then
            list=$PWD/zoo.cfg.dynamic
            [ -e "$list" ] || printf '%s\n' >"$list" \
              ${join(" ", [for m in members : "'server.${m.ordinal + 1}=${m.fqdn}:${m.port.peer}:${m.port.election}:participant;${m.ip}:${m.port.client}'"])}
          fi
          sed -i "s/^server\.$id=.*/$me/" "$list" # this server's address may have changed
          { cat zoo.cfg.common; echo "dynamicConfigFile=$list"; } >zoo.cfg.new
          mv zoo.cfg.new zoo.cfg
          # The other servers may have removed this one while it was down. Rejoin in the background, because the quorum
          # may also need the next member to start.
          [ ! -e returning ] || ({ enlist; rm returning; } &)
          ;;
        join)
          if ! list=$(servers $peers); then
            # The quorum may need this server, for example after scaling to zero. If it never left the ensemble, start
            # it with its existing data.
            [ -d version-2 ] && grep -q "^server\.$id=" "$(sed -n 's/^dynamicConfigFile=//p' zoo.cfg)" || exit 1
            touch returning
            exit 0
          fi
          if echo "$list" | grep -q "^server\.$id="; then
            # The member was removed from the set without leaving the ensemble. If it still has its data, it remains a
            # valid server. Otherwise it has lost transactions that it acknowledged, and must rejoin as a new server.
            [ ! -d version-2 ] || exit 0
            cli "$(echo $peers | tr ' ' ,)" reconfig -remove $id
          fi
          rm -f returning zoo.cfg zoo.cfg.dynamic*
          { echo "$list" | grep -v "^server\.$id="; echo "$me"; } >zoo.cfg.dynamic
          touch joining
          ;;
        joined)
          [ -e joining ] || exit 0
          enlist
          rm joining
          ;;
        leave)
          list=$(servers $all)
          ! echo "$list" | grep -q "^server\.$2=" || cli "$(echo $all | tr ' ' ,)" reconfig -remove "$2"
          ;;
        esac
      EOT
    }

    # A scale-down waits while ZooKeeper rejects the change. after_leave covers a member that was removed without
    # running on_leave.
    hook "on_join" { command = ["/var/lib/zookeeper/ensemble", "join"] }
    hook "post_start" {
      command = ["/var/lib/zookeeper/ensemble", "joined"]
      timeout = "30m"
    }
    hook "on_leave" {
      command = ["/var/lib/zookeeper/ensemble", "leave", "${member.ordinal + 1}"]
      retries = 5
    }
    hook "after_leave" {
      command = ["/var/lib/zookeeper/ensemble", "leave", "${leaver.ordinal + 1}"]
      retries = 5
    }

    port "client" { port = 2181 }
    port "peer" { port = 2888 }
    port "election" { port = 3888 }

    # The probe uses "srvr", because "ruok" succeeds even without a quorum.
    readiness {
      exec    = ["/bin/bash", "-c", "exec 3<>/dev/tcp/${member.ip}/${port.client} && echo srvr >&3 && cat <&3"]
      expect  = "(?m)^Mode: (leader|follower|standalone)"
      period  = "500ms"
      timeout = "2s"
    }

    stop { timeout = "30s" }
  }
}
