package manager

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/retry"
)

// Condition reports whether a wait is over. An error ends the wait too.
type Condition func(context.Context) (bool, error)

// Retry repeats a condition until it holds, for at most that long.
func Retry(ctx context.Context, limit time.Duration, holds Condition) (bool, error) {
	const quickAttempts = 20
	deadline := boottime.Now() + limit

	for attempt := 1; ; attempt++ {
		if done, err := holds(ctx); done || err != nil || boottime.Now() >= deadline {
			return done, err
		}

		pause := 20 * time.Millisecond
		if attempt > quickAttempts {
			pause = 100 * time.Millisecond
		}
		if !retry.Pause(ctx, pause) {
			return false, ctx.Err()
		}
	}
}

// Await is Retry, but fails if the time runs out.
func Await(ctx context.Context, limit time.Duration, what string, holds Condition) error {
	done, err := Retry(ctx, limit, holds)
	if err == nil && !done {
		return fmt.Errorf("timed out after %v waiting for %s", limit, what)
	}
	return err
}

// Progress is how many bytes a task has processed. Total is 0 if it is unknown.
type Progress struct{ Done, Total int64 }

func (p Progress) String() string {
	if p.Total <= 0 {
		return strconv.FormatInt(p.Done, 10)
	}
	return fmt.Sprintf("%d/%d", p.Done, p.Total)
}

// Measure returns the progress of a task, if it is known.
type Measure func(context.Context) (progress Progress, known bool)

// AwaitProgress is Await, but the time starts again whenever the measured progress changes.
func (c *Call) AwaitProgress(ctx context.Context, limit time.Duration, what string, measure Measure, holds Condition) error {
	deadline := boottime.Now() + limit
	previous := Progress{Done: -1}

	for {
		if done, err := Retry(ctx, time.Second, holds); done || err != nil {
			return err
		}
		if progress, known := measure(ctx); known && progress.Done != previous.Done {
			previous, deadline = progress, boottime.Now()+limit
			c.ShowProgress(progress)
		}
		if boottime.Now() >= deadline {
			return fmt.Errorf("timed out after %v without progress, waiting for %s", limit, what)
		}
	}
}

// progressPrinter is what ShowProgress has printed last.
type progressPrinter struct {
	shown string
	timer Timer
}

// ShowProgress restarts supd's time limit for the command. It prints only figures that have changed, and at most one every two seconds.
func (c *Call) ShowProgress(progress Progress) {
	if text := progress.String(); text != c.progress.shown && c.progress.timer.Due(boottime.Now(), 2*time.Second) {
		c.progress.shown = text
		fmt.Fprintf(c.Stdout, "progress=%s\n", text)
	}
}
