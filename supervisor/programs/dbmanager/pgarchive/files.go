package pgarchive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/programs/dbmanager/catalog"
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
	if err := r.files.Put(ctx, path, []byte(content)); err != nil {
		return fmt.Errorf("node %s cannot write to the repository: %w", r.call.Node(), err)
	}
	return nil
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
	if r.location.Bucket == "" {
		return r.files.Remove(ctx, lineage)
	}

	// pgBackRest deletes only a stopped stanza. With other locks, the stop does not affect the lineage that the set writes.
	locks := r.call.Path("pgbackrest-removal")
	if err := os.RemoveAll(locks); err != nil {
		return err
	}
	for _, args := range [][]string{{"stop"}, {"stanza-delete", "--force", "--repo=1", "--pg1-path=" + locks}} {
		if err := r.run(ctx, request{lineage: lineage, args: append(args, "--lock-path="+locks), patience: transferPatience}); err != nil {
			return err
		}
	}
	return r.files.Remove(ctx, lineage+"/"+catalog.RecordFile)
}

// lineage is one repository of pgBackRest.
type lineage struct {
	*Repository
	id     string
	record catalog.PostgresRecord
	// walPassphrase is set by backups.
	walPassphrase string
	// readOnly keeps an examination from writing to the repository.
	readOnly bool
}

// openLineage reads the record of a lineage. That is empty only if the lineage has no backups.
func (r *Repository) openLineage(ctx context.Context, id string) (*lineage, error) {
	record, err := r.call.LoadRecord(ctx, r, id)
	if err != nil {
		return nil, err
	}
	return r.lineageOf(ctx, catalog.Lineage{ID: id, Record: record})
}

// lineageOf derives a missing or damaged record from the index of the backups.
func (r *Repository) lineageOf(ctx context.Context, of catalog.Lineage) (*lineage, error) {
	l := &lineage{Repository: r, id: of.ID}
	record, invalid := catalog.ReadPostgresRecord(of.Record)
	if invalid == nil && record.Database != "" {
		l.record = record
		return l, nil
	}

	labels, err := l.list(ctx, request{args: []string{"--filter=^[0-9]"}}, l.id+"/"+backupsDir)
	switch {
	case err != nil:
		return nil, err
	case len(labels) == 0 && invalid != nil:
		return nil, fmt.Errorf("lineage %s: %w", l.id, invalid)
	case len(labels) == 0:
		return l, nil
	}

	index, err := l.readIndex(ctx, backupIndex)
	if len(index.Backups) > 0 {
		l.record = index.Record()
	}
	return l, err
}

func (l *lineage) storeRecord(ctx context.Context, record catalog.PostgresRecord) error {
	text, err := record.Format()
	if err != nil {
		return err
	}
	return l.put(ctx, l.id+"/"+catalog.RecordFile, text)
}

const (
	backupsDir = "backup/" + stanza
	// pgBackRest cannot use a lineage without these two files.
	backupIndex = backupsDir + "/backup.info"
	walIndex    = "archive/" + stanza + "/archive.info"
)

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

// errLostIndex means that nothing in a lineage can be restored.
var errLostIndex = errors.New("is missing or truncated, so that lineage cannot be restored")

func (l *lineage) readIndex(ctx context.Context, path string) (catalog.Index, error) {
	parse := func(text []byte) (catalog.Index, error) { return catalog.ParseIndex(bytes.NewReader(text)) }
	index, intact, err := readEither(ctx, l, path, parse)
	if isDamage(err) { // the other index shows whether the passphrase is to blame
		other := map[string]string{backupIndex: walIndex, walIndex: backupIndex}[path]
		if _, decrypts, _ := readEither(ctx, l, other, parse); decrypts {
			err = nil
		}
	}

	if err == nil && !intact {
		err = fmt.Errorf("pgBackRest's file %s in lineage %s %w", filepath.Base(path), l.id, errLostIndex)
	}
	return index, err
}

// backups reads both indexes, and returns the backups that pgBackRest lists.
func (l *lineage) backups(ctx context.Context) ([]catalog.Backup, error) {
	index, err := l.readIndex(ctx, backupIndex)
	if err != nil {
		return nil, err
	}
	wal, err := l.readIndex(ctx, walIndex)
	l.walPassphrase = wal.Passphrase
	return index.Backups, err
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

// readHistory returns no ancestors if the history file is lost.
func (l *lineage) readHistory(ctx context.Context, timeline catalog.Timeline) (catalog.History, error) {
	var text []byte
	if timeline > 1 {
		var err error
		if text, err = l.historyText(ctx, timeline); ignoreDamage(err) != nil {
			return catalog.History{}, err
		}
	}
	return catalog.ParseHistory(timeline, l.record.SegmentSize, string(text))
}

func (l *lineage) push(ctx context.Context, data, path string) error {
	return l.run(ctx, request{lineage: l.id, args: []string{"archive-push", "--pg1-path=" + data, path}})
}
