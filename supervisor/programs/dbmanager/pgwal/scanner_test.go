package pgwal_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/pgwal"
	"supd/supervisor/test/waittest"
)

// writeWAL is a script that leaves the WAL of a database in db, and prints its transactions. The record that creates the
// second tablespace begins in one WAL file and ends in the next, and one commit is larger than a page.
const writeWAL = `
set -e
mkdir -p first "$SECOND"
"$PROGRAMS/initdb" --no-sync --auth=trust --wal-segsize=1 -D db >/dev/null
"$PROGRAMS/postgres" --single -D db -F -c wal_keep_size=1GB -c max_prepared_transactions=2 -c wal_level=logical postgres >output <<SQL
CREATE TABLESPACE first LOCATION '$PWD/first'
SELECT pg_switch_wal()
DO 'BEGIN WHILE (pg_current_wal_insert_lsn() - ''0/0'') % 1048576 < 1048576 - 360 LOOP PERFORM pg_logical_emit_message(false, '''', ''''); END LOOP; END'
CREATE TABLESPACE second LOCATION '$PWD/$SECOND'
DO 'BEGIN FOR i IN 1..200 LOOP EXECUTE ''CREATE TABLE t'' || i || '' (n int)''; END LOOP; END'
BEGIN; INSERT INTO t1 VALUES (1); PREPARE TRANSACTION 'kept'
COMMIT PREPARED 'kept'
BEGIN; INSERT INTO t1 VALUES (2); PREPARE TRANSACTION 'undone'
ROLLBACK PREPARED 'undone'
BEGIN; INSERT INTO t1 VALUES (3); ROLLBACK
SELECT pg_replication_origin_create('o'), pg_replication_origin_session_setup('o')
INSERT INTO t1 VALUES (4)
SELECT pg_walfile_name(pg_switch_wal()) AS last
SQL
last=$(sed -n 's/.* last = "\([0-9A-F]*\)".*/\1/p' output)
for file in db/pg_wal/0*; do [[ ! ${file##*/} > $last ]] || rm "$file"; done
files=(db/pg_wal/0*)
TZ=UTC "$PROGRAMS/pg_waldump" --rmgr=Transaction "${files[0]}" "${files[-1]}"
`

func TestLongScannerAgreesWithPostgres(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_waldump")
	newer, _ := filepath.Glob("/opt/supd-test/postgresql-*/bin/pg_waldump")
	if len(debian) == 0 || os.Geteuid() != 0 {
		t.Skip("needs root and PostgreSQL")
	}

	for _, program := range slices.Concat(debian, newer) {
		dir := t.TempDir()
		second := strings.Repeat("s", 250) + "/" + strings.Repeat("s", 250)
		cmd := exec.CommandContext(t.Context(), "bash", "-c", `chmod a+x ..; chown postgres .; runuser -u postgres -- bash -c "$1"`, "bash", writeWAL)
		cmd.Dir, cmd.Stderr = dir, t.Output()
		cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/bin", "SECOND=" + second, "PROGRAMS=" + filepath.Dir(program)}
		dump, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: cannot create the database: %v", program, err)
		}

		var want []string
		for _, match := range regexp.MustCompile(`desc: (?:COMMIT|PREPARE|ABORT_PREPARED).*?(\d{4}-\S+ \S+) UTC`).FindAllSubmatch(dump, -1) {
			want = append(want, string(match[1]))
		}
		commits, paths := scan(t, dir+"/db/pg_wal")
		if len(want) < 8 || !slices.Equal(commits, want) {
			t.Errorf("%s: got the commits %q, want %q", program, commits, want)
		}
		if want := []string{dir + "/first", dir + "/" + second}; !slices.Equal(paths, want) {
			t.Errorf("%s: got the tablespaces %q, want %q", program, paths, want)
		}
	}
}

func scan(t *testing.T, dir string) (commits, paths []string) {
	t.Helper()
	scanner := pgwal.Scanner{
		OnCommit:     func(c catalog.Commit) { commits = append(commits, c.Time.Format("2006-01-02 15:04:05.000000")) },
		OnTablespace: func(ts pgwal.Tablespace) { paths = append(paths, ts.Path) },
	}
	history := catalog.History{Timeline: 1, SegmentSize: 1 << 20}

	files, _ := filepath.Glob(dir + "/0*")
	for _, path := range files {
		content, err := os.ReadFile(path)
		if err == nil {
			err = scanner.Scan(strings.NewReader(string(content)), history.Start(history.Number(filepath.Base(path))), history.SegmentSize)
		}
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
	}
	return commits, paths
}
