package fullarchive

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// Base is the command that stores a new backup, and deletes the expired backups and lineages.
func Base(ctx context.Context, call *archive.Call) error {
	if err := call.NeedArgs("SCRIPT", "EXTENSION", "DATABASE", "set|member"); err != nil {
		return err
	}
	l, err := openOwnLineage(ctx, call, call.Args[2], call.Args[3])
	if err != nil {
		return err
	}
	if err := l.remote.remove(ctx, l.ID, l.snapshots.Abandoned()); err != nil {
		return err
	}

	begin, name := l.snapshots.Next(call.Args[1] + l.remote.sealing())
	err = withScript(call, call.Args[0], filepath.Join(call.RunDir, "base"), func(s script) error {
		d, err := l.take(ctx, s, name)
		if err != nil {
			return err
		}
		return l.publish(ctx, begin, name, d)
	})
	if err != nil {
		return err
	}
	call.Say("stored the backup %s in lineage %s", name, l.ID)

	current, err := l.remote.loadLineage(ctx, l.ID)
	if err != nil {
		return err
	}
	current.snapshots.NoteCorrupt(l.run.Damaged)
	if err := l.remote.remove(ctx, l.ID, current.snapshots.Expired(l.run.Keep)); err != nil {
		return err
	}
	return call.ExpireLineages(ctx, l.remote, l.run)
}

// take uploads the output of the script under a name, and returns its description.
func (l *ownLineage) take(ctx context.Context, s script, name string) (details, error) {
	data, stdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer data.Close()

	stepCtx, stop := context.WithCancel(ctx)
	defer stop()
	taken := make(chan error, 1)
	go func() {
		defer stdout.Close()
		taken <- s.run(stepCtx, step{name: stepTake, stdout: stdout})
	}()

	sum, err := l.store(ctx, s, name, data)
	if err != nil {
		stop()
	}
	if stepErr := <-taken; stepErr != nil && !errors.Is(stepErr, context.Canceled) {
		return nil, stepErr
	} else if err = cmp.Or(err, stepErr); err != nil {
		return nil, err
	}

	d, err := s.details()
	if err != nil {
		return nil, err
	}
	delete(d, "estimate")
	d["database"], d["sha256"] = l.database, sum
	if !d.valid() {
		return nil, errors.New("the script has not reported the size of the backup")
	}
	return d, nil
}

// store uploads data, and returns its checksum. The script reports its first details before it prints any data.
func (l *ownLineage) store(ctx context.Context, s script, name string, data io.Reader) (sum string, err error) {
	buffered := bufio.NewReader(data)
	if _, err := buffered.Peek(1); err != nil {
		return "", fmt.Errorf("the backup has no data: %w", err)
	}
	d, err := s.details()
	if err != nil {
		return "", err
	}
	if had := l.previous.number("keys"); had > 0 && d.number("keys") == 0 { // the old backups then stay for the whole retention period
		return "", s.call.Ask(archive.NeedsLineage, "the server has no keys, but the last backup of lineage %s has %d", l.ID, had)
	}

	hash := sha256.New()
	err = l.remote.upload(ctx, path.Join(l.ID, name), io.TeeReader(buffered, hash), max(d.number("estimate"), d.number("size")))
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// details returns what the step take_backup has reported so far.
func (s script) details() (details, error) {
	text, err := os.ReadFile(filepath.Join(s.work, "details"))
	if err != nil {
		return nil, fmt.Errorf("the script has not described the backup: %w", err)
	}
	return parseDetails(string(text)), nil
}

// publish makes an uploaded backup visible.
func (l *ownLineage) publish(ctx context.Context, begin time.Time, name string, d details) error {
	remote := l.remote.patient()
	files, err := remote.list(ctx, l.ID)
	if err != nil {
		return err
	}
	data, found := xslices.Find(files, func(f catalog.SnapshotFile) bool { return f.Name == name })
	if !found {
		return fmt.Errorf("the repository does not list the file %s, which was just stored", name)
	}

	end, info := l.snapshots.Publish(begin, data, d.takenBy(time.Now()))
	if !retry.Pause(ctx, time.Until(end)) {
		return ctx.Err()
	}
	return remote.put(ctx, path.Join(l.ID, info), strings.Join(d.words(), " ")+"\n")
}
