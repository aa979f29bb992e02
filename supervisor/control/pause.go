package control

import (
	"context"
	"sync"
	"time"
)

// A leader that resumes after a pause (SIGSTOP, a suspended host, a frozen virtual machine) may find old
// acknowledgements in its sockets and mistake them for a fresh verification, while another node leads. So pauseDetector
// reads a clock that counts suspend at short intervals. After a gap the leader grants no lease until no old
// acknowledgement can be left.

const (
	// beatEvery is the maximum interval between clock readings. Each heartbeat also takes a reading.
	beatEvery = 260 * time.Millisecond
	// beatMissed is the gap that counts as a pause.
	beatMissed = 700 * time.Millisecond
)

type pauseDetector struct {
	clock func() time.Duration
	next  *time.Timer

	mu     sync.Mutex // guards what follows
	last   time.Duration
	paused time.Duration // when the last pause was noticed; 0: never
}

func newPauseDetector(clock func() time.Duration) *pauseDetector {
	return &pauseDetector{clock: clock, last: clock(), next: time.NewTimer(beatEvery)}
}

// resume restarts detection before a term's barrier. Earlier pauses do not matter, because the barrier follows them.
func (p *pauseDetector) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = p.clock()
}

func (p *pauseDetector) run(ctx context.Context) error {
	for {
		select {
		case <-p.next.C:
			p.beat()
		case <-ctx.Done():
			return nil
		}
	}
}

// beat reads the clock and records any gap.
func (p *pauseDetector) beat() (now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now = p.clock()
	if now-p.last > beatMissed {
		p.paused = now
	}
	p.last = now
	p.next.Reset(beatEvery)
	return now
}

// steady reports whether the process has run without a pause for at least d.
func (p *pauseDetector) steady(d time.Duration) bool {
	now := p.beat()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.paused == 0 || now-p.paused > d
}
