package sim

import (
	"fmt"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// archiveWorld records what the archives' runs have done.
type archiveWorld struct {
	lineages map[uint64]string // the lineage in which each run started, by its ID
	// fullRequests has the index of the latest request for a full backup, by lineage.
	fullRequests map[string]uint64
	restores     bool
}

// EnableArchives is EnableBackups, and also gives most sets of one member an archive. Call it before Walk.
func (w *World) EnableArchives() {
	w.EnableBackups()
	w.backups.archives = &archiveWorld{lineages: map[uint64]string{}, fullRequests: map[string]uint64{}}
}

func (w *World) hasArchives() bool { return w.backups != nil && w.backups.archives != nil }

// chooseArchive sets the archive of one version of a definition. A new set gets one member, because an archive needs that.
func (w *World) chooseArchive(o *operated, s *spec.StatefulSetSpec, version int) {
	if !w.hasArchives() {
		return
	}

	current := w.check.sets[namespace+"/"+o.name]
	if current == nil {
		s.Replicas = new(1)
	}
	s.Archive = nil
	isSingle := (s.Replicas == nil || *s.Replicas <= 1) && (current == nil || current.replicas <= 1)
	if isSingle && version%5 != 0 {
		s.Archive = &spec.ArchiveSpec{To: fmt.Sprint("/backups/", version/7)}
		s.Processes[0].Image = "db" // the revision then keeps the definition, which a rollback returns to
	}
}

// addArchive adds the definition's archive to its template, as resolving does. The intervals are longer than any walk.
func addArchive(put *state.PutSet) {
	if put.Spec.Archive == nil {
		return
	}

	put.Template.Archive = put.Spec.Archive
	put.Template.Processes = slices.Clone(put.Template.Processes)
	main := &put.Template.Processes[0]
	main.Backups = put.Spec.Backups()
	for i := range main.Backups {
		main.Backups[i].Command, main.Backups[i].Every = []string{"dump"}, spec.Duration(1000*time.Hour)
	}
}

// requestArchiveRun sometimes requests one of an archive's backups, in place of their schedules.
func (w *World) requestArchiveRun() {
	if !w.hasArchives() || w.backups.rng.IntN(4) > 0 {
		return
	}
	r, names := w.backups.rng, []string{spec.ArchiveBase, spec.ArchiveCheck, spec.ArchiveTest}
	request := &state.RequestBackup{Namespace: namespace, Set: w.ops[r.IntN(len(w.ops))].name, Name: names[r.IntN(len(names))]}
	request.Full = request.Name == spec.ArchiveBase && r.IntN(2) == 0
	w.submit(request)
}

// archiveReport draws what a run prints. A window ends at the run's ID in seconds, so that the checker knows its origin.
func (w *World) archiveReport(backup string, run uint64, succeeded bool) (report state.ArchiveReport) {
	r := w.backups.rng
	switch {
	case !spec.IsArchiveBackup(backup):
	case succeeded && backup == spec.ArchiveCheck:
		report.Window = spec.RecoveryWindow{From: time.Unix(1, 0).UTC(), Until: time.Unix(int64(run), 0).UTC(), Continuous: true}
		report.Gaps = r.IntN(2)
		if r.IntN(2) == 0 {
			report.Contents = &spec.ArchiveContents{Backups: []spec.ArchivedBackup{{ID: fmt.Sprint(run), Time: report.Window.Until}}}
		}
	case !succeeded && !w.faultsOver:
		report.Needs = []state.ArchiveNeed{"", state.NeedsBase, state.NeedsLineage}[r.IntN(3)]
	}
	return report
}

// checkArchives checks the effect of an accepted command on the archives.
func (c *checker) checkArchives(before *state.View, cmd state.Command) {
	if !c.world.hasArchives() {
		return
	}

	switch cmd := cmd.(type) {
	case *state.RequestBackup:
		if cmd.Full {
			c.world.backups.archives.fullRequests[before.Set(cmd.Namespace, cmd.Set).Archive.Lineage] = c.ref.Index
		}
	case *state.StartBackup:
		if s := before.Set(cmd.Namespace, cmd.Set); s.IsArchiveBackup(cmd.Name) {
			c.world.backups.archives.lineages[c.ref.Index] = s.Archive.Lineage
			if cmd.Name == spec.ArchiveBase {
				c.checkFullRequest(c.ref.Set(cmd.Namespace, cmd.Set))
			}
			if cmd.Name == spec.ArchiveTest && s.Archive.Window.From.IsZero() {
				c.fail("archive", "the restore test of %s starts without a window", cmd.Set)
			}
		}
	case *state.SwitchVolumes:
		was, is := before.Set(cmd.Namespace, cmd.Set).Archive, c.ref.Set(cmd.Namespace, cmd.Set).Archive
		if restoresSnapshot := cmd.Ordinal == nil; restoresSnapshot && was != nil {
			c.accepted["SwitchVolumes with an archive"]++
			if is.Lineage <= was.Lineage {
				c.fail("archive", "%s continues lineage %s after a snapshot was restored", cmd.Set, is.Lineage)
			}
		}
	}

	c.checkRestoresLast(before, cmd)
	for s := range c.ref.Sets("") {
		c.checkArchiveOf(s)
	}
}

// checkFullRequest checks that a starting base backup is full exactly if none has succeeded since the latest request for one.
func (c *checker) checkFullRequest(s *state.Set) {
	base, _ := c.ref.Backup(s, spec.ArchiveBase)
	requested := c.world.backups.archives.fullRequests[s.Archive.Lineage]
	isOpen := requested > 0 && (base.LastSuccess == nil || base.LastSuccess.ID < requested)
	if base.Running.Full != isOpen {
		c.fail("archive", "the base backup of %s has full = %t, but the latest request for a full one is entry %d", s.Meta.Name, base.Running.Full, requested)
	}
}

// checkArchiveOf checks that an archive holds one database, and that all its results come from runs of its own lineage.
func (c *checker) checkArchiveOf(s *state.Set) {
	if (s.Archive != nil) != (s.Spec.Archive != nil) {
		c.fail("archive", "%s has the archive %+v, but its definition has %+v", s.Meta.Name, s.Archive, s.Spec.Archive)
	}
	if s.Archive == nil {
		return
	}
	if s.Replicas() > 1 {
		c.fail("archive", "%s archives %d databases into one lineage", s.Meta.Name, s.Replicas())
	}

	var runs []uint64
	if until := s.Archive.Window.Until; !until.IsZero() {
		runs = append(runs, uint64(until.Unix()))
	}
	for _, b := range s.Archive.Contents.Backups {
		runs = append(runs, uint64(b.Time.Unix()))
	}
	for _, b := range s.Backups {
		for _, run := range []*state.BackupRun{b.Running, b.LastSuccess, b.LastFailure} {
			if run != nil && s.IsArchiveBackup(b.Name) {
				runs = append(runs, run.ID)
			}
		}
	}
	for _, id := range runs {
		if started := c.world.backups.archives.lineages[id]; started != s.Archive.Lineage {
			c.fail("archive", "run %d of %s started in lineage %q, but counts for %s", id, s.Meta.Name, started, s.Archive.Lineage)
		}
	}
}

// awaitsArchiveRollout reports whether a backup cannot run because the set's member has not been restarted for its archive.
func (c *checker) awaitsArchiveRollout(s *state.Set, backup string) bool {
	return s.IsArchiveBackup(backup) && !slices.ContainsFunc(c.ref.SetMembers(s.Meta.Namespace, s.Meta.Name), func(m *state.Member) bool {
		r := c.ref.Revision(m.Namespace, m.Set, m.Revision)
		return r != nil && r.Template.Archive.SameLocation(s.Spec.Archive)
	})
}
