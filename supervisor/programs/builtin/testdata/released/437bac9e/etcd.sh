# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
# urls LIST prints URLs to listen on for a shared network. The member's address stands for 0.0.0.0, and a loopback
# address made of it for localhost, so that what was closed to other hosts stays closed.
urls() {
  local loopback=127.${SUP_IP#*.}
  [[ $SUP_IP != *:* ]] || loopback=127.0.0.1
  tr , '\n' <<<"$1" | sed -E "s,//(0\.0\.0\.0|\[::\]):,//$host:,; s,//(localhost|127\.0\.0\.1):,//$loopback:," | awk '!seen[$0]++' | paste -sd,
}

# listen FLAG VARIABLE DEFAULT rewrites one option, in args or else in the environment, and leaves its value in value.
listen() {
  local i
  value=
  for i in "${!args[@]}"; do
    case ${args[i]} in
    --$1=* | -$1=*) value=$(urls "${args[i]#*=}") args[i]=--$1=$value ;;
    "--$1" | "-$1") value=$(urls "${args[i + 1]}") args[i + 1]=$value ;;
    esac
  done
  if [[ -z $value && -n ${!2:-$3} ]]; then
    value=$(urls "${!2:-$3}")
    export "$2=$value"
  fi
}

# setting NAME VARIABLE ARG... prints an option's value. With a configuration file, etcd ignores arguments and variables.
setting() {
  local file value
  file=$(option '--?config-file' "${@:3}") file=${file:-$ETCD_CONFIG_FILE}
  if [ -n "$file" ]; then
    tr -d "\"'\r" <"$file" | sed -nE "s/(^|\s)#.*//; s/(^|.*[{,])\s*$1\s*:\s*([^,}]*[^,}[:space:]]).*/\2/p" | tail -1
  else
    value=$(option "--?$1" "${@:3}")
    printf '%s\n' "${value:-${!2}}"
  fi
}

# check_data ARG... checks the data directory and the write-ahead log. A proxy has neither.
check_data() {
  local proxy name data wal
  proxy=$(setting proxy ETCD_PROXY "$@")
  ! has 'on|readonly' "$proxy" || return 0
  name=$(setting name ETCD_NAME "$@")
  data=$(setting data-dir ETCD_DATA_DIR "$@")
  wal=$(setting wal-dir ETCD_WAL_DIR "$@")
  data=${data:-${name:-default}.etcd}
  durable data "$data/member/snap" "--data-dir or ETCD_DATA_DIR"
  durable "write-ahead log" "${wal:-$data/member/wal}" "--wal-dir or ETCD_WAL_DIR"
}

server() {
  program=$(system etcd)
  has 'gateway|grpc-proxy' "$1" || has '--?(version|help|h)' "$@" || guard check_data "$@"
  args=("$@")
  if shared && ! has '--version|--help' "$@"; then
    listen listen-metrics-urls ETCD_LISTEN_METRICS_URLS
    listen listen-peer-urls ETCD_LISTEN_PEER_URLS http://localhost:2380
    listen listen-client-urls ETCD_LISTEN_CLIENT_URLS http://localhost:2379
    has '--?advertise-client-urls.*' "$@" || export ETCD_ADVERTISE_CLIENT_URLS=${ETCD_ADVERTISE_CLIENT_URLS:-$value}
    value=${value%%,*} value=${value#*//}
    echo "${value%:*}" >"$run/host"
  fi
  exec "$program" "${args[@]}"
}

client() {
  local word last=
  program=$(system etcdctl)
  shared || exec "$program" "$@"
  [ ! -s "$run/host" ] || host=$(<"$run/host")
  local own="s/(localhost|127\.0\.0\.1):/$host:/g"
  args=()
  for word; do
    if [[ $word = --endpoints=* || $last = --endpoints ]]; then word=$(sed -E "$own" <<<"$word"); fi
    args+=("$word") last=$word
  done
  has '--endpoints.*' "$@" || export "ETCDCTL_ENDPOINTS=$(sed -E "$own" <<<"${ETCDCTL_ENDPOINTS:-http://localhost:2379}")"
  exec "$program" "${args[@]}"
}

entrypoint() {
  enter etcd "$@"
  server "${args[@]:1}"
}
