package gossip

import (
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"
)

// How often drops from one address are logged, and how many addresses are remembered. A sender can forge any number.
const (
	dropLogPause   = time.Minute
	maxDropSenders = 256
)

// dropLog counts the messages that are dropped unread, and logs their senders.
type dropLog struct {
	log *slog.Logger

	mu     sync.Mutex // guards the fields below
	count  uint64
	logged map[netip.Addr]time.Time
}

func newDropLog(log *slog.Logger) *dropLog {
	return &dropLog{log: log, logged: map[netip.Addr]time.Time{}}
}

// dropped counts a dropped message, and logs it at most once a minute for each address.
func (s *dropLog) dropped(from net.Addr, err error, now time.Time) {
	if s.note(from, now) {
		s.log.Warn("dropped gossip message from a sender without this cluster's key", "from", from.String(), "err", err)
	}
}

// note counts a drop and reports whether to log it.
func (s *dropLog) note(from net.Addr, now time.Time) bool {
	at, _ := netip.ParseAddrPort(from.String()) // the zero address is a valid map key
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	if last, ok := s.logged[at.Addr()]; ok && now.Sub(last) < dropLogPause {
		return false
	}
	if len(s.logged) >= maxDropSenders {
		maps.DeleteFunc(s.logged, func(_ netip.Addr, last time.Time) bool { return now.Sub(last) >= dropLogPause })
	}
	if len(s.logged) >= maxDropSenders {
		return false
	}
	s.logged[at.Addr()] = now
	return true
}

func (s *dropLog) total() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count
}
