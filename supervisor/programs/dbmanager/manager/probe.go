package manager

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// probeFile is the file that the readiness probe leaves in the data directory.
const probeFile = ".supd-probe"

// probeSize is how much a test of a disk writes.
const probeSize = 4096

// Disk tests the file system of a data directory. A server can still answer queries when its disk has failed.
type Disk struct {
	// busy holds a token during a test. A hung disk then blocks one thread instead of one for each probe.
	busy chan struct{}
	// late means that the last write has succeeded after its caller's time limit. The token guards it.
	late *bool
}

// NewDisk returns a Disk that is safe for concurrent use.
func NewDisk() Disk { return Disk{busy: make(chan struct{}, 1), late: new(bool)} }

// Probe writes and syncs a block. A write that finishes too late counts for the next probe, so a slow disk does not fail two in a row.
func (d Disk) Probe(ctx context.Context, dir string) error {
	select {
	case d.busy <- struct{}{}:
		defer func() { <-d.busy }()
	case <-ctx.Done():
		return fmt.Errorf("cannot write to %s: an earlier write has not finished", dir)
	}

	if *d.late {
		*d.late = false
		return nil
	}
	if err := writeProbe(filepath.Join(dir, probeFile), os.O_CREATE|os.O_TRUNC, probeSize); err != nil {
		return fmt.Errorf("cannot write to %s: %w", dir, err)
	}
	*d.late = ctx.Err() != nil
	return nil
}

// writeProbe is the test of a disk. It reserves some bytes in an empty file, and writes and syncs a block, because a reservation alone
// need not reach the disk.
func writeProbe(path string, flags int, reserve int64) error {
	file, err := os.OpenFile(path, os.O_WRONLY|flags, 0o644)
	if err != nil {
		return err
	}

	reserveErr := unix.Fallocate(int(file.Fd()), 0, 0, reserve)
	if lackOf(reserveErr) == "" { // not every file system can reserve space
		reserveErr = nil
	}
	_, writeErr := file.Write(make([]byte, probeSize))
	return errors.Join(reserveErr, writeErr, file.Sync(), file.Close())
}

// tryAllocation returns what a volume lacks for a new file, or "". It prefers a file without a name, which no backup sees and no
// crash leaves behind.
func tryAllocation(dir string) (lacks string) {
	err := writeProbe(dir, unix.O_TMPFILE, allocationSize)
	if errors.Is(err, errors.ErrUnsupported) { // as on NFS
		path := filepath.Join(dir, probeFile+"-space")
		err = errors.Join(writeProbe(path, os.O_CREATE|os.O_TRUNC, allocationSize), Remove(path))
	}
	return lackOf(err)
}

// lackOf classifies the error of a probe. Other errors prove nothing, because a volume may be read-only on purpose.
func lackOf(err error) string {
	switch {
	case errors.Is(err, unix.EDQUOT):
		return "quota"
	case errors.Is(err, unix.ENOSPC):
		return "blocks"
	}
	return ""
}
