# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
tools=/usr/lib/rabbitmq/bin

# from_env_file NAME... sets each empty RABBITMQ_NAME as rabbitmq-env.conf does, where the prefix is optional. Otherwise
# the variables that this Program exports would override the file.
from_env_file() {
  local key name value file=${RABBITMQ_CONF_ENV_FILE:-/etc/rabbitmq/rabbitmq-env.conf}
  [ -f "$file" ] || return 0
  while IFS='=' read -r key value; do
    name=RABBITMQ_$key
    [[ -n ${!name} || -z $value ]] || printf -v "$name" %s "$value"
  done < <(
    keys=("$@")
    set +e
    # shellcheck source=/dev/null
    . "$file" >/dev/null
    for key in "${keys[@]}"; do name=RABBITMQ_$key; echo "$key=${!name:-${!key}}"; done
  )
}
from_env_file CONFIG_FILE CONFIG_FILES ADVANCED_CONFIG_FILE ENABLED_PLUGINS_FILE SERVER_ADDITIONAL_ERL_ARGS SERVER_START_ARGS \
  MNESIA_BASE MNESIA_DIR QUORUM_DIR STREAM_DIR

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

# configured ARG... searches the definition's own files. The main file is optional.
configured() {
  local file main=${RABBITMQ_CONFIG_FILE:-/etc/rabbitmq/rabbitmq}
  for file in "${main%.conf}.conf" "${own[@]}"; do
    if [ -f "$file" ] && matches "$@" "$file"; then return 0; fi
  done
  return 1
}

# default KEY VALUE prints a setting, unless the definition's own files have the key.
default() { configured "^ *$1" || echo "$1 = $2"; }

# given DIR... succeeds if the definition mounts one of the directories.
given() {
  local path
  for path; do ! mounted "$path" || private "$path" || return 0; done
  return 1
}

# peers prints settings that list the set's members, in place of peer discovery through the Kubernetes API.
peers() {
  local peer count=0
  configured -E '^\s*cluster_formation\.peer_discovery_backend\s*=\s*(rabbit_peer_discovery_k8s|k8s|kubernetes)\b' || return 0
  [[ $RABBITMQ_NODENAME = *@"$SUP_MEMBER"* || -z $SUP_PEERS ]] || return 0
  echo 'cluster_formation.peer_discovery_backend = classic_config'
  [ -n "$SUP_PEERS" ] || return 0 # a single member can have any node name
  for peer in "$SUP_MEMBER" ${SUP_PEERS//,/ }; do
    echo "cluster_formation.classic_config.nodes.$((++count)) = ${RABBITMQ_NODENAME/@$SUP_MEMBER/@${peer%%.*}}"
  done
}

configure() {
  local plugins=rabbitmq_prometheus from=${RABBITMQ_CONFIG_FILES:-/etc/rabbitmq/conf.d}
  [[ ${PROGRAM_IMAGE##*/} != *management* ]] || plugins+=,rabbitmq_management
  [[ -z $RABBITMQ_ENABLED_PLUGINS_FILE || -e $RABBITMQ_ENABLED_PLUGINS_FILE ]] || echo "[$plugins]." >"$RABBITMQ_ENABLED_PLUGINS_FILE"
  own=("$from"/*.conf)
  # shellcheck disable=SC2206 # the variable can be a pattern
  [[ -d $from || -z $RABBITMQ_CONFIG_FILES ]] || own=($from)
  export RABBITMQ_CONFIG_FILES=$run/conf.d
  mkdir -p "$run/conf.d"
  [ ${#own[@]} = 0 ] || ln -sf "${own[@]}" "$run/conf.d"
  {
    # The image admits guest from the network by a file in conf.d, which a mount hides.
    if [ "$PROGRAM_GUEST" != as-image ] || { [ "$from" = /etc/rabbitmq/conf.d ] && ! given /etc/rabbitmq /etc/rabbitmq/conf.d; }; then
      default loopback_users none
    fi
    if shared; then
      default management.tcp.ip "$SUP_IP"
      default prometheus.tcp.ip "$SUP_IP"
      default distribution.listener.interface "$SUP_IP"
      default distribution.listener.port_range.min "$port"
      default distribution.listener.port_range.max "$port"
    fi
  } >"$run/conf.d/00-supd.conf"
  peers >"$run/peers.conf"
  [ ! -s "$run/peers.conf" ] || mv "$run/peers.conf" "$run/conf.d/zz-supd-peers.conf"
  if shared; then # the last file wins
    from=${RABBITMQ_CONFIG_FILE:-/etc/rabbitmq/rabbitmq}
    { default listeners.tcp "${RABBITMQ_NODE_PORT:-5672}" | sed 's/ =/.default =/'; grep -hs '^ *listeners\.' "${from%.conf}.conf" "${own[@]}" || true; } |
      sed -nE "s/= *(0\.0\.0\.0:)?([0-9]+) *$/= $SUP_IP:\2/p" >"$run/conf.d/zz-supd.conf"
  fi
}

# check_data checks the node's directory, and the queues and streams that variables or files place outside it.
check_data() {
  local main=${RABBITMQ_CONFIG_FILE:-/etc/rabbitmq/rabbitmq} key path
  if [ -n "$RABBITMQ_MNESIA_DIR" ]; then
    durable data "$RABBITMQ_MNESIA_DIR" RABBITMQ_MNESIA_DIR
  else
    durable data "${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}" RABBITMQ_MNESIA_BASE
  fi
  for key in RABBITMQ_QUORUM_DIR RABBITMQ_STREAM_DIR; do [ -z "${!key}" ] || durable "queue data" "${!key}" $key; done
  path=$({ grep -hs '^\s*raft\.data_dir\s*=' "${main%.conf}.conf" "${own[@]}" || true; } | tail -1 | sed -E 's/[^=]*=\s*//; s/\s*(#.*)?$//')
  [ -z "$path" ] || durable "queue data" "$path" raft.data_dir
  while read -r key path; do durable data "$path" "$key"; done < <(
    grep -hsv '^\s*%' "${main%.config}.config" "${RABBITMQ_ADVANCED_CONFIG_FILE:-/etc/rabbitmq/advanced.config}" |
      grep -oE '\{\s*(wal_)?data_dir\s*,\s*"[^"]+' | sed -E 's/\{\s*(\w+)[^"]*"/\1 /'
  )
  while read -r _ key path; do durable data "$path" "$key"; done < <(
    tr -d "\"'\\\\" <<<"$RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS $RABBITMQ_SERVER_START_ARGS" | grep -oE -e '-(mnesia +dir|(ra|osiris) +(wal_)?data_dir) +[^ ]+'
  )
}

# check_node checks the data, and the series that has written it. The record must be outside the node's own directory, because
# RabbitMQ treats a node as new only if that directory is empty.
check_node() {
  local installed
  check_data
  [ -z "$RABBITMQ_MNESIA_DIR" ] || return 0

  installed=$(realpath -m "$tools/rabbitmq-server")
  check_series '*@*' RabbitMQ "${installed##*/rabbitmq_server-}" "${RABBITMQ_MNESIA_BASE:-/var/lib/rabbitmq/mnesia}"
}

server() {
  [ -x $tools/rabbitmq-server ] || missing rabbitmq-server
  from_file RABBITMQ_DEFAULT_USER RABBITMQ_DEFAULT_PASS
  configure
  guard check_node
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
