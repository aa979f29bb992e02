package policy

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// NetworkMode is View.NetworkMode under the rules of the set's namespace. A new set that names no mode would return to
// the nodes' network for the sake of a retained volume's address. Where the rules forbid that, it gets the pool.
func NetworkMode(v *state.View, in *spec.StatefulSet, by Author) string {
	mode := v.NetworkMode(in)
	m, network := in.Metadata, in.Spec.Network
	if network.Mode != "" || network.Resolve == spec.ResolveHost || v.Cluster.Pool.IPv4 == "" || v.Set(m.Namespace, m.Name) != nil {
		return mode
	}
	if r := Of(v, m.Namespace, isLimited(v, m, &in.Spec, by)); r != nil && !r.Privileged && !r.HostNetwork {
		return spec.NetworkPool
	}
	return mode
}

// hadHostNetwork reports whether the set s shared the nodes' network before the entry, also as a deleted definition that
// the entry restores. Such a set keeps its network, because peers and clients rely on its addresses.
func hadHostNetwork(before, v *state.View, s *state.Set) bool {
	old := before.Set(s.Meta.Namespace, s.Meta.Name)
	if old == nil && s.Meta.UID != "" {
		if d := before.LastDeleted(spec.KindStatefulSet, s.Meta.Namespace, s.Meta.Name, s.Meta.UID, before.Cluster.Now); d != nil {
			old = d.Set
		}
	}
	return old != nil && OnHostNetwork(v, old)
}
