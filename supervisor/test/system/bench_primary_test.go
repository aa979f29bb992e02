package system

import (
	"cmp"
	"fmt"
	"os"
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

// BenchmarkPrimary compares the gap in a switchover with that of the same replication under Patroni, both idle and with 1 GiB of dirty buffers.
func BenchmarkPrimary(b *testing.B) {
	f := newPatroniBench(b, supdDisk, patroniDisk) // real hosts do not keep a database on overlayfs
	f.createPostgres("", `args = ["--`+strings.Join(largeBuffers, `", "--`)+`"]`)
	supd, patroni := f.supd(), f.patroni()
	f.sql(supd, createPages)
	f.startPatroni(strings.ReplaceAll(strings.Join(largeBuffers, ", "), "=", ": "))
	f.sql(patroni, createPages)

	gaps, idleGaps := map[string][]float64{}, map[string][]float64{}
	f.takeTurns(benchRounds(b), func(s failoverSystem) {
		idleGaps[s.name] = append(idleGaps[s.name], f.switchoverAfter(s, func(failoverSystem) {}))
		gaps[s.name] = append(gaps[s.name], f.switchoverAfter(s, f.dirtyBuffers))
		f.await(s)
	})

	compare := func(what string, values map[string][]float64) {
		b.Logf("%s: %v", what, values)
		benchtest.CompareIn(b, "primary", what, "s", values[supd.name], benchtest.Series{Name: "Patroni", Values: values[patroni.name]})
	}
	compare("Gap in an idle switchover", idleGaps)
	compare("Gap in a switchover with 1 GiB of dirty buffers", gaps)
}

// takeTurns measures both systems in each round, after startPatroni. Only one runs at a time. Each round begins with the system that
// ended the previous one, so that a drift in the machine's speed favors neither.
func (f *failoverBench) takeTurns(rounds int, measure func(failoverSystem)) {
	for round := range rounds {
		if round%2 == 0 {
			measure(f.patroni())
			f.onAllHosts("systemctl stop bench-patroni", "systemctl stop bench-etcd", "systemctl start supd")
			waittest.Until(f.b, "the set starts", func() error { _, err := f.sh(1, "supctl start pg"); return err })
			measure(f.supd())
		} else {
			measure(f.supd())
			f.must(1, "supctl stop pg --wait")
			f.onAllHosts("systemctl stop supd", "systemctl start bench-etcd bench-patroni")
			measure(f.patroni())
		}
	}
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
	return f.sqlOn(f.primaryEndpoint(s), statements)
}

func (f *failoverBench) primaryEndpoint(s failoverSystem) endpoint {
	return endpoint{addressOfHost(f.await(s)), cmp.Or(s.port, 5432)}
}

func (f *failoverBench) sqlOn(at endpoint, statements string) string {
	f.b.Helper()
	out, err := f.sh(outsideHost, fmt.Sprintf(`PGPASSWORD=bench psql -XAtq -h %s -p %d -U postgres -c "%s"`, at.host, at.port, statements))
	if err != nil {
		f.b.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func (f *failoverBench) initializePgbench(s failoverSystem) {
	at := f.primaryEndpoint(s)
	f.must(outsideHost, fmt.Sprintf("PGPASSWORD=bench pgbench -h %s -p %d -U postgres --initialize --scale 10 --quiet postgres", at.host, at.port))
}

// switchoverAfter returns the gap of a switchover that follows some work.
func (f *failoverBench) switchoverAfter(s failoverSystem, work func(failoverSystem)) float64 {
	f.sql(s, "TRUNCATE numbers; CHECKPOINT") // ends the checkpoint that follows a promotion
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
