package ui

import (
	"context"
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"sync"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/sys/wake"
)

const (
	// refreshEvery is how often an open page is redrawn without an event. Logs, probes and stale status cause no events.
	refreshEvery = 2 * time.Second
	// minRest is the minimum delay between two redraws, so that a burst of events causes only one.
	minRest = 100 * time.Millisecond
	// silenceLimit is how long page.js waits for a message before it turns the page grey.
	silenceLimit = 15 * time.Second
)

// serveStream sends a frame each time the page is redrawn, with the HTML of the parts that have changed. Each frame
// also serves as a heartbeat.
func (s *Server) serveStream(w http.ResponseWriter, r *http.Request, build pageBuilder) {
	var watch sync.WaitGroup
	defer watch.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	changed := make(chan struct{}, 1)
	watch.Go(func() { s.watchEvents(ctx, changed) })

	w.Header().Set("Content-Type", "text/event-stream")
	var sent map[string]template.HTML
	for ctx.Err() == nil {
		began := time.Now()
		c := s.source.fresh(ctx)
		f, err := s.draw(c, build(ctx, c, r.URL.Query()))
		if err != nil {
			f.Silent = sentence(err.Error())
		}
		if f.Silent != "" && sent != nil {
			f.Parts = nil // the browser keeps what it has, with the last log lines
		} else {
			sent = omitUnchanged(f.Parts, sent)
		}
		if ctx.Err() != nil || sendFrame(w, f) != nil {
			return
		}
		pause(ctx, min(max(minRest, 2*time.Since(began)), refreshEvery), nil) // a large cluster is queried less often
		pause(ctx, refreshEvery, changed)
	}
}

// omitUnchanged empties the parts that the browser already has, and returns what the browser will have afterwards.
func omitUnchanged(parts []part, sent map[string]template.HTML) map[string]template.HTML {
	has := map[string]template.HTML{}
	for i, p := range parts {
		has[p.ID] = p.HTML
		if sent[p.ID] == p.HTML {
			parts[i].HTML = ""
		}
	}
	return has
}

func sendFrame(w http.ResponseWriter, f frame) error {
	rc := http.NewResponseController(w)
	if err := rc.SetWriteDeadline(time.Now().Add(silenceLimit)); err != nil {
		return err
	}
	fmt.Fprint(w, "data: ")
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(f); err != nil {
		return err
	}
	fmt.Fprint(w, "\n")
	return rc.Flush()
}

// watchEvents signals each cluster event until ctx is canceled. A failed watch is reopened. Its error is not reported
// here, because the next read fails with the same error and displays it.
func (s *Server) watchEvents(ctx context.Context, changed chan<- struct{}) {
	for ctx.Err() == nil {
		after := s.source.recent(ctx).index
		if w, err := s.opts.Client.Watch(ctx, client.Events, "", after, client.ReadOptions{Namespace: s.opts.Namespace}); err == nil {
			for err == nil {
				var ev client.WatchEvent
				if ev, err = w.Next(); ev.Type != client.WatchBookmark {
					wake.Up(changed)
				}
			}
			w.Close()
		}
		pause(ctx, refreshEvery, nil)
	}
}

// pause returns after d, on a signal from wake, or when ctx is canceled.
func pause(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
}
