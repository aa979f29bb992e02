package ui_test

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestArchiveOfASet(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	n.PutArchiveProgram(spec.DefaultNS, true)
	n.Put(servertest.Archived(3))
	n.FillArchive(spec.DefaultNS, "web")
	check := func(failure string, needs state.ArchiveNeed) {
		n.Do(&state.RequestBackup{Namespace: spec.DefaultNS, Set: "web", Name: spec.ArchiveCheck})
		n.Settle()
		n.EndRun(spec.DefaultNS, "web", spec.ArchiveCheck, failure, state.ArchiveReport{Needs: needs})
	}

	s := serveCluster(t, n).enter()
	s.shows("set?name=web", "Any time from", "A restore test last succeeded", "/srv/backups")
	s.shows("member?name=web-0", "backup-archive-test")

	check("the WAL file 07 is missing", state.NeedsBase)
	serveCluster(t, n).enter().shows("set?name=web", "No time is known to be recoverable", "A check found a gap", "the WAL file 07 is missing")

	check("another history", state.NeedsLineage)
	serveCluster(t, n).enter().shows("set?name=web", "Earlier lineage", "no longer continues the archived history", "No restore test has succeeded yet")
}

func TestTheTimeAxisShowsWindowsGapsAndBackups(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	n.PutArchiveProgram(spec.DefaultNS, true)
	n.Put(servertest.Archived(3))
	n.FillArchive(spec.DefaultNS, "web")
	n.Do(&state.RequestBackup{Namespace: spec.DefaultNS, Set: "web", Name: spec.ArchiveCheck})
	n.Settle()

	daysAgo := func(days time.Duration) time.Time { return n.Now().Add(-days * 24 * time.Hour) }
	n.EndRun(spec.DefaultNS, "web", spec.ArchiveCheck, "", state.ArchiveReport{
		Window: spec.RecoveryWindow{From: daysAgo(2), Until: daysAgo(0), Continuous: true},
		Contents: &spec.ArchiveContents{
			Windows: []spec.RecoveryWindow{{From: daysAgo(4), Until: daysAgo(3), Continuous: true}},
			Backups: []spec.ArchivedBackup{
				{ID: "a", Time: daysAgo(4), Type: spec.FullBackup, State: spec.BackupIntact},
				{ID: "b", Time: daysAgo(2), Type: spec.DifferentialBackup, State: spec.BackupIntact},
				{ID: "c", Time: daysAgo(1), Type: spec.DifferentialBackup, State: spec.BackupDamaged, Problem: "a file is missing"},
			},
		},
	})
	serveCluster(t, n).enter().shows("set?name=web", "A gap from "+daysAgo(3).Format(time.RFC3339), "Full backup of", "a file is missing")
}
