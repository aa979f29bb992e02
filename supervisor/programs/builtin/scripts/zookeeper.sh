# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
# shellcheck disable=SC2046,SC2086 # as in the image, the variables with options are split into words
jars=/usr/share/java

# zookeeper LEVEL ARG... runs Java with ZooKeeper's classes, and a log of that level on standard error.
zookeeper() {
  [ -e $jars/zookeeper.jar ] || missing ZooKeeper
  program=$(system java)
  exec "$program" -cp $jars/zookeeper.jar:$jars/slf4j-simple.jar "-Dorg.slf4j.simpleLogger.defaultLogLevel=$1" "${@:2}"
}

# java_env reads the files in which the image's zkEnv.sh looks for JVMFLAGS and its like.
java_env() {
  local file
  set +e -a
  # shellcheck source=/dev/null
  for file in "$ZOO_CONF_DIR"/{zookeeper-env.sh,java.env}; do [ ! -f "$file" ] || . "$file"; done
  set -e +a
}

# property NAME FILE prints the last value of a key in a Java properties file.
property() { sed -nE "s/\s+\$//; s/^\s*$1(\s*[=:]\s*|\s+)//p" "$2" | tail -1; }

# check_data FILE checks the directories of the snapshots and of the transaction log.
check_data() {
  local data log versioned=("$jars"/zookeeper-[0-9]*.jar)
  data=$(property dataDir "$1")
  log=$(property dataLogDir "$1")
  [ -n "$data" ] || return 0 # ZooKeeper refuses to start
  durable data "$data/version-2" "dataDir or ZOO_DATA_DIR"
  durable "transaction log" "${log:-$data}/version-2" "dataLogDir or ZOO_DATA_LOG_DIR"
  check_series version-2 ZooKeeper "${versioned[*]##*/}" "$data"
}

# own_addresses FILE prints the keys whose values must name the member's address on a shared network.
own_addresses() {
  local key value
  # shellcheck disable=SC2013 # each key is one word
  for key in $(sed -nE 's/^\s*(server\.[0-9]+)[=:[:space:]].*/\1/p' "$1"); do
    value=$(property "$key" "$1")
    [[ $value != 0.0.0.0:* ]] || value=$host:${value#*:}
    if [[ $value =~ ^(.*)\;(0\.0\.0\.0:)?([0-9]+)$ ]]; then value="${BASH_REMATCH[1]};$host:${BASH_REMATCH[3]}"; fi
    echo "$key=$value"
  done
  for key in clientPort secureClientPort; do
    if [ -n "$(property $key "$1")" ] && has '(0\.0\.0\.0)?' "$(property ${key}Address "$1")"; then echo "${key}Address=$SUP_IP"; fi
  done
  for key in admin.serverAddress metricsProvider.httpHost; do
    [ "$(property $key "$1")" != 0.0.0.0 ] || echo "$key=$SUP_IP"
  done
}

# serve FILE runs the server. On a shared network it reads a copy of the file, followed by keys that override the addresses.
serve() {
  guard check_data "$1"
  java_env
  local file=$1 level=${ZOO_LOG4J_PROP:-INFO}
  if shared; then
    file=$run/zoo.cfg
    { cat "$1"; printf '\n\n'; own_addresses "$1"; } >"$file"
  fi
  zookeeper "${level%%,*}" "-Xmx${ZK_SERVER_HEAP:-1000}m" -XX:+ExitOnOutOfMemoryError "-Dzookeeper.admin.serverAddress=$PROGRAM_LISTEN" \
    $SERVER_JVMFLAGS $JVMFLAGS org.apache.zookeeper.server.quorum.QuorumPeerMain "$file"
}

# ask WORD [PORT] prints the server's answer to a four-letter word.
ask() {
  exec 3<>"/dev/tcp/$self/${2:-2181}"
  echo -n "$1" >&3
  timeout 10 cat <&3
}

ready() { [ "$(ask ruok "$1")" = imok ]; }

client() {
  has -server "$1" || set -- -server localhost:2181 "$@"
  if shared && [[ $2 =~ ^(localhost|127\.0\.0\.1)(.*) ]]; then set -- -server "$host${BASH_REMATCH[2]}" "${@:3}"; fi
  java_env
  # ServiceUtils logs every exit as an error.
  zookeeper warn -Xmx256m -Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.util.ServiceUtils=off \
    $CLIENT_JVMFLAGS org.apache.zookeeper.ZooKeeperMain "$@"
}

control() {
  case $1 in
  start-foreground) serve "${2:-$ZOO_CONF_DIR/zoo.cfg}" ;;
  status) ask srvr "$(sed -nE 's/^(clientPort=|server.*;(.*:)?)([0-9]+)$/\3/p' "$ZOO_CONF_DIR/zoo.cfg" | tail -1)" | grep ^Mode ;;
  *) die "zkServer.sh has start-foreground and status here; to stop or restart: supctl restart $SUP_MEMBER" ;;
  esac
}

# identify DIR ID gives a new data directory its server's number.
identify() {
  writable "$1"
  [ -s "$1/myid" ] || { echo "$2" >"$1/myid"; sync -d "$1/myid"; }
}

entrypoint() {
  if private "$ZOO_DATA_LOG_DIR"; then ZOO_DATA_LOG_DIR=$ZOO_DATA_DIR; fi # else each start would lose the last writes
  if [ ! -e "$ZOO_CONF_DIR/zoo.cfg" ]; then
    set -f
    printf '%s\n' "dataDir=$ZOO_DATA_DIR" "dataLogDir=$ZOO_DATA_LOG_DIR" "tickTime=${ZOO_TICK_TIME:-2000}" \
      "initLimit=${ZOO_INIT_LIMIT:-5}" "syncLimit=${ZOO_SYNC_LIMIT:-2}" "maxClientCnxns=${ZOO_MAX_CLIENT_CNXNS:-60}" \
      "autopurge.snapRetainCount=${ZOO_AUTOPURGE_SNAPRETAINCOUNT:-3}" "autopurge.purgeInterval=${ZOO_AUTOPURGE_PURGEINTERVAL:-0}" \
      "standaloneEnabled=${ZOO_STANDALONE_ENABLED:-true}" "admin.enableServer=${ZOO_ADMINSERVER_ENABLED:-true}" \
      "4lw.commands.whitelist=${ZOO_4LW_COMMANDS_WHITELIST:-srvr,ruok}" $([[ $ZOO_SERVERS = *\;* ]] || echo "clientPort=${ZOO_PORT:-2181}") \
      ${ZOO_SERVERS:-server.${ZOO_MY_ID:-1}=$SUP_FQDN:2888:3888} $ZOO_CFG_EXTRA >"$ZOO_CONF_DIR/zoo.cfg"
  fi
  identify "$ZOO_DATA_DIR" "${ZOO_MY_ID:-1}"
  enter zkServer.sh "$@"
  exec "${args[@]}"
}

tutorial() {
  enter start-zookeeper "$@"
  exec "${args[@]}"
}

# ensemble --NAME=VALUE... is start-zookeeper of Kubernetes' tutorial: the set's first members are the servers.
ensemble() {
  local word key i
  local -A o=([servers]=1 [data_dir]=/var/lib/zookeeper/data [data_log_dir]=/var/lib/zookeeper/log [conf_dir]=/opt/zookeeper/conf
    [log_dir]=/var/log/zookeeper [client_port]=2181 [election_port]=3888 [server_port]=2888 [tick_time]=2000 [init_limit]=10 [sync_limit]=5
    [heap]=2G [max_client_cnxns]=60 [snap_retain_count]=3 [purge_interval]=0 [max_session_timeout]=-1 [min_session_timeout]=-1 [log_level]=INFO)
  for word; do
    key=${word%%=*} key=${key#--}
    [[ $word = --?*=* && -n ${o[$key]} ]] || die "start-zookeeper has no option $word; it takes --NAME=VALUE for: ${!o[*]}"
    o[$key]=${word#*=}
  done
  identify "${o[data_dir]}" $((SUP_ORDINAL + 1))
  writable "${o[conf_dir]}"
  {
    printf '%s\n' "clientPort=${o[client_port]}" "dataDir=${o[data_dir]}" "dataLogDir=${o[data_log_dir]}" "tickTime=${o[tick_time]}" \
      "initLimit=${o[init_limit]}" "syncLimit=${o[sync_limit]}" "maxClientCnxns=${o[max_client_cnxns]}" \
      "minSessionTimeout=${o[min_session_timeout]}" "maxSessionTimeout=${o[max_session_timeout]}" \
      "autopurge.snapRetainCount=${o[snap_retain_count]}" "autopurge.purgeInterval=${o[purge_interval]}" \
      admin.enableServer=false 4lw.commands.whitelist=ruok,srvr,stat,mntr,conf,isro
    for ((i = 0; o[servers] > 1 && i < o[servers]; i++)); do
      echo "server.$((i + 1))=$SUP_SET-$i.$SUP_SERVICE_FQDN:${o[server_port]}:${o[election_port]}"
    done
  } >"${o[conf_dir]}/zoo.cfg"
  ZOO_LOG4J_PROP=${o[log_level]} JVMFLAGS="-Xmx${o[heap]} $JVMFLAGS" serve "${o[conf_dir]}/zoo.cfg"
}
