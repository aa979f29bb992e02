package spec

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// KindNamespace is the kind of a Namespace.
const KindNamespace = "Namespace"

// Namespace defines what can run in the namespace of the same name, regardless of who applies it. Cluster admins manage it.
type Namespace struct {
	// The API version. Must be supd/v1.
	APIVersion string `json:"apiVersion"`
	// The kind of object. Must be Namespace.
	Kind string `json:"kind"`
	// The object's name, labels and annotations.
	Metadata Meta `json:"metadata"`
	// The rules for the namespace.
	Spec NamespaceSpec `json:"spec"`
	// The current state of the namespace. Set by the server.
	Status *NamespaceStatus `json:"status,omitempty"`
}

// NamespaceSpec holds the rules of a namespace. The zero value is the default rules, which are the most restrictive.
type NamespaceSpec struct {
	// If true, sets have full access to the host and can run as root. Only nodeSelector and quota still apply.
	// Default: false.
	Privileged bool `json:"privileged,omitempty"`
	// The users that programs can run as and that can own volumes, in addition to the namespace's own user. Specify names,
	// IDs or ranges such as 1000-1999. Allowing a user also allows the groups that the user has on the node. Allowing root
	// gives full access to the host.
	Users []string `json:"users,omitempty"`
	// The groups that a definition can specify, in addition to the namespace's own group. Specify names, IDs or ranges.
	Groups []string `json:"groups,omitempty"`
	// The Linux capabilities that programs can have. SYS_NICE, SYS_RESOURCE and IPC_LOCK also allow the limits that require
	// those capabilities.
	Capabilities []string `json:"capabilities,omitempty"`
	// The files and directories on the nodes that a definition can read or mount, including everything under them. The
	// namespace's own secrets do not need to be listed.
	HostPaths []string `json:"hostPaths,omitempty"`
	// Paths inside system directories, such as /etc/app, at or under which supd can create missing mount points on the
	// nodes for volumes and files.
	MountPaths []string `json:"mountPaths,omitempty"`
	// If true, sets can use the node's network even if the cluster has an address pool. A set that already uses the node's
	// network keeps it. Default: false.
	HostNetwork bool `json:"hostNetwork,omitempty"`
	// The hosts that probes and hooks can connect to, in addition to the member itself. Write them as in the definition.
	ProbeHosts []string `json:"probeHosts,omitempty"`
	// The URL prefixes that artifacts can be downloaded from, such as https://files.example.com/shop/. Redirects must also
	// stay within these prefixes.
	ArtifactSources []string `json:"artifactSources,omitempty"`
	// The locations on S3 that sets can archive to and restore from, including everything under them, such as
	// s3://backups/shop. A repository that is a directory must be listed in hostPaths instead.
	Repositories []string `json:"repositories,omitempty"`
	// Labels that a node must have to run members of this namespace.
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// Resource quotas for the namespace.
	Quota Quota `json:"quota,omitzero"`
}

// Quota limits a namespace. The defaults apply to limited accounts. They also apply to all other callers unless the
// namespace is privileged or has no rules.
type Quota struct {
	// The maximum number of members. Default: 2000.
	Members *int `json:"members,omitempty"`
	// The maximum total of limits.cpu, such as 8 or 500m. If this is set, every process must have a CPU limit.
	CPU string `json:"cpu,omitempty"`
	// The maximum total of limits.memory, such as 16Gi. If this is set, every process must have a memory limit.
	Memory Quantity `json:"memory,omitempty"`
	// The maximum total size of volumes, including retained ones. If this is set, every volume must have a size.
	Storage Quantity `json:"storage,omitempty"`
	// The maximum number of pool addresses, including those of services and those still held by scaled-down and deleted
	// sets. Default: half of the pool.
	Addresses *int `json:"addresses,omitempty"`
	// The maximum number of ports that members and services use on the nodes' own addresses. Default: 6000.
	Ports *int `json:"ports,omitempty"`
	// The maximum number of volumes, including retained and released ones. Default: 10000.
	Volumes *int `json:"volumes,omitempty"`
	// The maximum total number of sets, services, Programs and secrets. Default: 2000.
	Objects *int `json:"objects,omitempty"`
	// The maximum number of revisions across all sets. Default: 10000.
	Revisions *int `json:"revisions,omitempty"`
	// The maximum total size of all stored sets, revisions, services, Programs and secrets. Default: 32Mi.
	Definitions Quantity `json:"definitions,omitempty"`
	// The number of deleted definitions to keep for supctl undelete, up to 1000. The oldest are dropped first.
	// Default: 100.
	Deleted *int `json:"deleted,omitempty"`
	// The number of events to keep, from 100 to 10000. The oldest are dropped first. Default: 2000.
	Events *int `json:"events,omitempty"`
}

// The valid ranges of the quotas that control how much history a namespace keeps.
const (
	maxKeptDeleted = 1000
	minKeptEvents  = 100
	maxKeptEvents  = 10_000
)

// Values of NamespaceStatus.Rules, which identify the rules that apply.
const (
	RulesOwn        = "Own"        // the rules of its Namespace object apply to all callers
	RulesPrivileged = "Privileged" // its Namespace object allows full host access
	RulesDefault    = "Default"    // it has no Namespace object, so the default rules apply to limited accounts
	RulesNone       = "None"       // it has no Namespace object, and the cluster is not restricted
)

// NamespaceStatus is computed when read.
type NamespaceStatus struct {
	// Rules is RulesOwn, RulesPrivileged, RulesDefault or RulesNone.
	Rules string `json:"rules"`
	// User is the ID of the namespace's own user and group.
	User string `json:"user"`
	// Used is the usage that counts against the quota.
	Used Quota `json:"used"`
	// Limits is the quota, including defaults, that applies to the namespace's team.
	Limits Quota `json:"limits,omitzero"`
	// Pool reports how full the cluster's address pool is. It names no holders.
	Pool AddressUse `json:"pool,omitzero"`
	// Beyond has a line for each set that has more host access than the rules allow.
	Beyond []string `json:"beyond"`
}

// Opening is one way in which a limited account has more host access than namespace rules would allow.
type Opening struct {
	What string `json:"what"`
	// Next is the command that closes it, or shows how.
	Next string `json:"next"`
}

// The IDs of namespace users are above those of people and containers, and below 2^31.
const (
	firstNamespaceUser = 1_900_000_000
	namespaceUsers     = 200_000_000
)

// NamespaceUser returns the ID of a namespace's own user and group. It depends only on the name, so directories keep
// their owner on every host and in a recreated cluster. It must never change.
func NamespaceUser(namespace string) string {
	sum := sha256.Sum256([]byte(namespace))
	return strconv.FormatUint(firstNamespaceUser+binary.BigEndian.Uint64(sum[:])%namespaceUsers, 10)
}

// NamespaceUserName returns the name of a namespace's own user and group, as its members see it.
func NamespaceUserName(namespace string) string { return "supd-" + namespace }

// IDRange parses a range of user or group IDs, such as "1000-1999".
func IDRange(s string) (first, last uint64, ok bool) {
	from, to, _ := strings.Cut(s, "-")
	first, errFirst := strconv.ParseUint(from, 10, 32)
	last, errLast := strconv.ParseUint(to, 10, 32)
	return first, last, errFirst == nil && errLast == nil
}

// ValidateNamespace returns all problems of a Namespace.
func ValidateNamespace(n *Namespace) []Problem {
	v, s := &validator{}, &n.Spec
	v.err("metadata.name", CheckLabel(n.Metadata.Name))
	if n.Metadata.Namespace != "" {
		v.bad("metadata.namespace", "must not be set, because a Namespace is a cluster-wide object")
	}
	v.meta(Meta{Namespace: DefaultNS, Labels: n.Metadata.Labels, Annotations: n.Metadata.Annotations})
	v.ignoredAnnotations(n.Metadata.Annotations, nil)

	v.allowedIDs("spec.users", s.Users)
	v.allowedIDs("spec.groups", s.Groups)
	v.capabilities("spec.capabilities", s.Capabilities)
	for i, p := range s.HostPaths {
		v.err(fmt.Sprintf("spec.hostPaths[%d]", i), checkAbsolute(p))
	}
	for i, p := range s.MountPaths {
		v.err(fmt.Sprintf("spec.mountPaths[%d]", i), checkAbsolute(p))
	}
	v.artifactSources(s.ArtifactSources)
	v.repositories(s.Repositories)
	v.labels("spec.nodeSelector", s.NodeSelector)
	v.quota(s.Quota)
	return v.problems
}

func (v *validator) quota(q Quota) {
	for _, c := range []struct {
		name string
		n    *int
	}{{"members", q.Members}, {"addresses", q.Addresses}, {"ports", q.Ports}, {"volumes", q.Volumes}, {"objects", q.Objects}, {"revisions", q.Revisions}} {
		if c.n != nil && *c.n < 0 {
			v.bad("spec.quota."+c.name, "must not be negative")
		}
	}
	if n := q.Deleted; n != nil && (*n < 0 || *n > maxKeptDeleted) {
		v.bad("spec.quota.deleted", "must be between 0 and %d", maxKeptDeleted)
	}
	if n := q.Events; n != nil && (*n < minKeptEvents || *n > maxKeptEvents) {
		v.bad("spec.quota.events", "must be between %d and %d", minKeptEvents, maxKeptEvents)
	}

	_, err := CPUMilli(q.CPU)
	v.err("spec.quota.cpu", err)
	_, err = q.Memory.Bytes()
	v.err("spec.quota.memory", err)
	_, err = q.Storage.Bytes()
	v.err("spec.quota.storage", err)
	_, err = q.Definitions.Bytes()
	v.err("spec.quota.definitions", err)
}

func (v *validator) allowedIDs(at string, ids []string) {
	for i, id := range ids {
		at := fmt.Sprintf("%s[%d]", at, i)
		switch first, last, isRange := IDRange(id); {
		case id == "root" || id == "0":
			v.warn(at, "anyone who can apply a definition in this namespace will have root access to its nodes")
		case !isRange:
			v.err(at, checkAccount(id))
		case first == 0 || first > last || last >= firstNamespaceUser:
			v.bad(at, "%q is not a valid ID range (expected an ascending range within 1-%d)", id, firstNamespaceUser-1)
		}
	}
}
