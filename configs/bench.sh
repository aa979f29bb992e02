#!/bin/sh
# bench.sh measures supd beside its peers and at three sizes, and prints the results into configs/docs/reference/size.md.
# It needs root, a quiet machine, and Debian's etcd-server, runit, s6 and debootstrap; a peer that is missing is left out.
# With the argument peers or growth it prints only that table.
set -eu
cd "$(dirname "$0")/.."
page=configs/docs/reference/size.md
tables=$(mktemp -d)
trap 'rm -rf "$tables"' EXIT
# Without a journal ext4 is slow to make files where others were just removed. So each turn gets a fresh part of the disk.
chmod 755 "$tables"
chattr +T "$tables" 2>/dev/null || true
export TMPDIR="$tables" SUPD_BENCH_TABLES="$tables" SUPD_BENCH_MEMBERS="${SUPD_BENCH_MEMBERS:-300,900,3000}"

version() { dpkg-query -W -f '${source:Upstream-Version}' "$1" 2>/dev/null || printf 'of unknown version'; }

cat >"$tables/peers" <<EOF
Machine: $(nproc) cores of $(sed -n '/^model name/ { s/.*: //p; q; }' /proc/cpuinfo), Linux $(uname -r | cut -d. -f1,2), $(findmnt -no FSTYPE -T "$tables" | tail -n 1), $(go env GOVERSION).
Peers: etcd $(version etcd-server), runit $(version runit), s6 $(version s6), systemd of Debian 12.

| what | supd | supd divided by |
|---|---|---|
EOF
cat >"$tables/growth" <<EOF
| step | seconds with $(echo "$SUPD_BENCH_MEMBERS" | sed 's/,/, /g') members | growth | MiB of daemon, keeper |
|---|---|---|---|
EOF

measure() { go test -vet=off -v -timeout 3h -run '^$' -bench "^Benchmark($2)\$" -benchtime "${3:-1x}" "$1"; }
only=${1:-}
if [ "$only" != growth ]; then
  measure ./supervisor/test/system 'Thousand|Crash'
  measure ./supervisor/test/system 'Ordered|Roll|Writes|LeaderEnds|NodeLost|Idle|IdlePool'
  measure ./netid/dns Server
  measure ./supervisor/core/plan Make 1s
fi
[ "$only" = peers ] || measure ./supervisor/test/system Growth

awk -v only="$only" -v tables="$tables" '
  /^<!-- end -->/ { old = 0 }
  !old
  /^<!-- make bench: / && (only == "" || only == $4) { old = 1; print ""; while ((getline row <(tables "/" $4)) > 0) print row; print "" }
' $page >"$tables/page"
cp "$tables/page" $page
echo "printed $page"
