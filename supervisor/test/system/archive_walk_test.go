package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/test/s3test"
	"supd/supervisor/test/waittest"
)

const (
	// archivedDatabase is the example that has an archive in the failover walk. The others cannot be restored to any time.
	archivedDatabase = "postgres-ha"
	// randomRestores is the number of random times that a walk restores.
	randomRestores = 6
	// archivedVolume has room for a tablespace beside the data directory.
	archivedVolume = "/var/lib/postgresql"

	archiveBlock = `  archive {
    to     = "s3://` + s3test.Bucket + `/walk"
    secret = "s3"
  }
`
	// walkRestoreDefinition takes the name, the node, the archived set and the time.
	walkRestoreDefinition = `statefulset %q {
  min_ready = "0s"
  placement { node_selector = { "kubernetes.io/hostname" = %q } }
  restore {
    from   = "s3://` + s3test.Bucket + `/walk"
    secret = "s3"
    set    = %q
    time   = %q
  }
  volume "data" { mount_path = "` + archivedVolume + `" }
  process "postgres" { image = "postgres" }
}
`
)

// archiveActions are the actions for a set with an archive. Their outages last until the round's host is repaired.
var archiveActions = []adminAction{
	{name: "lose the repository", do: (*adminTask).loseRepository, harmless: true},
	{name: "replace the primary without the repository", do: (*adminTask).replaceWithoutRepository},
}

// TestSoakArchiveWalk plays fixed rounds of the failover walk on PostgreSQL with an archive, and restores random times.
// Damage shrinks the window, so each is followed by restores of its own.
func TestSoakArchiveWalk(t *testing.T) {
	waittest.Long(t)
	t.Setenv("SUPD_DATABASES", archivedDatabase)
	w := newFailoverWalk(t, failoverWalkOptions{repository: startLabRepository(t)})

	w.play(directedRound(t, "loses power", "lose the repository"))
	w.play(directedRound(t, "is unplugged", "snapshot and restore"))
	w.play(directedRound(t, "is cut off from the other nodes", "replace the primary without the repository"))
	w.play(directedRound(t, "loses power", "step the clock ahead"))
	w.play(directedRound(t, "is unplugged", "drop a database and a tablespace"))
	w.play(directedRound(t, "loses power", "step the clock back"))
	w.restoreAtRandom(randomRestores)

	for _, damage := range []string{"truncate a WAL file", "delete a file of a backup", "truncate a file of a backup"} {
		round := directedRound(t, "loses power", damage)
		round.choice = w.restoreRandom.IntN(1000)
		w.play(round)
		w.restoreAtRandom(1)
	}
	w.interruptRestores(restoreInterruptions)
	w.expectNoFindings()
}

// archiveMutations are bugs that one round and the restores after it must find.
var archiveMutations = []struct {
	name, action string
	edits        []edit
	want         invariant
}{
	{
		"a check ignores the size of a backup's files", "truncate a file of a backup",
		[]edit{{"supervisor/programs/dbmanager/catalog/manifest.go", "size < m.Needs[path]", "size < 0"}},
		restoreFailed,
	},
	{
		"a replica reports WAL as archived without looking", "lose the repository",
		[]edit{{"supervisor/programs/builtin/scripts/postgres-push.sh", "try_as_replica && return", "return 0"}},
		windowShrunk,
	},
	{
		"a restore ignores the fraction of a second", "lose the repository",
		[]edit{{"supervisor/programs/dbmanager/catalog/stop.go", "target := f.target.Time\n", "target := f.target.Time.Truncate(time.Second)\n"}},
		restoreWrong,
	},
}

func TestArchiveMutationsFit(t *testing.T) {
	t.Parallel()
	if _, err := changedFiles(forgetsDeletedRestore); err != nil {
		t.Error(err)
	}
	for _, mutation := range archiveMutations {
		if _, err := changedFiles(mutation.edits); err != nil {
			t.Errorf("%s: %v", mutation.name, err)
		}
	}
}

// TestSoakArchiveWalkFindsMutations builds the daemons with each mutation in turn, and expects the walk to report it.
func TestSoakArchiveWalkFindsMutations(t *testing.T) {
	waittest.Long(t)
	t.Setenv("SUPD_DATABASES", archivedDatabase)

	for _, mutation := range archiveMutations {
		t.Run(mutation.name, func(t *testing.T) {
			w := newFailoverWalk(t, failoverWalkOptions{repository: startLabRepository(t), edits: mutation.edits})
			w.play(directedRound(t, "loses power", mutation.action))
			w.restoreAtRandom(randomRestores)

			if found := w.findings(); len(found) != 1 || found[0].invariant != mutation.want {
				t.Errorf("got the findings %v, want %q", found, mutation.want)
			}
		})
	}
}

// plant replaces the lab's daemons with a build that has the edits.
func (w *failoverWalk) plant(edits []edit) {
	bin, err := buildDaemons(w.t.TempDir(), false, edits)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, daemon := range []string{"supd", "supd-keeper", "supd-db"} {
		if err := os.Rename(filepath.Join(bin, daemon), filepath.Join(w.lab.Layer(), "usr/local/bin", daemon)); err != nil {
			w.t.Fatal(err)
		}
	}
}

// addArchive adds an archive to the definition of a set that has not been created yet.
func (s *walkedSet) addArchive() {
	s.archive = &archiveBooks{commits: map[int]commitSpan{}}
	s.example = strings.Replace(s.example, "  volume ", archiveBlock+"  volume ", 1)
	s.example = strings.Replace(s.example, archivedVolume+"/data", archivedVolume, 1)
	s.addSteppableClock()
}

// allowArchiveBreak excuses a new lineage or a gap at the next audit.
func (s *walkedSet) allowArchiveBreak() {
	if s.archive == nil {
		return
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	s.archive.mayBreak = true
}

// loseRepository begins an outage of S3, and completes three WAL files with the writer's rows.
func (a *adminTask) loseRepository(ctx context.Context) error {
	a.later(func(context.Context) error {
		a.repository.Set(s3test.Serving)
		return nil
	})
	a.repository.Set([]s3test.Mode{s3test.Hanging, s3test.Refusing}[a.choice%2])
	return a.on(ctx, a.primary, strings.Repeat("SELECT pg_sleep(1), pg_switch_wal();", 3))
}

func (a *adminTask) replaceWithoutRepository(ctx context.Context) error {
	if err := a.loseRepository(ctx); err != nil {
		return err
	}
	verbs := []string{"switchover", "failover", "restart"}
	return a.supctl(ctx, verbs[a.choice%len(verbs)]+" SET --wait")
}

// auditArchive waits until the window includes the present, and records it with the database's numbers. The caller holds writing.
func (s *walkedSet) auditArchive(ctx context.Context, numbers map[int]bool) {
	present, since := auditedLineage{numbers: numbers}, time.Now()
	if s.archive.loadedAt.IsZero() {
		s.archive.loadedAt = since.Truncate(time.Microsecond)
	}
	err := s.clock.await(ctx, waittest.Patience, func() error {
		checkErr := s.supctl(ctx, "backup SET archive-check --wait --timeout 1m")
		status, err := s.status(ctx)
		if err := errors.Join(checkErr, err); err != nil {
			return err
		}
		if status.Archive == nil || status.Archive.Window == nil || status.Archive.Window.Until.Before(since) {
			return fmt.Errorf("the window does not include the present: %+v", status.Archive)
		}
		present.id, present.window = status.Archive.Lineage, *status.Archive.Window
		present.windows = s.archive.judgeable(status.Archive.Windows)
		return nil
	})
	if err != nil {
		s.report(archiveStuck, err)
		return
	}

	s.logf("%s: lineage %s covers %v", s.name, present.id, present.windows)
	s.report(windowShrunk, s.archive.audit(since, present))
}

// restoreAtRandom pauses the writes to each archived set. It then restores random times in the reported windows, the moments
// before statements that destroy files, and both ends of the last lineage's oldest window.
func (w *failoverWalk) restoreAtRandom(count int) {
	w.eachSet(func(ctx context.Context, s *walkedSet) {
		if s.archive == nil {
			return
		}
		s.writing.Lock()
		defer s.writing.Unlock()

		points := s.archive.takeWitnessedPoints()
		for range count {
			points = append(points, s.archive.randomPoint(w.restoreRandom))
		}
		last := s.archive.lineages[len(s.archive.lineages)-1]
		points = append(points, restorePoint{lineage: last, at: last.windows[0].From}, restorePoint{lineage: last, at: last.windows[0].Until})

		for _, point := range points {
			if ctx.Err() == nil {
				s.archive.restores++
				s.checkRestore(ctx, fmt.Sprint("restored", s.archive.restores), point)
			}
		}
	})
}

// checkRestore restores a point into a new set on the console's host, judges its numbers, and deletes that set.
func (s *walkedSet) checkRestore(ctx context.Context, name string, point restorePoint) {
	restored := &walkedSet{failoverWalk: s.failoverWalk, engine: s.engine, name: name}
	restored.example = fmt.Sprintf(walkRestoreDefinition, name, fmt.Sprint("h", consoleHost), s.name, point.at.Format(time.RFC3339Nano))

	numbers, err := restored.createAndRead(ctx, point.witness)
	if err != nil {
		s.t.Log(restored.diagnosis())
		s.report(restoreFailed, err)
		return
	}

	s.logf("%s: %s has %d of %d numbers at %v", s.name, name, len(numbers), len(point.lineage.numbers), point.at)
	s.report(restoreWrong, s.archive.judge(point, numbers))
	s.report(harnessFailed, restored.supctl(ctx, "delete sts SET --wait", "volume release data-SET-0 --now --confirm data-SET-0"))
}

// createAndRead creates a set of one member, and returns its numbers. The statements of witness must succeed there.
func (s *walkedSet) createAndRead(ctx context.Context, witness string) (map[int]bool, error) {
	if err := s.define(ctx, "--wait --timeout 10m"); err != nil {
		return nil, err
	}
	member, err := s.member(ctx, s.name+"-0")
	if err != nil {
		return nil, err
	}
	if _, err := s.query(ctx, member.Spec.IP, witness); err != nil {
		return nil, err
	}
	lines, err := s.query(ctx, member.Spec.IP, s.engine.numbers)
	return parseNumbers(lines), err
}
