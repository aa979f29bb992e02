# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with redis.sh and the other archive scripts
# The backups of Redis and Valkey are snapshots, which the server sends as it would to a replica. Their details add these keys:
#
#   keys     the number of keys
#   memory   the bytes that the server was using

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
  if uses_failover; then database=${1:-$database}; fi
}

# find_login sets cli to the command of a client for the member's server.
find_login() {
  local user=$PROGRAM_ARCHIVE_USER
  password=${REDISCLI_AUTH:-${VALKEYCLI_AUTH:-$password}}
  if uses_failover; then
    from_file REPLICATION_PASSWORD
    user=supd_replication password=$REPLICATION_PASSWORD
  fi

  unset REDISCLI_AUTH VALKEYCLI_AUTH
  [ -z "$password" ] || export REDISCLI_AUTH=$password
  cli=("$(system "$software-cli")" -s "$socket" ${user:+--user "$user"})
}

# field NAME reads the reply to INFO, and prints one value.
field() { sed -n "s/^$1:\([0-9]*\).*/\1/p"; }

# fetch_snapshot FILE leaves the server's own files alone, and works without persistence too.
fetch_snapshot() {
  local reply='' memory
  [ -z "$info_command" ] || reply=$(timeout 20 "${cli[@]}" "$info_command" memory 2>&1) || die "cannot query the server: ${reply:-it does not answer}"
  memory=$(field used_memory_dataset <<<"$reply")
  need_space "$work" "${memory:-0}" "the snapshot"

  "${cli[@]}" --rdb "$1" </dev/null &>"$work/client.log" &
  server_pid=$! # an early exit ends the client too
  await_process "$server_pid" "the server to send a snapshot" has_exited "$server_pid"
  if ! wait "$server_pid"; then
    cat "$work/client.log" >&2
    ! matches -E 'NOAUTH|WRONGPASS|NOPERM' "$work/client.log" ||
      die "the server does not let the backup run SYNC. Set the variables REDISCLI_AUTH and PROGRAM_ARCHIVE_USER to the login of a user who may"
    die "the server has not sent a snapshot: $(tail -n 1 "$work/client.log")"
  fi
  server_pid=''
}

# check_snapshot FILE fails unless this node's software can read the whole file. It sets findings to the checker's output.
check_snapshot() {
  local checker
  checker=$(system "$software-check-rdb") || exit
  findings=$("$checker" "$1" 2>&1) || { echo "$findings" >&2 && false; }
}

take_backup() {
  local cli findings file=$work/dump.rdb
  find_login
  fetch_snapshot "$file"
  check_snapshot "$file" || die "the server has sent a snapshot that $software-check-rdb rejects. See the log"

  details[size]=$(stat -c %s "$file")
  details[keys]=$(sed -nE 's/^\[info\] ([0-9]+) keys read$/\1/p' <<<"$findings")
  details[memory]=$(sed -nE "s/.*AUX FIELD used-mem = '([0-9]+)'\$/\1/p" <<<"$findings")
  [ -n "${details[keys]}" ] || die "$software-check-rdb has not reported the number of keys"
  [[ ${details[keys]} != 0 || ${previous[keys]:-0} = 0 ]] ||
    leave_lineage "the server has no keys, but the last backup of lineage $lineage has ${previous[keys]}"

  upload "${details[size]}" <"$file"
}

write_file() { cat >"$1"; }

# unpack DIR puts the selected backup into DIR/dump.rdb.
unpack() {
  local findings
  download write_file "$1/dump.rdb"
  check_snapshot "$1/dump.rdb" || die "$software on node $SUP_NODE cannot read the backup. Install the software and version that wrote it, or a later version"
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

# restore_into DIR is the function for seed.
restore_into() {
  unpack "$1"
  echo "${details[database]}" >"$1/$restore_pending"
}

restore_data() {
  local files backups end state info_file data_file
  choose_backup
  writable "$staged"
  rm -rf --one-file-system "$staged/.supd-new"
  need_space "$staged" "${details[size]}" "the restore"
  seed "$staged" "$restore_pending" restore_into
}

# need_memory BYTES exits unless the node can spare that much.
need_memory() {
  local available
  available=$(awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo)
  ((available << 10 >= $1)) || die "the restore test needs $(($1 >> 20)) MiB of memory, but node $SUP_NODE has only $((available >> 10)) MiB available"
}

# has_loaded sets reply to the temporary server's status.
has_loaded() { reply=$(timeout 20 "$(system "$software-cli")" -s "$run/archive-test.sock" INFO persistence) && [ "$(field loading <<<"$reply")" = 0 ]; }

verify_backup() {
  local reply loaded expired
  read_setup
  need_memory "${details[memory]:-0}"
  unpack "$work"

  unset REDISCLI_AUTH VALKEYCLI_AUTH
  printf '%s\n' 'port 0' "unixsocket $run/archive-test.sock" 'unixsocketperm 700' "dir $work" 'save ""' "$loading_directives" >"$work/redis.conf"
  start_server "$(system "$software-server")" "$work/redis.conf"
  await_server has_loaded

  loaded=$(field rdb_last_load_keys_loaded <<<"$reply")
  expired=$(field rdb_last_load_keys_expired <<<"$reply")
  [ -n "$loaded" ] || return 0 # Redis 6 does not count them
  ((loaded + expired == details[keys])) || suspect_backup "a temporary server has loaded $((loaded + expired)) of the backup's ${details[keys]} keys"
}
