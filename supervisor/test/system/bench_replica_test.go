package system

import (
	"fmt"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
)

const (
	// copyByHand starts a replica of the server at $1, and removeCopy removes that replica. Its host lacks the set's locale.
	copyByHand = `install -d -o postgres -m 0700 /var/lib/copy && cd / &&
		PGPASSWORD=bench runuser -u postgres -- pg_basebackup -h "$1" -U postgres -D /var/lib/copy -R --checkpoint=fast --no-manifest &&
		sed -i /^lc_/d /var/lib/copy/postgresql.conf &&
		runuser -u postgres -- /usr/lib/postgresql/*/bin/pg_ctl -D /var/lib/copy -l /var/lib/copy/log -o '-k /tmp' --timeout 600 start`
	removeCopy = `runuser -u postgres -- /usr/lib/postgresql/*/bin/pg_ctl -D /var/lib/copy -m immediate stop && rm -r /var/lib/copy`

	// awaitReplica returns when a replica lacks less than 1 MiB of the WAL.
	awaitReplica = `SET statement_timeout = '20min'; DO 'BEGIN
		WHILE NOT EXISTS (SELECT FROM pg_stat_replication WHERE pg_current_wal_lsn() - replay_lsn < 2^20) LOOP
			PERFORM pg_sleep(0.05), pg_stat_clear_snapshot();
		END LOOP; END'`
)

// BenchmarkReplica adds a replica to a PostgreSQL set under writes, and compares that with pg_basebackup from the same primary.
func BenchmarkReplica(b *testing.B) {
	f := newPatroniBench(b)
	f.createPostgres("", "")
	f.initializePgbench(f.supd())
	f.must(1, "supctl scale pg --replicas 1 --wait && supctl volume release data-pg-1 data-pg-2 --now --confirm data-pg-1,data-pg-2")
	f.must(1, `supctl exec pg-0 -- sh -c 'echo host replication postgres all scram-sha-256 >>$PGDATA/pg_hba.conf'`)
	primary := f.primaryEndpoint(f.supd())
	f.sqlOn(primary, "SELECT pg_reload_conf(); CREATE TABLE pages (filler char(500)) WITH (fillfactor = 10, autovacuum_enabled = off)")
	f.must(outsideHost, "systemd-run -q -u writes -E PGPASSWORD=bench pgbench -h "+primary.host+" -U postgres --client 2 --rate 200 --time 36000 postgres")

	measure := func(on int, create, remove string) float64 {
		f.sqlOn(primary, "CHECKPOINT")
		f.must(1, "sync")
		began := time.Now()
		f.must(on, create)
		f.sqlOn(primary, awaitReplica)
		took := time.Since(began).Seconds()

		f.must(outsideHost, "systemctl is-active writes")
		f.must(on, remove)
		return took
	}

	var smallest []float64
	for _, gib := range []int{1, 10} {
		f.sqlOn(primary, fmt.Sprintf("INSERT INTO pages SELECT '' FROM generate_series(1, (%d - pg_database_size('postgres')) / 8192)", gib<<30))
		var ours, theirs, each []float64
		for round := range 3 {
			theirs = append(theirs, measure(outsideHost, "set -- "+primary.host+"; "+copyByHand, removeCopy))
			ours = append(ours, measure(1, "supctl scale pg --replicas 2",
				"supctl scale pg --replicas 2 --wait && supctl scale pg --replicas 1 --wait && supctl volume release data-pg-1 --now --confirm data-pg-1"))
			each = append(each, ours[round]/float64(gib))
			b.Logf("%d GiB: supd %.1f s, pg_basebackup %.1f s", gib, ours[round], theirs[round])
		}

		benchtest.CompareIn(b, "replica", fmt.Sprintf("A new replica of %d GiB", gib), "s", ours, benchtest.Series{Name: "pg_basebackup", Values: theirs})
		if smallest != nil {
			benchtest.CompareIn(b, "replica", "The same for each GiB", "s", each, benchtest.Series{Name: "1 GiB", Values: smallest})
		}
		smallest = each
	}
}
