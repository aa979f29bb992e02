package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// adaptLogger forwards Raft's log messages to slog. Raft's info messages are logged at debug level.
func adaptLogger(l *slog.Logger) hclog.Logger {
	return &hcLogger{Logger: hclog.NewNullLogger(), logger: l.With("part", "raft"), repeats: &repeats{at: map[string]time.Time{}}}
}

type hcLogger struct {
	hclog.Logger // provides the methods that Raft does not call
	logger       *slog.Logger
	repeats      *repeats
}

func (h *hcLogger) Log(level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	switch level {
	case hclog.Warn:
		to = slog.LevelWarn
	case hclog.Error:
		to = slog.LevelError
	case hclog.NoLevel, hclog.Trace, hclog.Debug, hclog.Info, hclog.Off:
	}
	if msg == "failed to get previous log" {
		to = slog.LevelDebug // harmless: a nudge arrived before the entry itself
	}

	ctx := context.Background() // hclog has none to pass on
	if !h.logger.Enabled(ctx, to) {
		return
	}

	out := make([]any, 0, len(args))
	for _, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			a = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
		if a == "error" {
			a = "err"
		}
		if err, ok := a.(error); ok && errors.Is(err, net.ErrClosed) {
			to = slog.LevelDebug // this node is shutting down, or the peer has disconnected
		}
		out = append(out, a)
	}

	if to >= slog.LevelWarn && h.repeats.again(msg) {
		to = slog.LevelDebug
	}
	h.logger.Log(ctx, to, msg, out...)
}

// repeats keeps Raft from logging the same message several times a second, for hours, when a disk is full or a node is
// unreachable.
type repeats struct {
	mu sync.Mutex // guards at
	at map[string]time.Time
}

// again reports whether msg was logged recently.
func (r *repeats) again(msg string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Sub(r.at[msg]) < 10*time.Second {
		return true
	}
	r.at[msg] = now
	return false
}

func (h *hcLogger) Trace(msg string, args ...any) { h.Log(hclog.Trace, msg, args...) }
func (h *hcLogger) Debug(msg string, args ...any) { h.Log(hclog.Debug, msg, args...) }
func (h *hcLogger) Info(msg string, args ...any)  { h.Log(hclog.Info, msg, args...) }
func (h *hcLogger) Warn(msg string, args ...any)  { h.Log(hclog.Warn, msg, args...) }
func (h *hcLogger) Error(msg string, args ...any) { h.Log(hclog.Error, msg, args...) }

func (h *hcLogger) With(args ...any) hclog.Logger {
	return &hcLogger{Logger: h.Logger, logger: h.logger.With(args...), repeats: h.repeats}
}

func (h *hcLogger) Named(string) hclog.Logger { return h }
