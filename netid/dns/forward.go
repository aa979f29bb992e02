package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
)

// Limits for forwarded queries.
const (
	oneTry     = 2 * time.Second // for one server's answer
	allTries   = 4 * time.Second
	maxForward = 500 // concurrent queries
)

// forwarder sends queries to the host's DNS servers.
type forwarder struct {
	upstreams func() []string
	own       func(server string) bool // reports whether a query to server would loop back to this server
	good      atomic.Pointer[string]   // the server that answered last
	slots     chan struct{}
}

func newForwarder(upstreams func() []string, own func(string) bool) *forwarder {
	if upstreams == nil {
		upstreams = func() []string { return nil }
	}
	return &forwarder{upstreams: upstreams, own: own, slots: make(chan struct{}, maxForward)}
}

// servers returns the current upstream servers, beginning with the one that answered last.
func (f *forwarder) servers() []string {
	var out []string
	good := f.good.Load()
	for _, s := range f.upstreams() {
		switch {
		case f.own(s) || slices.Contains(out, s):
		case good != nil && s == *good:
			out = slices.Insert(out, 0, s)
		default:
			out = append(out, s)
		}
	}
	return out
}

var errBusy = errors.New("too many concurrent queries")

// ask tries the servers in turn, and returns the first answer that is neither SERVFAIL nor REFUSED, or else the last.
func (f *forwarder) ask(ctx context.Context, servers []string, req *dns.Msg, tcp bool) (*dns.Msg, error) {
	select {
	case f.slots <- struct{}{}:
		defer func() { <-f.slots }()
	default:
		return nil, errBusy
	}

	ctx, cancel := context.WithTimeout(ctx, allTries)
	defer cancel()
	var last *dns.Msg
	var errs []error
	for _, s := range servers {
		answer, err := exchange(ctx, req, s, tcp)
		switch {
		case err != nil:
			errs = append(errs, err)
		case answer.Rcode == dns.RcodeServerFailure || answer.Rcode == dns.RcodeRefused:
			last = answer
		default:
			f.good.Store(&s)
			return answer, nil
		}
	}

	if last != nil {
		return last, nil
	}
	return nil, errors.Join(errs...)
}

// exchange queries one server, using a new message ID.
func exchange(ctx context.Context, req *dns.Msg, server string, tcp bool) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, oneTry)
	defer cancel()
	network := "udp"
	if tcp {
		network = "tcp"
	}
	var d net.Dialer
	c, err := d.DialContext(ctx, network, server)
	if err != nil {
		return nil, fmt.Errorf("query %s: %w", server, err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()

	conn := &dns.Conn{Conn: c, UDPSize: dns.MaxMsgSize}
	ask := req.Copy()
	ask.Id = dns.Id()
	if err := conn.WriteMsg(ask); err != nil {
		return nil, fmt.Errorf("query %s: %w", server, err)
	}

	// Skip messages that do not answer this query.
	for {
		answer, err := conn.ReadMsg()
		if ctx.Err() != nil {
			return nil, fmt.Errorf("query %s: no response: %w", server, ctx.Err())
		}
		if err != nil {
			return nil, fmt.Errorf("query %s: %w", server, err)
		}
		if answers(answer, ask) {
			answer.Id = req.Id
			answer.Question = req.Question
			return answer, nil
		}
	}
}

// answers reports whether m is the response to ask, rather than a forged or late message.
func answers(m, ask *dns.Msg) bool {
	if m.Id != ask.Id || !m.Response || len(m.Question) != 1 {
		return false
	}
	a, b := m.Question[0], ask.Question[0]
	return a.Qtype == b.Qtype && a.Qclass == b.Qclass && strings.EqualFold(a.Name, b.Name)
}
