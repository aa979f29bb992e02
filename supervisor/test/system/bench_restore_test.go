package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
)

// restoredSet is a definition with placeholders for the set's name, its archive or restore block, and the arguments of initdb.
const restoredSet = `statefulset "%s" {
  %s
  volume "data" { mount_path = "/var/lib/postgresql/data" }
  volume_retention { when_deleted = "Delete" }
  process "postgres" {
    image = "postgres"
    env   = { POSTGRES_PASSWORD = "bench", POSTGRES_INITDB_ARGS = %q, LANG = "C.UTF-8" }
  }
}`

// plainRestore restores the repository $1 into the directory $2, and runs the first query after the promotion.
const plainRestore = `bin=$(printf '%s\n' /usr/lib/postgresql/*/bin | tail -n 1)
	touch "$2/empty.conf"
	pgbackrest --config="$2/empty.conf" --stanza=db --repo1-path="$1" --pg1-path="$2/data" --log-level-file=off --lock-path="$2" \
		--process-max="$(nproc)" --archive-mode=off restore
	"$bin/pg_ctl" -s -D "$2/data" -l "$2/log" -o "-k $2 -c listen_addresses= -c hot_standby=off" -W start
	until "$bin/psql" -h "$2" -c 'TABLE pgbench_branches' >/dev/null 2>&1; do sleep 0.05; done`

// BenchmarkRestore restores a PostgreSQL database of 2 GiB from a directory, with a restore block and with pgBackRest alone.
// Each is timed from the first command until a query has succeeded.
func BenchmarkRestore(b *testing.B) {
	const rounds = 5
	r := newRestoreBench(b)
	repository := r.dir + "/repository"
	r.apply("source", "")
	r.sh(`supctl exec source-0 -- pgbench --initialize --quiet --scale 137`)
	r.apply("source", fmt.Sprintf("archive { to = %q }", repository))
	r.sh(`supctl wait sts/source --for=condition=BackedUp --timeout 30m`)
	r.remove("source")
	lineage := r.sh(`echo "$1"/default/source/*`, repository)

	var ours, theirs, growth []float64
	for round := range rounds {
		theirs = append(theirs, r.withPgBackRest(plainRestore, lineage).Seconds())
		took, grown := r.withSupd("copy"+strconv.Itoa(round), fmt.Sprintf("from = %q", repository))
		ours, growth = append(ours, took.Seconds()), append(growth, grown)
	}
	benchtest.CompareIn(b, "restore", "Until the first query", "s", ours, benchtest.Series{Name: "pgBackRest", Values: theirs})
	benchtest.CompareIn(b, "restore", "Peak growth of the daemon's memory", "MiB", growth)
}

type restoreBench struct {
	shellBench
	initdb string
}

func newRestoreBench(b *testing.B) *restoreBench {
	if _, err := exec.LookPath("pgbackrest"); err != nil || os.Geteuid() != 0 {
		b.Skip("this benchmark needs root and pgBackRest (apt-get install postgresql pgbackrest)")
	}
	return &restoreBench{shellBench: newShellBench(b), initdb: "--locale=C.UTF-8"}
}

func (r *restoreBench) apply(name, block string) {
	r.sh(`printf %s "$1" | supctl apply -f - --wait --timeout 30m`, fmt.Sprintf(restoredSet, name, block, r.initdb))
}

// remove deletes a set and its data, and waits for the disk.
func (r *restoreBench) remove(name string) {
	r.sh(`supctl stop "$1" --wait; find "$(supctl get volume "data-$1-0" -o 'jsonpath={.status.path}')" -mindepth 1 -delete
		supctl delete sts "$1" --wait; sync`, name)
}

// withPgBackRest gives the script the lineage, its directory, and further arguments.
func (r *restoreBench) withPgBackRest(script, lineage string, more ...string) time.Duration {
	work := filepath.Join(r.dir, "plain")
	r.sh(`install -d -o postgres -m 700 "$1"`, work)

	began := time.Now()
	r.sh(`timeout 30m runuser -u postgres -- sh -ec "$@"`, append([]string{script, "sh", lineage, work}, more...)...)
	took := time.Since(began)

	r.sh(`pid=$(head -n 1 "$1/data/postmaster.pid"); kill -INT "$pid"; tail --pid "$pid" -f /dev/null; rm -r "$1"; sync`, work)
	return took
}

// withSupd takes the fields of the restore block that name the repository, and returns the results of withMemory.
func (r *restoreBench) withSupd(name, repository string) (took time.Duration, growth float64) {
	defer r.remove(name)
	return r.withMemory(func() {
		r.apply(name, fmt.Sprintf("restore {\n%s\nset = \"source\"\n}", repository))
		r.sh(`supctl exec "$1-0" -- psql -c 'TABLE pgbench_branches'`, name)
	})
}
