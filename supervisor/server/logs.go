package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

func logOptions(r *http.Request) (api.LogOptions, error) {
	q := r.URL.Query()
	o := api.LogOptions{Process: q.Get("process"), Previous: flag(r, "previous"), Follow: flag(r, "follow"), Timestamps: flag(r, "timestamps"), Tail: -1}
	o.Redacted = flag(r, "redacted")

	if t := q.Get("tail"); t != "" {
		n, err := strconv.Atoi(t)
		if err != nil || n < 0 {
			return o, spec.Errorf(spec.CodeInvalid, "invalid value %q for tail: expected a number of lines", t)
		}
		o.Tail = n
	}
	if s := q.Get("since"); s != "" {
		d, err := spec.ParseDuration(s)
		if err != nil || d <= 0 {
			return o, spec.Errorf(spec.CodeInvalid, "invalid value %q for since: expected a positive duration such as 10m", s)
		}
		o.Since = d.D()
	}
	if s := q.Get("sinceTime"); s != "" {
		t, err := spec.ParseTime(s)
		if err != nil {
			return o, spec.Errorf(spec.CodeInvalid, "invalid value %q for sinceTime: expected a time such as 2006-01-02T15:04:05Z", s)
		}
		o.SinceTime = t
	}

	if o.Since > 0 && !o.SinceTime.IsZero() {
		return o, spec.Errorf(spec.CodeInvalid, "the since and sinceTime parameters cannot be used together")
	}
	if o.Redacted && (o.Follow || o.Timestamps) {
		return o, spec.Errorf(spec.CodeInvalid, "the redacted parameter cannot be used with follow or timestamps")
	}
	if o.Follow && o.Previous {
		return o, spec.Errorf(spec.CodeInvalid, "cannot follow the log of a previous start, because that log is no longer being written")
	}
	return o, nil
}

// logs serves a member's log, either locally or through the member's node.
func (s *Server) logs(w http.ResponseWriter, r *http.Request) error {
	o, err := logOptions(r)
	if err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	m, err := s.memberOf(ns, name, &o.Process)
	if err != nil {
		return err
	}

	l, err := s.openLog(r.Context(), m, o)
	if err != nil {
		return err
	}

	startStream(w, o)
	for l != nil {
		if err := s.copyLog(w, r, l, o.Follow); err != nil || !o.Follow {
			trailLogError(w, name, err)
			return nil
		}
		if l, err = s.nextLog(r.Context(), l, o); err != nil {
			trailLogError(w, name, err)
			return nil
		}
	}
	return nil
}

// trailLogError adds a trailer that explains why a log is incomplete, unless err is nil.
func trailLogError(w http.ResponseWriter, member string, err error) {
	if err != nil {
		e := *asError(err)
		e.Message = "the log stream of member " + member + " was interrupted: " + e.Message
		setError(w, &e)
	}
}

// openedLog is a member's log on one node.
type openedLog struct {
	io.Reader
	close     func() // interrupts a pending Read
	of        *state.Member
	node      string
	gone      time.Time // when the member was seen to have left the node
	elsewhere bool      // it is read through that node's server
	reading   atomic.Bool
}

func (l *openedLog) Read(p []byte) (int, error) {
	l.reading.Store(true)
	defer l.reading.Store(false)
	return l.Reader.Read(p)
}

// openLog opens a member's log. If its node cannot redact the log, only a set without secrets may do without that.
func (s *Server) openLog(ctx context.Context, m *state.Member, o api.LogOptions) (*openedLog, error) {
	l, err := s.openLogOnNode(ctx, m, o)
	cannotRedact := o.Redacted && err != nil && spec.CodeOf(err) == spec.CodeRefused
	if cannotRedact && !mayHaveLoggedSecrets(s.opts.Store.View(), m) {
		o.Redacted = false
		return s.openLogOnNode(ctx, m, o)
	}
	return l, err
}

// mayHaveLoggedSecrets is also true if the member's revision is unknown.
func mayHaveLoggedSecrets(v *state.View, m *state.Member) bool {
	return v.AnyRevisionHasSecrets(m.Namespace, m.Set) || v.Revision(m.Namespace, m.Set, m.Revision) == nil
}

func (s *Server) openLogOnNode(ctx context.Context, m *state.Member, o api.LogOptions) (*openedLog, error) {
	l := &openedLog{of: m, node: m.Node}
	if m.Node == s.opts.Node {
		body, err := s.opts.Agent.Logs(ctx, m.Namespace, m.Name(), o)
		if err != nil {
			return nil, err
		}
		l.Reader, l.close = body, func() { _ = body.Close() }
		return l, nil
	}

	c, err := s.nodeClient(m.Node)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	body, err := c.NodeLogs(ctx, m.Namespace, m.Name(), o)
	if err != nil {
		cancel()
		if e := asError(err); e.Code == spec.CodeNoLeader {
			return nil, spec.Errorf(spec.CodeNoLeader, "cannot read the log of member %s because node %s is not responding: %v", m.Name(), m.Node, err)
		}
		return nil, err
	}

	l.Reader, l.elsewhere = body, true
	l.close = func() { cancel(); _ = body.Close() }
	return l, nil
}

// memberOf finds a member and validates the requested process, which defaults to the main one.
func (s *Server) memberOf(ns, name string, process *string) (*state.Member, error) {
	v := s.opts.Store.View()
	m := v.MemberNamed(ns, name)
	if m == nil {
		return nil, spec.Errorf(spec.CodeNotFound, "member %s not found in namespace %s", name, ns)
	}
	var err error
	*process, err = processOf(v, m, *process)
	return m, err
}

// processOf validates a process name. An empty name means the main process. Init steps, hooks and backups have logs too.
func processOf(v *state.View, m *state.Member, process string) (string, error) {
	rev := v.Revision(m.Namespace, m.Set, m.Revision)
	if rev == nil || len(rev.Template.Processes) == 0 {
		return process, nil
	}
	if process == "" {
		return rev.Template.Processes[0].Name, nil
	}
	names := v.LogNames(m, rev.Template)
	if !slices.Contains(names, process) {
		return "", spec.Errorf(spec.CodeNotFound, "member %s has no process named %s (available: %s)", m.Name(), process, strings.Join(names, ", "))
	}
	return process, nil
}

// nodeLogs serves the log of a member of this node.
func (s *Server) nodeLogs(w http.ResponseWriter, r *http.Request) error {
	o, err := logOptions(r)
	if err != nil {
		return err
	}
	q := r.URL.Query()
	ns, name := q.Get("namespace"), q.Get("member")
	body, err := s.opts.Agent.Logs(r.Context(), ns, name, o)
	if err != nil {
		return err
	}
	startStream(w, o)
	l := &openedLog{Reader: body, close: func() { _ = body.Close() }, of: s.opts.Store.View().MemberNamed(ns, name), node: s.opts.Node}
	if err := s.copyLog(w, r, l, o.Follow); err != nil {
		setError(w, asError(err))
	}
	return nil
}

// copyLog sends a log to the client and closes it. It returns nil if the whole log was read or the member has left that
// node, and otherwise the error that interrupted it.
func (s *Server) copyLog(w http.ResponseWriter, r *http.Request, l *openedLog, follow bool) error {
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		if follow {
			s.untilGone(r.Context(), l, stop)
		} else {
			<-stop
		}
		l.close()
	}()

	err := copyStream(r.Context(), w, l)
	close(stop)
	<-done

	if !l.gone.IsZero() || (err == nil && !follow) {
		return nil
	}
	if ends := s.shutdownError(r.Context()); ends != nil || err == nil {
		return ends
	}
	if specErr, ok := errors.AsType[*spec.Error](err); ok {
		return specErr
	}
	if l.elsewhere {
		return spec.Errorf(spec.CodeNoLeader, "node %s stopped responding (%v)", l.node, err)
	}
	return spec.Errorf(spec.CodeInternal, "the log is no longer readable (%v)", err)
}

// shutdownError returns the error for a stream's reader if the server or the request has ended, or nil. Shutting down
// also cancels the request contexts. A client that has disconnected never sees the error.
func (s *Server) shutdownError(ctx context.Context) error {
	select {
	case <-s.ending:
	case <-ctx.Done():
	default:
		return nil
	}
	return spec.Errorf(spec.CodeNoLeader, "supd on node %s is shutting down", s.opts.Node)
}

// lastLinesTimeout is how long a followed log is still read after its member has left the node. Time spent waiting
// for a slow client does not count. lastLinesTick is how often that is sampled.
const (
	lastLinesTimeout = 500 * time.Millisecond
	lastLinesTick    = 50 * time.Millisecond
)

// untilGone waits until the member has left the log's node, or the client stops reading the log.
func (s *Server) untilGone(ctx context.Context, l *openedLog, stop <-chan struct{}) {
	var last <-chan time.Time
	var waited time.Duration
	there := false // this node's View may be older than the one by which the log was found
	for {
		ch := s.opts.Store.Changed()
		now := s.memberNow(l.of)
		is := now != nil && now.Node == l.node
		there = there || is
		if there && !is && last == nil {
			l.gone = time.Now()
			t := time.NewTicker(lastLinesTick)
			defer t.Stop()
			last = t.C
		}

		select {
		case <-ctx.Done():
			return
		case <-s.ending:
			return
		case <-stop:
			return
		case <-last:
			if l.reading.Load() {
				waited += lastLinesTick
			}
			if waited >= lastLinesTimeout {
				return
			}
		case <-ch:
		}
	}
}

// memberNow returns m from the newest View, or nil if it was removed or another member has its name.
func (s *Server) memberNow(m *state.Member) *state.Member {
	if m == nil {
		return nil
	}
	now := s.opts.Store.View().Member(m.Namespace, m.Set, m.Ordinal)
	if now == nil || now.UID != m.UID {
		return nil
	}
	return now
}

// moveTimeout is how long a follower waits to learn where a member has moved. moveTick is how often it asks the new
// node for a log that does not exist yet.
const (
	moveTimeout = 5 * time.Second
	moveTick    = time.Second
)

// nextLog opens a moved member's log on its new node, from its start there. It returns nil if the member was removed.
func (s *Server) nextLog(ctx context.Context, was *openedLog, o api.LogOptions) (*openedLog, error) {
	left := was.gone
	if left.IsZero() { // the member's node saw the move first
		left = time.Now()
	}

	tick := time.NewTicker(moveTick)
	defer tick.Stop()
	for {
		ch := s.opts.Store.Changed()
		m := s.memberNow(was.of)
		if err := s.shutdownError(ctx); err != nil || m == nil {
			return nil, err
		}

		switch {
		case m.Node == was.node && time.Since(left) > moveTimeout:
			return nil, spec.Errorf(spec.CodeNoLeader, "node %s closed the stream", was.node)
		case m.Node != was.node:
			if _, err := processOf(s.opts.Store.View(), m, o.Process); err != nil {
				return nil, err
			}
			// Skip what an earlier start on that node has logged.
			o.Tail = -1
			o.SinceTime = time.Time{}
			o.Since = time.Since(left) + moveTick
			next, err := s.openLog(ctx, m, o)
			if err == nil || spec.CodeOf(err) != spec.CodeNotFound || asError(err).Reason == api.ReasonLogRemoved {
				return next, err
			}
			ch = nil // it has not been started yet
		}

		select {
		case <-ctx.Done():
		case <-s.ending:
		case <-tick.C:
		case <-ch:
		}
	}
}

func startStream(w http.ResponseWriter, o api.LogOptions) {
	if o.Timestamps {
		w.Header().Set(api.HeaderTimestamps, "1")
	}
	if o.Redacted {
		w.Header().Set(api.HeaderRedacted, "1")
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(http.StatusOK)
	_ = http.NewResponseController(w).Flush() // test recorders may not support it, which is harmless
}
