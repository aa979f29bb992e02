package forward

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"supd/supervisor/keeper/network"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/wake"
	"supd/supervisor/sys/xslices"
)

// Dial opens a node's stream of the connections to some addresses. See Services.Connections.
type Dial func(ctx context.Context, node string, addresses []string) (io.ReadCloser, error)

const (
	// maxConnections bounds what is remembered, and what one request to the keeper carries.
	maxConnections = 1 << 16
	// maxUpdateBytes is enough for that many connections.
	maxUpdateBytes = 8 << 20
)

// standby remembers the connections of other nodes' addresses, so that this node can reset them after a takeover. A list
// outlives its stream, because the stream ends exactly when the list is needed.
type standby struct {
	dial    Dial
	log     *slog.Logger
	streams map[string]stream // by holder; only follow and stop use it
	readers sync.WaitGroup

	mu    sync.Mutex // guards known and lost
	known map[network.Connection]bool
	// lost are connections that a holder no longer had when its stream was opened, as after a reboot. Their clients may still wait.
	lost []network.Connection
	// hasLost receives a value when lost has grown.
	hasLost chan struct{}
}

type stream struct {
	addresses []netip.Addr
	cancel    context.CancelFunc
}

func newStandby(dial Dial, log *slog.Logger) *standby {
	return &standby{
		dial: dial, log: log,
		streams: map[string]stream{}, known: map[network.Connection]bool{}, hasLost: make(chan struct{}, 1),
	}
}

// follow keeps one stream open to each holder. It forgets the connections of addresses that are neither followed nor held.
func (s *standby) follow(ctx context.Context, byHolder map[string][]netip.Addr, held []netip.Addr) {
	changed := false
	for holder, open := range s.streams {
		if !slices.Equal(open.addresses, byHolder[holder]) {
			open.cancel()
			delete(s.streams, holder)
			changed = true
		}
	}
	for holder, addresses := range byHolder {
		if _, open := s.streams[holder]; !open {
			ctx, cancel := context.WithCancel(ctx)
			s.streams[holder] = stream{addresses, cancel}
			s.readers.Go(func() { s.keepReading(ctx, holder, addresses) })
		}
	}

	if changed {
		needed := slices.Concat(append(slices.Collect(maps.Values(byHolder)), held)...)
		s.mu.Lock()
		defer s.mu.Unlock()
		maps.DeleteFunc(s.known, func(c network.Connection, _ bool) bool { return !slices.Contains(needed, c.Server.Addr()) })
	}
}

func (s *standby) stop() {
	for _, open := range s.streams {
		open.cancel()
	}
	s.readers.Wait()
}

func (s *standby) keepReading(ctx context.Context, holder string, addresses []netip.Addr) {
	for {
		err := s.read(ctx, holder, addresses)
		s.log.Debug("cannot follow the connections of a service address", "holder", holder, "err", err)
		if !retry.Pause(ctx, time.Second) {
			return
		}
	}
}

// read applies a holder's updates until the stream ends.
func (s *standby) read(ctx context.Context, holder string, addresses []netip.Addr) error {
	body, err := s.dial(ctx, holder, xslices.Map(addresses, netip.Addr.String))
	if err != nil {
		return err
	}
	defer body.Close()

	lines := bufio.NewScanner(body)
	lines.Buffer(nil, maxUpdateBytes)
	for first := true; lines.Scan(); first = false {
		var update network.ConnectionUpdate
		if err := json.Unmarshal(lines.Bytes(), &update); err != nil {
			return err
		}
		if first {
			s.noteLost(update.Connections, addresses)
		}
		s.apply(ctx, update, addresses)
	}
	return fmt.Errorf("the stream has ended: %w", cmp.Or(lines.Err(), io.EOF))
}

// noteLost compares what is remembered with the connections that a holder lists at the start of a stream.
func (s *standby) noteLost(listed []network.Connection, addresses []netip.Addr) {
	remembered := s.connections(addresses)
	isListed := make(map[network.Connection]bool, len(listed))
	for _, c := range listed {
		isListed[c] = true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range remembered {
		if !isListed[c] && len(s.lost) < maxConnections {
			s.lost = append(s.lost, c)
			wake.Up(s.hasLost)
		}
	}
}

// lostConnections returns the lost connections that the keeper has not been given yet.
func (s *standby) lostConnections() []network.Connection {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lost)
}

// dropLost forgets the first n lost connections.
func (s *standby) dropLost(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lost = slices.Clone(s.lost[n:])
}

// apply records an update. The holder is trusted only about the addresses that it was asked for.
func (s *standby) apply(ctx context.Context, update network.ConnectionUpdate, addresses []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil { // the address has moved, and its former holder no longer knows the connections
		return
	}
	if update.Complete {
		s.forgetLocked(addresses)
	}
	for _, c := range update.Connections {
		if slices.Contains(addresses, c.Server.Addr()) && c.Client.Addr().Is4() && len(s.known) < maxConnections {
			s.known[c] = true
		}
	}
}

// connections returns what is remembered about some addresses.
func (s *standby) connections(addresses []netip.Addr) (out []network.Connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.known {
		if slices.Contains(addresses, c.Server.Addr()) {
			out = append(out, c)
		}
	}
	return out
}

func (s *standby) forget(addresses []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked(addresses)
}

func (s *standby) forgetLocked(addresses []netip.Addr) {
	maps.DeleteFunc(s.known, func(c network.Connection, _ bool) bool { return slices.Contains(addresses, c.Server.Addr()) })
}
