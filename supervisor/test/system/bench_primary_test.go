package system

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/waittest"
)

// largeBuffers lets a server keep 1 GiB of dirty buffers.
var largeBuffers = []string{"shared_buffers=1280MB", "bgwriter_lru_maxpages=0", "max_wal_size=8GB", "checkpoint_timeout=1h"}

const (
	// createPages creates a table of 1 GiB with one row on each page, and dirtyPages changes all of them.
	createPages = `CREATE EXTENSION pg_buffercache;
		CREATE TABLE pages (id int, n int, filler char(500)) WITH (fillfactor = 10);
		INSERT INTO pages SELECT id, 0, '' FROM generate_series(1, 131072) id; CREATE INDEX ON pages (id)`
	dirtyPages = `SET enable_seqscan = off; SET enable_bitmapscan = off; UPDATE pages SET n = n + 1 WHERE id > 0;
		SELECT buffers_dirty FROM pg_buffercache_summary()`
)

var pgbenchLoad = throughputLoad{
	name:    "pgbench",
	command: "PGPASSWORD=bench pgbench -h %s -p %d -U postgres --no-vacuum --client 8 --time 10 postgres",
	rate:    regexp.MustCompile(`tps = ([0-9.]+)`),
}

// BenchmarkPrimary compares the write rate of a PostgreSQL set with that of the same replication under Patroni, and the gap
// in a switchover, both idle and with 1 GiB of dirty buffers. The two systems take turns on the same hosts.
func BenchmarkPrimary(b *testing.B) {
	f := newPatroniBench(b)
	f.createPostgres("", `args = ["--`+strings.Join(largeBuffers, `", "--`)+`"]`)
	supd, patroni := f.supd(), f.patroni()
	f.loadPages(supd)
	f.startPatroni(strings.ReplaceAll(strings.Join(largeBuffers, ", "), "=", ": "))
	f.loadPages(patroni)

	rates, gaps, idleGaps := map[string][]float64{}, map[string][]float64{}, map[string][]float64{}
	measure := func(s failoverSystem) {
		f.sql(s, "CHECKPOINT")
		idleGaps[s.name] = append(idleGaps[s.name], f.switchoverAfter(s, func(failoverSystem) {}))
		primary := endpoint{addressOfHost(f.await(s)), 5432}
		f.runOnce(pgbenchLoad, primary) // fills the buffers of a system that has just started
		rates[s.name] = append(rates[s.name], f.runOnce(pgbenchLoad, primary), f.runOnce(pgbenchLoad, primary))
		gaps[s.name] = append(gaps[s.name], f.switchoverAfter(s, f.dirtyBuffers))
		f.await(s)
	}
	// Each round begins with the system that ended the previous one, so that a drift in the machine's speed favors neither.
	for round := range benchRounds(b) {
		if round%2 == 0 {
			measure(patroni)
			f.onAllHosts("systemctl stop bench-patroni", "systemctl stop bench-etcd", "systemctl start supd")
			waittest.Until(b, "the set starts", func() error { _, err := f.sh(1, "supctl start pg"); return err })
			measure(supd)
		} else {
			measure(supd)
			f.must(1, "supctl stop pg --wait")
			f.onAllHosts("systemctl stop supd", "systemctl start bench-etcd bench-patroni")
			measure(patroni)
		}
	}

	b.Logf("rates %v, gaps %v, idle gaps %v", rates, gaps, idleGaps)
	beside := func(values map[string][]float64) benchtest.Series {
		return benchtest.Series{Name: "Patroni", Values: values[patroni.name]}
	}
	benchtest.CompareIn(b, "primary", "pgbench with 8 clients", "transactions per second", rates[supd.name], beside(rates))
	benchtest.CompareIn(b, "primary", "Gap in an idle switchover", "s", idleGaps[supd.name], beside(idleGaps))
	benchtest.CompareIn(b, "primary", "Gap in a switchover with 1 GiB of dirty buffers", "s", gaps[supd.name], beside(gaps))
}

// onAllHosts runs each command on the three hosts before the next one.
func (f *failoverBench) onAllHosts(commands ...string) {
	for _, command := range commands {
		for host := 1; host <= 3; host++ {
			f.must(host, command)
		}
	}
}

// sql runs statements on the primary, and returns their output.
func (f *failoverBench) sql(s failoverSystem, statements string) string {
	f.b.Helper()
	out, err := f.sh(outsideHost, fmt.Sprintf(`PGPASSWORD=bench psql -XAtq -h %s -U postgres -c "%s"`, addressOfHost(f.await(s)), statements))
	if err != nil {
		f.b.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func (f *failoverBench) loadPages(s failoverSystem) {
	f.sql(s, createPages)
	f.initializePgbench(s)
}

func (f *failoverBench) initializePgbench(s failoverSystem) {
	f.must(outsideHost, "PGPASSWORD=bench pgbench -h "+addressOfHost(f.await(s))+" -U postgres --initialize --scale 10 --quiet postgres")
}

// switchoverAfter returns the gap of a switchover that follows some work.
func (f *failoverBench) switchoverAfter(s failoverSystem, work func(failoverSystem)) float64 {
	f.sql(s, "TRUNCATE numbers")
	w := startDatabaseWriter(&database{lab: f.lab, name: "shared/gaps"}, outsideHost)
	defer w.stop()

	work(s)
	pause(f.b.Context(), s.settle)
	return f.gap(w, s, switchedOver)
}

// dirtyBuffers changes 1 GiB of the primary's buffers, and waits until its replicas have caught up.
func (f *failoverBench) dirtyBuffers(s failoverSystem) {
	if dirty, err := strconv.Atoi(f.sql(s, dirtyPages)); err != nil || dirty < 1<<30/8192 {
		f.b.Fatalf("%s has %d dirty buffers (error %v), want 1 GiB", s.name, dirty, err)
	}
	end := f.sql(s, "SELECT pg_current_wal_lsn()")
	waittest.Until(f.b, "both replicas have applied the change", func() error {
		if count := f.sql(s, "SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= '"+end+"'"); count != "2" {
			return fmt.Errorf("%s have", count)
		}
		return nil
	})
}

// BenchmarkSteadyPrimary runs pgbench against a set with the shortest failover wait, for SUPD_BENCH_FOR (30m). It fails if the
// primary is replaced.
func BenchmarkSteadyPrimary(b *testing.B) {
	span, err := time.ParseDuration(cmp.Or(os.Getenv("SUPD_BENCH_FOR"), "30m"))
	if err != nil {
		b.Fatal(err)
	}
	f := newPatroniBench(b)
	f.createPostgres(`after = "3s"`, "")
	f.initializePgbench(f.supd())

	term := f.get("sts pg", ".status.replication.term")[0]
	f.must(outsideHost, fmt.Sprintf("PGPASSWORD=bench pgbench -h %s -U postgres --client 8 --time %.0f postgres", addressOfHost(f.await(f.supd())), span.Seconds()))
	if now := f.get("sts pg", ".status.replication.term")[0]; now != term {
		b.Fatalf("the term has changed from %s to %s, want no failover", term, now)
	}
}
