package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	// stallTick is how often a stallClock measures the machine.
	stallTick = 100 * time.Millisecond
	// slowestTick is the longest that a tick, with its write to the disk, takes on a machine that is not stalled.
	slowestTick = 250 * time.Millisecond
	// tasksPerCore is how many tasks can compete for a core before the machine counts as stalled. A status command then
	// still takes less than a second.
	tasksPerCore = 8
)

// stallClock measures elapsed time, excluding the periods in which the machine was stalled. On an idle machine, it equals the wall clock.
type stallClock struct {
	began   time.Time
	stalled atomic.Int64 // a time.Duration
	latest  atomic.Int64 // the time at the last tick
}

// startStallClock returns a clock that runs until the test ends.
func startStallClock(t *testing.T) *stallClock {
	t.Helper()
	probe, err := os.Create(filepath.Join(t.TempDir(), "probe"))
	if err != nil {
		t.Fatal(err)
	}

	c := &stallClock{began: time.Now()}
	var running sync.WaitGroup
	running.Go(func() {
		if err := errors.Join(c.run(t.Context(), probe), probe.Close()); err != nil {
			t.Errorf("cannot measure the machine's stalls: %v", err)
		}
	})
	t.Cleanup(running.Wait)
	return c
}

func (c *stallClock) run(ctx context.Context, probe *os.File) error {
	for previous := c.began; pause(ctx, stallTick); {
		_, writeErr := probe.WriteAt([]byte("probe"), 0)
		runnable, loadErr := runnableTasks()
		if err := errors.Join(writeErr, probe.Sync(), loadErr); err != nil {
			return err
		}

		now := time.Now()
		stalled := c.stalled.Add(int64(stalledPart(now.Sub(previous), runnable, runtime.NumCPU())))
		c.latest.Store(int64(now.Sub(c.began)) - stalled)
		previous = now
	}
	return nil
}

func runnableTasks() (runnable int, err error) {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0, err
	}
	_, err = fmt.Sscanf(strings.Fields(string(text))[3], "%d/", &runnable)
	return runnable, err
}

// stalledPart returns how much of a tick was lost, because it came late or because too many tasks competed for the cores.
func stalledPart(tick time.Duration, runnable, cores int) time.Duration {
	usable := min(tick, slowestTick)
	if capacity := tasksPerCore * cores; runnable > capacity {
		usable = usable * time.Duration(capacity) / time.Duration(runnable)
	}
	return tick - usable
}

func (c *stallClock) now() time.Duration { return time.Duration(c.latest.Load()) }

func (c *stallClock) lost() time.Duration { return time.Duration(c.stalled.Load()) }

// sleep waits until the clock has advanced by d, and reports whether the context has lasted that long.
func (c *stallClock) sleep(ctx context.Context, d time.Duration) bool {
	for end := c.now() + d; c.now() < end; {
		if !pause(ctx, max(end-c.now(), stallTick/2)) {
			return false
		}
	}
	return ctx.Err() == nil
}

// await calls try twice a second until it succeeds. It returns the last error if the limit or the context ends first.
func (c *stallClock) await(ctx context.Context, limit time.Duration, try func() error) error {
	for end := c.now() + limit; ; {
		err := try()
		if err == nil || c.now() >= end || !pause(ctx, 500*time.Millisecond) {
			return err
		}
	}
}

func TestOnlyStallsStretchTheClock(t *testing.T) {
	t.Parallel()
	const cores = 2
	for _, c := range []struct {
		tick     time.Duration
		runnable int
		want     time.Duration
	}{
		{stallTick, 1, 0},
		{slowestTick, tasksPerCore * cores, 0},
		{slowestTick + time.Second, 1, time.Second},
		{stallTick, 4 * tasksPerCore * cores, stallTick * 3 / 4},
	} {
		if got := stalledPart(c.tick, c.runnable, cores); got != c.want {
			t.Errorf("a tick of %v with %d runnable tasks: got a stall of %v, want %v", c.tick, c.runnable, got, c.want)
		}
	}
}
