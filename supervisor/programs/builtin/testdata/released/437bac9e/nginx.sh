# shellcheck shell=bash disable=SC2034,SC2154 # it shares variables with common.sh
etc=/etc/nginx
modules=/usr/lib/nginx/modules

# adapter is an awk program that parses a configuration with its includes, as nginx does. It changes only these directives:
#   - user, pid and daemon in the main context, which the Program sets
#   - listen in a server: the default port is 80 only for root, and on a shared network the address must be the member's
#   - include, if it matches a file that has changed or one of the node's own sites
# A changed file is written to a copy, with the same line numbers. It prints the path of the main file, then "daemon off",
# "stream" and "mail" if the configuration has them.
# shellcheck disable=SC2016 # the variables are those of awk
adapter='
function shell_quote(s) { gsub(/\047/, "\047\"\047\"\047", s); return "\047" s "\047" }
function quote(s) { gsub(/["\\]/, "\\\\&", s); return "\"" s "\"" }
function newlines(s) { gsub(/[^\n]/, "", s); return s }
function of_node(file,   at) {
  if (index(file, ENVIRON["etc"] "/") != 1 || file ~ /\/(mime\.types|[a-z]+_params|fastcgi\.conf|koi-[a-z]+|win-utf)$/) return 0
  for (at in mounts) if (index(file "/", at "/") == 1) return 0
  return 1
}
function include(pattern, context, original,   command, file, files, n, i, to, out, changed) {
  if (pattern !~ /^\//) pattern = ENVIRON["prefix"] "/" pattern
  if (pattern !~ /[*?[]/) files[n = 1] = pattern
  else {
    command = "bash -c \047compgen -G \"$0\"\047 " shell_quote(pattern) " | sort"
    while ((command | getline file) > 0) if (of_node(file)) changed = 1; else files[++n] = file
    close(command)
  }
  for (i = 1; i <= n; i++) {
    if ((to = adapt(files[i], context)) != files[i]) changed = 1
    out = out "include " quote(to) "; "
  }
  return changed ? out newlines(original) : original
}
function listen(address, rest, original,   port) {
  port = address
  if (host != "" && sub(/^\[::\]:?/, "", port)) {
    gsub(/ ipv6only=[a-z]+/, "", rest)
    fallback = (port == "" ? 80 : port) rest
    return newlines(original)
  }
  listens = 1
  if (host == "" || address !~ /^(\*|0\.0\.0\.0|(\*:|0\.0\.0\.0:)?[0-9]+)$/) return original
  sub(/^(\*|0\.0\.0\.0):?/, "", port)
  return "listen " host (port == "" ? 80 : port) rest ";" newlines(original)
}
function adapt(file, context,   text, line, size, at, c, closing, from, start, done, n, word, rest, original, new, out, copy) {
  if (reading[file]) return file
  while ((getline line <file) > 0) text = text line "\n"
  close(file)
  reading[file] = done = 1
  size = length(text)
  for (at = 1; at <= size; at++) {
    c = substr(text, at, 1)
    if (c ~ /[ \t\r\n]/) continue
    if (c == "#") { while (substr(text, at, 1) != "\n") at++; continue }
    if (!n) start = at
    if (c !~ /[;{}]/) {
      from = at
      closing = c ~ /["\047]/ ? c : ""
      for (at += (closing != ""); at <= size; at++) {
        c = substr(text, at, 1)
        if (c == "\\") at++
        else if (closing != "" ? c == closing : c ~ /[ \t\r\n;]/ || c == "{" && substr(text, at - 1, 1) != "$") break
      }
      word[++n] = closing != "" ? substr(text, from + 1, at - from - 1) : substr(text, from, at - from)
      if (closing == "") at--
      rest = n > 2 ? rest " " substr(text, from, at - from + 1) : ""
      continue
    }
    new = original = substr(text, start, at - start + 1)
    if (c == "{") {
      context = context "/" (n && word[1] ~ /^[a-z_]+$/ ? word[1] : "_")
      if (context ~ /^\/(stream|mail)$/) found[word[1]]
      if (context ~ /^\/(http|stream|mail)\/server$/) { listens = 0; fallback = context == "/http/server" ? 80 : "" }
    } else if (c == "}") {
      if (context ~ /^\/(http|stream|mail)\/server$/ && !listens && fallback != "") new = "listen " host fallback "; }"
      sub(/\/[^\/]*$/, "", context)
    } else if (n < 2) {
    } else if (context == "" && word[1] ~ /^(user|pid|daemon)$/) {
      if (word[1] == "daemon") found["daemon " word[2]]
      new = newlines(original)
    } else if (context == "" && word[1] == "load_module") loaded = loaded " " word[2]
    else if (word[1] == "include" && context ~ /^(\/(http|stream|mail)(\/server)?)?$/) new = include(word[2], context, original)
    else if (word[1] == "listen" && context ~ /^\/(http|stream|mail)\/server$/) new = listen(word[2], rest, original)
    if (new != original) { out = out substr(text, done, start - done) new; done = at + 1 }
    n = 0
  }
  reading[file] = 0
  if (done == 1) return file
  copy = file
  sub(/.*\//, "/" (++copies) "-", copy)
  printf "%s", out substr(text, done) >(ENVIRON["new"] copy)
  close(ENVIRON["new"] copy)
  return ENVIRON["conf"] copy
}
BEGIN {
  host = ENVIRON["address"]
  while ((getline <ENVIRON["mountinfo"]) > 0) if (index($5 "/", ENVIRON["etc"] "/") == 1) mounts[$5]
  print quote(adapt(ENVIRON["file"], ""))
  for (fact in found) if (!index(loaded, "ngx_" fact "_module")) print fact
}'

# default_file writes the main configuration for a definition that mounts none.
default_file() {
  local streams=("${NGINX_ENVSUBST_STREAM_OUTPUT_DIR:-$etc/stream-conf.d}"/*.conf)
  cat >"$run/nginx.conf.$$" <<END
worker_processes auto;
error_log stderr notice;
events { worker_connections 1024; }
http {
  include mime.types;
  default_type application/octet-stream;
  log_format main '\$remote_addr - \$remote_user [\$time_local] "\$request" \$status \$body_bytes_sent "\$http_referer" "\$http_user_agent" "\$http_x_forwarded_for"';
  access_log /var/log/nginx/access.log main;
  sendfile on;
  keepalive_timeout 65;
  include $etc/conf.d/*.conf;
}
END
  [ -z "${streams[0]}" ] || echo "stream { include ${streams[0]%/*}/*.conf; }" >>"$run/nginx.conf.$$"
  mv "$run/nginx.conf.$$" "$run/nginx.conf"
}

# default_site adds the image's default site and pages, once, to the directories that the definition does not mount.
default_site() {
  local html=/usr/share/nginx/html
  [ ! -e "$run/site" ] || return 0
  touch "$run/site"
  if private $etc/conf.d && [ ! -e $etc/conf.d/default.conf ]; then
    echo "server { listen 80; server_name localhost; root $html; index index.html index.htm; }" >$etc/conf.d/default.conf
  fi
  if private /var/log/nginx; then
    ln -sf /dev/stdout /var/log/nginx/access.log
    ln -sf /dev/stderr /var/log/nginx/error.log
  fi
  if private $html && [ ! -e $html/index.html ]; then
    echo '<!DOCTYPE html><title>Welcome to nginx!</title><h1>Welcome to nginx!</h1>' >$html/index.html
  fi
}

# configure FILE writes wrapper, a configuration that includes the file. nginx resolves relative paths from the wrapper's
# directory, so that directory has links to the file's neighbors. It sets facts to the adapter's output.
configure() {
  local file=$1 conf new output fact address='' neighbors=("${1%/*}"/*)
  conf=$run/nginx-$(cksum <<<"$1" | cut -d' ' -f1)
  wrapper=$conf/.wrapper.conf new=$conf/.new.$$
  mkdir -p "$new" "$conf/.copies"
  [ ${#neighbors[@]} = 0 ] || ln -sft "$conf" "${neighbors[@]}"
  if [ "$1" = $etc/nginx.conf ] && ! { [ -e "$1" ] && mounted "$1" $etc; }; then
    default_file
    file=$run/nginx.conf
  fi
  if shared; then address=$host:; fi
  output=$(LC_ALL=C etc=$etc prefix=${1%/*} file=$file new=$new conf=$conf/.copies address=$address mountinfo=$mountinfo awk "$adapter") || exit
  mapfile -t facts <<<"$output"
  for fact in stream mail; do # the image has these modules built in
    has $fact "${facts[@]}" || continue
    output=$("$program" -V 2>&1) || die "cannot list the modules of nginx: $output"
    [[ $output = *--with-$fact=dynamic* ]] || continue
    [ -e $modules/ngx_${fact}_module.so ] || missing "nginx's $fact module" libnginx-mod-$fact
    echo "load_module $modules/ngx_${fact}_module.so;"
  done >"$new/.wrapper"
  echo "include ${facts[0]};" >>"$new/.wrapper"
  for file in "$new"/*; do mv "$file" "$conf/.copies"; done
  mv "$new/.wrapper" "$wrapper"
  rmdir "$new"
}

# reload FILE PID has the server reload its configuration, unless adapting it fails. A condition would turn off errexit.
reload() {
  set +e
  (set -e; configure "$1"; kill -HUP "$2")
  set -e
}

# supervise FILE COMMAND... runs the server and forwards signals to it. Before a reload, it adapts the configuration again.
supervise() {
  local signal pid
  echo "$1" >"$run/nginx.file"
  (trap - INT QUIT; exec "${@:2}") &
  pid=$!
  [ "$(cat "$run/server" 2>/dev/null)" != $$ ] || echo $pid >"$run/server"
  # shellcheck disable=SC2064 # each trap needs the present values
  for signal in INT QUIT TERM USR1 USR2 WINCH; do trap "kill -$signal $pid || true" $signal; done
  # shellcheck disable=SC2064
  trap "reload ${1@Q} $pid" HUP
  while kill -0 $pid 2>/dev/null; do wait $pid || true; done
  wait $pid
}

server() {
  local file=$etc/nginx.conf global='' more=() wrapper facts
  program=$(system nginx)
  if has -s "$@" && [ -s "$run/nginx.file" ]; then file=$(<"$run/nginx.file"); fi
  while [ $# != 0 ]; do
    case $1 in
    -c) file=$2; shift ;;
    -g) global=$2; shift ;;
    *) more+=("$1") ;;
    esac
    shift
  done
  [[ $file = /* ]] || file=$etc/$file
  default_site
  configure "$file"
  if [[ $global != *daemon* ]] && has 'daemon off' "${facts[@]}"; then global+=' daemon off;'; fi
  [[ $EUID != 0 || $global = *user\ * ]] || global+=' user root;' # the volumes are root's then
  set -- "$program" -c "$wrapper" -g "pid $run/nginx.pid; $global" "${more[@]}"
  ! has '-[?hvVtTsq]+' "${more[@]}" || exec "$@"
  supervise "$file" "$@"
}

# templates SUFFIX DIR writes the templates with a suffix to a directory, with the environment's variables put in.
templates() {
  local from=${NGINX_ENVSUBST_TEMPLATE_DIR:-$etc/templates} suffix=$1 file to
  [ -d "$from" ] || return 0
  find -L "$from" -type f -name "*$suffix" -size +0 -printf '%P\n' | while read -r file; do
    to=$2/${file%"$suffix"}
    writable "${to%/*}"
    awk '{
      while (match($0, /[$]([A-Za-z_][A-Za-z0-9_]*|[{][A-Za-z0-9_]+[}])/)) {
        name = word = substr($0, RSTART, RLENGTH)
        gsub(/[${}]/, "", name)
        if (name in ENVIRON && name ~ ENVIRON["NGINX_ENVSUBST_FILTER"]) word = ENVIRON[name]
        printf "%s%s", substr($0, 1, RSTART - 1), word
        $0 = substr($0, RSTART + RLENGTH)
      }
      print
    }' "$from/$file" >"$to"
  done
}

# prepare_nginx DIR runs the definition's scripts in the order of their names, among the steps that the image has in that directory.
prepare_nginx() {
  local step steps
  mapfile -t steps < <({ printf '%s\n' 15-local-resolvers 20-envsubst; [ ! -d "$1" ] || find -L "$1" -type f -printf '%P\n'; } | sort -V)
  for step in "${steps[@]}"; do
    case $step in
    15-local-resolvers)
      [ -z "$NGINX_ENTRYPOINT_LOCAL_RESOLVERS" ] ||
        export "NGINX_LOCAL_RESOLVERS=$(sed -nE 's/^nameserver\s+(\S+).*/\1/; T; s/.*:.*/[&]/; p' /etc/resolv.conf | paste -sd' ')" ;;
    20-envsubst)
      templates "${NGINX_ENVSUBST_TEMPLATE_SUFFIX:-.template}" "${NGINX_ENVSUBST_OUTPUT_DIR:-$etc/conf.d}"
      templates "${NGINX_ENVSUBST_STREAM_TEMPLATE_SUFFIX:-.stream-template}" "${NGINX_ENVSUBST_STREAM_OUTPUT_DIR:-$etc/stream-conf.d}" ;;
    *.envsh)
      # shellcheck source=/dev/null
      [ ! -x "$1/$step" ] || . "$1/$step" ;;
    *.sh) [ ! -x "$1/$step" ] || "$1/$step" ;;
    esac
  done
}

entrypoint() {
  enter 'nginx|nginx-debug' "$@"
  default_site
  prepare_nginx /docker-entrypoint.d
  server "${args[@]:1}"
}
