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

	var ours, theirs, first, last []float64
	before, began := f.secondsByProgram(), time.Now()
	for range benchRounds(b) {
		rates := xslices.Map([]endpoint{supd, patroni, patroni, supd}, func(at endpoint) float64 { return f.runOnce(pgbenchBurst, at) })
		b.Logf("supd, Patroni, Patroni and supd: %.0f", rates)
		ours, theirs = append(ours, (rates[0]+rates[3])/2), append(theirs, (rates[1]+rates[2])/2)
		first, last = append(first, rates[0]), append(last, rates[3])
	}

	used, capacity := f.secondsByProgram(), time.Since(began).Seconds()*float64(runtime.NumCPU())
	for _, program := range slices.Sorted(maps.Keys(used)) {
		used[program] -= before[program]
		b.Logf("%s: %.2f s", program, used[program])
	}
	ourShare := (used["supd"] + used["supd-keeper"] + used["supd-db"] + used["docker-entrypoi"]) / capacity
	theirShare := (used["peer/patroni"] + used["peer/etcd"]) / capacity
	charged := xslices.Map(ours, func(rate float64) float64 { return rate * (1 - ourShare) / (1 - theirShare) })

	row := func(what string, ours, theirs float64, ratio string) {
		benchtest.Row(b, "rate", what, benchtest.Short(ours), benchtest.Short(theirs), ratio)
	}
	row("Transactions per second", benchtest.Median(ours), benchtest.Median(theirs), benchtest.Interval(ours, theirs))
	row("CPU time of PostgreSQL for one transaction, µs", microsEach(used["postgres"], ours), microsEach(used["peer/postgres"], theirs), "")
	row("Share of the cores that the other processes use, %", 100*ourShare, 100*theirShare, "")
	benchtest.Row(b, "rate", "Rate after subtracting that share", "", "", benchtest.Interval(charged, theirs))
	benchtest.Row(b, "rate", "Control: supd's first and last run of each round", "", "", benchtest.Interval(first, last))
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
