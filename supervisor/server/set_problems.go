package server

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// hostResolverWarnings warns about a new set that gets no address from the pool only because it uses the host's resolver.
func hostResolverWarnings(v *state.View, in *spec.StatefulSet) []spec.Problem {
	if in.Spec.Network.Resolve != spec.ResolveHost || v.Cluster.Pool.IPv4 == "" || v.Set(in.Metadata.Namespace, in.Metadata.Name) != nil {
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
