package fullarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/space"
	"supd/supervisor/sys/xslices"
)

// Search is archive.Search for this kind of repository.
func Search(ctx context.Context, call *archive.Call) error { return archive.Search(ctx, call, Open) }

// Restore is the command that fills a directory as the restore block says.
func Restore(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs("SCRIPT", "DIRECTORY"); err != nil {
		return err
	}
	remote, err := Open(call, archive.ForRestore)
	if err != nil {
		return err
	}
	target, err := call.RestoreTime()
	if err != nil {
		return err
	}

	now := time.Now()
	if target.After(now) { // this node's clock is behind, and must not make the backups look misdated
		now = target
	}
	l, err := remote.chooseLineage(ctx, target, now)
	if err != nil {
		return err
	}

	dir := call.Args[1]
	monitor := &space.Monitor{Work: "the restore", Node: call.Node(), Record: filepath.Join(filepath.Dir(dir), space.RecordFile)}
	return withScript(call, call.Args[0], filepath.Join(call.RunDir, "restore"), func(s script) error {
		work := func(ctx context.Context) error {
			return l.restoreTo(ctx, s, target, dir, monitor)
		}
		return monitor.Run(ctx, work, func() error { return os.RemoveAll(dir) })
	})
}

// chooseLineage also considers the backups that have ended since a lineage's last check, because a listing shows them.
func (r *Remote) chooseLineage(ctx context.Context, target, now time.Time) (*lineage, error) {
	all, err := r.call.Lineages(ctx, r)
	if err != nil {
		return nil, err
	}

	listed := map[string]*lineage{}
	for i, l := range all {
		if l.Unreadable != nil {
			continue
		}
		found, err := r.listLineage(ctx, l, now)
		if err != nil {
			all[i].Unreadable = err
			continue
		}
		listed[l.ID] = found
		all[i].Record, all[i].Unreadable = found.summarize(ctx)
	}
	chosen, err := catalog.ChooseSnapshotLineage(all, r.call.RestoreLineage(), target)
	return listed[chosen.ID], err
}

// restoreTo restores the backup that a time selects. If that backup is damaged, the restore fails. An earlier one would lack changes
// that the user has asked for, and clients would write to it before anyone noticed, so the user must choose it by its time.
func (l *lineage) restoreTo(ctx context.Context, s script, target time.Time, dir string, monitor *space.Monitor) error {
	candidates := l.snapshots.Candidates(target)
	if len(candidates) == 0 {
		return fmt.Errorf("lineage %s no longer has a backup from before that time. Choose a later time", l.ID)
	}

	snapshot := candidates[0]
	_, err := l.restore(ctx, s, snapshot, dir, monitor)
	if _, isDamage := errors.AsType[*damage](err); isDamage {
		return fmt.Errorf("%w. %s", err, l.offerEarlier(candidates[1:]))
	} else if err != nil {
		return err
	}

	when := catalog.Readable(snapshot.End)
	if snapshot.Misdated {
		when = "a time before " + catalog.Readable(l.snapshots.TimeOf(snapshot))
	}
	s.call.Restored("the data is that of %s, from backup %s of lineage %s", when, snapshot.ID(), l.ID)
	return nil
}

// offerEarlier returns a sentence that says how to restore the first of these backups that seems intact.
func (l *lineage) offerEarlier(earlier []*catalog.Snapshot) string {
	snapshot, found := xslices.Find(earlier, func(s *catalog.Snapshot) bool { return s.Problem() == "" && !s.Misdated })
	if !found {
		return "Lineage " + l.ID + " has no earlier backup that is intact"
	}
	return "To restore older data instead, pass --time " + catalog.Readable(snapshot.End) + " to supctl restore, or put that time into the restore block"
}

// restore turns one backup into a database in dir, for a restore and for its test.
func (l *lineage) restore(ctx context.Context, s script, snapshot *catalog.Snapshot, dir string, monitor *space.Monitor) (d details, err error) {
	if snapshot.Complete() {
		if !snapshot.Sealed() && l.remote.sealing() != "" {
			return nil, fmt.Errorf("lineage %s is not encrypted. Restore it with a secret that has no passphrase", l.ID)
		}
		if d, err = l.describe(ctx, snapshot); err != nil {
			return nil, err
		}
	}
	if d == nil {
		return nil, &damage{snapshot: snapshot, cause: cmp.Or(snapshot.Problem(), "its description is corrupt"), certain: true}
	}

	if err := cmp.Or(emptyDirectory(dir), monitor.Admit(snapshot.ID(), space.Need{Dir: dir, Bytes: d.number("size")})); err != nil {
		return nil, err
	}
	s.call.Say("restoring the backup of %s, which has %d MiB", catalog.Readable(snapshot.End), d.number("size")>>20)
	if err := l.extract(ctx, s, snapshot, step{name: stepExtract, dir: dir, details: d}); err != nil {
		return nil, err
	}

	began := time.Now()
	stop := reportProgress(s.call, func() string {
		return fmt.Sprintf("preparing the backup of %s, for %s so far", catalog.Readable(snapshot.End), time.Since(began).Round(time.Second))
	})
	defer stop()
	err = s.run(ctx, step{name: stepPrepare, dir: dir, details: d})
	if isSuspect(err) {
		return nil, &damage{snapshot: snapshot, cause: err.Error()}
	}
	return d, err
}

// Test is the command that restores the newest backup below a directory, and checks the data.
func Test(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs("SCRIPT", "DIRECTORY"); err != nil {
		return err
	}
	run, err := call.Run()
	if err != nil {
		return err
	}
	remote, err := Open(call, archive.ForArchive)
	if err != nil {
		return err
	}
	l, err := remote.loadLineage(ctx, run.Lineage)
	if err != nil {
		return err
	}
	if l.Record.Until.IsZero() {
		return fmt.Errorf("node %s cannot see the backups of lineage %s. A directory must be shared by all nodes", call.Node(), l.ID)
	}

	snapshot, _, err := l.newest(ctx)
	if err != nil {
		return err
	}
	if snapshot == nil {
		return call.Ask(archive.NeedsBase, "node %s finds no complete backup in lineage %s", call.Node(), l.ID)
	}

	err = withScript(call, call.Args[0], call.Args[1], func(s script) error {
		monitor := &space.Monitor{Work: "the restore test", Node: call.Node(), Record: s.work + space.RecordFile}
		work := func(ctx context.Context) error { return l.test(ctx, s, snapshot, monitor) }
		return monitor.Run(ctx, work, func() error { return os.RemoveAll(s.work) })
	})
	if _, isDamage := errors.AsType[*damage](err); isDamage {
		call.Tell(archive.Report{Needs: archive.NeedsBase, Damaged: snapshot.ID()})
	} else if isSuspect(err) { // the backup can be restored, and may be a true copy of a damaged database
		call.Tell(archive.Report{Needs: archive.NeedsBase})
	}
	return err
}

func (l *lineage) test(ctx context.Context, s script, snapshot *catalog.Snapshot, monitor *space.Monitor) error {
	dir := filepath.Join(s.work, "data")
	d, err := l.restore(ctx, s, snapshot, dir, monitor)
	if err != nil {
		return err
	}
	if err := s.run(ctx, step{name: stepVerify, dir: dir, details: d}); err != nil {
		return err
	}
	s.call.Say("restored and verified the backup of %s", catalog.Readable(snapshot.End))
	return nil
}
