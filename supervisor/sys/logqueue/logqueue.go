// Package logqueue keeps a program running while its log is on a disk that hangs, or in a pipe that nothing reads.
package logqueue

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

const (
	// patience is the longest delay that a blocked log causes. It must be well below the margin of a lease.
	patience = 250 * time.Millisecond
	// maxLines limits the queue.
	maxLines = 1000
)

var errFull = errors.New("the log is blocked")

// Writer passes lines on in order. While lines are waiting, it has one goroutine that writes them.
type Writer struct {
	out io.Writer

	mu      sync.Mutex // guards the fields below
	queue   [][]byte
	dropped int
	drained chan struct{} // closed when the goroutine exits. It is nil while there is none
	overdue time.Time     // when callers stop waiting for that goroutine
}

// New returns a Writer for out.
func New(out io.Writer) *Writer { return &Writer{out: out} }

// Write normally returns when the line is written, so a program needs no flush before it exits. If the log is blocked,
// Write leaves the line in the queue, or drops it if the queue is full.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	if len(w.queue) >= maxLines {
		w.dropped++
		w.mu.Unlock()
		return 0, errFull
	}
	w.queue = append(w.queue, slices.Clone(line))
	if w.drained == nil {
		w.drained, w.overdue = make(chan struct{}), time.Now().Add(patience)
		go w.drain()
	}
	drained, overdue := w.drained, w.overdue
	w.mu.Unlock()

	select {
	case <-drained:
	case <-time.After(time.Until(overdue)):
	}
	return len(line), nil
}

func (w *Writer) drain() {
	for lines := w.take(); lines != nil; lines = w.take() {
		for _, line := range lines {
			_, _ = w.out.Write(line) // a failure of the log has no other place to be reported
		}
	}
}

// take empties the queue. If it returns nil, the goroutine must exit.
func (w *Writer) take() [][]byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	lines := w.queue
	if w.dropped > 0 { // JSON suits both formats of the log
		lines = append(lines, fmt.Appendf(nil, `{"level":"WARN","msg":"dropped lines while the log was blocked","lines":%d}`+"\n", w.dropped))
	}
	w.queue, w.dropped = nil, 0

	if lines == nil {
		close(w.drained)
		w.drained = nil
	}
	return lines
}
