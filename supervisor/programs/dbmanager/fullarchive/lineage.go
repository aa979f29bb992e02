package fullarchive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/crypt"
	"supd/supervisor/spec"
)

// details is the description of a backup, which is stored as one line of KEY=VALUE words. Each has the keys sha256, size and
// database. The database's script adds its own.
type details map[string]string

var sha256Text = regexp.MustCompile(`^[0-9a-f]{64}$`)

func parseDetails(text string) details {
	d := details{}
	for word := range strings.FieldsSeq(text) {
		if key, value, found := strings.Cut(word, "="); found {
			d[key] = value
		}
	}
	return d
}

func (d details) words() (words []string) {
	for _, key := range slices.Sorted(maps.Keys(d)) {
		words = append(words, key+"="+d[key])
	}
	return words
}

// number returns a value, or -1 if it is not a number.
func (d details) number(key string) int64 {
	n, err := strconv.ParseInt(d[key], 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// takenBy returns the second of the data, if the script knows it. A snapshot lacks the writes that arrive during its transfer.
func (d details) takenBy(now time.Time) time.Time {
	if taken := d.number("taken"); taken > 0 && taken < now.Unix() {
		return time.Unix(taken, 0)
	}
	return now
}

func (d details) valid() bool { return sha256Text.MatchString(d["sha256"]) && d.number("size") >= 0 }

// lineage is a lineage whose files have been listed.
type lineage struct {
	catalog.Lineage
	remote    *Remote
	snapshots *catalog.Snapshots
	// decrypts is true once a description has proved that the passphrase is the right one.
	decrypts bool
}

func (r *Remote) listLineage(ctx context.Context, l catalog.Lineage, now time.Time) (*lineage, error) {
	files, err := r.list(ctx, l.ID)
	if err != nil {
		return nil, err
	}
	return &lineage{Lineage: l, remote: r, snapshots: catalog.ReadSnapshots(files, l.Record, now)}, nil
}

func (r *Remote) loadLineage(ctx context.Context, id string) (*lineage, error) {
	record, err := r.call.LoadRecord(ctx, r, id)
	if err != nil {
		return nil, err
	}
	return r.listLineage(ctx, catalog.Lineage{ID: id, Record: record}, time.Now())
}

// Summarize implements archive.Repository.
func (r *Remote) Summarize(ctx context.Context, id string) (catalog.Record, error) {
	l, err := r.loadLineage(ctx, id)
	if err != nil {
		return catalog.Record{}, err
	}
	return l.summarize(ctx)
}

func (l *lineage) summarize(ctx context.Context) (catalog.Record, error) {
	record := l.snapshots.ExtendedRecord()
	if record.Database != "" {
		return record, nil
	}
	_, d, err := l.newest(ctx)
	record.Database = d["database"]
	return record, err
}

// Examine implements archive.Repository. One listing shows all files, so it needs no deadline.
func (r *Remote) Examine(ctx context.Context, id string, _ time.Time) (spec.ArchiveContents, error) {
	l, err := r.loadLineage(ctx, id)
	if err != nil {
		return spec.ArchiveContents{}, err
	}
	_, _, err = l.newest(ctx)
	if errors.Is(err, crypt.ErrUndecryptable) {
		return spec.ArchiveContents{Warning: err.Error()}, nil
	}
	return l.snapshots.Contents(), err
}

// describe reads the description of a complete backup. It returns nil if the description is damaged.
func (l *lineage) describe(ctx context.Context, s *catalog.Snapshot) (details, error) {
	text, err := l.readDescription(ctx, s)
	if errors.Is(err, crypt.ErrUndecryptable) {
		if err = l.provePassphrase(ctx, s); err != nil {
			return nil, err
		}
		text, err = l.readDescription(ctx, s) // a transfer that was cut off fails in the same way
	}
	if err != nil && !errors.Is(err, crypt.ErrUndecryptable) {
		return nil, err
	}

	d := parseDetails(text)
	valid := err == nil && strings.HasSuffix(text, "\n") && d.valid()
	l.snapshots.NoteRead(s, valid)
	if !valid {
		return nil, nil
	}
	return d, nil
}

func (l *lineage) readDescription(ctx context.Context, s *catalog.Snapshot) (string, error) {
	text, err := l.remote.read(ctx, path.Join(l.ID, s.Info.Name))
	if err == nil && len(text) == 0 { // a file without any block would not prove the passphrase
		return "", l.remote.cannotRead(s.Info.Name)
	}
	l.decrypts = l.decrypts || (err == nil && s.Sealed())
	return string(text), err
}

// provePassphrase fails unless the passphrase decrypts one of the newest descriptions other than that of failed.
func (l *lineage) provePassphrase(ctx context.Context, failed *catalog.Snapshot) error {
	const attempts = 3
	others := slices.DeleteFunc(l.snapshots.Candidates(time.Time{}), func(s *catalog.Snapshot) bool { return s == failed || !s.Complete() })
	for _, s := range others[:min(attempts, len(others))] {
		if l.decrypts {
			break
		}
		if _, err := l.readDescription(ctx, s); err != nil && !errors.Is(err, crypt.ErrUndecryptable) {
			return err
		}
	}

	if !l.decrypts {
		return crypt.ErrUndecryptable
	}
	return nil
}

// newest returns the newest backup whose files are complete and whose description is valid, or nil.
func (l *lineage) newest(ctx context.Context) (*catalog.Snapshot, details, error) {
	for _, s := range l.snapshots.Candidates(time.Time{}) {
		if s.Problem() != "" && !(s.Corrupt() && s.Complete()) {
			continue
		}
		if d, err := l.describe(ctx, s); err != nil || d != nil {
			return s, d, err
		}
	}
	return nil, nil, nil
}

// List describes a lineage without reading the data of its backups.
func (r *Remote) List(ctx context.Context, of catalog.Lineage) (spec.ListedLineage, error) {
	l, err := r.listLineage(ctx, of, time.Now())
	if err != nil {
		return spec.ListedLineage{}, err
	}
	_, d, err := l.newest(ctx)

	listed := spec.ListedLineage{ID: of.ID, Version: d["version"], ArchiveContents: l.snapshots.Contents()}
	if err != nil { // the listing is still right, and tells a wrong passphrase from a wrong name
		listed.Warning = err.Error()
	}
	for _, s := range l.snapshots.All {
		listed.Software = cmp.Or(softwareOf(s.Data.Name), listed.Software)
	}
	return listed, nil
}

func softwareOf(dataFile string) string {
	_, extension, _ := strings.Cut(strings.TrimSuffix(dataFile, catalog.SnapshotSealed), ".")
	return map[string]string{"mbstream.zst": "mariadb", "rdb": "redis"}[extension]
}

// damage is the error for a backup that cannot be restored.
type damage struct {
	snapshot *catalog.Snapshot
	// cause is a clause.
	cause string
	// certain is false if the node, and not the backup, may be at fault.
	certain bool
}

func (d *damage) Error() string {
	if !d.certain {
		return fmt.Sprintf("the backup of %s cannot be restored, because %s", catalog.Readable(d.snapshot.End), d.cause)
	}
	return fmt.Sprintf("the backup of %s is damaged, because %s", catalog.Readable(d.snapshot.End), d.cause)
}
