package pgarchive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/durable"
)

const (
	maxBatchBytes   = 256 << 20
	maxBatchFiles   = 128
	parallelFetches = 8
	// fetchLimit leaves a slow or stalled transfer to pgBackRest.
	fetchLimit = 5 * time.Minute
	// spoolShare is the part of the free space that a batch may take. The spool holds up to four.
	spoolShare = 32
)

// spool fetches WAL files ahead of their use. At most one batch is in progress, and close waits for that.
type spool struct {
	*lineage
	history catalog.History
	// data is the data directory. The spool is on its file system, so that the server gets a file without a copy.
	data, dir string
	last      catalog.Segment
	batch     catalog.Segment

	// The files from first up to next were requested. The latest batch begins at pending, and closes done when it ends.
	first, pending, next catalog.Segment
	done                 chan struct{}
	cancel               context.CancelFunc
	// fellBack means that a prefetch has not delivered a file that pgBackRest could fetch, since the last report of progress.
	fellBack bool
}

func newSpool(l *lineage, history catalog.History, data string, last catalog.Segment) (*spool, error) {
	s := &spool{lineage: l, history: history, data: data, dir: filepath.Join(data, "pg_wal", "supd-spool"), last: last}
	space, err := durable.SpaceOf(data)
	if err != nil {
		return nil, err
	}
	bytes := uint64(min(maxBatchBytes, space.Free/spoolShare))
	s.batch = catalog.Segment(max(1, min(maxBatchFiles, bytes/history.SegmentSize)))
	return s, os.MkdirAll(s.dir, 0o700)
}

func (s *spool) path(n catalog.Segment) string { return filepath.Join(s.dir, s.history.Name(n)) }

// lostWAL is the error for a WAL file that is missing or damaged.
type lostWAL struct{ name, state string }

func (e *lostWAL) Error() string {
	return fmt.Sprintf("the archive has a gap: the WAL file %s is %s", e.name, e.state)
}

// get returns the path of a WAL file.
func (s *spool) get(ctx context.Context, n catalog.Segment) (string, error) {
	if n < s.first || n >= s.next {
		if manager.Exists(s.path(n)) {
			return s.path(n), nil
		}
		s.await()
		s.first = n
		s.prefetch(ctx, n)
	}
	if n >= s.pending {
		s.await()
		s.prefetch(ctx, s.next)
	}
	if manager.Exists(s.path(n)) {
		return s.path(n), nil
	}

	// Only pgBackRest decides that a file is lost.
	name := s.history.Name(n)
	err := s.run(ctx, request{lineage: s.id, args: []string{"archive-get", "--pg1-path=" + s.data, name, s.path(n)}, patience: transferPatience})
	switch {
	case hasStatus(err, statusNotFound):
		return "", &lostWAL{name: name, state: "missing"}
	case isDamage(err):
		return "", &lostWAL{name: name, state: "damaged"}
	default:
		s.fellBack = true
		return s.path(n), err
	}
}

// prefetch starts the batch that begins with a file. It bypasses archive-get, which needs a process and several requests for each file.
func (s *spool) prefetch(ctx context.Context, first catalog.Segment) {
	s.pending, s.next = first, min(first+s.batch, max(first, s.last+1))
	directories := s.history.Directories(first, s.next-1)

	ctx, s.cancel = context.WithCancel(ctx)
	done := make(chan struct{})
	s.done = done
	go func() {
		defer close(done)
		for _, d := range directories {
			if err := s.fetchDirectory(ctx, d); err != nil && ctx.Err() == nil {
				s.call.Say("cannot prefetch WAL files, so they are fetched one by one: %v", err)
			}
		}
	}()
}

func (s *spool) fetchDirectory(ctx context.Context, d catalog.Directory) error {
	listed, err := s.listWAL(ctx, d.Name)
	if err != nil {
		return err
	}

	fetches, ctx := errgroup.WithContext(ctx)
	fetches.SetLimit(parallelFetches)
	for n := d.First; n <= d.Last && ctx.Err() == nil; n++ {
		if stored := catalog.StoredWAL(listed, s.history.Name(n)); stored != "" && !manager.Exists(s.path(n)) {
			fetches.Go(func() error { return s.fetch(ctx, stored, s.path(n)) })
		}
	}
	return fetches.Wait()
}

// fetch does not sync the file, because a restore starts over after a crash.
func (s *spool) fetch(ctx context.Context, stored, path string) error {
	ctx, cancel := context.WithTimeout(ctx, fetchLimit)
	defer cancel()
	file, err := os.CreateTemp(s.dir, "partial")
	if err != nil {
		return err
	}

	if err := errors.Join(s.copyWAL(ctx, file, stored), file.Close()); err != nil {
		return errors.Join(fmt.Errorf("%s: %w", stored, err), os.Remove(file.Name()))
	}
	return os.Rename(file.Name(), path)
}

func (s *spool) await() {
	if s.done != nil {
		<-s.done
		s.cancel()
		s.done = nil
	}
}

// discard removes a file. A later get fetches it again.
func (s *spool) discard(n catalog.Segment) error {
	if n >= s.first && n < s.pending {
		s.first = n + 1
	}
	return os.RemoveAll(s.path(n))
}

func (s *spool) close() error {
	if s.done != nil {
		s.cancel()
	}
	s.await()
	return os.RemoveAll(s.dir)
}
