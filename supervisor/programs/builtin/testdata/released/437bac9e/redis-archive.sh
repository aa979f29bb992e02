# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with redis.sh and the other archive scripts
# The backups of Redis and Valkey are snapshots, which the server sends as it would to a replica. Their details add these keys:
#
#   keys     the number of keys
#   memory   the bytes that the server was using
#   taken    the second in which the server began the snapshot

extension=rdb

prepare_archive() { leave_root "$package_user" /data -- "$0" "$@"; }

uses_failover() { [ -e "$bin/replication.sh" ]; }

read_setup() {
  [ -e "$run/archive-setup" ] || die "an archive requires that the command $software-server on the PATH starts the server"
  # shellcheck source=/dev/null
  . "$run/archive-setup"
}

# With failover, each member has its own ID, and supd itself begins a lineage when the data may have been lost.
identify() {
  read_setup
  database=$own_database
  if uses_failover; then scope=member; fi
}

# field NAME reads the reply to INFO, and prints one value.
field() { sed -n "s/^$1:\([0-9]*\).*/\1/p"; }

fetch_snapshot() {
  local user=$PROGRAM_ARCHIVE_USER
  read_setup
  password=${REDISCLI_AUTH:-${VALKEYCLI_AUTH:-$password}}
  if uses_failover; then
    from_file REPLICATION_PASSWORD
    user=supd_replication password=$REPLICATION_PASSWORD
  fi
  REDISCLI_AUTH=$password "$supd_db" redis snapshot "$socket" "$user" "$info_command" "$1"
}

# check_snapshot FILE fails unless this node's software can read the whole file. It sets findings to the checker's output.
check_snapshot() {
  local checker
  checker=$(system "$software-check-rdb") || exit
  findings=$("$checker" "$1" 2>&1) || { echo "$findings" >&2 && false; }
}

take_backup() {
  local findings keys memory taken file=$work/dump.rdb
  fetch_snapshot "$file"
  check_snapshot "$file" || die "the server has sent a snapshot that $software-check-rdb rejects. See the log"

  keys=$(sed -nE 's/^\[info\] ([0-9]+) keys read$/\1/p' <<<"$findings")
  memory=$(sed -nE "s/.*AUX FIELD used-mem = '([0-9]+)'\$/\1/p" <<<"$findings")
  taken=$(sed -nE "s/.*AUX FIELD ctime = '([0-9]+)'\$/\1/p" <<<"$findings")
  [ -n "$keys" ] || die "$software-check-rdb has not reported the number of keys"
  describe "size=$(stat -c %s "$file")" "keys=$keys" "memory=$memory" "taken=$taken"
  cat "$file"
}

extract_backup() { cat >"$1/dump.rdb" || die "cannot write the backup on node $SUP_NODE. Check the free space"; }

prepare_backup() {
  local findings
  check_snapshot "$1/dump.rdb" || die "$software on node $SUP_NODE cannot read the backup. Install the software and version that wrote it, or a later version"
  echo "${details[database]}" >"$1/$restore_pending"
}

# find_volumes sets volumes to the directories at which the volumes are mounted. It prefers the working directory.
find_volumes() {
  local lifetime below
  [ -z "$points" ] || mapfile -t volumes <<<"${points//, /$'\n'}"
  volumes=("${volumes[@]:1}")
  classify "$PWD"
  [[ $lifetime != volume && ${#volumes[@]} != 0 ]] || volumes=("$PWD" "${volumes[@]}")
}

# has_data sets staged to the directory for the snapshot. The server's own directory is not known until it starts.
has_data() {
  local found volumes=("$PWD")
  with_volumes find_volumes
  staged=${volumes[0]}
  save "$run/restored" <<<"$staged"
  if [ -e "$staged/.supd-made" ]; then
    (set -e && seed "$staged" "$restore_pending" false) || die "cannot complete the interrupted restore in $staged"
  fi

  found=$(find "${volumes[@]}" -maxdepth 3 \( -name .supd-new -o -name lost+found -o ! -readable \) -prune -o \
    \( -name '*.rdb' -o -name '*.aof' -o -name "$restore_pending" -o -name "$restore_done" \) -print -quit) || die "cannot search the volumes for data"
  [ -n "$found" ]
}

restore_data() { seed "$staged" "$restore_pending" restore_backup; }

# need_memory BYTES exits unless the node can spare that much.
need_memory() {
  local available
  available=$(awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo)
  ((available << 10 >= $1)) || die "the restore test needs $(($1 >> 20)) MiB of memory, but node $SUP_NODE has only $((available >> 10)) MiB available"
}

# has_loaded sets reply to the temporary server's status.
has_loaded() { reply=$(timeout 20 "$(system "$software-cli")" -s "$run/archive-test.sock" INFO persistence) && [ "$(field loading <<<"$reply")" = 0 ]; }

verify_backup() {
  local reply counts found
  read_setup
  need_memory "${details[memory]:-0}"

  unset REDISCLI_AUTH VALKEYCLI_AUTH
  printf '%s\n' 'port 0' "unixsocket $run/archive-test.sock" 'unixsocketperm 700' "dir $1" 'save ""' "$loading_directives" >"$work/redis.conf"
  start_server "$(system "$software-server")" "$work/redis.conf"
  await_server has_loaded

  # Only this line also counts the keys that were skipped, such as hashes whose fields have all expired.
  counts=$(sed -nE '/Done loading RDB, / { s/.*RDB, //; s/[^0-9]+/+/gp }' "$work/server.log")
  [ -n "$counts" ] || return 0 # Redis 6.0 does not count them
  found=$((${counts%+}))
  ((found == details[keys])) || suspect_backup "a temporary server has loaded $found of the backup's ${details[keys]} keys"
}
