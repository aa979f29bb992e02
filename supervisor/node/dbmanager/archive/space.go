package archive

import (
	"context"
	"fmt"
	"os"
	"time"

	"supd/supervisor/sys/durable"
)

// maxReserve bounds the space that a command leaves free for the live databases, which is otherwise a tenth of the disk.
const maxReserve = 2 << 30

// reserveOf returns the bytes that must stay free.
func reserveOf(s durable.Space) int64 { return min(s.Total/10, maxReserve) }

// NeedSpace fails unless a file system keeps its reserve after what has written that many bytes to it.
func (c *Call) NeedSpace(dir string, bytes int64, what string) error {
	space, err := durable.SpaceOf(dir)
	if err != nil {
		return err
	}
	if needed := bytes + reserveOf(space); space.Free < needed {
		return fmt.Errorf("%s needs %d MiB on node %s, but %s has only %d MiB free", what, needed>>20, c.Node(), dir, space.Free>>20)
	}
	return nil
}

// KeepReserve runs work, and cancels it as soon as the file system of dir has less than its reserve. It then returns an
// error that says so, instead of the error of work.
func (c *Call) KeepReserve(ctx context.Context, dir string, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	shortage := make(chan error, 1)
	go func() {
		defer cancel()
		shortage <- c.awaitShortage(ctx, dir)
	}()

	err := work(ctx)
	cancel()
	if cause := <-shortage; cause != nil && err != nil {
		return cause
	}
	return err
}

func (c *Call) awaitShortage(ctx context.Context, dir string) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()

	for {
		space, err := durable.SpaceOf(dir)
		if err != nil {
			return err
		}
		if space.Free < reserveOf(space) {
			return fmt.Errorf("the restore test was stopped, because it left only %d MiB free on the disk of node %s. "+
				"Make room, or mount another disk at /opt/supd-program/test", space.Free>>20, c.Node())
		}

		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// Exists reports whether a path exists.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
