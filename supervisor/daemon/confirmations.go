package daemon

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
	"supd/supervisor/sys/wake"
)

// confirmations records when a leader last confirmed this node's View, and which nodes it has doubts about. The
// leader's node sends heartbeats too, and gets answers only while it has a majority.
type confirmations struct {
	file    string // its modification time keeps confirmed across restarts
	log     *slog.Logger
	unsaved chan struct{} // signal: touched has changed

	mu sync.Mutex // guards what follows
	// confirmed is the send time of the newest heartbeat whose response showed the View to be up to date. Before the first
	// response it is the file's time, or else the daemon's start. touched is the time that the file should have.
	confirmed, touched time.Time
	last               timedAnswer
}

type timedAnswer struct {
	api.HeartbeatAnswer
	sent time.Time
}

// touchEvery is how often the file is touched. A power cut may lose the last touch, which only makes the View seem
// older.
const touchEvery = time.Second

// newConfirmations starts from the file's time, if the file exists.
func newConfirmations(file string, now time.Time, log *slog.Logger) *confirmations {
	return &confirmations{file: file, log: log, unsaved: make(chan struct{}, 1), confirmed: spec.Earlier(now, lastConfirmed(file, log))}
}

// confirmationsFile is the name of the file in the data directory.
const confirmationsFile = "heard"

// lastConfirmed returns the cluster time that an earlier daemon has left on the file, or zero.
func lastConfirmed(file string, log *slog.Logger) time.Time {
	info, err := os.Stat(file)
	if err == nil {
		return info.ModTime().UTC()
	}
	if !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the time of the last contact with a leader", "err", err)
	}
	return time.Time{}
}

// record stores a heartbeat response. applied is this node's log index.
func (h *confirmations) record(sent time.Time, a api.HeartbeatAnswer, applied uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.confirmLocked(applied)
	h.last = timedAnswer{a, sent}
	h.confirmLocked(applied)
	if h.confirmed.Sub(h.touched).Abs() >= touchEvery {
		h.touched = h.confirmed
		wake.Up(h.unsaved)
	}
}

// run keeps the file's time current until ctx ends. It has its own goroutine, so that a hung disk blocks neither
// heartbeats nor reads.
func (h *confirmations) run(ctx context.Context) error {
	for {
		select {
		case <-h.unsaved:
			h.save()
		case <-ctx.Done():
			return nil
		}
	}
}

func (h *confirmations) save() {
	h.mu.Lock()
	at := h.touched
	h.mu.Unlock()

	if err := touch(h.file, at); err != nil {
		h.log.Debug("failed to record the time of the last contact with a leader", "err", err)
	}
}

// touch sets a file's times, and creates the file if necessary.
func touch(file string, at time.Time) error {
	err := os.Chtimes(file, at, at)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		return err
	}
	return os.Chtimes(file, at, at)
}

// confirmLocked advances confirmed if this node has applied all that the leader had at its last answer.
func (h *confirmations) confirmLocked(applied uint64) {
	if !h.last.sent.IsZero() && applied >= h.last.Index {
		h.confirmed = h.last.sent
	}
}

// facts returns how current this node's View is. applied is the View's index.
func (h *confirmations) facts(self string, now time.Time, applied uint64) known.Facts {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.confirmLocked(applied)
	return known.Facts{
		Self: self, Now: now, Confirmed: h.confirmed, Behind: h.last.sent.After(h.confirmed) && now.Sub(h.last.sent) < known.Grace,
		Lease: h.last.Lease, Doubts: h.last.Doubts,
	}
}

// of returns when the members on a node were last confirmed. If this node becomes the leader, it starts from there.
func (h *confirmations) of(node string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, d := range h.last.Doubts {
		if d.Node == node && d.Since.Before(h.confirmed) {
			return d.Since
		}
	}
	return h.confirmed
}

// doubts reports whether the leader's last reply had doubts about a node.
func (h *confirmations) doubts(node string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.last.Doubts, func(d api.Doubt) bool { return d.Node == node })
}
