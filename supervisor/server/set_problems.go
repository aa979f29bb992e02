package server

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// hostResolverWarnings warns about a new set that gets no address from the pool only because it uses the host's resolver.
func hostResolverWarnings(v *state.View, in *spec.StatefulSet) []spec.Problem {
	keepsHostAddress := in.Spec.SystemdDefaults // as its service did
	if keepsHostAddress || in.Spec.Network.Resolve != spec.ResolveHost || v.Cluster.Pool.IPv4 == "" || v.Set(in.Metadata.Namespace, in.Metadata.Name) != nil {
		return nil
	}
	return []spec.Problem{{Path: "spec.network.resolve", Warning: true, Message: "members that use the host's resolver (dnsPolicy: Default) get no address " +
		"from the pool, so they share their node's network and ports. To give them their own addresses, remove this setting"}}
}

// memberUIDProblems refuses a template that nodes of an earlier version could not render.
func memberUIDProblems(v *state.View, t spec.Template) []spec.Problem {
	if v.Supports(state.MemberUIDInTemplates) || !t.Mentions("${member.uid}") {
		return nil
	}
	return []spec.Problem{{
		Path: "spec",
		Message: "member.uid (metadata.uid in a Kubernetes manifest) requires this version of supd on every node. " +
			"To check their versions, run: supctl get nodes",
	}}
}

// allowProblems refuses a network.allow that no node could enforce.
func allowProblems(v *state.View, network spec.Network, t spec.Template) []spec.Problem {
	var why string
	switch {
	case !network.Restricts():
		return nil
	case network.Mode == spec.NetworkMember:
		why = "cannot be enforced in mode Member, in which members have loopback addresses that every program on their host can reach. " +
			"Remove the field, or use mode Pool or Node"
	case !v.CanForward():
		why = "cannot be enforced, because supd does not run as root on any node. Run supd as root, or remove the field"
	case network.Mode == spec.NetworkNode && len(t.Ports()) == 0:
		why = "cannot be enforced, because it covers only the declared ports in mode Node, and the set declares none. " +
			"Add the ports to their processes, or use mode Pool"
	default:
		return nil
	}
	return []spec.Problem{{Path: "spec.network.allow", Message: why}}
}
