package system

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/s3test"
)

const (
	replayedFiles = 1000
	replayBucket  = "s3://" + s3test.Bucket + "/bench"
)

// prefetchingRestore is plainRestore for S3, with as many processes for the WAL as supd uses. $1 is the lineage, $3 the
// endpoint, and $4 its certificate.
const prefetchingRestore = `export PGBACKREST_REPO1_TYPE=s3 PGBACKREST_REPO1_S3_BUCKET=` + s3test.Bucket + ` PGBACKREST_REPO1_S3_REGION=us-east-1 \
		PGBACKREST_REPO1_S3_URI_STYLE=path PGBACKREST_REPO1_S3_ENDPOINT="$3" PGBACKREST_REPO1_STORAGE_CA_FILE="$4" \
		PGBACKREST_REPO1_S3_KEY=` + s3test.AccessKey + ` PGBACKREST_REPO1_S3_KEY_SECRET=` + s3test.SecretKey + ` \
		PGBACKREST_ARCHIVE_ASYNC=y PGBACKREST_SPOOL_PATH="$2/spool" PGBACKREST_PROCESS_MAX=8
	` + plainRestore

// BenchmarkReplay restores a small base backup and 1,000 WAL files from S3 with 20 ms of added latency, with a restore block
// and with pgBackRest's asynchronous archive-get. Each is timed from the first command until a query has succeeded.
func BenchmarkReplay(b *testing.B) {
	const rounds = 3
	r, repository := newRestoreBench(b), startLabRepository(b)
	ca := filepath.Join(r.dir, "ca")
	if err := os.WriteFile(ca, repository.CA, 0o644); err != nil {
		b.Fatal(err)
	}
	r.sh(`supctl secret create s3 --from-literal "endpoint=$1" --from-literal "access-key=$2" --from-literal "secret-key=$3" --from-file "$4"`,
		repository.Endpoint, s3test.AccessKey, s3test.SecretKey, ca)

	r.initdb += " --wal-segsize=1"
	r.apply("source", fmt.Sprintf("archive {\nto = %q\nsecret = \"s3\"\n}", replayBucket))
	r.sh(`supctl wait sts/source --for=condition=BackedUp --timeout 30m
		supctl exec source-0 -- pgbench --initialize --quiet
		yes 'UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid <= 1000; SELECT pg_switch_wal();' | head -n "$1" |
			supctl exec -i source-0 -- psql -q >/dev/null
		for _ in $(seq 60); do supctl backup source archive-check --wait && exit; done; exit 1`, strconv.Itoa(replayedFiles))
	lineage := "/bench/default/source/" + r.sh(`supctl get sts source -o 'jsonpath={.status.archive.lineage}'`)
	r.remove("source")

	repository.Delay(20 * time.Millisecond)
	var ours, theirs []float64
	for round := range rounds {
		theirs = append(theirs, r.withPgBackRest(prefetchingRestore, lineage, strings.TrimPrefix(repository.Endpoint, "https://"), ca).Seconds())
		took, _ := r.withSupd("copy"+strconv.Itoa(round), fmt.Sprintf("from = %q\nsecret = \"s3\"", replayBucket))
		ours = append(ours, took.Seconds())
	}
	benchtest.CompareIn(b, "replay", "Until the first query", "s", ours, benchtest.Series{Name: "pgBackRest", Values: theirs})
}
