package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/spec"
)

// ErrNoBucket completes a sentence about a bucket.
var ErrNoBucket = errors.New("does not exist")

// Search is the command that a member without a database runs before it creates one. It fails with wire.StatusAwaitsRestore unless
// the repository of the archive block certainly has no backup of the set.
func Search[R Repository](ctx context.Context, call *Call, open func(*Call, Purpose) (R, error)) error {
	if err := call.NeedArgs(); err != nil {
		return err
	}

	var latest catalog.Lineage
	repo, err := open(call, ForArchive)
	if err == nil {
		latest, err = latestWithBackups(ctx, repo)
	}

	switch {
	case err != nil:
		call.tellProblem(fmt.Errorf("the member has no database, and waits until it can search the archive for one: %w", err))
	case latest.ID != "":
		restore := spec.WithNamespace("supctl restore "+call.Env.Get("SUP_SET"), call.Env.Get("SUP_NAMESPACE"))
		call.tellProblem(fmt.Errorf("the member has no database, but the archive has the set's data up to %s, in lineage %s. To restore it, run: %s",
			catalog.Readable(latest.Record.Until), latest.ID, restore))
	default:
		call.Say("the archive has no backup of this set, so the member creates a new database")
		return nil
	}
	return ExitStatus(wire.StatusAwaitsRestore)
}

// latestWithBackups returns the newest lineage that has a backup, or zero.
func latestWithBackups(ctx context.Context, repo Repository) (catalog.Lineage, error) {
	ids, err := LineageIDs(ctx, repo)
	if errors.Is(err, ErrNoBucket) {
		return catalog.Lineage{}, nil
	} else if err != nil {
		return catalog.Lineage{}, err
	}

	for _, id := range slices.Backward(ids) {
		record, err := repo.Summarize(ctx, id)
		if err != nil {
			return catalog.Lineage{}, fmt.Errorf("lineage %s cannot be read: %w", id, err)
		}
		if !record.Until.IsZero() {
			return catalog.Lineage{ID: id, Record: record}, nil
		}
	}
	return catalog.Lineage{}, nil
}
