# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with redis.sh and replication.sh
# Replication for Redis 7 and later, and for Valkey. It is asynchronous, so a failover can lose the latest writes.

manager_group=redis # of the commands of supd-db
more_managed=checkpoint

prepare() { leave_root "$package_user" /data -- "$0" "$@"; }

# quoted_password prints the replication password as a word of a request or directive.
quoted_password() {
  local i LC_ALL=C
  printf '"'
  for ((i = 0; i < ${#REPLICATION_PASSWORD}; i++)); do printf '\\x%02x' "'${REPLICATION_PASSWORD:i:1}"; done
  printf '"'
}

manifest=appendonly.aof.manifest

# Redis appends to this file during the rewrite that first creates its append-only file. supd-db takes that for unsaved data.
first_rewrite=temp-appendonly.aof.incr

# set_damaged_files_aside lets a replica start empty and copy the primary, if its last start could not load its files.
set_damaged_files_aside() {
  local checker aside=$log.damaged-$EPOCHSECONDS
  if [[ -e $run/loading && -e $log/$manifest ]] && ! may_be_primary; then
    checker=$(system "$software-check-aof")
    if ! "$checker" "$log/$manifest" </dev/null >&2; then
      say "the append-only file is damaged, so this replica copies the primary again. You can delete the old files in $aside"
      mv -T "$log" "$aside"
      sync -d "$data"
    fi
  fi
  : >"$run/loading" # status removes this file when the server has loaded its data
}

may_be_primary() { has_role primary || [ ! -e "$run/rejoined" ]; }

# find_data makes sure that the server finds its data. Redis starts empty if it finds no append-only file, and its
# replicas would then copy the empty data set.
find_data() {
  local file
  [[ ! -e $log/$manifest && ! -e $data/appendonly.aof ]] || return 0
  for file in "$log"/*.manifest "$data"/*.aof; do # a crash can leave temporary files
    [[ ${file##*/} = temp-* ]] || die "failover requires the default appendfilename, but found $file"
  done

  [ ! -e "$run/rejoined" ] || return 0
  [ ! -e "$data/dump.rdb" ] || die "$data has a snapshot, but no complete append-only file. To load the snapshot, move $log away"
  may_create "$data"
}

# check_commands refuses a configuration with which this member could not serve as the primary.
check_commands() {
  local name fixed=(AUTH)
  [ ! -e "$run/rejoined" ] || fixed+=(PING PSYNC REPLCONF) # the only member of a set needs none of them

  for name in "${fixed[@]}"; do
    [ -z "${renamed[$name]+set}" ] || refuse "rename-command changes $name, which replicas send to the primary. Remove that directive."
  done
  for name in CONFIG INFO REPLICAOF; do
    [ -n "${renamed[$name]-kept}" ] ||
      refuse "rename-command removes $name, which failover needs. Give the command another name instead, or deny it to your users with an ACL rule."
  done
}

# usable_memory prints the bytes of the host's memory, or the member's limit if that is lower.
usable_memory() {
  local bytes limit group
  read -r _ bytes _ </proc/meminfo
  bytes=$((bytes * 1024))
  group=$(sed -n 's/^0:://p' /proc/self/cgroup)

  while true; do
    [ ! -r "/sys/fs/cgroup$group/memory.max" ] || read -r limit <"/sys/fs/cgroup$group/memory.max"
    if [[ $limit = [0-9]* ]] && ((limit < bytes)); then bytes=$limit; fi
    [ -n "$group" ] || break
    group=${group%/*}
  done
  echo "$bytes"
}

# allow_slow_copies prints the directives that let a copy take long. The primary buffers the writes that arrive during the
# copy, and begins again if they exceed the limit. By default, that is 64 MB for one minute.
allow_slow_copies() {
  local limit least=$((256 << 20))
  echo "repl-timeout $copy_timeout"
  [ -z "${conf[replica-buffer-limit]}" ] || return 0
  limit=$(($(usable_memory) / 4))
  echo "client-output-buffer-limit replica $((limit > least ? limit : least)) 0 0"
}

# tolerate_failed_snapshots prints the directives that keep a failed snapshot from preventing writes or a shutdown. No start reads it.
tolerate_failed_snapshots() {
  echo 'stop-writes-on-bgsave-error no'
  [[ ${conf[all]} = *shutdown-on-sigterm* ]] || echo 'shutdown-on-sigterm force'
}

# print_setup prints what supd-db must know about the configuration.
print_setup() {
  local name address=$self:$SUP_PORT_REDIS account_rules memory
  [[ $self != *:* ]] || address=[$self]:$SUP_PORT_REDIS
  account_rules=$(account_rules)
  memory=$(usable_memory)

  for name in data log address local_socket copy_timeout appendfsync known_users default_password account_rules memory; do
    printf '%s=%s\0' $name "${!name}"
  done
  for name in "${!renamed[@]}"; do printf 'renamed.%s=%s\0' "$name" "${renamed[$name]}"; done
}

before_load() {
  data=${conf[dir]:-$PWD}
  log=$data/${conf[appenddirname]:-appendonlydir}
  check_commands

  default_password=${PROGRAM_PASSWORD:-${conf[requirepass]}}
  copy_timeout=60 appendfsync=${conf[appendfsync]:-everysec} known_users=" default ${conf[users]} "
  if has '[0-9]+' "${conf[repl-timeout]}" && ((${conf[repl-timeout]} > copy_timeout)); then copy_timeout=${conf[repl-timeout]}; fi
  [ -z "${conf[unread]}" ] || appendfsync=no known_users='' # the configuration may choose anything
  {
    allow_slow_copies
    tolerate_failed_snapshots
    echo 'replica-ignore-maxmemory yes' # only the primary may evict keys
    # Valkey's second channel sends SYNC, which account_rules omits. Redis does not know this directive.
    [ -z "${conf[dual-channel-replication-enabled]}" ] || echo 'dual-channel-replication-enabled no'
  } >>"$run/redis.conf"
  print_setup | save "$run/setup"

  manage check-files
  set_damaged_files_aside
  find_data
  rm -f "$log/$first_rewrite"
  start_manager "$data"
}

# remove_saved_role FILE removes what CONFIG REWRITE has copied from supd's configuration to the user's. The server would refuse
# a second definition of the account, and a restarted primary would follow an earlier one.
remove_saved_role() {
  local saved="^(replicaof|slaveof|(master|primary)(auth|user)|user $account(_[0-9]+)?) "
  [[ -f $1 && -w $1 ]] && matches '^# Generated by CONFIG REWRITE' "$1" && matches -E "$saved" "$1" || return 0
  sed -i --follow-symlinks -E "/$saved/d" "$1"
  sync -d "$1"
}

# account_rules prints the account's name and its ACL rules. They omit SYNC, to which a replica falls back if a busy primary refuses
# PSYNC. Such a replica would look healthy, but would have a wrong offset and never acknowledge a write.
account_rules() {
  local hash
  hash=$(printf %s "$REPLICATION_PASSWORD" | sha256sum)
  echo "$account on #${hash%% *} +psync +replconf +ping +info +replicaof +config|get +config|set" \
    "+acl|users +acl|getuser +acl|list +acl|setuser +acl|deluser +bgrewriteaof +function|dump +persist +psetex ~$account:probe"
}

before_server() {
  local denied=''
  [[ ! $version =~ \ v=([1-6]\.[0-9.]+) ]] || die "failover requires Redis 7.0 or later, but node $SUP_NODE has version ${BASH_REMATCH[1]}"

  need_password
  if is_excluding; then denied='-psync -replconf'; fi
  remove_saved_role "$1"
  [ -e "$run/role.conf" ] || save "$run/role.conf" <<<"replicaof $SUP_IP 0" # that port cannot exist, so the server is detached
  printf '%s\n' "port $SUP_PORT_REDIS" 'appendonly yes' 'appendfilename appendonly.aof' 'replica-read-only yes' "replica-announce-ip $SUP_IP" \
    'repl-diskless-sync-delay 0' 'repl-ping-replica-period 1' 'repl-backlog-ttl 0' 'min-replicas-max-lag 5' \
    "user $(account_rules) $denied" "masteruser $account" "masterauth $(quoted_password)" \
    "include $run/role.conf" | save "$run/redis.conf"
  overrides+=(--include "$run/redis.conf")
}

# rejoin leaves the copy to Redis, which replaces the data when the member follows the primary.
rejoin() { touch "$run/rejoined"; }
