package fullarchive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/crypt"
)

const progressInterval = 3 * time.Second

// extract passes the data of a backup to a step, and fails unless its checksum is right.
func (l *lineage) extract(ctx context.Context, s script, snapshot *catalog.Snapshot, st step) error {
	stdin, pipe, err := os.Pipe()
	if err != nil {
		return err
	}
	st.stdin = stdin

	// If the step fails because of its input, the download continues, so that the checksum shows whether the backup is to blame.
	downloadCtx, stop := context.WithCancel(ctx)
	defer stop()
	extracted := make(chan error, 1)
	go func() {
		defer stdin.Close()
		err := s.run(ctx, st)
		if err != nil && !isSuspect(err) {
			stop()
		}
		extracted <- err
	}()

	received, sum, err := l.download(downloadCtx, snapshot, pipe)
	pipe.Close()
	stepErr := <-extracted

	switch {
	case errors.Is(err, context.Canceled) && stepErr != nil:
		return stepErr
	case errors.Is(err, crypt.ErrUndecryptable):
		return l.confirmUndecryptable(ctx, snapshot, received)
	case err != nil:
		return err
	case storedBytes(received, snapshot.Sealed()) != snapshot.Data.Bytes:
		return l.remote.cannotRead(snapshot.Data.Name)
	case sum != st.details["sha256"]:
		return &damage{snapshot: snapshot, cause: "its data has the wrong checksum", certain: true}
	case stepErr != nil:
		return errors.New(stepErr.Error()) // the backup is no longer suspect
	default:
		return nil
	}
}

// confirmUndecryptable tells damage from a transfer that was cut off, which does not fail at the same position again.
func (l *lineage) confirmUndecryptable(ctx context.Context, snapshot *catalog.Snapshot, position int64) error {
	received, _, err := l.download(ctx, snapshot, io.Discard)
	if errors.Is(err, crypt.ErrUndecryptable) && received == position {
		return &damage{snapshot: snapshot, cause: "a part of its data cannot be decrypted", certain: true}
	}
	return fmt.Errorf("the transfer of the backup to node %s was cut off. Check the network", l.remote.call.Node())
}

// download copies the data of a backup to a consumer, and returns its size and checksum.
func (l *lineage) download(ctx context.Context, snapshot *catalog.Snapshot, consumer io.Writer) (received int64, sum string, err error) {
	hash, meter := sha256.New(), &meter{consumer: consumer}
	stop := reportProgress(l.remote.call, func() string {
		return fmt.Sprintf("copied %d of %d MiB of the backup of %s", meter.bytes.Load()>>20, snapshot.Data.Bytes>>20, catalog.Readable(snapshot.End))
	})
	defer stop()

	err = l.remote.transfer(ctx, func(ctx context.Context) error {
		return l.remote.copyContent(ctx, io.MultiWriter(hash, meter), path.Join(l.ID, snapshot.Data.Name))
	})
	if err != nil {
		return meter.bytes.Load(), "", err
	}
	return meter.bytes.Load(), hex.EncodeToString(hash.Sum(nil)), nil
}

// storedBytes returns the size that data has in the repository.
func storedBytes(bytes int64, sealed bool) int64 {
	if !sealed {
		return bytes
	}
	return crypt.EncryptedSize(bytes)
}

// meter counts the bytes for a consumer. It discards them once the consumer has exited, whose status reports that failure.
type meter struct {
	consumer io.Writer
	bytes    atomic.Int64
}

func (m *meter) Write(p []byte) (int, error) {
	if _, err := m.consumer.Write(p); err != nil {
		m.consumer = io.Discard
	}
	m.bytes.Add(int64(len(p)))
	return len(p), nil
}

// reportProgress prints a text immediately, and then every few seconds until stop is called.
func reportProgress(call *archive.Call, text func() string) (stop func()) {
	call.Progress("%s", text())
	done := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() {
		tick := time.NewTicker(progressInterval)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
				call.Progress("%s", text())
			}
		}
	})

	return func() {
		close(done)
		reporter.Wait()
	}
}
