// Package listing describes a repository without knowing which database has written it.
package listing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/fullarchive"
	"supd/supervisor/programs/dbmanager/pgarchive"
	"supd/supervisor/spec"
)

// List is the command that prints the lineages in the repository of the restore block, or else in that of the archive block.
func List(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs(); err != nil {
		return err
	}
	purpose := archive.ForRestore
	if call.Env.Get("PROGRAM_RESTORE_LOCATION") == "" {
		purpose = archive.ForArchive
	}

	// Either reader can read the records. A node may lack pgBackRest, and only pgBackRest accepts every passphrase.
	remote, remoteErr := fullarchive.Open(call, purpose)
	postgres, postgresErr := pgarchive.Open(call, purpose)
	var repo archive.Repository = remote
	if remoteErr != nil && postgresErr != nil {
		return errors.Join(postgresErr, remoteErr)
	} else if remoteErr != nil {
		repo = postgres
	}
	describe := func(lineage catalog.Lineage) (spec.ListedLineage, error) {
		switch isPostgres := catalog.IsPostgres(lineage.Record); {
		case lineage.Unreadable != nil:
			return spec.ListedLineage{}, lineage.Unreadable
		case isPostgres && postgresErr != nil:
			return spec.ListedLineage{}, postgresErr
		case isPostgres, remoteErr != nil && lineage.Record.Database == "":
			return postgres.List(ctx, lineage)
		case remoteErr == nil:
			listed, err := remote.List(ctx, lineage)
			if mayBePostgres := lineage.Record.Database == "" && len(listed.Backups) == 0; err == nil && mayBePostgres && postgresErr == nil {
				return postgres.List(ctx, lineage)
			}
			return listed, err
		default:
			return spec.ListedLineage{}, remoteErr
		}
	}

	lineages, err := call.Lineages(ctx, repo)
	if err != nil {
		return err
	}

	listing, err := describeAll(lineages, describe)
	if err != nil {
		return err
	}

	text, err := json.Marshal(listing)
	if err != nil {
		return fmt.Errorf("cannot encode the listing: %w", err)
	}
	_, err = fmt.Fprintf(call.Stdout, "supd-listing: %s\n", text)
	return err
}

// describeAll gives an unreadable lineage a warning, and fails only if no lineage can be read.
func describeAll(lineages []catalog.Lineage, describe func(catalog.Lineage) (spec.ListedLineage, error)) (spec.ArchiveListing, error) {
	listing := spec.ArchiveListing{Lineages: []spec.ListedLineage{}}
	var failures []error
	for _, lineage := range lineages {
		listed, err := describe(lineage)
		if err != nil {
			failures = append(failures, err)
			listed = spec.ListedLineage{ID: lineage.ID}
			listed.Warning = "the lineage cannot be read: " + err.Error()
		}
		if checked := lineage.Record.Checked; !checked.IsZero() {
			listed.CheckedAt = &checked
		}
		listing.Lineages = append(listing.Lineages, listed)
	}

	if len(failures) > 0 && len(failures) == len(lineages) {
		return spec.ArchiveListing{}, failures[0]
	}
	return listing, nil
}
