declare -A conf # the last value of each directive that matters here; unread is set if a file could not be read ahead

# directives reads configuration lines. As in Redis, dir changes the directory for the relative paths that follow.
directives() {
  local name value file IFS=$' \t\r\n'
  while read -r name value || [ -n "$name" ]; do
    name=${name,,}
    if [[ $value =~ ^\"(.*)\"$ || $value =~ ^\'(.*)\'$ ]]; then value=${BASH_REMATCH[1]}; fi
    case $name in
    dir | include) [[ $value = /* ]] || value=${conf[dir]:-$PWD}/$value ;;&
    include) while IFS= read -r file; do include "$file"; done < <(compgen -G "$value" | LC_ALL=C sort) ;;
    dir | save | bind | protected-mode | appendonly | appenddirname | cluster-enabled | cluster-config-file) conf[$name]=$value ;;
    esac
  done
}

# include FILE reads a configuration file. A pipe can be read only once, so it is left to the server.
include() {
  if [[ -f $1 && -r $1 && ${#FUNCNAME[@]} -lt 40 ]]; then directives <"$1"; else conf[unread]=1; fi
}

# check_data checks the directory of the snapshot and the append-only file, unless the server writes neither.
check_data() {
  local dir=${conf[dir]:-$PWD} nodes=${conf[cluster-config-file]:-nodes.conf} appends=${conf[appendonly],,}
  [ -z "${conf[unread]}" ] || return 0
  if [ "$appends" != yes ]; then
    [ -n "${conf[save]-default}" ] || return 0
    [[ $sidecar != true || -n ${conf[dir]}${conf[save]} ]] || return 0 # a cache beside the process that owns the volume
  fi
  durable data "$dir" dir
  [ "$appends" != yes ] || durable "append-only file" "$dir/${conf[appenddirname]:-appendonlydir}" appenddirname
  [[ $nodes = /* ]] || nodes=$dir/$nodes
  [ "${conf[cluster-enabled],,}" != yes ] || durable "cluster state" "$nodes" cluster-config-file
}

server() {
  local bind input word words= more=()
  program=$(system redis-server)
  if has '-v|--version|-h|--help|--test-memory|--check-system' "$1"; then exec "$program" "$@"; fi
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
  has --sentinel "$@" || guard check_data
  [ -n "${conf[protected-mode]}" ] || more+=(--protected-mode no) # as the image is built
  if shared; then
    bind=${conf[bind]}
    if [[ -z $bind || $bind = *0.0.0.0* || $bind = *\** || " $bind " = *" $SUP_IP "* ]]; then more+=(--bind "$PROGRAM_LISTEN"); fi
    # Peers know a replica by the address that it comes from. Before version 7 that is the one it listens on.
    [[ $("$program" --version) = *\ v=[1-6].* ]] || more+=(--bind-source-addr "$SUP_IP")
  fi
  exec "$program" "$@" "${more[@]}"
}

sentinel() { server "$@" --sentinel; }

client() {
  program=$(system redis-cli)
  redirect "$self" "$@"
  exec "$program" -h "$self" "${args[@]}"
}

entrypoint() {
  [[ $1 != *.conf ]] || set -- redis-server "$@"
  enter 'redis-server|redis-sentinel' "$@"
  leave_root redis /data -- "$0" "$@"
  exec "${args[@]}"
}
