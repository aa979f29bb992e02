package server

import (
	"encoding/json"
	"regexp"

	"supd/raftstore/state"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

var (
	// admitsLoopbackRange matches an access rule for a range of loopback addresses, as MySQL and pg_hba.conf write it.
	admitsLoopbackRange = regexp.MustCompile(`\b127\.(%|0\.0\.0/8\b|64\.(%|0\.0/))`)
	bindsMemberAddress  = regexp.MustCompile(`(?i)(bind|listen)[-_a-z]*\W{1,4}\$\{member\.ip\}`)
	mayUseLocalhost     = regexp.MustCompile(`localhost|127\.0\.0\.1\b|\b0\.0\.0\.0\b|member\.listen`)
)

// needsLoopbackAddresses reports whether a template's server listens only on the member's address, and admits clients
// from a loopback range. Such a rule matches only where members have loopback addresses.
func needsLoopbackAddresses(t spec.Template) bool {
	text, err := json.Marshal(t)
	return err == nil && admitsLoopbackRange.Match(text) && bindsMemberAddress.Match(text) && !mayUseLocalhost.Match(text)
}

// preferLoopback moves a new set that names no network mode from the pool of supd dev to the loopback plan, if it cannot
// work in the pool. It returns a warning if it does.
func preferLoopback(v *state.View, in *spec.StatefulSet, by policy.Author, programs func(image string) *spec.ProgramSpec) []spec.Problem {
	ns, name := in.Metadata.Namespace, in.Metadata.Name
	first := v.Identity(ns, name, (&state.Set{Spec: in.Spec}).Start())
	newInLocalPool := in.Spec.Network.Mode == spec.NetworkPool && v.Cluster.Pool.Local() && v.Set(ns, name) == nil
	hasPoolAddress := first != nil && v.Cluster.Pool.Contains(first.IP)
	if !newInLocalPool || hasPoolAddress {
		return nil
	}
	if policy.UsersOf(v, in, by).Default != "" { // the namespace's rules apply to the set, and they expect the pool
		return nil
	}
	if tpl, _ := spec.Resolve(in.Spec, programs); !needsLoopbackAddresses(tpl) { // the caller reports the problems
		return nil
	}

	in.Spec.Network.Mode = spec.NetworkMember
	return []spec.Problem{{
		Path: "spec.network.mode", Warning: true,
		Message: "the set listens only on its members' addresses and accepts clients from 127.0.0.0/8, " +
			"so its members get loopback addresses (mode: Member). To use the address pool instead, set mode: Pool",
	}}
}
