package policy

import (
	"cmp"
	"reflect"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// admitNodePorts keeps a team from capturing a port that the hosts may need, such as 22. It applies to the same callers as
// the default quota.
func admitNodePorts(v *state.View, cmd state.Command, by Author) error {
	ns, name, service := serviceOf(v, cmd)
	if service == nil {
		return nil
	}
	if n := v.Namespace(ns); by != Limited && (n == nil || n.Spec.Privileged) {
		return nil
	}
	if old := v.Service(ns, name); old != nil && old.Open != nil && reflect.DeepEqual(old.Spec, *service) {
		return nil // an admin has opened it, and the entry opens nothing more
	}

	for _, p := range service.Ports {
		if p.NodePort != 0 && (p.NodePort < spec.FirstNodePort || p.NodePort > spec.LastNodePort) {
			return notAllowed("service %s cannot use node port %d: namespace %s is limited to the node ports from %d to %d. Specify a port in that range",
				name, p.NodePort, ns, spec.FirstNodePort, spec.LastNodePort)
		}
	}
	return nil
}

// admitAddress keeps a limited account from taking an address to which the clients of another namespace may still connect.
func admitAddress(v *state.View, e state.Entry, by Author) error {
	ns, name, service := serviceOf(v, e.Cmd)
	if service == nil || by != Limited || v.ServiceAt(service.Address) != nil { // Apply decides about an address in use
		return nil
	}
	if rest := v.RestingAddress(service.Address, e.At); rest != nil && rest.Namespace != ns {
		return notAllowed("service %s cannot use the address %s before %s, because a service of another namespace has just freed it. "+
			"Specify another address, or auto", name, service.Address, rest.Until().Format(time.RFC3339))
	}
	return nil
}

// serviceOf returns the service that a command stores. service is nil if there is none.
func serviceOf(v *state.View, cmd state.Command) (ns, name string, service *spec.ServiceSpec) {
	switch c := cmd.(type) {
	case *state.PutService:
		return c.Namespace, c.Name, &c.Spec
	case *state.Undelete:
		d := v.LastDeleted(c.Kind, c.Namespace, c.Name, c.UID, v.Cluster.Now)
		if d == nil {
			return "", "", nil
		}
		if s := cmp.Or(d.Service, d.Governing); s != nil && v.Service(c.Namespace, s.Meta.Name) == nil {
			return c.Namespace, s.Meta.Name, &s.Spec
		}
	}
	return "", "", nil
}
