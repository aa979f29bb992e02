# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with the Program's other scripts
# What all built-in Programs share. Each command on the PATH reads this file and program.sh, and calls one function.
set -eo pipefail
shopt -s nullglob
bin=/opt/supd-program/bin
run=/opt/supd-program/run
supd_db=/opt/supd-program/lib/supd-db
mountinfo=/proc/self/mountinfo
init_dir=/docker-entrypoint-initdb.d
series_record=.supd-series # in a data directory

say() { echo "$PROGRAM_IMAGE: $*" >&2; }
complain() { say "$@"; } # archive.sh replaces it
die() { complain "$@"; exit 1; }

# missing WHAT [PACKAGES] exits with the advice to install software. PACKAGES are Debian's names.
missing() {
  local advice="run: apt-get install ${2:-$PROGRAM_PACKAGES}"
  if [[ ! -e /usr/bin/apt-get && -e /usr/bin/dnf ]]; then advice="install it with dnf. Its Debian package is ${2:-$PROGRAM_PACKAGES}"; fi
  if [[ $2 = postgresql-[0-9]* ]] && apt_lacks "$2"; then advice="add a package source that has $2, and install that package"; fi
  if [[ ${PROGRAM_IN_IMAGE-} ]]; then
    complain "$1 is not in the image $PROGRAM_IMAGE. Build an image that adds the Debian package ${2:-$PROGRAM_PACKAGES}"
  else
    complain "$1 is not installed on node $SUP_NODE; there, $advice"
  fi
  exit 127
}

# apt_lacks PACKAGE succeeds if the host uses APT, and no source offers the package. Each release of Debian has only one PostgreSQL.
apt_lacks() {
  local policy
  policy=$(LC_ALL=C timeout 10 apt-cache policy "$1" 2>/dev/null) && [[ $policy != *"Candidate: "[0-9]* ]]
}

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
  local word last='' value=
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

# save FILE replaces a file with standard input. Only the member's user can read it.
save() {
  if ! (umask 077 && cat >"$1.$$" && sync -d "$1.$$" && mv "$1.$$" "$1"); then
    rm -f "$1.$$"
    die "cannot write $1"
  fi
}

# choose_settings GROUP WORD... sets chosen to the arguments that give a server the set's settings. The words describe that
# server to supd-db. The server of an init step or hook gets none.
choose_settings() {
  local lines
  chosen=()
  [[ -z $SUP_ATTEMPT && -w $run && -x $supd_db ]] || return 0
  lines=$(printf '%s\0' "${@:2}" | "$supd_db" "$1" choose-settings "$run") || warn "the server has started without the set's settings. See its log"
  [ -z "$lines" ] || mapfile -t chosen <<<"$lines"
}

# load_settings GROUP USER makes the running server load the set's settings, as the user that has started it.
load_settings() {
  raise_file_limit
  [ -O "$run/settings.json" ] || leave_root "$2" -- "$0"
  exec "$supd_db" "$1" configure "$run"
}

# retry SECONDS COMMAND... repeats a command until it succeeds. Bash ignores errexit inside that command.
retry() {
  local deadline=$((SECONDS + $1)) pause=0.02 tries=0
  until "${@:2}"; do
    ((SECONDS < deadline)) || return 1
    ((++tries < 20)) || pause=0.2
    sleep $pause
  done
}

# input_stays_open SECONDS waits on a pipe that nothing writes to. It fails as soon as the last writer has exited.
input_stays_open() {
  local status=0
  read -r -t "$1" _ || status=$?
  ((status > 128))
}

# note_lineage passes a new lineage of the set's archive to the running server. Lineages sort by age.
note_lineage() {
  local known=
  [ -n "$SUP_ARCHIVE_LINEAGE" ] || return 0
  [ ! -s "$run/archive-lineage" ] || read -r known <"$run/archive-lineage"
  [[ ! $SUP_ARCHIVE_LINEAGE > $known ]] || save "$run/archive-lineage" <<<"$SUP_ARCHIVE_LINEAGE"
}

# matches ARG... is grep -q for a condition, where bash ignores errexit. It exits if grep fails, which is not an answer.
matches() {
  local status=0
  grep -q "$@" || status=$?
  [ $status -le 1 ] || die "cannot search ${*: -1}"
  return $status
}

# private DIR succeeds if the directory is the Program's, and no volume of the definition.
private() { matches "/supd-program/[^ ]* $1 " "$mountinfo"; }

# mounted PATH... succeeds if one of the paths is a mount point.
mounted() {
  local path
  for path; do ! matches -E "^([^ ]+ ){4}$path " "$mountinfo" || return 0; done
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
  local resolved
  resolved=$(realpath -m -- "$1") || die "cannot resolve the path $1"
  mount_table | path=$resolved/ awk -F '\t' '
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

# The data guard and supd exchange the files $run/supd-*, which guard.go describes.
supctl=supctl
[ "${SUP_NAMESPACE:-default}" = default ] || supctl+=" -n $SUP_NAMESPACE"

# guard FUNCTION ARG... calls a function that checks each location of the server's data, and exits if one is unsafe. It
# does nothing in an init step or hook, whose servers have no clients.
guard() {
  [ -z "$SUP_ATTEMPT" ] || return 0
  with_volumes "$@"
  [ -w "$run" ] || return 0
  rm -f "$run/refusal"
  record_start $$
}

# record_start PID records that a server has used the member's directories. The record must survive a power failure.
record_start() {
  echo "$1" >"$run/supd-checked"
  sync -d "$run"
}

# note FILE LINE adds a line to a file in $run, unless the file has it.
note() {
  [ -w "$run" ] || return 0
  if [ ! -e "$1" ] || ! matches -xF -- "$2" "$1"; then printf '%s\n' "$2" >>"$1"; fi
}

# record_data DIR saves the data directory for program-data, and begins the period in which the server can choose locations.
record_data() {
  local lifetime below now=${EPOCHREALTIME//[!0-9]/}
  [ -w "$run" ] || return 0
  realpath -m -- "$1" >"$run/data-directory"
  classify "$1"
  [ "$lifetime" != disposable ] || return 0

  if [ -e "$run/supd-checked-until" ]; then # the previous server may have chosen a location after its last check
    echo "$(<"$run/supd-checked-until") $now" >>"$run/supd-unchecked"
    sync -d "$run/supd-unchecked"
  fi
  record_checked "$now"
}

# record_checked TIME records that supd knows every location that the server had chosen by that time.
record_checked() {
  if ! echo "$1" >"$run/checked-until.$$"; then
    rm -f "$run/checked-until.$$"
    return 1
  fi
  mv -f "$run/checked-until.$$" "$run/supd-checked-until"
}

# with_volumes FUNCTION ARG... calls a function that uses classify. It does nothing if the set has no volumes, or if the data is disposable.
with_volumes() {
  local name place places=() names=() points='' sidecar member_dir process
  local protected=$run/supd-protected kept_dirs=${SUP_VOLUME_SUPD_PROGRAM%/scratch/*}/kept
  local -A directories=()
  [ "$PROGRAM_EPHEMERAL_DATA" != true ] || return 0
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
  place=$(storage "$bin")
  member_dir=${place%/scratch/supd-program/*}
  process=${place##*/scratch/supd-program/} process=${process%%/*}
  "$@"
}

# classify PATH sets lifetime to volume, scratch, memory, node or disposable. For scratch, below is the path relative to
# the member's run directory. For memory, it is the path of the copy that program-data makes when the member stops.
classify() {
  local at place
  at=$(storage "$1") || exit
  lifetime=volume below=${at#"$member_dir"/} below=${below%/}
  for place in "${places[@]}"; do [[ $at != "$place"* ]] || return 0; done

  case $at in
  "$member_dir"/scratch/supd-program/* | "$member_dir"/private/* | "$member_dir"/kept/*) lifetime=scratch ;;
  "$member_dir"/scratch/*) # a sidecar's own emptyDir is a deliberate choice
    if [ "$sidecar" = true ]; then lifetime=disposable; else lifetime=scratch; fi ;;
  tmpfs:* | ramfs:* | devtmpfs:*)
    place=$(storage "$run") || exit
    lifetime=memory below=${place#"$member_dir"/}kept_memory$(realpath -m -- "$1") ;;
  *) lifetime=node ;;
  esac
}

# classify_file PATH is classify for one of many files in a directory.
classify_file() {
  local dir=${1%/*}/
  if [ -z "${directories[$dir]}" ]; then
    classify "$dir"
    directories[$dir]="$lifetime $below"
  fi
  lifetime=${directories[$dir]%% *} below=${directories[$dir]#* }/${1##*/}
}

# is_transient succeeds if the path that was just classified does not survive a restart.
is_transient() { [[ $lifetime = scratch || $lifetime = memory ]]; }

# protect PATH asks supd not to delete the data at the path that was just classified.
protect() { ! is_transient || note "$protected" "$below"$'\t'"$1"; }

# holds PATH [PATTERN] succeeds if the path exists. With a pattern, it must be a directory with a matching entry.
holds() {
  # shellcheck disable=SC2206 # the pattern is expanded on purpose
  local found=("$1"${2:+/}$2)
  [ -e "${found[0]}" ]
}

# find_kept [PATTERN] sets kept_at to where supd has kept the data of the path that was just classified, or to nothing. A
# server that root has started cannot enter those directories, so it also reads supd's lists of their contents.
find_kept() {
  local dir
  kept_at=
  is_transient || return 0
  for dir in "$kept_dirs"/*; do
    if holds "$dir/$below" "$1" || { [ -e "$dir/needed.$process" ] && matches -F -- "$below"$'\t' "$dir/needed.$process"; }; then
      kept_at=$dir/$below
    fi
  done
}

# refuse REASON exits. supd shows the message from the file refusal in the member's status.
refuse() {
  local message="The server was not started because $1"
  say "$message"
  [ ! -w "$run" ] || echo "$message" >"$run/refusal"
  exit 78
}

# series_obstacle SOFTWARE VERSION DIR [FILE...] prints why a server must not open a data directory, or records the server's release
# series there. The files are those in which the software itself notes a version.
series_obstacle() { [ ! -x "$supd_db" ] || "$supd_db" series check "$@"; }

# check_series PATTERN SOFTWARE VERSION DIR [FILE...] exits if a later series has written the data, whose entries in DIR match the
# pattern. A user who deletes the data may overlook the hidden record.
check_series() {
  local obstacle
  holds "$4" "$1" || rm -f "$4/$series_record"
  obstacle=$(series_obstacle "${@:2}")
  [ -z "$obstacle" ] || refuse "$obstacle"
}

# refuse_until_rescued WHAT PATH exits with the commands that move the data of a previous start into the volume.
refuse_until_rescued() {
  local steps="$supctl stop $SUP_MEMBER --wait && $supctl exec $SUP_MEMBER -c $process -- program-data rescue && $supctl start $SUP_MEMBER"
  refuse "it has stored its $1 in $2, outside the volume. To move the data into the volume, run: $steps. The data is now in $kept_at."
}

# warn MESSAGE writes a message to the log and to the member's status.
warn() {
  say "$1"
  note "$run/supd-warning" "$1"
}

# durable WHAT PATH SETTING exits unless the path survives a restart of the member.
durable() {
  local lifetime below path why where="The volume is mounted at ${points#, }."
  classify "$2"
  case $lifetime in
  scratch) why="is emptied when the member restarts" ;;
  memory) why="is in memory" ;;
  *) return 0 ;;
  esac

  path=$(realpath -m -- "$2")
  protect "$path"
  [ -n "$points" ] || where="The volume ${names[0]} is not mounted in this process."
  where+=" Point $3 into the volume, or mount a volume at that path. If the data is disposable, set PROGRAM_EPHEMERAL_DATA=true."
  refuse "its $1 would be in $path, which $why. $where"
}

# dispensable WHAT PATH SETTING is durable for files whose loss leaves the tables or keys intact. It only warns.
dispensable() {
  local lifetime below
  classify "$2"
  is_transient || return 0
  warn "a restart discards the $1 in $2. The other data is in the volume. To keep the $1, point $3 into the volume"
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
# stand for the server's user. The first of them is the package's, unless the Program has set package_user.
package_user=''
map_user() {
  user=$2
  has "$1" "$2" || return 0
  user=$EUID
  [ "$EUID" != 0 ] || user=${PROGRAM_OWNER:-${package_user:-${1%%|*}}}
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

# raise_file_limit allows as many open files as container runtimes do, instead of the usual 1024. It starts no process.
raise_file_limit() {
  local limits pattern='Max open files +([0-9]+)'
  mapfile limits </proc/self/limits
  [[ ${limits[*]} =~ $pattern ]] || return 0
  ((BASH_REMATCH[1] >= 65536)) || ulimit -Sn 65536 2>/dev/null || ulimit -Sn hard
}

# leave_root USER DIR... -- COMMAND...: root hands over those directories that are its own, and runs the command as USER.
# Every command that runs a database's tools begins with it, so those can open as many files as the server.
leave_root() {
  raise_file_limit
  [ "$EUID" = 0 ] || return 0
  local user=${PROGRAM_OWNER:-$1} top access
  [ -n "$PROGRAM_OWNER" ] || id "$user" &>/dev/null || missing "the package with user $user"
  chown -R "$user" "$run"
  while true; do
    shift
    [ "$1" != -- ] || break
    mkdir -p "$1"
    [ ! -O "$1" ] || chown "$user" "$1"
    top=$(findmnt -no TARGET -T "$1" | tail -1) # of a volume, which is closed to other users than its owner
    access=$(stat -c %u:%a "$top")
    [ "$access" != 0:700 ] || chown "$user" "$top"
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
    rm -f "$1/$series_record" # it belongs to a database that was deleted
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
# shellcheck disable=SC1090,SC2317 # the init files belong to the user, and call these functions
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
  # shellcheck disable=SC2064 # the variable is local
  trap "kill $worker; exit 143" INT TERM
  wait $worker || die "an init file failed with status $?. Unlike the image, the Program does not serve a partly initialized database. Fix the file and apply the set again"
  trap 'exit 143' INT TERM
}

# enter SERVERS ARG... sets args as an image's entry point does: options go to the first of the servers (a|b), and
# any other command is run at once.
enter() {
  raise_file_limit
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
  check_loaded "$pid"
}

# check_loaded PID is a hook for a server that listens before it can answer.
check_loaded() { :; }
