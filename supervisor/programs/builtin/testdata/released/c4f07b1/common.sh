# What all built-in Programs share. Each command on the PATH reads this file and program.sh, and calls one function.
set -eo pipefail
shopt -s nullglob
bin=/opt/supd-program/bin
run=/opt/supd-program/run
mountinfo=/proc/self/mountinfo
init_dir=/docker-entrypoint-initdb.d

say() { echo "$PROGRAM_IMAGE: $*" >&2; }
die() { say "$@"; exit 1; }
missing() { say "$1 is not installed on node $SUP_NODE; there, run: apt-get install ${2:-$PROGRAM_PACKAGES}"; exit 127; }

# system NAME prints the path of the host's own program of that name.
system() { PATH=${PATH//$bin:/}:/usr/sbin:/usr/bin type -P "$1" || missing "$1"; }

# shared succeeds if the member has no network namespace: localhost and 0.0.0.0 are then the host's.
shared() { [ "$PROGRAM_LISTEN" != 0.0.0.0 ]; }

# host is the address to listen on, as it stands before a port; self is where the member reaches its own server.
host=$PROGRAM_LISTEN self=127.0.0.1
[[ $host != *:* ]] || host=[$host]
if shared; then self=$SUP_IP; fi

# has PATTERN WORD... succeeds if a whole word matches the regular expression.
has() {
  local word pattern="^($1)\$"
  for word in "${@:2}"; do [[ ! $word =~ $pattern ]] || return 0; done
  return 1
}

# option PATTERN ARG... prints the last value of an option that is written as NAME=VALUE or as NAME VALUE.
option() {
  local word last= value=
  for word in "${@:2}"; do
    if has "$1" "$last"; then value=$word; elif has "($1)=.*" "$word"; then value=${word#*=}; fi
    last=$word
  done
  printf '%s\n' "$value"
}

# from_file NAME... sets each variable to the content of the file that NAME_FILE names.
from_file() {
  local name file value
  for name; do
    file=${name}_FILE
    [ -n "${!file:-}" ] || continue
    [ -z "${!name:-}" ] || die "both $name and $file are set: take one out"
    value=$(<"${!file}")
    export "$name=$value"
    unset "$file"
  done
}

# redirect HOST ARG... sets args to the arguments of a client. On a shared network, HOST stands for -h localhost.
redirect() {
  local to=$1 word last=
  args=()
  for word in "${@:2}"; do
    if shared && [[ $word =~ ^(-h|--host=)?(localhost|127\.0\.0\.1)$ && ( -n ${BASH_REMATCH[1]} || $last = -h || $last = --host ) ]]; then
      word=${BASH_REMATCH[1]}$to
    fi
    args+=("$word") last=$word
  done
}

# private DIR succeeds if the directory is the Program's, and no volume of the definition.
private() { grep -q "/supd-program/[^ ]* $1 " "$mountinfo"; }

# mounted PATH... succeeds if one of the paths is a mount point.
mounted() {
  local path
  for path; do ! grep -qE "^([^ ]+ ){4}$path " "$mountinfo" || return 0; done
  return 1
}

# mount_table prints each mount as ID, PARENT, TYPE:DEVICE:SOURCE/, MOUNTPOINT/ and OPTIONS, separated by tabs.
mount_table() {
  awk -v OFS='\t' 'function dir(s) { gsub(/\\040/, " ", s); sub(/\/?$/, "/", s); return s }
    { for (i = 7; i < NF && $i != "-"; i++); print $1, $2, $(i + 1) ":" $3 ":" dir($4), dir($5), $6 }' "$mountinfo"
}

# storage PATH prints where a path is stored, as TYPE:DEVICE:PATH/. It follows symbolic links and descends the tree of
# mounts as the kernel does, so every name of a directory gives the same result.
storage() {
  mount_table | path=$(realpath -m -- "$1")/ awk -F '\t' '
    { parent[$1] = $2; source[$1] = $3; point[$1] = $4 }
    END {
      for (id in point) if (point[id] == "/" && (!(parent[id] in point) || parent[id] == id)) child = id
      while (child != "") {
        at = child; child = ""
        for (id in point)
          if (parent[id] == at && id != at && index(ENVIRON["path"], point[id]) == 1 && (child == "" || length(point[id]) < length(point[child]))) child = id
      }
      print source[at] substr(ENVIRON["path"], length(point[at]) + 1)
    }'
}

# guard FUNCTION ARG... calls a function that passes each place of the server's data to durable. It does nothing in a
# set without volumes, or in an init step or hook, whose servers have no clients.
guard() {
  local name place places=() names=() points= sidecar member_dir
  [[ -z $SUP_ATTEMPT && $PROGRAM_EPHEMERAL_DATA != true ]] || return 0
  for name in "${!SUP_VOLUME_@}"; do
    [[ ${!name} != "${SUP_VOLUME_SUPD_PROGRAM%/*}"/* ]] || continue # a scratch directory
    place=$(storage "${!name}")
    points+=$(mount_table | place=$place own=$(realpath -m -- "${!name}")/ awk -F '\t' '
      index($3, ENVIRON["place"]) == 1 && index($4, ENVIRON["own"]) != 1 && $5 ~ /^rw/ { printf ", %s", substr($4, 1, length($4) - 1) }')
    name=${name#SUP_VOLUME_} name=${name//_/-}
    places+=("$place") names+=("${name,,}")
  done
  [ ${#places[@]} != 0 ] || return 0
  sidecar=${PROGRAM_SIDECAR:-$([ -n "$points" ] || echo true)} # an older supd does not set the variable
  member_dir=$(storage "$bin") member_dir=${member_dir%/scratch/supd-program/*}
  "$@"
  [ ! -w "$run" ] || rm -f "$run/refusal"
}

# durable WHAT PATH SETTING exits unless the path survives a restart of the member. supd shows the message from the file
# refusal in the member's status.
durable() {
  local at place why where="The volume is mounted at ${points#, }." message
  at=$(storage "$2")
  for place in "${places[@]}"; do [[ $at != "$place"* ]] || return 0; done
  case $at in
  "$member_dir"/scratch/supd-program/* | "$member_dir"/private/*) why="is emptied when the member restarts" ;;
  "$member_dir"/scratch/*) # a sidecar's own emptyDir is a deliberate choice
    [ "$sidecar" != true ] || return 0
    why="is emptied when the member restarts" ;;
  tmpfs:* | ramfs:* | devtmpfs:*) why="is in memory" ;;
  *) return 0 ;;
  esac
  [ -n "$points" ] || where="The volume ${names[0]} is not mounted in this process."
  message="The server was not started because its $1 would be in $(realpath -m -- "$2"), which $why. $where"
  message+=" Point $3 into the volume, or mount a volume at that path. If the data is disposable, set PROGRAM_EPHEMERAL_DATA=true."
  say "$message"
  [ ! -w "$run" ] || echo "$message" >"$run/refusal"
  exit 78
}

# writable DIR makes the directory, or says why the server could not use it.
writable() {
  mkdir -p "$1" || die "cannot make $1 as user $USER: mount a volume there"
  [ -w "$1" ] || die "user $USER cannot write to $1, which belongs to user $(stat -c %u "$1"): name that one in runAsUser"
}

# become USER COMMAND... runs a command as a user, who may be a number without an account.
become() {
  local groups=(--regid "$1" --clear-groups)
  if id "$1" &>/dev/null; then groups=(--regid "$(id -g "$1")" --init-groups); fi
  USER=$1 exec setpriv --reuid "$1" "${groups[@]}" -- "${@:2}"
}

# map_user PATTERN NAME sets user to the local user for a name. The image's own names and IDs, which match the pattern,
# stand for the server's user. The first of them is the package's.
map_user() {
  user=$2
  has "$1" "$2" || return 0
  user=$EUID
  [ "$EUID" != 0 ] || user=${PROGRAM_OWNER:-${1%%|*}}
}

group_of() { if [ "$1" = "$EUID" ]; then id -g; else id -g "$1" 2>/dev/null || echo "$1"; fi; }

# change_owner PATTERN ARG... is chown.
change_owner() {
  local i user group words=("${@:2}")
  for i in "${!words[@]}"; do
    [[ ${words[i]} != --reference* ]] || break
    [[ ${words[i]} != -* ]] || continue
    [[ ${words[i]} =~ ^([^:.]*)([:.](.*))?$ ]]
    group=${BASH_REMATCH[3]}
    if has "$1" "${words[i]%%[:.]*}"; then
      map_user "$1" "${words[i]%%[:.]*}"
      if has "$1" "$group"; then group=$(group_of "$user"); fi
      words[i]=$user${group:+:$group}
    fi
    break
  done
  exec "$(system chown)" "${words[@]}"
}

# run_as PATTERN USER[:GROUP] COMMAND... is gosu and su-exec.
run_as() {
  local user
  map_user "$1" "${2%%:*}"
  [[ $user != "$EUID" && $user != "$USER" ]] || exec "${@:3}"
  become "$user" "${@:3}"
}

# leave_root USER DIR... -- COMMAND...: root hands over those directories that are its own, and runs the command as USER.
leave_root() {
  [ "$EUID" = 0 ] || return 0
  local user=${PROGRAM_OWNER:-$1} top
  [ -n "$PROGRAM_OWNER" ] || id "$user" &>/dev/null || missing "the package with user $user"
  chown -R "$user" "$run"
  while true; do
    shift
    [ "$1" != -- ] || break
    mkdir -p "$1"
    [ ! -O "$1" ] || chown "$user" "$1"
    top=$(findmnt -no TARGET -T "$1" | tail -1) # of a volume, which is closed to other users than its owner
    [ "$(stat -c %u:%a "$top")" != 0:700 ] || chown "$user" "$top"
  done
  become "$user" "${@:2}"
}

# seed DIR SIGN FUNCTION [OTHER...] has the function make a new database, unless DIR has the file SIGN. It is made in a
# subdirectory and moved up when complete: a crash leaves no half of one, and nothing but that subdirectory is removed.
# Files that belong in another directory are made in OTHER/.supd-new.
seed() {
  local new=$1/.supd-new made=$1/.supd-made other
  if [ ! -e "$made" ]; then
    [ ! -e "$1/$2" ] || return 0
    for other in "$1" "${@:4}"; do
      writable "$other"
      rm -rf "$other/.supd-new"
      mkdir -m 0700 "$other/.supd-new"
    done
    "$3" "$new"
    sync -f "$new" "${@:4}"
    mv "$new" "$made"
  fi
  for other in "${@:4}"; do [ ! -e "$other/.supd-new" ] || move_up "$other/.supd-new"; done
  move_up "$made"
}

# move_up DIR moves the entries of a directory into its parent, and removes it. Files that exist there take precedence.
move_up() {
  local file to
  for file in "$1"/* "$1"/.[!.]*; do
    to=${1%/*}/${file##*/}
    if [ -L "$to" ] || [ ! -e "$to" ]; then mv -T "$file" "$to"; fi
  done
  sync -f "${1%/*}"
  rm -r "$1"
}

# init_files runs the files of init_dir in one subshell, in which init_helpers defines what the image gives its scripts.
# The subshell is in the background, so that a stop signal does not have to wait for it. The scripts of older sets
# each get a further subshell, because they may end with exit 0.
init_files() {
  local files=("$init_dir"/*) worker
  (
    file_env() { from_file "$1" && export "$1=${!1:-${2:-}}"; }
    docker_process_init_files() {
      local init_file
      for init_file; do
        echo "$PROGRAM_IMAGE: init file $init_file" >&2
        case $init_file in
        *.sh) if [ -x "$init_file" ]; then "$init_file"; elif [ "${PROGRAM_INIT:-}" = as-image ]; then . "$init_file"; else (. "$init_file"); fi ;;
        *.sql) init_sql_file "$init_file" ;;
        *.sql.gz) gzip -dc "$init_file" | docker_process_sql ;;
        *.sql.xz) xz -dc "$init_file" | docker_process_sql ;;
        *.sql.zst) zstd -dc "$init_file" | docker_process_sql ;;
        *) echo "$PROGRAM_IMAGE: ignoring $init_file, which is neither a script nor SQL" >&2 ;;
        esac
      done
    }
    init_helpers
    shopt -u nullglob
    docker_process_init_files "${files[@]}"
  ) &
  worker=$!
  trap "kill $worker; exit 143" INT TERM
  wait $worker || die "an init file failed with status $?. Unlike the image, the Program does not serve a partly initialized database. Fix the file and apply the set again"
  trap 'exit 143' INT TERM
}

# enter SERVERS ARG... sets args as an image's entry point does: options go to the first of the servers (a|b), and
# any other command is run at once.
enter() {
  # Container runtimes allow far more open files than the usual soft limit of 1024.
  [ "$(ulimit -Sn)" -ge 65536 ] || ulimit -Sn 65536 2>/dev/null || ulimit -Sn hard
  args=("${@:2}")
  [[ $# -gt 1 && $2 != -* ]] || args=("${1%%|*}" "${args[@]}")
  if ! has "$1" "${args[0]##*/}"; then
    echo none >"$run/server"
    exec "${args[@]}"
  fi
  args[0]=${args[0]##*/}
  echo $$ >"$run/server"
}

# started [PORT...] succeeds once the server listens on a TCP port other than these, whichever its configuration names.
started() {
  local pid
  read -r pid <"$run/server"
  [ "$pid" != none ] || return 0
  { ls -l "/proc/$pid/fd" || true; cat /proc/"$pid"/net/tcp* </dev/null; } | awk -v other="$(printf ':%04X$|' "$@")^$" '
    { own[$NF] }
    $4 == "0A" && $2 !~ other && ("socket:[" $10 "]") in own { found = 1 }
    END { exit !found }' || die "the server does not listen yet"
}
