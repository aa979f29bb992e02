package manager

import (
	"context"
	"time"
)

// background runs one task at a time without waiting for it, because the task tests something that may hang. The zero value is idle.
type background[Result any] struct {
	// done is nil while no task is running and no result is waiting.
	done chan Result
	stop context.CancelFunc
}

// start begins a task that outlives the command, unless the previous result has not been taken yet.
func (b *background[Result]) start(ctx context.Context, limit time.Duration, task func(context.Context) Result) {
	if b.isBusy() {
		return
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), limit)
	done := make(chan Result, 1)
	b.done, b.stop = done, stop

	go func() {
		defer stop()
		done <- task(ctx)
	}()
}

// result takes the result of a task that has finished.
func (b *background[Result]) result() (result Result, finished bool) {
	select {
	case result = <-b.done:
		b.done = nil
		return result, true
	default:
		return result, false
	}
}

func (b *background[Result]) isBusy() bool { return b.done != nil }

func (b *background[Result]) cancel() {
	if b.isBusy() {
		b.stop()
	}
}
