package main

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"supd/supervisor/client"
)

// resumed merges successive watch streams, which each start with all objects, into one that reports each change once.
// It needs no history in the daemon, and a stream may be interrupted at any point.
type resumed struct {
	events bool                       // events never change, and they expire without a deletion
	known  map[string]json.RawMessage // for events, only those of the newest log entry
	newest uint64                     // for events, the index of that entry
	absent map[string]json.RawMessage // known objects that the current stream has not sent yet
}

// begin is called for each new stream.
func (r *resumed) begin() {
	if r.known == nil {
		r.known = map[string]json.RawMessage{}
	}
	if !r.events {
		r.absent = maps.Clone(r.known)
	}
}

// changes returns the events that ev adds to what is already known.
func (r *resumed) changes(ev client.WatchEvent) (out []client.WatchEvent, _ error) {
	if ev.Type == client.WatchBookmark {
		for _, key := range slices.Sorted(maps.Keys(r.absent)) {
			out = append(out, client.WatchEvent{Type: client.WatchDeleted, Object: r.absent[key]})
			delete(r.known, key)
		}
		r.absent = nil
		return append(out, ev), nil
	}

	m, err := metaOf(ev.Object)
	if err != nil || m.ResourceVersion < r.newest {
		return nil, err
	}
	if r.events && m.ResourceVersion > r.newest {
		r.newest = m.ResourceVersion
		clear(r.known)
	}

	key := m.Key()
	delete(r.absent, key)
	switch old := r.known[key]; {
	case ev.Type == client.WatchDeleted:
		delete(r.known, key)
	case old != nil && (r.events || bytes.Equal(old, ev.Object)):
		return nil, nil
	default:
		r.known[key] = ev.Object
	}
	return append(out, ev), nil
}
