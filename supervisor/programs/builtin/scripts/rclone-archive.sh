# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh, archive.sh and the database's archive script
# An archive that consists of complete backups. supd-db selects, moves and verifies them, and calls this script for the steps
# that depend on the database. The database's script sets extension, and defines prepare_archive, has_data, restore_data and:
#
#   identify             sets database to the ID of the running server's data, and scope to member if each member has its own.
#                        It sets series to the server's version if only that version can restore its backups
#   take_backup          prints the data. It calls describe with the size or an estimate before that, and with the size in the end
#   extract_backup DIR   unpacks standard input, whose checksum is not known yet
#   prepare_backup DIR   turns the files into a database, for a restore and for its test
#   verify_backup DIR    checks that database with a temporary server
#
# The last three find the words of describe in the array details. All steps can use the directory $work.

archive_callbacks=step
declare -A details=()

base() {
  local database series scope=set
  identify
  exec "$supd_db" rclone base "$0" "$extension" "$database" "$scope"
}

check() {
  local database series scope=set
  identify
  PROGRAM_SERIES=$series exec "$supd_db" rclone check "$database" "$scope"
}

test_restore() { exec "$supd_db" rclone test "$0" "$1"; }
search_repository() { exec "$supd_db" rclone search; }

# restore_backup DIR fills an empty directory as the restore block says.
restore_backup() { "$supd_db" rclone restore "$0" "$1" || exit; }

# step NAME WORK DIR KEY=VALUE... is the callback of supd-db.
step() {
  local word
  has '(take|extract|prepare|verify)_backup' "$1" || die "there is no step $1"
  work=$2
  for word in "${@:4}"; do details[${word%%=*}]=${word#*=}; done
  "$1" "$3"
}

# describe KEY=VALUE... adds words to the description of the new backup.
describe() { echo "$*" >>"$work/details"; }

# suspect_backup MESSAGE ends a step that may have failed because of the backup.
suspect_backup() {
  complain "$1"
  exit 65
}

has_exited() { ! kill -0 "$1" 2>/dev/null; }

# start_server COMMAND... starts a temporary server. If memory runs out, the kernel ends it instead of a member.
start_server() {
  (echo 1000 >/proc/self/oom_score_adj && exec "$@") </dev/null &>"$work/server.log" &
  server_pid=$!
  trap stop_server EXIT
}

stop_server() {
  ! kill -KILL "$server_pid" 2>/dev/null || wait "$server_pid" 2>/dev/null || true # its data is discarded
  tail -n 50 "$work/server.log" >&2
}

is_up_or_gone() { has_exited "$server_pid" || "$@" &>/dev/null; }

# await_server COMMAND... waits until a client succeeds with the temporary server, for as long as that reads or writes.
await_server() {
  local figures earlier='' deadline='' patience=300
  until retry 5 is_up_or_gone "$@"; do
    figures=$(awk '/^[rw]char:/ { printf "%s ", $2 }' "/proc/$server_pid/io" 2>/dev/null || true) # it may just have exited
    [[ $figures = "$earlier" && -n $deadline ]] || earlier=$figures deadline=$((SECONDS + patience))
    ((SECONDS < deadline)) || die "timed out after ${patience}s without progress, waiting for the temporary server to load the backup"
  done
  ! has_exited "$server_pid" || suspect_backup "a temporary server cannot load the backup. See the log"
}
