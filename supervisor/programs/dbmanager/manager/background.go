package manager

import (
	"context"
	"time"
)

// IsResident reports whether the command runs in the resident process, which alone can continue work after the command.
func (c *Call) IsResident() bool { return c.resident }

// Background runs one task at a time without waiting for it, because the task tests something that may hang. The zero value is idle.
type Background[R any] struct {
	// done is nil while no task is running and no result is waiting.
	done chan R
	stop context.CancelFunc
}

// Start begins a task that outlives the command, unless the previous result has not been taken yet.
func (b *Background[R]) Start(ctx context.Context, limit time.Duration, task func(context.Context) R) {
	if b.isBusy() {
		return
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), limit)
	done := make(chan R, 1)
	b.done, b.stop = done, stop

	go func() {
		defer stop()
		done <- task(ctx)
	}()
}

// Result takes the result of a task that has finished.
func (b *Background[R]) Result() (result R, finished bool) {
	select {
	case result = <-b.done:
		b.done = nil
		return result, true
	default:
		return result, false
	}
}

func (b *Background[R]) isBusy() bool { return b.done != nil }

func (b *Background[R]) cancel() {
	if b.isBusy() {
		b.stop()
	}
}
