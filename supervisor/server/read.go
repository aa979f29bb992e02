package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime/pprof"
	"slices"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// filter selects the objects of a read.
type filter struct {
	namespace, name string
	selector        selector
	event           string
	timeline        timeline
	// only lists the caller's namespaces. Empty means all.
	only []string
	// viewer means that the caller has read-only access.
	viewer bool
}

func (k kind) filterOf(r *http.Request) (filter, error) {
	sel, err := parseSelector(r.URL.Query().Get("labelSelector"))
	if err != nil {
		return filter{}, err
	}
	events, err := parseTimeline(r.URL.Query())
	if err != nil {
		return filter{}, err
	}
	c := callerOf(r)
	return filter{
		namespace: r.PathValue("ns"), name: r.PathValue("name"), selector: sel, event: r.URL.Query().Get("for"),
		timeline: events, only: c.Namespaces, viewer: !c.Role.Includes(spec.RoleOperator),
	}, nil
}

// visible reports whether the caller may see an object. Objects without a namespace are cluster-wide.
func (f filter) visible(o object) bool {
	return len(f.only) == 0 || slices.Contains(f.only, o.namespace)
}

// find returns the objects that match a filter, redacted for its caller.
func (k kind) find(rd explain.Reading, f filter) []object {
	objects := k.matching(rd, f)
	if f.viewer {
		for i := range objects {
			objects[i].value = withoutEnvValues(objects[i].value)
		}
	}
	return objects
}

func (k kind) matching(rd explain.Reading, f filter) []object {
	if f.name != "" {
		if o, ok := k.one(rd, f.namespace, f.name); ok && f.visible(o) {
			return []object{o}
		}
		return nil
	}

	return slices.DeleteFunc(k.all(rd, f.namespace), func(o object) bool {
		otherEvent := f.event != "" && o.event != f.event
		return !f.visible(o) || !f.selector.matches(o.labels) || otherEvent || !f.timeline.has(rd.View, o)
	})
}

func (k kind) list(s *Server, w http.ResponseWriter, r *http.Request) error {
	f, err := k.filterOf(r)
	if err != nil {
		return err
	}
	if flag(r, "watch") {
		return s.watch(w, r, k, f)
	}

	rd := s.readingFor(r)
	objects := k.find(rd, f)
	if k.ask != nil && (k.resource == api.Nodes || (k.resource == api.Volumes && flag(r, "usage"))) {
		k.ask(s, r, objects)
	}
	if k.resource == api.StatefulSets && flag(r, "failover") {
		for _, o := range objects {
			o.value.(spec.StatefulSet).Status.Failover = rd.Failovers(rd.View.Set(o.namespace, o.name))
		}
	}

	setReadHeaders(w, rd)
	return writeList(w, k.kind, objects)
}

// writeList writes a spec.List one item at a time, because the whole of a long list would take as much memory as the state.
func writeList(w http.ResponseWriter, kind string, objects []object) error {
	const chunkSize = 64 << 10
	var chunk bytes.Buffer
	encoder := json.NewEncoder(&chunk)
	w.Header().Set("Content-Type", "application/json")

	fmt.Fprintf(&chunk, `{"apiVersion":%q,"kind":%q,"items":[`, spec.APIVersion, kind+"List")
	for i, o := range objects {
		if i > 0 {
			chunk.WriteByte(',')
		}
		if err := encoder.Encode(o.value); err != nil {
			return spec.Errorf(spec.CodeInternal, "cannot encode the response: %v", err)
		}
		chunk.Truncate(chunk.Len() - len("\n"))

		if chunk.Len() >= chunkSize {
			_, _ = chunk.WriteTo(w) // fails only if the client has disconnected
		}
	}

	chunk.WriteString("]}\n")
	_, _ = chunk.WriteTo(w)
	return nil
}

func (k kind) get(s *Server, w http.ResponseWriter, r *http.Request) error {
	f, err := k.filterOf(r)
	if err != nil {
		return err
	}
	if flag(r, "watch") {
		return s.watch(w, r, k, f)
	}
	rd := s.readingFor(r)
	objects := k.find(rd, f)
	setReadHeaders(w, rd)
	if len(objects) == 0 {
		return k.missing(f)
	}
	if k.ask != nil {
		k.ask(s, r, objects)
	}
	return writeJSON(w, http.StatusOK, objects[0].value)
}

func (k kind) missing(f filter) error {
	if k.resource.Namespaced() {
		return withReason(spec.CodeNotFound, spec.ReasonNotFound, "%s %s not found in namespace %s", k.word, f.name, f.namespace)
	}
	return withReason(spec.CodeNotFound, spec.ReasonNotFound, "%s %s not found", k.word, f.name)
}

func (k kind) explainObject(s *Server, w http.ResponseWriter, r *http.Request) error {
	rd := s.readingFor(r)
	f := filter{namespace: r.PathValue("ns"), name: r.PathValue("name")}
	x, ok := k.explain(rd, f.namespace, f.name)
	setReadHeaders(w, rd)
	if !ok {
		return k.missing(f)
	}
	if m := rd.View.MemberNamed(f.namespace, f.name); m != nil && k.resource == api.Members {
		explain.NoteFullDisk(&x, rd, m, func() explain.Checkup { return s.recentCheckup(r.Context()) })
	}
	if !rd.AllNamespaces {
		explain.LimitAdvice(&x)
	}
	return writeJSON(w, http.StatusOK, x)
}

func writeJSON(w http.ResponseWriter, status int, v any) error {
	b, encoded := v.(json.RawMessage)
	if !encoded {
		var err error
		if b, err = json.Marshal(v); err != nil {
			return spec.Errorf(spec.CodeInternal, "cannot encode the response: %v", err)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // fails only if the client has disconnected
	return nil
}

func (s *Server) getScale(w http.ResponseWriter, r *http.Request) error {
	rd := s.readingFor(r)
	o, ok := oneSet(rd, r.PathValue("ns"), r.PathValue("name"))
	setReadHeaders(w, rd)
	if !ok {
		return noSet(r)
	}
	set := o.value.(spec.StatefulSet)
	return writeJSON(w, http.StatusOK, api.Scale{
		Replicas: set.Status.Replicas, ReadyReplicas: set.Status.ReadyReplicas, Wanted: *set.Spec.Replicas,
	})
}

func (s *Server) version(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, api.Version{Version: s.opts.Version, Commit: s.opts.Commit, Node: s.opts.Node})
}

// goroutines uses the format without the functions' arguments, which can be parts of keys.
func (s *Server) goroutines(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	return pprof.Lookup("goroutine").WriteTo(w, 1)
}

func (s *Server) nodeAddresses(w http.ResponseWriter, r *http.Request) error {
	rd := s.readingFor(r)
	out := client.ClusterAddresses{Items: []client.NodeAddresses{}}
	for n := range rd.View.Nodes() {
		out.Items = append(out.Items, client.NodeAddresses{Node: n.Name, API: n.API, Raft: n.Raft, Gossip: n.Gossip})
	}
	setReadHeaders(w, rd)
	return writeJSON(w, http.StatusOK, out)
}

func (s *Server) cluster(w http.ResponseWriter, r *http.Request) error {
	rd := s.readingFor(r)
	st := explain.ClusterStatus(rd.View, rd.Report, rd.Known)
	st.Hash = s.hash.get(rd.View)
	st.Open = explain.Openings(rd.View)
	objects := make([]object, len(st.Nodes))
	for i, n := range st.Nodes {
		objects[i].value = n
	}
	askTroubles(s, r, objects)
	askLeases(s, r, objects)
	for i := range objects {
		st.Nodes[i] = objects[i].value.(spec.Node)
	}
	explain.CountVoters(&st)
	setReadHeaders(w, rd)
	return writeJSON(w, http.StatusOK, st)
}

// setReadHeaders sets the View's index, and a warning if the View may be out of date.
func setReadHeaders(w http.ResponseWriter, rd explain.Reading) {
	setIndex(w, rd.View)
	if rd.Known.View() != nil {
		warn(w, explain.StaleWarning(rd.Known))
	}
}
