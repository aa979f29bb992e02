package explain

import (
	"net/netip"
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// notOpened is the refusal of a service that a restore or an undelete could not open.
const notOpened = "its address or node ports were unavailable when it was restored"

// ServiceStatus returns where a service accepts connections and where the log sends them. It returns nil for a service
// that is only a DNS name.
func ServiceStatus(v *state.View, s *state.Service, k known.Facts) *spec.ServiceStatus {
	if s.Open == nil && !s.FailedToOpen() {
		return nil
	}
	out := &spec.ServiceStatus{
		Sets:        xslices.Map(v.ForwardedTo(s).Sets, func(set *state.Set) string { return set.Meta.Name }),
		Unconfirmed: k.View(),
	}
	if s.FailedToOpen() {
		out.Refusal = notOpened
		return out
	}

	out.Ports = s.ForwardedPorts()
	out.Allow = xslices.Map(s.Spec.Clients(), netip.Prefix.String)
	if s.Open.Address != "" {
		out.Address, out.Node = s.Open.Address, s.Open.Holder
	}

	route := v.RouteOf(s)
	out.Refusal = route.Refusal
	for _, m := range route.Targets {
		out.Targets = append(out.Targets, spec.ServiceTarget{Member: m.Name(), Node: m.Node, IP: m.IP})
		if out.Unconfirmed == nil {
			_, out.Unconfirmed = k.Member(v, m)
		}
	}
	return out
}

// Entrances lists where the clients of a service connect, such as "10.0.0.250:5432" and "node port 30432".
func Entrances(st *spec.ServiceStatus) []string {
	var onAddress, onNodes []string
	for _, p := range st.Ports {
		if st.Address != "" {
			onAddress = append(onAddress, st.Address+":"+strconv.Itoa(p.Port))
		}
		if p.NodePort != 0 {
			onNodes = append(onNodes, "node port "+strconv.Itoa(p.NodePort))
		}
	}
	return append(onAddress, onNodes...)
}

// Targets names the targets of a service with their nodes, such as "db-0 on node-1".
func Targets(st *spec.ServiceStatus) []string {
	return xslices.Map(st.Targets, func(t spec.ServiceTarget) string { return t.Member + " on " + t.Node })
}
