package spec

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// Validate returns all problems of a set whose defaults are filled in. Features that this version does not support are
// problems too, so nothing is silently ignored. Package template checks templates, and Resolve checks the fields that
// Programs supply. Only problems without Warning cause the set to be rejected.
func Validate(s *StatefulSet) []Problem {
	v := &validator{volumes: volumeNames(s.Spec.Volumes, s.Spec.Scratch)}
	if !v.setFits(&s.Spec) {
		return v.problems
	}
	v.inImages = s.NamedImageMode() == ImagesPull && s.Spec.hasOnlyImages()
	v.meta(s.Metadata)
	v.ignoredAnnotations(s.Metadata.Annotations, setAnnotations)
	v.needs(s.Metadata.Annotations)
	v.shell(s.Metadata.Annotations)
	v.restartOnChange(s.Metadata.Annotations)
	v.imageMode(&s.Spec, s.Metadata.Annotations)
	v.set(s.Metadata.Name, &s.Spec)
	return v.problems
}

// ValidateProgram returns all problems of a Program whose defaults are filled in.
func ValidateProgram(p *Program) []Problem {
	v := &validator{program: true}
	if !v.programFits(&p.Spec) {
		return v.problems
	}
	v.meta(p.Metadata)
	v.ignoredAnnotations(p.Metadata.Annotations, nil)
	v.err("metadata.name", CheckProgramName(p.Metadata.Name))

	s := &p.Spec
	proc := Process{
		Name: "main", Output: s.Output, Ports: s.Ports, Files: s.Files, MountUsers: s.MountUsers, Privileges: Privileges{Capabilities: s.Capabilities},
		Startup: s.Startup, Readiness: s.Readiness, Liveness: s.Liveness, Role: s.Role, MayStop: s.MayStop, Stop: s.Stop,
		Exec: Exec{
			Command: s.Command, Args: s.Args, Env: s.Env, User: s.User, Group: s.Group,
			SupplementaryGroups: s.SupplementaryGroups, WorkingDir: s.WorkingDir, Umask: s.Umask,
		},
	}
	for _, k := range proc.Probes() {
		*k.At = cloneProbe(*k.At)
	}
	defaultProbes(&proc)

	v.process("spec", &proc, true, map[string]string{}, map[string]string{})
	v.init("spec.init", s.Init)
	v.scratch("spec.scratch", s.Scratch, nil)
	v.programView(s)
	v.programArchive(s)
	v.programReplication(p)
	v.programTLS(p)
	return v.problems
}

// Errors returns the problems that cause a definition to be rejected.
func Errors(problems []Problem) []Problem {
	return xslices.Filter(problems, func(p Problem) bool { return !p.Warning })
}

// validator collects problems.
type validator struct {
	problems []Problem
	warnings int             // how many of the problems are warnings
	volumes  map[string]bool // names that mounts may use
	program  bool            // validating a Program, so the volumes that mounts refer to are unknown
	inImages bool            // no process or init step sees the node's files
}

func (v *validator) bad(path, format string, args ...any) {
	if len(v.problems)-v.warnings < maxProblems {
		v.problems = append(v.problems, Problem{Path: path, Message: abridged(fmt.Sprintf(format, args...))})
	}
}

func (v *validator) warn(path, format string, args ...any) {
	if v.warnings < maxProblems {
		v.warnings++
		v.problems = append(v.problems, Problem{Path: path, Message: abridged(fmt.Sprintf(format, args...)), Warning: true})
	}
}

// maxMessage is the length above which a message can only consist of a quoted value.
const maxMessage = 2000

// abridged leaves out the middle of an overlong message, so that an error does not repeat a huge value in full.
func abridged(message string) string {
	const kept = 300
	if len(message) <= maxMessage {
		return message
	}
	return strings.ToValidUTF8(message[:kept]+"..."+message[len(message)-kept:], "")
}

func (v *validator) err(path string, err error) {
	if err != nil {
		v.bad(path, "%v", err)
	}
}

func (v *validator) oneOf(path, got string, allowed ...string) {
	if !slices.Contains(allowed, got) {
		v.bad(path, "invalid value %q (valid values: %s)%s", got, strings.Join(allowed, ", "), DidYouMean(got, allowed))
	}
}

func (v *validator) positive(path string, d *Duration) {
	if d != nil && *d <= 0 {
		v.bad(path, "must be greater than zero, got %s", *d)
	}
}

func (v *validator) notNegative(path string, n int64) {
	if n < 0 {
		v.bad(path, "must not be negative")
	}
}

func (v *validator) meta(m Meta) {
	v.err("metadata.namespace", CheckLabel(m.Namespace))
	v.labels("metadata.labels", m.Labels)
	for _, k := range slices.Sorted(maps.Keys(m.Annotations)) {
		if !labelKey.MatchString(k) {
			v.bad("metadata.annotations", "%q is not a valid annotation key (use letters, digits, '-', '_' and '.', with an optional DOMAIN/ prefix)", k)
		}
	}
}

var (
	labelKey   = regexp.MustCompile(`^([a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?/)?[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$`)
	labelValue = regexp.MustCompile(`^([A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?)?$`)
)

// CheckKeyValue returns an error if a key and a value do not form a valid object label.
func CheckKeyValue(key, value string) error {
	v := &validator{}
	v.labels("labels", map[string]string{key: value})
	if len(v.problems) == 0 {
		return nil
	}
	return errors.New(v.problems[0].Message)
}

func (v *validator) labels(path string, labels map[string]string) {
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		if !labelKey.MatchString(k) {
			v.bad(path, "%q is not a valid label key (use letters, digits, '-', '_' and '.', with an optional DOMAIN/ prefix)", k)
		}
		if !labelValue.MatchString(labels[k]) {
			v.bad(path+"."+k,
				"%q is not a valid label value (use up to 63 letters, digits, '-', '_' and '.', and start and end with a letter or digit)",
				labels[k])
		}
	}
}

// Bounds that keep arithmetic and the address plan sane.
const (
	maxReplicas = 10000
	maxOrdinal  = 1000000
)

func (v *validator) set(name string, s *StatefulSetSpec) {
	v.setNames(name, s)
	if s.ServiceName != name {
		v.err("spec.serviceName", CheckLabel(s.ServiceName))
	}
	v.oneOf("spec.podManagementPolicy", s.PodManagementPolicy, podManagementPolicies...)
	v.updateStrategy(s)
	v.notNegative("spec.minReady", int64(s.ReadyFor()))
	v.positive("spec.progressDeadline", s.ProgressDeadline)
	if s.RevisionHistoryLimit != nil && *s.RevisionHistoryLimit < 0 {
		v.bad("spec.revisionHistoryLimit", "must not be negative")
	}
	v.oneOf("spec.volumeRetention.whenScaled", s.VolumeRetention.WhenScaled, retentionPolicies...)
	v.oneOf("spec.volumeRetention.whenDeleted", s.VolumeRetention.WhenDeleted, retentionPolicies...)
	v.oneOf("spec.onNodeLoss", s.OnNodeLoss, nodeLossPolicies...)

	if s.Network.Mode != "" {
		v.oneOf("spec.network.mode", s.Network.Mode, networkModes...)
	}
	if s.Network.Mode == NetworkPool && s.Network.Resolve == ResolveHost {
		v.bad("spec.network.resolve", "resolve: Host cannot be combined with mode: Pool. "+
			"In Pool mode, a member has its own localhost and cannot reach the resolver on the host's localhost. "+
			"Remove the resolve field, or use mode: Node")
	}
	v.oneOf("spec.network.resolve", s.Network.Resolve, resolveModes...)
	v.clientRanges("spec.network.allow", s.Network.Allowed(), parseClientRange)
	if s.Isolation != "" {
		v.oneOf("spec.isolation", s.Isolation, isolationModes...)
	}

	v.labels("spec.placement.nodeSelector", s.Placement.NodeSelector)
	v.notNegative("spec.placement.maxPerNode", int64(s.Placement.MaxPerNode))
	if sp := s.Placement.Spread; sp != DefaultSpread && !labelKey.MatchString(sp) {
		v.bad("spec.placement.spread", "invalid value %q (expected \"node\" or the key of a node label)", sp)
	}
	v.affinity("spec.placement", s.Placement)

	v.volumeSpecs("spec.volumes", s.Volumes)
	v.singleVolumes(s)
	v.scratch("spec.scratch", s.Scratch, s.Volumes)
	v.artifacts(s)
	v.init("spec.init", s.Init)
	for i, step := range s.Init {
		if step.Once && len(s.Volumes) == 0 {
			v.bad(fmt.Sprintf("spec.init[%d].once", i),
				"a step with once: true records its completion in the member's volumes, but the set has no volumes. "+
					"Add a volume, or remove the once field")
		}
	}

	v.processes("spec.processes", s.Processes, true)
	if (Template{Processes: s.Processes}).Hooked(HookPosition) && len(s.Volumes) == 0 {
		v.bad("spec.processes[0].hooks."+HookPosition, "the position hook reports how up to date a member's volumes are, but the set has no volumes")
	}
	v.mountTargets("spec", Template{Init: s.Init, Processes: s.Processes, Scratch: s.Scratch}, s.Volumes)
	v.systemdDefaults(s)
	v.fence(s)
	v.failover(s)
	v.archive(s)
	v.tls(s)
	v.configuration(s)
}

// singleVolumes rejects more than one replica if a volume is marked as single.
func (v *validator) singleVolumes(s *StatefulSetSpec) {
	for i, vol := range s.Volumes {
		if vol.Single && s.Replicas != nil && *s.Replicas > 1 {
			v.bad(fmt.Sprintf("spec.volumes[%d].single", i), "%d members cannot share the single volume %s. Keep replicas at 1, "+
				"or give each member its own volume by removing single: true "+
				"(in a Kubernetes manifest, use a volumeClaimTemplate with that name)", *s.Replicas, vol.Name)
		}
	}
}

// fence warns about settings that do not work well with onNodeLoss Fence.
func (v *validator) fence(s *StatefulSetSpec) {
	if s.OnNodeLoss != Fence {
		return
	}
	if len(s.Volumes) > 0 && s.Failover == nil {
		v.warn("spec.onNodeLoss", "with onNodeLoss: Fence, a member stops when its node loses contact with the leader, "+
			"but it cannot start on another node because its volumes are on the lost node")
	}
	for i, p := range s.Processes {
		if t := p.Stop.Timeout; t != nil && *t > FenceGrace && *t != DefaultStopTimeout {
			v.warn(fmt.Sprintf("spec.processes[%d].stop.timeout", i),
				"with onNodeLoss: Fence, a member on a disconnected node does not get the full %s to stop. It gets a third of the node's lease, minus 1s (%s with the default lease)",
				*t, FenceGrace)
		}
	}
}

func (v *validator) updateStrategy(s *StatefulSetSpec) {
	const at = "spec.updateStrategy"
	v.oneOf(at+".type", s.UpdateStrategy.Type, updateStrategies...)
	o := s.UpdateStrategy.RollingUpdate
	if o == nil {
		return
	}

	if s.UpdateStrategy.Type != RollingUpdate {
		v.bad(at+".rollingUpdate", "rollingUpdate is valid only with type RollingUpdate, but the type is %s", s.UpdateStrategy.Type)
	}
	v.notNegative(at+".rollingUpdate.partition", int64(o.Partition))
	if o.RoleLast != "" {
		v.err(at+".rollingUpdate.roleLast", CheckLabel(o.RoleLast))
		v.roleLast(at+".rollingUpdate.roleLast", s)
	}

	if o.MaxUnavailable == "" {
		return
	}
	if n, ok := o.MaxUnavailable.Int(); (ok && n < 1) || o.MaxUnavailable == "0%" {
		v.bad(at+".rollingUpdate.maxUnavailable", "must be at least 1, because otherwise no member could be updated")
	} else if _, err := o.MaxUnavailable.Of(100); err != nil {
		v.err(at+".rollingUpdate.maxUnavailable", err)
	}
}

// setNames checks that the longest member and claim names are DNS labels.
func (v *validator) setNames(name string, s *StatefulSetSpec) {
	replicas, start := 1, 0
	if s.Replicas != nil {
		replicas = *s.Replicas
	}
	if s.Ordinals != nil {
		start = s.Ordinals.Start
	}

	if replicas < 0 || replicas > maxReplicas {
		v.bad("spec.replicas", "must be between 0 and %d, got %d", maxReplicas, replicas)
		replicas = 1
	}
	if start < 0 || start > maxOrdinal {
		v.bad("spec.ordinals.start", "must be between 0 and %d, got %d", maxOrdinal, start)
		start = 0
	}

	if err := CheckLabel(name); err != nil {
		v.err("metadata.name", err)
		return
	}

	last := start + max(replicas, 1) - 1
	if m := MemberName(name, last); len(m) > MaxLabel {
		v.bad("metadata.name", "member name %q is too long (%d characters, maximum %d). Shorten the set's name by %d", m, len(m), MaxLabel, len(m)-MaxLabel)
	}
	for i, vol := range s.Volumes {
		if c := VolumeName(vol.Name, name, last); len(c) > MaxLabel {
			v.bad(fmt.Sprintf("spec.volumes[%d].name", i),
				"full volume name %q is too long (%d characters, maximum %d). Shorten the name of the volume or the set by %d",
				c, len(c), MaxLabel, len(c)-MaxLabel)
		}
	}
}

func volumeNames(vols []VolumeSpec, scratch []ScratchDir) map[string]bool {
	names := map[string]bool{}
	for _, vol := range vols {
		names[vol.Name] = true
	}
	for _, s := range scratch {
		names[s.Name] = true
	}
	return names
}

func (v *validator) volumeSpecs(at string, vols []VolumeSpec) {
	seen := map[string]bool{}
	for i, vol := range vols {
		p := fmt.Sprintf("%s[%d]", at, i)
		v.name(p+".name", "volume", vol.Name, seen)
		if n, err := vol.Size.Bytes(); err != nil {
			v.err(p+".size", err)
		} else if vol.Size != "" && n == 0 {
			v.bad(p+".size", "must be greater than zero")
		}
		v.octal(p+".mode", vol.Mode, 0o7777)
		if vol.StorageClass != "" {
			v.err(p+".storageClass", CheckLabel(vol.StorageClass))
		}
		if vol.MountPath != "" {
			v.mountPoint(p+".mountPath", vol.MountPath)
		}

		if vol.Owner != "" {
			user, group, both := strings.Cut(vol.Owner, ":")
			if user != "" {
				v.err(p+".owner", checkAccount(user))
			}
			if both {
				v.err(p+".owner", checkAccount(group))
			}
		}
	}
}

func (v *validator) scratch(at string, dirs []ScratchDir, vols []VolumeSpec) {
	seen := map[string]bool{}
	for _, vol := range vols {
		seen[vol.Name] = true
	}
	for i, d := range dirs {
		p := fmt.Sprintf("%s[%d]", at, i)
		v.name(p+".name", "volume or scratch directory", d.Name, seen)
		if d.MountPath != "" {
			v.mountPoint(p+".mountPath", d.MountPath)
		}
	}
}

// name checks a DNS label that must be unique within its kind.
func (v *validator) name(path, kind, name string, seen map[string]bool) {
	if err := CheckLabel(name); err != nil {
		v.err(path, err)
		return
	}
	if seen[name] {
		v.bad(path, "duplicate %s name %q", kind, name)
	}
	seen[name] = true
}

// mountTargets checks that nothing is mounted over something else.
func (v *validator) mountTargets(at string, t Template, vols []VolumeSpec) {
	common := map[string]string{}
	for i, vol := range vols {
		if vol.MountPath != "" {
			v.target(fmt.Sprintf("%s.volumes[%d].mountPath", at, i), vol.Name, vol.MountPath, common)
		}
	}
	for i, s := range t.Scratch {
		if s.MountPath != "" {
			v.target(fmt.Sprintf("%s.scratch[%d].mountPath", at, i), s.Name, s.MountPath, common)
		}
	}

	// Each process and init step has its own mounts in addition to the common ones.
	own := func(at string, mounts []Mount, p Privileges) {
		seen := maps.Clone(common)
		if p.PrivateTmp {
			v.target(at+".privateTmp", "privateTmp", "/tmp", seen)
			v.target(at+".privateTmp", "privateTmp", "/var/tmp", seen)
		}
		for i, m := range mounts {
			v.target(fmt.Sprintf("%s.mounts[%d].mountPath", at, i), m.Volume, m.MountPath, seen)
		}
	}

	for i, s := range t.Init {
		own(fmt.Sprintf("%s.init[%d]", at, i), s.Mounts, s.Privileges)
	}
	for i, p := range t.Processes {
		own(fmt.Sprintf("%s.processes[%d]", at, i), p.Mounts, p.Privileges)
	}
}

func (v *validator) target(at, volume, target string, seen map[string]string) {
	target = path.Clean(target)
	if other, taken := seen[target]; taken {
		v.bad(at, "%s is already the mount point of %q", target, other)
		return
	}
	seen[target] = volume
}
