package programs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"supd/supervisor/test/waittest"
)

// writeTablespaceWAL is a script that leaves the WAL of a database with two tablespaces in $PGDATA/db. The record that
// creates the second one begins in one WAL file and ends in the next.
const writeTablespaceWAL = `
set -e
cd "$PGDATA"
mkdir -p first "$second"
"$REPLAY_PROGRAMS/initdb" --no-sync --wal-segsize=1 -D db >/dev/null
"$REPLAY_PROGRAMS/postgres" --single -D db -F -c wal_keep_size=1GB postgres >output <<SQL
CREATE TABLESPACE first LOCATION '$PGDATA/first'
SELECT pg_switch_wal()
DO 'BEGIN WHILE (pg_current_wal_insert_lsn() - ''0/0'') % 1048576 < 1048576 - 360 LOOP PERFORM pg_logical_emit_message(false, '''', ''''); END LOOP; END'
CREATE TABLESPACE second LOCATION '$PGDATA/$second'
SQL
`

func TestLongPostgresRestoreFindsTablespacesInTheWAL(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_waldump")
	if len(found) == 0 || os.Geteuid() != 0 {
		t.Skip("needs root and PostgreSQL")
	}
	programs := filepath.Dir(found[0])

	dir := t.TempDir()
	script := `chmod a+x "$PGDATA/.."; chown postgres "$PGDATA"; second=$(printf 's%.0s' {1..250})/$(printf 's%.0s' {1..250}) runuser -u postgres -- bash -c "$1"`
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script, "bash", writeTablespaceWAL)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/bin", "PGDATA=" + dir, "REPLAY_PROGRAMS=" + programs}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("cannot create the database: %v: %s", err, out)
	}

	// The last byte of each path identifies the tablespace.
	const scan = `REPLAY_WORK=$PGDATA PGDATA=$db REPLAY_VERSION=$(<"$db/PG_VERSION"); complain() { printf %s "${1%% on node*}" | tail -c 1; }
for file in "$db"/pg_wal/0*; do (check_new_tablespaces "${file##*/}" "$file") || true; done`
	settings := "db=" + dir + "/db REPLAY_PROGRAMS=" + programs + "; "
	if got := callArchive(t, settings+scan, ""); got != "ts" {
		t.Errorf("got refusals for the tablespaces %q, want one for each of the two (ts)", got)
	}
}
