#!/bin/sh
# bench.sh benchmarks supd against other systems and at three sizes, and writes the results to configs/docs/reference/benchmarks.md.
# It requires root, an idle host, and the Debian packages etcd-server, runit, s6, postgresql, prometheus and debootstrap.
# Missing systems are skipped. The arguments name the tables to update: peers, growth, move, unit, restore, replay, images, failover, primary,
# redis-failover, redis-rate, mariadb-gaps, mariadb-rate,
# pool, rate, replica, switchover, typical, checks, steady, boot, clients, forwarding or soak. The default is peers, growth and pool. The table clients also requires npm, restore requires pgbackrest, and replay also SeaweedFS.
# The table images requires docker-registry, skopeo, umoci, runc and busybox-static.
set -eu
cd "$(dirname "$0")/../../.."
page=configs/docs/reference/benchmarks.md
tables=$(mktemp -d)
trap 'rm -rf "$tables"' EXIT
# Without a journal, ext4 is slow to create files where others were just deleted, so each round uses a new area of the disk.
chmod 755 "$tables"
chattr +T "$tables" 2>/dev/null || true
export TMPDIR="$tables" SUPD_BENCH_TABLES="$tables" SUPD_BENCH_MEMBERS="${SUPD_BENCH_MEMBERS:-1000,3000,10000}"

version() { dpkg-query -W -f '${source:Upstream-Version}' "$1" 2>/dev/null || printf '(unknown version)'; }

release=$(sed -n 's/^const release = "\(.*\)"$/\1/p' supervisor/sys/build/build.go)
host="Version: $release. Host: $(nproc) cores of $(sed -n '/^model name/ { s/.*: //p; q; }' /proc/cpuinfo), Linux $(uname -r | cut -d. -f1,2), $(findmnt -no FSTYPE -T "$tables" | tail -n 1), $(go env GOVERSION)."
cat >"$tables/move" <<EOF
$host

| Measurement | supd | Ratio to other systems |
|---|---|---|
EOF
cp "$tables/move" "$tables/unit"
cp "$tables/move" "$tables/restore"
cp "$tables/move" "$tables/replay"
cp "$tables/move" "$tables/replica"
cp "$tables/move" "$tables/pool"
cp "$tables/move" "$tables/images"
cp "$tables/move" "$tables/checks"
cp "$tables/move" "$tables/typical"
cat >"$tables/primary" <<EOF
$host Rounds: ${SUPD_BENCH_ROUNDS:-10}.

| Measurement | supd | Ratio to other systems |
|---|---|---|
EOF
cp "$tables/primary" "$tables/boot"
cat >"$tables/rate" <<EOF
$host Rounds: ${SUPD_BENCH_ROUNDS:-10}.

| Measurement | supd | Patroni | Ratio |
|---|---|---|---|
EOF
sed s/Patroni/systemd/ "$tables/rate" >"$tables/redis-rate"
cp "$tables/redis-rate" "$tables/mariadb-rate"
cat >"$tables/redis-failover" <<EOF
$host Rounds: ${SUPD_BENCH_ROUNDS:-10}.

| Median (and greatest value) | supd | Sentinel |
|---|---|---|
EOF
cat >"$tables/mariadb-gaps" <<EOF
$host Rounds: ${SUPD_BENCH_ROUNDS:-10}.

| Event | Gap with MariaDB, s | Gap with PostgreSQL, s | Ratio |
|---|---|---|---|
EOF
cat >"$tables/failover" <<EOF
$host Rounds: ${SUPD_BENCH_ROUNDS:-10}.

| Event | System | Median gap in writes, s | Longest gap, s |
|---|---|---|---|
EOF
cat >"$tables/clients" <<EOF
$host Rounds: ${SUPD_BENCH_ROUNDS:-10}.

| Client | Path | Settings | From the promotion to a commit, s | Gap in writes, s |
|---|---|---|---|---|
EOF
cat >"$tables/switchover" <<EOF
$host Rounds: ${SUPD_BENCH_ROUNDS:-10}.

| Client | Path | Settings | Gap in writes, s |
|---|---|---|---|
EOF
cat >"$tables/forwarding" <<EOF
$host Rounds: ${SUPD_BENCH_ROUNDS:-10}.

| Measurement | Through the service | Ratio to other paths |
|---|---|---|
EOF
cat >"$tables/soak" <<EOF
$host

| Sum over the three nodes | First quarter | Second | Third | Fourth |
|---|---|---|---|---|
EOF
cat >"$tables/peers" <<EOF
$host
Compared with: etcd $(version etcd-server), runit $(version runit), s6 $(version s6), systemd from Debian 12.

| Measurement | supd | Ratio to other systems |
|---|---|---|
EOF
cat >"$tables/growth" <<EOF
$host

| Operation | Seconds with $(echo "$SUPD_BENCH_MEMBERS" | sed 's/,/, /g') members | Growth | Memory in MiB (daemon, keeper) |
|---|---|---|---|
EOF

# Other compiler flags keep the benchmarks from reusing the packages that quick-compile.sh has left in Go's cache.
measure() { go test -gcflags=supd/...=-dwarf=true -vet=off -v -timeout 3h -run '^$' -bench "^Benchmark($2)\$" -benchtime "${3:-1x}" "$1"; }
chosen=" ${*:-peers growth pool} "
selected() { case $chosen in *" $1 "*) ;; *) return 1 ;; esac; }
if selected peers; then
  measure ./supervisor/test/system 'Thousand|Crash'
  measure ./supervisor/test/system 'Ordered|Roll|Writes|LeaderEnds|NodeLost|Idle|Probe|Fifty'
  measure ./netid/dns Server
  measure ./supervisor/core/plan Make 1s
fi
if selected move; then measure ./supervisor/test/system Move; fi
if selected unit; then measure ./supervisor/test/system UnitImport; fi
if selected restore; then measure ./supervisor/test/system Restore; fi
if selected replay; then measure ./supervisor/test/system Replay; fi
if selected images; then measure ./supervisor/test/system Images; fi
if selected failover; then measure ./supervisor/test/system Failover; fi
if selected primary; then measure ./supervisor/test/system Primary; fi
if selected rate; then measure ./supervisor/test/system Rate; fi
if selected redis-failover; then measure ./supervisor/test/system 'RedisFailover|RedisSwitchover'; fi
if selected redis-rate; then measure ./supervisor/test/system RedisRate; fi
if selected mariadb-gaps; then measure ./supervisor/test/system MariaDBGaps; fi
if selected mariadb-rate; then measure ./supervisor/test/system MariaDBRate; fi
if selected replica; then measure ./supervisor/test/system Replica; fi
if selected switchover; then measure ./supervisor/test/system Switchover; fi
if selected typical; then measure ./supervisor/test/system Typical; fi
if selected checks; then measure ./supervisor/test/system 'Checks|ChecksOfOthers'; fi
if selected steady; then measure ./supervisor/test/system SteadyPrimary; fi
if selected boot; then measure ./supervisor/test/system Boot; fi
if selected clients; then measure ./supervisor/test/system Clients; fi
if selected forwarding; then measure ./supervisor/test/system Forwarding; fi
if selected growth; then measure ./supervisor/test/system Growth; fi
if selected pool; then measure ./supervisor/test/system PoolGrowth; fi
if selected soak; then measure ./supervisor/test/system Soak; fi

awk -v chosen="$chosen" -v tables="$tables" '
  /^<!-- end -->/ { old = 0 }
  !old
  /^<!-- make bench: / && index(chosen, " " $4 " ") { old = 1; print ""; while ((getline row <(tables "/" $4)) > 0) print row; print "" }
' $page >"$tables/page"
cp "$tables/page" $page
echo "updated $page"
