package builtin_test

import (
	"os/exec"
	"strings"
	"testing"
)

// callArchive runs bash code after PostgreSQL's archive scripts, without a server or a repository.
func callArchive(t *testing.T, code, input string) string {
	t.Helper()
	const load = `. scripts/common.sh; run=$PGDATA; for f in postgres archive postgres-{archive,push}; do . "scripts/$f.sh"; done; `
	cmd := exec.CommandContext(t.Context(), "bash", "-c", load+code)
	cmd.Env, cmd.Stdin = []string{"PATH=/usr/bin:/bin", "PGDATA=" + t.TempDir()}, strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v: %s", code, err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestPostgresRestoreDiscardsOnlyItsOwnTablespaces(t *testing.T) {
	t.Parallel()
	const (
		prepare = `cd "$PGDATA"; mkdir -p .supd-new/pg_tblspc location/PG_15_1/5; ln -s "$PGDATA/$target" .supd-new/pg_tblspc/1; `
		restore = `discard_tablespaces 15; if [ -e location/PG_15_1 ]; then echo kept; else echo removed; fi`
	)
	for _, c := range []struct{ name, target, lifetime, want string }{
		{"interrupted replay into a volume", "location", "volume", "removed"},
		{"interrupted replay into a host path", "location", "node", "kept"},
		{"tablespace of another database", "other", "volume", "kept"},
	} {
		if got := callArchive(t, "target="+c.target+"; classify() { lifetime="+c.lifetime+"; }; "+prepare+restore, ""); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestPostgresDropsWALOnlyToSaveTheDisk(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, totalFreeBacklog, want string }{
		{"large backlog with enough space", "1000 100 800", "keep"},
		{"large backlog on a full disk", "1000 99 800", "drop"},
		{"small backlog on a full disk", "1000 80 19", "keep"},
	} {
		if got := callArchive(t, "if endangers_disk 10 "+c.totalFreeBacklog+"; then echo drop; else echo keep; fi", ""); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// The reader of the pipe takes nothing until the writer has finished, like an upload during an outage.
func TestAWaitingUploadDoesNotHoldUpMariaDBsBackup(t *testing.T) {
	t.Parallel()
	const code = `. scripts/rclone-archive.sh; . scripts/mariadb-archive.sh; work=$PGDATA part_bytes=65536; : >"$work/backup.log"
		stat() { echo $((3 << 30)); }
		{ head -c 2000000 /dev/zero; : >"$work/copied"; } | buffer_stream | { retry 15 test -e "$work/copied" || echo held up; wc -c; }`
	if got := callArchive(t, code, ""); got != "2000000" {
		t.Errorf("got %q, want all 2000000 bytes without a wait", got)
	}
}
