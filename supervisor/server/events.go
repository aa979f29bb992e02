package server

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// timeline filters events by set and time range. The zero value matches all events.
type timeline struct {
	set          string
	since, until time.Time
}

func parseTimeline(q url.Values) (t timeline, err error) {
	t.set = q.Get("set")
	t.since, err = queryTime(q, "sinceTime")
	if err == nil {
		t.until, err = queryTime(q, "untilTime")
	}
	return t, err
}

func queryTime(q url.Values, name string) (time.Time, error) {
	if q.Get(name) == "" {
		return time.Time{}, nil
	}
	t, err := spec.ParseTime(q.Get(name))
	if err != nil {
		return t, spec.Errorf(spec.CodeInvalid, "invalid value for %s: expected a time such as 2026-01-02T15:04:05Z", name)
	}
	return t, nil
}

// has reports whether o belongs to the timeline. Objects other than events always do.
func (t timeline) has(v *state.View, o object) bool {
	e, ok := o.value.(spec.Event)
	if !ok {
		return true
	}
	if name, ok := strings.CutPrefix(e.Object, "volume/"); ok && t.set != "" {
		if vol := v.Volume(o.namespace, name); vol != nil { // the name alone could match several sets
			e.Set = vol.Set
		}
	}

	inSet := t.set == "" || e.Set == t.set
	inPeriod := !e.At.Before(t.since) && (t.until.IsZero() || !e.At.After(t.until))
	return inSet && inPeriod
}

func (s *Server) listStarts(w http.ResponseWriter, r *http.Request) error {
	rd := s.reading()
	setReadHeaders(w, rd)
	m := rd.View.MemberNamed(r.PathValue("ns"), r.PathValue("name"))
	if m == nil {
		return noMember(r)
	}
	return writeJSON(w, http.StatusOK, spec.List[api.Start]{APIVersion: spec.APIVersion, Kind: "StartList", Items: explain.Starts(rd.View, m)})
}

func noMember(r *http.Request) error {
	return spec.Errorf(spec.CodeNotFound, "member %s not found in namespace %s", r.PathValue("name"), r.PathValue("ns"))
}
