package spec

import (
	"slices"
	"strconv"
	"time"
)

// Default times and counts. They are written into every stored definition, so a later version can change them without
// affecting existing sets.
const (
	DefaultPeriod           = Duration(10 * time.Second)
	DefaultTimeout          = Duration(time.Second)
	DefaultSuccessThreshold = 1
	DefaultFailureThreshold = 3
	DefaultStopTimeout      = Duration(30 * time.Second)
	// FenceGrace is the time that a fenced member has to stop with the default lease of 10s. It starts when a third of
	// the lease remains, and ends one second before the lease expires.
	FenceGrace              = Duration(2300 * time.Millisecond)
	DefaultStopSignal       = "SIGTERM"
	DefaultBackoffFirst     = Duration(time.Second)
	DefaultBackoffMax       = Duration(time.Minute)
	DefaultInitTimeout      = Duration(10 * time.Minute)
	DefaultHookTimeout      = Duration(10 * time.Minute)
	DefaultProgressDeadline = Duration(10 * time.Minute)
	// DefaultMinReady applies only to rollouts, so it is not written into definitions.
	DefaultMinReady        = Duration(10 * time.Second)
	DefaultRevisionHistory = 10
	DefaultVolumeMode      = "0700"
	DefaultFileMode        = "0600"
	DefaultSpread          = "node"
)

// Default fills in the fields that a definition omits, and gives the others their canonical spelling, in place. It is
// idempotent. The server calls it before storing a definition, and supctl calls it before validating or comparing one. An
// empty Network.Mode stays empty, because it depends on the cluster's address plan (see NetworkMode). In processes with an
// image, the fields that a Program can supply stay empty until Resolve.
func Default(s *StatefulSet) {
	s.APIVersion, s.Kind = APIVersion, KindStatefulSet
	setZero(&s.Metadata.Namespace, DefaultNS)
	setZero(&s.Spec.ServiceName, s.Metadata.Name)
	s.respell()
	s.Spec.setDefaults()
	defaultFailover(s)
	defaultArchive(s)
	defaultTLS(s.Spec.TLS)
}

// DefaultService fills in the fields that a service omits, in place.
func DefaultService(s *Service) {
	s.APIVersion, s.Kind = APIVersion, KindService
	setZero(&s.Metadata.Namespace, DefaultNS)
	s.Spec.Respell()
	defaultPorts(s.Spec.Ports)
}

// DefaultProgram fills in the fields that a Program omits, in place.
func DefaultProgram(p *Program) {
	p.APIVersion, p.Kind = APIVersion, KindProgram
	setZero(&p.Metadata.Namespace, DefaultNS)
	p.Spec.respell()
	defaultPorts(p.Spec.Ports)
	if r := p.Spec.Replication; r != nil {
		defaultPorts(r.Ports)
	}
}

// NetworkMode returns the effective network mode. If the definition specifies none, that is Member on a cluster with an
// address plan, and Node otherwise.
func (s *StatefulSetSpec) NetworkMode(addressPlan string) string {
	switch {
	case s.Network.Mode != "":
		return s.Network.Mode
	case addressPlan == "" || addressPlan == "none":
		return NetworkNode
	}
	return NetworkMember
}

// AutoPortName returns the name for an unnamed port, such as "p3306".
func AutoPortName(port int) string { return "p" + strconv.Itoa(port) }

func (s *StatefulSetSpec) setDefaults() {
	setNil(&s.Replicas, 1)
	setNil(&s.RevisionHistoryLimit, DefaultRevisionHistory)
	setNil(&s.ProgressDeadline, DefaultProgressDeadline)
	setZero(&s.PodManagementPolicy, OrderedReady)
	setZero(&s.UpdateStrategy.Type, RollingUpdate)
	if s.UpdateStrategy.Type == RollingUpdate {
		setNil(&s.UpdateStrategy.RollingUpdate, RollingUpdateOptions{})
		setZero(&s.UpdateStrategy.RollingUpdate.MaxUnavailable, "1")
	}
	setZero(&s.VolumeRetention.WhenScaled, Retain)
	setZero(&s.VolumeRetention.WhenDeleted, Retain)
	if len(s.Volumes) > 0 || slices.ContainsFunc(s.Processes, func(p Process) bool { return WritableHostPath(p.Exec) != "" }) {
		setZero(&s.OnNodeLoss, Keep)
	}
	setZero(&s.OnNodeLoss, Fence)
	setZero(&s.Network.Resolve, ResolvePrivate)
	defaultLikeSystemd(s)
	setZero(&s.Placement.Spread, DefaultSpread)

	for i := range s.Volumes {
		setZero(&s.Volumes[i].Mode, DefaultVolumeMode)
	}
	for i := range s.Init {
		defaultInit(&s.Init[i])
	}
	for i := range s.Processes {
		p := &s.Processes[i]
		defaultPorts(p.Ports)
		if !p.IsContainer() {
			defaultProcess(p)
		} else { // the Program does not change the process's own probes, hooks and backups
			defaultProbes(p)
			defaultHooks(p)
			defaultBackups(p)
		}
	}
}

// NoInitTimeout, ten years, is the timeout of init steps without a time limit, such as Kubernetes init containers.
const NoInitTimeout = Duration(87600 * time.Hour)

func defaultInit(s *InitStep) { setNil(&s.Timeout, DefaultInitTimeout) }

func defaultProcess(p *Process) {
	if p.IsContainer() {
		setZero(&p.Output, OutputPipe)
	}
	setZero(&p.Output, OutputFile)
	for i := range p.Files {
		setZero(&p.Files[i].Mode, DefaultFileMode)
	}

	defaultProbes(p)
	defaultHooks(p)
	defaultBackups(p)
	defaultReplication(p)

	if name, ok := SignalName(p.Stop.Signal); ok {
		p.Stop.Signal = name
	}
	setZero(&p.Stop.Signal, DefaultStopSignal)
	setNil(&p.Stop.Timeout, DefaultStopTimeout)
	setNil(&p.Restart.Backoff.First, DefaultBackoffFirst)
	setNil(&p.Restart.Backoff.Max, max(DefaultBackoffMax, *p.Restart.Backoff.First))
	setNil(&p.NoNewPrivs, true)
}

func defaultProbes(p *Process) {
	if p.MayStop != nil {
		setZero(&p.MayStop.FailureThreshold, 1) // every result takes effect immediately
	}
	for _, k := range p.Probes() {
		if *k.At != nil {
			defaultProbe(*k.At)
		}
	}
}

func defaultProbe(p *Probe) {
	setNil(&p.Period, DefaultPeriod)
	setNil(&p.Timeout, DefaultTimeout)
	setZero(&p.SuccessThreshold, DefaultSuccessThreshold)
	setZero(&p.FailureThreshold, DefaultFailureThreshold)
	if p.HTTP != nil {
		defaultHTTP(p.HTTP)
	}
}

func defaultHTTP(h *HTTPGet) {
	setZero(&h.Scheme, "http")
	setZero(&h.Path, "/")
}

func defaultPorts(ports []Port) {
	for i := range ports {
		setZero(&ports[i].Protocol, ProtocolTCP)
		if ports[i].Name == "" && ports[i].Port != 0 {
			ports[i].Name = AutoPortName(ports[i].Port)
		}
	}
}

// Protocols of ports.
const (
	ProtocolTCP = "TCP"
	ProtocolUDP = "UDP"
)

func setNil[T any](p **T, v T) {
	if *p == nil {
		*p = &v
	}
}

func setZero[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}

// ReadyFor returns how long a member must be ready to count as available: MinReady, or zero.
func (s *StatefulSetSpec) ReadyFor() time.Duration {
	if s.MinReady == nil {
		return 0
	}
	return s.MinReady.D()
}

// ProvenAfter returns how long a member that a rollout restarted must be ready before the next one is restarted:
// MinReady, or its default.
func (s *StatefulSetSpec) ProvenAfter() time.Duration {
	if s.MinReady == nil {
		return DefaultMinReady.D()
	}
	return s.MinReady.D()
}

// StalledAfter is how long the set may go without progress before it counts as stalled: ProgressDeadline, or its
// default.
func (s *StatefulSetSpec) StalledAfter() time.Duration {
	if s.ProgressDeadline == nil {
		return DefaultProgressDeadline.D()
	}
	return s.ProgressDeadline.D()
}
