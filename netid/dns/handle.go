package dns

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"

	"supd/raftstore/state"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// handler answers queries during one call of Run.
type handler struct {
	*Server
	ctx context.Context // cancels upstream queries when Run stops
}

var _ dns.Handler = handler{}

// ServeDNS answers one message.
func (h handler) ServeDNS(w dns.ResponseWriter, req *dns.Msg) {
	m := h.respond(req, w.RemoteAddr())
	if err := w.WriteMsg(m); err != nil {
		h.log.Debug("failed to send DNS response", "err", err)
	}
}

// respond builds the complete response to a message.
func (h handler) respond(req *dns.Msg, from net.Addr) *dns.Msg {
	_, tcp := from.(*net.TCPAddr)
	m := new(dns.Msg)
	m.SetReply(req)
	servers := h.forward.servers()
	m.RecursionAvailable = len(servers) > 0
	opt := req.IsEdns0()
	if opt != nil {
		m.SetEdns0(maxUDP, opt.Do())
	}
	if rcode := check(req, opt); rcode != dns.RcodeSuccess {
		m.Rcode = rcode // also for EDNS0 codes, whose upper bits Pack puts into the OPT record
		return m
	}

	behind := h.behind() // checked before reading the View, which may catch up in between
	v := h.views.View()
	if v == nil {
		m.Rcode = dns.RcodeServerFailure
		return m
	}

	r, ours := answer(v, req.Question[0], h.index(v).governs, h.inDoubt)
	if !ours {
		if !isMemberOrHost(v, from) { // an open resolver can be used to flood others
			servers, m.RecursionAvailable = nil, false
		}
		return h.forwardUpstream(servers, req, m, opt, tcp)
	}
	if behind {
		if h.awaitView() {
			return h.respond(req, from)
		}
		m.Rcode = dns.RcodeServerFailure
		return m
	}

	m.Authoritative = r.Rcode == dns.RcodeSuccess || r.Rcode == dns.RcodeNameError
	m.Rcode = r.Rcode
	m.Answer = r.Answer
	m.Ns = r.Ns
	// Most clients use the first record. Rotation would not do: a client that always asks for two types could get the
	// same record each time.
	rand.Shuffle(len(m.Answer), func(i, j int) { m.Answer[i], m.Answer[j] = m.Answer[j], m.Answer[i] })
	m.Extra = append(r.Extra, m.Extra...)
	fit(m, opt, tcp)
	return m
}

// At most maxWaiting queries wait for the View at a time. Each checks it every viewPoll.
const (
	maxWaiting = 500
	viewPoll   = 20 * time.Millisecond
)

// awaitView reports whether the View caught up in time. A late answer is better than SERVFAIL, which most
// programs pass on to their users as an unknown host.
func (h handler) awaitView() bool {
	select {
	case h.waiting <- struct{}{}:
		defer func() { <-h.waiting }()
	default:
		return false
	}
	ctx, cancel := context.WithTimeout(h.ctx, h.patience)
	defer cancel()
	for h.behind() {
		if !retry.Pause(ctx, viewPoll) {
			return false
		}
	}
	return true
}

// isMemberOrHost reports whether a question comes from an address of the pool or of this host. It reads the
// host's addresses each time, so that a new one is never refused.
func isMemberOrHost(v *state.View, from net.Addr) bool {
	at, err := netip.ParseAddrPort(from.String())
	return err == nil && (v.Cluster.Pool.Contains(at.Addr().String()) || new(hostAddresses).has(at.Addr()))
}

// forwardUpstream answers a question about a name outside the cluster.
func (h handler) forwardUpstream(servers []string, req, m *dns.Msg, opt *dns.OPT, tcp bool) *dns.Msg {
	if len(servers) == 0 || !req.RecursionDesired {
		m.Rcode = dns.RcodeRefused
		return m
	}
	answer, err := h.forward.ask(h.ctx, servers, req, tcp)
	if err != nil {
		h.log.Debug("upstream DNS query failed", "err", err)
		m.Rcode = dns.RcodeServerFailure
		return m
	}
	answer.RecursionAvailable = true
	fit(answer, opt, tcp)
	return answer
}

// check returns the error code for a message, or RcodeSuccess.
func check(req *dns.Msg, opt *dns.OPT) int {
	opts := xslices.Count(req.Extra, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeOPT })
	switch {
	case req.Opcode != dns.OpcodeQuery:
		return dns.RcodeNotImplemented
	case len(req.Question) != 1 || opts > 1:
		return dns.RcodeFormatError
	case opt != nil && opt.Version() != 0:
		return dns.RcodeBadVers
	}
	switch q := req.Question[0]; {
	case q.Qclass != dns.ClassINET && q.Qclass != dns.ClassANY:
		return dns.RcodeRefused
	case q.Qtype == dns.TypeAXFR || q.Qtype == dns.TypeIXFR:
		return dns.RcodeRefused
	}
	return dns.RcodeSuccess
}

// fit truncates a message to the size that the client accepts, and sets TC if it does.
func fit(m *dns.Msg, opt *dns.OPT, tcp bool) {
	size := dns.MinMsgSize
	switch {
	case tcp:
		size = dns.MaxMsgSize
	case opt != nil:
		size = min(max(int(opt.UDPSize()), dns.MinMsgSize), maxUDP)
	}
	m.Truncate(size)
}
