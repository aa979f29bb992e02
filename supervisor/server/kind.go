package server

import (
	"iter"
	"net/http"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (s *Server) reading() explain.Reading { return s.readingOf(s.opts.Store.View()) }

// readingFor returns a reading whose messages name other namespaces only if the caller may see them.
func (s *Server) readingFor(r *http.Request) explain.Reading {
	rd := s.reading()
	rd.AllNamespaces = len(callerOf(r).Namespaces) == 0
	return rd
}

// readingOf returns a reading of a given View, such as the one after a write.
func (s *Server) readingOf(v *state.View) explain.Reading {
	now := s.opts.Now()
	return explain.Reading{View: v, Now: now, Report: s.opts.Cluster.Status(), Known: s.opts.Cluster.Known(v, now)}
}

// object is one API object with the fields that filters match on.
type object struct {
	namespace, name string
	labels          map[string]string
	event           string // for an event, the object that it is about
	value           any
}

// kind is a collection of the API.
type kind struct {
	resource api.Resource
	kind     string
	word     string // "statefulset"
	// all yields a namespace's objects, of all namespaces when ns is "".
	all func(rd explain.Reading, ns string) []object
	// one finds an object by its name.
	one func(rd explain.Reading, ns, name string) (object, bool)
	// ask fills in the fields that must be fetched from another node, for one object or a list.
	ask func(s *Server, r *http.Request, objects []object)
	// explain may be nil.
	explain func(rd explain.Reading, ns, name string) (api.Explanation, bool)
}

func kinds() []kind {
	return []kind{
		{api.StatefulSets, spec.KindStatefulSet, "statefulset", allSets, oneSet, askSetCopy, explain.WhySet},
		{api.Members, spec.KindMember, "member", allMembers, oneMember, askMember, explain.WhyMember},
		{api.Volumes, spec.KindVolume, "volume", allVolumes, oneVolume, askVolume, explain.WhyVolume},
		{api.Services, spec.KindService, "service", allServices, oneService, nil, nil},
		{api.Programs, spec.KindProgram, "program", allPrograms, oneProgram, nil, nil},
		{api.Secrets, spec.KindSecret, "secret", allSecrets, oneSecret, nil, nil},
		{api.Webhooks, spec.KindWebhook, "webhook", allWebhooks, oneWebhook, nil, nil},
		{api.Revisions, spec.KindRevision, "revision", allRevisions, oneRevision, nil, nil},
		{api.Namespaces, spec.KindNamespace, "namespace", allNamespaceObjects, oneNamespace, nil, nil},
		{api.Nodes, spec.KindNode, "node", allNodes, oneNode, askNodes, explain.WhyNode},
		{api.Events, spec.KindEvent, "event", allEvents, oneEvent, nil, nil},
	}
}

// objectsOf converts records of the state to API objects.
func objectsOf[T any](rd explain.Reading, records iter.Seq[*T], convert func(explain.Reading, *T) object) []object {
	return xslices.MapSeq(records, func(x *T) object { return convert(rd, x) })
}

// objectOf converts one record, which is nil if the state does not have it.
func objectOf[T any](rd explain.Reading, record *T, convert func(explain.Reading, *T) object) (object, bool) {
	if record == nil {
		return object{}, false
	}
	return convert(rd, record), true
}

func setObject(rd explain.Reading, s *state.Set) object {
	return object{
		namespace: s.Meta.Namespace, name: s.Meta.Name, labels: s.Meta.Labels,
		value: explain.StatefulSet(rd.View, s, rd.Known, rd.Waits(s)),
	}
}

func allSets(rd explain.Reading, ns string) []object {
	return objectsOf(rd, rd.View.Sets(ns), setObject)
}

func oneSet(rd explain.Reading, ns, name string) (object, bool) {
	return objectOf(rd, rd.View.Set(ns, name), setObject)
}

func memberObject(rd explain.Reading, m *state.Member) object {
	o := explain.Member(rd.View, m, rd.Known)
	if !rd.AllNamespaces {
		o.Status.Move, o.Status.LastMove = explain.HideMoveNodes(o.Status.Move), explain.HideMoveNodes(o.Status.LastMove)
	}
	return object{namespace: m.Namespace, name: m.Name(), labels: o.Metadata.Labels, value: o}
}

func allMembers(rd explain.Reading, ns string) []object {
	return objectsOf(rd, rd.View.Members(ns), memberObject)
}

func oneMember(rd explain.Reading, ns, name string) (object, bool) {
	return objectOf(rd, rd.View.MemberNamed(ns, name), memberObject)
}

func volumeObject(rd explain.Reading, vol *state.Volume) object {
	o := explain.Volume(rd.View, vol)
	if !rd.AllNamespaces {
		o.Status.Move, o.Status.LastMove = explain.HideMoveNodes(o.Status.Move), explain.HideMoveNodes(o.Status.LastMove)
	}
	return object{namespace: vol.Namespace, name: o.Metadata.Name, labels: o.Metadata.Labels, value: o}
}

func allVolumes(rd explain.Reading, ns string) []object {
	return objectsOf(rd, rd.View.Volumes(ns), volumeObject)
}

func oneVolume(rd explain.Reading, ns, name string) (object, bool) {
	return objectOf(rd, rd.View.Volume(ns, name), volumeObject)
}

func metaObject(m spec.Meta, value any) object {
	return object{namespace: m.Namespace, name: m.Name, labels: m.Labels, value: value}
}

func serviceObject(rd explain.Reading, x *state.Service) object {
	o := explain.Service(x)
	o.Status = explain.ServiceStatus(rd.View, x, rd.Known)
	return metaObject(x.Meta, o)
}

func allServices(rd explain.Reading, ns string) []object {
	return objectsOf(rd, rd.View.Services(ns), serviceObject)
}

func oneService(rd explain.Reading, ns, name string) (object, bool) {
	return objectOf(rd, rd.View.Service(ns, name), serviceObject)
}

func programObject(_ explain.Reading, x *state.Program) object {
	return metaObject(x.Meta, explain.Program(x))
}

func allPrograms(rd explain.Reading, ns string) []object {
	return objectsOf(rd, rd.View.Programs(ns), programObject)
}

func oneProgram(rd explain.Reading, ns, name string) (object, bool) {
	return objectOf(rd, rd.View.Program(ns, name), programObject)
}

func revisionObject(rd explain.Reading, r *state.Revision) object {
	o := explain.Revision(rd.View, r)
	return metaObject(o.Metadata, o)
}

func allRevisions(rd explain.Reading, ns string) []object {
	return objectsOf(rd, rd.View.Revisions(ns, ""), revisionObject)
}

func oneRevision(rd explain.Reading, ns, name string) (object, bool) {
	set, hash, found := strings.CutLast(name, "-")
	if !found || set == "" {
		return object{}, false
	}
	return objectOf(rd, rd.View.Revision(ns, set, hash), revisionObject)
}

func nodeObject(rd explain.Reading, n *state.Node) object {
	o := explain.Node(rd.View, n, rd.Report, rd.Known)
	o.Status.DrainWaits = rd.DrainWaits(n)
	return object{name: n.Name, labels: n.Labels, value: o}
}

func allNodes(rd explain.Reading, _ string) []object {
	return objectsOf(rd, rd.View.Nodes(), nodeObject)
}

func oneNode(rd explain.Reading, _, name string) (object, bool) {
	return objectOf(rd, rd.View.Node(name), nodeObject)
}

func eventObject(e *state.Event) object {
	o := explain.Event(e)
	return object{namespace: e.Namespace, name: o.Metadata.Name, event: e.Object, value: o}
}

func allEvents(rd explain.Reading, ns string) (out []object) {
	for e := range rd.View.EventsFor(ns) { // events of nodes and of the cluster are shown in all namespaces
		out = append(out, eventObject(e))
	}
	return out
}

func oneEvent(rd explain.Reading, ns, name string) (object, bool) {
	for e := range rd.View.EventsFor(ns) {
		if o := eventObject(e); o.name == name && (e.Namespace == ns || e.Namespace == "") {
			return o, true
		}
	}
	return object{}, false
}
