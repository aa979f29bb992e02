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

// databaseWriter is the client on one host: it writes ever greater numbers, and this keeps those that were acknowledged. When the host
// ends so does the client; it is started again as soon as the host runs.
type databaseWriter struct {
	host  int
	first int // its numbers are from here on, and no other's
	next  int // the first number that it has not tried
	stop  func()

	mu     sync.Mutex // guards what follows
	acked  []int
	times  []time.Time   // of all acknowledgements
	more   chan struct{} // closed when there is one more
	silent string        // what its last program said as it ended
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

// write runs a client from a number on until it ends. It gives the first number that it has not tried.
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
	ended := context.AfterFunc(ctx, func() { _ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }) // gone: it has ended by itself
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
	return next + 1000 // it may have tried some without an answer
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

// forget takes numbers off the list.
func (w *databaseWriter) forget(numbers ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acked = slices.DeleteFunc(w.acked, func(n int) bool { return slices.Contains(numbers, n) })
}

// all are the numbers that were acknowledged so far.
func (w *databaseWriter) all() []int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.acked)
}

// longestGap returns the longest pause between two acknowledgements that ended after a time.
func (w *databaseWriter) longestGap(since time.Time) (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := len(w.times) - 1; i > 0 && w.times[i].After(since); i-- {
		longest = max(longest, w.times[i].Sub(w.times[i-1]))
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
			t.Fatalf("no number of h%d's client is acknowledged any more: %s", w.host, w.silent)
		}
	}
}
