package system

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

// archiveHazards are actions after which the reported window must still be true. Each needs a check before a host fails,
// so the random walk leaves them out.
var archiveHazards = []adminAction{
	{name: "step the clock ahead", do: stepClock("ahead"), forks: true},
	{name: "step the clock back", do: stepClock("behind"), forks: true},
	{name: "drop a database and a tablespace", do: (*adminTask).dropDatabase, harmless: true},
	{name: "delete a file of a backup", do: damageArchive(fullBackupFile, (*labRepository).remove), harmless: true, forks: true},
	{name: "truncate a file of a backup", do: damageArchive(fullBackupFile, (*labRepository).truncate), harmless: true, forks: true},
	{name: "truncate a WAL file", do: damageArchive(walFile, (*labRepository).truncate), harmless: true, forks: true},
}

var (
	fullBackupFile = regexp.MustCompile(`^backup/db/[0-9-]+F/(bundle|pg_data)/`)
	walFile        = regexp.MustCompile(`/[0-9A-F]{24}-[0-9a-f]{40}`)
)

// clockLibrary steps the clock of a member by 30 days while its directory has the file ahead or behind.
const clockLibrary = "/usr/local/lib/clock/clock.so"

// addSteppableClock preloads clockLibrary in the members of a lab that has not booted yet. The hosts share one kernel, and thus one clock.
func (s *walkedSet) addSteppableClock() {
	library := s.lab.Layer() + clockLibrary
	if err := os.MkdirAll(filepath.Dir(library), 0o755); err != nil {
		s.t.Fatal(err)
	}
	flags := fmt.Sprintf("-DFLAGS=%q", filepath.Dir(clockLibrary))
	if out, err := exec.Command("cc", "-shared", "-fPIC", flags, "-o", library, "../e2e/testdata/clock.c").CombinedOutput(); err != nil {
		s.t.Fatalf("cannot compile the library that steps clocks (apt-get install gcc libc6-dev): %v: %s", err, out)
	}
	s.example = strings.Replace(s.example, "env   = [", fmt.Sprintf(`env   = [{ name = "LD_PRELOAD", value = %q }, `, clockLibrary), 1)
}

func (a *adminTask) awaitCheck(ctx context.Context) error {
	return a.clock.await(ctx, waittest.Patience, func() error { return a.supctl(ctx, "backup SET archive-check --wait --timeout 1m") })
}

// stepClock lets the writer commit with a wrong clock for the time of one check.
func stepClock(direction string) func(*adminTask, context.Context) error {
	return func(a *adminTask, ctx context.Context) error {
		host, flag := hostNumber(a.primary.Spec.Node), filepath.Join(filepath.Dir(clockLibrary), direction)
		for _, command := range []string{"touch ", "rm "} {
			if err := a.sh(ctx, host, command+flag); err != nil {
				return err
			}
			if err := a.awaitCheck(ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

// dropDatabase holds the writer back, so that no other commit lies between the witnessed time and the statement.
func (a *adminTask) dropDatabase(ctx context.Context) error {
	const location = archivedVolume + "/cold"
	for _, member := range append([]spec.Member{a.primary}, a.replicas...) {
		if err := a.exec(member, "install", "-d", "-o", "postgres", "-m", "700", location); err != nil {
			return err
		}
	}
	const create = "CREATE TABLESPACE cold LOCATION '" + location + "'; CREATE DATABASE crm TABLESPACE cold;\n\\connect crm\n" +
		"CREATE TABLE contact AS SELECT generate_series(1, 1000) AS n;"
	if err := a.on(ctx, a.primary, create); err != nil {
		return err
	}

	a.writing.Lock()
	defer a.writing.Unlock()
	a.archive.witnessed = append(a.archive.witnessed, restorePoint{
		lineage: a.archive.lineages[len(a.archive.lineages)-1],
		at:      time.Now().Truncate(time.Microsecond),
		witness: "\\connect crm\nSELECT 1 / (count(*) = 1000)::int FROM contact;",
	})
	return a.on(ctx, a.primary, "DROP DATABASE crm WITH (FORCE); DROP TABLESPACE cold;")
}

// damageArchive changes one of the present lineage's files, and waits until a check succeeds again.
func damageArchive(kind *regexp.Regexp, damage func(*labRepository, context.Context, string) error) func(*adminTask, context.Context) error {
	return func(a *adminTask, ctx context.Context) error {
		status, err := a.status(ctx)
		if err != nil {
			return err
		}
		lineage := fmt.Sprintf("walk/%s/%s/%s/", spec.DefaultNS, a.name, status.Archive.Lineage)
		listing, err := a.repository.rclone(ctx, nil, "lsf", lineage, "--recursive", "--files-only")
		if err != nil {
			return err
		}
		files := xslices.Filter(strings.Fields(string(listing)), kind.MatchString)
		for _, damaged := range status.Archive.Damaged() {
			files = slices.DeleteFunc(files, func(file string) bool { return strings.Contains(file, damaged.ID) })
		}
		if len(files) == 0 {
			return fmt.Errorf("no file matches %v in: %s", kind, listing)
		}

		// Only a check records the size of a WAL file.
		if err := a.awaitCheck(ctx); err != nil {
			return err
		}
		file := files[a.choice%len(files)]
		a.logf("%s: damaging %s", a.name, file)
		if err := damage(a.repository, ctx, lineage+file); err != nil {
			return err
		}
		return a.awaitCheck(ctx)
	}
}
