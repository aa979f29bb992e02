package explain

import (
	"net/netip"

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
