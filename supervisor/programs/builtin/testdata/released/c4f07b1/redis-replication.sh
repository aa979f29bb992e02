# Replication for Redis 7 and later. It is asynchronous, so a failover can lose the latest writes.
extend guard server

# A detached server replicates from a port that cannot exist. That keeps it read-only, and preserves its offset.
nowhere=("$SUP_IP" 0)

prepare() { leave_root redis /data -- "$0" "$@"; }

# query COMMAND... runs a command on this member's server.
query() {
  REDISCLI_AUTH=$REPLICATION_PASSWORD "$(system redis-cli)" -e --no-auth-warning -h "$self" -p "$SUP_PORT_REDIS" --user $account "$@"
}

# read_info fills the array info with the fields of INFO. It fails while the server loads data, when the offset means nothing.
declare -A info
read_info() {
  local rows name value
  rows=$(query INFO replication persistence)
  while IFS=$':\r' read -r name value; do [ -z "$name" ] || info[$name]=${value%$'\r'}; done <<<"$rows"
  [ "${info[loading]}" = 0 ] || die "the server is loading its data"
}

# save_role ROLE DIRECTIVE... writes the settings with which a restart in place resumes a role.
save_role() {
  printf '%s\n' "${@:2}" | save "$run/role.conf"
  set_role "$1"
}

# convert_snapshot DIR makes a copy of dump.rdb the base of the append-only file in DIR.
convert_snapshot() {
  mkdir -p "$1.new"
  cp "$data/dump.rdb" "$1.new/appendonly.aof.1.base.rdb"
  echo 'file appendonly.aof.1.base.rdb seq 1 type b' >"$1.new/appendonly.aof.manifest"
  sync -f "$1.new"
  mv -T "$1.new" "$1"
  sync "$data"
}

# guard runs when server has read the user's configuration. Redis starts empty if it finds no append-only file, and its
# replicas would then copy the empty data set.
guard() {
  local data=${conf[dir]:-$PWD} log file
  plain_guard "$@"
  log=$data/${conf[appenddirname]:-appendonlydir}
  if [[ ! -e $log/appendonly.aof.manifest && ! -e $data/appendonly.aof ]]; then
    for file in "$log"/*.manifest "$data"/*.aof; do # a crash can leave temporary files
      [[ ${file##*/} = temp-* ]] || die "failover requires the default appendfilename, but found $file"
    done
    if [ -e "$data/dump.rdb" ]; then
      convert_snapshot "$log"
    elif [ ! -e "$run/rejoined" ]; then
      may_create "$data"
    fi
  fi
  echo "$data" >"$run/configured"
}

server() {
  local hash
  ! has '-v|--version|-h|--help|--test-memory|--check-system' "$1" || plain_server "$@"
  need_password
  [ -e "$run/role.conf" ] || save_role detached "replicaof ${nowhere[*]}"
  hash=$(printf %s "$REPLICATION_PASSWORD" | sha256sum)
  printf '%s\n' "port $SUP_PORT_REDIS" 'appendonly yes' 'appendfilename appendonly.aof' 'replica-read-only yes' "replica-announce-ip $SUP_IP" \
    'repl-diskless-sync-delay 0' 'repl-ping-replica-period 1' 'repl-timeout 5' 'repl-backlog-ttl 0' 'min-replicas-max-lag 5' \
    "user $account on #${hash%% *} +psync +replconf +ping +info +replicaof +config|set" "masteruser $account" \
    "masterauth \"$(printf %s "$REPLICATION_PASSWORD" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')\"" \
    "include $run/role.conf" | save "$run/redis.conf"
  plain_server "$@" --include "$run/redis.conf"
}

# rejoin leaves the copy to Redis, which replaces the data when the member follows the primary.
rejoin() { touch "$run/rejoined"; }

follow() {
  save_role replica "replicaof $SUP_PRIMARY_IP $SUP_PRIMARY_PORT"
  query REPLICAOF "$SUP_PRIMARY_IP" "$SUP_PRIMARY_PORT" >/dev/null
}

detach() {
  save_role detached "replicaof ${nowhere[*]}"
  query REPLICAOF "${nowhere[@]}" >/dev/null
}

promote() {
  local replicas=0
  if synchronous; then replicas=1; fi
  save_role primary "min-replicas-to-write $replicas"
  query CONFIG SET min-replicas-to-write $replicas >/dev/null
  query REPLICAOF NO ONE >/dev/null
}

status() {
  local name replicas=0 linked=false
  read_info
  for name in "${!info[@]}"; do [[ $name != slave[0-9]* || ${info[$name]} != *state=online* ]] || replicas=$((replicas + 1)); done
  [ "${info[master_link_status]}" != up ] || linked=true
  echo "position=${info[master_repl_offset]} history=${info[master_replid]} replicas=$replicas streaming=$linked"
}

ready() {
  read_info
  probe_disk "$(<"$run/configured")"
}
