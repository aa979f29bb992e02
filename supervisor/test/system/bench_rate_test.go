package system

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/benchtest"
)

// pgbenchFor runs pgbench's default transactions for some seconds.
func pgbenchFor(seconds int) throughputLoad {
	return throughputLoad{
		name:    "pgbench",
		command: "PGPASSWORD=bench pgbench -h %s -p %d -U postgres --no-vacuum --client 8 --time " + fmt.Sprint(seconds) + " postgres",
		rate:    regexp.MustCompile(`tps = ([0-9.]+)`),
	}
}

const (
	// fillWAL writes more segments than either system keeps. Until then, a server creates each segment instead of reusing one.
	fillWAL = `SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal() FROM generate_series(1, 90); CHECKPOINT`
	// ownSettings lists the settings that a system has changed, without paths and addresses.
	ownSettings = `SELECT name || '=' || setting FROM pg_settings WHERE source <> 'default' AND setting <> boot_val AND setting !~ '/'`
)

// BenchmarkRate compares the write rate of a PostgreSQL set with that of the same replication under Patroni. It also logs the
// settings that differ, and the CPU time of each program for one transaction.
func BenchmarkRate(b *testing.B) {
	f := newPatroniBench(b)
	supd, patroni := f.supd(), f.patroni()
	prepare := func(s failoverSystem) (settings []string) {
		f.initializePgbench(s)
		f.sql(s, fillWAL)
		return strings.Split(f.sql(s, ownSettings), "\n")
	}
	f.createPostgres("", `args = ["--shared_buffers=512MB"]`)
	ours := prepare(supd)
	f.startPatroni("shared_buffers: 512MB")
	theirs := prepare(patroni)
	for _, setting := range slices.Concat(ours, theirs) {
		if isOurs := slices.Contains(ours, setting); isOurs != slices.Contains(theirs, setting) {
			b.Logf("%s (supd: %t, Patroni: %t)", setting, isOurs, !isOurs)
		}
	}

	runs := map[string]*rateRuns{supd.name: {}, patroni.name: {}}
	f.takeTurns(benchRounds(b), func(s failoverSystem) { runs[s.name].add(f, s) })
	reportRates(b, runs[supd.name], runs[patroni.name])
}

// rateRuns has a value for each run of pgbench. The CPU times are microseconds for one transaction, on the three hosts together.
type rateRuns struct{ rates, serverCPU, otherCPU []float64 }

func (r *rateRuns) add(f *failoverBench, s failoverSystem) {
	const warmUp, seconds, microsPerTick = 2, 8, 10_000
	host := f.await(s)
	primary := endpoint{addressOfHost(host), 5432}
	f.sqlOn(host, "CREATE EXTENSION IF NOT EXISTS pg_prewarm; SELECT pg_prewarm(oid) FROM pg_class WHERE relname ~ '^pgbench'; CHECKPOINT")
	f.runOnce(pgbenchFor(warmUp), primary)

	before := f.ticksByProgram()
	rate := f.runOnce(pgbenchFor(seconds), primary)
	used, all := f.ticksByProgram(), 0.0
	for program := range used {
		used[program] = (used[program] - before[program]) * microsPerTick / (rate * seconds)
		all += used[program]
	}

	maps.DeleteFunc(used, func(_ string, micros float64) bool { return micros == 0 })
	f.b.Logf("%s: %.0f transactions per second, µs for each: %.11v", s.name, rate, used)
	r.rates = append(r.rates, rate)
	r.serverCPU = append(r.serverCPU, used["postgres"])
	r.otherCPU = append(r.otherCPU, all-used["postgres"])
}

// ticksByProgram returns the CPU time of the three hosts' processes, each with the children that have exited.
func (f *failoverBench) ticksByProgram() map[string]float64 {
	ticks := map[string]float64{}
	for host := 1; host <= 3; host++ {
		out, err := f.sh(host, `cat /proc/[0-9]*/stat 2>/dev/null | awk '{ name = $2; sub(/.*\) /, ""); print name, $12 + $13 + $14 + $15 }'`)
		if err != nil {
			f.b.Fatal(err)
		}

		for line := range strings.Lines(string(out)) {
			var program string
			var used float64
			if _, err := fmt.Sscan(line, &program, &used); err != nil {
				f.b.Fatal(err)
			}
			ticks[strings.Trim(program, "()")] += used
		}
	}
	return ticks
}

func reportRates(b *testing.B, ours, theirs *rateRuns) {
	row := func(what string, ours, theirs []float64) {
		benchtest.Row(b, "rate", what, benchtest.Short(benchtest.Median(ours)), benchtest.Short(benchtest.Median(theirs)), benchtest.Interval(ours, theirs))
	}
	row("Transactions per second", ours.rates, theirs.rates)
	row("CPU time of PostgreSQL for one transaction, µs", ours.serverCPU, theirs.serverCPU)
	row("CPU time of all other processes for one transaction, µs", ours.otherCPU, theirs.otherCPU)

	var before, after []float64
	for round := 2; round < len(ours.rates); round += 2 {
		before, after = append(before, ours.rates[round-1]), append(after, ours.rates[round])
	}
	benchtest.Row(b, "rate", "Control: supd's rate after and before a turn of Patroni", "", "", benchtest.Interval(after, before))
}
