package standin_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	miekg "github.com/miekg/dns"
	"go.uber.org/goleak"

	"supd/netid"
	"supd/netid/dns"
	"supd/raftstore/state"
	"supd/supervisor/node/standin"
	"supd/supervisor/test/waittest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// host has a stand-in, and daemons that come and go.
type host struct {
	t            *testing.T
	socket, addr string
	view         atomic.Pointer[state.View]
	behind       atomic.Bool
}

func (h *host) View() *state.View { return h.view.Load() }

func newHost(t *testing.T) *host {
	t.Helper()
	addrs, err := netid.ClaimPorts(1)
	if err != nil {
		t.Fatal(err)
	}
	h := &host{t: t, socket: filepath.Join(t.TempDir(), "supd.sock"), addr: addrs[0]}
	h.setIndex(1)
	s, err := standin.New(standin.Options{APISocket: h.socket, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return h
}

// setIndex publishes a View whose zone has this serial number.
func (h *host) setIndex(index uint64) {
	v, r := state.New().Apply(index, state.Entry{At: time.Unix(1, 0), Who: "test", Cmd: &state.InitCluster{
		ID: "c1", Incarnation: "i1", Plan: "loopback", PlanCIDR: "127.64.0.0/20", Zone: "cluster.local",
	}})
	if r.Err != nil {
		h.t.Fatal(r.Err)
	}
	h.view.Store(v)
}

// daemon starts the DNS server and the Feed of a daemon, and returns the function that stops them.
func (h *host) daemon() (stop func()) {
	h.t.Helper()
	var link *standin.Link
	var inherited dns.Descriptors
	waittest.Until(h.t, "the stand-in responds", func() (err error) {
		link, inherited, err = standin.Dial(h.socket)
		return err
	})
	s, err := dns.New(dns.Options{Listen: []string{h.addr}, Inherited: inherited, Views: h})
	if err != nil || len(s.Failures()) > 0 {
		h.t.Fatalf("the daemon does not get its address: %v", err)
	}
	// The stand-in must have the sockets and a View even if the Feed is behind.
	if err := link.Send(s, h.View()); err != nil {
		h.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(h.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := s.Run(ctx); err != nil {
			h.t.Error(err)
		}
	})
	feed := standin.Feed{APISocket: h.socket, Server: s, View: h.View, Changed: func() <-chan struct{} { return nil }, Behind: h.behind.Load, Report: func(error) {}, Logger: slog.New(slog.DiscardHandler)}
	// The Feed may not have begun when the daemon is stopped, and it needs the server's sockets to begin.
	feedCtx, stopFeed := context.WithCancel(ctx)
	wg.Go(func() { feed.Run(feedCtx, link); cancel() })
	return func() { stopFeed(); wg.Wait() }
}

// serial asks once, without a retry, so that a closed port is an error.
func (h *host) serial() (uint32, error) {
	c := miekg.Client{Timeout: waittest.Patience}
	r, _, err := c.Exchange(new(miekg.Msg).SetQuestion("cluster.local.", miekg.TypeSOA), h.addr)
	if err != nil {
		return 0, err
	}
	if len(r.Answer) != 1 {
		return 0, errors.New(r.String())
	}
	return r.Answer[0].(*miekg.SOA).Serial, nil
}

func (h *host) awaitFreeAddress() {
	h.t.Helper()
	waittest.Until(h.t, "the address is free", func() error {
		c, err := net.ListenPacket("udp", h.addr)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

func TestAnswersFromTheLastViewOfEachDaemon(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	for index := uint32(2); index < 5; index++ {
		stop := h.daemon()
		if _, err := h.serial(); err != nil {
			t.Fatalf("after the daemon's start: %v", err)
		}
		h.setIndex(uint64(index))
		stop()
		waittest.Until(t, "the stand-in has the last View", func() error {
			got, err := h.serial()
			if err != nil {
				t.Fatalf("after the daemon's exit: %v", err)
			}
			if got != index {
				return errors.New("an older View answers")
			}
			return nil
		})
	}
}

func TestDoesNotGetTheViewOfADaemonThatIsBehind(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.behind.Store(true)
	stop := h.daemon() // the stand-in has the View with serial 1
	h.setIndex(2)
	stop()
	if got, err := h.serial(); err != nil || got != 1 {
		t.Errorf("got serial %d, %v; want 1", got, err)
	}
}

func TestReleasesTheAddressOfANodeThatLeft(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	stop := h.daemon()
	h.view.Store(nil)
	stop()
	h.awaitFreeAddress()
}

func TestReleasesTheAddressForAnEarlierVersion(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.daemon()()
	// Such a daemon exits and is restarted until it gets the address, and replaces its socket each time.
	waittest.Until(t, "the address is free", func() error {
		if err := os.WriteFile(h.socket, []byte("replaced"), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := net.ListenPacket("udp", h.addr)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

func TestOneStandInForEachDaemon(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	if _, err := standin.New(standin.Options{APISocket: h.socket}); !errors.Is(err, standin.ErrRunning) {
		t.Errorf("a second New returned %v, want ErrRunning", err)
	}
	if _, _, err := standin.Dial(h.socket + "2"); !errors.Is(err, standin.ErrAbsent) {
		t.Errorf("Dial for another daemon returned %v, want ErrAbsent", err)
	}
}

func TestAStandInThatDoesNotRespondIsReported(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "supd.sock")
	l, err := net.Listen("unix", socket+".names")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { // it hangs up on the first attempt, and is gone at the second
		defer l.Close()
		if c, err := l.Accept(); err == nil {
			c.Close()
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	var reports []error
	standin.Feed{APISocket: socket, Report: func(err error) {
		if reports = append(reports, err); err == nil {
			cancel()
		}
	}}.Run(ctx, nil)
	if len(reports) < 2 || !strings.Contains(reports[0].Error(), "is not responding") {
		t.Errorf("got the reports %v, want an error and then nil", reports)
	}
}
