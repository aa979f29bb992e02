# Shared code for the clients of the examples with failover. Each defines insert ADDRESS N, and checksums MEMBER for the
# realistic database that its setup loads.
more=5
client=
realistic=/root/realistic

# limited COMMAND... kills a client that takes too long. A gentler signal could cancel a waiting commit, which then reports success.
limited() { timeout -s KILL 3 "$@"; }

# primary sets at to the address of the name primary. It points the lab host's resolver at the same node for as long as that one answers.
servers=${HOSTS:-}
primary() {
  printf '%s\n' "nameserver ${servers%% *}" 'options timeout:1 attempts:1' >/etc/resolv.conf
  at=$(getent ahostsv4 "primary.$set.default.svc.cluster.local.") && at=${at%% *} && return
  servers="${servers#* } ${servers%% *}"
  return 1
}

# A client on a member's host writes to that member, whatever its role. Any other client writes through the name primary.
write() {
  case " $HOSTS " in
  *" $HERE "*) at=$HERE ;;
  *) primary || return ;;
  esac
  insert "$at" "$1" 2>/dev/null
}

on_primary() { supctl exec -i "$(supctl get sts "$set" -o 'jsonpath={.status.replication.primary}')" -- "$@"; }

change_leader() { supctl switchover "$set" --wait --timeout 5m; }
