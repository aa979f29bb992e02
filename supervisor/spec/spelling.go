package spec

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Some values can be written in several unambiguous ways. This file replaces each with its canonical spelling, which is
// the only one that is validated and stored, and which earlier versions understand. A spelling that a release accepted
// is never replaced, because that could change a revision.

// The values of the fields that name a mode.
var (
	podManagementPolicies = []string{OrderedReady, OrderedStarted, Parallel}
	updateStrategies      = []string{RollingUpdate, OnDelete, Recreate}
	retentionPolicies     = []string{Retain, Delete}
	nodeLossPolicies      = []string{Keep, Fence}
	networkModes          = []string{NetworkMember, NetworkNode, NetworkPool}
	resolveModes          = []string{ResolvePrivate, ResolveHost}
	isolationModes        = []string{IsolationPrivate, IsolationHost}
	imageModes            = []string{ImagesHost, ImagesPull}
	synchronousModes      = []string{SyncRequired, SyncPreferred}
	outputModes           = []string{OutputFile, OutputPipe}
	seccompModes          = []string{SeccompDefault, SeccompUnconfined}
	protocols             = []string{ProtocolTCP, ProtocolUDP}
	serviceTypes          = []string{ServiceClusterIP, ServiceNodePort, ServiceLoadBalancer}
	labelOperators        = []string{"In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"}
	artifactFormats       = []string{FormatFile, FormatTar, FormatTarGz, FormatTarBz2, FormatTarXz, FormatTarZst, FormatZip}
	hostPathTypes         = []string{HostDirectory, HostDirectoryOrCreate, HostFile, HostFileOrCreate, HostSocket, HostCharDevice, HostBlockDevice}
)

// respell replaces a word with the name that differs from it only in case, if there is one.
func respell(word *string, names ...string) {
	for _, name := range names {
		if *word != name && strings.EqualFold(*word, name) {
			*word = name
		}
	}
}

func (s *StatefulSet) respell() {
	written := s.Metadata.Annotations[AnnotationImages]
	if mode, ok := ParseImageMode(written); ok && mode != written {
		s.Metadata.Annotations = maps.Clone(s.Metadata.Annotations)
		s.Metadata.Annotations[AnnotationImages] = mode
	}

	s.Spec.respellModes()
	s.Spec.respellBlocks()
	respellInit(s.Spec.Init)
	for i := range s.Spec.Processes {
		s.Spec.Processes[i].respell()
	}
}

func (s *StatefulSetSpec) respellModes() {
	respell(&s.PodManagementPolicy, podManagementPolicies...)
	respell(&s.UpdateStrategy.Type, updateStrategies...)
	respell(&s.VolumeRetention.WhenScaled, retentionPolicies...)
	respell(&s.VolumeRetention.WhenDeleted, retentionPolicies...)
	respell(&s.OnNodeLoss, nodeLossPolicies...)
	respell(&s.Network.Mode, networkModes...)
	respell(&s.Network.Resolve, resolveModes...)
	respell(&s.Isolation, isolationModes...)
	respell(&s.ImageMode, imageModes...)

	for i := range s.Artifacts {
		respell(&s.Artifacts[i].Format, artifactFormats...)
	}
	for _, term := range s.Placement.NodeAffinity {
		for i := range term.Match {
			respell(&term.Match[i].Operator, labelOperators...)
		}
	}
}

func (s *StatefulSetSpec) respellBlocks() {
	s.Network.setAllowed(respelledClients(s.Network.Allowed()))
	if s.Failover != nil {
		respell(&s.Failover.Synchronous, synchronousModes...)
	}
	if s.TLS != nil {
		for i, name := range s.TLS.Names {
			if !isCertificateName(name) {
				s.TLS.Names[i] = strings.ToLower(strings.TrimSuffix(name, "."))
			}
		}
	}
	if s.Archive != nil {
		respellRepository(&s.Archive.To)
		respellTimeOfDay(&s.Archive.At)
	}
	if s.Restore != nil {
		respellRepository(&s.Restore.From)
		respellRestoreTime(&s.Restore.Time)
	}
}

func (p *Process) respell() {
	p.respellSeccomp()
	respell(&p.Output, outputModes...)
	respellPorts(p.Ports)
	respellMounts(p.Mounts)
	for i := range p.Backups {
		respellTimeOfDay(&p.Backups[i].At)
	}
}

func (p *ProgramSpec) respell() {
	respell(&p.Output, outputModes...)
	respellPorts(p.Ports)
	respellInit(p.Init)
	if p.Replication != nil {
		respellPorts(p.Replication.Ports)
	}
}

// Respell gives the service's keywords their canonical spelling, in place. DefaultService includes it.
func (s *ServiceSpec) Respell() {
	respell(&s.Type, serviceTypes...)
	respell(&s.Address, AddressAuto)
	respellPorts(s.Ports)
	s.Allow = respelledClients(s.Allow)
}

func respellInit(steps []InitStep) {
	for i := range steps {
		respellMounts(steps[i].Mounts)
		steps[i].respellSeccomp()
	}
}

func (p *Privileges) respellSeccomp() {
	respell(&p.Seccomp, seccompModes...)
	if strings.EqualFold(p.Seccomp, "RuntimeDefault") { // the name in Kubernetes
		p.Seccomp = SeccompDefault
	}
}

func respellMounts(mounts []Mount) {
	for i := range mounts {
		respell(&mounts[i].HostPathType, hostPathTypes...)
	}
}

func respellPorts(ports []Port) {
	for i := range ports {
		respell(&ports[i].Protocol, protocols...)
	}
}

func respellRepository(repository *string) {
	if rest, isBucket := strings.CutPrefix(*repository, strings.ToUpper(s3Scheme)); isBucket {
		*repository = s3Scheme + rest
	}
}

// wholeMinuteInUTC matches a time of day to which the seconds and the zone add nothing.
var wholeMinuteInUTC = regexp.MustCompile(`(?i)^(\d\d?:\d\d)(?::00)? ?(?:Z|UTC|GMT|\+00(?::?00)?)?$`)

func respellTimeOfDay(text *string) {
	if match := wholeMinuteInUTC.FindStringSubmatch(*text); match != nil {
		*text = match[1]
	}
}

// releasedTimeLayouts are the forms of a restore's time that 0.4.0 accepts, with a T or a space after the date.
var releasedTimeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z07", "2006-01-02T15:04Z07:00"}

func respellRestoreTime(text *string) {
	target, err := ParseTime(*text)
	isReleased := slices.ContainsFunc(releasedTimeLayouts, func(layout string) bool {
		_, err := time.Parse(layout, strings.Replace(*text, " ", "T", 1))
		return err == nil
	})
	if err == nil && !isReleased {
		*text = target.Format(time.RFC3339Nano)
	}
}
