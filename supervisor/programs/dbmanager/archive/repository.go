package archive

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/xslices"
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

// HasBucketHost reports whether requests name the bucket in the host instead of the path, as Amazon prefers.
func (l Location) HasBucketHost() bool {
	return strings.HasSuffix(l.Endpoint, ".amazonaws.com") && !strings.Contains(l.Bucket, ".")
}

// Location reads the variables of a repository. It writes a private CA to a file, because the tools need one.
func (c *Call) Location(purpose Purpose) (Location, error) {
	value := func(name string) string { return c.Env.Get("PROGRAM_" + string(purpose) + "_" + name) }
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

	l.CAFile = c.Path(strings.ToLower(string(purpose)) + "-ca.crt")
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
	// Summarize returns a lineage's record. If no check has written one, it derives the record from the other files.
	Summarize(ctx context.Context, lineage string) (catalog.Record, error)
	// Examine returns what an ended lineage can restore. After the deadline, it may return ErrContinues.
	Examine(ctx context.Context, lineage string, deadline time.Time) (spec.ArchiveContents, error)
	// RemoveLineage removes all files of a lineage.
	RemoveLineage(ctx context.Context, lineage string) error
}

// LoadRecord returns the record of a lineage, which is empty if it is missing or damaged.
func (c *Call) LoadRecord(ctx context.Context, repo Repository, lineage string) (catalog.Record, error) {
	text, err := repo.ReadRecord(ctx, lineage)
	if err != nil {
		return catalog.Record{}, err
	}
	record, err := catalog.ParseRecord(string(text))
	if isCut := len(text) > 0 && !strings.HasSuffix(string(text), "\n"); err != nil || isCut {
		c.Say("ignoring the file %s of lineage %s, which is damaged", catalog.RecordFile, lineage)
		return catalog.Record{}, nil
	}
	return record, nil
}

// LineageIDs returns the lineages in a repository, the oldest first.
func LineageIDs(ctx context.Context, repo Repository) ([]string, error) {
	names, err := repo.Names(ctx)
	slices.Sort(names)
	return xslices.Filter(names, catalog.IsLineageID), err
}

// Lineages returns the lineages in a repository with their stored records. It includes those whose records are unreadable.
func (c *Call) Lineages(ctx context.Context, repo Repository) ([]catalog.Lineage, error) {
	ids, err := LineageIDs(ctx, repo)
	if err != nil {
		return nil, err
	}
	return xslices.Map(ids, func(id string) catalog.Lineage {
		record, err := c.LoadRecord(ctx, repo, id)
		return catalog.Lineage{ID: id, Record: record, Unreadable: err}
	}), nil
}

// RestoreTime returns the time of the restore block, or zero for the end of the archive.
func (c *Call) RestoreTime() (target time.Time, err error) {
	if text := c.Env.Get("PROGRAM_RESTORE_TIME"); text != "" {
		if target, err = time.Parse(spec.RestoreTimeLayout, text); err != nil {
			return target, fmt.Errorf("cannot read the time of the restore: %w", err)
		}
	}
	return target, nil
}

// RestoreLineage returns the lineage that the restore block names, or "".
func (c *Call) RestoreLineage() string { return c.Env.Get("PROGRAM_RESTORE_LINEAGE") }

// ChooseLineage returns the lineage that the restore block selects.
func (c *Call) ChooseLineage(all []catalog.Lineage) (catalog.Lineage, error) {
	target, err := c.RestoreTime()
	if err != nil {
		return catalog.Lineage{}, err
	}
	return catalog.ChooseLineage(all, c.RestoreLineage(), target)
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
