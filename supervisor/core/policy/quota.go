package policy

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// The default quota, which is far above what a team normally uses.
const (
	defaultMembers     = 2000
	defaultPorts       = 6000 // half of the automatic ports of one node
	defaultVolumes     = 10_000
	defaultObjects     = 2000
	defaultRevisions   = 10_000
	defaultDefinitions = "32Mi"
)

// DefaultQuota returns the defaults for the limits that a namespace's quota omits. They apply to limited accounts, and
// to all callers in a namespace with rules that is not privileged. Otherwise there are none.
func DefaultQuota(v *state.View, ns string, by Author) spec.Quota {
	if n := v.Namespace(ns); by != Limited && (n == nil || n.Spec.Privileged) {
		return spec.Quota{}
	}
	q := spec.Quota{
		Members: new(defaultMembers), Ports: new(defaultPorts), Volumes: new(defaultVolumes), Objects: new(defaultObjects),
		Revisions: new(defaultRevisions), Definitions: defaultDefinitions,
	}
	if size := v.SharedRange().Size(); size > 0 {
		q.Addresses = new(max(1, size/2))
	}
	return q
}

// admitQuota makes Apply check the entry against the quota of its namespace, so that two concurrent requests cannot
// both take what is left. While a node is too old for that, the check happens here instead.
func admitQuota(v *state.View, e *state.Entry, by Author) error {
	ns := state.NamespaceOf(e.Cmd)
	defaults := DefaultQuota(v, ns, by)
	if ns == "" || v.QuotaOf(ns, defaults) == (spec.Quota{}) {
		return nil
	}
	e.DefaultQuota = &defaults
	if v.Supports(state.SharedResourceQuotas) {
		return nil
	}
	if _, res := v.Apply(v.Index+1, *e); res.Err != nil && res.Err.Reason == spec.ReasonQuotaExceeded {
		return res.Err
	}
	return nil
}
