package gossip

import (
	"context"
	"log"
	"log/slog"
	"strings"
	"sync"
)

// adapt returns a logger for memberlist. Its errors are lost packets and unreachable nodes, so they go to the debug
// level. The table logs what an operator needs.
func adapt(to *lines) *log.Logger { return log.New(to, "", 0) }

// lines logs one line per Write, such as "[WARN] memberlist: text". It discards lines after end is called, because
// memberlist's timers may fire after shutdown.
type lines struct {
	log *slog.Logger

	mu    sync.RWMutex // held for reading while something is logged
	ended bool
}

func (l *lines) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.ended {
		return len(b), nil
	}
	level, text := slog.LevelDebug, strings.TrimSpace(string(b))
	word, rest, ok := strings.Cut(text, "] ")
	if ok && strings.HasPrefix(word, "[") {
		text = strings.TrimPrefix(rest, "memberlist: ")
		word = word[1:]
	} else {
		word = ""
	}
	if word == "ERR" && strings.Contains(text, "Conflicting address") {
		level = slog.LevelWarn // two nodes are using the same data directory's ID
	}
	l.log.Log(context.Background(), level, "memberlist", "level", word, "text", text)
	return len(b), nil
}
