package reconcile

import (
	"cmp"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/probe"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Part is the part of the View that a node needs to run one member.
type Part struct {
	Key Key
	// Member is nil when the View has no such member on this node.
	Member *state.Member
	Set    *state.Set
	// Template of the member's revision; nil when there is none.
	Template *spec.Template
	Revision *state.Revision
	// Newest is the set's desired template, or nil.
	Newest  *spec.Template
	Volumes []*state.Volume
	// StorageFault is the result of View.StorageFault.
	StorageFault string
	// Service is the set's governing service in the member's revision.
	Service string
	Cluster *state.Cluster
	Node    *state.Node
	// Rules are the namespace rules that apply to the set, or nil.
	Rules *policy.Rules
	// ForeignPaths are the hostPaths of the other namespaces, if rules restrict the member.
	ForeignPaths []string
	// Bound: the keeper has a fenced process of the current epoch.
	Bound bool
	// Peers changes with the list of members, their addresses and ports.
	Peers uint64
	// Duty is zero unless both the set and the member's revision have failover.
	Duty state.Duty
	// ShellIsUnknown is the result of View.ShellIsUnknown for the set.
	ShellIsUnknown bool
	// GuardsEmptyStart is the result of View.GuardsEmptyStart for the set.
	GuardsEmptyStart bool
	// Trial is the length of the trial with which new probes of the member begin, or 0.
	Trial time.Duration
	// SaveTimeouts replace the template's default stop timeout for the processes that save their data when they stop, by name.
	SaveTimeouts map[string]time.Duration
}

// PartOf cuts a member's part out of the View. The loop keeps it, so it must not refer to the rest of the View.
// The caller fills in Bound and Peers.
func PartOf(v *state.View, c *state.Cluster, node string, k Key, set *state.Set) Part {
	m := v.Member(k.Namespace, k.Set, k.Ordinal)
	if m == nil || m.Node != node {
		return Part{Key: k, Set: set, Cluster: c, Node: v.Node(node)}
	}
	return PartOfMember(v, c, m, set)
}

// PartOfMember is PartOf on the member's own node. m may be a stand-in that is not in the View.
func PartOfMember(v *state.View, c *state.Cluster, m *state.Member, set *state.Set) Part {
	k := Key{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal}
	p := Part{Key: k, Set: set, Cluster: c, Node: v.Node(m.Node)}
	p.Member = m
	p.Volumes = v.MemberVolumes(k.Namespace, k.Set, k.Ordinal)
	p.StorageFault = v.StorageFault(m)
	p.Revision = v.Revision(k.Namespace, k.Set, m.Revision)
	if p.Revision != nil {
		p.Template = &p.Revision.Template
	}

	if set != nil {
		if r := v.Revision(k.Namespace, k.Set, set.Revision); r != nil {
			p.Newest = &r.Template
		}
		p.Service = v.ServiceOf(set, m)
		p.Volumes = v.WithoutLaterVolumes(set, m, p.Volumes)
		p.Rules = policy.Of(v, k.Namespace, set.Limited)
		p.Duty = dutyOf(v, p)
		p.ShellIsUnknown = v.ShellIsUnknown(set)
		p.GuardsEmptyStart = v.GuardsEmptyStart(set)
		p.Trial = trialOf(v, set, m)
		p.SaveTimeouts = saveTimeouts(v, p)
	}

	if p.Ruled() {
		p.ForeignPaths = foreignPaths(v, k.Namespace)
	}
	return p
}

// trialOf returns Part.Trial. A rollout judges a member in the same way after a restart, a reload and a change of its probes.
func trialOf(v *state.View, set *state.Set, m *state.Member) time.Duration {
	isRestarted := !m.WasAvailable && (set.Rolling(m) || m.RestartUpTo != 0)
	if (isRestarted || m.Unproven()) && v.Supports(state.Corrections) {
		return set.Spec.ProvenAfter()
	}
	return 0
}

// MayStopProbe returns the member's mayStop probe and the process that it belongs to.
func (p Part) MayStopProbe() (process string, probe *spec.Probe) {
	if p.Template == nil || p.Newest == nil {
		return "", nil
	}
	return p.Newest.MayStopFor(*p.Template)
}

// Probes are those that a process's template has, by kind.
type Probes map[probe.Kind]*spec.Probe

// ProbesOf returns the probes of one of the member's processes; mayStop comes from the newest definition.
func (p Part) ProbesOf(proc spec.Process) Probes {
	out := Probes{}
	for _, k := range proc.Probes() {
		if *k.At != nil {
			out[probe.Kind(k.Name)] = *k.At
		}
	}
	delete(out, probe.MayStop)
	if name, ask := p.MayStopProbe(); name == proc.Name {
		out[probe.MayStop] = ask
	}
	return out
}

// OwnNetwork reports whether the member has an address from the pool, and therefore its own network namespace.
func (p Part) OwnNetwork() bool { return p.Cluster.Pool.Contains(p.Member.IP) }

// Ruled reports whether namespace rules restrict the member's access to the host.
func (p Part) Ruled() bool { return p.Rules != nil && !p.Rules.Privileged }

// InitLimits returns the limits of an init step. Under a quota, a step without limits inherits the main process's.
func (p Part) InitLimits(s spec.InitStep) *spec.Limits {
	main := p.Template.Processes[0].Limits
	if p.Rules == nil || main == nil {
		return s.Limits
	}
	l := *cmp.Or(s.Limits, &spec.Limits{})
	if p.Rules.Quota.CPU != "" {
		l.CPU = cmp.Or(l.CPU, main.CPU)
	}
	if p.Rules.Quota.Memory != "" {
		l.Memory = cmp.Or(l.Memory, main.Memory)
	}
	return &l
}

// foreignPaths returns the hostPaths of all namespaces except own. The keeper creates no mount points for own in them.
func foreignPaths(v *state.View, own string) (paths []string) {
	for n := range v.Namespaces() {
		if n.Meta.Name != own {
			paths = append(paths, n.Spec.HostPaths...)
		}
	}
	return paths
}

// Process returns the template's process of that name.
func (p Part) Process(name string) (spec.Process, bool) {
	if p.Template == nil {
		return spec.Process{}, false
	}
	return xslices.Find(p.Template.Processes, func(proc spec.Process) bool { return proc.Name == name })
}

// VolumeNames returns the templates of the member's volumes.
func (p Part) VolumeNames() []string {
	return xslices.Map(p.Volumes, func(vol *state.Volume) string { return vol.Template })
}

// VolumesNamed returns the templates of the member's volumes that a program's definition names.
func (p Part) VolumesNamed(e spec.Exec) []string { return p.Template.VolumesNamed(e, p.VolumeNames()) }

// VolumesWritten returns the templates of the member's volumes that a process writes to.
func (p Part) VolumesWritten(proc spec.Process) []string {
	return p.Template.VolumesWritten(proc, p.VolumeNames())
}

// HookRequested reports whether the log is waiting for the member to run the hook in Member.Asked.
func (p Part) HookRequested() bool {
	a := p.Member.Asked
	return a != nil && p.Member.Runs(a.Hook) && p.Template.Hooked(a.Hook)
}

// ReloadRun returns the number of the member's latest reload in its epoch, or 0.
func (p Part) ReloadRun() uint64 {
	if p.Member == nil || p.Member.Reload == nil {
		return 0
	}
	return p.Member.Probes
}

// ReloadHook returns the onReload hook of a process. The revision to which a failed reload returns may not have it yet.
func (p Part) ReloadHook(process string) (hook spec.Hook, exists bool) {
	for _, t := range []*spec.Template{p.Template, p.Newest} {
		proc, _ := Part{Template: t}.Process(process)
		if hook, exists = proc.Hooks[spec.HookOnReload]; exists {
			break
		}
	}
	return hook, exists
}
