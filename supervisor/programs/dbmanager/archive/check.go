package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"supd/supervisor/spec"
)

const (
	// othersTime is how long a check starts work on other lineages, and othersLimit ends that work. supd ends a check after two minutes.
	othersTime  = 15 * time.Second
	othersLimit = 45 * time.Second
	// endedPerCheck keeps the report within the output that supd reads.
	endedPerCheck = 20
)

// ErrContinues means that the next check continues an examination.
var ErrContinues = errors.New("the examination is not complete")

// Checked is what a check has found in the lineage that its set writes.
type Checked struct {
	Contents spec.ArchiveContents
	Report   Report
}

// FinishCheck examines the other lineages in the repository, and prints all results. A lineage that cannot be read is only a warning.
func (c *Call) FinishCheck(ctx context.Context, repo Repository, run Run, own Checked) error {
	ctx, cancel := context.WithTimeout(ctx, othersLimit)
	defer cancel()

	if err := c.examineEnded(ctx, repo, run.Ended); err != nil {
		c.Say("%v", err)
		own.Contents.Warning = cmp.Or(own.Contents.Warning, err.Error())
	}

	c.Tell(own.Report)
	return c.tellContents(own.Contents)
}

func (c *Call) examineEnded(ctx context.Context, repo Repository, ids []string) (failure error) {
	deadline := time.Now().Add(othersTime)
	found := map[string]spec.ArchiveContents{}
	for _, id := range ids {
		if len(found) == endedPerCheck || time.Now().After(deadline) {
			break
		}
		contents, err := repo.Examine(ctx, id, deadline)
		if err == nil {
			found[id] = summary(contents)
		} else if !errors.Is(err, ErrContinues) {
			failure = cmp.Or(failure, fmt.Errorf("the earlier lineage %s cannot be examined: %w", id, err))
		}
	}

	if len(found) == 0 {
		return failure
	}
	return cmp.Or(c.TellEnded(found), failure)
}

// summary replaces the list of backups with a warning about them.
func summary(contents spec.ArchiveContents) spec.ArchiveContents {
	warning := contents.Warning
	if damaged := contents.Damaged(); len(damaged) > 0 {
		warning = fmt.Sprintf("the backup %s is damaged: %s", damaged[0].ID, damaged[0].Problem)
	} else if len(contents.Backups) == 0 {
		warning = cmp.Or(warning, "the repository has no backup in that lineage")
	}
	return spec.ArchiveContents{Windows: contents.Windows[max(0, len(contents.Windows)-spec.MaxArchiveWindows):], Warning: warning}
}
