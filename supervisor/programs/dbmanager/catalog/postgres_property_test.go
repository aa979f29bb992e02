package catalog_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// segmentSize is the largest, so that a directory has only four files.
const segmentSize = 1 << 30

// simulatedCommit also has the time of a clock that is never wrong.
type simulatedCommit struct {
	catalog.Commit
	real time.Time
}

// archiveModel is a database, its repository and its clock.
type archiveModel struct {
	t      *testing.T
	random *rand.Rand

	real time.Time
	// offset is the error of the database's clock. It changes only if a check has seen it.
	offset       time.Duration
	offsetIsSeen bool
	everWrong    bool
	// fragile counts the checks that must follow a step of the clock before a failover may discard any.
	fragile int

	history  catalog.History
	position catalog.LSN
	commits  []simulatedCommit

	record  string
	backups []catalog.Backup
	// lost has the labels of the backups whose own files are gone.
	lost  map[string]bool
	wal   catalog.WALSizes
	sizes map[string]catalog.WALSizes
	// cut has the WAL files that were truncated.
	cut map[string]bool
}

const (
	storedSize = 100
	modelKeep  = 24 * time.Hour
)

func newArchiveModel(t *testing.T, seed uint64) *archiveModel {
	m := &archiveModel{
		t: t, random: rand.New(rand.NewPCG(seed, 0)), real: hour(0),
		history:  catalog.History{Timeline: 1, SegmentSize: segmentSize},
		position: segmentSize + 40,
		lost:     map[string]bool{}, wal: catalog.WALSizes{}, sizes: map[string]catalog.WALSizes{}, cut: map[string]bool{},
	}
	first := catalog.PostgresRecord{Record: catalog.Record{Database: "1", Version: "17"}, SegmentSize: segmentSize, Segment: m.history.Name(1)}
	m.store(first)
	m.backUp()
	return m
}

func (m *archiveModel) now() time.Time { return m.real.Add(m.offset) }

func (m *archiveModel) pass(least, most time.Duration) {
	m.real = m.real.Add(least + time.Duration(m.random.Int64N(int64(most-least)))).Truncate(time.Microsecond)
}

func (m *archiveModel) store(record catalog.PostgresRecord) {
	text, err := record.Format()
	if err != nil {
		m.t.Fatal(err)
	}
	m.record = text
}

func (m *archiveModel) load() *catalog.Postgres {
	plain, err := catalog.ParseRecord(m.record)
	if err != nil {
		m.t.Fatal(err)
	}
	record, err := catalog.ReadPostgresRecord(plain)
	if err != nil {
		m.t.Fatal(err)
	}
	return catalog.NewPostgres(record, m.history, m.backups)
}

func (m *archiveModel) commit() {
	m.pass(time.Millisecond, 5*time.Second)
	m.position += 64
	m.commits = append(m.commits, simulatedCommit{Commit: catalog.Commit{End: m.position, Time: m.now()}, real: m.real})
}

// switchWAL archives the current WAL file, and returns its name.
func (m *archiveModel) switchWAL() string {
	n := m.history.SegmentAt(m.position)
	m.wal[m.history.Name(n)] = storedSize
	m.position = m.history.Start(n+1) + 40
	return m.history.Name(n)
}

func (m *archiveModel) backUp() {
	p := m.load()
	if p.CompareClock(m.now()) != catalog.ClockIsAhead {
		return
	}
	latest, found := p.LatestFull()
	if found {
		m.examine(p, catalog.Task{Backup: latest})
	}

	m.switchWAL()
	b := catalog.Backup{Timeline: m.history.Timeline, FirstWAL: m.history.Name(m.history.SegmentAt(m.position))}
	b.Label = fmt.Sprintf("%020dF", m.position)
	if !p.IsFullDue(m.now(), modelKeep) {
		b.Prior, b.Label = latest.Label, fmt.Sprintf("%s_%020dD", latest.Label, m.position)
	}
	m.commit()
	m.position += 64
	b.Stop, b.Time = m.position, m.now().Truncate(time.Second).Add(time.Second)
	m.switchWAL()
	m.pass(time.Second, 2*time.Second)
	m.backups = append(m.backups, b)
	m.expire()
}

func (m *archiveModel) expire() {
	keep := m.load().FullsToKeep(m.now(), modelKeep)
	for i, b := range slices.Backward(m.backups) {
		if b.Prior == "" {
			keep--
		}
		if keep > 0 {
			continue
		}

		if age := m.real.Sub(b.Time); i > 0 && !m.everWrong && age < modelKeep {
			m.t.Fatalf("the oldest backup that stays is %s old, want at least %s", age, modelKeep)
		}
		m.backups = m.backups[i:]
		maps.DeleteFunc(m.wal, func(name string, _ int64) bool { return name < b.FirstWAL })
		return
	}
}

func (m *archiveModel) isComplete(b catalog.Backup) bool { return !m.lost[b.Label] && !m.lost[b.Prior] }

func (m *archiveModel) examine(p *catalog.Postgres, task catalog.Task) {
	if b := task.Backup; b.Label != "" {
		problem := ""
		if !m.isComplete(b) {
			problem = "a file is missing"
		}
		p.JudgeBackup(b, nil, problem)
		return
	}

	listed := maps.Clone(m.wal)
	maps.DeleteFunc(listed, func(name string, _ int64) bool { return catalog.DirectoryOf(name) != task.Directory.Name })
	m.sizes[task.Directory.Name] = p.JudgeDirectory(task.Directory, listed, m.sizes[task.Directory.Name])
}

// check returns its result, and the number of tasks.
func (m *archiveModel) check(effort catalog.Effort) (catalog.Assessment, int) {
	m.pass(time.Millisecond, time.Second)
	observed := catalog.Check{Time: m.now(), Position: m.position}
	m.commit()
	observed.Segment = m.switchWAL()
	m.offsetIsSeen = true
	m.fragile = max(0, m.fragile-1)

	p := m.load()
	p.Observe(observed)
	required, optional := p.Tasks(effort)
	tasks := slices.Concat(required, optional)
	for _, task := range tasks {
		m.examine(p, task)
	}
	_, again := p.Tasks(catalog.OnlyNew)
	for _, task := range again {
		m.examine(p, task)
	}
	m.store(p.Record())
	return p.Assess(), len(tasks)
}

// failOver begins a timeline. The new primary can lack the last WAL files, which the old one has archived.
func (m *archiveModel) failOver() {
	fork := m.position
	lastFork := catalog.LSN(0)
	if len(m.history.Forks) > 0 {
		lastFork = m.history.Forks[len(m.history.Forks)-1].At
	}
	if back := m.commits[max(0, len(m.commits)-1-m.random.IntN(4))].End; back > max(lastFork, m.backups[0].Stop) && m.fragile == 0 {
		fork = back
	}

	m.commits = slices.DeleteFunc(m.commits, func(c simulatedCommit) bool { return c.End > fork })
	m.history.Forks = append(slices.Clone(m.history.Forks), catalog.Fork{Timeline: m.history.Timeline, At: fork})
	m.history.Timeline++
	m.position = fork + 64
	m.offsetIsSeen = false
}

// pause is an outage. A step of the clock that it hides from the checks can fail a restore, so it follows a check.
func (m *archiveModel) pause() {
	if m.offsetIsSeen {
		m.pass(10*time.Minute, 30*time.Hour)
		m.offsetIsSeen = false
	}
}

func (m *archiveModel) stepClock() {
	if !m.offsetIsSeen {
		return
	}
	m.offsetIsSeen = false
	m.everWrong = true
	m.fragile = 5
	if m.offset != 0 {
		m.offset = 0
		return
	}
	steps := []time.Duration{15 * time.Minute, 3 * time.Hour, 30 * 24 * time.Hour}
	m.offset = steps[m.random.IntN(len(steps))] * time.Duration(1-2*m.random.IntN(2))
}

func (m *archiveModel) loseObject() {
	names := slices.Sorted(maps.Keys(m.wal))
	if len(names) == 0 {
		return
	}
	name := names[m.random.IntN(len(names))]
	switch m.random.IntN(3) {
	case 0:
		m.lost[m.backups[m.random.IntN(len(m.backups))].Label] = true
	case 1:
		delete(m.wal, name)
	default:
		if m.sizes[catalog.DirectoryOf(name)][name] != 0 { // only then can a check know the right size
			m.wal[name], m.cut[name] = storedSize/2, true
		}
	}
}

func (m *archiveModel) act() {
	switch n := m.random.IntN(100); {
	case n < 35:
		m.commit()
	case n < 70:
		m.pass(time.Second, time.Minute)
		m.check(catalog.Routine)
	case n < 80:
		m.backUp()
	case n < 86:
		m.pause()
	case n < 91:
		m.failOver()
	case n < 95:
		m.stepClock()
	default:
		m.loseObject()
	}
}

// restore does what a restore does with the catalog, and returns where it stops.
func (m *archiveModel) restore(target time.Time) (catalog.Stop, error) {
	plan, candidates, err := m.load().PlanRestore(target)
	if err != nil {
		return catalog.Stop{}, err
	}
	index := slices.IndexFunc(candidates, m.isComplete)
	if index < 0 {
		return catalog.Stop{}, fmt.Errorf("none of the %d backups is complete", len(candidates))
	}

	finder := catalog.NewStopFinder(plan, candidates[index])
	certain := catalog.LSN(0)
	for n := m.history.Number(candidates[index].FirstWAL); m.wal[m.history.Name(n)] == storedSize && !finder.Done(); n++ {
		for _, c := range m.commits {
			if m.history.SegmentBefore(c.End) == n {
				finder.Add(c.Commit)
			}
		}
		certain = finder.Certain()
	}

	stop, err := finder.Result()
	if err == nil && stop.End < certain {
		err = fmt.Errorf("the replay ends at %s, but the WAL up to %s was certain", stop.End, certain)
	}
	return stop, err
}

// checkWindow restores the ends of a window, and times in between.
func (m *archiveModel) checkWindow(w spec.RecoveryWindow) {
	targets := []time.Time{w.From, w.Until, w.From.Add(time.Duration(m.random.Int64N(int64(w.Until.Sub(w.From)) + 1))).Truncate(time.Microsecond)}
	for range 3 {
		if c := m.commits[m.random.IntN(len(m.commits))]; c.Time.After(w.From) && c.Time.Before(w.Until) {
			targets = append(targets, c.Time, c.Time.Add(-time.Microsecond))
		}
	}

	for _, target := range targets {
		stop, err := m.restore(target)
		if err != nil {
			m.t.Fatalf("cannot restore %s in the window from %s to %s: %v", target, w.From, w.Until, err)
		}

		next := slices.IndexFunc(m.commits, func(c simulatedCommit) bool { return c.End > stop.End })
		if next < 0 || !m.commits[next].Time.After(target) {
			m.t.Fatalf("the restore to %s ends at %s, and lacks a commit from before that time", target, stop.End)
		}
		if next > 0 && !m.everWrong && m.commits[next-1].real.After(target) {
			m.t.Fatalf("the restore to %s has a commit from %s", target, m.commits[next-1].real)
		}
	}
}

// TestEveryTimeInTheWindowCanBeRestored runs random histories with failovers, clock steps, outages, lost objects and expiry.
func TestEveryTimeInTheWindowCanBeRestored(t *testing.T) {
	t.Parallel()
	for seed := range uint64(waittest.Seeds(waittest.Rounds(15, 400))) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			m := newArchiveModel(t, seed)
			for range 4 {
				for range 25 {
					m.act()
				}
				result, _ := m.check(catalog.Everything)
				for _, w := range result.Contents.Windows {
					m.checkWindow(w)
				}

				if result.NeedsBase && m.load().CompareClock(m.now()) == catalog.ClockIsAhead {
					m.backUp()
					if result, _ = m.check(catalog.Everything); result.NeedsBase {
						t.Fatalf("the check still fails after a base backup: %s", result.Problem)
					}
				}
				if !m.everWrong && (result.Problem != "" || !result.Window.Until.After(m.real.Add(-time.Minute))) {
					t.Fatalf("got the window %v and the problem %q at %s, want a window up to the present", result.Window, result.Problem, m.real)
				}
			}
		})
	}
}

// minutely runs routine checks until one fails, and returns how long that took and the most tasks of any check.
func (m *archiveModel) minutely(limit time.Duration) (result catalog.Assessment, took time.Duration, most int) {
	for start := m.real; result.Problem == "" && took < limit; took = m.real.Sub(start) {
		m.pass(55*time.Second, 56*time.Second)
		var tasks int
		result, tasks = m.check(catalog.Routine)
		most = max(most, tasks)
	}
	return result, took, most
}

func TestRoutineChecksFindLostBackupsInTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		lose  func(*archiveModel)
		limit time.Duration
	}{
		{"newest backup", func(m *archiveModel) { m.lost[m.backups[2].Label] = true }, 10 * time.Minute},
		{"full backup that the newest one needs", func(m *archiveModel) { m.lost[m.backups[0].Label] = true }, 10 * time.Minute},
		{"WAL of the newest backup", func(m *archiveModel) { m.wal[m.backups[2].FirstWAL] = 1 }, 10 * time.Minute},
		{"older backup", func(m *archiveModel) { m.lost[m.backups[1].Label] = true }, 24 * time.Hour},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newArchiveModel(t, 1)
			for range 2 {
				for range 200 {
					m.switchWAL()
				}
				m.backUp()
			}
			m.check(catalog.Everything)
			m.minutely(30 * time.Minute)
			m.pass(11*time.Hour, 11*time.Hour+time.Second)
			m.check(catalog.Routine)

			c.lose(m)
			result, took, most := m.minutely(c.limit)
			if !result.NeedsBase || !m.load().IsFullDue(m.now(), 14*24*time.Hour) {
				t.Errorf("after %s, got the problem %q, want a request for a full backup", took, result.Problem)
			}
			if most > 10 {
				t.Errorf("a check had %d tasks in an archive of 100 directories, want at most 10", most)
			}
		})
	}
}
