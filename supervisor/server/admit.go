package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// admit identifies the caller and checks its permissions and limits for a route. The returned request carries the Caller.
// Call end when the request is done.
func (s *Server) admit(r *http.Request, rt Route) (_ *http.Request, end func(), err *spec.Error) {
	if err := s.checkOrigin(r, rt.Access); err != nil {
		s.counts.refusedHosts.Add(1)
		return r, nil, err
	}

	c, err := s.identify(r)
	if err != nil {
		switch {
		case rt.Access == Open: // an expired token must not keep a monitor from checking health
			c = Caller{Who: c.Who}
		case err.Reason != api.ReasonUnauthenticated:
			return r, nil, err
		default:
			return r, nil, s.refuseCredentials(r, c, err)
		}
	}

	raisePriority(r.Context(), c)
	r = r.WithContext(WithCaller(r.Context(), c))
	if err := s.checkRate(r, c); err != nil && (rt.Access != Open || rt.Pattern == "/metrics") { // health checks are cheap
		return r, nil, err
	}

	if err := checkNames(r); err != nil {
		return r, nil, err
	}
	if err := mayUse(c, rt, r.PathValue("ns")); err != nil {
		if err.Reason == api.ReasonUnauthenticated {
			return r, nil, s.refuseCredentials(r, c, err)
		}
		s.counts.refusedForbidden.Add(1)
		return r, nil, err
	}

	if !isStream(rt, r) {
		return r, func() {}, nil
	}
	return s.admitStream(r, c)
}

// admitStream admits a request that stays open. The request ends when its account is revoked or expires, or the
// node that sent it is no longer accepted.
func (s *Server) admitStream(r *http.Request, c Caller) (*http.Request, func(), *spec.Error) {
	leave := func() {}
	if !c.unlimited() {
		var ok bool
		if leave, ok = s.open.enter(limitKey(r, c)); !ok {
			s.counts.refusedStreams.Add(1)
			return r, nil, tooMany(time.Second,
				"too many open log streams, watches and exec sessions. The limit is %d for %s and %d in total. Close some and try again",
				s.open.each, c.Who, s.open.all)
		}
	}

	ctx, cancel := context.WithCancelCause(r.Context())
	var watchers sync.WaitGroup
	if c.Account != "" {
		watchers.Go(func() { cancel(s.untilRevoked(ctx, c.Account)) })
	}
	if c.peer != "" {
		watchers.Go(func() { cancel(s.untilNodeRefused(ctx, r)) })
	}
	return r.WithContext(ctx), func() { cancel(nil); watchers.Wait(); leave() }, nil
}

// untilRevoked waits until an account is revoked, replaced or expired, and returns the error for its holder. It returns
// nil when ctx ends first.
func (s *Server) untilRevoked(ctx context.Context, name string) error {
	ended := func(how string) error {
		return refused(api.ReasonAccessEnded, "access denied: account %s %s. Ask an admin for a new account (supctl auth create)", name, how)
	}

	first := s.opts.Store.View().Account(name)
	if first == nil {
		return ended("was revoked")
	}

	var expired <-chan time.Time
	if !first.Expires.IsZero() {
		t := time.NewTimer(first.Expires.Sub(s.opts.Now()))
		defer t.Stop()
		expired = t.C
	}

	for {
		ch := s.opts.Store.Changed()
		if a := s.opts.Store.View().Account(name); a == nil || a.UID != first.UID {
			return ended("was revoked")
		}
		select {
		case <-ctx.Done():
			return nil
		case <-expired:
			return ended("expired at " + first.Expires.Format(time.RFC3339))
		case <-ch:
		}
	}
}

// accessEnded returns the error for a caller whose access ended during the request, or nil.
func accessEnded(ctx context.Context) *spec.Error {
	e, ok := errors.AsType[*spec.Error](context.Cause(ctx))
	if !ok || e.Reason != api.ReasonAccessEnded {
		return nil
	}
	return e
}

// trailAccessEnded adds an error trailer to a stream if the caller's access has ended.
func trailAccessEnded(w http.ResponseWriter, r *http.Request) {
	if e := accessEnded(r.Context()); e != nil {
		setError(w, e)
	}
}

// setError ends a stream with an error trailer.
func setError(w http.ResponseWriter, e *spec.Error) {
	setTrailer(w, string(bytes.TrimSpace(client.MarshalError(e))))
}

func setTrailer(w http.ResponseWriter, why string) {
	w.Header().Set(http.TrailerPrefix+api.HeaderError, why)
}

// maxPath bounds a path, maxName one name in it: an event's or a Program's may be longer than a DNS label.
const (
	maxPath = 2048
	maxName = 512
)

// checkPath rejects a path that cannot consist of valid names, before it is used in any lookup.
func checkPath(p string) *spec.Error {
	malformed := len(p) > maxPath || !strings.HasPrefix(p, "/") || strings.Contains(p, "//")
	isForbidden := func(c rune) bool { return c < ' ' || c == 0x7f || c == '\\' }
	bad := malformed || !utf8.ValidString(p) || strings.ContainsFunc(p, isForbidden)
	for seg := range strings.SplitSeq(p, "/") {
		bad = bad || seg == "." || seg == ".."
	}
	if bad {
		return spec.Errorf(spec.CodeInvalid, "invalid request path: too long, malformed, or contains characters that are not allowed in names")
	}

	if holdsToken(p) { // it would be stored in the log permanently
		return spec.Errorf(spec.CodeInvalid,
			"invalid request path: found a secret token where a name or token ID was expected. If others may have seen the token, revoke it. "+
				"To list names and IDs, run supctl auth list or supctl cluster join-token list")
	}
	return nil
}

// checkNames refuses an invalid namespace or an overlong name. An account's limits and the View's keys rely on valid
// namespaces.
func checkNames(r *http.Request) *spec.Error {
	if ns := r.PathValue("ns"); ns != "" {
		if err := spec.CheckLabel(ns); err != nil {
			return spec.Errorf(spec.CodeInvalid, "invalid namespace: %v", err)
		}
	}
	if len(r.PathValue("name")) > maxName {
		return spec.Errorf(spec.CodeInvalid, "invalid request path: a name cannot be longer than %d characters", maxName)
	}
	return nil
}

// bodyTimeout is how long a request's body may take, from its first read.
const bodyTimeout = 30 * time.Second

// timedBody limits the time to read a body, so that a stalled client cannot keep a request open forever.
type timedBody struct {
	io.ReadCloser
	controller *http.ResponseController
	begun      bool
	// eachRead gives each read its own deadline, so that only silence ends a long upload.
	eachRead bool
}

func newTimedBody(w http.ResponseWriter, body io.ReadCloser, eachRead bool) io.ReadCloser {
	if body == nil || body == http.NoBody {
		return http.NoBody
	}
	return &timedBody{ReadCloser: body, controller: http.NewResponseController(w), eachRead: eachRead}
}

// Read sets the deadline on the first call and clears it at the body's end. Test recorders have no deadlines.
func (b *timedBody) Read(p []byte) (int, error) {
	if !b.begun || b.eachRead {
		b.begun = true
		_ = b.controller.SetReadDeadline(time.Now().Add(bodyTimeout))
	}
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		_ = b.controller.SetReadDeadline(time.Time{})
	}
	return n, err
}
