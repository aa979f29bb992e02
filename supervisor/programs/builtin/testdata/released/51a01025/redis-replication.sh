# Replication for Redis 7 and later, and for Valkey. It is asynchronous, so a failover can lose the latest writes.

# A detached server replicates from a port that cannot exist. That keeps it read-only, and preserves its offset.
nowhere=("$SUP_IP" 0)

silence=5 # the seconds after which a streaming peer counts as unreachable
session_patience=1
probe_key=$account:probe

# prepare also reads what the server's start has learned from the configuration.
prepare() {
  leave_root "$package_user" /data -- "$0" "$@"
  [ ! -e "$run/setup" ] || . "$run/setup"
}

# The client speaks Redis's protocol itself. redis-cli would hide a lost connection, and costs more than the commands.

# connect sets connection and outgoing to the descriptors for replies and requests.
connect() {
  if [ -n "$local_socket" ]; then
    connect_to_socket
  else
    exec {connection}<>"/dev/tcp/$self/$SUP_PORT_REDIS" {outgoing}>&"$connection"
  fi
}

# quoted_password prints the replication password as a word of a request or directive.
quoted_password() {
  local i LC_ALL=C
  printf '"'
  for ((i = 0; i < ${#REPLICATION_PASSWORD}; i++)); do printf '\\x%02x' "'${REPLICATION_PASSWORD:i:1}"; done
  printf '"'
}

# print_reply prints one reply from standard input, with a line for each element.
print_reply() {
  local header value count LC_ALL=C
  IFS=$'\r' read -r header || exit
  case $header in
  -*) echo "(error) ${header#-}" ;;
  \**) for ((count = ${header#?}; count > 0; count--)); do print_reply; done ;;
  \$[0-9]*)
    read -r -N $((${header#?} + 2)) value || exit
    if [[ $value = '# '*$'\r\n'?* ]]; then print_fields "$value"; else printf '%s\n' "${value%$'\r\n'}"; fi
    ;;
  *) echo "${header#?}" ;;
  esac
}

# print_fields TEXT prints the fields of INFO that matter here. Bash reads the others too slowly from a FIFO.
print_fields() {
  local line IFS=$'\r\n'
  set -f
  for line in $1; do
    case $line in
    role:* | master_* | slave[0-9]* | min_slaves_* | connected_* | maxclients:* | blocked_clients:* | current_eviction_*) echo "$line" ;;
    loading* | aof_enabled:* | aof_rewrite* | aof_*_status:* | aof_buffer_length:* | rdb_last_bgsave_status:*) echo "$line" ;;
    esac
  done
}

session_marker() { echo "$1"; }

session_client() {
  local connection outgoing request login answer
  login="AUTH $account $(quoted_password)"
  connect || exit
  echo "$login" >&"$outgoing"
  answer=$(print_reply <&"$connection") || die "the server closed the connection"
  [ "$answer" = OK ] || { echo "$answer" && exit 1; }

  while read -r request; do
    if [[ $request = supd-[0-9]* ]]; then
      ! read -r -t 0 -u "$connection" || exit 1 # the server sends nothing unasked, so it has closed the connection
      echo "$request"
    else
      [ "$request" != AUTH ] || request=$login
      printf '%s\n' "$request" >&"$outgoing"
      print_reply <&"$connection"
    fi
  done
}

# try SECONDS COMMAND ARG... is ask for one command, under the name that the configuration gives it.
try() { ask "$1" "${renamed[$2]:-$2} ${*:3}"; }

failed() { [[ $reply = '(error) '* ]]; }

# query COMMAND ARG... sets reply, or exits.
query() { try 60 "$@" && ! failed || die "cannot run $1: ${reply:-the server does not answer}"; }

# paused waits until a silent server answers an unknown command, which CLIENT PAUSE does not delay. It succeeds if the server
# then withholds its reply to a known one. It exits if the server is hung.
paused() {
  local connection outgoing status=0
  connect || die "cannot connect to the server"
  printf 'SUPD-PROBE\nAUTH %s %s\n' $account "$(quoted_password)" >&"$outgoing"
  read -r -t 10 -u "$connection" reply || die "the server does not answer"
  [[ $reply = *'max number of clients'* ]] || read -r -t 1 -u "$connection" _ || status=$?
  exec {connection}<&- {outgoing}>&-
  [[ $reply = *'max number of clients'* ]] || ((status > 128))
}

# read_info SECTION... fills the array info with the fields of INFO. If the server is alive but does not let supd see it,
# read_info sets refusal to the reason instead.
declare -A info
read_info() {
  local status=0 line
  info=() refusal=''
  try 1 INFO persistence "$@" || status=$?
  if [ $status = $no_answer ]; then
    if paused; then refusal=paused; else try 10 INFO persistence "$@" || die "the server does not answer"; fi
  fi

  case $reply in
  *'max number of clients'*) refusal=connections ;;
  '(error) WRONGPASS'* | '(error) NOAUTH'* | '(error) NOPERM'*) refusal=password ;;
  '(error) BUSY'*) refusal=busy ;;
  esac
  [ -z "$refusal" ] || return 0

  while read -r line; do [[ $line != ?*:* ]] || info[${line%%:*}]=${line#*:}; done <<<"$reply"
  [ -n "${info[loading]}" ] || die "cannot read the server's status: $reply"
}

# need_info SECTION... is read_info for a command that cannot do its work otherwise.
need_info() {
  read_info replication "$@"
  [ -z "$refusal" ] || die "the server refuses supd's session ($refusal)"
}

# read_settings fills the array settings with the current values of those that matter here.
declare -A settings
read_settings() {
  local name value
  query CONFIG GET appendfsync masterauth masteruser maxmemory maxmemory-policy min-replicas-max-lag min-replicas-to-write replica-read-only \
    repl-ping-replica-period repl-timeout save stop-writes-on-bgsave-error
  while read -r name && IFS= read -r value; do settings[$name]=$value; done <<<"$reply"
}

loading() { [ "${info[loading]}" != 0 ]; }
copying() { [ "${info[master_sync_in_progress]}" = 1 ]; }
rewriting() { [[ ${info[aof_rewrite_in_progress]} = 1 || ${info[aof_rewrite_scheduled]} = 1 ]]; }

loaded() { need_info && ! loading; }
loaded_bytes() { echo "${info[loading_loaded_bytes]} ${info[loading_total_bytes]}"; }

# await_load waits for as long as the server loads its data. Until then, it refuses REPLICAOF.
await_load() { await_progress 60 "the server to load its data" loaded_bytes loaded; }

# The append-only file does not record a position, and a restarted primary overwrites its replicas with whatever it has
# loaded. Each member therefore watches its files. They only grow, until a rewrite gives them a base with a higher number.

manifest=appendonly.aof.manifest

# After a full synchronization, and after appendonly was off, the append-only file is outdated until a rewrite succeeds.
# During such a rewrite, and no other, Redis appends to this file.
first_rewrite=temp-appendonly.aof.incr

# A primary whose replicas have newer data than its disk keeps a copy of the manifest under this name. A successful
# rewrite changes the manifest.
outdated=supd-outdated

# $run/extent does not survive a reboot or a stop, so a primary that has had replicas also keeps it in its volume.
synced_extent=supd-extent

# measure_files sets base to the number of the base file, and size to the bytes that a start would load.
measure_files() {
  local name number type files=() sizes
  base=0
  [ -e "$log/$manifest" ] || return 1
  while read -r _ name _ number _ type _; do
    [ "$type" != b ] || base=$number
    [[ $type != [bi] ]] || files+=("$log/$name")
  done <"$log/$manifest"

  sizes=$(stat -c %s -- "${files[@]}" 2>/dev/null) || return 1
  size=$((${sizes//$'\n'/+}))
}

# files_reach RECORD calls measure_files, and fails if the files hold less than the record says.
files_reach() {
  local known_base=0 known_size=-1
  [ ! -s "$1" ] || read -r known_base known_size <"$1" || die "cannot read $1"
  measure_files || measure_files || size=-1 # a rewrite may just have replaced them
  ((base > known_base || (base == known_base && size >= known_size)))
}

# files_intact fails if the files hold less than they did. Otherwise it records how much they hold.
files_intact() {
  local base size
  files_reach "$run/extent" || return 1

  # Replicas also have the writes that the server has failed to append.
  [ "${info[aof_last_write_status]}" != err ] || size=$((size + ${info[aof_buffer_length]:-0}))
  printf '%20d %20d\n' "$base" "$size" 1<>"$run/extent" || die "cannot write $run/extent"
}

# sync_extent updates the record in the volume. It syncs the files first, so that a power failure cannot make them seem damaged.
sync_extent() {
  local extent record=$data/$synced_extent
  has_role primary && [[ -s $run/extent && (-e $run/replicated || -e $record) ]] || return 0
  extent=$(<"$run/extent")
  [[ ! -e $record || $(<"$record") != "$extent" ]] || return 0

  sync --data "$log/$manifest" "$log"/*.aof || return
  printf '%s\n' "$extent" 1<>"$record" # in place, which also works on a full disk
}

# rewrite_was_interrupted succeeds if the rewrite that read_info saw must begin again. Its failure removes first_rewrite.
rewrite_was_interrupted() {
  [ "${info[aof_rewrite_in_progress]}" = 1 ] || return 1
  query INFO persistence
  [[ $reply != *aof_rewrite_scheduled:0* || $reply != *"aof_rewrites:${info[aof_rewrites]}"$'\n'* ]]
}

# check_files sets saved to true if a restart would bring back the server's data, and repairs damaged files. It must follow read_info.
check_files() {
  saved=false
  [[ ${info[aof_enabled]} = 1 && ${info[aof_rewrite_scheduled]} = 0 && ! -e $log/$first_rewrite ]] || return 0
  ! rewrite_was_interrupted || return 0

  if files_intact; then
    saved=true
    rewrite_after_error
  elif ! rewriting && [[ ${info[aof_last_bgrewrite_status]} = ok && ${info[aof_last_write_status]} = ok ]]; then
    say "the append-only file has lost data, so the server rewrites it"
    start_rewrite
  fi
  [ "${info[aof_last_write_status]}" != err ] || : >"$run/write-failed" || say "cannot record that a write has failed"
}

start_rewrite() {
  mkdir -p "$log"
  try 60 BGREWRITEAOF && { ! failed || [[ $reply = *'already in progress'* ]]; } || die "cannot run BGREWRITEAOF: $reply"
}

# rewrite_after_error replaces the append-only file once the disk accepts writes again. After a full synchronization, Redis 7.0
# leaves a hole in that file where a write was cut short, and cannot load it.
rewrite_after_error() {
  [[ -e $run/write-failed && ${info[aof_last_write_status]} = ok ]] && ! rewriting || return 0
  say "a write to the append-only file has failed, so the server rewrites it"
  start_rewrite
  rm "$run/write-failed"
}

# set_damaged_files_aside lets a replica start empty and copy the primary, if its last start could not load its files.
set_damaged_files_aside() {
  local checker aside=$log.damaged-$EPOCHSECONDS
  if [[ -e $run/loading && -e $log/$manifest ]] && ! may_be_primary; then
    checker=$(system "$software-check-aof")
    if ! "$checker" "$log/$manifest" </dev/null >&2; then
      say "the append-only file is damaged, so this replica copies the primary again. You can delete the old files in $aside"
      mv -T "$log" "$aside"
      sync "$data"
    fi
  fi
  : >"$run/loading" # status removes this file when the server has loaded its data
}

manifest_text() { [ ! -e "$log/$manifest" ] || cat "$log/$manifest"; }

mark_outdated() {
  mkdir -p "$log"
  manifest_text | save "$log/$outdated"
  sync "$log"
}

# guard_replicas keeps the mark up to date on a primary, and sets required to the replicas that a write needs.
guard_replicas() {
  read -r _ required <"$run/role.conf" || die "cannot read $run/role.conf"
  if [[ $required != 0 || ${info[connected_slaves]} != 0 ]]; then
    : >"$run/replicated"
  elif [ -e "$run/replicated" ]; then
    rm -f "$run/replicated"
  fi

  check_files
  if [[ $saved = true || ! -e $run/replicated ]]; then
    [ ! -e "$log/$outdated" ] || rm -f "$log/$outdated"
  else
    (mark_outdated) || say "cannot record that the append-only file is outdated"
  fi
  [[ $required = 0 || ${info[aof_enabled]} = 1 ]] || restore appendonly yes
}

may_be_primary() { has_role primary || [ ! -e "$run/rejoined" ]; }

# check_outdated exits if the server would overwrite its replicas with an outdated append-only file.
check_outdated() {
  local noted current base size record=$data/$synced_extent
  if ! may_be_primary || [ "$SUP_REPLICAS" = 1 ]; then rm -f "$record"; fi # it could not overwrite a replica
  if ! files_reach "$record" || { has_role primary && [ -e "$run/replicated" ] && ! files_intact; }; then
    mark_outdated
    rm -f "$record" # so that removing the mark is enough to start
  fi
  rm -f "$run/extent" # the server may cut off an incomplete write

  [ -e "$log/$outdated" ] || return 0
  noted=$(<"$log/$outdated")
  current=$(manifest_text)
  if [ "$noted" = "$current" ] && may_be_primary; then
    die "the server stopped before it had saved its data, or its files have lost data, so a replica must take over." \
      "For details, run: supctl explain $SUP_SET. To start from the outdated data instead, remove ${log##*/}/$outdated from the member's volume"
  fi
  rm "$log/$outdated"
}

# save_role ROLE DIRECTIVE... writes the settings with which a restart in place resumes a role.
save_role() {
  printf '%s\n' "${@:2}" | save "$run/role.conf"
  set_role "$1"
}

# convert_snapshot makes a copy of dump.rdb the base of the append-only file.
convert_snapshot() {
  mkdir -p "$log.new"
  cp "$data/dump.rdb" "$log.new/appendonly.aof.1.base.rdb"
  echo 'file appendonly.aof.1.base.rdb seq 1 type b' >"$log.new/$manifest"
  sync -f "$log.new"
  mv -T "$log.new" "$log"
  sync "$data"
}

# find_data makes sure that the server finds its data. Redis starts empty if it finds no append-only file, and its
# replicas would then copy the empty data set.
find_data() {
  local file
  [[ ! -e $log/$manifest && ! -e $data/appendonly.aof ]] || return 0
  for file in "$log"/*.manifest "$data"/*.aof; do # a crash can leave temporary files
    [[ ${file##*/} = temp-* ]] || die "failover requires the default appendfilename, but found $file"
  done

  if [ -e "$data/dump.rdb" ]; then
    convert_snapshot
  elif [ ! -e "$run/rejoined" ]; then
    may_create "$data"
  fi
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

# print_setup prints the assignments that prepare reads.
print_setup() {
  local name
  for name in data log copy_timeout appendfsync known_users; do printf '%s=%q\n' $name "${!name}"; done
  for name in "${!renamed[@]}"; do printf 'renamed[%q]=%q\n' "$name" "${renamed[$name]}"; done
}

before_load() {
  data=${conf[dir]:-$PWD}
  log=$data/${conf[appenddirname]:-appendonlydir}
  check_commands
  check_outdated
  set_damaged_files_aside
  find_data
  rm -f "$log/$first_rewrite"

  copy_timeout=60 appendfsync=${conf[appendfsync]:-everysec} known_users=" default ${conf[users]} "
  if has '[0-9]+' "${conf[repl-timeout]}" && ((${conf[repl-timeout]} > copy_timeout)); then copy_timeout=${conf[repl-timeout]}; fi
  [ -z "${conf[unread]}" ] || appendfsync=no known_users='' # the configuration may choose anything
  allow_slow_copies >>"$run/redis.conf"
  print_setup | save "$run/setup"
  echo "$data" >"$run/configured"
  start_session
}

# remove_saved_role FILE removes what CONFIG REWRITE has copied from supd's configuration to the user's. The server would refuse
# a second definition of the account, and a restarted primary would follow an earlier one.
remove_saved_role() {
  local saved="^(replicaof|slaveof|(master|primary)(auth|user)|user $account) "
  [[ -f $1 && -w $1 ]] && matches '^# Generated by CONFIG REWRITE' "$1" && matches -E "$saved" "$1" || return 0
  sed -i --follow-symlinks -E "/$saved/d" "$1"
  sync "$1"
}

before_server() {
  local hash rules="+sync +psync +replconf +ping +info +replicaof +config|get +config|set +acl|users +bgrewriteaof +persist ~$probe_key"
  need_password
  remove_saved_role "$1"
  [ -e "$run/role.conf" ] || save_role detached "replicaof ${nowhere[*]}"
  hash=$(printf %s "$REPLICATION_PASSWORD" | sha256sum)
  printf '%s\n' "port $SUP_PORT_REDIS" 'appendonly yes' 'appendfilename appendonly.aof' 'replica-read-only yes' "replica-announce-ip $SUP_IP" \
    'repl-diskless-sync-delay 0' 'repl-ping-replica-period 1' 'repl-backlog-ttl 0' "min-replicas-max-lag $silence" \
    "user $account on #${hash%% *} $rules" "masteruser $account" "masterauth $(quoted_password)" \
    "include $run/role.conf" | save "$run/redis.conf"
  overrides+=(--include "$run/redis.conf")
}

# rejoin leaves the copy to Redis, which replaces the data when the member follows the primary.
rejoin() { touch "$run/rejoined"; }

# connect_to_primary points the server to the primary that follow has recorded. It must follow read_info.
connect_to_primary() {
  local ip port tls
  { read -r _ ip port && read -r _ tls; } <"$run/role.conf" || [ -n "$port" ] || die "cannot read $run/role.conf"
  [ "${info[master_host]}:${info[master_port]}" != "$ip:$port" ] || return 0
  [ -z "$tls" ] || query CONFIG SET tls-replication "$tls"
  query REPLICAOF "$ip" "$port"
  need_info clients stats
}

follow() {
  if [ -z "$local_socket" ]; then
    save_role replica "replicaof $SUP_PRIMARY_IP $SUP_PRIMARY_PORT"
  elif [ -n "$SUP_PRIMARY_TLS_PORT" ]; then
    save_role replica "replicaof $SUP_PRIMARY_IP $SUP_PRIMARY_TLS_PORT" 'tls-replication yes'
  else
    [ "$SUP_TLS_REQUIRED" != true ] || die "cannot follow the primary, because it runs without TLS"
    save_role replica "replicaof $SUP_PRIMARY_IP $SUP_PRIMARY_PORT" 'tls-replication no'
  fi
  need_info
  loading || connect_to_primary # otherwise Redis refuses the command, and status runs it later
}

detach() {
  save_role detached "replicaof ${nowhere[*]}"
  await_load
  query REPLICAOF "${nowhere[@]}"
}

promote() {
  local replicas=0
  if synchronous; then replicas=1; fi
  await_load
  save_role primary "min-replicas-to-write $replicas"
  query CONFIG SET min-replicas-to-write $replicas repl-timeout "$copy_timeout"
  query REPLICAOF NO ONE
  need_info
  guard_replicas
}

# restore SETTING VALUE undoes a user's CONFIG SET.
restore() {
  note_weakened "$1"
  query CONFIG SET "$@"
}

# keep SETTING VALUE restores a setting that has another value. It must follow read_settings.
keep() { [ "${settings[$1]}" = "$2" ] || restore "$@"; }

# keep_appendfsync restores the configured value if the current one syncs less often.
keep_appendfsync() {
  case ${appendfsync,,}/${settings[appendfsync]} in
  always/everysec | always/no | everysec/no) restore appendfsync "$appendfsync" ;;
  esac
}

# adjust_timeout lets a replica notice a failed primary quickly, except during a copy, which would have to begin again.
adjust_timeout() {
  local timeout=$silence
  if copying || loading; then timeout=$copy_timeout; fi
  [ "${settings[repl-timeout]}" = "$timeout" ] || query CONFIG SET repl-timeout "$timeout"
}

# count_replicas sets replicas to the number of those that stream and answer.
count_replicas() {
  local name
  replicas=0
  for name in "${!info[@]}"; do
    [[ $name = slave[0-9]* && ${info[$name]} =~ state=online.*lag=([0-9]+) ]] || continue
    ((BASH_REMATCH[1] > silence)) || replicas=$((replicas + 1))
  done
}

lacks_replicas() { [ -n "${info[min_slaves_good_slaves]}" ] && ((info[min_slaves_good_slaves] < ${settings[min-replicas-to-write]})); }

cannot_save() {
  [ "${info[aof_last_write_status]}" = ok ] || return 0
  [[ ${info[rdb_last_bgsave_status]} != ok && -n ${settings[save]} && ${settings[stop-writes-on-bgsave-error]} = yes ]]
}

# out_of_memory succeeds if the server is above maxmemory, and has no keys that it may evict.
out_of_memory() {
  local milliseconds=${info[current_eviction_exceeded_time]:-0}
  [ "${settings[maxmemory]}" != 0 ] || return 1 # without a limit, the server never resets that time
  case ${settings[maxmemory-policy]} in
  noeviction) ((milliseconds > 0)) ;;
  volatile-*) ((milliseconds > silence * 1000)) ;;
  *) false ;;
  esac
}

# writes_paused tries a write that changes nothing, because Redis 7 does not report CLIENT PAUSE WRITE.
writes_paused() {
  local status=0
  ((info[blocked_clients] > 0)) || return 1
  ask_once 2 "${renamed[PERSIST]:-PERSIST} $probe_key" || status=$?
  [ $status = $no_answer ]
}

# The following functions add the keys of the status to the array words.

add_blocked() {
  if cannot_save; then
    words+=(blocked=persistence)
  elif out_of_memory; then
    words+=(blocked=memory)
  elif lacks_replicas; then
    words+=(blocked=replicas)
  elif writes_paused; then
    words+=(blocked=lock)
  fi
}

add_refusing() {
  if ((info[connected_clients] + info[connected_slaves] >= info[maxclients])); then
    words+=(refusing=connections)
  elif ask 10 AUTH && [[ $reply = '(error) WRONGPASS'* ]]; then
    words+=(refusing=password)
  fi
}

# add_notice warns of users that ACL SETUSER has created. Redis neither saves nor replicates them.
add_notice() {
  local user
  [[ -n $known_users && -n ${renamed[ACL]-kept} ]] || return 0
  query ACL USERS
  while read -r user; do
    [[ -n $user && $known_users != *" $user "* ]] || continue
    words+=(notice=acl)
    return
  done <<<"$reply"
}

# add_syncing WORK DONE [TOTAL] omits a total that the server does not know.
add_syncing() {
  local total=''
  ((${3:-0} <= 0)) || total=$3
  words+=("syncing=$1" "$(figure "${2:-0}" "$total")")
}

add_primary() {
  local required replicas saved
  guard_replicas
  count_replicas
  words+=("position=${info[master_repl_offset]}" "history=${info[master_replid]}" "replicas=$replicas")
  [ ! -e "$log/$outdated" ] || words+=(durable=false)
  add_blocked

  [ "$required" != 0 ] || return 0
  ((${settings[min-replicas-to-write]} >= required)) || restore min-replicas-to-write "$required"
  keep min-replicas-max-lag $silence
  keep repl-ping-replica-period 1
  keep_appendfsync
}

# rewritten_bytes prints the size of the file that a rewrite is writing.
rewritten_bytes() { find "$data" -maxdepth 1 -name 'temp-rewriteaof-*' -mmin -1 -printf '%s\n' 2>/dev/null | sort -n | tail -1 || echo 0; }

# A replica has no position until it has saved its data, so it neither protects the primary nor wins an election.
add_replica() {
  local linked=false saved
  connect_to_primary
  adjust_timeout
  keep replica-read-only yes
  keep masteruser $account
  [ "${settings[masterauth]}" = "$REPLICATION_PASSWORD" ] || restore masterauth "$(quoted_password)"
  keep_appendfsync

  if copying; then
    words+=(streaming=false)
    add_syncing copying "${info[master_sync_read_bytes]}" "${info[master_sync_total_bytes]}"
    return
  fi

  check_files
  if [ $saved = true ]; then
    if [ "${info[master_link_status]}" = up ] && ((info[master_last_io_seconds_ago] <= silence)); then linked=true; fi
    words+=("position=${info[master_repl_offset]}" "received=${info[master_repl_offset]}" "history=${info[master_replid]}" "streaming=$linked")
    return
  fi

  [ "${info[aof_enabled]}" = 1 ] || restore appendonly yes
  [[ ${info[aof_last_bgrewrite_status]} = ok || ${info[aof_rewrite_in_progress]} = 1 ]] ||
    die "the server cannot write its append-only file. For the reason, run: supctl logs $SUP_MEMBER"
  words+=(streaming=false durable=false)
  add_syncing saving "$(rewritten_bytes)"
}

add_observations() {
  local role=replica ordered=replica
  [ "${info[role]}" != master ] || role=primary
  if has_role primary; then ordered=primary; fi
  words+=("role=$role")
  read_settings

  if loading; then
    if [ $ordered = primary ]; then words+=(replicas=0); else words+=(streaming=false); fi
    add_syncing loading "${info[loading_loaded_bytes]}" "${info[loading_total_bytes]}"
    return
  fi

  [ ! -e "$run/loading" ] || rm -f "$run/loading"
  case $ordered/$role in
  primary/primary) add_primary ;;
  primary/replica) words+=(replicas=0 blocked=read-only) ;;
  replica/primary) words+=(streaming=false broken=promoted) ;;
  replica/replica) add_replica ;;
  esac
  add_refusing
  add_notice
}

status() {
  local words=()
  read_info replication clients stats
  echo "$EPOCHSECONDS" >"$run/observed"

  if [ -z "$refusal" ]; then
    add_observations
  else
    words=("refusing=$refusal")
    if [[ $refusal = busy || $refusal = paused ]] && has_role primary; then words+=(blocked=lock); fi
  fi

  # A weakened setting briefly prevents a failover, so its report waits while only a failover could save the data.
  if [ -e "$log/$outdated" ]; then echo "${words[*]}"; else report "${words[@]}"; fi
}

# every_second protects the data and a running copy while supd is down.
every_second() {
  local observed=0
  (sync_extent) || say "cannot record the size of the append-only file"
  [ ! -s "$run/observed" ] || read -r observed <"$run/observed" || return 0 # status is writing it
  ((EPOCHSECONDS < observed || EPOCHSECONDS > observed + 1)) || return 0
  (watch_unattended) || say "cannot check the server"
}

watch_unattended() {
  try 1 INFO persistence && ! failed || return 0 # the server is starting or busy, which the probes report
  need_info
  if ! has_role primary; then
    read_settings
    adjust_timeout
  elif ! loading; then
    guard_replicas
  fi
}

ready() {
  read_info
  [ -n "$refusal" ] || ! loading || die "the server is loading its data"
  probe_disk "$data"
}
