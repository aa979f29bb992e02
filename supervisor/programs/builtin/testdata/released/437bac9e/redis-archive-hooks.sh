# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with redis.sh and redis-archive.sh
# What the start of Redis does in a set with an archive or a restore. Only the start knows the server's configuration.

# A restore leaves dump.rdb beside the first of these files, which holds the ID of the archived database. The next start gives
# it the second name.
restore_pending=.supd-restore-pending
restore_done=.supd-restore-done

# database_file identifies the data in the server's directory. Redis has no such ID, and all of its keys belong to the user.
database_file=.supd-database

appends() { [ "${conf[appendonly],,}" = yes ]; }

# data_file_name prints the file from which the server would load a snapshot. With appendonly, it ignores dbfilename, but
# accepts a snapshot as the append-only file.
data_file_name() { if appends; then echo "${conf[appendfilename]:-appendonly.aof}"; else echo "${conf[dbfilename]:-dump.rdb}"; fi; }

# finds_data DIR succeeds if the server has something to load.
finds_data() { [ -e "$1/$(data_file_name)" ] || { appends && holds "$1/${conf[appenddirname]:-appendonlydir}" '*.manifest'; }; }

# install_restored DIR moves a restored snapshot to where the server loads it.
install_restored() {
  local staged target
  [ -e "$run/restored" ] || return 0
  staged=$(<"$run/restored")
  [ -e "$staged/$restore_pending" ] || return 0
  [ -z "${conf[unread]}" ] || refuse "a restore must know where the server loads its data, but a part of the configuration is not in a readable file."
  [[ ${conf[maxmemory-policy],,} != @(allkeys|volatile)-* ]] ||
    warn "the server evicts the restored keys that exceed maxmemory. If INFO shows evicted_keys, raise the limit and restore again. A restart ends this warning"

  target=$1/$(data_file_name)
  if ! finds_data "$1"; then
    rm -f "$target.new"
    ln "$staged/dump.rdb" "$target.new" 2>/dev/null || cp "$staged/dump.rdb" "$target.new" # another volume needs a copy
    sync -d "$target.new"
    mv "$target.new" "$target"
  fi
  save "$1/$database_file" <"$staged/$restore_pending"
  sync -d "$1"

  [[ $(realpath -m -- "$target") = "$(realpath -m -- "$staged/dump.rdb")" ]] || rm -f "$staged/dump.rdb"
  mv "$staged/$restore_pending" "$staged/$restore_done"
  sync -d "$staged"
}

# identify_data DIR sets database, which changes whenever the server starts without data.
identify_data() {
  if [ -s "$1/$database_file" ] && finds_data "$1"; then
    database=$(<"$1/$database_file")
    return
  fi
  database=$(</proc/sys/kernel/random/uuid)
  [ ! -w "$1" ] || (save "$1/$database_file" <<<"$database") || say "the archive will begin a new lineage at the next start"
}

configure_archive() {
  local directory=${conf[dir]:-$PWD} socket=${local_socket:-${conf[unixsocket]}} database
  install_restored "$directory"
  [ -n "$PROGRAM_ARCHIVE_LOCATION" ] || return 0

  if [ -z "$socket" ]; then
    socket=$run/archive.sock
    more+=(--unixsocket "$socket" --unixsocketperm 700)
  fi
  [[ $socket = /* ]] || socket=$directory/$socket
  identify_data "$directory"

  printf '%s=%q\n' socket "$socket" own_database "$database" password "${PROGRAM_PASSWORD:-${conf[requirepass]}}" info_command "${renamed[INFO]-INFO}" \
    loading_directives "databases ${conf[databases]:-16}${conf[modules]}" | save "$run/archive-setup"
}
