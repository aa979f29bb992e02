#!/bin/sh
# bench.sh NAME... runs benchmarks, prints their tables, and updates those that configs/docs/reference/benchmarks.md has.
# The function benchmark lists the names. The default is peers. SUPD_BENCH_ROUNDS overrides the number of rounds.
#
# It requires root, an idle host, and the Debian packages etcd-server, runit, s6, postgresql, prometheus and debootstrap.
# Missing peers are skipped. In addition, restore requires pgbackrest, replay also SeaweedFS, clients requires Node.js 26,
# redis-failover requires 16 GiB of memory, and images requires docker-registry, skopeo, umoci, runc and busybox-static.
set -eu
cd "$(dirname "$0")/../../.."
page=configs/docs/reference/benchmarks.md
tables=$(mktemp -d)
trap 'rm -rf "$tables"' EXIT
# Without a journal, ext4 is slow to create files where others were just deleted, so each round uses a new area of the disk.
chmod 755 "$tables"
chattr +T "$tables" 2>/dev/null || true
export TMPDIR="$tables" SUPD_BENCH_TABLES="$tables" SUPD_BENCH_MEMBERS="${SUPD_BENCH_MEMBERS:-300,1000,3000}"

die() { echo "bench.sh: $*" >&2; exit 1; }
version() { dpkg-query -W -f '${source:Upstream-Version}' "$1" 2>/dev/null || printf '(unknown version)'; }

release=$(sed -n 's/^const release = "\(.*\)"$/\1/p' supervisor/sys/build/build.go)
processor=$(sed -n '/^model name/ { s/.*: //p; q; }' /proc/cpuinfo)
file_system=$(findmnt -no FSTYPE -T "$tables" | tail -n 1)
host="Version: $release. Host: $(nproc) cores of $processor, Linux $(uname -r | cut -d. -f1,2), $file_system, $(go env GOVERSION)."
own_debian=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)

# measure PATTERN [ROUNDS [COLUMNS]] runs Go benchmarks, which append their rows to the file $tables/NAME.
# Other compiler flags keep the benchmarks from reusing the packages that quick-compile.sh has left in Go's cache.
measure() {
  rounds=${2:+${SUPD_BENCH_ROUNDS:-$2}}
  columns=${3:-Measurement | supd | Ratio to other systems}
  SUPD_BENCH_ROUNDS=$rounds go test -gcflags=supd/...=-dwarf=true -vet=off -v -timeout 3h -run '^$' -bench "^Benchmark($1)\$" -benchtime 1x ./supervisor/test/system
}

benchmark() {
  # The outside host of these two gets packages from this machine.
  case $1 in clients | forwarding) export LAB_RELEASE="$own_debian" ;; esac

  case $1 in
    failover) measure Failover 3 'Event | System | Median gap in writes, s | Longest gap, s' ;;
    switchover) measure Switchover 5 'Client | Path | Settings | Gap in writes, s' ;;
    rate) measure Rate 25 'Measurement | supd | Patroni | Ratio' ;;
    restore) measure Restore ;;
    mariadb-gaps) measure 'MariaDBGaps|MariaDBBusySwitchover' 3 'Event | Gap with MariaDB, s | Gap with PostgreSQL, s | Ratio' ;;
    mariadb-rate) measure MariaDBRate 25 'Measurement | supd | systemd | Ratio' ;;
    redis-failover) measure 'RedisFailover|RedisSwitchover' 3 'Median (and greatest value) | supd | Sentinel' ;;
    redis-rate) measure RedisRate 25 'Measurement | supd | systemd | Ratio' ;;
    checks) measure 'Checks|ChecksOfOthers' ;;
    typical) measure Typical ;;
    forwarding) measure Forwarding 5 'Measurement | Through the service | Ratio to other paths' ;;
    move) measure Move ;;
    unit) measure UnitImport ;;
    peers)
      host="$host Compared with: etcd $(version etcd-server), runit $(version runit), s6 $(version s6), systemd from Debian 12."
      measure 'Thousand|Crash'
      measure 'Writes|LeaderEnds|NodeLost|Idle' ;;

    # The manual has no table for the rest.
    boot) measure Boot 5 ;;
    clients) measure Clients 10 'Client | Path | Settings | From the promotion to a commit, s | Gap in writes, s' ;;
    growth) measure Growth '' "Operation | Seconds with $SUPD_BENCH_MEMBERS members | Growth | Memory in MiB (daemon, keeper)" ;;
    images) measure Images ;;
    pool) measure PoolGrowth ;;
    primary) measure Primary 3 ;;
    replay) measure Replay ;;
    replica) measure Replica ;;
    soak) measure Soak '' 'Sum over the three nodes | First quarter | Second | Third | Fourth' ;;
    steady) measure SteadyPrimary; exit ;; # it only passes or fails
    *) die "there is no benchmark named $1. The names are in $0." ;;
  esac
}

print_table() {
  printf '\n%s\n\n| %s |\n' "$host${rounds:+ Rounds: $rounds.}" "$columns"
  echo "| $columns |" | sed 's/[^|][^|]*/---/g'
  cat "$tables/$1"
  echo
}

# update_page NAME replaces a table with standard input.
update_page() {
  awk -v marker="<!-- make bench: $1 -->" '
    /^<!-- end -->/ { old = 0 }
    !old
    $0 == marker { old = 1; while ((getline row <"/dev/stdin") > 0) print row }
  ' $page >"$tables/page"
  cp "$tables/page" $page
}

[ $# -gt 0 ] || set -- peers
for name; do
  (
    benchmark "$name"
    [ -s "$tables/$name" ] || die "the benchmark $name has no result, so its table is unchanged. The output above says why it was skipped."
    print_table "$name"
    print_table "$name" | update_page "$name"
  )
done
