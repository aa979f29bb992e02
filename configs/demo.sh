#!/bin/sh
# demo.sh demonstrates supd on a single host. It starts a cluster of three daemons and a set of three members, and shows
# what happens to the members' data when things go wrong.
#
#   sh configs/demo.sh [--keep] [--dir DIR]     (or run make demo, which builds the binaries first)
#
# --keep leaves the cluster running. The demo requires only a shell and the binaries in bin/. It does not require
# root. It shows a move only if rsync is installed.
set -eu

here=$(cd "$(dirname "$0")/.." && pwd)
bin=${SUPD_BIN:-$here/bin}
PATH=$bin:$PATH
keep=
dir=
while [ $# -gt 0 ]; do
  case $1 in
    --keep) keep=yes ;;
    --dir) shift; dir=$1 ;;
    *) echo "usage: demo.sh [--keep] [--dir DIR]" >&2; exit 2 ;;
  esac
  shift
done

made=
if [ -z "$dir" ]; then
  dir=$(mktemp -d "${TMPDIR:-/tmp}/supd-demo.XXXXXX")
  made=yes
fi
mkdir -p "$dir"
log=$dir/dev.log
dev=

if [ -t 1 ] && [ -z "${NO_COLOR:-}" ]; then b=$(printf '\033[1m'); d=$(printf '\033[2m'); o=$(printf '\033[0m'); else b='' d='' o=''; fi
say() { printf '\n%s%s%s\n' "$b" "$*" "$o"; }

# show prints a command as a user would type it. The demo prints every supd and supctl command that it runs.
show() {
  line=
  for word in "$@"; do
    case $word in
      '' | *[!A-Za-z0-9_@%+=:,./-]*) word="'$(printf %s "$word" | sed "s/'/'\\\\''/g")'" ;;
    esac
    line="$line $word"
  done
  printf '%s$%s%s%s\n' "$d" "$line" "${background:-}" "$o"
}
run() { show "$@"; "$@"; }

# value shows a command and its output, and also writes that output to standard output.
exec 3>&1
value() {
  show "$@" >&3
  output=$("$@")
  printf '%s\n' "$output" >&3
  printf %s "$output"
}
field() { value supctl get "$1" "$2" -o "jsonpath={$3}"; }

# spawn runs a command in the background and sends its output to the log. With --keep, the command outlives the
# terminal.
spawn() {
  (background=' &' && show "$@")
  if [ -n "$keep" ] && command -v setsid >/dev/null 2>&1; then set -- setsid "$@"; fi
  "$@" >>"$log" 2>&1 </dev/null 3>&- &
}

die() { printf 'demo: %s\n' "$*" >&2; exit 1; }

# refused runs a command that must be refused with exit status 4.
refused() {
  status=0
  run "$@" || status=$?
  [ "$status" = 4 ] || die "expected exit status 4, got $status: $*"
  printf '(exit status 4: the request was refused and nothing was changed)\n'
}

# await retries a read-only command until it succeeds, for up to two minutes.
await() {
  n=0
  until "$@" >/dev/null 2>&1; do
    n=$((n + 1))
    [ "$n" -lt 600 ] || die "timed out waiting for: $*"
    sleep 0.2
  done
}

# shrink scales down to two members, which is accepted only while all members are healthy.
shrink() {
  run supctl wait sts/web --for=healthy --timeout 120s
  run supctl scale web --replicas 2 --wait --timeout 60s
}

end() {
  status=$?
  trap - EXIT INT TERM
  if [ -n "$dev" ] && { [ -z "$keep" ] || [ "$status" != 0 ]; }; then
    say "Shut down the members, then the daemons, then the keepers"
    run kill -TERM "$dev" 2>/dev/null || true
    wait "$dev" 2>/dev/null || true
    [ "$status" = 0 ] || { echo "--- $log"; tail -n 40 "$log"; } >&2
    if [ -n "$made" ] && [ "$status" = 0 ]; then rm -rf "$dir"; fi
  fi
  exit "$status"
}
trap end EXIT
trap 'exit 130' INT TERM

say "Start a cluster of three daemons on this host"
: >"$log"
spawn supd dev --nodes 3 --address-plan loopback --dir "$dir"
dev=$!
n=0
until grep -q '^ready: ' "$log"; do
  kill -0 "$dev" 2>/dev/null || { cat "$log" >&2; die "supd dev exited unexpectedly"; }
  n=$((n + 1)); [ "$n" -lt 300 ] || die "the cluster did not form within 60 seconds"
  sleep 0.2
done
SUPCTL_ADDR=$(sed -n 's/^ready: export SUPCTL_ADDR=//p' "$log" | head -n 1)
run export SUPCTL_ADDR="$SUPCTL_ADDR"
run supctl get nodes

say "Create a set of three members. They start in order: web-0, then web-1, then web-2"
run supctl apply -f "$here/configs/examples/web/web.hcl" --wait --timeout 60s
run supctl get members -o wide

say "Each member has its own directory, where it has recorded its start time"
path() { field volume "$1" .status.path; }
zero=$(path data-web-0) one=$(path data-web-1) two=$(path data-web-2)
run cat "$zero/starts" "$one/starts" "$two/starts"
sort -k 2 "$zero/starts" "$one/starts" "$two/starts" | awk '{print $1}' | tr '\n' ' ' | grep -q '^web-0 web-1 web-2 $' || die "the members did not start in order"

say "Kill a member. Its keeper restarts it immediately with the same name, address and directory"
pid=$(field member web-1 '.status.processes[0].pid')
run kill -9 "$pid"
run supctl wait member/web-1 '--for=jsonpath={.status.processes[0].restarts}=1' --timeout 120s
run supctl wait member/web-1 --for=healthy --timeout 120s
run supctl get members
run cat "$one/starts"

say "Kill the Raft leader. The other two daemons elect a new one, and all members keep running"
pids() { value supctl get members -o 'jsonpath={.items[*].status.processes[0].pid}'; }
before=$(pids)
leader=$(value supctl cluster status -o 'jsonpath={.leader}')
if [ "$leader" = node-1 ]; then survivor=node-2; else survivor=node-1; fi
run export SUPCTL_ADDR="unix://$dir/$survivor/supd.sock"
daemon=$(cat "$dir/$leader/supd.pid")
run kill -9 "$daemon"
await sh -c "! kill -0 $daemon"
run supctl wait "node/$leader" --for=condition=Ready=false --timeout 120s
run supctl get nodes

spawn supd run --config "$dir/$leader/supd.yaml"
run supctl --addr "unix://$dir/$leader/supd.sock" wait "node/$leader" --for=ready --timeout 120s
run supctl wait sts/web --for=healthy --timeout 120s
[ "$(pids)" = "$before" ] || die "a member was restarted"
echo "$leader has rejoined, and the members still have the same process IDs"

say "Make web-1 unhealthy. supd now refuses to scale down, because that would take a second member out of service"
run rm "$one/ready"
run supctl wait member/web-1 --for=condition=Ready=false --timeout 120s
run supctl get members
refused supctl scale web --replicas 2
run supctl explain web-1
run touch "$one/ready"

say "Scale down once web-1 is healthy again. web-2 is removed, but its volume is retained"
run sh -c "echo precious >$two/row"
shrink
run supctl volume list
refused supctl volume release data-web-0

say "Scale up. web-2 returns with the same address and data"
run supctl scale web --replicas 3 --wait --timeout 60s
[ "$(path data-web-2)" = "$two" ] || die "web-2 did not get its previous directory"
run cat "$two/row" "$two/starts"

if command -v rsync >/dev/null 2>&1; then
  say "Move web-1 to another node. It keeps its name, address and data, and its old directory is kept until you release it"
  run sh -c "echo precious >$one/row"
  run supctl wait sts/web --for=healthy --timeout 120s
  run supctl move web-1 --dry-run
  run supctl move web-1 --wait --timeout 120s
  run supctl get members -o wide
  moved=$(path data-web-1)
  [ "$moved" != "$one" ] || die "web-1 still uses its old directory"
  run cat "$moved/row" "$moved/starts"
else
  say "Skipping the move of a member. To see it, install rsync (apt-get install rsync, or dnf install rsync) and run the demo again"
fi

say "To delete a volume, release it explicitly. This works only if no member is using it"
shrink
run supctl volume release data-web-2 --now --confirm data-web-2
run supctl wait vol/data-web-2 --for=delete --timeout 120s
[ ! -e "$two" ] || die "the directory of the released volume still exists"
run supctl volume list

if [ -n "$keep" ]; then
  say "The cluster is still running. To use it, run:"
  echo "  export PATH=$bin:\$PATH SUPCTL_ADDR=$SUPCTL_ADDR"
  echo "  supctl get members      supctl explain web      kill $dev   (stops the cluster and leaves its data in $dir)"
else
  run supctl delete sts web --wait --timeout 60s
  run supctl volume list
fi
say "The demo is complete."
