package pgarchive

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
)

// This file reads lineages without a server, and without changing them.

// findingsLast is how long after a check a reader relies on its findings.
const findingsLast = time.Hour

// surveyed is a lineage with its catalog, which is nil if the lineage is empty.
type surveyed struct {
	*lineage
	catalog *catalog.Postgres
	all     []catalog.Backup
}

func (r *Repository) surveyLineage(ctx context.Context, of catalog.Lineage) (s surveyed, err error) {
	if s.lineage, err = r.lineageOf(ctx, of); err != nil || s.record.Database == "" {
		return s, err
	}
	s.readOnly = true
	if s.all, err = s.backups(ctx); err != nil {
		return s, err
	}
	s.catalog, _, err = s.survey(ctx, s.all)
	return s, err
}

// Summarize implements archive.Repository.
func (r *Repository) Summarize(ctx context.Context, id string) (catalog.Record, error) {
	record, err := r.call.LoadRecord(ctx, r, id)
	if err != nil || !record.Until.IsZero() {
		return record, err
	}
	return r.summarize(ctx, catalog.Lineage{ID: id, Record: record})
}

// summarize extends a record to all backups and commits. A lost lineage keeps its times, so that it fails only their restores.
func (r *Repository) summarize(ctx context.Context, of catalog.Lineage) (catalog.Record, error) {
	switch s, err := r.surveyLineage(ctx, of); {
	case errors.Is(err, errLostIndex) && !of.Record.Until.IsZero():
		return of.Record, nil
	case s.catalog == nil:
		return of.Record, err
	default:
		return s.catalog.Summary(), nil
	}
}

// List describes a lineage. It examines all files, unless the checks of a running set do.
func (r *Repository) List(ctx context.Context, of catalog.Lineage) (spec.ListedLineage, error) {
	listed := spec.ListedLineage{ID: of.ID}
	s, err := r.surveyLineage(ctx, of)
	if errors.Is(err, errLostIndex) {
		listed.Warning, err = err.Error(), nil
	}
	if s.catalog == nil {
		return listed, err
	}

	var deadline time.Time
	if time.Since(of.Record.Checked).Abs() < findingsLast {
		deadline = time.Now().Add(optionalTime)
	}
	err = s.examine(ctx, s.catalog, s.all, catalog.Everything, deadline)
	listed.Software, listed.Version, listed.ArchiveContents = "postgres", s.record.Version, s.catalog.Contents()
	return listed, err
}

// Examine implements archive.Repository. It keeps the findings of an unfinished examination as a record in the run directory.
func (r *Repository) Examine(ctx context.Context, id string, deadline time.Time) (contents spec.ArchiveContents, err error) {
	progress := r.call.Path("archive-examining-" + id)
	record, continues := readProgress(progress)
	if !continues {
		if record, err = r.call.LoadRecord(ctx, r, id); err != nil {
			return contents, err
		}
	}

	s, err := r.surveyLineage(ctx, catalog.Lineage{ID: id, Record: record})
	if errors.Is(err, errLostIndex) || isDamage(err) {
		contents.Warning, err = err.Error(), nil
	}
	if s.catalog == nil {
		return contents, err
	}

	if !continues {
		s.catalog.ForgetListings()
	}
	if err := s.examine(ctx, s.catalog, s.all, catalog.OnlyNew, deadline); err != nil {
		return contents, err
	}
	if _, left := s.catalog.Tasks(catalog.OnlyNew); len(left) == 0 {
		return s.catalog.Contents(), os.RemoveAll(progress)
	}

	text, err := s.catalog.Record().Format()
	if err != nil {
		return contents, err
	}
	return contents, cmp.Or(durable.WriteFile(progress, []byte(text), 0o600), archive.ErrContinues)
}

// readProgress reports whether the file has a recent record. The examination starts over otherwise.
func readProgress(path string) (catalog.Record, bool) {
	info, statErr := os.Stat(path)
	text, readErr := os.ReadFile(path)
	record, parseErr := catalog.ParseRecord(string(text))
	return record, errors.Join(statErr, readErr, parseErr) == nil && time.Since(info.ModTime()).Abs() < findingsLast
}
