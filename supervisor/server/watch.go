package server

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// historySize is how many recent Views are kept for streams that resume.
const historySize = 256

// history keeps recent Views, which share most of their data.
type history struct {
	mu    sync.Mutex
	views []*state.View // oldest first, guarded by mu
}

func (h *history) add(v *state.View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.views); n > 0 && h.views[n-1].Index >= v.Index {
		return
	}
	if len(h.views) == historySize {
		h.views = append(h.views[:0], h.views[1:]...)
	}
	h.views = append(h.views, v)
}

// at returns the newest kept View that is not newer than index, or nil. The stream repeats the changes between that
// View and index.
func (h *history) at(index uint64) *state.View {
	h.mu.Lock()
	defer h.mu.Unlock()
	var found *state.View
	for _, v := range h.views {
		if v.Index <= index {
			found = v
		}
	}
	return found
}

// watchTick is how often a stream rechecks values that change with time alone. watchBookmark is how often an idle
// stream sends a bookmark.
const (
	watchTick     = time.Second
	watchBookmark = 10 * time.Second
)

// stream is one watch stream. It remembers what its reader has received and sends the difference to the newest View. A
// slow reader therefore skips intermediate states, and a reader that stops reading is dropped.
type stream struct {
	kind       kind
	filter     filter
	response   http.ResponseWriter
	controller *http.ResponseController
	known      map[string][]byte
	old        bool // the last bookmark reported that the View may be out of date
}

func (s *Server) watch(w http.ResponseWriter, r *http.Request, k kind, f filter) error {
	after, err := indexOf(r, "after")
	if err != nil {
		return err
	}
	least, err := indexOf(r, "minIndex")
	if err != nil {
		return err
	}
	if err := s.waitIndex(r, max(after, least)); err != nil {
		return err
	}

	st := &stream{kind: k, filter: f, response: w, controller: http.NewResponseController(w), known: map[string][]byte{}}
	ch := s.opts.Store.Changed()
	rd := s.readingFor(r)
	s.counts.streams.Add(1)
	defer s.counts.streams.Add(-1)

	setReadHeaders(w, rd)
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)

	if err := s.begin(st, rd, after); err != nil {
		return nil // the reader is gone or too slow
	}
	if err := st.bookmark(rd); err != nil {
		return nil
	}
	if err := st.controller.Flush(); err != nil {
		return nil
	}
	s.follow(r, st, ch)
	return nil
}

// waitIndex rejects a stream that starts at an index this node has not reached. Either this node lags behind the node
// that returned the index, or the index is invalid.
func (s *Server) waitIndex(r *http.Request, after uint64) error {
	s.catchUp(r.Context(), strconv.FormatUint(after, 10))
	if now := s.opts.Store.View().Index; now < after {
		return spec.Errorf(spec.CodeConflict, "cannot watch from index %d: this node has only reached Raft log index %d. "+
			"List the objects again and watch from the returned index", after, now)
	}
	return nil
}

func indexOf(r *http.Request, name string) (uint64, error) {
	a := r.URL.Query().Get(name)
	if a == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(a, 10, 64)
	if err != nil {
		return 0, spec.Errorf(spec.CodeInvalid, "invalid value %q for %s: expected a log index", a, name)
	}
	return n, nil
}

// begin sends all objects if after is 0, or else the changes since that index. If those are no longer known it sends a
// reset first.
func (s *Server) begin(st *stream, rd explain.Reading, after uint64) error {
	if after == 0 {
		return st.sendChanges(rd)
	}
	if st.kind.resource == api.Events && st.markEventsKnown(rd, after) {
		return st.sendChanges(rd)
	}

	old := s.history.at(after)
	if old == nil {
		if err := st.send(api.WatchEvent{Type: api.WatchReset, Index: rd.View.Index}); err != nil {
			return err
		}
		return st.sendChanges(rd)
	}

	before := rd
	before.View = old
	if err := st.markKnown(before); err != nil {
		return err
	}
	return st.sendChanges(rd)
}

// updateDelay returns the delay between a stream's updates. Each update scans all watched objects, so without a delay a
// change to all members would take quadratic time.
func updateDelay(took time.Duration, members int) time.Duration {
	return min(20*took, 200*time.Microsecond*time.Duration(members), time.Second)
}

func (s *Server) follow(r *http.Request, st *stream, ch <-chan struct{}) {
	tick := time.NewTicker(watchTick)
	defer tick.Stop()

	quiet, next := time.Duration(0), time.Time{}
	for {
		select {
		case <-r.Context().Done():
			return
		case <-s.ending:
			return
		case <-ch:
			quiet = 0
		case <-tick.C:
			quiet += watchTick
		}

		if rest := time.Until(next); rest > time.Millisecond {
			<-time.After(rest)
		}

		ch = s.opts.Store.Changed()
		rd, began := s.readingFor(r), time.Now()
		if err := st.sendChanges(rd); err != nil {
			return
		}
		next = time.Now().Add(updateDelay(time.Since(began), rd.View.MemberCount()))

		if quiet >= watchBookmark || (rd.Known.View() != nil) != st.old {
			quiet = 0
			if err := st.bookmark(rd); err != nil {
				return
			}
		}
	}
}

// markKnown records objects as known to the reader, without sending them.
func (st *stream) markKnown(rd explain.Reading) error {
	for _, o := range st.kind.find(rd, st.filter) {
		b, err := json.Marshal(o.value)
		if err != nil {
			return err
		}
		st.known[o.namespace+"/"+o.name] = b
	}
	return nil
}

// markEventsKnown records the events up to an index as known to the reader. Events carry their index, so this needs no
// earlier View, which a restarted daemon lacks. It reports false if events that the reader has not seen may have been
// dropped.
func (st *stream) markEventsKnown(rd explain.Reading, after uint64) bool {
	if rd.View.MayLackEvents(st.filter.namespace, after) {
		return false
	}
	for e := range rd.View.Events() {
		if e.Index > after {
			break // the oldest come first
		}
		o := eventObject(e)
		b, err := json.Marshal(o.value)
		if err != nil {
			return false
		}
		st.known[o.namespace+"/"+o.name] = b
	}
	return len(st.known) > 0
}

// sendChanges sends the objects that differ from what the reader has received.
func (st *stream) sendChanges(rd explain.Reading) error {
	seen := map[string]bool{}
	for _, o := range st.kind.find(rd, st.filter) {
		key := o.namespace + "/" + o.name
		seen[key] = true
		b, err := json.Marshal(o.value)
		if err != nil {
			return err
		}
		old, has := st.known[key]
		if has && bytes.Equal(old, b) {
			continue
		}

		ev := api.WatchEvent{Type: api.WatchModified, Index: rd.View.Index, Object: b}
		if !has {
			ev.Type = api.WatchAdded
		}
		if err := st.send(ev); err != nil {
			return err
		}
		st.known[key] = b
	}

	for _, key := range slices.Sorted(maps.Keys(st.known)) {
		if seen[key] {
			continue
		}
		if st.kind.resource != api.Events { // old events expire without a DELETED event
			if err := st.send(api.WatchEvent{Type: api.WatchDeleted, Index: rd.View.Index, Object: st.known[key]}); err != nil {
				return err
			}
		}
		delete(st.known, key)
	}
	return st.controller.Flush()
}

// bookmark sends a keepalive, which also reports whether the View may be out of date.
func (st *stream) bookmark(rd explain.Reading) error {
	old := rd.Known.View()
	st.old = old != nil
	return st.send(api.WatchEvent{Type: api.WatchBookmark, Index: rd.View.Index, Unconfirmed: old})
}

func (st *stream) send(ev api.WatchEvent) error {
	b, err := json.Marshal(ev)
	if err != nil {
		return err
	}
	// Test recorders may not support deadlines, which is harmless.
	_ = st.controller.SetWriteDeadline(time.Now().Add(writeDeadline))
	_, err = st.response.Write(append(b, '\n'))
	return err
}
