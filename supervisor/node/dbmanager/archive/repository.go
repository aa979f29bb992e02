package archive

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"supd/supervisor/node/dbmanager/catalog"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
)

// Purpose selects one of the two repositories that a member can have.
type Purpose string

// The purposes, as they appear in the names of variables.
const (
	ForArchive Purpose = "ARCHIVE"
	ForRestore Purpose = "RESTORE"
)

// Location describes a set's part of a repository.
type Location struct {
	// Path is a directory, or the path inside the bucket. It begins with a slash.
	Path string
	// Bucket is empty for a directory, and so are the fields up to Passphrase.
	Bucket               string
	Endpoint, Region     string
	AccessKey, SecretKey string
	// CAFile is the path of a private CA's certificate, or "".
	CAFile     string
	Passphrase string
}

// Location reads the variables of a repository. It writes a private CA to a file, because the tools need one.
func (c *Call) Location(purpose Purpose) (Location, error) {
	value := func(name string) string { return c.Getenv("PROGRAM_" + string(purpose) + "_" + name) }
	l := Location{Path: value("LOCATION"), Passphrase: value("PASSPHRASE")}
	if l.Path == "" {
		return l, fmt.Errorf("the member has no %s block", strings.ToLower(string(purpose)))
	}
	address, onS3 := strings.CutPrefix(l.Path, "s3://")
	if !onS3 {
		return l, nil
	}

	bucket, prefix, _ := strings.Cut(address, "/")
	l.Bucket, l.Path = bucket, "/"+prefix
	l.Endpoint = strings.TrimSuffix(strings.TrimSpace(value("ENDPOINT")), "/")
	l.AccessKey, l.SecretKey = value("ACCESS_KEY"), value("SECRET_KEY")
	if l.Region = value("REGION"); l.Region == "" {
		l.Region = "us-east-1"
	}
	if value("CA") == "" {
		return l, nil
	}

	l.CAFile = filepath.Join(c.RunDir, strings.ToLower(string(purpose))+"-ca.crt")
	certificate := value("CA") + "\n"
	if stored, err := os.ReadFile(l.CAFile); err == nil && string(stored) == certificate {
		return l, nil
	}
	return l, durable.WriteFile(l.CAFile, []byte(certificate), 0o600)
}

// Repository is a set's part of a repository. It has one directory for each lineage.
type Repository interface {
	// Names returns the names at the top, which need not all be lineages.
	Names(ctx context.Context) ([]string, error)
	// ReadRecord returns the text of a lineage's record, or nothing if it has none.
	ReadRecord(ctx context.Context, lineage string) ([]byte, error)
	// RemoveLineage removes the record first, so that no restore selects a part of the lineage.
	RemoveLineage(ctx context.Context, lineage string) error
}

// LoadRecord returns the record of a lineage, which is empty if the lineage has none.
func LoadRecord(ctx context.Context, repo Repository, lineage string) (catalog.Record, error) {
	text, err := repo.ReadRecord(ctx, lineage)
	if err != nil {
		return catalog.Record{}, err
	}
	record, err := catalog.ParseRecord(string(text))
	if err != nil {
		return catalog.Record{}, fmt.Errorf("the file %s of lineage %s is damaged: %w", catalog.RecordFile, lineage, err)
	}
	return record, nil
}

// Lineages returns the lineages in a repository, the oldest first. It includes those whose records are unreadable.
func Lineages(ctx context.Context, repo Repository) ([]catalog.Lineage, error) {
	names, err := repo.Names(ctx)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)

	var all []catalog.Lineage
	for _, name := range names {
		if !catalog.IsLineageID(name) {
			continue
		}
		record, err := LoadRecord(ctx, repo, name)
		all = append(all, catalog.Lineage{ID: name, Record: record, Unreadable: err})
	}
	return all, nil
}

// RestoreTime returns the time of the restore block, or zero for the end of the archive.
func (c *Call) RestoreTime() (target time.Time, err error) {
	if text := c.Getenv("PROGRAM_RESTORE_TIME"); text != "" {
		if target, err = time.Parse(spec.RestoreTimeLayout, text); err != nil {
			return target, fmt.Errorf("cannot read the time of the restore: %w", err)
		}
	}
	return target, nil
}

// ChooseLineage returns the lineage that the restore block selects.
func (c *Call) ChooseLineage(all []catalog.Lineage) (catalog.Lineage, error) {
	target, err := c.RestoreTime()
	if err != nil {
		return catalog.Lineage{}, err
	}
	return catalog.ChooseLineage(all, c.Getenv("PROGRAM_RESTORE_LINEAGE"), target)
}

// ExpireLineages deletes the set's earlier lineages that ended before the retention period.
func (c *Call) ExpireLineages(ctx context.Context, repo Repository, run Run) error {
	for _, id := range run.Expired {
		if !catalog.IsLineageID(id) || id == run.Lineage {
			return fmt.Errorf("%q is not an earlier lineage, so it is not deleted", id)
		}
		c.Say("deleting the expired lineage %s", id)
		if err := repo.RemoveLineage(ctx, id); err != nil {
			return err
		}
	}
	return nil
}
