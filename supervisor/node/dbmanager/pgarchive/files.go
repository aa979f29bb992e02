package pgarchive

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/node/dbmanager/catalog"
)

// get returns a file, or nothing if it does not exist.
func (r *Repository) get(ctx context.Context, q request, path string) ([]byte, error) {
	var content bytes.Buffer
	q.args, q.stdout = []string{"repo-get", "--ignore-missing", path}, &content
	if err := r.run(ctx, q); err != nil && !hasStatus(err, statusNotFound) {
		return nil, err
	}
	return content.Bytes(), nil
}

// put replaces a file below the set's part of the repository, without encryption.
func (r *Repository) put(ctx context.Context, path, content string) error {
	return r.run(ctx, request{args: []string{"repo-put", path}, stdin: strings.NewReader(content)})
}

// list returns the entries of a directory below the set's part of the repository. A subdirectory has the size 0.
func (r *Repository) list(ctx context.Context, q request, dir string) (catalog.Objects, error) {
	var text bytes.Buffer
	q.args, q.stdout = slices.Concat([]string{"repo-ls", "--output=json"}, q.args), &text
	if dir != "" {
		q.args = append(q.args, dir)
	}
	if err := r.run(ctx, q); err != nil {
		return nil, err
	}

	var entries map[string]struct{ Size int64 }
	if err := json.Unmarshal(text.Bytes(), &entries); err != nil {
		return nil, fmt.Errorf("cannot read pgBackRest's listing of %s: %w", dir, err)
	}
	objects := catalog.Objects{}
	for name, entry := range entries {
		objects[name] = entry.Size
	}
	delete(objects, ".")
	return objects, nil
}

// Names implements archive.Repository.
func (r *Repository) Names(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, firstLimit)
	defer cancel()
	objects, err := r.list(ctx, request{patience: firstPatience}, "")
	return slices.Collect(maps.Keys(objects)), err
}

// ReadRecord implements archive.Repository.
func (r *Repository) ReadRecord(ctx context.Context, lineage string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, firstLimit)
	defer cancel()
	return r.get(ctx, request{patience: firstPatience}, lineage+"/"+catalog.RecordFile)
}

// RemoveLineage implements archive.Repository.
func (r *Repository) RemoveLineage(ctx context.Context, lineage string) error {
	if err := r.run(ctx, request{args: []string{"repo-rm", lineage + "/" + catalog.RecordFile}}); err != nil {
		return err
	}
	return r.run(ctx, request{args: []string{"repo-rm", "--recurse", lineage}})
}

// lineage is one repository of pgBackRest.
type lineage struct {
	*Repository
	id     string
	record catalog.PostgresRecord
	// readOnly keeps an examination from writing to the repository.
	readOnly bool
}

// openLineage reads the record of a lineage, which is empty if it has none.
func (r *Repository) openLineage(ctx context.Context, id string) (*lineage, error) {
	record, err := archive.LoadRecord(ctx, r, id)
	if err != nil {
		return nil, err
	}
	return r.lineageOf(catalog.Lineage{ID: id, Record: record})
}

func (r *Repository) lineageOf(l catalog.Lineage) (*lineage, error) {
	record, err := catalog.ReadPostgresRecord(l.Record)
	if err != nil {
		return nil, fmt.Errorf("lineage %s: %w", l.ID, err)
	}
	return &lineage{Repository: r, id: l.ID, record: record}, nil
}

func (l *lineage) storeRecord(ctx context.Context, record catalog.PostgresRecord) error {
	text, err := record.Format()
	if err != nil {
		return err
	}
	return l.put(ctx, l.id+"/"+catalog.RecordFile, text)
}

const backupsDir = "backup/" + stanza

func (l *lineage) walDir() string { return "archive/" + stanza + "/" + l.record.Version + "-1" }

// readEither parses a file that pgBackRest stores twice. It reports whether either copy is intact. err is a failure to
// reach the repository, or to decrypt both.
func readEither[T any](ctx context.Context, l *lineage, path string, parse func([]byte) (T, error)) (value T, intact bool, err error) {
	var undecryptable []error
	for _, name := range []string{path, path + ".copy"} {
		text, err := l.get(ctx, request{lineage: l.id, patience: transferPatience}, name)
		if err != nil && !isDamage(err) {
			return value, false, err
		}
		if err != nil {
			undecryptable = append(undecryptable, err)
		} else if parsed, err := parse(text); err == nil {
			return parsed, true, nil
		}
	}

	if len(undecryptable) == 2 {
		return value, false, undecryptable[0]
	}
	return value, false, nil
}

// backups returns the backups that pgBackRest lists, and whether that list exists.
func (l *lineage) backups(ctx context.Context) ([]catalog.Backup, bool, error) {
	return readEither(ctx, l, backupsDir+"/backup.info", func(text []byte) ([]catalog.Backup, error) {
		return catalog.ParseBackups(bytes.NewReader(text))
	})
}

// hasWALIndex reports whether the file exists without which pgBackRest can neither store nor fetch WAL.
func (l *lineage) hasWALIndex(ctx context.Context) (bool, error) {
	_, intact, err := readEither(ctx, l, "archive/"+stanza+"/archive.info", func(text []byte) ([]catalog.Backup, error) {
		return catalog.ParseBackups(bytes.NewReader(text)) // it has the same format, and lists none
	})
	return intact, err
}

// inspect compares a backup's manifest with a listing. problem is a clause, or "" if the backup is complete.
func (l *lineage) inspect(ctx context.Context, b catalog.Backup, listed catalog.Objects) (m catalog.Manifest, problem string, err error) {
	m, intact, err := readEither(ctx, l, backupsDir+"/"+b.Label+"/backup.manifest", func(text []byte) (catalog.Manifest, error) {
		return catalog.ParseManifest(b.Label, bytes.NewReader(text))
	})
	switch {
	case err != nil && !isDamage(err): // the list of backups has proved the passphrase
		return m, "", err
	case !intact:
		return m, "its manifest is missing or truncated", nil
	default:
		return m, m.Problem(listed), nil
	}
}

// listBackup returns the files of a backup, and of those that it needs.
func (l *lineage) listBackup(ctx context.Context, b catalog.Backup, all []catalog.Backup) (catalog.Objects, error) {
	objects := catalog.Objects{}
	for _, label := range b.Sources(all) {
		listed, err := l.list(ctx, request{args: []string{"--recurse"}}, l.id+"/"+backupsDir+"/"+label)
		if err != nil {
			return nil, err
		}
		for name, size := range listed {
			objects[label+"/"+name] = size
		}
	}
	return objects, nil
}

// listWAL returns the entries of a directory of WAL files, or of the directory above them for "".
func (l *lineage) listWAL(ctx context.Context, directory string) (catalog.Objects, error) {
	return l.list(ctx, request{}, strings.TrimSuffix(l.id+"/"+l.walDir()+"/"+directory, "/"))
}

// historyText returns the archived history file of a timeline, or nothing.
func (l *lineage) historyText(ctx context.Context, timeline catalog.Timeline) ([]byte, error) {
	return l.get(ctx, request{lineage: l.id}, l.walDir()+"/"+timeline.HistoryFile())
}

func (l *lineage) history(ctx context.Context, timeline catalog.Timeline) (catalog.History, error) {
	var text []byte
	if timeline > 1 {
		var err error
		if text, err = l.historyText(ctx, timeline); err != nil {
			return catalog.History{}, err
		}
	}
	return catalog.ParseHistory(timeline, l.record.SegmentSize, string(text))
}

func (l *lineage) push(ctx context.Context, data, path string) error {
	return l.run(ctx, request{lineage: l.id, args: []string{"archive-push", "--pg1-path=" + data, path}})
}
