package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/supervisor/keeper"
)

// quiesceTimeout is how long an upgrade waits for running calls and tasks. Then clients that do not read their response
// are disconnected, and after a second such wait the upgrade is refused.
const quiesceTimeout = 1500 * time.Millisecond

// errQuiesced interrupts calls that are handed over to the next keeper.
var errQuiesced = errors.New("the keeper is being upgraded")

// quiescer brings the keeper to a standstill for an upgrade. Short calls that have begun are finished, long ones are
// handed over, new ones stay unread, and new tasks wait.
type quiescer struct {
	mu       sync.Mutex // guards what follows
	ctx      context.Context
	period   context.Context // ends at quiesce, or with ctx
	end      context.CancelFunc
	resumed  chan struct{} // closed by resume; nil unless quiesced
	changed  chan struct{} // closed when a worker or task changes; nil if nothing waits for that
	workers  map[*worker]struct{}
	tasks    int
	deferred []func() // tasks that came while quiesced
	closing  bool
}

// worker is a goroutine that serves a connection or accepts connections. The quiescer's lock guards its fields.
type worker struct {
	conn      *conn
	operation string // the call in progress
	answering bool   // only its response remains to be written
	parked    *handedConn
}

func newQuiescer() *quiescer { return &quiescer{workers: map[*worker]struct{}{}} }

// start admits calls until ctx ends.
func (g *quiescer) start(ctx context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ctx = ctx
	g.period, g.end = context.WithCancel(ctx)
}

// untilExit returns a context that ends with the keeper.
func (g *quiescer) untilExit() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ctx
}

// untilQuiesce returns a context that ends at the next quiesce. A worker that it interrupts must park.
func (g *quiescer) untilQuiesce() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.period
}

func (g *quiescer) enter(c *conn) *worker {
	w := &worker{conn: c}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.workers[w] = struct{}{}
	return w
}

func (g *quiescer) leave(w *worker) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.workers, w)
	g.broadcastLocked()
}

// begin reports whether a call may begin. If not, the worker must park with the call unread.
func (g *quiescer) begin(w *worker, operation string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed != nil {
		return false
	}
	w.operation, w.answering = operation, false
	return true
}

// answering records that a call is done except for writing its answer.
func (g *quiescer) answering(w *worker) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w.answering = true
}

// park blocks a worker until resume; h is what it hands over. It returns false if the keeper is ending.
func (g *quiescer) park(w *worker, h *handedConn) bool {
	g.mu.Lock()
	opened, ctx := g.resumed, g.ctx
	if opened != nil {
		w.parked, w.answering = h, false
		g.broadcastLocked()
	}
	g.mu.Unlock()
	if opened == nil {
		return ctx.Err() == nil
	}
	select {
	case <-opened:
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w.parked = nil
	return ctx.Err() == nil
}

func (g *quiescer) broadcastLocked() {
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

// task runs f in a goroutine that close waits for. While the keeper is quiesced, f is deferred until resume.
func (g *quiescer) task(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed != nil {
		g.deferred = append(g.deferred, f)
		return
	}
	g.runLocked(f)
}

// taskNow is task for work that cannot be deferred, because the next keeper would not learn of it.
func (g *quiescer) taskNow(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.runLocked(f)
}

func (g *quiescer) runLocked(f func()) {
	if g.closing {
		return
	}
	g.tasks++
	go func() { // ends soon; close waits for it
		f()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.tasks--
		g.broadcastLocked()
	}()
}

// close lets no new task begin and returns when all have ended.
func (g *quiescer) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closing = true
	for g.tasks > 0 {
		g.waitLocked(nil)
	}
}

// waitLocked waits for a change. It returns false if late fires first.
func (g *quiescer) waitLocked(late <-chan time.Time) bool {
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	changed := g.changed
	g.mu.Unlock()
	defer g.mu.Lock()
	select {
	case <-changed:
		return true
	case <-late:
		return false
	}
}

// quiesce waits until all tasks have finished and all workers except asking are parked. On failure it resumes.
func (g *quiescer) quiesce(asking *worker) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.resumed = make(chan struct{})
	g.end()

	// If the first round times out, abort the responses that clients do not read, and wait once more.
	for round := range 2 {
		late := time.NewTimer(quiesceTimeout)
		defer late.Stop()
		for g.ctx.Err() == nil {
			if g.idleLocked(asking) {
				return nil
			}
			if !g.waitLocked(late.C) {
				break
			}
		}
		if round == 0 {
			for w := range g.workers {
				if w.answering { // its client does not read
					_ = w.conn.SetWriteDeadline(time.Unix(1, 0)) // fails only if already closed
				}
			}
		}
	}

	err := g.busyLocked(asking)
	g.resumeLocked()
	return err
}

func (g *quiescer) idleLocked(asking *worker) bool {
	for w := range g.workers {
		if w.parked == nil && w != asking {
			return false
		}
	}
	return g.tasks == 0
}

func (g *quiescer) busyLocked(asking *worker) error {
	if g.ctx.Err() != nil {
		return fmt.Errorf("%w: the keeper is shutting down", keeper.ErrBusy)
	}
	var pending []string
	for w := range g.workers {
		if w.parked == nil && w != asking {
			pending = append(pending, w.operation)
		}
	}
	if g.tasks > 0 {
		pending = append(pending, fmt.Sprintf("process starts or exits (%d)", g.tasks))
	}
	slices.Sort(pending)
	return fmt.Errorf("%w: timed out after %s waiting for these operations: %s", keeper.ErrBusy, 2*quiesceTimeout, strings.Join(pending, ", "))
}

// resume releases the parked workers and runs the deferred tasks.
func (g *quiescer) resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.resumeLocked()
}

func (g *quiescer) resumeLocked() {
	close(g.resumed)
	g.resumed = nil
	g.period, g.end = context.WithCancel(g.ctx)
	for _, f := range g.deferred {
		g.runLocked(f)
	}
	g.deferred = nil
}

// parked lists what the workers have handed over.
func (g *quiescer) parked() []*handedConn {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []*handedConn
	for w := range g.workers {
		if w.parked != nil && w.conn != nil {
			all = append(all, w.parked)
		}
	}
	return all
}
