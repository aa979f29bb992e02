package daemon

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

// httpErrorLog receives http.Server's own log. A failed handshake is a warning, once a minute for each address; the
// rest goes to the debug level.
type httpErrorLog struct {
	log *slog.Logger

	mu     sync.Mutex // guards logged
	logged map[string]time.Time
}

// How often one address is logged, and how many addresses are remembered.
const (
	handshakeLogEvery  = time.Minute
	maxLoggedAddresses = 1024
)

// handshakeError is the prefix of http.Server's log line about a failed TLS handshake.
const handshakeError = "http: TLS handshake error from "

// Write handles one log line of http.Server.
func (r *httpErrorLog) Write(b []byte) (int, error) {
	line := string(bytes.TrimSpace(b))
	rest, ok := strings.CutPrefix(line, handshakeError)
	if !ok {
		r.log.Debug("API server error", "err", line)
		return len(b), nil
	}
	addr, why, _ := strings.Cut(rest, ": ")
	if r.shouldLog(addr, time.Now()) {
		r.log.Warn("API connection failed the TLS handshake (logged at most once a minute per address)", "address", addr, "err", why)
	}
	return len(b), nil
}

// shouldLog reports whether a failure from addr should be logged now, and records that.
func (r *httpErrorLog) shouldLog(addr string, now time.Time) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.logged[host]; ok && now.Sub(last) < handshakeLogEvery {
		return false
	}
	if len(r.logged) >= maxLoggedAddresses {
		clear(r.logged)
	}
	r.logged[host] = now
	return true
}
