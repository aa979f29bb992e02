package sim

import (
	"math/rand/v2"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// backupName is the name of every set's only backup.
const backupName = "nightly"

// backupWorld draws what happens to backups, and records what their commands did.
type backupWorld struct {
	rng  *rand.Rand
	runs map[uint64]*backupRun // by ID
	// archives is nil unless EnableArchives was called.
	archives *archiveWorld
}

// backupRun is a command that an agent has started. It is killed if that agent exits.
type backupRun struct {
	agent     *agent
	until     time.Duration
	succeeded bool
}

// EnableBackups gives most definitions a backup, which operators also request. Call it before Walk.
func (w *World) EnableBackups() {
	w.backups = &backupWorld{rng: rand.New(rand.NewPCG(w.seed, 0xbac)), runs: map[uint64]*backupRun{}}
}

// backupsOf returns the backups of one version of a definition. Their interval is longer than any walk.
func (w *World) backupsOf(version int) []spec.Backup {
	if w.backups == nil || version%4 == 0 {
		return nil
	}
	return []spec.Backup{{Name: backupName, Command: []string{"dump"}, Every: spec.Duration(1000 * time.Hour)}}
}

func (w *World) requestBackup() {
	w.requestArchiveRun()
	w.requestRestore()
	if b := w.backups; b != nil && b.rng.IntN(10) == 0 {
		w.submit(&state.RequestBackup{Namespace: namespace, Set: w.ops[b.rng.IntN(len(w.ops))].name, Name: backupName})
	}
}

// runBackups runs the backups that the log requests of a member, and adds their outcomes to the member's results.
func (a *agent) runBackups(t *tracked) {
	w, requested := a.host.world, t.part.BackupsRequested(a.run)
	for _, b := range requested {
		id := b.Running.ID
		run := w.backups.runs[id]
		if run == nil {
			run = &backupRun{agent: a, until: w.now + time.Duration(w.backups.rng.Int64N(int64(8*time.Second)))}
			w.backups.runs[id] = run
		}
		if run.agent != a {
			w.check.fail("D6", "%s starts run %d of a backup a second time", a.host.name, id)
		}
		if w.now < run.until || t.results.HasBackup(id) {
			continue
		}

		result := state.BackupResult{Run: id}
		run.succeeded = a.host.procs[t.id] != nil && (w.faultsOver || w.backups.rng.IntN(4) > 0)
		if !run.succeeded {
			result.Failure = "the command exited with status 1"
		}
		result.Archive = w.archiveReport(b.Name, id, run.succeeded)
		w.say("%s: run %d of the backup of %s ends, succeeded: %v", a.host.name, id, t.id, run.succeeded)
		t.results = t.results.WithBackup(result, requested)
	}
}

// repeatBackups requests the backups that have failed after a time. Their backoff could outlast the rest of a walk.
// It also resumes those that a loss of data has suspended, which only an operator may do.
func (w *World) repeatBackups(failedAfter time.Time) {
	for s := range w.check.ref.Sets("") {
		for _, b := range s.Backups {
			if b.AwaitsRequest || b.IsPinned || (b.Failures > 0 && b.LastFailure.EndedAt.After(failedAfter)) {
				w.submit(&state.RequestBackup{Namespace: namespace, Set: s.Meta.Name, Name: b.Name})
			}
		}
	}
}

// isBackupCommand reports whether the planner may propose c in a frozen cluster.
func isBackupCommand(c state.Command) bool {
	switch c.(type) {
	case *state.StartBackup, *state.FailBackup:
		return true
	}
	return false
}

// checkBackups checks that the log records no success that did not happen.
func (c *checker) checkBackups() {
	if c.world.backups == nil {
		return
	}
	for s := range c.ref.Sets("") {
		for _, b := range s.Backups {
			if last := b.LastSuccess; last != nil && (c.world.backups.runs[last.ID] == nil || !c.world.backups.runs[last.ID].succeeded) {
				c.fail("D6", "run %d of the backup of %s is recorded as a success, but did not succeed", last.ID, s.Meta.Name)
			}
		}
	}
}

// unfinishedBackups lists the backups that are running, or that have members and still owe a success.
func (c *checker) unfinishedBackups() (out []string) {
	for s := range c.ref.Sets("") {
		for _, b := range s.Backups {
			owesSuccess := b.LastSuccess == nil || b.Failures > 0 || !b.Requested.IsZero() || b.AwaitsRequest
			if b.Running != nil || (s.Replicas() > 0 && owesSuccess && !c.awaitsArchiveRollout(s, b.Name)) {
				out = append(out, s.Meta.Name+" has an unfinished backup")
			}
		}
	}
	return out
}
