package pgarchive

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"supd/supervisor/programs/dbmanager/archive"
	"supd/supervisor/sys/flock"
	"supd/supervisor/sys/retry"
)

// A check would take a backup that is being deleted for a damaged one. Both run on the primary, and exclude each other
// with a lock.

// tryExpiryLock returns no function if another command holds the lock.
func tryExpiryLock(call *archive.Call) (unlock func(), err error) {
	file, err := os.OpenFile(call.Path("archive-expiry.lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, nil
		}
		return nil, fmt.Errorf("cannot lock %s: %w", file.Name(), err)
	}
	return func() {
		if err := flock.Release(file); err != nil {
			call.Say("cannot unlock %s: %v", file.Name(), err)
		}
	}, nil
}

// awaitExpiryLock waits for a check, which has a time limit.
func awaitExpiryLock(ctx context.Context, call *archive.Call) (unlock func(), err error) {
	for {
		if unlock, err = tryExpiryLock(call); unlock != nil || err != nil {
			return unlock, err
		}
		if !retry.Pause(ctx, 50*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}
