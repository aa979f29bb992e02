# Replication for Redis 7 and later. It is asynchronous, so a failover can lose the latest writes.

# A detached server replicates from a port that cannot exist. That keeps it read-only, and preserves its offset.
nowhere=("$SUP_IP" 0)

prepare() { leave_root redis /data -- "$0" "$@"; }

# query COMMAND... runs a command on this member's server.
query() {
  REDISCLI_AUTH=$REPLICATION_PASSWORD "$(system redis-cli)" -e --no-auth-warning -h "$self" -p "$SUP_PORT_REDIS" --user $account "$@"
}

# read_info fills the array info with the fields of INFO.
declare -A info
read_info() {
  local rows name value
  rows=$(query INFO replication persistence 2>&1) || die "cannot read the server's status: $rows"
  info=()
  while IFS=$':\r' read -r name value; do [ -z "$name" ] || info[$name]=${value%$'\r'}; done <<<"$rows"
  [ -n "${info[loading]}" ] || die "cannot read the server's status: $rows"
}

loading() { [ "${info[loading]}" != 0 ]; }

# After a full synchronization, and after appendonly was off, the append-only file is outdated until a rewrite succeeds.
# During such a rewrite, and no other, Redis appends to this file.
first_rewrite=temp-appendonly.aof.incr

# saved succeeds if a restart would bring back the server's data. It must follow read_info.
saved() {
  local log
  read -r log <"$run/log" || die "cannot read $run/log"
  [[ ${info[aof_enabled]} = 1 && ${info[aof_rewrite_scheduled]} = 0 && ! -e $log/$first_rewrite ]]
}

# A primary whose replicas have newer data than its disk keeps a copy of the manifest under this name. A successful
# rewrite changes the manifest.
outdated=supd-outdated

# check_outdated DIR exits if the server would overwrite its replicas with the outdated append-only file in DIR.
check_outdated() {
  local noted current
  [ -e "$1/$outdated" ] || return 0
  noted=$(<"$1/$outdated")
  current=$(<"$1/appendonly.aof.manifest")
  if [ "$noted" = "$current" ] && { has_role primary || [ ! -e "$run/rejoined" ]; }; then
    die "the server stopped before it had saved its data, so a replica must take over. For details, run: supctl explain $SUP_SET." \
      "To start from the outdated data instead, remove ${1##*/}/$outdated from the member's volume"
  fi
  rm "$1/$outdated"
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

# before_load makes sure that the server finds its data. Redis starts empty if it finds no append-only file, and its
# replicas would then copy the empty data set.
before_load() {
  local data=${conf[dir]:-$PWD} log file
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

  check_outdated "$log"
  rm -f "$log/$first_rewrite"
  echo "$log" >"$run/log"
  echo "$data" >"$run/configured"
}

before_server() {
  local hash
  need_password
  [ -e "$run/role.conf" ] || save_role detached "replicaof ${nowhere[*]}"
  hash=$(printf %s "$REPLICATION_PASSWORD" | sha256sum)
  printf '%s\n' "port $SUP_PORT_REDIS" 'appendonly yes' 'appendfilename appendonly.aof' 'replica-read-only yes' "replica-announce-ip $SUP_IP" \
    'repl-diskless-sync-delay 0' 'repl-ping-replica-period 1' 'repl-timeout 5' 'repl-backlog-ttl 0' 'min-replicas-max-lag 5' \
    "user $account on #${hash%% *} +psync +replconf +ping +info +replicaof +config|set" "masteruser $account" \
    "masterauth \"$(printf %s "$REPLICATION_PASSWORD" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')\"" \
    "include $run/role.conf" | save "$run/redis.conf"
  overrides+=(--include "$run/redis.conf")
}

# rejoin leaves the copy to Redis, which replaces the data when the member follows the primary.
rejoin() { touch "$run/rejoined"; }

# connect_to_primary points the server to the primary that follow has recorded. It must follow read_info.
connect_to_primary() {
  local ip port
  read -r _ ip port <"$run/role.conf"
  [ "${info[master_host]}:${info[master_port]}" != "$ip:$port" ] || return 0
  query REPLICAOF "$ip" "$port" >/dev/null
  read_info
}

follow() {
  save_role replica "replicaof $SUP_PRIMARY_IP $SUP_PRIMARY_PORT"
  read_info
  loading || connect_to_primary # otherwise Redis refuses the command, and status runs it later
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

# restore SETTING VALUE... undoes a user's CONFIG SET.
restore() {
  note_weakened "$1"
  query CONFIG SET "$@" >/dev/null
}

primary_status() {
  local name log required replicas=0 words
  read -r log <"$run/log"
  read -r _ required <"$run/role.conf"
  for name in "${!info[@]}"; do [[ $name != slave[0-9]* || ${info[$name]} != *state=online* ]] || replicas=$((replicas + 1)); done
  words="position=${info[master_repl_offset]} history=${info[master_replid]} replicas=$replicas"

  if [ "$required" = 0 ] || saved; then
    [ ! -e "$log/$outdated" ] || rm "$log/$outdated"
  else
    save "$log/$outdated" <"$log/appendonly.aof.manifest"
    sync "$log"
  fi

  if [ "$required" != 0 ]; then
    [ "${info[aof_enabled]}" = 1 ] || restore appendonly yes
    [ -n "${info[min_slaves_good_slaves]}" ] || restore min-replicas-to-write "$required" min-replicas-max-lag 5
  fi

  # A weakened setting briefly prevents a failover, so its report waits while only a failover could save the data.
  if [ -e "$log/$outdated" ]; then echo "$words"; else report "$words"; fi
}

# A replica has no position until it has saved its data, so it neither protects the primary nor wins an election.
replica_status() {
  local linked=false
  if [ "${info[role]}" = master ]; then
    report streaming=false broken=promoted
    return
  fi

  connect_to_primary
  [ "${info[slave_read_only]}" = 1 ] || restore replica-read-only yes
  [ "${info[master_link_status]}" != up ] || linked=true

  if [ "${info[master_sync_in_progress]}" = 1 ]; then
    report streaming=false syncing=copying
  elif saved; then
    report "position=${info[master_repl_offset]}" "history=${info[master_replid]}" "streaming=$linked"
  else
    [ "${info[aof_enabled]}" = 1 ] || restore appendonly yes
    if [[ ${info[aof_last_bgrewrite_status]} = ok || ${info[aof_rewrite_in_progress]} = 1 ]]; then
      report streaming=false syncing=saving
    else
      die "the server cannot write its append-only file. For the reason, run: supctl logs $SUP_MEMBER"
    fi
  fi
}

status() {
  read_info
  if has_role primary; then
    ! loading || die "the server is loading its data"
    primary_status
  elif loading; then
    report streaming=false syncing=loading
  else
    replica_status
  fi
}

check_loaded() {
  read_info
  ! loading || die "the server is loading its data"
}

ready() {
  local data
  data=$(<"$run/configured")
  probe_server 'max number of clients|WRONGPASS|NOAUTH|NOPERM' check_loaded
  probe_disk "$data"
}
