package explain

import (
	"fmt"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// NamespaceNames lists the namespaces that have rules, definitions, volumes or accounts, sorted.
func NamespaceNames(v *state.View) []string {
	names := []string{spec.DefaultNS}
	for n := range v.Namespaces() {
		names = append(names, n.Meta.Name)
	}
	names = slices.AppendSeq(names, v.NamespacesWithObjects())
	for vol := range v.Volumes("") {
		names = append(names, vol.Namespace)
	}
	for a := range v.Accounts() {
		names = append(names, a.Namespaces...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Shared holds what the API objects of all namespaces need, so that a list computes it once.
type Shared struct {
	pool  spec.AddressUse
	teams map[string]bool // the namespaces that have a limited account
}

// SharedOf computes Shared.
func SharedOf(v *state.View) Shared {
	s := Shared{pool: v.AddressUse(v.SharedRange()), teams: map[string]bool{}}
	s.pool.Holders = nil
	for a := range v.Accounts() {
		for _, ns := range a.Namespaces {
			s.teams[ns] = true
		}
	}
	return s
}

// Namespace returns the API object for a namespace, whether or not it has its own rules.
func Namespace(v *state.View, name string, shared Shared) spec.Namespace {
	by := policy.Admin
	if shared.teams[name] {
		by = policy.Limited
	}
	st := &spec.NamespaceStatus{
		Rules: spec.RulesNone, User: spec.NamespaceUser(name), Beyond: []string{},
		Used: v.Used(name), Limits: v.QuotaOf(name, policy.DefaultQuota(v, name, by)), Pool: shared.pool,
	}
	out := spec.Namespace{APIVersion: spec.APIVersion, Kind: spec.KindNamespace, Metadata: spec.Meta{Name: name}, Status: st}

	switch n := v.Namespace(name); {
	case n != nil && n.Spec.Privileged:
		out.Metadata = n.Meta
		out.Spec = n.Spec
		st.Rules = spec.RulesPrivileged
	case n != nil:
		out.Metadata = n.Meta
		out.Spec = n.Spec
		st.Rules = spec.RulesOwn
	case v.Cluster.Restricted:
		st.Rules = spec.RulesDefault
	}

	for s := range v.Sets(name) {
		if why := policy.Beyond(v, s); why != "" {
			st.Beyond = append(st.Beyond, s.Meta.Name+": "+why)
		}
	}
	return out
}

// NamespaceWarnings lists the ways in which a namespace's existing contents violate its rules.
func NamespaceWarnings(v *state.View, n *state.Namespace) (out []string) {
	name := n.Meta.Name
	for s := range v.Sets(name) {
		if why := policy.Beyond(v, s); why != "" {
			out = append(out, beyondRules(v, s, why))
		}
		out = append(out, PlacementWarnings(v, name, s.Meta.Name)...)
	}
	for _, over := range v.Excess(name, v.QuotaOf(name, policy.DefaultQuota(v, name, policy.Admin))) {
		out = append(out, "the namespace is over its quota: "+over+". Running members are not stopped, but the namespace's usage cannot increase")
	}
	return out
}

func beyondRules(v *state.View, s *state.Set, why string) string {
	then := "The set keeps running, but accounts that are limited to namespaces cannot change it or run commands in its members"
	if v.Rules(s.Meta.Namespace, s.Limited) != nil {
		then = "Running members keep running, but stopped members cannot start again"
	}
	return fmt.Sprintf("statefulset %s violates the rules of its namespace: %s. %s", s.Meta.Key(), why, then)
}

// Openings lists the namespaces in which limited accounts are unrestricted, and the sets that violate their rules.
func Openings(v *state.View) (out []spec.Opening) {
	var unruled []string
	shared := map[string]bool{}
	for a := range v.Accounts() {
		if !a.Role.Includes(spec.RoleOperator) || a.Expired(v.Cluster.Now) {
			continue
		}
		for _, ns := range a.Namespaces {
			shared[ns] = true
			if v.Rules(ns, true) == nil {
				unruled = append(unruled, a.Name+" in "+ns)
			}
		}
	}

	if v.Cluster.ID != "" && !v.Cluster.Restricted {
		what := "accounts that are limited to namespaces can run any program as root in a namespace that has no rules"
		if len(unruled) > 0 {
			what += " (" + strings.Join(unruled, ", ") + ")"
		}
		out = append(out, spec.Opening{What: what, Next: "supctl cluster restrict"})
	}

	for s := range v.Sets("") {
		if ns := s.Meta.Namespace; shared[ns] || v.Rules(ns, s.Limited) != nil {
			if why := policy.Beyond(v, s); why != "" {
				out = append(out, spec.Opening{What: beyondRules(v, s, why), Next: "supctl describe namespace " + ns})
			}
			if policy.OnHostNetwork(v, s) {
				out = append(out, spec.Opening{
					What: "statefulset " + s.Meta.Key() + " uses the host network even though the cluster has an address pool",
					Next: "supctl explain statefulset.spec.network.mode",
				})
			}
		}
	}
	return out
}
