package system

import (
	"bufio"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/test/waittest"
)

// databaseWriter runs the client on one host, which writes increasing numbers, and records the numbers that were acknowledged. The client
// dies with its host, and is restarted as soon as the host is back.
type databaseWriter struct {
	host  int
	first int // start of its range of numbers, which no other writer uses
	next  int // the first number that it has not tried
	stop  func()

	mu     sync.Mutex // guards the fields below
	acked  []int
	times  []time.Time   // the time of each acknowledgement
	more   chan struct{} // closed at the next acknowledgement
	silent string        // the error with which the client last exited
}

func startDatabaseWriter(d *database, host int) *databaseWriter {
	w := &databaseWriter{host: host, first: host * 10_000_000, more: make(chan struct{})}
	w.next = w.first
	w.start(d)
	return w
}

// start runs the client until stop is called. A stopped client can be started again.
func (w *databaseWriter) start(d *database) {
	ctx, cancel := context.WithCancel(context.Background()) // the test's own context ends before its lab does
	over := make(chan struct{})
	w.stop = func() {
		cancel()
		<-over
	}
	go func() {
		defer close(over)
		for ; ctx.Err() == nil; w.next = w.write(ctx, d, w.next) {
			select {
			case <-time.After(200 * time.Millisecond):
			case <-ctx.Done():
			}
		}
	}()
}

// write runs a client that starts at the number next, until the client exits. It returns the first number that was not tried.
func (w *databaseWriter) write(ctx context.Context, d *database, next int) int {
	c := d.lab.Command(w.host, "sh", "-c", d.client("writes", strconv.Itoa(next)))
	var said strings.Builder
	c.Stderr = &said
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		w.fails(err.Error())
		return next
	}
	ended := context.AfterFunc(ctx, func() { _ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }) // an error means that the client has already exited
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if n, err := strconv.Atoi(lines.Text()); err == nil {
			w.acknowledge(n)
			next = n + 1
		}
	}
	ended()
	if err := c.Wait(); err != nil {
		w.fails(err.Error() + ": " + said.String())
	}
	return next + 1000 // the client may have tried further numbers without getting an answer
}

func (w *databaseWriter) fails(why string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.silent = why
}

func (w *databaseWriter) acknowledge(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acked, w.times = append(w.acked, n), append(w.times, time.Now())
	close(w.more)
	w.more = make(chan struct{})
}

// forget removes numbers from the list of acknowledged ones.
func (w *databaseWriter) forget(numbers ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acked = slices.DeleteFunc(w.acked, func(n int) bool { return slices.Contains(numbers, n) })
}

// all returns the numbers that have been acknowledged so far.
func (w *databaseWriter) all() []int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.acked)
}

func (w *databaseWriter) longestGap(since time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return longestGapIn(w.times, since)
}

// longestGapIn returns the longest pause between two acknowledgements that ended after a time.
func longestGapIn(times []time.Time, since time.Time) (longest time.Duration) {
	for i := len(times) - 1; i > 0 && times[i].After(since); i-- {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

// awaitMore waits until some more numbers are acknowledged.
func (w *databaseWriter) awaitMore(t testing.TB) {
	t.Helper()
	for range 5 {
		w.mu.Lock()
		more := w.more
		w.mu.Unlock()
		select {
		case <-more:
		case <-time.After(waittest.Patience):
			w.mu.Lock()
			defer w.mu.Unlock()
			t.Fatalf("the writes of the client on h%d are no longer acknowledged: %s", w.host, w.silent)
		}
	}
}
