package engine

import (
	"context"
	"sync"
	"time"

	"supd/supervisor/keeper"
)

// runLimit is the time limit of a Run. It reads the Run's output, because a report of progress can restart it.
type runLimit struct {
	// renewal is how long the Run may continue after it has reported progress. If it is 0, the limit is fixed.
	renewal time.Duration

	mu      sync.Mutex // guards the fields below
	until   time.Time
	scanner keeper.ProgressScanner
}

func newRunLimit(run *keeper.Run) *runLimit {
	limit := &runLimit{until: time.Now().Add(run.Timeout)}
	if run.Renewable {
		limit.renewal = run.Timeout
	}
	return limit
}

// Write takes the next part of the Run's output.
func (l *runLimit) Write(output []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.renewal > 0 && l.scanner.Scan(output) {
		l.until = time.Now().Add(l.renewal)
	}
	return len(output), nil
}

func (l *runLimit) left() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Until(l.until)
}

// context returns a context that ends with errTimedOut when the limit is reached.
func (l *runLimit) context(parent context.Context) (context.Context, context.CancelFunc) {
	if l.renewal == 0 {
		return context.WithTimeoutCause(parent, l.left(), errTimedOut)
	}

	ctx, cancel := context.WithCancelCause(parent)
	go func() { // ends with ctx
		for left := l.left(); left > 0; left = l.left() {
			select {
			case <-time.After(left):
			case <-ctx.Done():
				return
			}
		}
		cancel(errTimedOut)
	}()
	return ctx, func() { cancel(nil) }
}
