package api

import "net/url"

// Resource identifies an API collection by its last path segment.
type Resource string

// The resources.
const (
	StatefulSets Resource = "statefulsets"
	Members      Resource = "members"
	Volumes      Resource = "volumes"
	Services     Resource = "services"
	Programs     Resource = "programs"
	Secrets      Resource = "secrets"
	Revisions    Resource = "revisions"
	Webhooks     Resource = "webhooks"
	Namespaces   Resource = "namespaces"
	Nodes        Resource = "nodes"
	Events       Resource = "events"
)

// Namespaced reports whether objects of the resource live in a namespace.
func (r Resource) Namespaced() bool { return r != Nodes && r != Namespaces }

// Path returns the path of the collection in namespace ns, or across all namespaces if ns is empty.
func (r Resource) Path(ns string) string {
	if ns == "" || !r.Namespaced() {
		return "/v1/" + string(r)
	}
	return "/v1/namespaces/" + url.PathEscape(ns) + "/" + string(r)
}

// ObjectPath returns the path of one object.
func (r Resource) ObjectPath(ns, name string) string { return r.Path(ns) + "/" + url.PathEscape(name) }
