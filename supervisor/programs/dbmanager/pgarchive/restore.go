package pgarchive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/postgres"
	"supd/supervisor/programs/dbmanager/space"
	"supd/supervisor/spec"
)

// Search is archive.Search for this kind of repository.
func Search(ctx context.Context, call *archive.Call) error { return archive.Search(ctx, call, Open) }

// Choose is the command that prints the lineage that the restore block selects, and its version of PostgreSQL.
func Choose(ctx context.Context, call *archive.Call) error {
	repo, err := Open(call, archive.ForRestore)
	if err != nil {
		return err
	}
	all, err := call.Lineages(ctx, repo)
	if err != nil {
		return err
	}
	chosen, err := repo.choose(ctx, all)
	if err != nil {
		return err
	}
	if _, err := repo.openLineage(ctx, chosen.ID); err != nil {
		return err
	}
	_, err = fmt.Fprintln(call.Stdout, chosen.ID, chosen.Record.Version)
	return err
}

// choose reads the files of the lineages without a record, and of the others if their records do not lead to a choice.
func (r *Repository) choose(ctx context.Context, all []catalog.Lineage) (catalog.Lineage, error) {
	when, err := r.call.RestoreTime()
	if err != nil {
		return catalog.Lineage{}, err
	}

	stored := slices.Clone(all)
	complete := func(isNeeded func(catalog.Record) bool) (catalog.Lineage, error) {
		for i, l := range stored {
			if l.Unreadable == nil && isNeeded(l.Record) {
				all[i].Record, all[i].Unreadable = r.summarize(ctx, l)
			}
		}
		return r.call.ChooseLineage(all)
	}

	chosen, err := complete(func(record catalog.Record) bool { return record.Until.IsZero() })
	if err == nil || when.IsZero() {
		return chosen, err
	}
	return complete(func(record catalog.Record) bool {
		return catalog.IsPostgres(record) && !record.Until.IsZero() && record.Checked.Before(when)
	})
}

// restore is the recovery of a new set.
type restore struct {
	recovery
	// admitted has the directories of tablespaces that the restore has checked. It fills them itself afterward.
	admitted map[string]bool
}

// Restore is the command that recovers a lineage into the subdirectory .supd-new of PGDATA and of each tablespace.
func Restore(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs("SCRIPT", "PROGRAMS", "LINEAGE"); err != nil {
		return err
	}
	when, err := call.RestoreTime()
	if err != nil {
		return err
	}
	repo, err := Open(call, archive.ForRestore)
	if err != nil {
		return err
	}

	r := &restore{admitted: map[string]bool{}}
	r.script, r.admit = call.Args[0], r.admitTablespace
	r.tools = postgres.Tools{Env: call.Env, Dir: call.Args[1], Data: filepath.Join(call.Env.Get("PGDATA"), space.Staging)}
	if r.lineage, err = repo.openLineage(ctx, call.Args[2]); err != nil {
		return err
	}

	r.monitor = &space.Monitor{Work: "the restore", Node: call.Node(), Record: filepath.Join(call.Env.Get("PGDATA"), space.RecordFile)}
	err = r.monitor.Run(ctx, func(ctx context.Context) error { return r.recover(ctx, when) }, r.discard)
	if _, isGap := errors.AsType[*lostWAL](err); isGap && when.IsZero() {
		return fmt.Errorf("%w. To restore the part before the gap, add a time to the restore block", err)
	} else if isGap {
		return fmt.Errorf("%w. Choose an earlier time", err)
	}
	return err
}

func (r *restore) recover(ctx context.Context, when time.Time) error {
	backups, err := r.backups(ctx)
	if err != nil {
		return err
	}
	c, err := r.catalogFor(ctx, backups, when)
	if err != nil {
		return err
	}
	target, candidates, err := c.PlanRestore(when)
	if err != nil {
		return fmt.Errorf("cannot restore lineage %s: %w", r.id, err)
	}

	backup, skipped, err := r.copyFirstIntact(ctx, candidates, backups, when)
	if err != nil {
		return err
	}
	stop, err := r.replay(ctx, backup, target, nil)
	if err != nil {
		return err
	}
	if err := r.finish(ctx); err != nil {
		return err
	}

	result := "no transaction has committed since " + catalog.Readable(backup.Time)
	if !stop.LastCommit.IsZero() {
		result = "the last commit was at " + stop.LastCommit.Format(spec.RestoreTimeLayout)
	}
	if when.IsZero() && r.record.Until.IsZero() {
		skipped += ". No check is recorded in its file " + catalog.RecordFile + ", so the loss of its last WAL files would not show"
	}
	r.call.Restored("%s, from backup %s of lineage %s%s", result, backup.Label, r.id, skipped)
	return nil
}

// catalogFor sets the history and the last WAL file that a restore to a time needs, and returns their catalog.
func (r *restore) catalogFor(ctx context.Context, backups []catalog.Backup, when time.Time) (c *catalog.Postgres, err error) {
	switch {
	case when.IsZero():
		r.extent, err = r.findEnd(ctx)
	case catalog.Lineage{Record: r.record.Record}.Covers(when):
		r.extent, err = r.recordedEnd(ctx)
	default:
		c, r.extent, err = r.survey(ctx, backups)
		return c, err
	}

	if err != nil {
		return nil, err
	}
	return catalog.NewPostgres(r.record, r.history, backups), nil
}

// copyFirstIntact copies the first candidate that is intact. All lead to the same data. skipped is a clause about the others.
func (r *restore) copyFirstIntact(ctx context.Context, candidates, all []catalog.Backup, when time.Time) (b catalog.Backup, skipped string, err error) {
	var firstProblem string
	for _, b := range candidates {
		if when.IsZero() {
			if err := r.needWAL(ctx, b); err != nil {
				return b, "", err
			}
		}
		problem, err := r.tryCopy(ctx, b, all, when)
		if err != nil || problem == "" {
			return b, skipped, err
		}

		r.call.Say("the backup %s is damaged: %s", b.Label, problem)
		if firstProblem == "" {
			firstProblem = fmt.Sprintf("the backup %s is damaged: %s", b.Label, problem)
			skipped = ", because the later backup " + b.Label + " is damaged"
		}
	}
	return b, "", fmt.Errorf("%s. No earlier backup is intact", firstProblem)
}

// needWAL finds a gap before the copy, which can take hours.
func (r *restore) needWAL(ctx context.Context, b catalog.Backup) error {
	for _, d := range r.history.Directories(r.history.Number(b.FirstWAL), r.last) {
		listed, err := r.listWAL(ctx, d.Name)
		if err != nil {
			return err
		}
		sizes := catalog.WALIn(listed)
		for n := d.First; n <= d.Last; n++ {
			if name := r.history.Name(n); sizes[name] == 0 {
				return &lostWAL{name: name, state: "missing"}
			}
		}
	}
	return nil
}

// tryCopy returns a clause if the backup is damaged.
func (r *restore) tryCopy(ctx context.Context, b catalog.Backup, all []catalog.Backup, when time.Time) (problem string, err error) {
	listed, err := r.listBackup(ctx, b, all)
	if err != nil {
		return "", err
	}
	manifest, problem, err := r.inspect(ctx, b, listed)
	if problem != "" || err != nil {
		return problem, err
	}

	var mappings []string
	dirs := []string{r.tools.Data}
	needs := []space.Need{{Dir: r.tools.Data, Bytes: b.Size}}
	for _, oid := range slices.Sorted(maps.Keys(manifest.Tablespaces)) {
		path := manifest.Tablespaces[oid]
		if err := r.checkLocation(path); err != nil {
			return "", err
		}
		dirs = append(dirs, filepath.Join(path, space.Staging))
		needs = append(needs, space.Need{Dir: path, Bytes: manifest.TablespaceBytes[oid]})
		needs[0].Bytes -= manifest.TablespaceBytes[oid]
		mappings = append(mappings, "--tablespace-map="+oid+"="+filepath.Join(path, space.Staging))
	}
	for _, dir := range dirs {
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
			return "", fmt.Errorf("user %s cannot write to %s. Name its owner in runAsUser: %w", r.call.User(), filepath.Dir(dir), err)
		}
	}
	if err := r.monitor.Admit(r.id+" "+when.UTC().String(), needs...); err != nil {
		return "", err
	}

	if err = r.copyBackup(ctx, b, mappings); !isDamage(err) {
		return "", err
	}
	return err.Error(), r.discard()
}

// discard removes the partial copy. The replay creates a tablespace that is newer than the backup directly in its location.
func (r *restore) discard() error {
	data := r.tools.Data
	replayed, err := fs.Glob(os.DirFS(data), "pg_tblspc/*/PG_"+r.record.Version+"_*")
	for _, dir := range replayed {
		dir = filepath.Join(data, dir)
		if location, notLink := os.Readlink(filepath.Dir(dir)); notLink == nil && r.admitted[location] {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}

	for location := range r.admitted {
		err = errors.Join(err, os.RemoveAll(filepath.Join(location, space.Staging)))
	}
	return errors.Join(err, os.RemoveAll(data))
}

// admitTablespace checks a directory once, because the replay can drop a tablespace and create another one there.
func (r *restore) admitTablespace(path string) error {
	if r.admitted[path] {
		return nil
	}
	if err := r.checkLocation(path); err != nil {
		return err
	}
	return r.monitor.Watch(path)
}

// checkLocation creates the directory of a tablespace, and fails if a database has one there. A host path can hold that
// of the archived set itself, and the replay would overwrite its tables.
func (r *restore) checkLocation(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return fmt.Errorf("cannot make %s as user %s: mount a volume there", path, r.call.User())
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "PG_"+r.record.Version+"_") }) {
		return fmt.Errorf("%s on node %s already contains a tablespace, which the restore would overwrite. Mount a volume or an empty directory there",
			path, r.call.Node())
	}
	r.admitted[path] = true
	return nil
}

// finish gives the copy its settings back, and points its links at the final locations of the tablespaces.
func (r *restore) finish(ctx context.Context) error {
	data := r.tools.Data
	path := filepath.Join(data, autoConf)
	err := errors.Join(os.RemoveAll(filepath.Join(data, "postmaster.opts")), os.RemoveAll(filepath.Join(data, "backup_label.old")),
		os.WriteFile(path, r.settings, 0o600))
	if err != nil {
		return err
	}

	overrides, err := r.neededOverrides(ctx)
	if err != nil {
		return err
	}
	for _, line := range overrides {
		r.call.Say("adding %s to the backup's configuration", line)
		r.settings = fmt.Appendf(r.settings, "\n%s\n", line)
	}
	if err := os.WriteFile(path, r.settings, 0o600); err != nil {
		return err
	}
	return r.relinkTablespaces()
}

// neededOverrides returns the settings in which the copy must differ from the backup's files.
func (r *restore) neededOverrides(ctx context.Context) (lines []string, err error) {
	configured := func(name string) string {
		value, _ := r.tools.Command(ctx, "postgres", "-D", r.tools.Data, "-C", name).Output() // an unknown value is overridden
		return strings.TrimSpace(string(value))
	}

	// The original's files can have an archive_command from before its archive block.
	if configured("archive_mode") != "off" {
		lines = append(lines, "archive_mode = 'off'")
	}

	// The original may have raised this limit after the backup, and the server does not start unless all transactions fit.
	prepared, err := os.ReadDir(filepath.Join(r.tools.Data, "pg_twophase"))
	if limit, _ := strconv.Atoi(configured("max_prepared_transactions")); limit < len(prepared) {
		lines = append(lines, fmt.Sprint("max_prepared_transactions = ", len(prepared)))
	}
	return lines, err
}

func (r *restore) relinkTablespaces() error {
	dir := filepath.Join(r.tools.Data, "pg_tblspc")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	unused := maps.Clone(r.admitted)
	for _, entry := range entries {
		if entry.Type() != fs.ModeSymlink {
			continue
		}
		link := filepath.Join(dir, entry.Name())
		location, err := os.Readlink(link)
		if err != nil {
			return err
		}
		if final, isStaged := strings.CutSuffix(location, "/"+space.Staging); isStaged {
			delete(unused, final)
			if err := errors.Join(os.Remove(link), os.Symlink(final, link)); err != nil {
				return err
			}
		}
	}

	for path := range unused { // the replay has dropped the tablespace, or has created it again in its final location
		err = errors.Join(err, os.RemoveAll(filepath.Join(path, space.Staging)))
	}
	return err
}
