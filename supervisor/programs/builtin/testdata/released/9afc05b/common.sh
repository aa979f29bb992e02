# What all built-in Programs share. Each command on the PATH reads this file and program.sh, and calls one function.
set -eo pipefail
shopt -s nullglob
bin=/opt/supd-program/bin
run=/opt/supd-program/run

say() { echo "$PROGRAM_IMAGE: $*" >&2; }
die() { say "$@"; exit 1; }
missing() { say "$1 is not installed on node $SUP_NODE; there, run: apt-get install ${2:-$PROGRAM_PACKAGES}"; exit 127; }

# system NAME prints the path of the host's own program of that name.
system() { PATH=${PATH//$bin:/}:/usr/sbin:/usr/bin type -P "$1" || missing "$1"; }

# shared succeeds if the member has no network namespace: localhost and 0.0.0.0 are then the host's.
shared() { [ "$PROGRAM_LISTEN" != 0.0.0.0 ]; }

# host is the address to listen on, as it stands before a port; self is where the member reaches its own server.
host=$PROGRAM_LISTEN self=127.0.0.1
[[ $host != *:* ]] || host=[$host]
if shared; then self=$SUP_IP; fi

# has PATTERN WORD... succeeds if a whole word matches the regular expression.
has() {
  local word pattern="^($1)\$"
  for word in "${@:2}"; do [[ ! $word =~ $pattern ]] || return 0; done
  return 1
}

# from_file NAME... sets each variable to the content of the file that NAME_FILE names.
from_file() {
  local name file value
  for name; do
    file=${name}_FILE
    [ -n "${!file}" ] || continue
    [ -z "${!name}" ] || die "both $name and $file are set: take one out"
    value=$(<"${!file}")
    export "$name=$value"
    unset "$file"
  done
}

# redirect HOST ARG... sets args to the arguments of a client. On a shared network, HOST stands for -h localhost.
redirect() {
  local to=$1 word last=
  args=()
  for word in "${@:2}"; do
    if shared && [[ $word =~ ^(-h|--host=)?(localhost|127\.0\.0\.1)$ && ( -n ${BASH_REMATCH[1]} || $last = -h || $last = --host ) ]]; then
      word=${BASH_REMATCH[1]}$to
    fi
    args+=("$word") last=$word
  done
}

# private DIR succeeds if the directory is the Program's, and no volume of the definition.
private() { grep -q "/supd-program/[^ ]* $1 " /proc/self/mountinfo; }

# writable DIR makes the directory, or says why the server could not use it.
writable() {
  mkdir -p "$1" || die "cannot make $1 as user $USER: mount a volume there"
  [ -w "$1" ] || die "user $USER cannot write to $1, which belongs to user $(stat -c %u "$1"): name that one in runAsUser"
}

# leave_root USER DIR... -- COMMAND...: root hands over those directories that are its own, and runs the command as USER.
leave_root() {
  [ "$EUID" = 0 ] || return 0
  local user=$1 top
  id "$user" &>/dev/null || missing "the package with user $user"
  chown -R "$user" "$run"
  while true; do
    shift
    [ "$1" != -- ] || break
    mkdir -p "$1"
    [ ! -O "$1" ] || chown "$user" "$1"
    top=$(findmnt -no TARGET -T "$1" | tail -1) # of a volume, which is closed to other users than its owner
    [ "$(stat -c %u:%a "$top")" != 0:700 ] || chown "$user" "$top"
  done
  USER=$user exec setpriv --reuid "$user" --regid "$(id -g "$user")" --init-groups "$@"
}

# seed DIR SIGN FUNCTION has the function make a new database, unless DIR has the file SIGN. It is made in a
# subdirectory and moved up when complete: a crash leaves no half of one, and nothing but that subdirectory is removed.
seed() {
  local new=$1/.supd-new made=$1/.supd-made file to
  if [ ! -e "$made" ]; then
    [ ! -e "$1/$2" ] || return 0
    rm -rf "$new"
    mkdir -m 0700 "$new"
    "$3" "$new"
    sync -f "$new"
    mv "$new" "$made"
  fi
  for file in "$made"/* "$made"/.[!.]*; do
    to=$1/${file##*/}
    if [ -L "$to" ] || [ ! -e "$to" ]; then mv -T "$file" "$to"; fi
  done
  sync -f "$1"
  rm -r "$made"
}

# init_files CLIENT... runs the scripts of /docker-entrypoint-initdb.d, and feeds its SQL to the client.
init_files() {
  local file
  for file in /docker-entrypoint-initdb.d/*; do
    say "init file $file"
    case $file in
    *.sh) if [ -x "$file" ]; then "$file"; else (shopt -u nullglob; . "$file"); fi ;;
    *.sql) "$@" <"$file" ;;
    *.sql.gz) gzip -dc "$file" | "$@" ;;
    *.sql.xz) xz -dc "$file" | "$@" ;;
    *.sql.zst) zstd -dc "$file" | "$@" ;;
    *) say "$file is neither a script nor SQL: passed over" ;;
    esac
  done
}

# enter SERVERS ARG... sets args as an image's entry point does: options go to the first of the servers (a|b), and
# any other command is run at once.
enter() {
  # Container runtimes allow far more open files than the usual soft limit of 1024.
  [ "$(ulimit -Sn)" -ge 65536 ] || ulimit -Sn 65536 2>/dev/null || ulimit -Sn hard
  args=("${@:2}")
  [[ $# -gt 1 && $2 != -* ]] || args=("${1%%|*}" "${args[@]}")
  if ! has "$1" "${args[0]##*/}"; then
    echo none >"$run/server"
    exec "${args[@]}"
  fi
  args[0]=${args[0]##*/}
  echo $$ >"$run/server"
}

# started [PORT...] succeeds once the server listens on a TCP port other than these, whichever its configuration names.
started() {
  local pid
  read -r pid <"$run/server"
  [ "$pid" != none ] || return 0
  { ls -l "/proc/$pid/fd" || true; cat /proc/"$pid"/net/tcp* </dev/null; } | awk -v other="$(printf ':%04X$|' "$@")^$" '
    { own[$NF] }
    $4 == "0A" && $2 !~ other && ("socket:[" $10 "]") in own { found = 1 }
    END { exit !found }' || die "the server does not listen yet"
}
