server() {
  program=$(system nats-server)
  if shared; then
    set -- "${@//\/\/0.0.0.0://\/$host:}"
    set -- --addr "$PROGRAM_LISTEN" "${@/%0.0.0.0/$PROGRAM_LISTEN}"
  fi
  exec "$program" "$@"
}

entrypoint() {
  enter nats-server "$@"
  server "${args[@]:1}"
}
