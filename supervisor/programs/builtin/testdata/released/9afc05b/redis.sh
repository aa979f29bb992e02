# setting NAME ARG... prints the last value that the configuration file or the arguments give an option.
setting() {
  local words=" ${*:2}"
  { [ ! -f "$2" ] || cat "$2"; echo "${words// --/$'\n'}"; } | sed -n "s/^[[:space:]]*$1[[:space:]]\+//Ip" | tail -1
}

server() {
  local bind more=()
  program=$(system redis-server)
  if has '-v|--version|-h|--help' "$1"; then exec "$program" "$@"; fi
  [ -n "$(setting protected-mode "$@")" ] || more+=(--protected-mode no) # as the image is built
  if shared; then
    bind=$(setting bind "$@")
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
