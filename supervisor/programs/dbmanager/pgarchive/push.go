package pgarchive

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/durable"
)

// The server's archive_command calls the two commands of this file.

// Store is the command with which a primary archives a file. It exits with pgBackRest's status if the repository has
// another file of that name.
func Store(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs("LINEAGE", "PATH"); err != nil {
		return err
	}
	repo, err := Open(call, archive.ForArchive)
	if err != nil {
		return err
	}

	l := &lineage{Repository: repo, id: call.Args[0]}
	if err := l.pushUnmarked(ctx, call.Env.Get("PGDATA"), call.Args[1]); err != nil {
		return err
	}
	err = l.push(ctx, call.Env.Get("PGDATA"), call.Args[1])
	if hasStatus(err, statusDuplicate) {
		return archive.ExitStatus(statusDuplicate)
	}
	return err
}

// pushUnmarked stores the segment that precedes a file, if the server has not marked it for its archiver.
func (l *lineage) pushUnmarked(ctx context.Context, data, next string) error {
	previous, err := unmarkedBefore(next)
	if err != nil || previous == "" {
		return err
	}

	dir := filepath.Dir(next)
	if err := l.push(ctx, data, filepath.Join(dir, previous)); err != nil && !hasStatus(err, statusDuplicate) {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, "archive_status", previous+".done"), nil, 0o600)
}

// unmarkedBefore returns the name of the segment that precedes a file in its history, if that segment has no archive status, and
// otherwise "". A switch completes a segment before the server marks it. After a crash at that moment, or after the promotion of a
// replica that has not received the segment's padding, the server would archive it only when it is about to remove it.
func unmarkedBefore(next string) (string, error) {
	dir, name := filepath.Split(next)
	info, err := os.Stat(next)
	if err != nil || !catalog.IsSegmentName(name) {
		return "", nil // pgBackRest reports a missing file
	}

	timeline := catalog.TimelineOf(name)
	text, err := manager.ReadFile(dir + timeline.HistoryFile())
	if err != nil {
		return "", err
	}
	history, err := catalog.ParseHistory(timeline, uint64(info.Size()), text)
	if err != nil {
		return "", nil // the check reports a damaged file or history, which must not hold up the later files
	}

	previous := history.Name(history.Number(name) - 1)
	status := filepath.Join(dir, "archive_status", previous)
	if !manager.Exists(dir+previous) || manager.Exists(status+".ready") || manager.Exists(status+".done") {
		return "", nil
	}
	return previous, nil
}

// Find is the command with which a replica looks for a file. It fails without a problem if the primary has not stored it yet.
func Find(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs("LINEAGE", "NAME"); err != nil {
		return err
	}
	id, name := call.Args[0], call.Args[1]
	repo, err := Open(call, archive.ForArchive)
	if err != nil {
		return err
	}

	knownPath := call.Path("archive-known")
	text, err := manager.ReadFile(knownPath)
	if err != nil {
		return err
	}
	if known := strings.Fields(text); len(known) == 3 && known[0] == id {
		l := &lineage{Repository: repo, id: id}
		l.record.Version, l.record.Segment = known[1], known[2]
		if found, err := l.holds(ctx, name); found || err != nil {
			return err
		}
	}

	l, err := repo.openLineage(ctx, id)
	if err != nil {
		return err
	}
	if l.record.Segment == "" {
		return fmt.Errorf("node %s cannot see lineage %s in the repository. A directory must be shared by all nodes", call.Node(), id)
	}
	if err := durable.ReplaceUnsynced(knownPath, fmt.Appendln(nil, id, l.record.Version, l.record.Segment), 0o600); err != nil {
		return err
	}
	if !l.record.Covers(name) {
		return archive.ExitStatus(1)
	}
	return nil
}

func (l *lineage) holds(ctx context.Context, name string) (bool, error) {
	if l.record.Covers(name) || !catalog.IsSegmentName(name) {
		return l.record.Covers(name), nil
	}
	listed, err := l.list(ctx, request{args: []string{"--filter=^" + name + "-"}}, l.id+"/"+l.walDir()+"/"+catalog.DirectoryOf(name))
	return catalog.WALIn(listed)[name] > 0, err
}
