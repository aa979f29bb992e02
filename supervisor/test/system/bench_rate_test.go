package system

import (
	"fmt"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/benchtest"
)

// burstSeconds is short, because the speed of a shared machine can change by a third between two runs of ten seconds.
const burstSeconds = 2

var pgbenchBurst = throughputLoad{
	name:    "pgbench",
	command: "PGPASSWORD=bench pgbench -h %s -p %d -U postgres --no-vacuum --client 8 --time " + fmt.Sprint(burstSeconds) + " postgres",
	rate:    regexp.MustCompile(`tps = ([0-9.]+)`),
}

const (
	// fillWAL writes more segments than either system keeps. Until then, a server creates each segment instead of reusing one.
	fillWAL = `SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal() FROM generate_series(1, 90); CHECKPOINT`
	// ownSettings lists the settings that a system has changed, without paths.
	ownSettings = `SELECT name || '=' || setting FROM pg_settings WHERE source <> 'default' AND setting <> boot_val AND setting !~ '/'`
)

// BenchmarkRate compares the write rate of a PostgreSQL set with that of the same replication under Patroni. Both run on the same
// hosts, and pgbench alternates between them. The benchmark also logs the settings that differ, and each program's CPU time.
func BenchmarkRate(b *testing.B) {
	f := newPatroniBench(b)
	supd, patroni := f.startSideBySide()

	runs := f.alternateRuns(supd, patroni, func(at endpoint) float64 { return f.runOnce(pgbenchBurst, at) })
	ours, theirs, used := runs.ours, runs.theirs, runs.used

	row := func(what string, ours, theirs float64, ratio string) {
		benchtest.Row(b, "rate", what, benchtest.Short(ours), benchtest.Short(theirs), ratio)
	}
	row("Transactions per second", benchtest.Median(ours), benchtest.Median(theirs), benchtest.Interval(ours, theirs))
	row("CPU time of PostgreSQL for one transaction, µs", microsEach(used["postgres"], ours), microsEach(used["peer/postgres"], theirs), "")
	runs.reportShares(b, "rate", "peer/patroni", "peer/etcd")
}

// alternatingRuns has each system's mean rate in each round, and supd's first and last rate as a control.
type alternatingRuns struct {
	ours, theirs, first, last []float64
	// used has each program's seconds of CPU time, out of capacity.
	used     map[string]float64
	capacity float64
}

// alternateRuns measures supd, its peer twice, and supd again in each round.
func (f *failoverBench) alternateRuns(supd, peer endpoint, measure func(endpoint) float64) (r alternatingRuns) {
	before, began := f.secondsByProgram(), time.Now()
	for range benchRounds(f.b) {
		rates := xslices.Map([]endpoint{supd, peer, peer, supd}, measure)
		f.b.Logf("supd, its peer twice, and supd: %.0f", rates)
		r.ours, r.theirs = append(r.ours, (rates[0]+rates[3])/2), append(r.theirs, (rates[1]+rates[2])/2)
		r.first, r.last = append(r.first, rates[0]), append(r.last, rates[3])
	}

	r.used, r.capacity = f.secondsByProgram(), time.Since(began).Seconds()*float64(runtime.NumCPU())
	for _, program := range slices.Sorted(maps.Keys(r.used)) {
		r.used[program] -= before[program]
		f.b.Logf("%s: %.2f s", program, r.used[program])
	}
	return r
}

// reportShares adds the rows that charge each system with its own supervisor, and the control.
func (r alternatingRuns) reportShares(b *testing.B, table string, peerPrograms ...string) {
	share := func(programs ...string) (sum float64) {
		for _, program := range programs {
			sum += r.used[program] / r.capacity
		}
		return sum
	}
	ourShare, theirShare := share("supd", "supd-keeper", "supd-db", "docker-entrypoi"), share(peerPrograms...)
	charged := xslices.Map(r.ours, func(rate float64) float64 { return rate * (1 - ourShare) / (1 - theirShare) })

	benchtest.Row(b, table, "Share of the cores that the other processes use, %", benchtest.Short(100*ourShare), benchtest.Short(100*theirShare), "")
	benchtest.Row(b, table, "Rate after subtracting that share", "", "", benchtest.Interval(charged, r.theirs))
	benchtest.Row(b, table, "Control: supd's first and last run of each round", "", "", benchtest.Interval(r.first, r.last))
}

// microsEach divides CPU time by the transactions of all rounds.
func microsEach(seconds float64, rates []float64) float64 {
	var transactions float64
	for _, rate := range rates {
		transactions += 2 * burstSeconds * rate
	}
	return 1e6 * seconds / transactions
}

// startSideBySide returns the two primaries, which have pgbench's tables.
func (f *failoverBench) startSideBySide() (ours, theirs endpoint) {
	supd, patroni := f.supd(), f.patroni()
	patroni.port = 5433
	for host := 1; host <= 3; host++ {
		f.must(host, fmt.Sprintf("PGPORT=%d sh /root/hosts/shared/patroni.sh %d quorum 'shared_buffers: 512MB'", patroni.port, host))
	}
	f.createPostgres("", `args = ["--shared_buffers=512MB"]`)

	users := map[string][]string{}
	for _, s := range []failoverSystem{supd, patroni} {
		f.initializePgbench(s)
		f.sql(s, fillWAL)
		for setting := range strings.SplitSeq(f.sql(s, ownSettings), "\n") {
			users[setting] = append(users[setting], s.name)
		}
	}
	for _, setting := range slices.Sorted(maps.Keys(users)) {
		if len(users[setting]) == 1 {
			f.b.Logf("only %s: %s", users[setting][0], setting)
		}
	}
	return f.primaryEndpoint(supd), f.primaryEndpoint(patroni)
}

// programSeconds prints the name and the CPU time of each process, including its children that have exited.
const programSeconds = `for process in /proc/[0-9]*; do
	owner=$(sed -n 's|^0:.*/bench-.*|peer/|p' $process/cgroup)
	awk -v owner="$owner" '{ name = $2; gsub(/[()]/, "", name); sub(/.*\) /, ""); print owner name, ($12 + $13 + $14 + $15) / 100 }' $process/stat
done 2>/dev/null || true # a process may exit meanwhile`

// secondsByProgram adds up programSeconds for the three hosts.
func (f *failoverBench) secondsByProgram() map[string]float64 {
	seconds := map[string]float64{}
	for host := 1; host <= 3; host++ {
		out, err := f.sh(host, programSeconds)
		if err != nil {
			f.b.Fatal(err)
		}

		for line := range strings.Lines(string(out)) {
			var program string
			var used float64
			if _, err := fmt.Sscan(line, &program, &used); err != nil {
				f.b.Fatal(err)
			}
			seconds[program] += used
		}
	}
	return seconds
}
