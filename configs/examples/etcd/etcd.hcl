# An etcd cluster that can be scaled up and down, using Debian's etcd 3.4 (apt-get install etcd-server etcd-client
# openssl).
# etcd calculates its quorum from its own member list. A new member is added to that list before its first start, and
# gets a vote once it has caught up. A departing member is removed from the list before it stops.
statefulset "etcd" {
  replicas = 3
  # etcd-0 cannot become ready without a quorum, so the next member must start without waiting for it.
  pod_management_policy = "OrderedStarted"

  # Space for up to 2 GB of data (--quota-backend-bytes), the latest snapshot and the writes since that snapshot.
  volume "data" { size = "8Gi" }
  scratch "bin" {}

  process "etcd" {
    user = "etcd"
    command = ["/bin/sh", "-euc", <<-EOT
      '${volume.bin}/membership' certificates
      start=$('${volume.bin}/membership' start)
      echo $$ >"$TLS/pid"
      tls="--cert-file=$TLS/member.pem --key-file=$TLS/member.pem --client-cert-auth --trusted-ca-file=$TLS/ca.pem"
      peer_tls="--peer-cert-file=$TLS/member.pem --peer-key-file=$TLS/member.pem --peer-client-cert-auth --peer-trusted-ca-file=$TLS/ca.pem"
      exec /usr/bin/etcd $start --name=${member.name} --data-dir='${volume.data}' --initial-cluster-token=${set.name} $tls $peer_tls \
        --listen-client-urls=https://${member.ip}:${port.client} --advertise-client-urls=https://${member.ip}:${port.client} \
        --listen-peer-urls=https://${member.ip}:${port.peer} --initial-advertise-peer-urls=https://${member.ip}:${port.peer} \
        --experimental-peer-skip-client-san-verification=true --strict-reconfig-check=true \
        --auto-compaction-mode=periodic --auto-compaction-retention=1h
    EOT
    ]

    # These variables configure etcdctl in probes, hooks and supctl exec.
    env = {
      ETCDCTL_API       = "3"
      ETCDCTL_ENDPOINTS = "https://${member.ip}:${port.client}"
      ETCDCTL_CACERT    = "${volume.bin}/ca.pem"
      ETCDCTL_CERT      = "${volume.bin}/client.pem"
      ETCDCTL_KEY       = "${volume.bin}/client.pem"
      TLS               = "${volume.bin}"
    }

    # Any certificate from this CA grants full access. Each member issues its own certificates at every start.
    files = [
      { path = "${volume.bin}/ca.pem", from_file = "/etc/supd/secrets/etcd/ca.pem" },
      { path = "${volume.bin}/ca.key", from_file = "/etc/supd/secrets/etcd/ca.key", mode = "0400" },
      {
        path    = "${volume.bin}/membership"
        mode    = "0755"
        content = <<-EOT
          #!/bin/sh
          # Usage: membership certificates | start | join | ready | leave NAME PEER-URL
          # Maintains etcd's member list. Every action is safe to repeat, and etcd rejects any change that would break
          # the quorum.
          set -eu
          data='${volume.data}/member' name=${member.name} url=https://${member.ip}:${port.peer}

          certificate() { # FILE EXTENSION... (written atomically with its key, because the first probe may run concurrently)
            file=$TLS/$1
            shift
            (umask 077; openssl req -x509 -CA "$TLS/ca.pem" -CAkey "$TLS/ca.key" -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 \
              -subj "/CN=$name" -addext basicConstraints=critical,CA:FALSE "$@" -keyout "$file.$$" -out "$file.$$" 2>&1) >&2
            mv "$file.$$" "$file.pem"
          }
          if [ "$1" = certificates ] || [ ! -e "$TLS/client.pem" ]; then
            certificate member -addext subjectAltName=IP:${member.ip},DNS:${member.fqdn}
            certificate client
            [ "$1" != certificates ] || exit 0
          fi

          peers=${join(",", [for m in members : "https://${m.ip}:${m.port.client}" if m.name != member.name || length(members) == 1])}
          ask() { etcdctl --dial-timeout=1s --command-timeout=1s "$@" 2>/dev/null; }

          # Adopted data of a single server is healthy as a cluster of its own. If a peer serves too, this server stops permanently.
          stop_if_separate() {
            ask member list >"$TLS/list" || return 0
            if [ "$(wc -l <"$TLS/list")" -gt 1 ]; then touch "$TLS/has-peers"; return; fi
            answers=$(for peer in $(echo "$peers" | tr , ' '); do ETCDCTL_ENDPOINTS=$peer ask endpoint status & done)
            [ -n "$answers" ] && ask member list | cmp -s "$TLS/list" || return 0 # that peer may just have joined
            touch "$TLS/foreign"
            kill "$(cat "$TLS/pid")"
            exit 1
          }
          if [ -e "$TLS/foreign" ] && [ "$1" = start ]; then
            echo "$name has the data of another cluster. Adopt its previous volume (supctl volume list)" >&2
            exit 1
          fi

          # The member is ready if its own endpoint is healthy, and belongs to the cluster of its peers.
          if [ "$1" = ready ] && etcdctl --command-timeout=2s endpoint health; then
            [ ${length(members)} = 1 ] || [ -e "$TLS/has-peers" ] || stop_if_separate
            exit
          fi
          # A member asks its peers about itself. It asks its own server about another member, because it may be the only one that runs.
          [ "$${2:-$name}" != "$name" ] || export ETCDCTL_ENDPOINTS=$peers
          # A member is late if the others have created the cluster without it, for example while its host was down.
          is_late() { list=$(ask member list) && ! echo "$list" | grep -qF ", $name, "; }
          # Bootstrap a new cluster only if the set has never formed. If the member has data, etcd ignores these flags.
          if [ "$1" = start ] && { [ -d "$data/wal" ] || ! { ${set.formed} || is_late; }; }; then
            echo --initial-cluster-state=new --initial-cluster=${join(",", [for m in members : "${m.name}=https://${m.ip}:${m.port.peer}"])}
            exit
          fi
          [ "$1" != leave ] || name=$2 url=$3
          # Each line has these fields: ID, status, name, peer URL, client URL, is learner. A member that has never run
          # has the status "unstarted" and no name.
          list=$(etcdctl --command-timeout=2s member list)
          find() { echo "$list" | awk -F', ' -v name=$name -v url=$url -v field=$1 -v is=$2 '$field == is && ($3 == name || $4 == url) { print $1 }'; }
          if [ "$1" = ready ]; then
            # A learner does not count toward the quorum. etcd rejects its promotion until it has caught up.
            learner=$(find 6 true)
            [ -z "$learner" ] || etcdctl --command-timeout=2s member promote "$learner" >&2
            exit 1
          fi
          started=$(find 2 started) added=$(find 2 unstarted)
          if [ "$1" = leave ]; then
            for id in $started $added; do etcdctl member remove $id; done
            # etcd saves that an entry is committed only with the next one. After a crash, a single server would otherwise wait for
            # the vote of the removed member. This request is such an entry, which changes nothing and needs no free space.
            # Only after_leave sends it, because on_leave is killed when the removed server exits.
            [ "$name" = ${member.name} ] || etcdctl alarm list >/dev/null
            exit
          fi
          # The member was removed from the set without leaving etcd, and has returned with its data. It is still in the
          # list.
          if [ -n "$started" ] && [ -d "$data/wal" ]; then exit; fi
          # The member has lost its data, including its Raft log and votes, so it must rejoin under a new ID.
          [ -z "$started" ] || etcdctl member remove "$started" >&2
          # An imported server still has its earlier peer URL.
          first=$(echo "$list" | awk -F', ' '$3 == "${members[0].name}" { id = $1 } END { if (NR == 1) print id }')
          [ -z "$first" ] || etcdctl member update "$first" --peer-urls=https://${members[0].ip}:${members[0].port.peer} >&2
          try=0 # etcd rejects a change within five seconds of the previous one, and while another learner exists
          until [ -n "$added" ] || etcdctl member add $name --learner --peer-urls=$url >&2; do
            try=$((try + 1)); [ $try -lt 20 ] || exit 1
            sleep 0.5
          done
          # etcd exits immediately if it finds the data of a removed member.
          rm -rf "$data"
          [ "$1" = join ] || etcdctl member list |
            awk -F', ' -v name=$name -v url=$url '{ m = m "," ($4 == url ? name : $3 == "" ? $1 : $3) "=" $4 }
              END { print "--initial-cluster-state=existing --initial-cluster=" substr(m, 2) }'
        EOT
      },
    ]

    port "client" { port = 2379 }
    port "peer" { port = 2380 }

    # A learner is not ready, and neither is a member without a quorum.
    readiness {
      exec    = ["${volume.bin}/membership", "ready"]
      period  = "1s"
      timeout = "6s"
    }

    # A scale-down waits while etcd rejects the change. after_leave covers a member that was removed without running
    # on_leave.
    hook "on_join" { command = ["${volume.bin}/membership", "join"] }
    hook "on_leave" {
      command = ["${volume.bin}/membership", "leave", member.name, "https://${member.ip}:${port.peer}"]
      retries = 5
    }
    hook "after_leave" {
      command = ["${volume.bin}/membership", "leave", leaver.name, "https://${leaver.ip}:${leaver.port.peer}"]
      retries = 5
    }

    # The same limit as in Debian's systemd unit.
    limits { nofile = 65536 }
    stop { timeout = "30s" }
  }
}
