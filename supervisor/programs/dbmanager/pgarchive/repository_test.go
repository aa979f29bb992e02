package pgarchive

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/test/s3test"
	"supd/supervisor/test/waittest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withEachVersion opens a repository with the host's pgBackRest, and with those that .ci/run unpacks.
func withEachVersion(t *testing.T, env []string, test func(*testing.T, *Repository)) {
	t.Helper()
	for _, prefix := range []string{"/usr", "/opt/supd-test/pgbackrest-trixie", "/opt/supd-test/pgbackrest-testing"} {
		t.Run(filepath.Base(prefix), func(t *testing.T) {
			if !manager.Exists(prefix + "/bin/pgbackrest") {
				t.Skip("this version of pgBackRest is NOT TESTED: it is not installed (see .ci/run)")
			}
			t.Setenv("PATH", prefix+"/bin")
			r, err := Open(&archive.Call{Call: &manager.Call{Env: env, Stdout: io.Discard, Stderr: t.Output(), RunDir: t.TempDir()}}, archive.ForArchive)
			check(t, err)
			test(t, r)
		})
	}
}

func TestLongRemovalLeavesOtherLineagesOnS3(t *testing.T) {
	waittest.Long(t)
	if !manager.Exists(s3test.Program) {
		t.Skip("S3 is NOT TESTED: SeaweedFS is not installed (see .ci/run)")
	}
	s3, err := s3test.Start(t.Context(), t.TempDir())
	check(t, err)
	defer s3.Close()
	s3.Imitate(s3test.Providers()["strictest"])

	env := []string{
		"PROGRAM_ARCHIVE_LOCATION=s3://backups/a+b=c/pg", "PROGRAM_ARCHIVE_ENDPOINT=" + s3.Endpoint, "PROGRAM_ARCHIVE_CA=" + string(s3.CA),
		"PROGRAM_ARCHIVE_ACCESS_KEY=" + s3test.AccessKey, "PROGRAM_ARCHIVE_SECRET_KEY=" + s3test.SecretKey, "PROGRAM_ARCHIVE_PASSPHRASE=mandrake",
	}
	withEachVersion(t, env, func(t *testing.T, r *Repository) {
		names := []string{catalog.RecordFile, walIndex, backupIndex, backupsDir + "/20260301-020000F/bundle/1", "archive/db/15-1/0/" + sizesFile}
		for _, name := range names {
			check(t, errors.Join(r.put(t.Context(), "old/"+name, "text"), r.put(t.Context(), "older/"+name, "text")))
		}
		for range 2 {
			check(t, r.RemoveLineage(t.Context(), "old"))
		}

		for lineage, want := range map[string]string{"old/": "", "older/": "text"} {
			for _, name := range names {
				if got, err := r.get(t.Context(), request{}, lineage+name); err != nil || string(got) != want {
					t.Errorf("%s%s: got %q and %v, want %q", lineage, name, got, err, want)
				}
			}
		}
	})
}

func TestLongALineageKeepsItsWindowWithoutARecord(t *testing.T) {
	waittest.Long(t)
	releases, err := filepath.Glob("../../../test/e2e/testdata/released_archives/*.tar.xz")
	if err != nil || len(releases) == 0 {
		t.Fatalf("got no released archives: %v", err)
	}
	for _, release := range releases {
		dir := t.TempDir()
		check(t, exec.Command("tar", "-xJf", release, "-C", dir).Run())
		withEachVersion(t, []string{"PROGRAM_ARCHIVE_LOCATION=" + dir + "/default/pg"}, examineInSteps)
	}
}

// examineInSteps gives each check time for only one task.
func examineInSteps(t *testing.T, r *Repository) {
	all, err := r.call.Lineages(t.Context(), r)
	check(t, err)
	id, want := all[0].ID, all[0].Record
	path := filepath.Join(r.location.Path, id, catalog.RecordFile)
	record, err := os.ReadFile(path)
	check(t, err)

	for _, size := range []int{0, len(record) - 2, len(record)} {
		check(t, os.WriteFile(path, record[:size], 0o600))
		got, err := r.Examine(t.Context(), id, time.Now())
		for steps := 0; errors.Is(err, archive.ErrContinues) && steps < 10; steps++ {
			got, err = r.Examine(t.Context(), id, time.Now())
		}
		if err != nil || len(got.Windows) != 1 || got.Windows[0].From.After(want.From) || got.Windows[0].Until.Before(want.Until) {
			t.Errorf("with %d bytes of the record, got %+v and %v, want a window from %s to %s", size, got, err, want.From, want.Until)
		}
	}
}

func TestAnErrorKeepsItsCause(t *testing.T) {
	t.Parallel()
	const output = "P00  ERROR: [104]: archive-push command encountered error(s):\n" +
		"            repo1: [FileWriteError] unable to write 'x': [28] No space left on device\n" +
		"            *** Request Headers ***:\n"
	if got := new(Repository).explain(104, output); !strings.HasSuffix(got, "No space left on device") {
		t.Errorf("got %q, want it to end with the cause", got)
	}
}
