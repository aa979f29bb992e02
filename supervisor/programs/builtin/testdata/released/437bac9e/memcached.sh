# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
server() {
  program=$(system memcached)
  if shared; then
    set -- "${@//0.0.0.0/$host}"
    has '-l.*|--listen.*' "$@" || set -- "$@" -l "$PROGRAM_LISTEN"
  fi
  exec "$program" "$@"
}

entrypoint() {
  enter memcached "$@"
  server "${args[@]:1}"
}
