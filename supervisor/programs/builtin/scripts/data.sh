# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh and program.sh
# The command program-data finds the data that a running server has placed outside its volumes, and moves it back.
#
# NAME-data.sh sets server_name to the name of the server's process, manager_group to the group of its commands in supd-db, and
# login_variables to the variables with which those log in. It defines two functions:
#   - locations prints KIND, a tab and PATH for each location that the server uses.
#   - rescue moves the data of the movable locations into the volume.
# It may replace inspect_server, which each check runs.

inspect_server() { :; }

# is_server PID succeeds if the process is a server of this kind. The script that starts the server has the same name, and
# its data guard runs the same program to read its settings.
is_server() {
  local name words
  { read -r name <"/proc/$1/comm" && mapfile -d '' words <"/proc/$1/cmdline"; } 2>/dev/null || return 1 # it has exited
  [[ $name = "$server_name" && ${#words[@]} != 0 && ${words[0]##*/} != bash ]] && ! has '-C|--help|--version' "${words[@]}"
}

# find_server sets pid to this process's server, or to nothing. Older scripts and pg_ctl do not record the server's ID.
find_server() {
  local file
  for file in "$run/supd-checked" "$run/server"; do
    [ -s "$file" ] || continue
    pid=$(<"$file")
    if is_server "$pid" && [[ /proc/$pid/root$run -ef $run || ! -e /proc/$pid/root ]]; then return; fi
  done

  for file in /proc/[0-9]*; do
    pid=${file##*/}
    if [[ $file/root$run -ef $run ]] && is_server "$pid"; then return; fi
  done
  pid=
}

# report_locations LIST replaces the files from which supd learns about the locations outside the volumes.
report_locations() {
  local kind path lifetime below protected=$protected.$$
  : >"$protected"
  while IFS=$'\t' read -r kind path; do
    [ -n "$path" ] || continue
    if [ "$kind" = table ]; then classify_file "$path"; else classify "$path"; fi
    [ "$kind" = directory ] || protect "$path" # its files are listed separately
    [[ $kind != future && -e $path ]] || continue

    case $lifetime:$kind in
    node:*) echo "node $path" ;;
    scratch:fixed | memory:*) echo "fixed $path" ;;
    scratch:*) echo "movable $path" ;;
    esac
  done <<<"$1" >"$run/supd-outside.$$"

  sync -d "$protected"
  mv "$protected" "${protected%.*}"
  mv "$run/supd-outside.$$" "$run/supd-outside"
  if [[ -e $run/data-directory && ! -e $run/supd-checked-until ]]; then # the scripts of an earlier release have started the server
    record_data "$(<"$run/data-directory")"
  fi
  sync -d "$run"
}

# as_server ARG... runs program-data again as the server's user, because no other user may inspect its process.
as_server() {
  if [[ $EUID = 0 && ! -O $run ]]; then become "$(stat -c %u "$run")" bash "$0" "$@"; fi
}

# check runs every few seconds, so it reads the mount table only when the locations have changed. In a set with failover,
# it runs only if the manager cannot confirm its last result (locations.go in supd-db).
check() {
  local pid working list began=${EPOCHREALTIME//[!0-9]/}
  as_server check
  find_server
  [ -n "$pid" ] || return 0

  working=$(readlink "/proc/$pid/cwd") || working=$data
  [ -n "$working" ] || die "cannot read the working directory of process $pid"
  list=$(locations)
  [ -n "$list" ] || return 0
  if [[ ! -e $run/locations || $(<"$run/locations") != "$pid $list" ]]; then
    with_volumes report_locations "$list"
    [ -e "$run/supd-checked" ] || record_start "$pid"
    echo "$pid $list" >"$run/locations"
  fi
  inspect_server

  # The list is incomplete if the server has exited meanwhile. In a misplaced directory, it may write files of any name.
  [ -e "$run/supd-checked-until" ] || return 0
  if [ -s "$run/supd-outside" ] && matches '^movable ' "$run/supd-outside"; then return 0; fi
  is_server "$pid" || return 0

  # The result holds on a full disk too. An older time only makes supd search more files after the server has exited.
  record_checked "$began" || say "cannot record the time of this check"
}

# limits lets supd-db record which limits of the server are near. A member that a release has started lacks that program.
limits() {
  from_file "${login_variables[@]}"
  as_server limits
  find_server
  [[ -n $pid && -x $supd_db ]] || return 0
  exec "$supd_db" "$manager_group" limits "$run"
}

# keep TOKEN waits until the server has exited, and then copies its data from /dev/shm to disk. The member's /dev/shm exists
# for as long as this command runs, so supd stops the server only after it has found the token.
keep() {
  local pid below path copy
  as_server keep "$1"
  find_server
  echo "$1" >"$run/supd-keeping"
  while [ -n "$pid" ] && is_server "$pid"; do sleep 0.1; done

  while IFS=$'\t' read -r below _; do
    path=${below#*/kept_memory}
    copy=$run/kept_memory$path
    [[ $path/ = /dev/shm/* && -e $path ]] || continue

    mkdir -p "${copy%/*}"
    cp -aT "$path" "$copy.supd-new"
    sync -f "$copy.supd-new"
    rm -rf "$copy"
    mv -T "$copy.supd-new" "$copy"
    sync -f "$copy"
  done <"$run/supd-protected"
}

# find_source PATH [PATTERN] sets source to the newest data of a location that does not survive a restart, or to nothing.
# With a pattern, the location is a directory, and must have a matching entry.
find_source() {
  local lifetime below copy
  source=
  classify "$1"
  is_transient || return 0
  for copy in "$kept_dirs"/* "${kept_dirs%/*}"; do
    if holds "$copy/$below" "$2"; then source=$copy/$below; fi
  done
  if holds "$1" "$2"; then source=$1; fi
}

# copy_into_volume SOURCE TARGET copies a file or directory. Earlier data at the target gets a numbered name.
copy_into_volume() {
  local lifetime below
  classify "${2%/*}"
  [[ $lifetime = volume || $lifetime = node ]] || die "cannot move $1, because ${2%/*} is not in a volume either. Correct the definition first"

  rm -rf "$2.supd-new"
  cp -aT "$1" "$2.supd-new"
  sync -f "$2.supd-new"
  if [ -L "$2" ]; then mv -T "$2.supd-new" "$2"; else mv -T --backup=numbered "$2.supd-new" "$2"; fi
  sync -d "${2%/*}"
  echo "moved $1 to $2"
  moved=true
}

program_data() {
  local pid source data='' moved=false
  shopt -s inherit_errexit
  [ ! -e "$run/data-directory" ] || data=$(<"$run/data-directory")

  case $* in
  check) check ;;
  limits) limits ;;
  keep\ *) keep "$2" ;;
  rescue)
    find_server
    [ -z "$pid" ] || die "cannot move the data of a running server. First run: $supctl stop $SUP_MEMBER --wait"
    [ -n "$data" ] || die "the data directory is not known yet. Start the member, and follow the advice of: $supctl status"
    with_volumes rescue
    [ "$moved" = true ] || say "found no data to move into $data"
    [ ! -e "$run/supd-outside" ] || sed -i '/^movable /d' "$run/supd-outside"
    ;;
  *) die "usage: program-data check|limits|rescue" ;;
  esac
}
