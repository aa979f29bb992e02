package preview

import (
	"fmt"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// SizeWarnings reports that a change makes a set too large for a list of peers.
func SizeWarnings(before, after *state.View, ns, set string) (warnings []string) {
	was, is := before.Set(ns, set), after.Set(ns, set)
	if is == nil || after.ListsPeers(is) {
		return nil
	}
	if was == nil || before.ListsPeers(was) {
		warnings = append(warnings, fmt.Sprintf("spec.replicas: in a set with more than %d members, peers are resolved through DNS instead of /etc/hosts. "+
			"To keep them in /etc/hosts, reference SUP_PEERS anywhere in the template", spec.MaxListed))
	}
	if !peersFit(after, is) && (was == nil || peersFit(before, was)) {
		warnings = append(warnings, "spec.replicas: SUP_PEERS will not be set, because the list of member names exceeds "+
			"the Linux limit of 128 KiB for an environment variable. Look up SUP_SERVICE_FQDN in DNS instead")
	}
	return warnings
}

func peersFit(v *state.View, s *state.Set) bool {
	return s.Replicas() == 0 || spec.PeerNames(s.Meta, s.Spec.ServiceName, v.Cluster.Zone, s.Start(), s.Replicas()) != nil
}
