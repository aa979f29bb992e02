tools=/usr/lib/rabbitmq/bin
port=${RABBITMQ_DIST_PORT:-$((${RABBITMQ_NODE_PORT:-5672} + 20000))}
if [ ! -e "${RABBITMQ_ENABLED_PLUGINS_FILE:-/etc/rabbitmq/enabled_plugins}" ]; then
  export RABBITMQ_ENABLED_PLUGINS_FILE=${RABBITMQ_ENABLED_PLUGINS_FILE:-$run/enabled_plugins}
fi
# One epmd knows one node named rabbit. So on a shared network each member has its own, at a port made of its address.
if shared; then
  sum=$(cksum <<<"$SUP_IP")
  export ERL_EPMD_ADDRESS=$SUP_IP ERL_EPMD_PORT=${ERL_EPMD_PORT:-$((20000 + ${sum% *} % 5000))}
fi

tool() {
  [ -x "$tools/$1" ] || missing "$1"
  exec "$tools/$1" "${@:2}"
}

# default KEY VALUE prints a setting, unless the definition's own files have the key.
default() {
  local main=${RABBITMQ_CONFIG_FILE:-/etc/rabbitmq/rabbitmq}
  grep -qs "^ *$1" "${main%.conf}.conf" "${own[@]}" || echo "$1 = $2"
}

configure() {
  local plugins=rabbitmq_prometheus from=${RABBITMQ_CONFIG_FILES:-/etc/rabbitmq/conf.d}
  [[ ${PROGRAM_IMAGE##*/} != *management* ]] || plugins+=,rabbitmq_management
  [[ -z $RABBITMQ_ENABLED_PLUGINS_FILE || -e $RABBITMQ_ENABLED_PLUGINS_FILE ]] || echo "[$plugins]." >"$RABBITMQ_ENABLED_PLUGINS_FILE"
  own=("$from"/*.conf)
  [[ -d $from || -z $RABBITMQ_CONFIG_FILES ]] || own=($from)
  export RABBITMQ_CONFIG_FILES=$run/conf.d
  mkdir -p "$run/conf.d"
  [ ${#own[@]} = 0 ] || ln -sf "${own[@]}" "$run/conf.d"
  {
    default loopback_users none
    if shared; then
      default management.tcp.ip "$SUP_IP"
      default prometheus.tcp.ip "$SUP_IP"
      default distribution.listener.interface "$SUP_IP"
      default distribution.listener.port_range.min "$port"
      default distribution.listener.port_range.max "$port"
    fi
  } >"$run/conf.d/00-supd.conf"
  if shared; then # the last file wins
    from=${RABBITMQ_CONFIG_FILE:-/etc/rabbitmq/rabbitmq}
    { default listeners.tcp "${RABBITMQ_NODE_PORT:-5672}" | sed 's/ =/.default =/'; grep -hs '^ *listeners\.' "${from%.conf}.conf" "${own[@]}" || true; } |
      sed -nE "s/= *(0\.0\.0\.0:)?([0-9]+) *$/= $SUP_IP:\2/p" >"$run/conf.d/zz-supd.conf"
  fi
}

server() {
  [ -x $tools/rabbitmq-server ] || missing rabbitmq-server
  from_file RABBITMQ_DEFAULT_USER RABBITMQ_DEFAULT_PASS
  configure
  if shared; then
    export RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="-erl_epmd_port $port $RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS" # peers ask no epmd
    # The broker wants this port free on all addresses, and then listens on the one that its files name.
    export RABBITMQ_DIST_PORT=$((ERL_EPMD_PORT + 7000))
  fi
  epmd & # a child, which ends with the member
  RUNNING_UNDER_SYSTEMD=true tool rabbitmq-server "$@" # no shell stays between the keeper and the broker
}

entrypoint() {
  enter rabbitmq-server "$@"
  server "${args[@]:1}"
}
