// Package listing describes a repository without knowing which database has written it.
package listing

import (
	"context"
	"encoding/json"
	"fmt"

	"supd/supervisor/node/dbmanager/archive"
	"supd/supervisor/node/dbmanager/catalog"
	"supd/supervisor/node/dbmanager/rclone"
	"supd/supervisor/spec"
)

// List is the command that prints the lineages in the repository of the restore block, or else in that of the archive block.
func List(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs(); err != nil {
		return err
	}
	purpose := archive.ForRestore
	if call.Getenv("PROGRAM_RESTORE_LOCATION") == "" {
		purpose = archive.ForArchive
	}

	remote, err := rclone.Open(ctx, call, purpose)
	if err != nil {
		return err
	}
	lineages, err := archive.Lineages(ctx, remote)
	if err != nil {
		return err
	}

	listing := spec.ArchiveListing{Lineages: []spec.ListedLineage{}}
	for _, lineage := range lineages {
		listed, err := describe(ctx, remote, lineage)
		if err != nil {
			return err
		}
		if checked := lineage.Record.Checked; !checked.IsZero() {
			listed.CheckedAt = &checked
		}
		listing.Lineages = append(listing.Lineages, listed)
	}

	text, err := json.Marshal(listing)
	if err != nil {
		return fmt.Errorf("cannot encode the listing: %w", err)
	}
	_, err = fmt.Fprintf(call.Stdout, "supd-listing: %s\n", text)
	return err
}

func describe(ctx context.Context, remote *rclone.Remote, lineage catalog.Lineage) (spec.ListedLineage, error) {
	record := lineage.Record
	if record.Own["segment"] == "" {
		return remote.List(ctx, lineage)
	}

	listed := spec.ListedLineage{ID: lineage.ID, Software: "postgres", Version: record.Version}
	listed.Warning = "the backups were not examined, so the times are those of the last check"
	if !record.Until.IsZero() {
		listed.Windows = []spec.RecoveryWindow{{From: record.From, Until: record.Until, Continuous: true}}
	}
	return listed, nil
}
