# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
declare -A conf # the last value of each directive that matters here; unread is set if a file could not be read ahead
declare -A monitored # the primaries that a Sentinel monitors as the default user
declare -A renamed # the new names of commands, which are empty for those that the configuration removes

installed() { PATH=${PATH//$bin:/}:/usr/sbin:/usr/bin type -P "$1" >/dev/null; }

# software begins the names of the programs. Some distributions have Valkey instead of Redis.
software=redis
if [[ $PROGRAM_PACKAGES = valkey* ]] || { ! installed redis-server && installed valkey-server; }; then software=valkey; fi

# As in the node's choice of a user, the account decides. Valkey's packages can provide redis-server without the user redis.
package_user=redis
if [[ $PROGRAM_PACKAGES = valkey* ]] || { [ "$EUID" = 0 ] && ! id redis &>/dev/null && id valkey &>/dev/null; }; then package_user=valkey; fi

# In a set with failover, replication.sh replaces these hooks.
before_server() { :; } # gets the user's arguments, and may add to overrides, which follow them
before_load() { :; }   # runs when conf holds the complete configuration

# In a set with TLS, tls.sh replaces these hooks, and names a Unix socket for local clients.
configure_tls() { :; } # gets the server's arguments, and may add to more, which follow them
client_target() { target=(-h "$self" ${PROGRAM_CLIENT_PORT:+-p "$PROGRAM_CLIENT_PORT"}); } # supctl restore sets the port
local_socket=''

# In a set with an archive or a restore, archive-hooks.sh replaces this hook, which precedes before_load and may add to more.
configure_archive() { :; }

# directives reads configuration lines. As in Redis, dir changes the directory for the relative paths that follow.
directives() {
  local name value file IFS=$' \t\r\n'
  while read -r name value || [ -n "$name" ]; do
    name=${name,,}
    [[ $name = '#'* ]] || conf[all]+="$name $value"$'\n'
    if [[ $value =~ ^\"(.*)\"$ || $value =~ ^\'(.*)\'$ ]]; then value=${BASH_REMATCH[1]}; fi
    case $name in
    dir | include) [[ $value = /* ]] || value=${conf[dir]:-$PWD}/$value ;;&
    include) while IFS= read -r file; do include "$file"; done < <(compgen -G "$value" | LC_ALL=C sort) ;;
    dir | save | bind | protected-mode | appendonly | appenddirname | cluster-enabled | cluster-config-file) conf[$name]=$value ;;
    aclfile | masteruser | dbfilename | appendfsync | repl-timeout) conf[$name]=$value ;;
    port | tls-port | tls-auth-clients | unixsocket | requirepass) conf[$name]=$value ;;
    appendfilename | databases | maxmemory-policy | dual-channel-replication-enabled) conf[$name]=$value ;;
    loadmodule) conf[modules]+=$'\n'"loadmodule $value" ;;
    primaryuser) conf[masteruser]=$value ;;
    client-output-buffer-limit) [[ ! ${value,,} =~ replica|slave ]] || conf[replica-buffer-limit]=$value ;;
    user)
      [[ $value != default[[:space:]]* ]] || conf[unquoted-default-user]=$value
      read -r name value <<<"${value//[\"\']/}"
      [ "$name" != default ] || conf[default-user]=$value
      conf[users]+=" $name" ;;
    rename-command)
      read -r name value <<<"${value//[\"\']/}"
      [ -z "$name" ] || renamed[${name^^}]=$value ;;
    sentinel)
      read -r name value _ <<<"$value"
      case ${name,,} in
      monitor) monitored[$value]=true ;;
      auth-user) monitored[$value]=false ;;
      esac ;;
    esac
  done
}

# include FILE reads a configuration file. A pipe can be read only once, so it is left to the server.
include() {
  if [[ -f $1 && -r $1 && ${#FUNCNAME[@]} -lt 40 ]]; then directives <"$1"; else conf[unread]=1; fi
}

# add_image_modules DIR loads the modules that an image has in DIR, as its entry point does. The server exits if it gets a
# module twice, so this leaves out those that the configuration names or may name.
add_image_modules() {
  local module
  [[ -n ${PROGRAM_IN_IMAGE-} && -z ${conf[unread]} ]] || return 0
  for module in "$1"/*.so; do
    [[ -f $module && -s $module && -x $module && ${conf[modules]} != *"${module##*/}"* ]] || continue
    more+=(--loadmodule "$module")
    directives <<<"loadmodule $module"
  done
}

# misplaced_files NAME [NAME] prints the paths outside the volume at which a server may have saved data after CONFIG SET dir.
misplaced_files() {
  local list
  for list in "$kept_dirs"/*/"needed.$process" "$protected"; do [ ! -e "$list" ] || cut -f2 "$list"; done |
    awk -F/ -v snapshot="$1" -v appends="$2" '$NF ~ /\.rdb$/ || $NF == snapshot || $NF == appends' | sort -u
}

# check_misplaced NAME exits if an earlier server has saved the file that this one loads in another directory. This server
# would otherwise start with outdated data.
check_misplaced() {
  local files path lifetime below kept_at
  files=$(misplaced_files "$1")
  while read -r path; do
    [ "${path##*/}" = "$1" ] || continue
    classify "$path"
    find_kept
    [ ! -e "$path" ] || kept_at=$path
    [ -z "$kept_at" ] || refuse_until_rescued data "$path"
  done <<<"$files"
}

# check_data checks the directory of the snapshot and the append-only file, unless the server writes neither.
check_data() {
  local dir=${conf[dir]:-$PWD} nodes=${conf[cluster-config-file]:-nodes.conf} appends=${conf[appendonly],,}
  local snapshot=${conf[dbfilename]:-dump.rdb} log=${conf[appenddirname]:-appendonlydir}
  [ -z "${conf[unread]}" ] || return 0
  [ ! -w "$run" ] || printf '%s\n' "$snapshot" "$log" >"$run/data-files"
  if [ "$appends" != yes ]; then
    [ -n "${conf[save]-default}" ] || return 0
    [[ $sidecar != true || -n ${conf[dir]}${conf[save]} ]] || return 0 # a cache beside the process that owns the volume
  fi
  durable data "$dir" dir
  record_data "$dir"
  if [ "$appends" = yes ]; then
    durable "append-only file" "$dir/$log" appenddirname
    check_misplaced "$log"
  else
    check_misplaced "$snapshot"
  fi

  [ "${conf[cluster-enabled],,}" = yes ] || return 0
  [[ $nodes = /* ]] || nodes=$dir/$nodes
  if [[ -e $dir/$snapshot || -e $dir/$log ]]; then
    dispensable "cluster state" "$nodes" cluster-config-file
  else
    durable "cluster state" "$nodes" cluster-config-file
  fi
}

# choose_files keeps a change of appendonly, or of the files' names, from hiding the newest data.
choose_files() {
  local lock needed dir=${conf[dir]:-$PWD} appends=${conf[appendonly],,} log=${conf[appenddirname]:-appendonlydir}
  [[ -z $SUP_ATTEMPT && -x $supd_db && -r $dir && -w $dir ]] || return 0
  [[ -z ${conf[unread]} || $appends = yes ]] || return 0

  exec {lock}<"$dir"
  needed=$(cd "$dir" && "$supd_db" redis files ".supd-files-$SUP_MEMBER-${conf[port]:-6379}" "${appends:-no}" \
    "${conf[dbfilename]:-dump.rdb}" "$log" "${conf[appendfilename]:-appendonly.aof}" <&"$lock") ||
    refuse "supd could not prepare the files in $dir, and the server might overwrite the newest data. For the cause, run: $supctl logs $SUP_MEMBER"
  [ "$needed" = appendonly ] || return 0

  warn "appendonly stays on, because $dir/$log is newer than the snapshot. To keep that data and turn it off, run SHUTDOWN SAVE. To load the snapshot, delete that directory and restart"
  more+=(--appendonly yes)
  directives <<<'appendonly yes'
}

# guard_replay makes the server exit instead of skipping a part of its append-only file. Most versions replay transactions with
# the permissions of the default user, even if that user is off.
guard_replay() {
  local users=${conf[all]} file=${conf[aclfile]} rules others
  [[ -z $file || $file = /* ]] || file=${conf[dir]:-$PWD}/$file
  [[ ! -f $file || ! -r $file ]] || users=$(<"$file")
  [[ ${conf[appendonly],,} = yes && $users = *default* ]] || return 0
  rules=$(awk '$1 == "user" && $2 == "default" { $1 = $1; print tolower($0) " " }' <<<"${users//[\"\'$'\r']/}")
  others=$(awk '$1 == "user" && $2 !~ /^.?(default.?$|supd_)/' <<<"$users")
  [ -n "$rules" ] || return 0

  [[ $version = *\ v=[1-6].* || ${conf[all]} = *propagation-error-behavior* ]] || more+=(--propagation-error-behavior panic)
  if [[ $rules =~ \ (~\*|allkeys)\  && $rules =~ \+@all|allcommands ]] && [[ -z $others || ${rules##*+@all} != *' -'* ]]; then return 0; fi
  warn "the server exits at its start if its append-only file has a transaction that the rules of 'user default' forbid. Give that user's clients a named user${PROGRAM_PASSWORD:+, remove PROGRAM_PASSWORD}, and then write: user default off ~* +@all"
}

# password_hash prints the password as an ACL rule.
password_hash() { printf %s "$PROGRAM_PASSWORD" | sha256sum | sed 's/^/#/; s/ .*//'; }

# update_saved_password FILE replaces the password that CONFIG REWRITE has saved as an ACL rule, which would override a new one.
update_saved_password() {
  local hash text
  [[ -f $1 && -w $1 ]] || return 0
  hash=$(password_hash)
  local edit="/^# Generated by CONFIG REWRITE/,\$ { /^user default / { / $hash/! s/( (nopass|#[0-9a-f]{64}))+/ $hash/ } }"
  text=$(sed -E "$edit" "$1")
  [ "$text" = "$(<"$1")" ] || sed -i --follow-symlinks -E "$edit" "$1"
}

# write_password FILE writes the directives for PROGRAM_PASSWORD. Every byte is escaped, so Redis accepts any value and
# has no reason to quote the line in its log.
write_password() {
  local escaped hash name
  hash=$(password_hash)
  if [[ -n ${conf[aclfile]} || ${conf[unquoted-default-user]-$hash} != *"$hash"* ]]; then
    die "Redis would ignore PROGRAM_PASSWORD, because its configuration has aclfile or 'user default'. Remove that directive or the variable"
  elif [[ ${conf[default-user]-$hash} != *"$hash"* ]]; then # earlier versions have accepted the other spellings
    warn "Redis ignores PROGRAM_PASSWORD, because its configuration defines the default user. Remove that directive or the variable"
  fi

  escaped=\"$(printf %s "$PROGRAM_PASSWORD" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')\"
  {
    echo "requirepass $escaped"
    [ -n "${conf[masteruser]}" ] || echo "masterauth $escaped"
    for name in "${!monitored[@]}"; do
      [ "${monitored[$name]}" = false ] || echo "sentinel auth-pass $name $escaped"
    done
  } | (umask 077 && cat >"$1")
}

# add_settings makes the server read the set's settings after all other directives.
add_settings() {
  local chosen data=${conf[dir]:-$PWD} socket=${local_socket:-${conf[unixsocket]}}
  [[ -z $socket || $socket = /* ]] || socket=$data/$socket
  choose_settings redis "program=$program" "data=$data" "socket=$socket" "self=$self" "bind=${conf[bind]}" "port=${conf[port]:-6379}" \
    "password=${PROGRAM_PASSWORD:-${conf[requirepass]}}" "config=${renamed[CONFIG]-CONFIG}" "info=${renamed[INFO]-INFO}" \
    "unread=${conf[unread]}" "directives=${conf[all]}"
  more+=("${chosen[@]}")
}

configure_server() {
  from_file REPLICATION_PASSWORD
  load_settings redis "$package_user"
}

server() {
  local bind version input word words='' more=() overrides=()
  program=$(system $software-server)
  if has '-v|--version|-h|--help|--test-memory|--check-system' "$1"; then exec "$program" "$@"; fi
  version=$("$program" --version)
  before_server "$@"
  set -- "$@" "${overrides[@]}"

  from_file PROGRAM_PASSWORD
  [ -n "${PROGRAM_PASSWORD-unset}" ] || die "PROGRAM_PASSWORD is empty. Set a password, or remove the variable to run without one"
  [ -z "$PROGRAM_PASSWORD" ] || update_saved_password "$1"

  [[ $# = 0 || $1 = -* ]] || include "$1"
  if has - "$@"; then
    input=$(cat)
    directives <<<"$input"
    exec <<<"$input"
  fi
  for word; do
    if [[ $word = --* ]]; then words+=$'\n'${word#--}; elif [[ -n $words && $word != - ]]; then words+=" $word"; fi
  done
  directives <<<"$words"
  if ! has --sentinel "$@"; then
    guard check_data
    add_image_modules /usr/local/lib/redis/modules
    choose_files
    guard_replay
    configure_archive
    before_load
    add_settings
  fi

  if [ -n "$PROGRAM_PASSWORD" ]; then
    local password_file=$run/password${monitored[*]:+-sentinel}.conf
    write_password "$password_file"
    more+=(--include "$password_file")
  fi
  configure_tls "$@"
  [ -n "${conf[protected-mode]}" ] || more+=(--protected-mode no) # as the image is built
  if shared; then
    bind=${conf[bind]}
    if [[ -z $bind || $bind = *0.0.0.0* || $bind = *\** || " $bind " = *" $SUP_IP "* ]]; then more+=(--bind "$PROGRAM_LISTEN"); fi
    # Peers know a replica by the address that it comes from. Before version 7 that is the one it listens on.
    [[ $version = *\ v=[1-6].* ]] || more+=(--bind-source-addr "$SUP_IP")
  fi
  exec "$program" "$@" "${more[@]}"
}

# Redis listens before it loads its files. Asking the server would need its login.
check_loaded() {
  [ ! -e "$bin/replication.sh" ] || return 0 # with failover, the manager reports the progress of the load
  ! matches -E '^lr-.*\.(rdb|aof)$' <<<"$(ls -l "/proc/$1/fd")" || die "the server is loading its data"
}

sentinel() { server "$@" --sentinel; }

client() {
  program=$(system $software-cli)
  if [ -z "${REDISCLI_AUTH+set}${VALKEYCLI_AUTH+set}" ]; then
    from_file PROGRAM_PASSWORD
    [ -z "$PROGRAM_PASSWORD" ] || export REDISCLI_AUTH=$PROGRAM_PASSWORD
  fi
  redirect "$self" "$@"
  client_target "$@"
  exec "$program" "${target[@]}" "${args[@]}"
}

entrypoint() {
  local servers='redis-server|redis-sentinel'
  [[ $PROGRAM_PACKAGES != valkey* ]] || servers="valkey-server|valkey-sentinel|$servers"
  [[ $1 != *.conf ]] || set -- "${servers%%|*}" "$@"
  enter "$servers" "$@"
  from_file PROGRAM_PASSWORD
  leave_root "$package_user" /data -- "$0" "$@"
  exec "${args[@]}"
}

# shellcheck source=/dev/null
[ ! -e "$bin/tls.sh" ] || . "$bin/tls.sh"
# shellcheck source=/dev/null
[ ! -e "$bin/archive-hooks.sh" ] || . "$bin/archive-hooks.sh"
