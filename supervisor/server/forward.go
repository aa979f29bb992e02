package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// forwardTimeout bounds a forwarded request. catchUpTimeout bounds how long this node then waits to apply the leader's
// entry, so that the caller can read its own write.
const (
	forwardTimeout = 20 * time.Second
	catchUpTimeout = time.Second
)

// notLeaderError is a follower's response to a node's own request. Such a request is trusted only on that node's own
// connection, so it is never forwarded. The node looks the leader up itself.
func (s *Server) notLeaderError(r *http.Request, rs explain.NodeReport) error {
	what := r.Method + " " + r.URL.Path + " failed"
	if rs.Leader == "" {
		return s.noLeaderBecause(what)
	}
	return withReason(spec.CodeNoLeader, api.ReasonNoLeader,
		"%s: node %s is not the leader and does not forward internal requests. Send the request to node %s",
		what, s.opts.Node, rs.Leader)
}

// forward sends a request to the leader. A request is forwarded at most once, so two nodes that each consider the other
// the leader cannot create a loop.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, rs explain.NodeReport) error {
	what := r.Method + " " + r.URL.Path + " failed"
	if from := r.Header.Get(api.HeaderForwarded); from != "" {
		return noLeader(what + " (node " + from + " forwarded it to a node that is not the leader)")
	}
	if rs.Leader == "" || rs.LeaderAPI == "" {
		return s.noLeaderBecause(what)
	}
	if r.Method == http.MethodPut && r.Header.Get("If-None-Match") != "" && !s.opts.Store.View().Supports(state.CreateOnly) {
		return refused(spec.ReasonNodeTooOld, "%s: a leader running an older version of supd would ignore If-None-Match. Upgrade supd on all nodes first", what)
	}

	s.counts.forwarded.Add(1)
	timeout := forwardTimeout
	if r.URL.Path == client.ApplyPath {
		timeout += client.MaxApplyObjects * client.ApplyTimeEach
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	if flag(r, "watch") || isImageUpload(r) {
		cancel()
		ctx, cancel = context.WithCancel(r.Context())
	}
	defer cancel()

	resp, err := s.send(ctx, r, rs.Leader, rs.LeaderAPI)
	if err != nil {
		return forwardError(r, rs.Leader, err)
	}
	defer resp.Body.Close()

	// The client must be able to read its own write from this node.
	wrote := resp.StatusCode < 300 && r.Method != http.MethodGet && !flag(r, "dryRun")
	if wrote && !strings.HasPrefix(r.URL.Path, internalPath) {
		s.catchUp(r.Context(), resp.Header.Get(api.HeaderIndex))
	}
	copyAnswer(ctx, w, resp)
	return nil
}

// send repeats r to the node at addr, marked as forwarded by this node.
func (s *Server) send(ctx context.Context, r *http.Request, node, addr string) (*http.Response, error) {
	u := url.URL{Scheme: s.opts.Scheme, Host: addr, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}
	var body io.Reader = r.Body
	if isShort(r.ContentLength) { // net/http then sends it in one packet with the header
		b := make([]byte, r.ContentLength)
		if _, err := io.ReadFull(r.Body, b); err != nil {
			return nil, err
		}
		body = bytes.NewReader(b)
	}

	req, err := http.NewRequestWithContext(ctx, r.Method, u.String(), body)
	if err != nil {
		return nil, err
	}
	req.ContentLength = r.ContentLength
	for _, h := range []string{"Content-Type", "If-Match", "If-None-Match"} {
		if v := r.Header.Get(h); v != "" {
			req.Header.Set(h, v)
		}
	}
	req.Header.Set("User-Agent", r.UserAgent()) // even if empty: see fromEarlierClient
	req.Header.Set(api.HeaderForwarded, s.opts.Node)
	forwardCaller(req.Header, r)
	return s.opts.TransportTo(node).RoundTrip(req)
}

// isShort reports whether a body has a known length that fits into the buffers of net/http.
func isShort(length int64) bool { return length >= 0 && length <= 2048 }

func forwardError(r *http.Request, node string, err error) error {
	if r.Method != http.MethodGet && !client.NotDone(err) {
		return withReason(spec.CodeNoLeader, api.ReasonUnknown, "the outcome of %s %s is unknown: the leader, node %s, did not respond (%v). "+
			"Check the current state with supctl get before you try again",
			r.Method, r.URL.Path, node, err)
	}
	return withReason(spec.CodeNoLeader, api.ReasonNoLeader, "%s %s failed because the leader, node %s, is unreachable: %v", r.Method, r.URL.Path, node, err)
}

// catchUp waits until this node has applied the leader's entry. It is best effort: after catchUpTimeout the response is
// sent anyway.
func (s *Server) catchUp(ctx context.Context, index string) {
	want, err := strconv.ParseUint(index, 10, 64)
	if err != nil {
		return
	}

	t := time.NewTimer(catchUpTimeout)
	defer t.Stop()
	for {
		ch := s.opts.Store.Changed()
		if s.opts.Store.View().Index >= want {
			return
		}
		select {
		case <-ch:
		case <-t.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// copyAnswer relays a response. It flushes as data arrives, because the response may be a stream.
func copyAnswer(ctx context.Context, w http.ResponseWriter, resp *http.Response) {
	for _, h := range []string{"Content-Type", "Retry-After", api.HeaderIndex, api.HeaderResult, api.HeaderUndo, api.HeaderUndoUntil} {
		if v := resp.Header.Get(h); v != "" {
			w.Header().Set(h, v)
		}
	}
	for _, h := range []string{api.HeaderWarning, api.HeaderRisk} {
		for _, v := range resp.Header.Values(h) {
			w.Header().Add(h, v)
		}
	}

	if isShort(resp.ContentLength) {
		b, _ := io.ReadAll(resp.Body) // Content-Length lets the caller detect truncation
		w.Header().Set("Content-Length", strconv.FormatInt(resp.ContentLength, 10))
		w.WriteHeader(resp.StatusCode)
		_, _ = w.Write(b) // fails only if the client has disconnected
		return
	}

	w.WriteHeader(resp.StatusCode)
	_ = copyStream(ctx, w, resp.Body) // a watcher resumes from its last index, and any other response is visibly truncated
	if why := resp.Trailer.Get(api.HeaderError); why != "" {
		setTrailer(w, why)
	}
}

// writeDeadline is how long one write to a reader may take before it is dropped.
const writeDeadline = 10 * time.Second

// copyStream copies r to w until r ends or the client disconnects. The client may pause until ctx ends, as a pager does.
// It returns any error from reading r.
func copyStream(ctx context.Context, w http.ResponseWriter, r io.Reader) error {
	rc := http.NewResponseController(w)
	bounded := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(bounded)
		_ = rc.SetWriteDeadline(time.Now().Add(writeDeadline)) // test recorders have no deadlines
	})
	defer func() {
		if !stop() {
			<-bounded
		}
	}()

	buf := make([]byte, 32<<10)
	for {
		n, err := r.Read(buf)
		if n > 0 {
			if _, werr := w.Write(buf[:n]); werr != nil {
				return nil
			}
			if ferr := rc.Flush(); ferr != nil {
				return nil
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
