package metrics

import (
	"net"
	"strconv"

	"supd/raftstore/state"
)

// Target is one group of Prometheus' HTTP service discovery.
type Target struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// Targets lists the members that have the named port and should be running. Empty namespaces means all. Unhealthy
// members stay in the list, so that Prometheus reports them as down.
func Targets(v *state.View, port string, namespaces []string) []Target {
	out := []Target{}
	for m := range v.Members("") {
		if m.Ports[port] == 0 || m.Desired != state.DesiredRun || !visible(namespaces, m.Namespace) {
			continue
		}
		out = append(out, Target{
			Targets: []string{net.JoinHostPort(m.IP, strconv.Itoa(m.Ports[port]))},
			Labels: map[string]string{
				"namespace": m.Namespace, "statefulset": m.Set, "member": m.Name(),
				"__meta_supd_node": m.Node, "__meta_supd_fqdn": v.FQDN(m),
			},
		})
	}
	return out
}
