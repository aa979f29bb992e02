# nginx reads a copy of its configuration, in which the pid file and the addresses are the member's.
conf=$run/nginx

# adapt FILE... rewrites files of the copy.
adapt() {
  local start='(^|[{;])([[:space:]]*)' file
  for file; do # a server without listen has port 80 only under root
    if ! grep -qP '^[^#]*\b(listen\s|include\s(?!.*(mime\.types|_params)))' "$file"; then
      sed -i -E "s#${start}server[[:space:]]*[{]#& listen 80;#g" "$file"
    fi
  done
  sed -i -E "s#$start(pid|daemon|user)[[:space:]][^;]*;#\1#g; s#(include[[:space:]]+\"?)/etc/nginx/#\1$conf/#g" "$@"
  if shared; then
    sed -i -E "s#${start}listen[[:space:]]+\[::\][^;]*;#\1#g
      s#${start}listen[[:space:]]+(\*:|0\.0\.0\.0:)?([0-9]+)([[:space:];])#\1\2listen $host:\4\5#g" "$@"
  fi
}

# configure FILE makes the copy. Of the host's /etc/nginx it takes the tables that come with the package, and no site.
configure() {
  local path files
  rm -rf "$conf"
  mkdir -p "$conf/conf.d"
  for path in /etc/nginx/*; do
    if has 'mime.types|.*_params|fastcgi.conf' "${path##*/}" || grep -qF -e " /etc/nginx " -e " $path " -e " $path/" /proc/self/mountinfo; then
      cp -rL --no-preserve=mode "$path" "$conf"
    fi
  done
  [ "$1" = /etc/nginx/nginx.conf ] || cat "$1" >"$conf/nginx.conf"
  [ -e "$conf/nginx.conf" ] || cat >"$conf/nginx.conf" <<END
worker_processes auto;
error_log stderr notice;
events { worker_connections 1024; }
http {
  include mime.types;
  default_type application/octet-stream;
  access_log /var/log/nginx/access.log;
  sendfile on;
  include conf.d/*.conf;
}
END
  if private /etc/nginx/conf.d && [ ! -e "$conf/conf.d/default.conf" ]; then
    echo 'server { listen 80; server_name localhost; root /usr/share/nginx/html; index index.html index.htm; }' >"$conf/conf.d/default.conf"
  fi
  mapfile -t files < <(find "$conf" -type f)
  adapt "${files[@]}"
}

server() {
  local file=/etc/nginx/nginx.conf global= more=()
  program=$(system nginx)
  while [ $# != 0 ]; do
    case $1 in
    -c) file=$2; shift ;;
    -g) global=$2; shift ;;
    *) more+=("$1") ;;
    esac
    shift
  done
  if [[ $global != *daemon* ]] && grep -qsE '^\s*daemon\s+off' "$file"; then global+=' daemon off;'; fi
  [ "$EUID" != 0 ] || global+=' user root;' # the volumes are root's then
  configure "$file"
  if private /var/log/nginx; then
    ln -sf /dev/stdout /var/log/nginx/access.log
    ln -sf /dev/stderr /var/log/nginx/error.log
  fi
  if private /usr/share/nginx/html && [ ! -e /usr/share/nginx/html/index.html ]; then
    echo '<!DOCTYPE html><title>Welcome to nginx!</title><h1>Welcome to nginx!</h1>' >/usr/share/nginx/html/index.html
  fi
  exec "$program" -c "$conf/nginx.conf" -g "pid $run/nginx.pid; $global" "${more[@]}"
}

# templates writes the files of the template directory with the environment's variables put in.
templates() {
  local from=${NGINX_ENVSUBST_TEMPLATE_DIR:-/etc/nginx/templates} suffix=${NGINX_ENVSUBST_TEMPLATE_SUFFIX:-.template} file to
  [ -d "$from" ] || return 0
  find -L "$from" -type f -name "*$suffix" -size +0 -printf '%P\n' | while read -r file; do
    to=${NGINX_ENVSUBST_OUTPUT_DIR:-/etc/nginx/conf.d}/${file%"$suffix"}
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

entrypoint() {
  local file
  enter nginx "$@"
  for file in /docker-entrypoint.d/*.envsh; do [ ! -x "$file" ] || . "$file"; done
  templates
  for file in /docker-entrypoint.d/*.sh; do [ ! -x "$file" ] || "$file"; done
  server "${args[@]:1}"
}
