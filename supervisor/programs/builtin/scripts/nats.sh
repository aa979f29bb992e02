# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
# conf has the configuration's values by their paths, such as .jetstream.store_dir, and by their names as variables.
declare -A conf

# read_config FILE BLOCK reads a configuration file with its includes. The value of a block is "{".
# shellcheck disable=SC2094 # an include only reads the file
read_config() {
  local line word key='' block=$2 bare quoted=$'"([^"\\]|\\\\.)*"|\'[^\']*\''
  if [[ ! -f $1 || ! -r $1 || ${#FUNCNAME[@]} -gt 20 ]]; then conf[unread]=1; return; fi
  while IFS= read -r line || [ -n "$line" ]; do
    while true; do
      bare='[^][{}[:space:],;:=]+'
      [[ -z $key && $block != *'[' ]] || bare='[^][{}[:space:],;:=][^][{}[:space:],;]*' # a value may be a URL
      [[ $line =~ ^[[:space:],\;:=]*(#|//) ]] && break
      [[ $line =~ ^[[:space:],\;:=]*($quoted) || $line =~ ^[[:space:],\;:=]*([][{}]|$bare) ]] || break
      word=${BASH_REMATCH[1]} line=${line:${#BASH_REMATCH[0]}}
      case $word in
      '{') [ -z "$block$key" ] || conf[$block.${key,,}]=$word block+=.${key,,} key= ;; # a file may be one JSON object
      '[') block+=.[ key= ;;
      '}' | ']') block=${block%.*} key= ;;
      *)
        if [[ -n $key && $word =~ ^\$([A-Za-z_][A-Za-z0-9_]*)$ ]]; then word=${BASH_REMATCH[1]} word=${conf[\$$word]-${!word}}; fi
        if [[ $word = [\"\']*[\"\'] ]]; then word=${word:1:-1}; fi
        if [ "${key,,}" = include ]; then
          read_config "$(dirname "$1")/$word" "$block"
          key=
        elif [ -n "$key" ]; then
          conf[$block.${key,,}]=$word conf[\$$key]=$word key=
        elif [[ $block != *'[' ]]; then
          key=${word//./_}
        fi
        ;;
      esac
    done
  done <"$1"
}

# check_data ARG... checks JetStream's directory, if JetStream is enabled and may use files.
check_data() {
  local file store version
  file=$(option '--?(c|config)' "$@") store=$(option '--?(sd|store_dir)' "$@")
  [ -z "$file" ] || read_config "$file"
  [ -z "${conf[unread]}" ] || return 0
  if ! has '--?(js|jetstream)(=(true|1))?' "$@"; then
    has '\{|true|on|yes|enabled?' "${conf[.jetstream],,}" || return 0
    ! has 'false|off|no' "${conf[.jetstream.enabled],,}" "${conf[.jetstream.enable],,}" || return 0
  fi
  ! has 0 "${conf[.jetstream.max_file_store]}" "${conf[.jetstream.max_file]}" || return 0
  for file in .jetstream.store_dir .jetstream.storedir .jetstream.store .store_dir .storedir; do store=${store:-${conf[$file]}}; done
  store=${store:-${TMPDIR:-/tmp}/nats}
  durable "JetStream data" "$store/jetstream" "store_dir or -sd"

  version=$("$program" --version)
  check_series jetstream NATS "$version" "$store"
}

server() {
  program=$(system nats-server)
  has '--?(v|version|h|help|help_tls|t|sl|signal)(=.*)?' "$@" || guard check_data "$@"
  if shared; then
    set -- "${@//\/\/0.0.0.0://\/$host:}"
    set -- --addr "$PROGRAM_LISTEN" "${@/%0.0.0.0/$PROGRAM_LISTEN}"
  fi
  exec "$program" "$@"
}

# default_config makes the default command read the configuration file of the Alpine image or of the plain one, if the
# definition mounts it. The monitoring port stays open unless the file configures one.
default_config() {
  local file files=(/nats-server.conf /etc/nats/nats-server.conf)
  [[ ${PROGRAM_IMAGE##*/} != *alpine* ]] || files=("${files[1]}" "${files[0]}")
  for file in "${files[@]}"; do
    if [ -f "$file" ] && mounted "$file" "${file%/*}"; then
      read_config "$file"
      if has '\.(https?(_port)?|monitor_port)' "${!conf[@]}"; then args=(nats-server); fi
      args+=(--config "$file")
      return
    fi
  done
}

entrypoint() {
  enter nats-server "$@"
  [ "$*" != "--http_port 8222" ] || default_config
  server "${args[@]:1}"
}
