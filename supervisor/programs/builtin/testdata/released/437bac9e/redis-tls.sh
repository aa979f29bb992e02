# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with redis.sh
# TLS for Redis and Valkey. Only sets with a tls block have this file.
#
# A port speaks either TLS or plain text. TLS uses the port redis-tls if the process has one, and otherwise takes over the
# server's own port. Local clients use a Unix socket.
local_socket=$run/redis.sock

has_failover() { [ -e "$bin/replication.sh" ]; }

# choose_ports adds the ports to the array more. CONFIG REWRITE may have saved those of an earlier start.
choose_ports() {
  local port=${conf[port]:-6379}
  [ "$port" != 0 ] || port=${SUP_PORT_REDIS:-${conf[tls-port]:-6379}}

  if [ "$SUP_TLS_REQUIRED" = true ]; then
    more+=(--port 0 --tls-port "${SUP_PORT_REDIS_TLS:-$port}")
  else
    [ -n "$SUP_PORT_REDIS_TLS" ] || refuse "it cannot accept TLS and plain connections on the same port. Add a port named redis-tls to the process."
    more+=(--port "$port" --tls-port "$SUP_PORT_REDIS_TLS")
  fi
}

# choose_socket keeps a socket that the configuration names, and links to it.
choose_socket() {
  local own=${conf[unixsocket]}
  rm -f "$local_socket"
  if [[ -z $own || $own = "$local_socket" ]]; then
    more+=(--unixsocket "$local_socket" --unixsocketperm 700)
  else
    [[ $own = /* ]] || own=${conf[dir]:-$PWD}/$own
    ln -s "$own" "$local_socket"
  fi
}

configure_tls() {
  [ -z "$SUP_ATTEMPT" ] || return 0 # the server of an init step or hook has no clients
  ! has --sentinel "$@" || refuse "the built-in Program does not support TLS for Sentinel. Use a failover block, or remove the tls block."
  choose_ports
  choose_socket
  more+=(--tls-cert-file "$SUP_TLS_DIR/tls.crt" --tls-key-file "$SUP_TLS_DIR/tls.key" --tls-ca-cert-file "$SUP_TLS_DIR/ca.crt")
  [ -n "${conf[tls-auth-clients]}" ] || more+=(--tls-auth-clients no)
  if [ "$SUP_TLS_REQUIRED" = true ] && ! has_failover; then more+=(--tls-replication yes --tls-cluster yes); fi

  (umask 077 && printf '%s\n' "${renamed[CONFIG]-CONFIG}" "${PROGRAM_PASSWORD:-${conf[requirepass]}}" >"$run/tls-login")
}

# client_target ARG... sets target to the options with which the client reaches this member's server, or the server that
# the arguments name.
client_target() {
  local port
  port=$(option -p "$@")
  target=(-h "$self")

  if ! has '-h|-p|-s|-u|--tls|--cluster' "$@"; then
    target=(-s "$local_socket")
  elif has '-s|--cacert|--cacertdir|--insecure' "$@"; then
    return 0
  elif has '--tls|(redis|valkey)s://.*' "$@"; then
    target+=(--cacert "$SUP_TLS_DIR/ca.crt")
  elif ! has -u "$@" && [[ $SUP_TLS_REQUIRED = true || $port = "$SUP_PORT_REDIS_TLS" ]]; then
    target+=(--tls --cacert "$SUP_TLS_DIR/ca.crt" -p "${SUP_PORT_REDIS_TLS:-${SUP_PORT_REDIS:-6379}}")
  fi
}

# load_certificate keeps the server's connections. Setting one file makes the server read all of them again.
load_certificate() {
  local login user=() program answer
  program=$(system "$software-cli")
  mapfile -t login <"$run/tls-login"
  [ -n "${login[0]}" ] || die "cannot load the certificate, because rename-command removes CONFIG. To load it, run: $supctl restart $SUP_MEMBER"

  if has_failover; then
    from_file REPLICATION_PASSWORD
    user=(--user supd_replication) login[1]=$REPLICATION_PASSWORD
  fi
  [ -z "${login[1]}" ] || export REDISCLI_AUTH=${login[1]} VALKEYCLI_AUTH=${login[1]}

  answer=$("$program" -s "$local_socket" "${user[@]}" "${login[0]}" SET tls-cert-file "$SUP_TLS_DIR/tls.crt")
  [ "$answer" = OK ] || die "cannot load the certificate: $answer"
}
